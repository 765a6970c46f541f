//! Monitors of geo-replication: whether one should run for a session on this node, and what to do about it.
//!
//! Pure. A monitor looks after workers, one for each brick of the volume here. One that dies is started again,
//! after pauses that grow. Facts: glusterd-geo-rep.c, `gsyncd` (v10.3).

use super::record::Running;
use super::session_trouble::SessionTrouble;
use crate::host::{Command, Dirs, Process, ProcessRef, library_folder};
use crate::mirror::replication::{SET_COUNT, has_several_sets, settings};
use crate::model::{
    Brick, NodeId, ReplicationSession, ReplicationState, SecondaryVolume, Volume, VolumeName,
};
use std::time::Duration;
use tokio::time::Instant;

const FIRST_PAUSE: Duration = Duration::from_secs(5);
const LONGEST_PAUSE: Duration = Duration::from_secs(300);
/// A monitor that has run for longer is well: the next pause is short again.
const IS_WELL: Duration = Duration::from_secs(600);
/// A monitor that the other site does not let in ends within this time after its start.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(10);
/// Settings that workers read while they run, and the number of sets, which records of former builds have among them.
const READ_WHILE_RUNNING: &[&str] = &["checkpoint", "log-rsync-performance", SET_COUNT];

/// The volume, and the name of the session's folder.
pub type SessionKey = (VolumeName, String);

/// A session of a volume, as the node `me` has it.
#[derive(Clone, Copy, Debug)]
pub struct LocalSession<'a> {
    pub volume: &'a Volume,
    pub session: &'a ReplicationSession,
    pub me: NodeId,
}

impl<'a> LocalSession<'a> {
    pub fn all(volume: &'a Volume, me: NodeId) -> impl Iterator<Item = LocalSession<'a>> {
        volume.sessions.iter().map(move |session| LocalSession { volume, session, me })
    }

    pub fn key(self) -> SessionKey {
        (self.volume.name.clone(), self.session.secondary.folder(&self.volume.name))
    }

    /// Where its files are.
    pub fn folder(self, dirs: &Dirs) -> String {
        dirs.session(&self.volume.name, &self.session.secondary)
    }
}

/// What a monitor is started with; when it changes, another one takes its place.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MonitorSetup {
    /// Paths of the bricks here.
    pub bricks: Vec<String>,
    pub settings: Vec<(String, String)>,
    /// Workers read the number of sets once, and with one set their renames replace files of the secondary without a check.
    pub has_several_sets: bool,
    /// Whom it logs in as. `None`: root.
    pub user: Option<String>,
    /// The id of the other volume, which a monitor reads once. By a former one its workers would take an empty volume for up to date.
    pub remote_id: String,
}

