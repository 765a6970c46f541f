//! What counts of a record that another daemon, or somebody by hand, has changed in this node's files.
//!
//! Pure. Three states are compared: what this daemon wrote last, what the files say now, and what the
//! coordination service says; and beside them the state of the files that the pool has taken over
//! last, as its nodes come one after the other with the same files. See docs/decisions/0070.

use crate::model::{
    DefragStatus, FileState, Global, NodeId, OptionList, ReplicationSession, Status, Task, Volume,
};
use crate::options::{is_own_key, note_former_expressions, own_binding_options};
use std::collections::BTreeSet;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// What the service says counts.
    Keep,
    /// The files come out of a backup. What the service says counts, unless another daemon may have gone on with them.
    Older,
    /// What the files say counts.
    Take,
    /// The volume was deleted by another daemon.
    Delete,
    /// Both were changed.
    Undecided,
}

/// One record; `None`: there is none.
#[derive(Clone, Copy, Debug, Default)]
pub struct Sides {
    /// As this daemon wrote the files.
    pub was: Option<FileState>,
    /// As the files are.
    pub now: Option<FileState>,
    /// In the service.
    pub there: Option<FileState>,
    /// Taken over last, by any node.
    pub taken: Option<FileState>,
}

/// `is_deleted`: the service knows that a volume of this id was deleted.
pub fn judge(sides: Sides, is_deleted: impl Fn(FileState) -> bool) -> Verdict {
    let Sides { was, now, there, taken } = sides;
    let level = |a: Option<FileState>, b: FileState| a.is_some_and(|a| a.is_level_with(&b));
    // The pool may have taken over a later volume of the name, which this node has never had.
    let has_had = |there: FileState| was.is_some_and(|was| was.id == there.id);
    match (now, there) {
        (now, there) if now == there => Verdict::Keep,
        // Neither was changed by another daemon: the service was set back, or nobody knows what this one wrote.
        _ if was == now => Verdict::Undecided,
        (None, Some(there)) if level(was, there) || (has_had(there) && level(taken, there)) => {
            Verdict::Delete
        }
        (None, Some(_)) if was.is_some_and(&is_deleted) => Verdict::Keep,
        (Some(now), _) if is_contained(now, was, taken) => Verdict::Keep,
        (Some(now), None) if was.is_none() && !is_deleted(now) => Verdict::Take,
        (Some(now), Some(there))
            if level(was, there) || (now.id == there.id && level(taken, there)) =>
        {
            let is_older =
                if now.id == there.id { now.version < there.version } else { is_deleted(now) };
            if is_older { Verdict::Older } else { Verdict::Take }
        }
        // The pool began before it noted what it takes over.
        (Some(now), Some(there))
            if (was, taken) == (None, None)
                && now.id == there.id
                && now.version != there.version =>
        {
            if now.version > there.version {
                Verdict::Take
            } else {
                Verdict::Keep
            }
        }
        (Some(now), Some(there)) if now.id != there.id && is_deleted(now) => Verdict::Keep,
        _ => Verdict::Undecided,
    }
}

/// Whether the pool has taken over these files, or later ones of the same daemons.
fn is_contained(now: FileState, was: Option<FileState>, taken: Option<FileState>) -> bool {
    let Some(taken) = taken.filter(|taken| taken.id == now.id) else { return false };
    taken.digest == now.digest || (!has_seen(was, taken) && now.version <= taken.version)
}

/// Whether the pool has taken over another state of the files' version, which this node has never had. Both sides were changed apart
/// then, and stock's daemons would have rejected each other when they met.
pub fn has_diverged(Sides { was, now, taken, .. }: Sides) -> bool {
    now.zip(taken).is_some_and(|(now, taken)| {
        now.is_level_with(&taken) && now.digest != taken.digest && !has_seen(was, taken)
    })
}

/// Whether this daemon has written the state that was `taken` over, or a later one.
fn has_seen(was: Option<FileState>, taken: FileState) -> bool {
    was.is_some_and(|was| was.id == taken.id && was.version >= taken.version)
}

/// The sessions in the `files` of the node `me` that only stock's daemon has written. They count where the volume has bricks.
pub fn sessions_of_stock(files: &Volume, me: NodeId) -> impl Iterator<Item = &ReplicationSession> {
    let has_bricks = files.local_bricks(me).next().is_some();
    files.sessions.iter().filter(move |session| has_bricks && session.may_be_incomplete)
}

