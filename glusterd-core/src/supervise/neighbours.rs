//! Which volumes share a process with one whose options are about to change (`sharing`).

use super::record::{BrickKey, UnansweredAttach};
use super::supervisor::Supervisor;
use crate::store::View;
use std::collections::{BTreeMap, BTreeSet};
use uuid::Uuid;

impl Supervisor {
    /// The other volumes that have, or may get, a brick in a process with one of this volume. `planned`: its id and version. No further
    /// volume joins it, and it joins none, until it has a later version.
    pub async fn neighbours(
        &self,
        view: &View,
        volume: &str,
        planned: Option<(Uuid, u32)>,
    ) -> BTreeSet<String> {
        let mut placed = self.known_places(planned);
        // The pid files also name bricks that this daemon has yet to adopt, and stopped ones that have yet to leave their process.
        for it in view.volumes.values().chain(view.snapshot_volumes()) {
            for (_, brick) in it.local_bricks(view.me) {
                let key = BrickKey::new(&it.name, &brick.path);
                if placed.contains_key(&key) {
                    continue;
                }
                let process =
                    self.host.process_of(&self.host.dirs().brick_pid_file(it, brick)).await;
                placed.extend(process.filter(|it| it.has("--brick-mux")).map(|it| (key, it.pid)));
            }
        }
        let (own, others): (Vec<_>, Vec<_>) =
            placed.into_iter().partition(|(key, _)| key.volume.as_str() == volume);
        let pids = BTreeSet::from_iter(own.into_iter().map(|(_, pid)| pid));
        let shared = others.into_iter().filter(|(_, pid)| pids.contains(pid));
        shared.map(|(key, _)| key.volume.to_string()).collect()
    }

    /// Notes the plan, and returns in the same step the pid of each brick that runs or is being attached.
    fn known_places(&self, planned: Option<(Uuid, u32)>) -> BTreeMap<BrickKey, i32> {
        let mut sharing = self.sharing.lock();
        if let Some((id, version)) = planned {
            sharing.note_plan(id, version);
        }
        let mut placed = sharing.attaching.clone();
        let unanswered =
            |(path, it): (&String, &UnansweredAttach)| (BrickKey::new(&it.volume, path), it.pid);
        placed.extend(self.unanswered_attaches.lock().iter().map(unanswered));
        let bricks = self.bricks.lock();
        placed.extend(
            bricks.iter().filter_map(|(key, it)| Some((key.clone(), it.state.running()?.pid))),
        );
        placed
    }
}
