//! File systems that the daemon mounts for bricks: those that came out of snapshots.
//!
//! A volume's are mounted for as long as it exists, a snapshot's while it is active. Mounts are not noted: what is
//! mounted already is found so, after a restart and after a reboot alike.

use super::disk_reads::{DISK_TIMEOUT, disk_of, no_answer};
use super::lost_disk::lost_disk;
use super::process_memory::forget_path;
use super::record::BrickKey;
use super::supervisor::Supervisor;
use super::volume_notes::{note_volume, noted_volume, remove_note};
use crate::host::{Dirs, Host, VOLUME_ID, driver_of, snapshot_under};
use crate::model::{Brick, BrickMount, NodeId, UnownedBricks, Volume, VolumeName};
use crate::store::View;
use futures_util::future::join_all;
use nix::libc::{ENODATA, ENOENT};
use std::collections::BTreeSet;
use std::sync::Arc;

fn is_mounted(volume: &Volume) -> bool {
    volume.snapshot.is_none() || volume.is_started()
}

fn own_mounts(volume: &Volume, node: NodeId) -> Vec<&Brick> {
    let bricks = volume.local_bricks(node).map(|(_, brick)| brick);
    bricks.filter(|brick| brick.mount.is_some()).collect()
}

fn is_of_a_volume(view: &View, brick: &Brick) -> bool {
    let mut in_use = view.volumes.values().flat_map(|it| own_mounts(it, view.me));
    in_use.any(|it| it.path == brick.path)
}

/// The path without links, as far as it can be read: a disk that has failed hides nothing but the way inside it.
async fn resolve(host: Arc<dyn Host>, path: String) -> String {
    let mut end = path.len();
    while end > 0 {
        if let Ok(place) = host.real_path(&path[..end]).await {
            return format!("{}{}", place.trim_end_matches('/'), &path[end..]);
        }
        end = path[..end].rfind('/').unwrap_or(0);
    }
    path
}

fn first_error(done: Vec<Result<(), String>>) -> Result<(), String> {
    done.into_iter().collect()
}

impl Supervisor {
    /// Mounts what the volume's bricks here lie on, if it is to be.
    pub(super) async fn mount_bricks(&self, view: &View, name: &VolumeName) -> Result<(), String> {
        let volume = view.any_volume(name.as_str()).filter(|volume| is_mounted(volume));
        let Some(volume) = volume else { return Ok(()) };
        let bricks = own_mounts(volume, view.me);
        if volume.snapshot.is_none() {
            self.end_bricks_of_snapshot(view, volume, &bricks).await;
        }
        let mount = |brick| self.mount_brick(view, volume, brick);
        first_error(join_all(bricks.into_iter().map(mount)).await)
    }

    /// Where an active snapshot was restored while no daemon ran here, its bricks run on in what are the volume's
    /// now. Those that this daemon knows are ended with the snapshot's volume.
    async fn end_bricks_of_snapshot(&self, view: &View, volume: &Volume, bricks: &[&Brick]) {
        let known: BTreeSet<String> = {
            let bricks = self.bricks.lock();
            let others = bricks.keys().filter(|key| key.volume != volume.name);
            others.map(|key| key.path.clone()).collect()
        };
        let unknown = bricks.iter().copied().filter(|brick| !known.contains(&brick.path));
        self.end_forgotten(view, &unknown.collect::<Vec<_>>()).await;
    }

    /// The brick is the volume's from then on, whose it was before.
    pub(super) async fn mount_brick(
        &self,
        view: &View,
        volume: &Volume,
        brick: &Brick,
    ) -> Result<(), String> {
        let mounted = match brick.own_mount() {
            // ZFS mounts a snapshot when somebody looks into it, which a look at the marks of its top folder does not.
            None if brick.is_read_only() => {
                let (host, inside) = (self.host.clone(), format!("{}/.", brick.path));
                let look = async move { drop(host.lstat_dir(&inside).await) };
                return self.on_disk_of(volume, brick, look).await;
            }
            Some((folder, mount)) => {
                let _turn = self.mounting.take(&folder.to_owned()).await;
                driver_of(&*self.host, mount)?.mount(&*self.host, mount, folder).await
            }
            None if brick.mount.as_ref().is_none_or(BrickMount::is_zfs) => return Ok(()),
            None => Err(format!("{} is not on the file system of its snapshot", brick.path)),
        };
        mounted.map_err(|why| format!("{why}. {}", lost_disk(volume, brick)))?;
        if volume.snapshot.is_none() {
            note_volume(&*self.host, brick, &volume.name).await;
        }
        let (host, path, id) = (self.host.clone(), brick.path.clone(), view.mark_of(volume).0);
        let mark = async move {
            match host.xattr(&path, VOLUME_ID).await.is_ok_and(|known| known == id.as_bytes()) {
                true => Ok(()),
                false => host.set_xattr(&path, VOLUME_ID, id.as_bytes()).await,
            }
        };
        let marked = self.on_disk_of(volume, brick, mark).await?;
        marked.map_err(|error| format!("{}: {error}", brick.path))
    }

