//! Nodes of one pool that have begun apart, each with all volumes in a built-in store of its own: what
//! differs between them, and how their volumes and snapshots become one configuration.
//!
//! Pure.

use crate::model::{
    COUNTER_MAX, Global, NodeId, OptionList, SnapshotName, Volume, VolumeName, VolumeSnapshot,
    effects_on_bricks,
};
use crate::options::own_binding_options;
use crate::store::records;
use crate::store::{Edit, View};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use uuid::Uuid;

/// Of all records of a node together, decompressed. Whoever has a member's address can send them.
const RECORD_BYTES_MAX: usize = 64 << 20;

/// What another node has that has begun apart.
#[derive(Debug, Default)]
pub struct ApartConfiguration {
    pub volumes: BTreeMap<VolumeName, Arc<Volume>>,
    pub snapshots: Vec<VolumeSnapshot>,
    /// `None` from a former build, which sends no snapshots either.
    pub global: Option<Global>,
    /// Host names of the node that asked.
    pub names: Vec<String>,
}

#[derive(Serialize, Deserialize)]
struct ConfigurationText {
    volumes: Vec<String>,
    #[serde(default)]
    snapshots: Vec<String>,
    global: Option<Global>,
    names: Vec<String>,
}

/// As text, for the member `asker`.
pub fn write(view: &View, asker: NodeId) -> String {
    let text = |record: Vec<u8>| String::from_utf8_lossy(&record).into_owned();
    let volumes = view.volumes.values().map(|it| records::encode_volume(it, view.global.swept));
    let snapshots = view.snapshots.values().map(|it| records::encode(&**it));
    let configuration = ConfigurationText {
        volumes: volumes.map(text).collect(),
        snapshots: snapshots.map(text).collect(),
        global: Some(Global::clone(&view.global)),
        names: view.peers.get(&asker).map(|peer| peer.hostnames.clone()).unwrap_or_default(),
    };
    serde_json::to_string(&configuration).expect("text")
}

/// # Errors
/// What is wrong with the text.
pub fn read(text: &str) -> Result<ApartConfiguration, String> {
    let ConfigurationText { volumes, snapshots, global, names } =
        serde_json::from_str(text).map_err(|error| error.to_string())?;
    let mut bytes = 0;
    for record in volumes.iter().chain(&snapshots) {
        bytes += records::plain(record.as_bytes()).map_err(|e| e.to_string())?.0.len();
        if bytes > RECORD_BYTES_MAX {
            return Err(format!("its records have more than {} MiB", RECORD_BYTES_MAX >> 20));
        }
    }
    let volume = |record: &String| {
        let (volume, _) = records::decode_volume(record.as_bytes()).map_err(|e| e.to_string())?;
        volume.check_counters(COUNTER_MAX).map(|()| (volume.name.clone(), Arc::new(volume)))
    };
    let snapshot = |record: &String| {
        let snapshot: VolumeSnapshot =
            records::decode(record.as_bytes()).map_err(|e| e.to_string())?;
        snapshot.volume.check_counters(COUNTER_MAX).map(|()| snapshot)
    };
    let volumes = volumes.iter().map(volume).collect::<Result<_, String>>()?;
    let snapshots = snapshots.iter().map(snapshot).collect::<Result<_, String>>()?;
    Ok(ApartConfiguration { volumes, snapshots, global, names })
}

/// What becomes of the configuration when other nodes come to this one.
#[derive(Debug, Default)]
pub struct MergedConfiguration {
    /// For each node, a line for each volume or snapshot that differs, and for the pool's options.
    pub text: String,
    pub edits: Vec<Edit>,
    /// Nothing can be done yet, as when different volumes have the same name.
    pub has_conflict: bool,
    /// Data or clients may depend on what only another node has.
    pub is_harmful: bool,
}