/// Whether stock's daemon has left a session in `files` otherwise than it is `there`. No version says which of them is the later one.
/// `changed`: the numbers of those that it has changed since this daemon wrote them.
pub fn has_other_session(
    files: &Volume,
    there: &Volume,
    me: NodeId,
    changed: &BTreeSet<u32>,
) -> bool {
    let known = |own: &ReplicationSession| there.sessions.iter().find(|it| it.is_same_session(own));
    let mut changed = files.sessions.iter().filter(|own| changed.contains(&own.number));
    sessions_of_stock(files, me).any(|own| known(own).is_some_and(|it| own.contradicts(it)))
        || changed.any(|own| known(own).is_some_and(|it| !own.is_like(it)))
}

/// Whether `files` have a value that `there` lacks of an option on which data or clients depend.
pub fn has_own_binding_option(files: &OptionList, there: &OptionList) -> bool {
    own_binding_options(files, there).next().is_some()
}

/// [`has_own_binding_option`] for either side.
pub fn is_binding_option_apart(files: &OptionList, there: &OptionList) -> bool {
    has_own_binding_option(files, there) || has_own_binding_option(there, files)
}

/// Whether data or clients may depend on what only the `files` of a volume say.
pub fn may_be_in_use(files: &Volume, there: &Volume) -> bool {
    files.bricks.iter().any(|brick| !there.has_brick_at(brick))
        || (files.is_started() && !there.is_started())
        || has_own_binding_option(&files.options, &there.options)
}

/// Whether the files' limits of quota cannot have come from those in the service. They have a version of their own: the
/// volume's stays as it is, so it does not show that a node was away when limits were changed.
pub fn has_missed_limits(files: &Volume, there: &Volume) -> bool {
    let is_same_list = (files.id, files.quota_version) == (there.id, there.quota_version)
        && [files, there].iter().all(|volume| volume.options.is_on("features.quota"));
    let (ours, theirs) = (&files.quota, &there.quota);
    // Each limit that is added or removed raises the version.
    let steps = ours.lacking(theirs).len() + theirs.lacking(ours).len();
    is_same_list && steps > ours.version.saturating_sub(theirs.version) as usize
}

/// A volume that another daemon has served, as this one goes on with it.
fn served_before(files: &Volume) -> Volume {
    let mut volume = files.clone();
    // Its bricks have been marked as the volume's: one without a mark is not on its disk.
    volume.start_epoch = u64::from(volume.status != Status::Created);
    // Stock's daemon knows the state on its own node alone. The removal goes on until every node with a
    // leaving brick has said how it ended there.
    if let Some(task) = name_leaving_bricks(&mut volume)
        && matches!(task.status, DefragStatus::NotStarted | DefragStatus::Complete)
    {
        task.status = DefragStatus::Started;
    }
    volume
}

/// Makes an open removal list the bricks that are marked as leaving, by their present names. Returns it, if there are any.
fn name_leaving_bricks(volume: &mut Volume) -> Option<&mut Task> {
    let leaving = volume.bricks.iter().filter(|brick| brick.decommissioned);
    let leaving: Vec<String> = leaving.map(|brick| brick.spec().to_string()).collect();
    let task = volume.task.as_mut().filter(|task| task.is_open_removal() && !leaving.is_empty())?;
    task.bricks = leaving;
    Some(task)
}

/// The volume as the files say, with what only the service knows of it.
pub fn taken_volume(files: &Volume, there: Option<&Volume>) -> Volume {
    let mut volume = served_before(files);
    let Some(there) = there.filter(|there| there.id == files.id) else { return volume };
    if volume.version <= there.version {
        volume.version = there.version + 1;
    }
    volume.start_epoch = volume.start_epoch.max(there.start_epoch);
    volume.forced_at.clone_from(&there.forced_at);
    volume.former_expressions.clone_from(&there.former_expressions);
    volume.folder_lookup = there.folder_lookup;
    volume.accept_version(files.version);
    for brick in &mut volume.bricks {
        let known = there.bricks.iter().find(|known| known.reference() == brick.reference());
        brick.resets = known.map_or(0, |known| known.resets);
        // Stock's daemon knows the file systems of its own node's bricks alone.
        if brick.fsid == 0 {
            brick.fsid = known.map_or(0, |known| known.fsid);
        }
    }
    let id = |volume: &Volume| volume.task.as_ref().map(|task| task.id);
    if id(&volume) == id(there) {
        volume.task = there.task.clone();
        name_leaving_bricks(&mut volume);
    }
    note_former_expressions(there, &mut volume);
    volume
}

