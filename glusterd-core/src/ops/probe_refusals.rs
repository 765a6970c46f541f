//! What a `peer probe` is told of a node that cannot be taken in.
//!
//! Pure.

use crate::model::{NodeId, Peer};
use crate::store::View;

/// Why the node `found` is not let in under the name of the `member`.
pub(super) fn other_uuid(view: &View, name: &str, member: NodeId, found: NodeId) -> String {
    let has_bricks = view.volumes.values().any(|it| it.local_bricks(member).next().is_some());
    let other_way = match has_bricks {
        true => format!("give it another name, probe that and 'glusterd node replace {name} NEW'"),
        false => format!("detach {name} first"),
    };
    format!(
        "{name} is a member with the uuid {member}, and the node there has {found}: write the former one into its glusterd.info, \
         or {other_way}"
    )
}

/// Why the node `found` is not let in under a name of the `member`, which runs elsewhere.
pub(super) fn name_of_other(name: &str, member: &Peer, found: NodeId) -> String {
    format!(
        "{name} is noted as a name of the member with the uuid {}, which is up, and the node there has {found}. {}",
        member.id,
        member.advice_on_wrong_name(name)
    )
}

/// Nodes speak of themselves as "it".
pub(super) fn not_joined(name: &str, cause: &str) -> String {
    match cause.strip_prefix("it ") {
        Some(rest) => format!("{name} {rest}"),
        None => format!("{name} cannot join the store of this pool: {cause}"),
    }
}

/// Begins with stock's words where stock has some. `other`: the member that has the uuid, if it is not
/// this node.
pub(super) fn same_uuid(name: &str, node: NodeId, other: Option<&Peer>) -> String {
    let other = other.and_then(|peer| peer.hostnames.first());
    let whose = match other {
        Some(host) => format!("that of {host}"),
        None => "local uuid".to_owned(),
    };
    format!(
        "Peer uuid (host {name}) is same as {whose}: {node}. If one machine is a copy of the other, \
         'gluster system:: uuid reset' on the copy gives it a uuid of its own. That is refused on one with volumes or peers: stop glusterd there, \
         and delete glusterd.info, peers/* and vols/* in its working directory"
    )
}
