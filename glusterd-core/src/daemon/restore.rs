//! `glusterd coordinator restore`: a pool comes back from a backup, while its bricks run on.

use super::address::stopped_store;
use super::answer::CommandAnswer;
use super::backup::{
    count_as_newer, count_pool_options_as_newer, drop_restored_snapshots, keep_forced_quorums,
    keep_names, keep_others, keep_snapshots, keep_unused_bricks, stop_removals, stop_replication,
    told_removal, told_server_quorum, volume_names,
};
use super::dump_file::load;
use super::force::{nobody_has_gone_on, note_restore};
use super::machine::machine;
use super::other_pools::InOtherPools;
use super::relocate::{LOCAL, Relocation};
use super::restored_volume::{OptionDifference, RestoredVolumes};
use crate::boot::RestoreFlags;
use crate::membership::{
    Identity, IdentityFiles, noted_change, noted_generation, noted_node, noted_pool, noted_service,
};
use crate::mirror::{Damage, Loaded, Mirror};
use crate::model::{HostRename, NodeId, SnapshotName, VolumeName};
use crate::store::transfer::{Records, forget_other_members};
use crate::store::{LastChange, Pool, PoolMembership};
use anyhow::{Context, anyhow, bail, ensure};
use coord_api::{ErrorKind, without_parameters};
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// What follows a restore into a store that the other nodes do not know.
const NEW_STORE: &str = "The other nodes do not know this store: a master that still has its own is a better place for a \
                         restore. If there is none, remove coordination/local below the working directory on each of \
                         them while glusterd is stopped, start it here first, and then there.\n";

/// Why a node without files is no place for a restore, as long as another node has its own.
const LOST_FILES: &str = "nothing has been changed. This node has lost its files, so it cannot tell what has changed since the \
                          backup. It would give clients the backup's volumes, and bricks or shards that came later would be \
                          hidden from them. If another node still has its files, restore there; or, if the pool works, only \
                          probe this node from it. If all nodes have lost their files, restore again with --force";

/// Why a node with peers or volumes does not go over to a pool without any.
const EMPTY_BACKUP: &str = "nothing has been changed. The backup is of another pool than this node's, and has neither peers nor \
                            volumes: it may have been made on a node that had lost its files. Look for an earlier one, also in \
                            coordination/dumps on each node. --force restores it all the same";

/// The pool's nodes with their names.
type NodeNames = BTreeMap<NodeId, BTreeSet<String>>;

impl Relocation {
    pub(super) async fn restore(
        &self,
        file: &Path,
        url: &str,
        RestoreFlags { replace, force }: RestoreFlags,
    ) -> anyhow::Result<CommandAnswer> {
        let text = load(file).with_context(|| file.display().to_string())?;
        let mut records = Records::from_json(&text).with_context(|| file.display().to_string())?;
        if let Err(why) = records.check_counters() {
            bail!("{} is damaged: {why}. Nothing was changed.", file.display());
        }
        let nodes = records.nodes();
        let noted = noted_node(&machine(&self.settings)).await;
        let is_own_pool = noted_pool(&machine(&self.settings)).await == Some(records.pool);
        if url == LOCAL && !nodes.is_empty() {
            match noted {
                None => bail!(self.who_is_this(&nodes)),
                Some(node) if !nodes.contains_key(&node) => {
                    bail!(self.not_in_backup(node, &nodes, is_own_pool))
                }
                Some(_) => {}
            }
        }
        let is_member = |node: &NodeId| nodes.contains_key(node) || is_own_pool || url == LOCAL;
        let node = noted.filter(is_member);
        let mut kept = self.keep_what_runs(&mut records, is_own_pool).await?;
        if !force && node.is_some() {
            ensure!(!kept.has_lost_files || nodes.len() <= 1, LOST_FILES);
            if let Some(damage) = &kept.damage {
                bail!(damaged_file(damage));
            }
            ensure!(kept.has_lost_files || is_own_pool || !nodes.is_empty(), EMPTY_BACKUP);
            let used = self.service_in_use().await;
            ensure!(!replace || used == without_parameters(url), not_in_use(url, &used));
        }
        let is_known = url == LOCAL && self.take_store_over(replace).await?;
        let service = self.open(url).await?;
        if url != LOCAL {
            let gone = BTreeSet::from_iter(kept.returned.keys().copied());
            kept.elsewhere =
                InOtherPools::settle(&*service.store, &mut records, &gone, force).await?;
            let nodes = records.nodes();
            kept.returned.retain(|node, _| nodes.contains_key(node));
        }
        // Records that cannot be read may be why the backup is needed.
        if replace && let Ok(replaced) = Records::read(&*service.store, records.pool).await {
            keep_forced_quorums(&mut records, &replaced);
            kept.restored_snapshots = keep_unused_bricks(&mut records, &replaced);
            kept.revived_snapshots.retain(|name| !kept.restored_snapshots.contains(name));
        }
        let changed = self.write(&service, &records, node, replace).await?;
        // The service that was in use may know of a node that this one has missed.
        let used = noted_service(&machine(&self.settings)).await;
        let is_former = used.is_some_and(|used| used != without_parameters(url));
        if let Some(peers) = kept.peers.as_ref().filter(|_| is_former) {
            let nodes = records.nodes().into_keys().chain(peers.iter().copied()).collect();
            let forgotten = forget_other_members(&*service.store, records.pool, &nodes).await;
            forgotten.with_context(|| url.to_owned())?;
        }
        let there = service.generation(records.pool).await?;
        self.begin_generation(&service, records.pool, [&there; 2], kept.after).await?;
        service.close().await;
        if let Some(node) = node {
            self.note_pool(node, records.pool).await?;
        }
        if is_known && replace {
            note_restore(&self.settings, true).await?;
        }
        Ok(answer(&records, &kept, changed, url, is_known))
    }

