//! Every key string of the daemon, in one place.
//!
//! Names are flat and at most 200 bytes; a name built from a user's text is hashed when it is
//! long, and the record carries the text itself. `.` separates because stores never escape it.

use crate::model::{NodeId, SnapshotName, UnownedBricks, VolumeName};
use coord_api::{Key, Prefix, SessionId, Space};
use serde::{Deserialize, Serialize};
use std::sync::LazyLock;
use uuid::Uuid;
use xxhash_rust::xxh64::xxh64;

/// Persistent records of all pools on one ensemble.
pub static CONFIG: LazyLock<Space> = LazyLock::new(|| space("config"));
/// Session-bound announcements of running daemons.
pub static ALIVE: LazyLock<Space> = LazyLock::new(|| space("alive"));
/// What became of each node's last changes.
pub static RECEIPTS: LazyLock<Space> = LazyLock::new(|| space("receipts"));
/// Which pool each node belongs to.
pub static MEMBERS: LazyLock<Space> = LazyLock::new(|| space("members"));
/// Session-bound: every daemon that runs on the ensemble, whatever its pool.
pub static REGISTRY: LazyLock<Space> = LazyLock::new(|| space("registry"));
/// Session-bound: requests to nodes, by the session of the sender.
pub static REQUESTS: LazyLock<Space> = LazyLock::new(|| space("questions"));
/// Session-bound: responses, by the session of whoever responds.
pub static RESPONSES: LazyLock<Space> = LazyLock::new(|| space("answers"));
/// Session-bound: commands that change bricks, or wait to.
pub static BRICK_LOCKS: LazyLock<Space> = LazyLock::new(|| space("locks"));

/// Session-bound: what nodes see of themselves.
pub static REPORTS: LazyLock<Space> = LazyLock::new(|| space("reports"));
/// How each pool is, as its elected node has judged. The name is the pool's uuid.
pub static HEALTH: LazyLock<Space> = LazyLock::new(|| space("health"));

/// What commands have changed, in every pool.
pub static HISTORY: LazyLock<Space> = LazyLock::new(|| space("history"));

/// Longest user text that goes into a name as it stands: three bytes each when escaped, beside a
/// pool's uuid.
const PLAIN_BYTES_MAX: usize = 60;

fn space(name: &str) -> Space {
    Space::new(name).expect("a literal of [a-z]")
}

fn key(space: &Space, name: &str) -> Key {
    Key::new(space, name).expect("uuids, letters and dots within the length limit")
}

/// The record that says which pool a node belongs to. It names no other key.
pub fn member(node: NodeId) -> Key {
    key(&MEMBERS, &node.to_string())
}

/// The counters that a node has written to its bricks. No pool's uuid begins the name, so no node watches it.
pub fn rollback_counters(node: NodeId) -> Key {
    key(&HEALTH, &format!("rollback-counters.{node}"))
}

pub fn member_prefix(node: NodeId) -> Prefix {
    Prefix::new(&MEMBERS, &node.to_string()).expect("a uuid")
}

/// What is addressed to a node, or to all of a pool, in [`REQUESTS`] or [`RESPONSES`].
pub fn messages_to(space: &Space, addressee: Uuid) -> Prefix {
    Prefix::new(space, &format!("{addressee}.")).expect("a uuid and a dot")
}

/// One chunk of a message, before the session's suffix: addressee, message, chunk, chunks.
pub fn chunk(addressee: Uuid, message: Uuid, chunk: usize, chunks: usize) -> String {
    format!("{addressee}.{message}.{chunk}.{chunks}")
}

/// Message, chunk and number of chunks of a name that [`chunk`] made.
pub fn read_chunk(stem: &str) -> Option<(Uuid, usize, usize)> {
    let mut parts = stem.split('.').skip(1);
    let message = Uuid::try_parse(parts.next()?).ok()?;
    let (at, of) = (parts.next()?.parse().ok()?, parts.next()?.parse().ok()?);
    (at < of).then_some((message, at, of))
}

