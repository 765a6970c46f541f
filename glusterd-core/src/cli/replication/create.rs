//! `create` of a session, and the way by which the pool's keys get to the other site.

use super::switch::{BY_TAR, why_by_tar};
use super::{NamedSession, away, changed, known, put_workdir};
use crate::host::Dirs;
use crate::model::{
    Refusal, ReplicationSession, ReplicationState, SecondaryVolume, Volume, VolumeId,
};
use crate::ops::{
    Access, CheckKeys, CommandHooks, Commit, FindRemoteVolume, Operation, PlanContext,
    VerifySecondary,
};
use crate::options::refresh_op_versions;
use crate::rpc::Dict;
use crate::store::View;
use async_trait::async_trait;

const SSH_PORT: u32 = 22;
/// What workers go by; set in this order, which `volume info` shows the other way round.
const OPTIONS: [&str; 3] =
    ["geo-replication.indexing", "geo-replication.ignore-pid-check", "changelog.changelog"];
/// Before what `force` does not help against, in the words of the script that looks.
const BLOCKER: &str = "FORCE_BLOCKER|";

pub(super) struct CreateSession {
    named: NamedSession,
    force: bool,
    push_pem: bool,
    verify: bool,
    /// `None`: the command names none.
    port: Option<u32>,
}

impl CreateSession {
    pub fn parse(dict: &Dict, named: NamedSession) -> CreateSession {
        let flag = |key: &str| dict.int::<u32>(key).is_some_and(|flag| flag != 0);
        CreateSession {
            named,
            force: flag("force"),
            push_pem: flag("push_pem"),
            verify: !flag("no_verify"),
            port: dict.int("ssh_port"),
        }
    }

    /// What is said although it goes on, by force.
    async fn verify(
        &self,
        cx: &PlanContext<'_>,
        volume: &Volume,
        target: &SecondaryVolume,
    ) -> Result<Vec<String>, Refusal> {
        let mut passed_over = Vec::new();
        if let Some(brick) = away(cx.view, volume) {
            if !self.force {
                self.named.check_peers(cx.view, volume)?;
            }
            let NamedSession { primary, secondary } = &self.named;
            passed_over.push(format!(
                "Peer {}, which is a part of {primary} volume, is down. Force creating geo-rep session. On \
                 bringing up the peer, re-run \"gluster system:: execute gsec_create\" and \"gluster volume \
                 geo-replication {primary} {secondary} create push-pem force\"",
                brick.host
            ));
        }
        if self.verify {
            let asked = VerifySecondary {
                volume: volume.name.to_string(),
                user: target.login().to_owned(),
                host: target.host.clone(),
                remote: target.volume.to_string(),
                port: self.port.unwrap_or(SSH_PORT),
            };
            let found = cx.ask_here(asked).await;
            let found = found.map_err(|error| Refusal::staged(error.text()))?;
            match found.as_deref().map(|text| (text, text.strip_prefix(BLOCKER))) {
                Some((_, Some(text))) => return Err(Refusal::staged(text)),
                Some((text, None)) if !self.force => return Err(Refusal::staged(text)),
                Some((text, None)) => passed_over.push(text.to_owned()),
                None => {}
            }
        }
        Ok(passed_over)
    }

    async fn remote_id(
        &self,
        cx: &PlanContext<'_>,
        target: &SecondaryVolume,
    ) -> Result<VolumeId, Refusal> {
        let asked =
            FindRemoteVolume { host: target.host.clone(), volume: target.volume.to_string() };
        let found = cx.ask_here(asked).await.map_err(|error| Refusal::staged(error.text()))?;
        VolumeId::parse(&found).ok_or_else(|| Refusal::staged("Unable to get remote volume uuid."))
    }

    /// The session as it is to be: a new one, or one that is there already.
    fn session(
        &self,
        view: &View,
        volume: &Volume,
        target: &SecondaryVolume,
        remote_id: VolumeId,
    ) -> Result<ReplicationSession, Refusal> {
        let same = volume.sessions.iter().find(|session| session.remote_id == remote_id);
        let found = known(volume, target).or(same);
        let Some(found) = found else {
            return Ok(ReplicationSession {
                number: next_number(&volume.sessions),
                owner: view.me,
                secondary: target.clone(),
                remote_id,
                state: ReplicationState::Created,
                starts: 0,
                settings: Vec::new(),
                may_be_incomplete: false,
            });
        };
        if found.secondary == *target {
            return Ok(ReplicationSession { remote_id, ..found.clone() });
        }
        if !self.force {
            let primary = &self.named.primary;
            let SecondaryVolume { host, volume, .. } = &found.secondary;
            return Err(Refusal::staged(format!(
                "Session between {primary} and {host}:{volume} is already created! Cannot create with new \
                 secondary:{} again!",
                target.host
            )));
        }
        if found.state.is_active() {
            return Err(self.named.still_active());
        }
        Ok(ReplicationSession { secondary: target.clone(), remote_id, ..found.clone() })
    }

