//! `start`, `stop`, `pause` and `resume` of a session.

use super::{NamedSession, changed, known, put_workdir};
use crate::cli::absent_daemons::first_without_daemon;
use crate::cli::brick_needs::CHANGELOG_FOLDER;
use crate::model::{NodeId, Refusal, ReplicationSession, ReplicationState, Volume, VolumeId};
use crate::ops::{Access, Commit, FindRemoteVolume, Operation, PlanContext, ProbeSync};
use crate::rpc::Dict;
use crate::store::{Edit, View};
use async_trait::async_trait;
use futures_util::future::join;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SessionAction {
    Start,
    Stop,
    Pause,
    Resume,
}

pub(super) struct SwitchSession {
    pub named: NamedSession,
    pub action: SessionAction,
    pub force: bool,
}

/// Of a session that is not there to be stopped; a success.
const NOT_SET_UP: &str = "geo-replication is not set up";

impl SwitchSession {
    fn find<'v>(&self, volume: &'v Volume) -> Result<&'v ReplicationSession, Refusal> {
        let found = self.named.find(volume);
        let NamedSession { primary, secondary } = &self.named;
        match self.action {
            SessionAction::Start if known(volume, &self.named.target()?).is_some() => {
                found.map_err(|_| {
                    Refusal::staged(format!(
                        "Session between {primary} and {secondary} has not been created. Please create \
                         session and retry."
                    ))
                })
            }
            SessionAction::Stop if self.force => found.map_err(|_| {
                Refusal::staged(
                    "Commit failed on localhost. Please check the log file for more details.",
                )
            }),
            _ => found,
        }
    }

    fn check_start(&self, volume: &Volume, state: ReplicationState) -> Result<(), Refusal> {
        let NamedSession { primary, secondary } = &self.named;
        if !volume.is_started() {
            let text = format!("Volume {primary} needs to be started before geo-replication start");
            return Err(Refusal::staged(text));
        }
        if super::has_binary_changelog(volume) {
            return Err(Refusal::staged(format!(
                "Workers would pass over changelogs in binary form. First: gluster volume reset {primary} changelog.encoding"
            )));
        }
        if state.is_active() && !self.force {
            return Err(Refusal::staged(format!(
                "geo-replication session between {primary} & {secondary} already started"
            )));
        }
        if volume.options.value(CHANGELOG_FOLDER).is_some() && !self.force {
            return Err(Refusal::staged(format!(
                "Workers look for former changelogs in .glusterfs/changelogs of each brick, and would miss deletions. First: gluster \
                 volume reset {primary} {CHANGELOG_FOLDER}. If a link leads from there to that folder, use 'force'"
            )));
        }
        Ok(())
    }

    /// A worker whose daemon has missed the stop keeps its lock in the meta volume. If its brick was replaced or restored since, it
    /// replicates nothing, and the new workers of that set wait for it.
    async fn refuse_held_locks(
        &self,
        cx: &PlanContext<'_>,
        session: &ReplicationSession,
    ) -> Result<(), Refusal> {
        if self.force || session.state != ReplicationState::Stopped || !session.uses_meta_volume() {
            return Ok(());
        }
        let Some(host) = first_without_daemon(cx).await else { return Ok(()) };
        Err(Refusal::staged(format!(
            "{host} is up and its glusterd is away, so former workers may still run there and hold locks in the meta volume: their \
             sets might not be replicated. Bring glusterd back there, or end those workers and use 'force'."
        )))
    }

    /// Stock's refusals count the bricks of the node that refuses.
    fn check_pause(
        &self,
        view: &View,
        volume: &Volume,
        state: ReplicationState,
    ) -> Result<(), Refusal> {
        let is_paused = state == ReplicationState::Paused;
        let what = match self.action {
            SessionAction::Pause if is_paused && !self.force => "already Paused",
            SessionAction::Resume if !is_paused && !self.force => "is not Paused",
            _ => return Ok(()),
        };
        let NamedSession { primary, secondary } = &self.named;
        let text = format!("Geo-replication session between {primary} and {secondary} {what}.");
        Err(Refusal::staged(text).with_ret(bricks_of_first(view, volume)))
    }

    /// `None`: it is so already, or there is nothing to do it to.
    fn after(&self, state: ReplicationState) -> Option<ReplicationState> {
        match self.action {
            SessionAction::Start => Some(ReplicationState::Started),
            SessionAction::Stop => state.is_active().then_some(ReplicationState::Stopped),
            SessionAction::Pause => state.is_active().then_some(ReplicationState::Paused),
            SessionAction::Resume => state.is_active().then_some(ReplicationState::Started),
        }
    }
}

