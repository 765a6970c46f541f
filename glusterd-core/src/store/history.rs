//! Who has changed what: a record beside each change that a command makes, written with it or not at all.
//!
//! The newest thousand or so are kept (`tasks/trim.rs`). They belong to the service, not to the pool's
//! configuration: copies and backups leave them out.

use super::edit::Edit;
use super::keys::{HISTORY, Pool};
use super::view::View;
use crate::model::{Global, OptionList, ReplicationSession, SweepChange, Volume};
use coord_api::{Coordinator, CoordinatorExt, Entry, Key, Limits, Prefix, ReadOpts, Txn};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use utoipa::ToSchema;
use uuid::Uuid;

/// Of one entry; a longer one keeps its head alone.
const ENTRY_BYTES_MAX: usize = 32 << 10;
/// Of the deletions of volumes that the head of a longer one keeps.
const DELETIONS_MAX: usize = 64;
/// Room that a change needs beside the history: its receipt.
pub(super) const RESERVED_OPS: usize = 4;
const RESERVED_BYTES: usize = 4 << 10;
/// As the `gluster` command calls every volume at once.
pub const ALL: &str = "all";
/// Entries read at a time.
const PAGE: usize = 200;
/// For all entries, which are slow to come over a narrow link. It ends before the minute for which `glusterd undo` waits.
const READ_TIMEOUT: Duration = Duration::from_secs(45);

/// Who asked for a change, and how.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct ChangeAuthor {
    /// The owner of a token, or the user of this machine.
    pub name: String,
    /// Where the request came from; empty for this machine.
    pub address: String,
    /// In the words of the `gluster` command.
    pub command: String,
    /// Whether anybody who reaches the daemon's port may have asked.
    pub is_anybody: bool,
}

/// Programs read it as JSON: fields are added, never renamed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct HistoryEntry {
    /// Of the change, as the coordination service counts. Not written: it is known afterwards.
    pub revision: u64,
    /// Seconds since 1970, by the clock of the node.
    pub at: u64,
    /// The node that was asked.
    pub node: String,
    #[serde(flatten)]
    pub author: ChangeAuthor,
    pub differences: Vec<Difference>,
    /// There were more differences than there is room for.
    pub is_cut: bool,
    /// The ids of the volumes that it has changed or created, by their names. Former builds have not noted them.
    pub volume_ids: BTreeMap<String, String>,
}

/// One thing that has another value after the change. Without `before` there was none, without `after`
/// there is none any more.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct Difference {
    /// Empty: it is the pool's. [`ALL`]: every volume has the new value, whatever it had before.
    pub volume: String,
    /// `volume`, `status`, `bricks`, `task`, `replication`, `peer`, `op-version`, or the name of an option.
    pub what: String,
    pub before: Option<String>,
    pub after: Option<String>,
}

impl Difference {
    pub fn is_of_option(&self) -> bool {
        let others =
            ["volume", "status", "bricks", "task", "replication", "peer", "snapshot", "op-version"];
        !others.contains(&self.what.as_str())
    }

    /// Whether it says that a volume was deleted.
    pub fn is_deletion(&self) -> bool {
        self.what == "volume" && self.after.is_none()
    }

    fn new(volume: &str, what: &str, before: Option<String>, after: Option<String>) -> Difference {
        Difference { volume: volume.to_owned(), what: what.to_owned(), before, after }
    }
}

impl HistoryEntry {
    /// What `edits` change in what `view` shows.
    pub fn of(view: &View, edits: &[Edit], author: &ChangeAuthor, at: u64) -> HistoryEntry {
        let volume_id = |edit: &Edit| match edit {
            Edit::PutVolume(it) | Edit::TakeVolume(it, _) => {
                Some((it.name.to_string(), it.id.to_string()))
            }
            _ => None,
        };
        HistoryEntry {
            revision: 0,
            at,
            node: view.own_name().to_owned(),
            author: author.clone(),
            differences: edits.iter().flat_map(|edit| differences(view, edit)).collect(),
            is_cut: false,
            volume_ids: edits.iter().filter_map(volume_id).collect(),
        }
    }

