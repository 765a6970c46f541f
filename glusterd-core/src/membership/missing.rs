//! Peers that the files name, as a node finds them that has yet to begin or to come to them: whether
//! enough are there, and what to tell an administrator of the others.
//!
//! Pure.

use crate::model::{NodeId, daemon_port};

/// Of a large pool, only so many missing nodes are named.
const NAMED_MAX: usize = 10;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Presence {
    /// Alone and empty: it waits as this node does.
    Waits,
    /// Its own store does not work, or not yet: it can neither vote nor begin.
    NotReady,
    /// It is in a pool with others, or has volumes; this node has yet to come to it.
    Begun,
    NoAddress,
    Silent,
    Refused,
    Stock,
    /// A daemon of this kind, with another coordination service.
    OtherService,
    /// Another node answers by this name.
    OtherNode(String),
    /// It has begun, and does not let this node in for this reason.
    OtherPool(String),
    /// It has begun the pool with this node as a member, and does not let it in yet for this reason.
    NotLetIn(String),
    /// It waits, but not for this node.
    NoVote(String),
}

/// The one refusal of an invitation after which the asking node may begin a pool. That node knows it by this text.
pub(super) const NO_MEMBER: &str = "it is not a member of this pool";

/// A peer, and the name by which it was looked for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerPresence {
    pub node: NodeId,
    pub name: String,
    pub presence: Presence,
}

impl PeerPresence {
    fn waits(&self) -> bool {
        self.presence == Presence::Waits
    }
}

/// How many nodes have to be there so that no other part of the pool can begin as well.
pub fn majority_of(members: usize) -> usize {
    members / 2 + 1
}

/// Whether some of the peers use another coordination service: the pool's configuration may be there.
fn are_elsewhere(peers: &[PeerPresence]) -> bool {
    peers.iter().any(|peer| peer.presence == Presence::OtherService)
}

/// Whether one of the peers has the pool already: another beginning would split it.
fn has_begun(peers: &[PeerPresence]) -> bool {
    peers.iter().any(|peer| matches!(peer.presence, Presence::Begun | Presence::NotLetIn(_)))
}

/// Whether it is this node that asks the others for their votes: enough are there, none of them is elsewhere or has begun, and it has
/// the lowest uuid. Of those with a lower one, `passed` have had their time: they may not find the others.
pub fn is_candidate(me: NodeId, peers: &[PeerPresence], passed: usize) -> bool {
    let waiting = || peers.iter().filter(|peer| peer.waits());
    let before = waiting().filter(|peer| peer.node < me).count();
    let are_enough = waiting().count() + 1 >= majority_of(peers.len() + 1);
    are_enough && before <= passed && !are_elsewhere(peers) && !has_begun(peers)
}

/// Why this node waits, a sentence for each peer that is missing, and what ends it.
pub fn explain(peers: &[PeerPresence]) -> String {
    let members = peers.len() + 1;
    let until = match are_elsewhere(peers) {
        true => "while others use another coordination service.".to_owned(),
        false if has_begun(peers) => "until those who have begun let it in.".to_owned(),
        false => format!("until {} of {members} nodes are there.", majority_of(members)),
    };
    let mut text = format!(
        "This node has yet to come together with the other nodes of its pool. It serves its volumes and \
         changes nothing {until}"
    );
    let mut missing = peers.iter().filter(|peer| !peer.waits());
    for peer in missing.by_ref().take(NAMED_MAX) {
        text.push_str(&format!("\n{}", reason(peer)));
    }
    match missing.count() {
        0 => {}
        more => text.push_str(&format!("\nSo it is with {more} more.")),
    }
    text.push_str("\nTo begin without them, see 'glusterd coordinator begin'.");
    text
}

