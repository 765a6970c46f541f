//! Makes a volume's folders on sets that lack them, where mounts would not list them otherwise.
//!
//! Clients list a folder from the set that its name hashes to. An empty set gets a share of the names in each folder whose layout has a hole:
//! in the root when a volume gets its second set, and in all folders when a set was emptied or forced out. The folders that it lacks are not
//! listed then, and neither are the files in them. A lookup by name makes a folder on all sets, if all of them are up. So one node looks up
//! the folders of its own set, and then those of the other sets that its brick lacks. The volume's record calls for that until it has come
//! through, so it begins anew after the end of a daemon or a machine.
//!
//! Facts: `dht_readdirp_cbk` in xlators/cluster/dht/src/dht-common.c, `dht_selfheal_directory` in dht-selfheal.c (v10.3).

use super::node::LocalNode;
use super::node_locks::make_mount_folder;
use crate::host::{Command, in_own_task};
use crate::model::{Brick, FolderLookup, LookupDepth, Volume, VolumeId, VolumeName};
use crate::store::{Edit, Freshness, View};
use crate::volgen::{Spec, file_name, graph};
use std::collections::{BTreeSet, HashMap};
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use tokio_util::task::AbortOnDropHandle;

const LOOK_UP: &str = include_str!("lost_folders.sh");
/// Between two looks whether clients have heard of new sets.
const LOOK_PAUSE: Duration = Duration::from_millis(200);
/// The pause after a try that has failed. It doubles each time.
const FIRST_PAUSE: Duration = Duration::from_secs(2);
const LONGEST_PAUSE: Duration = Duration::from_secs(600);
/// For the listing of one brick.
const LISTING_BOUND: Duration = Duration::from_secs(30 * 24 * 3600);
/// So many bricks of a set are listed if they answer, since one may have yet to be healed.
const LISTED_PER_SET: usize = 2;

/// A lookup that this node has to make.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct OwnLookup {
    volume: VolumeName,
    id: VolumeId,
    lookup: FolderLookup,
}

/// The first node with a brick that is up makes the lookup. A single set lists all of its folders, so there it waits for the second one.
fn own_lookups(view: &View) -> Vec<OwnLookup> {
    let own = |volume: &Arc<Volume>| {
        let lookup = volume.folder_lookup.filter(|_| volume.bricks.len() > volume.layout.leaf())?;
        let first = volume.bricks.iter().find(|it| view.alive.contains(&it.node))?;
        let name = volume.name.clone();
        (first.node == view.me).then_some(OwnLookup { volume: name, id: volume.id, lookup })
    };
    view.started().filter_map(own).collect()
}

/// Follows the view for ever.
pub async fn restore_folders(local: Arc<LocalNode>) {
    let (mut views, mut tasks) = (local.store.subscribe(), HashMap::new());
    loop {
        let view = views.borrow_and_update().view.clone();
        // A lookup goes on while the coordination service is away.
        if view.freshness == Freshness::Current {
            let wanted = own_lookups(&view);
            tasks.retain(|own, _| wanted.contains(own));
            for own in wanted {
                tasks.entry(own).or_insert_with_key(|own| {
                    AbortOnDropHandle::new(tokio::spawn(restore(local.clone(), own.clone())))
                });
            }
        }
        drop(view);
        if views.changed().await.is_err() {
            return;
        }
    }
}

async fn restore(local: Arc<LocalNode>, own: OwnLookup) {
    let (volume, mut pause, mut listed) = (own.volume.as_str(), FIRST_PAUSE, BTreeSet::new());
    loop {
        await_volfile(&local, &own.volume).await;
        let begun = Instant::now();
        let Err(error) = list_sets(&local, &own, &mut listed).await else { break };
        tracing::warn!(volume, %error, "sets may still lack folders, which mounts do not list then");
        sleep(pause.max(begun.elapsed())).await;
        pause = (pause * 2).min(LONGEST_PAUSE);
    }
    tracing::info!(volume, "the volume's folders are looked up, so that mounts list all of them");
    loop {
        let versioned = local.store.versioned_view();
        let is_own = |it: &&Arc<Volume>| (it.id, it.folder_lookup) == (own.id, Some(own.lookup));
        let Some(now) = versioned.view.volumes.get(&own.volume).filter(is_own) else { return };
        let done = Edit::PutVolume(Box::new(Volume { folder_lookup: None, ..Volume::clone(now) }));
        let Err(error) = local.store.commit(&versioned, &[done]).await else { return };
        tracing::debug!(volume, %error, "the end of a lookup of folders is not recorded yet");
        sleep(FIRST_PAUSE).await;
    }
}

