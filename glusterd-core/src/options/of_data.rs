//! Options that cannot be set back by themselves: what the bricks hold, or how mounted clients reach it, depends on them.

use super::of_process::{is_apart, is_of_process};
use crate::model::{
    DefragStatus, NUFA, OptionList, SHARDING, SWITCH, Task, TaskKind, Volume, boolean,
};
use std::collections::{BTreeMap, BTreeSet};

/// The option with which mounts and bricks compress what they send each other.
pub const COMPRESSION: &str = "network.compression";
const CTIME: &str = "features.ctime";
pub(super) const EXTRA_REGEX: &str = "cluster.extra-hash-regex";
pub(super) const IO_URING: &str = "storage.linux-io_uring";
const RSYNC_REGEX: &str = "cluster.rsync-hash-regex";
const LAYOUT_ATTRIBUTE: &str = "cluster.dht-xattr-name";
const LOOKUP_OPTIMIZE: &str = "cluster.lookup-optimize";

/// A key that ends with `*` stands for all that begin so.
const KEYS: &[&str] = &[
    // Files are cut into shards, and found by these rules.
    "features.shard",
    "features.shard-block-size",
    EXTRA_REGEX,
    RSYNC_REGEX,
    LAYOUT_ATTRIBUTE,
    NUFA,
    SWITCH,
    // Files would get former times back.
    CTIME,
    // Archived files would read as empty.
    "features.cloudsync*",
    "features.s3plugin-*",
    // Bricks that run would not follow.
    COMPRESSION,
    "features.acl",
    "features.sdfs",
    "features.tag-namespaces",
    "debug.trace",
    "debug.error-gen",
    "debug.delay-gen",
    "user.xlator.*",
    // What waits to be healed is noted in another way.
    "cluster.granular-entry-heal",
    // Bricks count, sign and log all changes; a gap is never made up for.
    "features.quota",
    "features.inode-quota",
    "feature.simple-quota*",
    "features.bitrot",
    "features.scrub",
    "geo-replication.*",
    "changelog.changelog",
    // Files were promised to stay as they are.
    "features.worm*",
    "features.retention-mode",
    "features.default-retention-period",
    // It holds up writes while a snapshot is taken.
    "features.barrier",
    // Snapshots would be deleted, or bricks ended.
    "user.snapshots",
    "auto-delete",
    "snap-max-*",
    "cluster.server-quorum-*",
    "cluster.quorum-*",
    // They tell of a volume, and of exports, that stay.
    "cluster.enable-shared-storage",
    "nfs-ganesha",
    "ganesha.enable",
    // Clients that are mounted could not connect again.
    "client.ssl",
    "server.ssl",
    "ssl.*",
    "auth.*",
    "transport.address-family",
    "config.transport",
];

/// Whether a restore leaves this option of a volume, or of the pool, as it is, and a takeover asks before it gives a value up.
pub fn is_bound_to_data(key: &str) -> bool {
    let fits = |it: &&str| it.strip_suffix('*').map_or(*it == key, |start| key.starts_with(start));
    // Clients that were squashed would be root again, and at a shared process those of other volumes too.
    KEYS.iter().any(fits) || is_of_process(key)
}

/// The values by which clients store and find files. Clients that differ in one of them misread, or miss, what the others have written.
/// A switch that is off counts as not set.
pub fn storage_rules(options: &OptionList) -> BTreeMap<String, String> {
    let switches =
        [SHARDING, COMPRESSION, "features.cloudsync"].into_iter().filter(|key| options.is_on(key));
    let values = [EXTRA_REGEX, RSYNC_REGEX, LAYOUT_ATTRIBUTE].into_iter();
    let values = values.filter_map(|key| Some((key, options.value(key)?)));
    let all = switches.map(|key| (key, "on")).chain(values);
    all.map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
}

/// A volume's first snapshot leaves the barrier's option behind, switched off.
const IDLE_BARRIER: (&str, &str) = ("features.barrier", "disable");

