//! Changes who votes, but only if the new voters have a majority that answers.
//!
//! A change of the voters counts as soon as it is in the log. Without that majority nothing could be committed any more, nor taken back.

use super::{RaftNode, fatal_error};
use coord_api::{Error, ErrorKind, Result};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use openraft::ChangeMembers;
use openraft::async_runtime::watch::WatchReceiver;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// How long members may take to answer the leader and to catch up with it.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);

impl RaftNode {
    /// For the leader. `added` follows it already. `retain`: those that are `removed` go on following.
    ///
    /// # Errors
    /// `Unavailable`, and nothing is changed, if `added` or a majority of the new voters does not answer; those of the change itself.
    pub(super) async fn change_voters(
        &self,
        added: Option<u64>,
        removed: &BTreeSet<u64>,
        retain: bool,
    ) -> Result<()> {
        let _one_at_a_time = self.changing_voters.lock().await;
        // From the core itself: its metrics may lag behind the last change. One that was left half done goes on from its newer voters.
        let sets = self
            .raft
            .with_raft_state(|it| it.membership_state.effective().get_joint_config().clone());
        let mut voters = sets.await.map_err(|fatal| fatal_error(&fatal))?.pop().unwrap_or_default();
        voters.extend(added);
        voters.retain(|id| !removed.contains(id));
        // Two of three are never harder to get than two of two, so a third voter need not answer.
        let is_third = voters.len() == 3 && removed.is_empty();
        let is_enough = |there: &BTreeSet<u64>| {
            there.intersection(&voters).count() * 2 > voters.len()
                && added.is_none_or(|id| is_third || there.contains(&id))
        };
        let there = self.answering(&voters, is_enough).await;
        if !is_enough(&there) {
            let away = voters.difference(&there).filter_map(|id| Some(self.member(*id)?.name));
            let away = Vec::from_iter(away).join(", ");
            let text = format!(
                "the masters of the store cannot be changed while these do not answer: {away}"
            );
            return Err(Error::none(ErrorKind::Unavailable).because(text));
        }
        let changes = vec![
            ChangeMembers::AddVoterIds(added.into_iter().collect()),
            ChangeMembers::RemoveVoters(removed.clone()),
        ];
        self.change_members(ChangeMembers::Batch(changes), retain).await
    }

    /// For the leader: those of `ids` that answer it now and have all that is committed by now. Waits up to two seconds until they are
    /// enough. A connection that is open proves nothing: the machine may be frozen, or refuse every entry.
    pub async fn answering(
        &self,
        ids: &BTreeSet<u64>,
        is_enough: impl Fn(&BTreeSet<u64>) -> bool,
    ) -> BTreeSet<u64> {
        let until = Instant::now() + ANSWER_TIMEOUT;
        let mut asked = FuturesUnordered::from_iter(ids.iter().map(|id| self.follows(*id)));
        let mut there = BTreeSet::new();
        while !is_enough(&there)
            && let Ok(Some(id)) = timeout_at(until, asked.next()).await
        {
            there.extend(id);
        }
        there
    }

    /// Returns the id once that member has answered and caught up. `None`: it does not answer.
    async fn follows(&self, id: u64) -> Option<u64> {
        if id == self.identity.node {
            return Some(id);
        }
        let mut metrics = self.raft.data_metrics();
        let committed = metrics.borrow_watched().local_committed.map(|it| it.index);
        // Not a heartbeat: its time limit is too short for a slow link, over which entries do arrive.
        self.ask_for_report(id, &self.member(id)?).await?;
        loop {
            let matched =
                metrics.borrow_and_update().replication.as_ref().and_then(|it| *it.get(&id)?);
            if matched.map(|it| it.index) >= committed {
                return Some(id);
            }
            metrics.changed().await.ok()?;
        }
    }
}
