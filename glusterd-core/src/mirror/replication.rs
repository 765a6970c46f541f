//! Files of a volume's sessions with other sites, in `geo-replication/SESSION`: `gsyncd.conf`, `monitor.status`.
//!
//! The monitor writes there as well, so that `supervise` keeps them while it knows whether one runs. Here are
//! their texts, and what they say of sessions that another daemon has left.
//!
//! Facts: gsyncd's configuration (v10.3): a section `[vars]`, `name = value`.

use super::backups::are_restored;
use super::beside_info::{ChangedBesideInfo, digest, session_text};
use super::disk;
use super::tree::{Mirror, Report};
use crate::host::renamed_entry;
use crate::model::{
    NodeId, ReplicationSession, ReplicationState, SecondaryVolume, Volume, VolumeId, utf8_or_latin1,
};
use std::collections::BTreeSet;
use std::fmt::Write;
use std::path::Path;

/// Written by the monitor as well, and never chosen: it follows from the ids of both volumes.
const TIME_ATTRIBUTE: &str = "stime-xattr-prefix";
/// The monitor writes the number of the volume's sets under this name. With 1, the default, a rename replaces files of the secondary without
/// a look at the primary. Former builds have taken it for a setting, so records and notes may have it.
pub const SET_COUNT: &str = "primary-distribution-count";

/// Reads what `secondaryN` says in `info`: `NODE:ssh://[USER@]HOST::VOLUME:ID`. Releases before 3.8 wrote no id.
pub(super) fn session(number: u32, text: &str) -> Option<ReplicationSession> {
    let (owner, url) = text.split_once(':')?;
    Some(ReplicationSession {
        number,
        owner: NodeId::parse(owner)?,
        secondary: SecondaryVolume::parse(url)?,
        remote_id: match url.rsplit_once("::")?.1.split_once(':') {
            Some((_, id)) => VolumeId::parse(id)?,
            None => VolumeId(uuid::Uuid::nil()),
        },
        state: ReplicationState::Created,
        starts: 0,
        settings: Vec::new(),
        may_be_incomplete: false,
    })
}

/// `gsyncd.conf`; empty as long as nothing differs from the defaults and no monitor has run.
pub fn conf(volume: &Volume, session: &ReplicationSession) -> String {
    let attribute = (session.starts > 0).then(|| session.time_attribute(volume.id));
    if session.settings.is_empty() && attribute.is_none() {
        return String::new();
    }
    let mut text = "[vars]\n".to_owned();
    for (name, value) in session.settings.iter().filter(|(name, _)| name != SET_COUNT) {
        let _ = writeln!(text, "{name} = {value}");
    }
    if let Some(attribute) = attribute {
        let _ = writeln!(text, "{TIME_ATTRIBUTE} = {attribute}");
        let sets = volume.layout.subvolumes(volume.bricks.len());
        if sets > 1 {
            let _ = writeln!(text, "{SET_COUNT} = {sets}");
        }
    }
    text + "\n"
}

/// What was chosen, in a `gsyncd.conf`.
pub fn settings(conf: &str) -> Vec<(String, String)> {
    lines_of(conf).filter(|(name, _)| name != SET_COUNT).collect()
}

/// Whether a `gsyncd.conf` tells its workers of more than one set.
pub fn has_several_sets(conf: &str) -> bool {
    lines_of(conf).any(|(name, value)| name == SET_COUNT && value != "1")
}

/// Whether two `gsyncd.conf` have workers do the same.
pub fn is_same_conf(one: &str, other: &str) -> bool {
    let lines = |conf| {
        let differs_from_default =
            |(name, value): &(String, String)| name != SET_COUNT || value != "1";
        lines_of(conf).filter(differs_from_default).collect::<BTreeSet<_>>()
    };
    lines(one) == lines(other)
}