/// This node's volumes and options count. The volumes' versions grow beyond those of the `others`, so that these follow. Volumes,
/// snapshots and limits of quota that only the others have are taken over. `former_snapshots`: the ids of those that this node has had.
pub fn merge(
    here: &View,
    others: &[(&str, &ApartConfiguration)],
    former_snapshots: &BTreeSet<Uuid>,
) -> MergedConfiguration {
    let mut merged = MergedConfiguration::default();
    let (mut volumes, mut snapshots) = (Vec::new(), BTreeMap::new());
    for (name, there) in others {
        let mut lines = merged.global(&here.global, name, there.global.as_ref());
        for theirs in there.volumes.values() {
            lines += &merged.volume(here, name, theirs, &mut volumes);
        }
        for theirs in &there.snapshots {
            lines += &merged.snapshot(here, name, theirs, former_snapshots, &mut snapshots);
        }
        let differs = if lines.is_empty() { "the same volumes" } else { "differences" };
        merged.text +=
            &format!("{name} has begun apart from this node, with {differs}.\n{lines}\n");
    }
    for name in differing(&volumes, |first, other| first.id != other.id) {
        merged.has_conflict = true;
        merged.text += &format!(
            "  volume {name}: the others have different volumes of this name; delete one of them first\n"
        );
    }
    // A higher version is no later one, since each node has counted its own changes.
    let is_undecided = |first: &Volume, other: &Volume| {
        !here.volumes.contains_key(&first.name) && first.id == other.id && first != other
    };
    for name in differing(&volumes, is_undecided) {
        merged.has_conflict = true;
        merged.text += &format!(
            "  volume {name}: the others have it in different states, so neither is taken over. Run the command on one of them, whose \
             state of all volumes counts then; or here, first while glusterd is stopped on those whose state is not to count\n"
        );
    }
    let snapshots = snapshots.into_values().map(|it| Edit::TakeSnapshot(Box::new(it.clone())));
    let volumes = one_of_each(volumes).map(|it| Edit::PutVolume(Box::new(it)));
    merged.edits = volumes.chain(snapshots).collect();
    merged
}

/// Each function returns the lines about one record of the node `name`.
impl MergedConfiguration {
    fn global(&mut self, ours: &Global, name: &str, theirs: Option<&Global>) -> String {
        let Some(theirs) = theirs else {
            return format!(
                "  {name} runs a former build, which does not tell the pool's options and its snapshots: compare them yourself\n"
            );
        };
        let mut harm = changed_options(&ours.options, &theirs.options);
        if theirs.op_version > ours.op_version {
            let [from, to] = [theirs, ours].map(|it| it.op_version);
            harm.push(format!("lowers cluster.op-version from {from} to {to}"));
        }
        let lines = lost_options(&ours.options, &theirs.options, name) + &self.warnings(&harm);
        match lines.is_empty() {
            true => lines,
            false => format!("  the pool's options: this node's count{lines}\n"),
        }
    }

    /// Adds what is to be written to `written`.
    fn volume(
        &mut self,
        here: &View,
        name: &str,
        theirs: &Volume,
        written: &mut Vec<Volume>,
    ) -> String {
        let what = match here.volumes.get(&theirs.name) {
            None => {
                written.push(theirs.clone());
                format!("only {name} has it; it is taken over")
            }
            Some(ours) if ours.id != theirs.id => {
                self.has_conflict = true;
                format!("{name} has another volume of this name; delete one of them first")
            }
            Some(ours) if **ours == *theirs => return String::new(),
            Some(ours) => {
                let version = ours.version.max(theirs.version) + 1;
                let mut kept = Volume { version, ..Volume::clone(ours) };
                let mut lines = lost_options(&ours.options, &theirs.options, name);
                let limits = add_limits(&mut kept, theirs);
                if limits > 0 {
                    lines +=
                        &format!("\n    only on {name}: {limits} limit(s) of quota, taken over");
                }
                lines += &self.warnings(&harm(&kept, theirs));
                written.push(kept);
                let (ours, theirs) = (ours.version, theirs.version);
                format!("version {ours} here, {theirs} on {name}; this node's counts{lines}")
            }
        };
        format!("  volume {}: {what}\n", theirs.name)
    }