/// The node of a name that [`Pool::alive_name`] made.
pub fn node_of(key: &Key) -> Option<NodeId> {
    NodeId::parse(key.name().split_once('.')?.1.split('@').next()?)
}

/// The names of one pool.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pool(pub Uuid);

/// What a key of [`CONFIG`] holds, told from its name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RecordKind {
    Volume,
    Peer,
    Global,
    Bricks,
    Progress,
    Snapshot,
    Unowned,
    Other,
}

impl Pool {
    pub fn prefix(self) -> Prefix {
        Prefix::new(&CONFIG, &format!("{}.", self.0)).expect("a uuid and a dot")
    }

    pub fn volumes_prefix(self) -> Prefix {
        Prefix::new(&CONFIG, &format!("{}.volume.", self.0)).expect("a uuid and a word")
    }

    pub fn peers_prefix(self) -> Prefix {
        Prefix::new(&CONFIG, &format!("{}.peer.", self.0)).expect("a uuid and a word")
    }

    pub fn alive_prefix(self) -> Prefix {
        Prefix::new(&ALIVE, &format!("{}.", self.0)).expect("a uuid and a dot")
    }

    pub fn brick_locks(self) -> Prefix {
        Prefix::new(&BRICK_LOCKS, &format!("{}.", self.0)).expect("a uuid and a dot")
    }

    /// One of [`Pool::brick_locks`]; [`node_of`] reads it.
    pub fn brick_lock(self, node: NodeId, session: SessionId, number: u64) -> Key {
        Key::ephemeral(&BRICK_LOCKS, &self.alive_name(node), session, number)
            .expect("two uuids and two numbers")
    }

    pub fn volume(self, name: &VolumeName) -> Key {
        key(&CONFIG, &format!("{}.volume.{}", self.0, bounded(name.as_str())))
    }

    pub fn peer(self, node: NodeId) -> Key {
        key(&CONFIG, &format!("{}.peer.{node}", self.0))
    }

    pub fn global(self) -> Key {
        key(&CONFIG, &format!("{}.global", self.0))
    }

    /// Changed by every change of the set of bricks: whoever checked the bricks of the whole pool
    /// guards its change with this key's version. So does a change of the members or of the op-version. See docs/decisions/0004.
    pub fn bricks(self) -> Key {
        key(&CONFIG, &format!("{}.bricks", self.0))
    }

    /// Which of the pool's configurations this one is. No record of the pool's own: it stays behind
    /// when the others are copied.
    pub fn generation(self) -> Key {
        key(&CONFIG, &format!("{}.generation", self.0))
    }

    /// Written by every change: who reads it knows which view has taken in all that was finished.
    pub fn changed(self) -> Key {
        key(&CONFIG, &format!("{}.changed", self.0))
    }

    /// Written by the changes that `node` makes in a service with steady revisions, unless they have no room for it. It stays behind like the generation.
    pub fn changed_by(self, node: NodeId) -> Key {
        key(&CONFIG, &format!("{}.changed-by.{node}", self.0))
    }

    /// The node of a key that [`Pool::changed_by`] made.
    pub fn writer_of(self, key: &Key) -> Option<NodeId> {
        NodeId::parse(key.name().strip_prefix(&format!("{}.changed-by.", self.0))?)
    }

    /// The state of a volume's files that was taken over last, from another daemon or by hand.
    pub fn taken(self, name: &VolumeName) -> Key {
        key(&CONFIG, &format!("{}.taken.{}", self.0, bounded(name.as_str())))
    }

    /// Whether the key is one of [`Pool::taken`].
    pub fn is_taken(self, key: &Key) -> bool {
        key.name().starts_with(&format!("{}.taken.", self.0))
    }

    /// [`Pool::taken`] of the pool's options.
    pub fn taken_options(self) -> Key {
        key(&CONFIG, &format!("{}.taken-options", self.0))
    }

