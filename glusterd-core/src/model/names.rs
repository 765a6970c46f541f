//! Names and identities.
//!
//! Facts: cli/src/cli-cmd-parser.c:519-545, xlators/mgmt/glusterd/src/glusterd.h:509,732 (v10.3).

use derive_more::{Debug, Display};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use uuid::Uuid;

/// The volume that carries state of the whole pool. Only clients with its login may mount it, its bricks lie inside the working
/// directory, and they share no process with bricks of other volumes.
pub const SHARED_STORAGE: &str = "gluster_shared_storage";

/// Letters, digits, `_` and `-`, not starting with `-`; 1 to 255 bytes.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize, Display)]
#[serde(try_from = "String", into = "String")]
pub struct VolumeName(Arc<str>);

impl VolumeName {
    pub fn parse(text: &str) -> Option<VolumeName> {
        let legal = |b: u8| b.is_ascii_alphanumeric() || b == b'_' || b == b'-';
        let ok =
            (1..=255).contains(&text.len()) && !text.starts_with('-') && text.bytes().all(legal);
        ok.then(|| VolumeName(text.into()))
    }

    /// For a new volume: not a word that commands or volfiles would take for something else.
    pub fn parse_new(text: &str) -> Option<VolumeName> {
        const OF_COMMANDS: &str = "all force help description auto-delete activate-on-create snap-max-hard-limit snap-max-soft-limit";
        const OF_VOLFILES: &str = "volume end-volume type option subvolumes volume_not_in_ring";
        let mut reserved = OF_COMMANDS.split(' ').chain(OF_VOLFILES.split(' '));
        VolumeName::parse(text).filter(|_| reserved.all(|word| word != text))
    }
}

/// Letters, digits, `_`, `-` and, for the time of its making, `.`; 1 to 255 bytes, as a folder has the same
/// name.
///
/// Source: cli/src/cli-cmd-parser.c:4290-4330, glusterd-snapshot.c:3950 (v10.3).
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize, Display)]
#[serde(try_from = "String", into = "String")]
pub struct SnapshotName(Arc<str>);

impl SnapshotName {
    pub fn parse(text: &str) -> Option<SnapshotName> {
        let legal = |b: u8| b.is_ascii_alphanumeric() || matches!(b, b'_' | b'-' | b'.');
        let ok =
            (1..=255).contains(&text.len()) && !text.starts_with('.') && text.bytes().all(legal);
        ok.then(|| SnapshotName(text.into()))
    }
}

macro_rules! name_text {
    ($($name:ident),*) => {$(
        impl $name {
            pub fn as_str(&self) -> &str {
                &self.0
            }
        }
        impl std::borrow::Borrow<str> for $name {
            fn borrow(&self) -> &str {
                &self.0
            }
        }
        impl From<$name> for String {
            fn from(name: $name) -> String {
                name.as_str().to_owned()
            }
        }
        impl TryFrom<String> for $name {
            type Error = &'static str;
            fn try_from(text: String) -> Result<$name, &'static str> {
                $name::parse(&text).ok_or(concat!("no legal ", stringify!($name)))
            }
        }
    )*};
}
name_text!(VolumeName, SnapshotName);

/// A node for life: what `UUID=` in glusterd.info says.
#[derive(
    Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize, Debug, Display,
)]
#[debug("NodeId({_0})")]
pub struct NodeId(pub Uuid);

/// A volume for life, also as 16 raw bytes in `trusted.glusterfs.volume-id` of its brick roots.
#[derive(
    Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize, Debug, Display,
)]
#[debug("VolumeId({_0})")]
pub struct VolumeId(pub Uuid);

macro_rules! uuid_text {
    ($($name:ident),*) => {$(
        impl $name {
            pub fn fresh() -> $name {
                $name(Uuid::new_v4())
            }
            pub fn parse(text: &str) -> Option<$name> {
                Uuid::try_parse(text).ok().map($name)
            }
        }
    )*};
}
uuid_text!(NodeId, VolumeId);

/// `/a/b` as `-a-b`: the form in `bricks/HOST:-a-b` and `brick-N=`.
pub fn dash_path(path: &str) -> String {
    path.replace('/', "-")
}

/// `/a/b` as `a-b`: the form in volfile, pid file and log names.
pub fn strip_dash_path(path: &str) -> String {
    dash_path(path.strip_prefix('/').unwrap_or(path))
}

/// For a part of a file's name, which has 255 bytes at most: `name` itself if it has up to `bytes_max`, else 16 digits of its hash.
pub fn hashed_if_long(name: &str, bytes_max: usize) -> String {
    match name.len() <= bytes_max {
        true => name.to_owned(),
        false => format!("{:016x}", xxhash_rust::xxh64::xxh64(name.as_bytes(), 0)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn volume_names() {
        let check =
            |text: &str, ok: bool| assert_eq!(VolumeName::parse(text).is_some(), ok, "{text:?}");
        check("v0", true);
        check("a-b_C9", true);
        check("", false);
        check("-a", false);
        check("a/b", false);
        check("a.b", false);
        check(&"x".repeat(255), true);
        check(&"x".repeat(256), false);
    }

    #[test]
    fn snapshot_names() {
        let check = |text: &str, is_legal| {
            assert_eq!(SnapshotName::parse(text).is_some(), is_legal, "{text}")
        };
        check("s1_GMT-2026.12.23-12.34.56", true);
        check(&"s".repeat(255), true);
        check(&"s".repeat(256), false);
        check("-s", true);
        for text in ["", "..", ".s", "a/b", "a b", "s\n"] {
            check(text, false);
        }
    }

    #[test]
    fn path_forms() {
        assert_eq!(strip_dash_path("/d/b0"), "d-b0");
        assert_eq!(strip_dash_path("/d/b0/"), "d-b0-");
        assert_eq!(dash_path("/d/b0"), "-d-b0");
    }
}