    /// Its URL without parameters. Where these settings have the default, the daemon may have others, as from its unit.
    async fn service_in_use(&self) -> String {
        let set = without_parameters(self.settings.coordinator.url.as_str());
        let noted = noted_service(&machine(&self.settings)).await;
        noted.filter(|_| set == LOCAL).unwrap_or_else(|| set.to_owned())
    }

    /// What the nodes know of the volumes does not make the backup look old to them, and ends no brick. Returns what is not
    /// restored for that.
    async fn keep_what_runs(
        &self,
        records: &mut Records,
        is_own_pool: bool,
    ) -> anyhow::Result<KeptAtRestore> {
        let (host, mirror) =
            (machine(&self.settings), Mirror::new(self.settings.workdir.clone(), None));
        let me = noted_node(&host).await.unwrap_or_else(NodeId::fresh);
        let loaded = tokio::task::spawn_blocking(move || mirror.load(me)).await?;
        let (damage, files) = (self.damage_in(&loaded), loaded.view);
        let renamed = keep_names(records, &files);
        let volumes = count_as_newer(records, &files.volumes);
        let mut kept = KeptAtRestore { renamed, volumes, damage, ..KeptAtRestore::default() };
        if is_own_pool {
            kept.volumes.kept.extend(keep_others(records, files.volumes.values()));
            kept.snapshots = keep_snapshots(records, files.snapshots.values());
        }
        kept.stopped_removals = stop_removals(records);
        // A node that has lost its files knows of no peers, and so of none that has gone. One that was alone may have deleted all.
        let is_alone = is_own_pool && records.nodes().len() <= 1;
        if files.others().next().is_none() && files.volumes.is_empty() && !is_alone {
            (kept.after, kept.has_lost_files) = (Some(LastChange::default()), true);
        } else if is_own_pool {
            kept.peers = Some(files.peers.keys().copied().collect());
            let has_gone = |node: &NodeId| !files.peers.contains_key(node);
            let gone = records.nodes().into_iter().filter(|(node, _)| has_gone(node));
            kept.returned
                .extend(gone.filter_map(|(node, names)| Some((node, names.into_iter().next()?))));
            kept.revived
                .extend(volume_names(records).filter(|name| !files.volumes.contains_key(name)));
            stop_replication(records, &kept.revived, &mut kept.volumes);
            kept.revived_snapshots = drop_restored_snapshots(records, &files);
            kept.volumes.options.extend(count_pool_options_as_newer(records, &files.global));
            // Without its note, or with a damaged file, this node may lack any change, so the others ask before they drop one.
            let last = noted_change(&host, records.pool).await;
            kept.after = Some(last.filter(|_| kept.damage.is_none()).unwrap_or_default());
        }
        Ok(kept)
    }

    /// Without the note any volume that cannot be read may be the pool's.
    fn damage_in(&self, loaded: &Loaded) -> Option<String> {
        let is_unnoted = loaded.is_note_lost || !loaded.has_note;
        let others = loaded.unreadable.iter().filter(|_| is_unnoted).map(|(name, reason)| Damage {
            path: self.settings.workdir.join("vols").join(name.as_str()),
            reason: reason.clone(),
        });
        Damage::describe(&Vec::from_iter(loaded.damage_of_pool.iter().cloned().chain(others)))
    }

