//! Notes of brick marks whose volume may yet be taken back.
//!
//! Marks are set after the commit, and a create that fails there is taken back. A crash in between
//! would leave directories that no later create accepts. So the node notes a volume's bricks before
//! it marks them, forgets the note when the volume has started, and clears the marks of noted bricks
//! that the pool does not have: whoever took the volume back may not have reached this node, or have
//! died meanwhile. Volumes deleted and bricks removed by a user keep their marks, as in stock: this node
//! has converged on them, and is up, as every node has to be for that. A node that converges and dies
//! before it has said so makes the others take the volume back; its note is still there when it returns.

use crate::host::{Host, RootAttributes};
use crate::model::{Refusal, Volume};
use crate::store::{Freshness, Store, View};
use crate::supervise::Turns;
use parking_lot::Mutex;
use std::collections::{BTreeMap, HashMap};
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;
use uuid::Uuid;

/// A volume's bricks on one node, as a note; thousands of them fit.
const NOTE_BYTES_MAX: u64 = 4 << 20;
const CLEAN_UP_BOUND: Duration = Duration::from_secs(5);

/// A brick is marked before, or soon after, it becomes part of a volume: what has not this long after the end of its
/// command is not to. Bounds how long a mark stays that nobody took away.
const UNBORN_MAX: Duration = Duration::from_secs(60);
/// Between looks at notes of bricks that no view has shown yet.
const LOOK_AGAIN: Duration = Duration::from_secs(20);

/// What is known of a note.
#[derive(Clone, Debug, PartialEq)]
struct Noted {
    /// Of the bricks.
    paths: Vec<String>,
    /// When the command that wants it is over at the latest.
    command_end: Instant,
    /// A view has shown the volume with all of the bricks.
    was_seen: bool,
    /// This daemon has converged on the volume: who takes it back tells it so.
    has_converged: bool,
    /// Of an earlier process, with which the command that wanted it has failed.
    left_over: bool,
}

/// What is to be done about a note.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum MarkFate {
    Keep,
    /// The bricks are there to stay.
    Forget,
    /// They are not to be.
    Clear,
}

/// `known`: the volume, if there is one; `has_all`: whether it has the noted bricks.
fn fate(noted: &Noted, known: Option<&Volume>, has_all: bool, now: Instant) -> MarkFate {
    let is_late = now.duration_since(noted.command_end) >= UNBORN_MAX;
    match known {
        // Nothing that has run is taken back.
        Some(volume) if has_all && volume.start_epoch > 0 => MarkFate::Forget,
        Some(_) if has_all => MarkFate::Keep,
        // A user has deleted it.
        _ if noted.has_converged || noted.left_over && noted.was_seen && is_late => {
            MarkFate::Forget
        }
        _ if noted.was_seen || noted.left_over || is_late => MarkFate::Clear,
        _ => MarkFate::Keep,
    }
}

/// # Errors
/// Another volume has got one of these paths of this node since it was checked. `force` would overwrite its mark.
pub(super) fn refuse_taken(view: &View, volume_id: Uuid, paths: &[&str]) -> Result<(), Refusal> {
    let others = view.volumes.values().filter(|volume| volume.id.0 != volume_id);
    let mut taken = others.flat_map(|volume| volume.local_bricks(view.me));
    match taken.find(|(_, brick)| paths.contains(&&*brick.path)) {
        Some((_, it)) => Err(Refusal::staged(format!("{} is already part of a volume", it.path))),
        None => Ok(()),
    }
}

#[derive(Debug)]
pub struct Marks {
    host: Arc<dyn Host>,
    noted: Mutex<BTreeMap<Uuid, Noted>>,
    written: Notify,
    /// What folders had before they got the attributes of a volume's root, by its id and their paths.
    pub(super) former_roots: Mutex<BTreeMap<(Uuid, String), RootAttributes>>,
    pub(super) root_turns: Turns<String>,
    /// When the last walk has ended that marks a brick's folders for a second set, by the id of its volume and its path.
    pub(super) walked: Mutex<BTreeMap<(Uuid, String), Instant>>,
    pub(super) walk_turns: Turns<String>,
    /// Notes of an earlier one are dealt with.
    cleaned_up: watch::Sender<bool>,
}