pub fn reason(peer: &PeerPresence) -> String {
    let name = &peer.name;
    match &peer.presence {
        Presence::Waits => format!("{name} is there."),
        Presence::NotReady => {
            format!("{name} is up, but its own store does not work yet: its log says why.")
        }
        Presence::Begun => format!("{name} has begun, and this node is on its way there."),
        Presence::NoAddress => format!("{name} has no address: the name cannot be resolved."),
        Presence::Silent => format!(
            "{name} does not answer at port {}: it is down, or a firewall is in the way.",
            daemon_port()
        ),
        Presence::Refused => {
            format!(
                "{name} is up, but its glusterd is not: nobody listens at port {}.",
                daemon_port()
            )
        }
        Presence::Stock => format!("{name} runs the glusterd of GlusterFS: exchange it there too."),
        Presence::OtherService => {
            format!("{name} uses another coordination service: compare 'url' in glusterd.toml.")
        }
        Presence::OtherNode(node) => {
            format!("{name} leads to another node, {node}, and not to {}.", peer.node)
        }
        Presence::NoVote(why) => format!("{name} does not vote for this node: {why}."),
        Presence::OtherPool(why) | Presence::NotLetIn(why) => {
            format!("{name} is in a pool that has begun: {why}.")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use uuid::Uuid;

    fn peers(standings: &[Presence]) -> Vec<PeerPresence> {
        let peer = |(at, presence): (usize, &Presence)| PeerPresence {
            node: NodeId(Uuid::from_u128(at as u128 * 10 + 10)),
            name: format!("n{at}"),
            presence: presence.clone(),
        };
        standings.iter().enumerate().map(peer).collect()
    }

    #[test]
    fn nobody_begins_beside_a_peer_that_has_the_pool() {
        let begins = |other: Presence| {
            is_candidate(NodeId(Uuid::from_u128(1)), &peers(&[Presence::Waits, other]), 0)
        };
        assert!(!begins(Presence::NotLetIn("it is here".into())) && !begins(Presence::Begun));
        assert!(begins(Presence::OtherPool("no member".into())));
    }

    #[test]
    fn the_lowest_of_a_majority_asks_for_votes() {
        use Presence::{NotReady, OtherService, Silent, Stock, Waits};
        let after = |passed: usize, me: u128, standings: &[Presence], want: bool| {
            let me = NodeId(Uuid::from_u128(me));
            assert_eq!(is_candidate(me, &peers(standings), passed), want, "{me} {standings:?}");
        };
        let check = |me: u128, standings: &[Presence], want: bool| after(0, me, standings, want);
        check(1, &[], true);
        check(1, &[Waits], true);
        check(11, &[Waits], false);
        check(1, &[Silent], false);
        check(1, &[Silent, Waits], true);
        check(15, &[Silent, Waits], true);
        check(25, &[Silent, Waits], false);
        check(1, &[Silent, Stock], false);
        check(1, &[Waits, Stock, Silent], false);
        check(1, &[Waits, Waits, Silent], true);
        // Settings may be lost on one node after the other, and the pool go on elsewhere.
        check(1, &[Waits, OtherService], false);
        check(1, &[Waits, Waits, Waits, OtherService], false);
        after(9, 1, &[Waits, OtherService], false);
        // The lowest has a damaged store, or does not find the others.
        check(15, &[NotReady, Waits], true);
        check(1, &[NotReady], false);
        after(1, 15, &[Waits, Waits], true);
        after(1, 25, &[Waits, Waits], false);
        after(1, 15, &[Waits, Silent, Silent], false);
    }

    #[test]
    fn missing_peers_are_named_with_the_reason() {
        let text = explain(&peers(&[Presence::Silent, Presence::Waits, Presence::NotReady]));
        assert!(text.contains("until 3 of 4 nodes"), "{text}");
        assert!(text.contains("n2 is up, but"), "{text}");
        assert!(text.contains("n0 does not answer at port 24007"), "{text}");
        assert!(!text.contains("n1"), "{text}");
        let text = explain(&peers(&[Presence::OtherService, Presence::Waits]));
        assert!(text.contains("while others use") && text.contains("compare 'url'"), "{text}");
        let text = explain(&peers(&vec![Presence::Stock; 30]));
        assert!(text.contains("20 more"), "{text}");
    }
}