    /// How a task ended on a node; written by that node, and removed by it when the task is of no
    /// volume any more.
    pub fn progress(self, task: Uuid, node: NodeId) -> Key {
        key(&CONFIG, &format!("{}.progress.{task}.{node}", self.0))
    }

    /// An entry of the history; the names are in order of time as far as the nodes' clocks agree.
    pub fn history(self, at: u64, id: Uuid) -> Key {
        key(&HISTORY, &format!("{}.{at:012}.{}", self.0, id.simple()))
    }

    pub fn snapshot(self, name: &SnapshotName) -> Key {
        key(&CONFIG, &format!("{}.snapshot.{}", self.0, bounded(name.as_str())))
    }

    /// While a command makes them the name is another one: what has been given up cannot become a volume's.
    pub fn unowned(self, bricks: &UnownedBricks) -> Key {
        match bricks.maker {
            Some(_) => self.made(bricks.id),
            None => key(&CONFIG, &format!("{}.unowned.{}.left", self.0, bricks.id)),
        }
    }

    /// Brick snapshots that a command is making.
    pub fn made(self, id: Uuid) -> Key {
        key(&CONFIG, &format!("{}.unowned.{id}.made", self.0))
    }

    /// Name of this node's announcement, before the session's suffix.
    pub fn alive_name(self, node: NodeId) -> String {
        format!("{}.{node}", self.0)
    }

    pub fn holds(self, key: &Key) -> RecordKind {
        let pool = self.0.to_string();
        let Some(rest) = key.name().strip_prefix(&pool).and_then(|r| r.strip_prefix('.')) else {
            return RecordKind::Other;
        };
        match rest.split_once('.').map_or(rest, |(first, _)| first) {
            "volume" => RecordKind::Volume,
            "peer" => RecordKind::Peer,
            "global" => RecordKind::Global,
            "bricks" => RecordKind::Bricks,
            "progress" => RecordKind::Progress,
            "snapshot" => RecordKind::Snapshot,
            "unowned" => RecordKind::Unowned,
            _ => RecordKind::Other,
        }
    }
}

/// `~` cannot start a volume name, so a hashed name meets no plain one.
fn bounded(text: &str) -> String {
    if text.len() <= PLAIN_BYTES_MAX {
        return text.to_owned();
    }
    let (a, b) = (xxh64(text.as_bytes(), 0), xxh64(text.as_bytes(), 1));
    format!("~{a:016x}{b:016x}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_longest_names_fit() {
        let pool = Pool(Uuid::max());
        for text in ["a".repeat(255), "_".repeat(255), "-".repeat(60).replacen('-', "x", 1)] {
            let name = VolumeName::parse(&text).unwrap();
            assert_eq!(pool.holds(&pool.volume(&name)), RecordKind::Volume);
        }
        assert_eq!(pool.holds(&pool.peer(NodeId(Uuid::max()))), RecordKind::Peer);
        assert_eq!(pool.holds(&pool.global()), RecordKind::Global);
        assert_eq!(
            pool.holds(&pool.progress(Uuid::max(), NodeId(Uuid::max()))),
            RecordKind::Progress
        );
        assert_eq!(pool.holds(&pool.bricks()), RecordKind::Bricks);
        assert_eq!(Pool(Uuid::nil()).holds(&pool.global()), RecordKind::Other);
    }

    #[test]
    fn a_chunk_is_found_by_its_name() {
        let (node, message) = (NodeId(Uuid::max()), Uuid::max());
        assert_eq!(read_chunk(&chunk(node.0, message, 63, 64)), Some((message, 63, 64)));
        for wrong in ["", "a.b.0.1", "x.ffffffff-ffff-ffff-ffff-ffffffffffff.1.1"] {
            assert_eq!(read_chunk(wrong), None, "{wrong}");
        }
        let session = coord_api::SessionId(u64::MAX);
        assert!(Key::ephemeral(&RESPONSES, &chunk(node.0, message, 63, 64), session, 0).is_ok());
    }
}