    fn to_bytes(&self) -> Vec<u8> {
        let bytes = serde_json::to_vec(self).expect("texts and numbers");
        if bytes.len() <= ENTRY_BYTES_MAX {
            return bytes;
        }
        let mut command = self.author.command.clone();
        command.truncate(command.floor_char_boundary(ENTRY_BYTES_MAX / 8));
        let author = ChangeAuthor { command, ..self.author.clone() };
        // That a volume was deleted has to stay known, or an earlier change of it could be undone in its namesake.
        let deletions = self.differences.iter().filter(|it| it.is_deletion()).take(DELETIONS_MAX);
        let differences =
            deletions.map(|it| whole(&it.volume, Some(String::new()), None)).collect();
        let volume_ids = BTreeMap::new();
        let head = HistoryEntry { author, differences, is_cut: true, volume_ids, ..self.clone() };
        serde_json::to_vec(&head).expect("texts and numbers")
    }

    fn read(entry: &Entry) -> Option<HistoryEntry> {
        let read = serde_json::from_slice::<HistoryEntry>(&entry.value).ok()?;
        Some(HistoryEntry { revision: entry.created.0, ..read })
    }
}

/// The change with its entry, if there is room: a change is never refused for its history.
pub fn noted(txn: Txn, pool: Pool, entry: &HistoryEntry, limits: &Limits) -> Txn {
    let (value, key) = (entry.to_bytes(), pool.history(entry.at, Uuid::new_v4()));
    let bytes = txn.bytes() + key.name().len() + value.len() + RESERVED_BYTES;
    if txn.ops.len() + 1 + RESERVED_OPS > limits.txn_ops || bytes > limits.txn_bytes {
        tracing::info!(entry.author.command, "a change has no room for its entry in the history");
        return txn;
    }
    txn.put(&key, value)
}

/// All entries, the oldest first.
///
/// # Errors
/// They cannot be read.
pub async fn history(
    coordinator: &Arc<dyn Coordinator>,
    pool: Pool,
) -> coord_api::Result<Vec<HistoryEntry>> {
    let found = entries(coordinator, pool).await?;
    let mut read: Vec<HistoryEntry> = found.iter().filter_map(HistoryEntry::read).collect();
    read.sort_by_key(|entry| entry.revision);
    Ok(read)
}

/// The records themselves, by the time that they name.
///
/// # Errors
/// They cannot be read.
pub async fn entries(
    coordinator: &Arc<dyn Coordinator>,
    pool: Pool,
) -> coord_api::Result<Vec<Entry>> {
    let prefix = Prefix::new(&HISTORY, &format!("{}.", pool.0))?;
    let (mut found, mut after): (Vec<Entry>, Option<Key>) = (Vec::new(), None);
    let deadline = Instant::now() + READ_TIMEOUT;
    // A service that is away is found out in the usual time.
    coordinator.barrier(None).await?;
    loop {
        let opts = ReadOpts::default().within(deadline.saturating_duration_since(Instant::now()));
        let (page, more) = coordinator.list_page(&prefix, after.as_ref(), PAGE, opts).await?;
        found.extend(page.entries);
        after = found.last().map(|entry| entry.key.clone());
        if !more {
            return Ok(found);
        }
    }
}