/// The keys of such options for which `one` has a value that `other` lacks.
pub fn own_binding_options<'a>(
    one: &'a OptionList,
    other: &'a OptionList,
) -> impl Iterator<Item = &'a str> {
    let keys = one.iter().filter(|it| *it != IDLE_BARRIER).map(|(key, _)| key);
    keys.filter(|key| is_bound_to_data(key) && is_apart(key, one, other))
}

/// [`own_binding_options`] of both sides.
pub fn binding_options_apart<'a>(one: &'a OptionList, other: &'a OptionList) -> BTreeSet<&'a str> {
    own_binding_options(one, other).chain(own_binding_options(other, one)).collect()
}

/// Options that keep a file's size or times in an attribute. It is not updated while they are off, and believed afterwards.
/// Facts: xlators/features/shard/src/shard.c:576, storage/posix/src/posix-metadata.c:666 (v10.3).
const WITH_ATTRIBUTE: [&str; 2] = [SHARDING, CTIME];

/// Those of the volume's options that were switched off, so that files may have outdated attributes of them.
pub fn with_stale_attributes(volume: &Volume) -> impl Iterator<Item = &'static str> {
    let is_stale = |key: &&str| volume.options.flag(key) == Some(false) && !volume.is_new();
    WITH_ATTRIBUTE.into_iter().filter(is_stale)
}

fn may_be_spread(volume: &Volume) -> bool {
    !volume.is_new() && volume.bricks.len() > volume.layout.leaf()
}

/// The name of the attribute that has a folder's layout.
pub fn layout_attribute(volume: &Volume) -> &str {
    in_effect(volume, LAYOUT_ATTRIBUTE).unwrap_or("trusted.glusterfs.dht")
}

/// The options by which names are hashed, with their defaults.
const EXPRESSIONS: [(&str, &str); 2] = [(EXTRA_REGEX, "none"), (RSYNC_REGEX, r"^\.(.+)\.[^.]+$")];

/// The value of an option of `cluster/distribute` that reaches clients.
fn in_effect<'v>(volume: &'v Volume, key: &str) -> Option<&'v str> {
    volume.options.value(key).filter(|_| volume.own_placement().is_none())
}

fn expressions(volume: &Volume) -> [&str; 2] {
    EXPRESSIONS
        .map(|(key, default)| in_effect(volume, key).map_or(default, |it| it.trim_matches('"')))
}

fn asks_all_sets(volume: &Volume) -> bool {
    in_effect(volume, LOOKUP_OPTIMIZE).and_then(boolean) == Some(false)
        && volume
            .options
            .value("cluster.lookup-unhashed")
            .is_none_or(|it| boolean(it) == Some(true))
}

fn is_completed_rebalance(task: &Task) -> bool {
    task.kind == TaskKind::Rebalance && task.status == DefragStatus::Complete && !task.over
}

/// Extended regular expressions for the names that clients would look for on another set after the change, and nowhere else. While they
/// have asked all sets, the expressions may have been the noted ones or the defaults, unless a rebalance has completed with the present ones.
/// Facts: xlators/cluster/dht/src/dht-shared.c:313, dht-common.c:3012 (v10.3).
pub fn rehashed_names<'v>(before: &'v Volume, after: &'v Volume) -> Vec<&'v str> {
    if !may_be_spread(before) || asks_all_sets(after) {
        return Vec::new();
    }
    let mut former = vec![expressions(before)];
    if asks_all_sets(before) && !before.task.as_ref().is_some_and(is_completed_rebalance) {
        former.push(EXPRESSIONS.map(|(_, default)| default));
        former.extend(before.former_expressions.iter().map(|it| it.each_ref().map(String::as_str)));
    }
    let pairs = former.into_iter().flat_map(|it| it.into_iter().zip(expressions(after)));
    let changed = pairs.filter(|(old, new)| old != new).flat_map(<[&str; 2]>::from);
    let once: BTreeSet<&str> = changed.filter(|it| *it != "none").collect();
    once.into_iter().collect()
}