/// Waits until this node has a volfile with all sets, and clients have heard of them.
async fn await_volfile(local: &LocalNode, name: &VolumeName) {
    let (revision, names) = (local.store.view().revision, std::slice::from_ref(name));
    let mut progress = local.converger.progress();
    let _the_daemon_ends = progress.wait_for(|it| it.reached(revision, names)).await.is_ok();
    while local.converger.held_at(name).is_some() {
        sleep(LOOK_PAUSE).await;
    }
}

/// `listed`: the ids of the bricks that are through. Any set may be an empty one, so all are listed.
async fn list_sets(
    local: &Arc<LocalNode>,
    own: &OwnLookup,
    listed: &mut BTreeSet<String>,
) -> io::Result<()> {
    let view = local.store.view();
    let volume = view.volumes.get(&own.volume).ok_or(io::ErrorKind::NotFound)?;
    let runs = |(_, it): &(usize, &Brick)| local.supervisor.brick(&volume.name, &it.path).is_some();
    let (here, leaf) = (volume.local_bricks(view.me).find(runs), volume.layout.leaf());
    let is_own_set = |set: usize| here.is_some_and(|(at, _)| at / leaf == set);
    let mut sets = Vec::from_iter(volume.bricks.chunks(leaf).enumerate());
    sets.sort_by_key(|(number, _)| !is_own_set(*number));
    for (number, set) in sets {
        let passed = here.filter(|_| !is_own_set(number)).map_or("", |(_, it)| &it.path);
        let through =
            |listed: &BTreeSet<_>| set.iter().filter(|it| listed.contains(&it.id)).count();
        // This node's own brick comes first: what it has is passed over later.
        let mut sources = Vec::from_iter((number * leaf..).zip(set));
        sources.sort_by_key(|(at, it)| {
            (here.is_none_or(|here| here.0 != *at), !view.alive.contains(&it.node))
        });
        for (at, source) in sources {
            let enough = if view.alive.contains(&source.node) { LISTED_PER_SET } else { 1 };
            if through(listed) < enough
                && !listed.contains(&source.id)
                && look_up(local, &view, volume, at, passed, own.lookup.depth).await?
            {
                listed.insert(source.id.clone());
            }
        }
        if through(listed) == 0 {
            let why = format!("a set is down, or a folder of {} is not made", set[0].spec());
            return Err(io::Error::other(why));
        }
    }
    Ok(())
}

/// Runs [`LOOK_UP`] for the brick at position `at`. Returns whether it has come through.
async fn look_up(
    local: &LocalNode,
    view: &View,
    volume: &Volume,
    at: usize,
    passed: &str,
    depth: LookupDepth,
) -> io::Result<bool> {
    let of_brick = graph(volume, Spec::ClientPerBrick(at), &local.converger.mirror().facts(view));
    let volfile = of_brick.map_err(|error| io::Error::other(error.reason))?.text();
    let (host, temporary) = (local.host.clone(), local.host.dirs().temporary());
    let depth = if depth == LookupDepth::Top { 1 } else { i32::MAX };
    let arguments = [
        format!("{temporary}/lost-folders.{}", volume.id),
        format!("{}/lost-folders.log", host.dirs().log),
        depth.to_string(),
        passed.to_owned(),
        format!("{}/{}", host.dirs().volume_files(volume), file_name(volume, Spec::Rebalance)),
        volume.name.to_string(),
    ];
    // Whoever aborts the task must not leave a mount behind.
    in_own_task(async move {
        host.make_folder_of_root(&temporary).await?;
        let mounts = make_mount_folder(&host, &format!("{temporary}/mnt")).await?;
        // It has the volume's password, and lies in a folder that root alone can enter.
        host.write_file(&format!("{mounts}.vol"), 0o600, volfile.as_bytes()).await?;
        let script = Command::new("/bin/sh").args(["-c", LOOK_UP, "sh", &mounts]);
        let script = script.args(arguments);
        Ok(host.run(&script, LISTING_BOUND).await?.is_success())
    })
    .await
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::Layout;
    use crate::supervise::sample::{ME, OTHER, view, volume};

    #[test]
    fn the_first_node_that_is_up_looks_up_once_there_are_two_sets() {
        let mut v = Volume { layout: Layout::DISTRIBUTE, ..volume("v", &["/a", "/b"]) };
        v.need_folder_lookup(LookupDepth::All);
        v.need_folder_lookup(LookupDepth::Top);
        v.bricks[0].node = OTHER;
        let depths = |v: &Volume, alive: &[_]| {
            let view = View { alive: alive.iter().copied().collect(), ..view(vec![v.clone()]) };
            Vec::from_iter(own_lookups(&view).iter().map(|it| it.lookup.depth))
        };
        assert_eq!(depths(&v, &[ME, OTHER]), []);
        assert_eq!(depths(&v, &[ME]), [LookupDepth::All]);
        v.bricks.remove(0);
        assert_eq!(depths(&v, &[ME]), []);
    }
}