fn differences(view: &View, edit: &Edit) -> Vec<Difference> {
    let pool = |what, before, after| vec![Difference::new("", what, before, after)];
    let host = |node| view.peers.get(node).and_then(|peer| peer.hostnames.first()).cloned();
    match edit {
        Edit::PutVolume(after) | Edit::TakeVolume(after, _) => {
            match view.volumes.get(&after.name).filter(|before| before.id == after.id) {
                Some(before) => of_volume(before, after),
                None => vec![whole(after.name.as_str(), None, Some(described(after)))],
            }
        }
        Edit::DeleteVolume(name) | Edit::ForgetVolume(name) => {
            let before = view.volumes.get(name);
            let none = OptionList::default();
            let options = of_options(name.as_str(), before.map_or(&none, |it| &it.options), &none);
            [vec![whole(name.as_str(), before.map(|it| described(it)), None)], options].concat()
        }
        Edit::PutGlobal(after) | Edit::TakeGlobal(after, _) => of_pool(&view.global, after),
        Edit::PutPeer(peer) => {
            let (before, after) = (host(&peer.id), peer.hostnames.first().cloned());
            if before == after { Vec::new() } else { pool("peer", before, after) }
        }
        Edit::DeletePeer(node) => pool("peer", host(node), None),
        Edit::PutSnapshot(after) | Edit::TakeSnapshot(after)
            if !view.snapshots.contains_key(&after.name) =>
        {
            pool("snapshot", None, Some(after.name.to_string()))
        }
        Edit::DeleteSnapshot(name) | Edit::ForgetSnapshot(name) => {
            pool("snapshot", Some(name.to_string()), None)
        }
        Edit::PutSnapshot(_)
        | Edit::TakeSnapshot(_)
        | Edit::RefuseSnapshot(_)
        | Edit::NoteDeleted(..)
        | Edit::PutUnowned(_)
        | Edit::DeleteUnowned(_)
        | Edit::OwnBricks(_)
        | Edit::PutGeneration(_)
        | Edit::PutProgress(_)
        | Edit::DeleteProgress { .. }
        | Edit::Adopt(_)
        | Edit::Release { .. } => Vec::new(),
    }
}

fn whole(volume: &str, before: Option<String>, after: Option<String>) -> Difference {
    Difference::new(volume, "volume", before, after)
}

fn described(volume: &Volume) -> String {
    format!("{} of {} bricks: {}", volume.status.text(), volume.bricks.len(), bricks(volume))
}

fn bricks(volume: &Volume) -> String {
    let names: Vec<String> = volume.bricks.iter().map(|brick| brick.spec().to_string()).collect();
    names.join(" ")
}

fn of_volume(before: &Volume, after: &Volume) -> Vec<Difference> {
    let task = |volume: &Volume| {
        volume.task.as_ref().map(|task| format!("{:?} {:?}", task.kind, task.status))
    };
    let status = |volume: &Volume| Some(volume.status.text().to_owned());
    let sessions = |volume: &Volume| {
        let shown = |one: &ReplicationSession| format!("{} {}", one.secondary, one.state.text());
        let all: Vec<String> = volume.sessions.iter().map(shown).collect();
        (!all.is_empty()).then(|| all.join(", "))
    };
    let fixed = [
        ("replication", sessions(before), sessions(after)),
        ("status", status(before), status(after)),
        ("bricks", Some(bricks(before)), Some(bricks(after))),
        ("task", task(before), task(after)),
    ];
    let fixed = fixed.into_iter().filter(|(_, before, after)| before != after);
    let name = after.name.as_str();
    let fixed = fixed.map(|(what, before, after)| Difference::new(name, what, before, after));
    fixed.chain(of_options(name, &before.options, &after.options)).collect()
}

fn of_pool(before: &Global, after: &Global) -> Vec<Difference> {
    let mut found = of_options("", &before.options, &after.options);
    if before.op_version != after.op_version {
        let (before, after) = (before.op_version.to_string(), after.op_version.to_string());
        found.push(Difference::new("", "op-version", Some(before), Some(after)));
    }
    // Of every volume at once; what each of them had before is not looked at.
    let sweeps = after.sweeps.iter().filter(|sweep| sweep.number > before.swept);
    for sweep in sweeps {
        let SweepChange::Set(pairs) = &sweep.change else { continue };
        for (key, value) in pairs {
            found.push(Difference::new(ALL, key, None, Some(value.clone())));
        }
    }
    found
}