/// Of this node, or of the first one that has any.
fn bricks_of_first(view: &View, volume: &Volume) -> i32 {
    let count = |node: NodeId| volume.local_bricks(node).count();
    let nodes = std::iter::once(view.me).chain(volume.bricks.iter().map(|brick| brick.node));
    nodes.map(count).find(|count| *count > 0).and_then(|count| count.try_into().ok()).unwrap_or(1)
}

/// The method of sending files that does not lose them.
pub(super) const BY_TAR: (&str, &str) = ("sync-method", "tarssh");

/// Why files have to be sent by tar, if the installed programs would lose them and the site has not chosen.
pub(super) async fn why_by_tar(
    cx: &PlanContext<'_>,
    session: &ReplicationSession,
) -> Option<String> {
    if session.setting(BY_TAR.0).is_some() {
        return None;
    }
    let port = session.setting("ssh-port").and_then(|port| port.parse().ok()).unwrap_or(22);
    let (user, host) = (session.secondary.login().to_owned(), session.secondary.host.clone());
    let volume = session.secondary.volume.to_string();
    let why = cx.ask_here(ProbeSync { user, host, port, volume }).await.ok().flatten()?;
    tracing::warn!(secondary = %session.secondary, why, "files are replicated by tar, not by rsync");
    Some(why)
}

/// The id of the secondary volume, if that was created anew. Workers note their progress under the id that they find there, and
/// `reset-sync-time` has to find it. A site that does not answer keeps no session from starting.
pub(super) async fn new_remote_id(
    cx: &PlanContext<'_>,
    session: &ReplicationSession,
) -> Option<VolumeId> {
    let secondary = &session.secondary;
    let asked =
        FindRemoteVolume { host: secondary.host.clone(), volume: secondary.volume.to_string() };
    let found = cx.ask_here(asked).await.ok()?;
    VolumeId::parse(&found).filter(|id| *id != session.remote_id)
}

#[async_trait]
impl Operation for SwitchSession {
    fn access(&self) -> Access {
        Access::Change(self.named.primary.clone())
    }

    async fn run(&self, cx: &PlanContext<'_>, reply: &mut Dict) -> Result<Option<Commit>, Refusal> {
        put_workdir(cx, reply);
        let volume = self.named.volume(cx.view)?;
        let session = self.find(volume)?;
        let needs_all = match self.action {
            SessionAction::Start => false,
            SessionAction::Stop => !self.force,
            SessionAction::Pause | SessionAction::Resume => true,
        };
        if needs_all {
            self.named.check_peers(cx.view, volume)?;
        }
        let is_start = self.action == SessionAction::Start;
        if is_start {
            self.check_start(volume, session.state)?;
            self.refuse_held_locks(cx, session).await?;
        }
        self.check_pause(cx.view, volume, session.state)?;
        let Some(state) = self.after(session.state) else {
            return Ok(Some(Commit::note(NOT_SET_UP)));
        };
        // Side by side, since each may wait for a site that is away.
        let (by_tar, new_id) = match is_start {
            true => join(why_by_tar(cx, session), new_remote_id(cx, session)).await,
            false => (None, None),
        };
        let mut after = changed(volume, session.number, |session| {
            session.state = state;
            session.remote_id = new_id.unwrap_or(session.remote_id);
            session.starts += u64::from(state == ReplicationState::Started);
            if by_tar.is_some() {
                session.set(BY_TAR.0, Some(BY_TAR.1));
            }
        });
        // The id is part of the volume's `info`, whose checksum stock's daemon compares at equal versions.
        after.version += u32::from(new_id.is_some());
        // Monitors that do not come up leave it as it was, unless they are to be tried again and again.
        let back = changed(&after, session.number, |after| after.state = session.state);
        let takes_back = is_start && !self.force;
        let if_failed = if takes_back { vec![Edit::PutVolume(Box::new(back))] } else { vec![] };
        Ok(Some(Commit { if_failed, ..Commit::volume(after) }))
    }
}
