//! Why the engine refuses a command, in the words the user gets.

use super::command::{Access, Operation};
use super::committed::NodeFailed;
use crate::model::{Refusal, errno};
use crate::store::{CommitError, View};
use coord_api::Retry;
use std::time::Duration;

const STOCK: &str = "The glusterd of GlusterFS runs";

/// Before anything else is looked at, as in stock.
pub(super) fn refuse_without_quorum(
    op: &dyn Operation,
    access: &Access,
    view: &View,
) -> Result<(), Refusal> {
    match access {
        Access::Change(name) if !op.ignores_quorum() && view.blocked().contains(name.as_str()) => {
            // Monitoring looks for the number.
            tracing::error!(
                critical = true,
                msgid = 106_001,
                "Server quorum not met. Rejecting operation."
            );
            Err(Refusal::staged("Quorum not met. Volume operation not allowed."))
        }
        _ => Ok(()),
    }
}

pub(super) fn busy() -> Refusal {
    Refusal::staged("Another transaction is in progress. Please try again after some time.")
        .with_errno(errno::ANOTHER_TRANSACTION)
}

/// The coordination service answers, and its changes do not come.
pub(super) fn behind() -> Refusal {
    Refusal::staged(
        "This node has not heard of the pool's last change yet. Please try again after some time, or on another node.",
    )
    .with_errno(errno::ANOTHER_TRANSACTION)
}

/// Its files name nodes that it has not come together with yet.
pub(super) fn not_ready() -> Refusal {
    Refusal::staged(
        "This node is looking for the other nodes of its pool. Please try again after some time.",
    )
    .with_errno(errno::NO_SERVICE)
}

/// How long the coordination service could not be used, and what is known of it.
pub(super) struct Away {
    pub time: Option<Duration>,
    pub why: Option<String>,
    /// A server answers, and says no.
    pub is_there: bool,
    /// Volumes whose bricks are stopped here for want of server quorum.
    pub stopped: Vec<String>,
}

pub(super) fn unreachable(away: Away) -> Refusal {
    let time = away.time.map(|time| format!(" (for {} s now)", time.as_secs()));
    // It is there, and has nothing against being used.
    let is_behind = away.time.is_none() && away.why.is_none();
    let behind = || "This node has yet to catch up with it: please try again".to_owned();
    let why = away.why.or_else(|| is_behind.then(behind));
    let why = why.map(|why| format!(" {why}.")).unwrap_or_default();
    let but = match &away.stopped[..] {
        [] => String::new(),
        some => format!(", but for those that have lost their server quorum ({})", some.join(", ")),
    };
    let way_out = match away.stopped.is_empty() {
        true => "",
        false => " Server quorum can be switched off once the service can be used.",
    };
    let state = if away.is_there { "used" } else { "reached" };
    Refusal::staged(format!(
        "The coordination service cannot be {state}{}. The configuration cannot be changed now; \
         volumes stay available{but}.{why}{way_out}",
        time.unwrap_or_default()
    ))
    .with_errno(errno::NO_SERVICE)
}

pub(super) fn refused(error: &CommitError, away: Away) -> Refusal {
    match error {
        CommitError::Unknown(_) => {
            let why = away.why.map(|why| format!(" {why}.")).unwrap_or_default();
            Refusal::staged(format!(
                "The coordination service went away before it answered. Whether the change was \
                 made shows once it is back.{why}"
            ))
            .with_errno(errno::OUTCOME_UNKNOWN)
        }
        CommitError::Refused(cause) if cause.retry() == Retry::SameHandle => unreachable(away),
        // An administrator of the service can help: a full disk, a password, rights.
        CommitError::Refused(cause) if cause.retry() == Retry::AfterCallerAction => {
            unreachable(Away { why: away.why.or(Some(cause.to_string())), is_there: true, ..away })
        }
        _ => {
            let cause = std::error::Error::source(error).map(|cause| format!(": {cause}"));
            Refusal::staged(format!("{error}{}", cause.unwrap_or_default()))
        }
    }
}

/// With what helps, where members with stock's daemon are in the way: whom the text names, or those who
/// are missing. `is_away`: the coordination service is.
pub(super) fn with_exchange(mut refusal: Refusal, stock: &[String], is_away: bool) -> Refusal {
    let is_meant = |name: &&String| {
        is_away || refusal.text.contains(name.as_str()) || refusal.text.contains("are down")
    };
    let named: Vec<&str> = stock.iter().filter(is_meant).map(String::as_str).collect();
    if !named.is_empty() && !refusal.text.contains("glusterd of GlusterFS") {
        let stop = if refusal.text.ends_with('.') { "" } else { "." };
        refusal.text += &format!("{stop} {STOCK} on {}: exchange it there too.", named.join(", "));
    }
    refusal
}

/// Stock's daemon hears of no change, and keeps its clients: they do not go to a daemon that knows of it.
///
/// # Errors
/// There are such members; `stock` has their names.
pub(super) fn refuse_beside_stock(stock: &[String]) -> Result<(), Refusal> {
    if stock.is_empty() {
        return Ok(());
    }
    Err(Refusal::staged(format!(
        "{STOCK} on {}: its clients would not hear of this change, and miss files or write them to the wrong bricks. \
         Exchange it there first.",
        stock.join(", ")
    )))
}

/// As stock begins it, and then what the node says of it.
pub(super) fn unconverged_text(view: &View, failed: &[NodeFailed]) -> String {
    let text = |(node, text): &NodeFailed| {
        let peer = view.peers.get(node).and_then(|peer| peer.hostnames.first()).cloned();
        let host = match *node == view.me {
            true => "localhost".to_owned(),
            false => peer.unwrap_or_else(|| node.to_string()),
        };
        format!("Commit failed on {host}. {text}")
    };
    failed.iter().map(text).collect::<Vec<_>>().join("\n")
}

/// A further line for that text, since a command that fails has changed nothing as a rule.
pub(super) fn not_taken_back(why: &str) -> String {
    format!(
        "\nThe change was made and could not be taken back ({why}): 'gluster volume info' shows what counts."
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_with_stocks_daemon_are_named_where_they_are_in_the_way() {
        let check = |text: &str, is_away: bool, is_named: bool| {
            let text = with_exchange(Refusal::staged(text), &["node2".to_owned()], is_away).text;
            assert_eq!(
                text.ends_with("The glusterd of GlusterFS runs on node2: exchange it there too."),
                is_named
            );
        };
        check("Host node2 not connected", false, true);
        check("Host node3 not connected", false, false);
        check("Some of the peers are down", false, true);
        check("The coordination service cannot be reached.", true, true);
        check("node2 runs the glusterd of GlusterFS.", true, false);
    }
}