fn of_options(volume: &str, before: &OptionList, after: &OptionList) -> Vec<Difference> {
    let keys: BTreeSet<&str> = before.iter().chain(after.iter()).map(|(key, _)| key).collect();
    let value = |options: &OptionList, key| options.value(key).map(str::to_owned);
    let differs = keys.into_iter().filter(|key| before.value(key) != after.value(key));
    differs.map(|key| Difference::new(volume, key, value(before, key), value(after, key))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{Status, VolumeName};
    use crate::supervise::sample::{view, volume, with_other};

    #[test]
    fn a_deletion_stays_in_an_entry_that_is_too_long() {
        let mut v = volume("v", &["/a"]);
        v.options.set("user.long", "x".repeat(ENTRY_BYTES_MAX));
        let deletion = [Edit::DeleteVolume(v.name.clone())];
        let bytes = HistoryEntry::of(&view(vec![v]), &deletion, &Default::default(), 0).to_bytes();
        let read: HistoryEntry = serde_json::from_slice(&bytes).unwrap();
        assert!(read.is_cut && read.differences[0].is_deletion(), "{read:?}");
    }

    fn check(edits: &[Edit], want: &[(&str, &str, Option<&str>, Option<&str>)]) {
        let mut v = volume("v", &["/a", "/b"]);
        v.options.set("k", "1");
        let view = with_other(view(vec![v]));
        let entry = HistoryEntry::of(&view, edits, &ChangeAuthor::default(), 7);
        let shown: Vec<_> = entry
            .differences
            .iter()
            .map(|d| (&*d.volume, &*d.what, d.before.as_deref(), d.after.as_deref()))
            .collect();
        assert_eq!(shown, want);
    }

    fn changed(change: impl FnOnce(&mut Volume)) -> [Edit; 1] {
        let mut after = volume("v", &["/a", "/b"]);
        after.options.set("k", "1");
        change(&mut after);
        [Edit::PutVolume(Box::new(after))]
    }

    #[test]
    fn what_differs_is_told_with_both_values() {
        check(&changed(|_| {}), &[]);
        check(&changed(|v| v.version += 1), &[]);
        check(&changed(|v| v.options.set("k", "2")), &[("v", "k", Some("1"), Some("2"))]);
        let unset = changed(|v| assert!(v.options.remove("k")));
        check(&unset, &[("v", "k", Some("1"), None)]);
        check(&changed(|v| v.options.set("l", "x")), &[("v", "l", None, Some("x"))]);
        let stopped = ("v", "status", Some("Started"), Some("Stopped"));
        check(&changed(|v| v.status = Status::Stopped), &[stopped]);
        let name = VolumeName::parse("v").unwrap();
        let was = "Started of 2 bricks: h:/a h:/b";
        check(
            &[Edit::DeleteVolume(name)],
            &[("v", "volume", Some(was), None), ("v", "k", Some("1"), None)],
        );
        let new = Edit::PutVolume(Box::new(volume("w", &["/c"])));
        check(&[new], &[("w", "volume", None, Some("Started of 1 bricks: h:/c"))]);
        check(
            &[Edit::DeletePeer(crate::supervise::sample::OTHER)],
            &[("", "peer", Some("other"), None)],
        );
        let mut global = Global::default();
        global.sweep(SweepChange::Set(vec![("k".into(), "3".into())]));
        global.options.set("o", "p");
        check(
            &[Edit::PutGlobal(global)],
            &[("", "o", None, Some("p")), ("all", "k", None, Some("3"))],
        );
    }

    #[test]
    fn a_change_is_never_refused_for_its_history() {
        let (pool, limits) = (Pool(Uuid::nil()), Limits::CONTRACT);
        let long = Difference { what: "x".repeat(ENTRY_BYTES_MAX), ..Difference::default() };
        let author =
            ChangeAuthor { command: "é".repeat(ENTRY_BYTES_MAX), ..ChangeAuthor::default() };
        let entry = HistoryEntry { author, differences: vec![long], ..HistoryEntry::default() };
        let txn = noted(Txn::new(), pool, &entry, &limits);
        assert_eq!(txn.ops.len(), 1);
        assert!(txn.bytes() < ENTRY_BYTES_MAX);
        let large = Txn::new().put(&pool.global(), vec![0; limits.txn_bytes - 100]);
        assert_eq!(noted(large, pool, &entry, &limits).ops.len(), 1);
    }
}