    /// Another node would begin a pool of its own, and set the restored store aside.
    fn who_is_this(&self, nodes: &NodeNames) -> String {
        let line = |(node, names): (&NodeId, &BTreeSet<String>)| {
            let names: Vec<&str> = names.iter().map(String::as_str).collect();
            format!("\n  UUID={node}  {}", names.join(", "))
        };
        format!(
            "{}/glusterd.info does not say which node of the pool this is: write one of these lines \
             into it, without the names, and restore again{}",
            self.settings.workdir.display(),
            nodes.iter().map(line).collect::<String>()
        )
    }

    /// It keeps its uuid: others know it by that.
    fn not_in_backup(&self, node: NodeId, nodes: &NodeNames, is_own_pool: bool) -> String {
        let names = nodes.values().filter_map(|names| names.first()).map(String::as_str);
        let names = names.collect::<Vec<_>>().join(", ");
        if is_own_pool {
            return format!(
                "this node joined the pool after the backup was made; restore on one of: {names}"
            );
        }
        format!(
            "this node ({node}) is not in the backup; restore on one of: {names}. If it is one of them and was \
             installed anew, remove {}/glusterd.info and restore again",
            self.settings.workdir.display()
        )
    }

    /// The node goes by the restored pool, also if it was another one after its files were lost.
    async fn note_pool(&self, node: NodeId, pool: Pool) -> anyhow::Result<()> {
        let generation = noted_generation(&self.settings.workdir, pool);
        let identity = Identity::of(node, pool, generation);
        Ok(IdentityFiles::new(identity)
            .write(&machine(&self.settings), PoolMembership { node, pool })
            .await?)
    }

    /// Makes this node's store one that it can change alone, if `replace`. Whether the other nodes use it by themselves then.
    async fn take_store_over(&self, replace: bool) -> anyhow::Result<bool> {
        const STOPPED: &str =
            "a backup is restored while glusterd is stopped on all nodes of the pool";
        let config = stopped_store(&self.settings);
        // A daemon has the folder, or other masters serve. Other errors are those of the disk.
        let told = |error: coord_api::Error| match error.kind {
            ErrorKind::Unavailable | ErrorKind::PermissionDenied => anyhow!(error).context(STOPPED),
            _ => anyhow!(error).context(config.dir.display().to_string()),
        };
        if replace {
            nobody_has_gone_on(&self.settings).await.context(STOPPED)?;
        }
        let is_known = backend_local::is_known_to_others(&config).await.map_err(told)?;
        if is_known && replace {
            if !backend_local::preview_new_quorum(&config).await.map_err(told)?.is_sole {
                note_restore(&self.settings, false).await?;
            }
            backend_local::force_new_quorum(&config).await.map_err(told)?;
        }
        Ok(is_known)
    }
}

/// `changed`: how many of the records were written. `is_known`: the other nodes use the built-in store at `url` by themselves.
fn answer(
    records: &Records,
    kept: &KeptAtRestore,
    changed: usize,
    url: &str,
    is_known: bool,
) -> CommandAnswer {
    let has_peers = records.nodes().len() > 1;
    let count = records.values.len();
    let next = match is_known && has_peers {
        true => {
            "Start glusterd here first, then on the other nodes: they come over to this store.\n"
        }
        false if url == LOCAL && has_peers => NEW_STORE,
        false => "",
    };
    let (pool, kept_text) = (records.pool.0, kept.told() + told_server_quorum(records).as_str());
    let volumes = &kept.volumes;
    CommandAnswer {
        text: format!(
            "pool {pool}: {count} records, {changed} of them written to {url}, compared: equal\n{kept_text}{next}"
        ),
        fields: json!({"pool": pool, "records": count, "written": changed, "to": url, "kept": volumes.kept,
                "kept_snapshots": kept.snapshots, "renamed": kept.renamed, "returned": Vec::from_iter(kept.returned.values()), "left_in_other_pools": kept.elsewhere.left, "taken_from_other_pools": kept.elsewhere.taken,
                "revived": kept.revived,
                "revived_snapshots": kept.revived_snapshots, "restored_snapshots": kept.restored_snapshots,
                "options": volumes.options, "started": volumes.started,
                "stopped_removals": kept.stopped_removals, "stopped_sessions": volumes.stopped_sessions, "next": next.trim_end()}),
    }
}