    /// # Errors
    /// The brick's disk does not answer in time.
    async fn on_disk_of<T: Send + 'static>(
        &self,
        volume: &Volume,
        brick: &Brick,
        work: impl Future<Output = T> + Send + 'static,
    ) -> Result<T, String> {
        let done = self.disk_reads.within(disk_of(volume, brick), DISK_TIMEOUT, work).await;
        done.ok_or_else(|| no_answer(brick))
    }

    pub(super) async fn unmount_bricks(
        &self,
        view: &View,
        name: &VolumeName,
    ) -> Result<(), String> {
        let volume = view.any_volume(name.as_str()).filter(|volume| !is_mounted(volume));
        let Some(volume) = volume else { return Ok(()) };
        let mut bricks = own_mounts(volume, view.me);
        // A snapshot that was restored, and has come back from a backup, names the bricks of a volume.
        bricks.retain(|brick| !is_of_a_volume(view, brick));
        if !bricks.is_empty() {
            self.remove_run_folder(&self.host.dirs().bricks_run(volume)).await;
        }
        first_error(join_all(bricks.into_iter().map(|brick| self.unmount_brick(brick))).await)
    }

    async fn unmount_brick(&self, brick: &Brick) -> Result<(), String> {
        let Some((folder, mount)) = brick.own_mount() else { return Ok(()) };
        let _turn = self.mounting.take(&folder.to_owned()).await;
        // The snapshot may have been restored while its bricks were slow to end.
        if self.serving.newest().is_some_and(|newest| is_of_a_volume(&newest, brick)) {
            return Ok(());
        }
        driver_of(&*self.host, mount)?.unmount(&*self.host, folder).await
    }

    /// Removes this node's brick snapshots that no volume has, and whatever still uses them. Returns those that are only unmounted,
    /// each with the volume whose files it can have.
    ///
    /// # Errors
    /// The first that stays, for the log.
    pub async fn remove_bricks(
        self: &Arc<Supervisor>,
        view: &Arc<View>,
        unowned: &UnownedBricks,
    ) -> Result<Vec<(Brick, VolumeName)>, String> {
        let bricks: Vec<&Brick> =
            unowned.bricks.iter().filter(|brick| brick.node == view.me).collect();
        let paths: BTreeSet<&str> = bricks.iter().map(|brick| brick.path.as_str()).collect();
        let users: BTreeSet<VolumeName> = {
            let known = self.bricks.lock();
            let uses = |key: &&BrickKey| paths.contains(key.path.as_str());
            known.keys().filter(uses).map(|key| key.volume.clone()).collect()
        };
        for volume in users {
            // Their volume has them no more, so that they end.
            for text in self.converge_bricks(view, &volume).await {
                tracing::warn!(%volume, text, "a brick of a removed snapshot");
            }
        }
        self.end_forgotten(view, &bricks).await;
        self.resume_bitrot_daemon(view.clone()).await;
        let places = self.places(view, unowned.discards_files).await?;
        let remove = async |brick: &Brick| {
            let Some(volume) = self.kept_for(&places, brick, unowned.discards_files).await? else {
                return self.remove_brick(brick).await.map(|()| None);
            };
            tracing::warn!(brick = brick.path, %volume, "a brick of a snapshot stays, since it can have a volume's files");
            self.unmount_brick(brick).await.map(|()| Some((brick.clone(), volume)))
        };
        let removed = join_all(bricks.into_iter().map(remove)).await;
        removed.into_iter().filter_map(Result::transpose).collect()
    }

    /// The volume that has a brick on the same file system, or has had this one, unless its files are to go.
    async fn kept_for(
        &self,
        places: &[(String, VolumeName)],
        brick: &Brick,
        discards_files: bool,
    ) -> Result<Option<VolumeName>, String> {
        let paths = Vec::from_iter(places.iter().map(|(place, _)| place.as_str()));
        if let Some((index, _)) = snapshot_under(&*self.host, &paths, &[brick]).await? {
            return Ok(Some(places[index].1.clone()));
        }
        if discards_files {
            return Ok(None);
        }
        let noted = noted_volume(&*self.host, brick).await;
        noted
            .map_err(|error| format!("whether {} was a volume's is not known: {error}", brick.path))
    }

    /// Where this node's bricks lay when they were added and where links lead now, each with its volume. `must_know`: a clone's or a restored
    /// volume's file system is to go, on which others may have made bricks. Plain snapshots have to be removable beside a disk that hangs.
    ///
    /// # Errors
    /// With `must_know`, the links on the way to a brick are not read in time, or a brick is not there.
    async fn places(
        &self,
        view: &View,
        must_know: bool,
    ) -> Result<Vec<(String, VolumeName)>, String> {
        let place = async |volume: &Volume, brick: &Brick| {
            let mut places = vec![brick.place().to_owned()];
            if brick.mount.is_none() {
                let read = resolve(self.host.clone(), brick.path.clone());
                match self.on_disk_of(volume, brick, read).await {
                    Ok(found) => places.push(found),
                    Err(why) if must_know => {
                        return Err(format!(
                            "{why}, and a link may lead from there into the file system that is to go"
                        ));
                    }
                    Err(why) => tracing::warn!(
                        why,
                        "a snapshot is removed without knowing where a brick lies"
                    ),
                }
            }
            if must_know && brick.mount.is_none() {
                self.refuse_absent(volume, brick).await?;
            }
            places.dedup();
            Ok(Vec::from_iter(places.into_iter().map(|place| (place, volume.name.clone()))))
        };
        let own = view.volumes.values().flat_map(|volume| {
            volume.local_bricks(view.me).map(move |(_, brick)| place(volume, brick))
        });
        let places: Result<Vec<_>, String> = join_all(own).await.into_iter().collect();
        Ok(places?.concat())
    }

    /// # Errors
    /// The brick's folder is missing or has no mark, as while its file system is not mounted. Nothing tells which one that is.
    async fn refuse_absent(&self, volume: &Volume, brick: &Brick) -> Result<(), String> {
        let (host, path) = (self.host.clone(), brick.path.clone());
        let read = async move { host.xattr(&path, VOLUME_ID).await };
        match self.on_disk_of(volume, brick, read).await?.map_err(|error| error.raw_os_error()) {
            Err(Some(ENOENT | ENODATA)) => Err(format!(
                "The brick {} of {} is not there, and may lie on the file system that is to go. Mount it, or replace it",
                brick.path, volume.name
            )),
            // A disk that gives other errors is mounted, so the mount table tells where the brick lies.
            _ => Ok(()),
        }
    }

    /// Notes this node's bricks that volumes have left, for those that a former build has mounted.
    pub async fn note_unused_bricks(&self, view: &View) {
        for left in view.unowned.values() {
            let Some(volume) = &left.left_by else { continue };
            for brick in left.bricks.iter().filter(|brick| brick.node == view.me) {
                note_volume(&*self.host, brick, volume).await;
            }
        }
    }

    async fn remove_brick(&self, brick: &Brick) -> Result<(), String> {
        let Some(mount) = &brick.mount else { return Ok(()) };
        let driver = driver_of(&*self.host, mount)?;
        let folder = brick.own_mount().map(|(folder, _)| folder);
        if let Some(folder) = folder {
            driver.unmount(&*self.host, folder).await?;
        }
        driver.remove(&*self.host, mount).await?;
        remove_note(&*self.host, brick).await;
        forget_path(&*self.host, &brick.path).await;
        let Some(folder) = folder else { return Ok(()) };
        for folder in [folder, folder.rfind('/').map_or("", |at| &folder[..at])] {
            // The last brick takes the snapshot's own folder with it.
            let _others_may_be_there = self.host.remove_empty_dir(folder).await;
        }
        Ok(())
    }

    /// Ends bricks of a snapshot that is no more which an earlier daemon started, and takes the folder of their pid files
    /// away. The snapshot's name is known to that folder alone.
    async fn end_forgotten(&self, view: &View, bricks: &[&Brick]) {
        let Some(id) = bricks.first().and_then(|brick| Dirs::id_of_snapshot(&brick.path)) else {
            return;
        };
        let run = format!("{}/snaps", self.host.dirs().run);
        for name in self.host.list(&run).await.unwrap_or_default() {
            let folder = format!("{run}/{name}/{id}");
            // Mounts are in folders beside, which have the id itself for a name.
            if name == id || self.host.list(&folder).await.is_err() {
                continue;
            }
            for brick in bricks {
                let pid_file = format!("{folder}/{}.pid", brick.host_path());
                if let Err(why) = self.end_left_brick(view, &pid_file, Some(&brick.path)).await {
                    tracing::warn!(pid_file, why, "a brick of a snapshot that is no more runs on");
                }
            }
            self.remove_run_folder(&folder).await;
        }
    }

    /// With the one above, which has the snapshot's name.
    async fn remove_run_folder(&self, folder: &str) {
        if let Err(error) = self.host.remove_tree(folder).await {
            tracing::warn!(folder, %error, "a folder without pid files stays");
        }
        let above = folder.rfind('/').map_or("", |at| &folder[..at]);
        let _another_one_may_be_there = self.host.remove_empty_dir(above).await;
    }
}