/// Notes the expressions that a change gives up while clients ask all sets. A rebalance that has completed with them says nothing of
/// where files are any more, so it is over.
pub fn note_former_expressions(before: &Volume, after: &mut Volume) {
    if !asks_all_sets(after) {
        after.former_expressions.clear();
    } else if changes_expressions(before, after) {
        if let Some(task) = after.task.as_mut().filter(|task| is_completed_rebalance(task)) {
            task.over = true;
            after.former_expressions.clear();
        }
        let former = expressions(before).map(str::to_owned);
        if may_be_spread(before) && !after.former_expressions.contains(&former) {
            after.former_expressions.push(former);
        }
    }
}

/// Whether the change gives some names another hash.
pub fn changes_expressions(before: &Volume, after: &Volume) -> bool {
    expressions(before) != expressions(after)
}

/// The new name of DHT's attributes, if clients would no longer know the empty files that point to a file's set, and take them for the files.
/// Facts: xlators/cluster/dht/src/dht-shared.c:833 (v10.3).
pub fn renamed_attribute<'v>(before: &'v Volume, after: &'v Volume) -> Option<&'v str> {
    let [old, new] = [before, after].map(layout_attribute);
    (may_be_spread(before) && old != new).then_some(new)
}

/// Whether a reset of all options leaves this one, also with `force`. Stock's resets them all without a word.
pub fn is_needed_by_files(volume: &Volume, key: &str) -> bool {
    const CHANGELOG: &str = "changelog.changelog";
    const DELETED_PATHS: &str = "changelog.capture-del-path";
    let is_on = |key: &str| volume.options.is_on(key);
    let has_regex = volume.options.contains(RSYNC_REGEX)
        || volume.options.value(EXTRA_REGEX).is_some_and(|it| it != "none");
    let is_needed = match key {
        SHARDING | CTIME => with_stale_attributes(volume).any(|it| it == key),
        EXTRA_REGEX | RSYNC_REGEX | LAYOUT_ATTRIBUTE => may_be_spread(volume),
        // Without them the options that stay would take effect.
        NUFA | SWITCH => {
            may_be_spread(volume) && (has_regex || volume.options.contains(LAYOUT_ATTRIBUTE))
        }
        LOOKUP_OPTIMIZE => may_be_spread(volume) && has_regex && !is_on(key),
        // `glusterfind`, or a replication session that may be made again, does not notice a gap in the changelog that has ended
        // while the brick was down (xlators/features/changelog/src/changelog.c:2280, v10.3).
        CHANGELOG => is_on(key) && (is_on(DELETED_PATHS) || is_on("geo-replication.indexing")),
        DELETED_PATHS | "storage.build-pgfid" => is_on(CHANGELOG) && is_on(DELETED_PATHS),
        "features.worm"
        | "features.worm-file-level"
        | "features.worm-files-deletable"
        | "features.retention-mode"
        | "features.default-retention-period"
        | "features.auto-commit-period" => {
            is_on("features.worm") || is_on("features.worm-file-level")
        }
        COMPRESSION | IO_URING => is_on(key) && volume.is_started(),
        _ => {
            is_on("features.cloudsync")
                && ["features.cloudsync", "features.s3plugin-"].iter().any(|it| key.starts_with(it))
        }
    };
    is_needed && !volume.is_new()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::Status;
    use crate::supervise::sample;

    /// Started, with two sets.
    fn volume(options: &str) -> Volume {
        let mut volume = sample::volume("v", &["/a", "/b"]);
        volume.bricks.extend(volume.bricks.clone());
        let pairs = options.split_whitespace().filter_map(|it| it.split_once('='));
        pairs.for_each(|(key, value)| volume.options.set(key, value));
        volume
    }

    #[test]
    fn names_move_if_an_expression_changes_and_clients_ask_one_set() {
        let check = |before, after, want: &[&str]| {
            assert_eq!(rehashed_names(&volume(before), &volume(after)), want)
        };
        check("", "cluster.extra-hash-regex=a", &["a"]);
        check("cluster.extra-hash-regex=a", "cluster.extra-hash-regex=b", &["a", "b"]);
        check("cluster.extra-hash-regex=a", "cluster.extra-hash-regex=a k=1", &[]);
        check("", "cluster.rsync-hash-regex=none", &[r"^\.(.+)\.[^.]+$"]);
        check("", "cluster.extra-hash-regex=a cluster.lookup-optimize=off", &[]);
        check("cluster.extra-hash-regex=a", "cluster.extra-hash-regex=a cluster.nufa=on", &["a"]);
        check("cluster.extra-hash-regex=a cluster.switch=on", "cluster.extra-hash-regex=a", &["a"]);
        check("cluster.nufa=on", "cluster.extra-hash-regex=a cluster.nufa=on", &[]);
        check(
            "",
            "cluster.extra-hash-regex=a cluster.lookup-optimize=off cluster.lookup-unhashed=auto",
            &["a"],
        );
    }

    #[test]
    fn clients_ask_one_set_again_only_after_a_rebalance_with_the_present_expression() {
        let (status, bricks) = (DefragStatus::Complete, Vec::new());
        let (id, kind) = (Default::default(), TaskKind::Rebalance);
        let task = Some(Task { id, kind, command: 1, commit_hash: 1, status, bricks, over: false });
        let first = Volume { task: task.clone(), ..volume("cluster.lookup-optimize=off") };
        let mut second = first.clone();
        second.options.set(EXTRA_REGEX, "a");
        let last = volume("cluster.extra-hash-regex=a");
        assert!(rehashed_names(&second, &last).is_empty());
        note_former_expressions(&first, &mut second);
        assert_eq!(rehashed_names(&second, &last), ["a"]);
        assert!(rehashed_names(&volume("cluster.lookup-optimize=off"), &volume("")).is_empty());
    }

    #[test]
    fn expressions_count_until_a_rebalance_also_when_they_are_gone() {
        let mut now = volume("cluster.extra-hash-regex=a");
        for value in ["b", "none"] {
            let mut after = now.clone();
            after.options.set(LOOKUP_OPTIMIZE, "off");
            after.options.set(EXTRA_REGEX, value);
            note_former_expressions(&now, &mut after);
            now = after;
        }
        let mut last = now.clone();
        last.options.set(LOOKUP_OPTIMIZE, "on");
        assert_eq!(rehashed_names(&now, &last), ["a", "b"]);
        note_former_expressions(&now, &mut last);
        assert!(last.former_expressions.is_empty());
    }

    #[test]
    fn a_reset_leaves_what_files_need_and_nothing_else() {
        let check = |options: &str, is_kept: bool| {
            let mut volume = volume(options);
            let keys =
                Vec::from_iter(options.split(' ').filter_map(|it| Some(it.split_once('=')?.0)));
            assert!(
                keys.iter().all(|key| is_needed_by_files(&volume, key) == is_kept),
                "{options}"
            );
            volume.status = Status::Created;
            assert!(!keys.iter().any(|key| is_needed_by_files(&volume, key)), "{options}");
        };
        check("features.ctime=off features.shard=off cluster.dht-xattr-name=trusted.x", true);
        check("features.worm-file-level=on features.retention-mode=enterprise", true);
        check("cluster.extra-hash-regex=a cluster.lookup-optimize=off", true);
        check("cluster.extra-hash-regex=a cluster.nufa=on", true);
        check("cluster.nufa=on", false);
        check("changelog.changelog=on changelog.capture-del-path=on storage.build-pgfid=on", true);
        check(
            "features.ctime=on cluster.lookup-optimize=off features.retention-mode=enterprise",
            false,
        );
        check("features.cloudsync=on features.s3plugin-keyid=k network.compression=on", true);
        check("features.cloudsync=off features.s3plugin-keyid=k network.compression=off", false);
        check("changelog.changelog=on storage.build-pgfid=on", false);
    }
}