    fn hooks(&self, cx: &PlanContext<'_>, target: &SecondaryVolume) -> CommandHooks {
        let work = cx.node.workdir.display();
        let words = format!(
            "is_push_pem={},pub_file={work}/geo-replication/common_secret.pem.pub,secondary_user={},\
             secondary_ip={},secondary_vol={},ssh_port={}",
            u8::from(self.push_pem),
            target.login(),
            target.host,
            target.volume,
            self.port.unwrap_or(SSH_PORT)
        );
        CommandHooks::gsync_create(&self.named.primary, words)
    }
}

/// The names of a session's files join three names by a sign that these may have too. `force` does not pass this.
///
/// # Errors
/// A new session would have the folder or the pid file of another one, whose settings it would overwrite and whose workers it would end.
fn refuse_shared_files(
    view: &View,
    volume: &Volume,
    target: &SecondaryVolume,
) -> Result<(), Refusal> {
    let is_same = |it: &ReplicationSession| {
        (&it.secondary.host, &it.secondary.volume) == (&target.host, &target.volume)
    };
    if volume.sessions.iter().any(is_same) {
        return Ok(());
    }
    let files = |primary, secondary: &SecondaryVolume| {
        [Dirs::session_changes(primary, secondary), Dirs::monitor_pid_file(primary, secondary)]
    };
    let own = files(&volume.name, target);
    for other in view.volumes.values() {
        for session in &other.sessions {
            let theirs = files(&other.name, &session.secondary);
            if let Some(shared) = theirs.iter().find(|it| own.contains(it)) {
                return Err(Refusal::staged(format!(
                    "The session between {} and {} has {shared} already. Use another name of the host {}.",
                    other.name, session.secondary, target.host
                )));
            }
        }
    }
    Ok(())
}

/// One more than the highest; the lowest free one if a damaged file has left no higher one.
fn next_number(sessions: &[ReplicationSession]) -> u32 {
    let numbers = || sessions.iter().map(|session| session.number);
    let lowest_free = || (1..).find(|free| numbers().all(|it| it != *free));
    numbers().max().unwrap_or(0).checked_add(1).or_else(lowest_free).unwrap_or_default()
}

/// The volume with the session, and with what its workers need.
fn with_session(view: &View, volume: &Volume, session: ReplicationSession) -> Volume {
    let mut after = volume.clone();
    match after.sessions.iter_mut().find(|known| known.number == session.number) {
        Some(known) => *known = session,
        None => after.sessions.push(session),
    }
    for key in OPTIONS {
        if !after.options.is_on(key) {
            after.options.set(key, "on");
        }
    }
    refresh_op_versions(&mut after, view.options());
    after
}

#[async_trait]
impl Operation for CreateSession {
    fn access(&self) -> Access {
        Access::Change(self.named.primary.clone())
    }

    async fn run(&self, cx: &PlanContext<'_>, reply: &mut Dict) -> Result<Option<Commit>, Refusal> {
        put_workdir(cx, reply);
        let volume = self.named.volume(cx.view)?;
        let target = self.named.target()?;
        refuse_shared_files(cx.view, volume, &target)?;
        let mut said = self.verify(cx, volume, &target).await?;
        if self.push_pem {
            cx.ask_here(CheckKeys).await.map_err(|error| Refusal::staged(error.text()))?;
        }
        if known(volume, &target).is_some() && !self.force {
            let NamedSession { primary, secondary } = &self.named;
            let text = format!("Session between {primary} and {secondary} is already created.");
            return Err(Refusal::staged(text));
        }
        let remote_id = self.remote_id(cx, &target).await?;
        let mut session = self.session(cx.view, volume, &target, remote_id)?;
        if let Some(port) = self.port {
            session.set("ssh-port", (port != SSH_PORT).then(|| port.to_string()).as_deref());
        }
        if let Some(why) = why_by_tar(cx, &session).await {
            session.set(BY_TAR.0, Some(BY_TAR.1));
            said.push(format!("Files are sent by tar, not by rsync: {why}"));
        }
        let number = session.number;
        let after = with_session(cx.view, volume, session);
        let hooks = Some(self.hooks(cx, &target));
        let note = (!said.is_empty()).then(|| said.join("\n"));
        // Again by force, it carries the keys of new nodes over and keeps the volume's version. It counts as a start,
        // so that dead monitors try again.
        let commit = match after == **volume {
            true => Commit::volume(changed(&after, number, |one| one.starts += 1)),
            false => Commit::next_version(after),
        };
        Ok(Some(Commit { hooks, note, ..commit }))
    }
}