impl Marks {
    pub fn new(host: Arc<dyn Host>) -> Marks {
        let cleaned_up = watch::Sender::new(false);
        Marks {
            host,
            noted: Mutex::default(),
            written: Notify::new(),
            former_roots: Mutex::default(),
            root_turns: Default::default(),
            walked: Mutex::default(),
            walk_turns: Default::default(),
            cleaned_up,
        }
    }

    fn folder(&self) -> String {
        format!("{}/coordination/marks", self.host.dirs().work)
    }

    fn note(&self, volume: Uuid) -> String {
        format!("{}/{volume}", self.folder())
    }

    /// `was_seen`: a view shows the bricks as part of the volume.
    ///
    /// # Errors
    /// The note cannot be written; nothing may be marked then.
    pub async fn write(
        &self,
        volume: Uuid,
        paths: &[&str],
        was_seen: bool,
        command_end: Instant,
    ) -> io::Result<()> {
        self.host.make_dirs(&self.folder()).await?;
        self.host.write_synced(&self.note(volume), paths.join("\n").as_bytes()).await?;
        let paths = paths.iter().map(ToString::to_string).collect();
        let noted = Noted { paths, command_end, was_seen, has_converged: false, left_over: false };
        self.noted.lock().insert(volume, noted);
        self.written.notify_one();
        Ok(())
    }

    /// This node has acted on the volume as it is now.
    pub fn has_converged(&self, volume: Uuid) {
        if let Some(noted) = self.noted.lock().get_mut(&volume) {
            noted.has_converged = true;
        }
    }

    /// The volume's marks are here to stay, or gone.
    pub async fn forget(&self, volume: Uuid) {
        let noted = self.noted.lock().remove(&volume);
        if noted.is_some() {
            self.remove(volume).await;
        }
    }

    async fn remove(&self, volume: Uuid) {
        if let Err(error) = self.host.unlink(&self.note(volume)).await {
            tracing::warn!(%volume, %error, "a note of brick marks stays");
        }
    }

    /// Notes of an earlier run; to be listed before anything new is marked.
    pub async fn left_over(&self) -> Vec<Uuid> {
        let names = self.host.list(&self.folder()).await.unwrap_or_default();
        names.iter().filter_map(|name| Uuid::try_parse(name).ok()).collect()
    }

    /// Clears the marks of bricks that are not to be, for ever; `left_over` ones as soon as the pool
    /// is known.
    pub async fn keep(self: Arc<Marks>, store: Arc<Store>, left_over: Vec<Uuid>) {
        for volume in left_over {
            // Without its text there is nothing that could be cleared.
            let text = self.host.text_of(&self.note(volume), NOTE_BYTES_MAX).await;
            let paths = text.lines().map(str::to_owned).collect();
            let command_end = Instant::now();
            let old = Noted {
                paths,
                command_end,
                was_seen: false,
                has_converged: false,
                left_over: true,
            };
            // What was marked again meanwhile is newer.
            self.noted.lock().entry(volume).or_insert(old);
        }
        let mut views = store.subscribe();
        loop {
            let view = views.borrow_and_update().view.clone();
            let is_late = |it: &Noted| !it.was_seen && it.command_end.elapsed() >= UNBORN_MAX;
            let has_late = self.noted.lock().values().any(is_late);
            // After an outage a view counts as current before the missed changes have come, among which the bricks may be.
            let view = match has_late {
                true => store.caught_up(CLEAN_UP_BOUND).await.map(|it| it.view),
                false => Some(view),
            };
            if let Some(view) = view.filter(|it| it.freshness == Freshness::Current) {
                self.look(&view).await;
                self.cleaned_up.send_replace(true);
            }
            let some_unseen = self.noted.lock().values().any(|noted| !noted.was_seen);
            let again = async {
                match some_unseen {
                    true => tokio::time::sleep(LOOK_AGAIN).await,
                    false => std::future::pending().await,
                }
            };
            tokio::select! {
                changed = views.changed() => if changed.is_err() { return },
                () = self.written.notified() => {}
                () = again => {}
            }
        }
    }

    async fn look(&self, view: &View) {
        let all = self.noted.lock().clone();
        if all.is_empty() {
            return;
        }
        let volumes: HashMap<Uuid, &Volume> =
            view.volumes.values().map(|volume| (volume.id.0, &**volume)).collect();
        for (volume, noted) in all {
            let known = volumes.get(&volume).copied();
            let has = |path: &str| {
                known.is_some_and(|known| known.local_bricks(view.me).any(|(_, b)| b.path == path))
            };
            let paths = noted.paths.iter().map(String::as_str);
            let missing: Vec<&str> = paths.filter(|path| !has(path)).collect();
            let has_all = missing.is_empty();
            match fate(&noted, known, has_all, Instant::now()) {
                MarkFate::Keep => self.see(volume, known.is_some() && has_all),
                MarkFate::Forget => self.forget(volume).await,
                MarkFate::Clear => {
                    self.clear(volume, &missing).await;
                    self.forget(volume).await;
                }
            }
        }
    }