impl MonitorSetup {
    pub fn new<'a>(
        bricks: impl IntoIterator<Item = &'a str>,
        settings: &[(String, String)],
    ) -> MonitorSetup {
        let is_fixed = |(name, _): &&(String, String)| !READ_WHILE_RUNNING.contains(&name.as_str());
        let mut settings: Vec<_> = settings.iter().filter(is_fixed).cloned().collect();
        settings.sort();
        let bricks = bricks.into_iter().map(str::to_owned).collect();
        MonitorSetup { bricks, settings, ..MonitorSetup::default() }
    }

    pub fn wanted(volume: &Volume, session: &ReplicationSession, me: NodeId) -> MonitorSetup {
        let bricks = volume.local_bricks(me).map(|(_, brick): (usize, &Brick)| brick.path.as_str());
        MonitorSetup {
            has_several_sets: volume.layout.subvolumes(volume.bricks.len()) > 1,
            user: session.secondary.user.clone(),
            remote_id: session.remote_id.to_string(),
            ..MonitorSetup::new(bricks, &session.settings)
        }
    }

    /// Of one that was found running, with the text of its `gsyncd.conf` and the id that the session had at its start.
    pub fn found(process: &Process, conf: &str, remote_id: String) -> MonitorSetup {
        let bricks = process.args.iter().find_map(|arg| arg.strip_prefix("--path="));
        let bricks = bricks.into_iter().flat_map(|text| text.split("--path=")).map(str::trim);
        let secondary = process.args.iter().rev().find_map(|it| SecondaryVolume::parse(it));
        MonitorSetup {
            has_several_sets: has_several_sets(conf),
            user: secondary.and_then(|it| it.user),
            remote_id,
            ..MonitorSetup::new(bricks, &settings(conf))
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MonitorState {
    Running {
        process: Running,
        is_paused: bool,
        since: Instant,
    },
    /// Ended by itself, or could not be started.
    Dead {
        again: Instant,
    },
    Stopped,
}

/// A session's monitor on this node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MonitorRecord {
    pub state: MonitorState,
    pub setup: MonitorSetup,
    /// The last start of the session that was acted on.
    pub starts: u64,
    /// In a row.
    pub failures: u32,
    pub secondary: SecondaryVolume,
    /// Why it does not get on, as far as that is known.
    pub trouble: Option<SessionTrouble>,
    /// When that was looked for last.
    pub examined: Option<Instant>,
    /// Since when a worker has not been told of changes.
    pub unheard: Option<Instant>,
}

impl MonitorRecord {
    pub fn stopped(secondary: &SecondaryVolume) -> MonitorRecord {
        MonitorRecord {
            state: MonitorState::Stopped,
            setup: MonitorSetup::default(),
            starts: 0,
            failures: 0,
            secondary: secondary.clone(),
            trouble: None,
            examined: None,
            unheard: None,
        }
    }

    pub fn running(&self) -> Option<&Running> {
        match &self.state {
            MonitorState::Running { process, .. } => Some(process),
            MonitorState::Dead { .. } | MonitorState::Stopped => None,
        }
    }

    /// It has ended by itself, or not come up.
    pub fn fail(&mut self, now: Instant) {
        let was_well =
            matches!(self.state, MonitorState::Running { since, .. } if now - since > IS_WELL);
        self.failures = if was_well { 1 } else { self.failures + 1 };
        self.state = MonitorState::Dead { again: now + pause(self.failures) };
    }

    /// Whether it is dead, or was not let in before and has only just been started again. Its workers' last words may
    /// be of an earlier monitor then.
    pub fn is_failing(&self, now: Instant) -> bool {
        match self.state {
            MonitorState::Dead { .. } => true,
            MonitorState::Running { since, .. } => {
                self.trouble.is_some_and(SessionTrouble::is_of_login) && now - since < LOGIN_TIMEOUT
            }
            MonitorState::Stopped => false,
        }
    }

    /// Notes what keeps the session now, and returns what did before. When the login works again, the reason for the
    /// pauses has gone: a dead monitor is due at once.
    pub fn note(
        &mut self,
        trouble: Option<SessionTrouble>,
        now: Instant,
    ) -> Option<SessionTrouble> {
        let before = std::mem::replace(&mut self.trouble, trouble);
        let of_login =
            |trouble: Option<SessionTrouble>| trouble.is_some_and(SessionTrouble::is_of_login);
        if of_login(before) && !of_login(trouble) {
            self.failures = 0;
            if let MonitorState::Dead { again } = &mut self.state {
                *again = now;
            }
        }
        before
    }
}

fn pause(failures: u32) -> Duration {
    let factor = 1u32 << failures.saturating_sub(1).min(10);
    (FIRST_PAUSE * factor).min(LONGEST_PAUSE)
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MonitorMove {
    Nothing,
    Start,
    /// End it, then start another one.
    Replace,
    Pause,
    Resume,
    Stop,
}

/// Monitors run where the volume has bricks, while it is started itself.
pub fn wanted(volume: &Volume, session: &ReplicationSession, me: NodeId) -> ReplicationState {
    let can_run = volume.is_started() && volume.local_bricks(me).next().is_some();
    match session.state {
        ReplicationState::Started | ReplicationState::Paused if can_run => session.state,
        _ => ReplicationState::Stopped,
    }
}

pub fn decide(
    wanted: ReplicationState,
    setup: &MonitorSetup,
    starts: u64,
    record: &MonitorRecord,
    now: Instant,
) -> MonitorMove {
    use MonitorMove::*;
    let runs = wanted == ReplicationState::Started;
    match &record.state {
        MonitorState::Running { .. } if !wanted.is_active() => Stop,
        MonitorState::Running { .. } if record.setup != *setup => {
            if runs {
                Replace
            } else {
                Stop
            }
        }
        MonitorState::Running { is_paused, .. } => match (runs, is_paused) {
            (true, true) => Resume,
            (false, false) => Pause,
            _ => Nothing,
        },
        // Its workers work on.
        MonitorState::Dead { .. } if !runs => Stop,
        // What does not run needs no pause: it starts when the session goes on.
        _ if !runs => Nothing,
        MonitorState::Dead { again } if starts == record.starts && now < *again => Nothing,
        MonitorState::Dead { .. } | MonitorState::Stopped => Start,
    }
}

/// The group of a monitor and its workers. The marker lacks the user, since the session may have got another one since their start.
pub fn monitor_group(pid: i32, secondary: &SecondaryVolume) -> ProcessRef {
    ProcessRef { pid, marker: SecondaryVolume { user: None, ..secondary.clone() }.to_string() }
}

/// Recognised later by the word behind `-c`.
pub fn command(dirs: &Dirs, volume: &Volume, session: &ReplicationSession, me: NodeId) -> Command {
    let paths = volume.local_bricks(me).map(|(_, brick)| format!("--path={} ", brick.path));
    Command::new(format!("{}/gsyncd", library_folder()))
        .arg(paths.collect::<String>())
        .args(["--monitor", "-c", &conf_file(dirs, volume, session), "--iprefix=/var"])
        .args([format!(":{}", volume.name), format!("--glusterd-uuid={me}")])
        .arg(session.secondary.to_string())
}

pub fn conf_file(dirs: &Dirs, volume: &Volume, session: &ReplicationSession) -> String {
    format!("{}/gsyncd.conf", dirs.session(&volume.name, &session.secondary))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::Status;
    use crate::supervise::sample::{ME, OTHER, session, volume};

    fn running(is_paused: bool) -> MonitorState {
        let process = Running { pid: 5, port: 0, socket: "/c".into(), is_multiplexing: false };
        MonitorState::Running { process, is_paused, since: Instant::now() }
    }

    #[test]
    fn what_is_done_about_a_monitor() {
        use ReplicationState::{Paused, Started, Stopped};
        let now = Instant::now();
        let check = |wanted, state: &MonitorState, settings: &[(&str, &str)], starts, want| {
            let pair = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
            let settings: Vec<_> = settings.iter().map(pair).collect();
            let new = MonitorRecord::stopped(&session("node3::sv").secondary);
            let record = MonitorRecord { state: state.clone(), starts: 1, ..new };
            let setup = MonitorSetup::new([], &settings);
            assert_eq!(decide(wanted, &setup, starts, &record, now), want, "{wanted:?} {state:?}");
        };
        let dead = MonitorState::Dead { again: now + FIRST_PAUSE };
        let due = MonitorState::Dead { again: now };
        check(Started, &MonitorState::Stopped, &[], 1, MonitorMove::Start);
        check(Started, &running(false), &[], 2, MonitorMove::Nothing);
        check(Started, &running(false), &[("checkpoint", "7")], 1, MonitorMove::Nothing);
        check(Started, &running(false), &[("sync-jobs", "7")], 1, MonitorMove::Replace);
        check(Started, &running(true), &[], 1, MonitorMove::Resume);
        check(Started, &dead, &[], 1, MonitorMove::Nothing);
        check(Started, &dead, &[], 2, MonitorMove::Start);
        check(Started, &due, &[], 1, MonitorMove::Start);
        check(Paused, &running(false), &[], 1, MonitorMove::Pause);
        check(Paused, &running(true), &[], 1, MonitorMove::Nothing);
        check(Paused, &running(true), &[("sync-jobs", "7")], 1, MonitorMove::Stop);
        check(Paused, &due, &[], 1, MonitorMove::Stop);
        check(Stopped, &running(true), &[], 1, MonitorMove::Stop);
        check(Stopped, &due, &[], 1, MonitorMove::Stop);
        check(Stopped, &MonitorState::Stopped, &[], 1, MonitorMove::Nothing);
    }

    #[test]
    fn monitors_run_beside_bricks_that_run() {
        let mut one = volume("v", &["/b"]);
        let mut session = session("node3::sv");
        session.state = ReplicationState::Started;
        assert_eq!(wanted(&one, &session, ME), ReplicationState::Started);
        assert_eq!(wanted(&one, &session, OTHER), ReplicationState::Stopped);
        one.status = Status::Stopped;
        assert_eq!(wanted(&one, &session, ME), ReplicationState::Stopped);
    }

    #[test]
    fn pauses_grow_until_one_has_run_long_enough() {
        let begun = Instant::now();
        let mut record = MonitorRecord::stopped(&session("node3::sv").secondary);
        let mut pauses = Vec::new();
        for _ in 0..8 {
            record.fail(begun);
            let MonitorState::Dead { again } = record.state else { panic!("{record:?}") };
            pauses.push((again - begun).as_secs());
        }
        assert_eq!(pauses, [5, 10, 20, 40, 80, 160, 300, 300]);
        record.state = running(false);
        record.fail(Instant::now() + IS_WELL * 2);
        assert_eq!(record.failures, 1);
    }

    #[test]
    fn a_login_that_works_again_ends_the_pause() {
        let now = Instant::now();
        let mut record = MonitorRecord::stopped(&session("node3::sv").secondary);
        (0..6).for_each(|_| record.fail(now));
        let waiting = record.state.clone();
        for trouble in
            [SessionTrouble::WorkersFail, SessionTrouble::HostSilent, SessionTrouble::KeyRefused]
        {
            record.note(Some(trouble), now);
            assert_eq!(record.state, waiting, "{trouble:?}");
        }
        record.note(Some(SessionTrouble::WorkersFail), now);
        assert_eq!((&record.state, record.failures), (&MonitorState::Dead { again: now }, 0));
    }

    #[test]
    fn a_new_monitor_does_not_prove_the_login() {
        let new = MonitorRecord::stopped(&session("node3::sv").secondary);
        let mut record = MonitorRecord { state: running(false), ..new };
        assert!(!record.is_failing(Instant::now()));
        record.trouble = Some(SessionTrouble::KeyRefused);
        let MonitorState::Running { since, .. } = record.state else { unreachable!() };
        assert!(record.is_failing(since) && !record.is_failing(since + LOGIN_TIMEOUT));
    }

    /// As recorded from stock's daemon.
    #[test]
    fn the_command_is_stocks() {
        let one = volume("gv", &["/mnt/bricks/g"]);
        let command = command(&Dirs::default(), &one, &session("node3::sv"), ME);
        assert!(command.program.ends_with("/glusterfs/gsyncd"), "{command:?}");
        let uuid = format!("--glusterd-uuid={ME}");
        assert_eq!(
            command.args,
            [
                "--path=/mnt/bricks/g ",
                "--monitor",
                "-c",
                "/var/lib/glusterd/geo-replication/gv_node3_sv/gsyncd.conf",
                "--iprefix=/var",
                ":gv",
                &uuid,
                "node3::sv",
            ]
        );
        let process = Process { pid: 5, args: [vec![command.program], command.args].concat() };
        let wanted = MonitorSetup::wanted(&one, &session("node3::sv"), ME);
        let found =
            |process, conf: &str| MonitorSetup::found(process, conf, wanted.remote_id.clone());
        assert_eq!(found(&process, ""), wanted);
        let two = Process { pid: 5, args: vec!["--path=/a --path=/b ".into()] };
        assert!(found(&two, &format!("[vars]\n{SET_COUNT} = 2\n")).has_several_sets);
        assert_eq!(found(&two, "").bricks, ["/a", "/b"]);
    }
}
