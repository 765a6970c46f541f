//! What commands share: reading requests, finding volumes, nodes and their refusals.

use crate::model::{Brick, NodeId, Refusal, Volume, errno};
use crate::ops::{GetBrickRoot, GetStatus, NodeError, NodeStatus, PlanContext, Request, Responses};
use crate::rpc::Dict;
use crate::store::View;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// A request dict with stock's words for what is missing.
pub struct CommandArgs<'a>(pub &'a Dict);

impl CommandArgs<'_> {
    /// `volname`, as sent: whether such a volume exists is decided later.
    pub fn volname(&self) -> Result<String, Refusal> {
        self.text("volname", "Unable to get volume name")
    }

    pub fn text(&self, key: &str, missing: &str) -> Result<String, Refusal> {
        self.optional_text(key)?.ok_or_else(|| Refusal::handler(missing))
    }

    /// # Errors
    /// It is there and not UTF-8, which must not pass for absent.
    pub fn optional_text(&self, key: &str) -> Result<Option<String>, Refusal> {
        match (self.0.str(key), self.0.lossy_str(key)) {
            (None, Some(shown)) => Err(Refusal::handler(format!("{shown} is not UTF-8"))),
            (text, _) => Ok(text.map(str::to_owned)),
        }
    }

    pub fn number<T: TryFrom<i128>>(&self, key: &str, missing: &str) -> Result<T, Refusal> {
        self.0.int(key).ok_or_else(|| Refusal::handler(missing))
    }

    /// Bit 0 of `flags`, or a true `force`.
    pub fn force(&self) -> bool {
        let flags = self.0.int::<u64>("flags").unwrap_or(0) & 1 != 0;
        flags || self.0.str("force").and_then(crate::model::boolean).unwrap_or(false)
    }
}

/// Looks a volume up by the name in a request; the refusal of most commands has op_errno 30800.
pub fn volume<'v>(view: &'v View, name: &str) -> Result<&'v Arc<Volume>, Refusal> {
    view.volume(name).ok_or_else(|| Refusal::staged(format!("Volume {name} does not exist")))
}

/// The same for commands whose handler looks it up: op_errno 0.
pub fn handler_volume<'v>(view: &'v View, name: &str) -> Result<&'v Arc<Volume>, Refusal> {
    volume(view, name).map_err(|refusal| refusal.with_errno(0))
}

/// The same for commands that need it started; `otherwise` follows its name in the refusal.
pub fn started<'v>(view: &'v View, name: &str, otherwise: &str) -> Result<&'v Volume, Refusal> {
    let volume = volume(view, name)?;
    match volume.is_started() {
        true => Ok(volume),
        false => Err(Refusal::staged(format!("Volume {name} {otherwise}"))),
    }
}

/// `vol-id`, which the CLI prints in its XML; none for `all`.
pub fn put_id(view: &View, name: &str, reply: &mut Dict) {
    if let Some(volume) = view.volume(name) {
        reply.set_str("vol-id", volume.id.to_string());
    }
}

/// Nodes with bricks of the volume that are up.
pub fn holders(view: &View, volume: &Volume) -> Vec<NodeId> {
    let nodes: BTreeSet<NodeId> = volume.bricks.iter().map(|brick| brick.node).collect();
    nodes.intersection(&view.alive).copied().collect()
}

/// The same for commands that are about what runs there.
///
/// # Errors
/// There is none.
pub fn some_holders(view: &View, volume: &Volume) -> Result<Vec<NodeId>, Refusal> {
    let nodes = holders(view, volume);
    if nodes.is_empty() { Err(Refusal::staged("Operation failed")) } else { Ok(nodes) }
}

/// The name a node goes by in this node's replies.
pub fn shown_host(view: &View, node: NodeId) -> String {
    let peer = view.peers.get(&node).and_then(|peer| peer.hostnames.first());
    match peer {
        _ if node == view.me => "localhost".to_owned(),
        Some(name) => name.clone(),
        None => node.to_string(),
    }
}