/// Why a node with a damaged file is no place for a restore.
fn damaged_file(unusable: &str) -> String {
    format!(
        "nothing has been changed. {unusable}, so this node cannot tell what has changed there since the backup: \
         a later volume would be deleted, and later bricks would end. Put it right, or restore on another node. --force \
         takes what the backup has in its place"
    )
}

/// Why a restore over the records at `url` would have no effect on a node that uses another service.
fn not_in_use(url: &str, used: &str) -> String {
    format!(
        "nothing has been changed. This node uses {used}, so a restore into {url} would not count: name the service that is \
         in use. If the pool is to use {url} from now on, set '[coordinator] url' on all nodes, and add --force",
        url = without_parameters(url)
    )
}

/// What stays as it is, whatever the backup says, and who comes back by it.
#[derive(Default)]
struct KeptAtRestore {
    volumes: RestoredVolumes,
    snapshots: BTreeSet<SnapshotName>,
    renamed: Vec<HostRename>,
    /// The pool's nodes by this node's files, itself included; `None` if they do not tell.
    peers: Option<BTreeSet<NodeId>>,
    /// Nodes that were detached since the backup, and are members again.
    returned: BTreeMap<NodeId, String>,
    elsewhere: InOtherPools,
    /// Volumes that were deleted since the backup, and are there again.
    revived: Vec<VolumeName>,
    revived_snapshots: Vec<SnapshotName>,
    /// Snapshots that were restored since the backup, and whose bricks no volume has any more.
    restored_snapshots: Vec<SnapshotName>,
    stopped_removals: Vec<VolumeName>,
    /// The node knows nothing of the pool, so nothing can be kept.
    has_lost_files: bool,
    /// Names the node's files that cannot be used, so that what they say cannot be kept.
    damage: Option<String>,
    /// The last change that the node's files hold; `None`: it is not known.
    after: Option<LastChange>,
}

impl KeptAtRestore {
    fn told(&self) -> String {
        let mut lines = Vec::new();
        lines.extend(self.volumes.kept.iter().map(|name| {
            format!(
                "volume {name}: not in the backup, or with other bricks there; it stays as it is\n"
            )
        }));
        lines.extend(
            self.snapshots
                .iter()
                .map(|name| format!("snapshot {name}: made since the backup; it stays\n")),
        );
        lines.extend(self.renamed.iter().map(|HostRename { from, to, .. }| {
            format!("node {from}: called {to} since the backup; it keeps that name\n")
        }));
        lines.push(self.elsewhere.told());
        lines.extend(self.returned.values().map(|name| {
            format!(
                "node {name}: detached since the backup, or probed while this node was away. It is a member that is known by its \
                 address alone; if it was detached and is not to come back, run 'gluster peer detach {name} force' as soon as the daemons run\n"
            )
        }));
        lines.extend(self.revived.iter().map(|name| {
            format!(
                "volume {name}: deleted since the backup, or created while this node was away. It is there now; if it was deleted and \
                 is not to come back, stop and delete it\n"
            )
        }));
        lines.extend(self.revived_snapshots.iter().map(|name| {
            format!(
                "snapshot {name}: not in this node's files, and listed again; if it was deleted, so was its data: delete it again. \
                 If it was restored, its bricks may hold the volume's latest files. Deleting it would delete those on ZFS, and on \
                 nodes that have not noted the bricks in coordination/volume-bricks\n"
            )
        }));
        lines.extend(self.restored_snapshots.iter().map(|name| {
            format!(
                "snapshot {name}: restored since the backup, and not listed again; what its volume got afterwards is on the bricks \
                 that 'glusterd health' names as unused\n"
            )
        }));
        lines.extend(
            self.volumes.started.iter().map(|name| {
                format!("volume {name}: stopped since the backup, and started again\n")
            }),
        );
        lines.extend(self.stopped_removals.iter().map(told_removal));
        lines.extend(self.volumes.stopped_sessions.iter().map(|(name, secondary)| {
            format!("volume {name}: its replication to {secondary} is stopped, since that site may have been used meanwhile\n")
        }));
        lines.extend(self.volumes.options.iter().map(told_option));
        lines.concat()
    }
}

fn told_option(difference: &OptionDifference) -> String {
    let OptionDifference { volume, key, before, backup, stays } = difference;
    let [before, backup] = [before, backup].map(|value| value.as_deref().unwrap_or("unset"));
    match stays {
        true => format!(
            "volume {volume}: {key} stays {before} (in the backup: {backup}), since files, snapshots or clients depend on that\n"
        ),
        false => format!("volume {volume}: {key} was {before}, and is {backup} again\n"),
    }
}
