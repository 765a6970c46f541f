//! The leader's part of the maintenance: which members have a vote.

use super::maintenance::Maintenance;
use crate::consensus::raft_types::MemberStatus;
use crate::transport::own_records::own_key;
use coord_api::{Result, Txn};
use std::collections::BTreeSet;
use std::time::Instant;

impl Maintenance {
    /// The leader marks a master that has been away for too long, if there is another node for its place. A node that
    /// comes back removes its mark itself. While the masters become fewer it does not wait: those that are up are the ones to stay.
    /// Returns whether it has marked one.
    pub(super) async fn mark_lost_master(
        &self,
        nodes: &[&str],
        masters: &[String],
        lost: &[&str],
    ) -> Result<bool> {
        let is_spare = |name: &&str| !lost.contains(name) && !masters.iter().any(|m| m == name);
        let Some(node) = self.leader().filter(|_| nodes.iter().any(is_spare)) else {
            self.absent_since.lock().clear();
            return Ok(false);
        };
        let status = self.status();
        let limit = self.store.config.lost_after;
        let chosen = Vec::from_iter(status.voters().filter(|it| masters.contains(&it.info.name)));
        let is_shrinking = chosen.len() == masters.len() && status.voters().count() > masters.len();
        let asked =
            chosen.iter().filter(|it| is_shrinking && !lost.contains(&it.info.name.as_str()));
        let asked: BTreeSet<u64> = asked.map(|it| it.node).collect();
        let answering = node.answering(&asked, |_| false).await;
        let is_away =
            |name: &String| match status.members.iter().find(|member| member.info.name == *name) {
                Some(MemberStatus { node: id, .. }) => {
                    asked.contains(id) && !answering.contains(id)
                        || node.lost_contact(*id).is_some_and(|lost| lost.since.elapsed() > limit)
                }
                None => {
                    let mut absent = self.absent_since.lock();
                    absent.entry(name.clone()).or_insert_with(Instant::now).elapsed() > limit
                }
            };
        self.absent_since.lock().retain(|name, _| masters.contains(name));
        let gone = masters
            .iter()
            .find(|name| **name != self.name() && !lost.contains(&name.as_str()) && is_away(name));
        let Some(name) = gone else { return Ok(false) };
        tracing::warn!(name, "a master is away: another node takes its place");
        self.c.txn(Txn::new().put(&own_key("lost", name)?, "")).await.map(|_| true)
    }

    /// Two masters would both have to be up. So the leader gives the third one its vote, which cannot ask for it while it is away.
    pub(super) async fn promote_third_master(&self, masters: &[String]) -> Result<()> {
        let Some(node) = self.leader().filter(|_| masters.len() >= 3) else { return Ok(()) };
        let (voters, others): (Vec<_>, Vec<_>) =
            node.members().into_iter().partition(|it| it.votes);
        let is_missing =
            |name: &String| masters.contains(name) && voters.iter().all(|it| it.info.name != *name);
        match others.iter().find(|it| voters.len() == 2 && is_missing(&it.info.name)) {
            Some(third) => node.promote(third.node).await,
            None => Ok(()),
        }
    }

    /// The leader takes the vote from one that should not have it, once all others have theirs.
    pub(super) async fn retire_surplus_master(
        &self,
        masters: &[String],
        lost: &[&str],
    ) -> Result<()> {
        let Some(node) = self.leader() else { return Ok(()) };
        let status = self.status();
        let votes = |name: &String| status.voters().any(|master| master.info.name == *name);
        if masters.is_empty() || !masters.iter().all(votes) {
            return Ok(());
        }
        let surplus = Vec::from_iter(status.voters().filter(|it| !masters.contains(&it.info.name)));
        // One that is away goes first, since those that are up may be needed for the majority until then.
        let asked =
            surplus.iter().filter(|it| surplus.len() > 1 && !lost.contains(&it.info.name.as_str()));
        let there = node.answering(&asked.map(|it| it.node).collect(), |_| false).await;
        let Some(master) = surplus.iter().min_by_key(|it| there.contains(&it.node)) else {
            return Ok(());
        };
        node.retire(master.node).await?;
        tracing::info!(name = %master.info.name, "is no master of the store any more");
        Ok(())
    }
}