/// Stock's words before and after the name of a node that has not done its part.
pub type Blame = [&'static str; 2];
pub const PRE_VALIDATION: Blame = ["Pre Validation failed on ", ". "];
pub const STAGING: Blame = ["Staging failed on ", ". Error: "];
pub const COMMIT: Blame = ["Commit failed on ", ". Error: "];

/// The refusal for a node's error; this node's own words stand as they are.
pub fn blamed(view: &View, node: NodeId, error: &NodeError, [before, after]: Blame) -> Refusal {
    let text = match node == view.me {
        true => error.text().to_owned(),
        false => format!("{before}{}{after}{}", shown_host(view, node), error.text()),
    };
    Refusal::staged(text).with_errno(error.errno())
}

/// As [`blamed`], for a request that has an effect outside of the store. If the node may still carry it out, the refusal says so with
/// `what_now`: sentences that name the effect, and what to do about it.
pub fn blamed_for_effect(
    view: &View,
    node: NodeId,
    error: &NodeError,
    words: Blame,
    what_now: &str,
) -> Refusal {
    let refusal = blamed(view, node, error, words);
    let is_unanswered = error.is_silence() && !error.is_unasked();
    if !is_unanswered && error.errno() != errno::OUTCOME_UNKNOWN {
        return refusal;
    }
    let text = format!("{}. {what_now}", refusal.text.trim_end_matches('.'));
    Refusal::staged(text).with_errno(errno::OUTCOME_UNKNOWN)
}

/// What this node responds.
///
/// # Errors
/// Its own words and number.
pub async fn done_here<R: Request>(cx: &PlanContext<'_>, ask: R) -> Result<R::Response, Refusal> {
    let response = cx.ask_here(ask).await;
    response.map_err(|error| Refusal::staged(error.text()).with_errno(error.errno()))
}

/// What the nodes responded.
///
/// # Errors
/// This node's if it has not done its part, as with stock; otherwise that of the first such node, in the order asked.
pub fn all_done<T>(view: &View, responses: Responses<T>, words: Blame) -> Result<Vec<T>, Refusal> {
    if let Some((_, Err(error))) =
        responses.iter().find(|(node, it)| *node == view.me && it.is_err())
    {
        return Err(blamed(view, view.me, error, words));
    }
    let done = |(node, response): (NodeId, Result<T, NodeError>)| {
        response.map_err(|error| blamed(view, node, &error, words))
    };
    responses.into_iter().map(done).collect()
}

/// What the processes answered that run. One that does not run has no say.
///
/// # Errors
/// The last refusal, as in stock; `failed` where it has no text.
pub fn answered(responses: Responses<Dict>, failed: &str) -> Result<Vec<(NodeId, Dict)>, Refusal> {
    let refusal = responses.iter().rev().find_map(|(_, response)| match response {
        Ok(_) | Err(NodeError::Refused { errno: errno::BRICK_DOWN, .. }) => None,
        Err(NodeError::Refused { text, .. }) if !text.is_empty() => Some(text.as_str()),
        Err(_) => Some(failed),
    });
    match refusal {
        Some(text) => Err(Refusal::staged(text)),
        None => {
            Ok(responses.into_iter().filter_map(|(node, one)| Some((node, one.ok()?))).collect())
        }
    }
}

/// # Errors
/// Nodes are up and could not be asked: what runs there would be left out without a word.
pub fn refuse_unasked<T>(view: &View, responses: &Responses<T>) -> Result<(), Refusal> {
    let unasked = responses.iter().filter_map(|(node, response)| {
        let error = response.as_ref().err().filter(|error| error.is_unasked())?;
        Some(format!("{}: {}", shown_host(view, *node), error.text()))
    });
    let unasked: Vec<String> = unasked.collect();
    if unasked.is_empty() { Ok(()) } else { Err(Refusal::staged(unasked.join("\n"))) }
}

/// What nodes see of a volume's processes.
#[derive(Debug, Default)]
pub struct PoolStatus(BTreeMap<NodeId, NodeStatus>);

impl PoolStatus {
    /// Asks these nodes. One that has gone away meanwhile is left out.
    ///
    /// # Errors
    /// As of [`refuse_unasked`].
    pub async fn ask(
        cx: &PlanContext<'_>,
        nodes: Vec<NodeId>,
        name: &str,
        detail: bool,
    ) -> Result<PoolStatus, Refusal> {
        let responses = cx.ask_all(nodes, GetStatus { volume: name.to_owned(), detail }).await;
        refuse_unasked(cx.view, &responses)?;
        Ok(PoolStatus::of(responses))
    }

    pub fn of(responses: Responses<NodeStatus>) -> PoolStatus {
        PoolStatus(
            responses.into_iter().filter_map(|(node, rows)| Some((node, rows.ok()?))).collect(),
        )
    }

    /// Counts those of a stopped volume's bricks as online whose folders can be read and have its mark.
    pub async fn count_readable(
        &mut self,
        cx: &PlanContext<'_>,
        volume: &Volume,
        mut bricks: Vec<&Brick>,
    ) {
        bricks.retain(|brick| self.0.contains_key(&brick.node));
        let look =
            |it: &&Brick| (it.node, GetBrickRoot { path: it.path.clone(), volume_id: volume.id.0 });
        let roots = cx.ask_each(bricks.iter().map(look).collect()).await;
        for (brick, (node, root)) in bricks.into_iter().zip(roots) {
            let rows = self.0.get_mut(&node).into_iter().flat_map(|status| &mut status.bricks);
            let is_readable = root.err().is_none_or(|error| error.is_of_older_build());
            rows.filter(|row| row.path == brick.path).for_each(|row| row.online = is_readable);
        }
    }

    pub fn node(&self, node: NodeId) -> Option<&NodeStatus> {
        self.0.get(&node)
    }

    /// `None`: its node has not responded.
    pub fn is_online(&self, brick: &Brick) -> Option<bool> {
        Some(self.node(brick.node)?.brick(brick).is_some_and(|row| row.online))
    }
}

/// The bricks of the subvolume that has the brick at position `at`, with their positions.
pub fn set_of(volume: &Volume, at: usize) -> impl Iterator<Item = (usize, &Brick)> {
    let leaf = volume.layout.leaf();
    volume.bricks.iter().enumerate().skip(at / leaf * leaf).take(leaf)
}

/// For a check that cannot do without the answer of a node which was up when the command began. `way_around`: a space and a sentence, or nothing.
pub fn unanswered(brick: &Brick, error: &NodeError, way_around: &str) -> Refusal {
    Refusal::staged(format!(
        "The brick {} could not be asked ({}). Repeat the command; 'glusterd health' tells what is wrong there.{way_around}",
        brick.spec(),
        error.text()
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use uuid::Uuid;

    #[test]
    fn processes_that_are_down_have_no_say() {
        let usual = "It failed.";
        let check = |responses: &[Result<Dict, NodeError>], want: Result<usize, &str>| {
            let response = |response: &Result<_, _>| (NodeId(Uuid::nil()), response.clone());
            let found = answered(responses.iter().map(response).collect(), usual);
            let found = found.map(|answers| answers.len()).map_err(|no| no.text);
            assert_eq!(found, want.map_err(str::to_owned), "{responses:?}");
        };
        let no = |text: &str, errno| Err(NodeError::Refused { text: text.into(), errno });
        let (done, down) = (Ok(Dict::new()), no("/b does not run", errno::BRICK_DOWN));
        check(&[], Ok(0));
        check(&[done.clone(), down.clone()], Ok(1));
        let failed = "changelog notify failed";
        check(&[no(failed, errno::INTERNAL), done.clone()], Err(failed));
        check(&[no("first", errno::INTERNAL), no("last", errno::INTERNAL), down], Err("last"));
        check(&[no("", errno::INTERNAL)], Err(usual));
        check(&[done, Err(NodeError::NoResponse("away".into()))], Err(usual));
    }
}