/// Names and values, without that of the time attribute.
fn lines_of(conf: &str) -> impl Iterator<Item = (String, String)> {
    let pair = |line: &str| {
        let (name, value) = line.split_once(['=', ':'])?;
        Some((name.trim().to_owned(), value.trim().to_owned()))
    };
    let in_section = conf.lines().skip_while(|line| line.trim() != "[vars]").skip(1);
    let lines = in_section.take_while(|line| !line.starts_with('['));
    let is_setting = |line: &&str| !line.starts_with(['#', ';', ' ', '\t']);
    let pairs = lines.filter(is_setting).filter_map(pair);
    pairs.filter(|(name, _)| !name.is_empty() && name != TIME_ATTRIBUTE)
}

/// The note of what this daemon has written last of a session. The monitor works in its folder, and stock's tools remove that.
pub fn note_path(work: &str, volume: &Volume, session: &ReplicationSession) -> String {
    note_of_folder(work, &session.secondary.folder(&volume.name))
}

/// The same, by the name of the session's folder.
pub fn note_of_folder(work: &str, folder: &str) -> String {
    format!("{work}/coordination/sessions/{folder}")
}

/// Written before the session's files. `now`: as they are until then. A crash leaves that behind, or one of the two files written.
pub fn note(wanted: &ReplicationSession, now: &ReplicationSession) -> String {
    let mixed =
        |session: &ReplicationSession, state| ReplicationSession { state, ..session.clone() };
    let states = [wanted, now, &mixed(wanted, now.state), &mixed(now, wanted.state)];
    let mut lines = Vec::new();
    for line in states.map(|it| format!("{:016x}\n", digest(&session_text(it)))) {
        lines.extend((!lines.contains(&line)).then_some(line));
    }
    lines.concat()
}

/// The session with the state and the settings of its files; `None`: they are lost or damaged.
pub fn as_files_say(
    session: &ReplicationSession,
    status: &str,
    conf: &str,
) -> Option<ReplicationSession> {
    let state = ReplicationState::parse(status.trim())?;
    Some(ReplicationSession { state, settings: settings(conf), ..session.clone() })
}

/// `conf` and `status`: the files of stock's daemon in `folder`, on a node with bricks.
///
/// # Errors
/// `conf` is empty, and the folder was renamed or a monitor may have run, which writes to it. With the default settings a session could delete files at the other site.
fn unless_lost(conf: String, status: &str, folder: &Path) -> Result<String, String> {
    if !conf.trim().is_empty() {
        return Ok(conf);
    }
    if let Some(renamed) = renamed_entry(folder) {
        return Err(format!(
            "others could write to its folder, so that is {} now. Look at the programs that its settings name, then 'chown -R root' and \
             'chmod -R go-w' it and give it its name back",
            renamed.display()
        ));
    }
    match ReplicationState::parse(status.trim()).is_some_and(|state| state != ReplicationState::Created) {
        true => Err(
            "it is empty or gone, which it is only if it was lost or the session has never reached the other site; a file with the line [vars] chooses the default settings".to_owned(),
        ),
        false => Ok(conf),
    }
}