    /// Adds the snapshot to `taken` if it is taken over.
    fn snapshot<'a>(
        &mut self,
        here: &View,
        name: &str,
        theirs: &'a VolumeSnapshot,
        former: &BTreeSet<Uuid>,
        taken: &mut BTreeMap<&'a SnapshotName, &'a VolumeSnapshot>,
    ) -> String {
        let known = here.snapshots.get(&theirs.name).map(|it| it.id);
        let what = match known.or_else(|| Some(taken.get(&theirs.name)?.id)) {
            Some(id) if id == theirs.id => return String::new(),
            Some(_) => {
                self.has_conflict = true;
                format!("{name} has another snapshot of this name; delete one of them first")
            }
            None if former.contains(&theirs.id) || is_restored(here, theirs) => {
                "it was deleted or restored here".to_owned()
            }
            None => {
                taken.insert(&theirs.name, theirs);
                format!("only {name} has it; it is taken over")
            }
        };
        format!("  snapshot {}: {what}\n", theirs.name)
    }

    fn warnings(&mut self, effects: &[String]) -> String {
        self.is_harmful |= !effects.is_empty();
        effects.iter().map(|effect| format!("\n    Mind: this {effect}")).collect()
    }
}

/// Its processes would serve the volume's folders. It was restored before this store began if the other node was off then.
fn is_restored(here: &View, snapshot: &VolumeSnapshot) -> bool {
    here.volumes.get(snapshot.parent()).is_some_and(|volume| {
        volume.restored_from_snap == snapshot.id
            || snapshot.volume.bricks.iter().any(|brick| volume.has_brick_at(brick))
    })
}

/// An indented line for each value that only the other node has.
fn lost_options(ours: &OptionList, theirs: &OptionList, name: &str) -> String {
    let lost = theirs.iter().filter(|(key, value)| ours.value(key) != Some(value));
    lost.map(|(key, value)| format!("\n    only on {name}: {key}={value}")).collect()
}

/// The effects on data and clients that giving up `theirs` has.
fn harm(ours: &Volume, theirs: &Volume) -> Vec<String> {
    let mut effects = effects_on_bricks(ours, theirs);
    effects.extend(changed_options(&ours.options, &theirs.options));
    let limits = ours.quota.lacking(&theirs.quota).len();
    if limits > 0 {
        effects.push(format!("drops {limits} limit(s) of quota from the list"));
    }
    for session in &theirs.sessions {
        match ours.sessions.iter().find(|it| it.secondary == session.secondary) {
            None => effects.push(format!("ends the {}", session.summary())),
            Some(kept) if kept.is_like(session) => {}
            Some(kept) => {
                effects.push(format!("changes the {} to {}", session.summary(), kept.summary()));
            }
        }
    }
    effects
}

fn changed_options(ours: &OptionList, theirs: &OptionList) -> Vec<String> {
    let changed = own_binding_options(theirs, ours).map(|key| {
        let value = ours.value(key).unwrap_or("its default");
        format!("changes {key} to {value}: data or clients may depend on it")
    });
    changed.collect()
}

/// Adds the limits of quota that only `other` lists, and returns their number. Bricks enforce a limit whether it is listed or not,
/// until quota is switched off.
fn add_limits(volume: &mut Volume, other: &Volume) -> usize {
    let before = volume.quota.limits.len();
    if volume.quota_version == other.quota_version && volume.options.is_on("features.quota") {
        volume.quota.add_all(&other.quota);
    }
    volume.quota.limits.len() - before
}

/// Names of which a volume `differs` from the first one of that name.
fn differing(
    volumes: &[Volume],
    differs: impl Fn(&Volume, &Volume) -> bool,
) -> BTreeSet<&VolumeName> {
    let mut first = BTreeMap::new();
    let differing = volumes.iter().filter(|it| differs(first.entry(&it.name).or_insert(*it), it));
    differing.map(|volume| &volume.name).collect()
}

