//! `delete` of a session; the options that it needed stay on, as in stock.

use super::switch::new_remote_id;
use super::{NamedSession, put_workdir};
use crate::cli::common::{COMMIT, all_done, holders};
use crate::model::Refusal;
use crate::ops::{Access, Commit, Operation, PlanContext, ResetSyncTime};
use crate::rpc::Dict;
use async_trait::async_trait;

pub(super) struct DeleteSession {
    pub named: NamedSession,
    /// A new session between the same volumes is to begin anew.
    pub reset: bool,
}

#[async_trait]
impl Operation for DeleteSession {
    fn access(&self) -> Access {
        Access::Change(self.named.primary.clone())
    }

    async fn run(&self, cx: &PlanContext<'_>, reply: &mut Dict) -> Result<Option<Commit>, Refusal> {
        put_workdir(cx, reply);
        let volume = self.named.volume(cx.view)?;
        let session = self.named.find(volume)?;
        self.named.check_peers(cx.view, volume)?;
        if session.state.is_active() {
            return Err(self.named.still_active());
        }
        if self.reset {
            // Before the change: a brick that forgot nothing would leave files out later.
            let is_of_no_other = |id: &_| volume.sessions.iter().all(|it| it.remote_id != *id);
            let new_remote_id = new_remote_id(cx, session).await.filter(is_of_no_other);
            let new_remote_id = new_remote_id.map(|id| id.0);
            let (name, session) = (volume.name.to_string(), session.number);
            let reset = ResetSyncTime { volume: name, session, new_remote_id };
            all_done(cx.view, cx.ask_all(holders(cx.view, volume), reset).await, COMMIT)?;
        }
        let mut after = (**volume).clone();
        after.sessions.retain(|one| one.number != session.number);
        let note = Some("delete successful".to_owned());
        Ok(Some(Commit { note, ..Commit::next_version(after) }))
    }
}