/// The pool's options as the files say; another daemon drops those that it does not know.
pub fn taken_options(files: &Global, there: &Global) -> Global {
    let mut global = there.clone();
    global.options = files.options.clone();
    for (key, value) in there.options.iter().filter(|(key, _)| is_own_key(key)) {
        global.options.set(key, value);
    }
    global.version = files.version.max(there.version + u32::from(files.version <= there.version));
    global
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{LimitKind, QuotaLimit, TaskKind};
    use crate::supervise::sample;
    use uuid::Uuid;

    #[test]
    fn squashing_is_not_given_up_without_a_question() {
        let asks = |value: &str| {
            let mut files = OptionList::default();
            files.set("server.root-squash", value);
            has_own_binding_option(&files, &OptionList::default())
        };
        assert!(asks("on") && !asks("disable"));
    }

    /// "7" is version 7 of the volume, "7x" another state of that version, "b3" version 3 of another
    /// volume, "-" none.
    fn state(text: &str) -> Option<FileState> {
        let (id, rest) = text.strip_prefix('b').map_or((1, text), |rest| (2, rest));
        let number = rest.trim_end_matches('x').parse().ok()?;
        let digest = u64::from(number) + if rest.ends_with('x') { 1000 } else { 0 };
        Some(FileState { id: Uuid::from_u128(id), version: number, digest })
    }

    fn check(was: &str, now: &str, there: &str, taken: &str, deleted: &str, want: Verdict) {
        let sides =
            Sides { was: state(was), now: state(now), there: state(there), taken: state(taken) };
        let is_deleted = |of: FileState| state(deleted).is_some_and(|gone| gone.id == of.id);
        assert_eq!(judge(sides, is_deleted), want, "{was} {now} {there} {taken} {deleted}");
    }

    #[test]
    fn a_session_that_stock_has_left_otherwise_is_asked_about() {
        use crate::model::ReplicationState::{Created, Started, Stopped};
        use crate::supervise::sample;
        let with = |state, deletes: Option<&str>, may_be_incomplete| {
            let mut session =
                ReplicationSession { state, may_be_incomplete, ..sample::session("far::sv") };
            session.set("ignore-deletes", deletes);
            Volume { sessions: vec![session], ..sample::volume("v", &["/b"]) }
        };
        let (none, first) = (BTreeSet::new(), BTreeSet::from([1]));
        let running = with(Started, Some("true"), true);
        for (there, is_asked) in [
            (with(Started, Some("true"), true), false),
            (with(Created, None, true), false),
            (with(Stopped, Some("true"), true), true),
            (with(Started, Some("false"), true), true),
            (with(Created, None, false), true),
        ] {
            assert_eq!(has_other_session(&running, &there, sample::ME, &none), is_asked);
            assert!(!has_other_session(&running, &there, sample::OTHER, &none));
        }
        // After a time with stock's daemon, and a node without bricks that has come back first.
        let (stopped, there) = (with(Stopped, None, false), with(Started, None, false));
        assert!(has_other_session(&stopped, &there, sample::ME, &first));
        assert!(!has_other_session(&stopped, &there, sample::ME, &none));
    }

    #[test]
    fn a_missed_limit_shows_however_many_were_set_since() {
        let with = |folders: &[u128]| {
            let mut volume = sample::volume("v", &["/a"]);
            volume.options.set("features.quota", "on");
            for folder in folders {
                volume
                    .quota
                    .add(QuotaLimit { gfid: Uuid::from_u128(*folder), kind: LimitKind::Usage });
            }
            volume
        };
        let there = with(&[1, 2]);
        assert!(!has_missed_limits(&with(&[1, 2]), &there));
        assert!(!has_missed_limits(&with(&[1, 2, 3]), &there));
        assert!(has_missed_limits(&with(&[1]), &there));
        assert!(has_missed_limits(&with(&[1, 3, 4, 5]), &there));
    }

    #[test]
    fn only_the_files_were_changed() {
        use Verdict::*;
        check("7", "9", "7", "-", "-", Take);
        check("-", "1", "-", "-", "-", Take);
        check("7", "-", "7", "-", "-", Delete);
        // Deleted, and one made of the same name.
        check("7", "b1", "7", "-", "-", Take);
        // By hand, without a new version.
        check("7", "7x", "7", "3", "-", Take);
        // A backup.
        check("7", "5", "7", "-", "-", Older);
        // One of the deleted volume that had the name before.
        check("b3", "7", "b3", "-", "7", Older);
    }

    #[test]
    fn a_service_that_was_set_back_is_asked_about() {
        check("9", "9", "-", "-", "-", Verdict::Undecided);
        // As another daemon's files were taken over, which have grown since.
        check("9", "9", "7", "7", "-", Verdict::Undecided);
        check("9", "9", "9", "7", "-", Verdict::Keep);
        // Without a note, and without the volume's files.
        check("-", "-", "7", "7", "-", Verdict::Undecided);
    }

    /// The nodes of a pool come one after the other, and it may have been changed since.
    #[test]
    fn what_another_node_has_taken_over_is_not_taken_again() {
        use Verdict::*;
        check("7", "9", "9", "9", "-", Keep);
        check("7", "9", "12", "9", "-", Keep);
        check("-", "1", "4", "1", "-", Keep);
        check("-", "1", "-", "1", "-", Keep);
        check("7", "-", "-", "-", "7", Keep);
        check("7", "-", "b1", "-", "7", Keep);
        check("7", "-", "b1", "b1", "7", Keep);
        // It was away for the last changes, or the others were.
        check("7", "8", "9", "9", "-", Keep);
        check("7", "9", "8", "8", "-", Take);
    }

    #[test]
    fn both_were_changed() {
        use Verdict::*;
        check("7", "8x", "8", "-", "-", Undecided);
        check("7", "8", "8", "-", "-", Keep);
        check("7", "9", "8", "3", "-", Undecided);
        check("7", "-", "8", "-", "-", Undecided);
        check("7", "8", "-", "-", "7", Undecided);
        check("-", "b1", "3", "-", "-", Undecided);
        check("-", "b1", "3", "3", "-", Undecided);
        // The service was set back as well.
        check("7", "8", "-", "-", "-", Undecided);
        check("7", "10", "9", "8", "-", Undecided);
    }

    /// Stock's daemon has made changes while others of the pool were exchanged already.
    #[test]
    fn files_of_stock_that_come_late() {
        use Verdict::*;
        check("-", "7", "9", "7", "-", Keep);
        check("-", "8", "7", "7", "-", Take);
        check("-", "8x", "8", "7", "-", Undecided);
        check("-", "8", "7", "-", "-", Take);
        check("-", "7", "8", "-", "-", Keep);
        check("-", "7x", "7", "-", "-", Undecided);
    }

    /// Of a removal that stock's daemon has begun, the node that takes the volume over may know nothing but the bricks.
    #[test]
    fn a_removal_of_another_daemon_goes_on() {
        let (id, kind) = (Uuid::from_u128(5), TaskKind::RemoveBrick);
        let bricks = vec!["other-name:/b".to_owned()];
        let mut files = Volume { start_epoch: 0, ..sample::volume("v", &["/a", "/b"]) };
        files.bricks[1].decommissioned = true;
        let status = DefragStatus::NotStarted;
        let task = Task { id, kind, command: 1, commit_hash: 0, status, bricks, over: false };
        files.task = Some(task);
        let taken = taken_volume(&files, None);
        let task = taken.task.as_ref().unwrap();
        assert!(task.is_running() && task.bricks == [files.bricks[1].spec().to_string()]);
        assert_eq!(taken.start_epoch, 1, "its bricks are marked");
        files.bricks[1].host = "edited".to_owned();
        assert_eq!(taken_volume(&files, Some(&taken)).task.unwrap().bricks, ["edited:/b"]);
        files.status = Status::Created;
        assert_eq!(taken_volume(&files, None).start_epoch, 0);
    }

    #[test]
    fn files_of_another_node_take_no_file_system_away() {
        let [mut files, mut there] = [(); 2].map(|()| sample::volume("v", &["/a", "/b"]));
        (files.bricks[0].fsid, files.bricks[1].fsid) = (0, 3);
        (there.bricks[0].fsid, there.bricks[1].fsid) = (1, 2);
        let taken = taken_volume(&files, Some(&there));
        assert_eq!((taken.bricks[0].fsid, taken.bricks[1].fsid), (1, 3));
    }
}