impl Mirror {
    /// State and settings, as the files beside `info` have them; returns which of them others have changed.
    pub(super) fn load_sessions(
        &self,
        volume: &mut Volume,
        me: NodeId,
        report: &mut Report,
    ) -> ChangedBesideInfo {
        let is_by_stock = !volume.sessions.is_empty() && self.was_served_in_place(volume);
        let mut changed = ChangedBesideInfo { is_by_stock, ..ChangedBesideInfo::default() };
        let has_bricks = volume.local_bricks(me).next().is_some();
        let work = self.workdir();
        let notes: Vec<String> =
            volume.sessions.iter().map(|session| note_path(&work, volume, session)).collect();
        for (session, note) in volume.sessions.iter_mut().zip(notes) {
            let folder =
                self.work.join("geo-replication").join(session.secondary.folder(&volume.name));
            let mut read = |name: &str| match disk::read_bytes(&folder.join(name)) {
                Err(error) if error.kind() == std::io::ErrorKind::NotFound => Some(String::new()),
                // A power cut leaves zeros where the text had not reached the disk.
                Ok(text) if text.contains(&0) => Some(String::new()),
                read => report.note(&folder.join(name), read).map(|it| utf8_or_latin1(&it)),
            };
            let (status, conf) = (read("monitor.status").unwrap_or_default(), read("gsyncd.conf"));
            let files = ["monitor.status", "gsyncd.conf"].map(|name| folder.join(name));
            let is_backup = !is_by_stock && are_restored(&files, Path::new(&note));
            let note = disk::read(Path::new(&note)).ok().filter(|it| !it.contains('\0'));
            let mut if_whole = |conf| report.note(&files[1], unless_lost(conf, &status, &folder));
            let conf = match has_bricks && note.is_none() {
                true => conf.and_then(&mut if_whole),
                false => conf,
            };
            let found = conf.as_ref().and_then(|conf| as_files_say(session, &status, conf));
            let is_lost = has_bricks && conf.is_none();
            let conf = conf.unwrap_or_default();
            let is_noted = found.as_ref().zip(note.as_ref()).is_some_and(|(found, note)| {
                let of_former_build =
                    ReplicationSession { settings: lines_of(&conf).collect(), ..found.clone() };
                let digests = [found, &of_former_build]
                    .map(|it| format!("{:016x}", digest(&session_text(it))));
                note.lines().any(|line| digests.iter().any(|digest| digest == line))
            });
            // The service puts such a file right, but no pool may begin with it.
            if has_bricks && !is_lost && !is_noted {
                if_whole(conf.clone());
            }
            session.settings = settings(&conf);
            session.may_be_incomplete = !is_noted && (note.is_none() || !has_bricks);
            // A power cut may have emptied the settings. Without them a session could delete files at the other site.
            // A session that stock's daemon has created anew has none yet.
            let is_anew = is_by_stock
                && found.as_ref().is_some_and(|it| it.state == ReplicationState::Created);
            let is_whole =
                has_bricks && !is_backup && (note.is_none() || !conf.is_empty() || is_anew);
            session.state = match &found {
                Some(found) if is_noted || is_whole => found.state,
                // Stock's daemon notes no start where the volume has no bricks, nor on a node that has joined later.
                _ if session.may_be_incomplete => ReplicationState::Created,
                _ => ReplicationState::Stopped,
            };
            session.starts = u64::from(session.state != ReplicationState::Created);
            if note.is_none() {
                changed.lost.extend(is_lost.then_some(session.number));
                continue;
            }
            match found.is_some() && !is_noted && is_whole {
                true => changed.sessions.insert(session.number),
                false => changed.unchanged.insert(session.number),
            };
        }
        changed
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::supervise::sample;

    /// A working directory with the files of a session in this state, the session's folder, and its volume.
    fn left_by_stock(state: &str) -> (tempfile::TempDir, std::path::PathBuf, Volume) {
        let dir = tempfile::tempdir().unwrap();
        let folder = dir.path().join("geo-replication/v_node3_sv");
        std::fs::create_dir_all(&folder).unwrap();
        std::fs::write(folder.join("monitor.status"), state).unwrap();
        std::fs::write(folder.join("gsyncd.conf"), "[vars]\nsync-jobs = 5\n\n").unwrap();
        let mut volume = sample::volume("v", &["/b"]);
        volume.sessions.push(sample::session("node3::sv"));
        (dir, folder, volume)
    }

    /// As recorded from a session that runs.
    #[test]
    fn the_configuration_is_gsyncds() {
        let volume = sample::volume("v", &["/b"]);
        let mut session = sample::session("node3::sv");
        assert_eq!(conf(&volume, &session), "");
        session.set("sync-method", Some("tarssh"));
        session.set("change-interval", Some("1"));
        session.starts = 1;
        let text = conf(&volume, &session);
        let want = format!(
            "[vars]\nsync-method = tarssh\nchange-interval = 1\n\
             stime-xattr-prefix = trusted.glusterfs.{}.{}\n\n",
            volume.id, session.remote_id
        );
        assert_eq!((text.as_str(), text.len()), (want.as_str(), 162));
        assert_eq!(settings(&text), session.settings);
        assert_eq!(
            settings("[vars]\n# a = 1\nb=2\nc: 3\n[peers]\nd = 4"),
            [("b".to_owned(), "2".to_owned()), ("c".to_owned(), "3".to_owned())]
        );
        assert_eq!(settings("b = 2"), []);
    }

    #[test]
    fn the_number_of_sets_is_kept_and_is_no_setting() {
        let session = ReplicationSession { starts: 1, ..sample::session("node3::sv") };
        let layout = crate::model::Layout::DISTRIBUTE;
        let of = |bricks| conf(&Volume { layout, ..sample::volume("v", bricks) }, &session);
        let (one, two) = (of(&["/a"]), of(&["/a", "/b"]));
        assert!(two.contains("primary-distribution-count = 2\n"), "{two}");
        assert_eq!(settings(&two), []);
        assert!(!is_same_conf(&one, &two));
        assert!(is_same_conf(&one, &two.replace("count = 2", "count = 1")));
    }

    /// Stock's daemon has noted the stop there, and not the start after it.
    #[test]
    fn a_node_without_bricks_does_not_know_how_stock_has_left_a_session() {
        let (dir, _, mut volume) = left_by_stock("Stopped");
        let (mirror, other) = (Mirror::new(dir.path(), None), NodeId::fresh());
        mirror.load_sessions(&mut volume, other, &mut Report::default());
        let mut session = volume.sessions[0].clone();
        let mut running =
            ReplicationSession { state: ReplicationState::Started, ..sample::session("node3::sv") };
        running.set("ignore-deletes", Some("true"));
        session.complete_from(&running);
        assert_eq!((session.state, session.settings.len()), (ReplicationState::Started, 2));

        let noted = note_path(&mirror.workdir(), &volume, &running);
        std::fs::create_dir_all(Path::new(&noted).parent().unwrap()).unwrap();
        std::fs::write(noted, note(&running, &running)).unwrap();
        assert!(
            mirror.load_sessions(&mut volume, other, &mut Report::default()).unchanged.contains(&1)
        );
    }

    /// The session was stopped after the backup, as for a failover.
    #[test]
    fn a_backup_starts_no_session() {
        let (dir, folder, mut files) = left_by_stock("Started");
        let (mirror, mut there) = (Mirror::new(dir.path(), None), files.clone());
        there.sessions[0].state = ReplicationState::Stopped;
        let noted = note_path(&mirror.workdir(), &there, &there.sessions[0]);
        std::fs::create_dir_all(Path::new(&noted).parent().unwrap()).unwrap();
        std::fs::write(noted, note(&there.sessions[0], &there.sessions[0])).unwrap();
        let changed = mirror.load_sessions(&mut files, sample::ME, &mut Report::default());
        assert!(changed.may_revive_session(&files, &there), "without its times it is asked about");
        let mut loaded = mirror.load(sample::ME);
        loaded.view = sample::view(vec![files.clone()]);
        loaded.beside.insert(files.name.clone(), changed.clone());
        let served = loaded.view_to_serve();
        assert_eq!(served.volumes[&files.name].sessions[0].state, ReplicationState::Stopped);
        assert!(
            !ChangedBesideInfo { is_by_stock: true, ..changed }.may_revive_session(&files, &there)
        );

        for name in ["monitor.status", "gsyncd.conf"] {
            let file = std::fs::File::open(folder.join(name)).unwrap();
            file.set_modified(std::time::UNIX_EPOCH).unwrap();
        }
        assert!(
            mirror
                .load_sessions(&mut files, sample::ME, &mut Report::default())
                .unchanged
                .contains(&1)
        );
        assert_eq!(files.sessions[0].state, ReplicationState::Stopped);
    }

    /// It would run with the defaults, by which deletions reach the other site.
    #[test]
    fn no_session_is_active_by_files_that_have_lost_its_settings() {
        let (dir, folder, mut volume) = left_by_stock("Started");
        let (mirror, conf) = (Mirror::new(dir.path(), None), folder.join("gsyncd.conf"));
        let load = |volume: &mut Volume| {
            let mut report = Report::default();
            mirror.load_sessions(volume, sample::ME, &mut report);
            (volume.sessions[0].state.is_active(), report.damage.len())
        };
        assert_eq!(load(&mut volume), (true, 0));
        let noted = note_path(&mirror.workdir(), &volume, &volume.sessions[0]);
        std::fs::create_dir_all(Path::new(&noted).parent().unwrap()).unwrap();
        std::fs::write(&noted, note(&volume.sessions[0], &volume.sessions[0])).unwrap();
        std::fs::write(&conf, "").unwrap();
        assert_eq!(load(&mut volume), (false, 1), "a power cut has emptied them");
        std::fs::write(&conf, [0; 60]).unwrap();
        assert_eq!(load(&mut volume), (false, 1), "or has left zeros");
        std::fs::write(&noted, "").unwrap();
        assert_eq!(load(&mut volume), (false, 1), "and has emptied the note as well");
        std::fs::remove_file(&noted).unwrap();
        assert_eq!(load(&mut volume), (false, 1), "in stock's file");
        std::fs::write(&noted, "").unwrap();
        for file in [Path::new(&noted), &conf] {
            std::fs::remove_file(file).unwrap();
        }
        std::os::unix::fs::symlink(&conf, &conf).unwrap();
        assert_eq!(load(&mut volume), (false, 1), "stock's cannot be read");
    }

    #[test]
    fn sessions_are_in_the_volumes_info() {
        let session = sample::session("geo@node3::sv");
        let text = session.info_text();
        assert!(
            text.ends_with(":ssh://geo@node3::sv:00000000-0000-0000-0000-000000000003"),
            "{text}"
        );
        assert_eq!(super::session(1, &text), Some(session));
        assert_eq!(super::session(1, "x:ssh://node3::sv:y"), None);
    }

    #[test]
    fn what_another_daemon_has_left_is_read() {
        let (dir, folder, mut volume) = left_by_stock("Started");
        let mirror = Mirror::new(dir.path(), None);
        let load =
            |volume: &mut Volume| mirror.load_sessions(volume, sample::ME, &mut Report::default());
        assert_eq!(load(&mut volume), ChangedBesideInfo::default(), "nobody has noted anything");
        let session = &volume.sessions[0];
        assert_eq!((session.state, session.starts), (ReplicationState::Started, 1));
        assert_eq!(session.setting("sync-jobs"), Some("5"));

        let noted = note_path(&mirror.workdir(), &volume, session);
        std::fs::create_dir_all(Path::new(&noted).parent().unwrap()).unwrap();
        let mut of_former_build = session.clone();
        of_former_build.set(SET_COUNT, Some("2"));
        std::fs::write(&noted, note(&of_former_build, &of_former_build)).unwrap();
        std::fs::write(
            folder.join("gsyncd.conf"),
            format!("[vars]\nsync-jobs = 5\n{SET_COUNT} = 2\n"),
        )
        .unwrap();
        assert!(load(&mut volume.clone()).unchanged.contains(&1));
        let next = ReplicationSession { state: ReplicationState::Paused, ..session.clone() };
        std::fs::write(noted, note(&next, session)).unwrap();
        for (state, is_other) in
            [("Started", false), ("Paused", false), ("Stopped", true), ("", false)]
        {
            std::fs::write(folder.join("monitor.status"), state).unwrap();
            let changed = load(&mut volume);
            assert_eq!(changed.sessions.contains(&1), is_other, "{state}");
            assert_eq!(changed.unchanged.contains(&1), !is_other, "{state}");
        }
    }
}