/// The first volume of each name, with the highest version and all limits of quota. Without a conflict they differ in nothing else.
fn one_of_each(volumes: Vec<Volume>) -> impl Iterator<Item = Volume> {
    let mut by_name = BTreeMap::<VolumeName, Volume>::new();
    for volume in volumes {
        let first = by_name.entry(volume.name.clone()).or_insert_with(|| volume.clone());
        first.version = first.version.max(volume.version);
        add_limits(first, &volume);
    }
    by_name.into_values()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{LimitKind, QuotaLimit, ReplicationState, Status, VolumeId};
    use crate::supervise::sample;

    /// The snapshot that the first node has had.
    const FORMER: Uuid = Uuid::from_u128(9);

    /// Merges the views of the nodes `n2`, `n3` into the first one, as they travel.
    fn merged(views: &[View]) -> MergedConfiguration {
        let sent = |view: &View| read(&write(&sample::with_other(view.clone()), sample::OTHER));
        let others: Vec<_> = views[1..].iter().map(|it| sent(it).unwrap()).collect();
        assert!(others.iter().all(|it| it.names == ["other"]));
        let named: Vec<_> = ["n2", "n3"].into_iter().zip(&others).collect();
        merge(&views[0], &named, &BTreeSet::from([FORMER]))
    }

    fn with(change: impl Fn(&mut Volume)) -> View {
        let mut volume = sample::volume("v", &["/b"]);
        change(&mut volume);
        sample::view(vec![volume])
    }

    fn written(merged: &MergedConfiguration) -> Vec<&Volume> {
        let volumes = merged.edits.iter().map(|edit| match edit {
            Edit::PutVolume(volume) => &**volume,
            other => panic!("{other:?}"),
        });
        volumes.collect()
    }

    #[test]
    fn a_short_answer_takes_no_memory_without_end() {
        let huge = with(|it| it.options.set("user.a", "a".repeat(15 << 20)));
        let mut sent: ConfigurationText = serde_json::from_str(&write(&huge, sample::ME)).unwrap();
        sent.volumes = vec![sent.volumes[0].clone(); 5];
        let text = serde_json::to_string(&sent).unwrap();
        assert!(text.len() < 1 << 20);
        assert!(read(&text).is_err_and(|why| why.contains("more than 64 MiB")));
    }

    #[test]
    fn no_counter_is_taken_that_would_overflow() {
        let check = |view: View, name: &str| {
            let refusal = read(&write(&view, sample::ME)).unwrap_err();
            assert!(refusal.contains(name), "{refusal}");
        };
        check(with(|it| it.version = u32::MAX), "4294967295 as its version");
        check(with(|it| it.version = i32::MAX as u32 - 1), "2147483646 as its version");
        check(with(|it| it.quota_version = u32::MAX), "quota_version");
        check(with(|it| it.quota.version = u32::MAX), "version of quota");
        check(with(|it| it.start_epoch = u64::MAX), "start_epoch");
        check(with(|it| it.bricks[0].resets = u64::MAX), "resets");
        let mut snapshot = sample::snapshot("s", "v");
        Arc::make_mut(&mut snapshot.volume).version = u32::MAX;
        let snapshots = Arc::new([(snapshot.name.clone(), Arc::new(snapshot))].into());
        check(View { snapshots, ..with(|_| {}) }, "as its version");
    }

    #[test]
    fn this_nodes_volumes_count_and_none_is_lost() {
        let check = |views: &[View], text: &str, versions: &[u32]| {
            let merged = merged(views);
            assert!(merged.text.contains(text) && !merged.has_conflict, "{merged:?}");
            assert_eq!(Vec::from_iter(written(&merged).iter().map(|it| it.version)), versions);
        };
        let at = |version: u32| with(|it| it.version = version);
        check(&[at(1), at(1)], "with the same volumes", &[]);
        check(&[at(1), at(90)], "90 on n2", &[91]);
        // Administrators have made a version win by giving it the date.
        check(&[at(1), at(2_027_010_800)], "on n2", &[2_027_010_801]);
        check(&[at(1), at(3), at(5)], "5 on n3", &[6]);
        check(&[sample::view(vec![]), at(4), at(4)], "only n2 has it", &[4]);
    }

    #[test]
    fn nothing_is_chosen_between_two_volumes_or_states() {
        let check = |views: &[View], text: &str| {
            let merged = merged(views);
            assert!(merged.text.contains(text) && merged.has_conflict, "{merged:?}");
        };
        let (none, first) = (sample::view(vec![]), with(|_| {}));
        let second = with(|it| it.id = VolumeId(Uuid::from_u128(5)));
        check(&[first.clone(), second.clone()], "another volume");
        check(&[none.clone(), first.clone(), second], "different volumes");
        check(&[none, first, with(|it| it.version = 7)], "different states");
    }

    fn check_harm(ours: View, theirs: View, text: &str, is_harmful: bool) {
        let merged = merged(&[ours, theirs]);
        assert!(merged.text.contains(text) && merged.is_harmful == is_harmful, "{merged:?}");
    }

    #[test]
    fn what_only_the_other_node_has_is_named_with_its_harm() {
        let (plain, sharded) =
            (|| with(|_| {}), || with(|it| it.options.set("features.shard", "on")));
        check_harm(plain(), with(|it| it.options.set("user.a", "1")), "on n2: user.a=1", false);
        check_harm(plain(), sharded(), "features.shard to its default", true);
        check_harm(sharded(), plain(), "this node's counts", false);
        let grown = with(|it| it.bricks.push(sample::brick(sample::OTHER, "/c")));
        check_harm(plain(), grown, "takes h:/c out", true);
        check_harm(with(|it| it.status = Status::Stopped), plain(), "stops the volume", true);
    }

    #[test]
    fn the_options_of_the_pool_are_compared() {
        let plain = || with(|_| {});
        let set = |key: &str, value: &str| sample::with_global(plain(), key, value);
        check_harm(plain(), set("cluster.daemon-log-level", "DEBUG"), "level=DEBUG", false);
        check_harm(set("auto-delete", "enable"), set("auto-delete", "disable"), "to enable", true);
        let mut raised = plain();
        Arc::make_mut(&mut raised.global).op_version += 1;
        check_harm(plain(), raised.clone(), "lowers cluster.op-version", true);
        check_harm(raised, plain(), "with the same volumes", false);

        let former = read(r#"{"volumes":[],"names":[]}"#).unwrap();
        let merged = merge(&plain(), &[("n2", &former)], &BTreeSet::new());
        assert!(merged.text.contains("compare them yourself"), "{merged:?}");
    }

    #[test]
    fn no_replication_ends_unnamed() {
        let replicated = |state: ReplicationState| {
            with(|it| {
                it.sessions.push(sample::session("far::sv"));
                it.sessions[0].state = state;
            })
        };
        let (started, stopped) = (ReplicationState::Started, ReplicationState::Stopped);
        check_harm(with(|_| {}), replicated(started), "ends the replication to", true);
        check_harm(replicated(stopped), replicated(started), "changes the replication to", true);
        check_harm(replicated(started), with(|_| {}), "this node's counts", false);
    }

    #[test]
    fn limits_of_quota_of_all_nodes_are_listed() {
        let limited = |quota_version: u32, folder: u128| {
            with(|it| {
                it.options.set("features.quota", "on");
                it.quota_version = quota_version;
                it.quota.add(QuotaLimit { gfid: Uuid::from_u128(folder), kind: LimitKind::Usage });
            })
        };
        let all = merged(&[limited(1, 1), limited(1, 2), limited(1, 3)]);
        let folders = written(&all)[0].quota.limits.iter().map(|it| it.gfid.as_u128());
        assert!(folders.eq([1, 2, 3]) && !all.is_harmful, "{all:?}");
        check_harm(limited(1, 1), limited(2, 2), "drops 1 limit(s)", true);
    }

    #[test]
    fn snapshots_are_taken_over_unless_this_node_has_had_them() {
        let having = |id: Option<Uuid>| {
            let snapshot = id.map(|id| VolumeSnapshot { id, ..sample::snapshot("s", "v") });
            let named = snapshot.map(|it| (it.name.clone(), Arc::new(it)));
            View { snapshots: Arc::new(named.into_iter().collect()), ..with(|_| {}) }
        };
        let check = |ids: &[Option<Uuid>], text: &str, taken: usize, has_conflict: bool| {
            let merged = merged(&Vec::from_iter(ids.iter().copied().map(having)));
            assert!(merged.text.contains(text), "{merged:?}");
            assert_eq!((merged.edits.len(), merged.has_conflict), (taken, has_conflict));
        };
        let [one, other] = [1, 2].map(|id| Some(Uuid::from_u128(id)));
        check(&[one, one], "with the same volumes", 0, false);
        check(&[None, one, one], "snapshot s: only n2 has it", 1, false);
        check(&[None, Some(FORMER)], "deleted or restored here", 0, false);
        check(&[one, other], "another snapshot", 0, true);
        check(&[None, one, other], "n3 has another snapshot", 1, true);

        let restored = with(|it| it.restored_from_snap = one.unwrap());
        let merged = merged(&[restored, having(one)]);
        assert!(merged.text.contains("snapshot s: it was deleted or restored"), "{merged:?}");
    }
}