    fn see(&self, volume: Uuid, is_there: bool) {
        if let Some(noted) = self.noted.lock().get_mut(&volume) {
            noted.was_seen |= is_there;
        }
    }

    /// Until left-over marks are cleared: a mark may be found, or set, in their place. Not for long:
    /// without the coordinator nothing is known, and nothing is changed either.
    pub async fn cleaned_up(&self) {
        let mut cleaned_up = self.cleaned_up.subscribe();
        let done = cleaned_up.wait_for(|done| *done);
        let _either_way_the_directory_is_looked_at =
            tokio::time::timeout(CLEAN_UP_BOUND, done).await;
    }

    async fn clear(&self, volume: Uuid, paths: &[&str]) {
        for path in paths {
            match self.host.unmark_brick(path, volume).await {
                Ok(()) => {
                    tracing::info!(path, %volume, "mark of a brick that is not to be cleared")
                }
                Err(why) => tracing::warn!(path, why, "a brick mark stays"),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::supervise::sample;

    /// What is known of a note.
    #[derive(Clone, Copy)]
    struct Case {
        was_seen: bool,
        has_converged: bool,
        left_over: bool,
    }

    const FRESH: Case = Case { was_seen: false, has_converged: false, left_over: false };
    const SEEN: Case = Case { was_seen: true, ..FRESH };
    const CONVERGED: Case = Case { has_converged: true, ..SEEN };
    const LEFT: Case = Case { left_over: true, ..FRESH };
    const LEFT_AND_SEEN: Case = Case { left_over: true, ..SEEN };

    /// `epoch`: starts of the volume, if it is known.
    fn check(case: Case, age_s: u64, epoch: Option<u64>, has_all: bool, want: MarkFate) {
        let command_end = Instant::now();
        let Case { was_seen, has_converged, left_over } = case;
        let noted = Noted { paths: vec![], command_end, was_seen, has_converged, left_over };
        let volume =
            epoch.map(|start_epoch| Volume { start_epoch, ..sample::volume("v", &["/a"]) });
        let now = command_end + Duration::from_secs(age_s);
        assert_eq!(fate(&noted, volume.as_ref(), has_all, now), want);
    }

    #[test]
    fn no_mark_is_set_on_another_volumes_brick() {
        let volume = sample::volume("v", &["/a"]);
        let (id, view) = (volume.id.0, sample::view(vec![volume]));
        assert!(refuse_taken(&view, Uuid::max(), &["/b", "/a"]).is_err());
        assert!(refuse_taken(&view, Uuid::max(), &["/b"]).is_ok());
        assert!(refuse_taken(&view, id, &["/a"]).is_ok());
    }

    #[test]
    fn what_was_taken_back_is_cleared() {
        for case in [SEEN, LEFT, LEFT_AND_SEEN] {
            check(case, 0, None, false, MarkFate::Clear);
            check(case, 0, Some(1), false, MarkFate::Clear);
        }
    }

    /// As stock does it. A delete needs all nodes, so this one has been up for a while.
    #[test]
    fn what_a_user_deletes_stays_marked() {
        check(CONVERGED, 0, None, false, MarkFate::Forget);
        check(LEFT_AND_SEEN, 70, None, false, MarkFate::Forget);
    }

    /// Create marks after its change, add-brick before.
    #[test]
    fn what_is_still_to_come_is_waited_for_but_not_for_ever() {
        for epoch in [None, Some(0), Some(1)] {
            check(FRESH, 50, epoch, false, MarkFate::Keep);
            check(FRESH, 70, epoch, false, MarkFate::Clear);
        }
    }

    /// Until it has started a volume may be taken back, also after a restart of this node.
    #[test]
    fn what_is_there_stays() {
        for case in [FRESH, SEEN, CONVERGED, LEFT, LEFT_AND_SEEN] {
            check(case, 900, Some(0), true, MarkFate::Keep);
            check(case, 0, Some(2), true, MarkFate::Forget);
        }
    }
}
