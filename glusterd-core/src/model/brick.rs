//! A brick: one directory of one node that belongs to one volume.

use super::names::{NodeId, strip_dash_path};
use super::snapshot_origin::BrickMount;
use serde::{Deserialize, Serialize};

/// The gfid of every volume's root.
pub const ROOT_GFID: uuid::Uuid = uuid::Uuid::from_u128(1);

/// Where the file systems of snapshots are mounted, in a folder for each brick; compiled into stock as well.
pub const SNAPSHOT_MOUNTS: &str = "/run/gluster/snaps";
/// Where the top of a btrfs is mounted for a moment, to make or remove a snapshot.
pub const BTRFS_MOUNTS: &str = "/run/gluster/btrfs";

/// The rest of a path that is written as one below [`SNAPSHOT_MOUNTS`]. Stock's daemon puts `/var` in front where `/var/run` is no link.
pub fn below_snapshot_mounts(path: &str) -> Option<&str> {
    path.strip_prefix("/var").unwrap_or(path).strip_prefix(SNAPSHOT_MOUNTS)?.strip_prefix('/')
}

/// Whether [`below_snapshot_mounts`] finds a rest.
pub fn is_in_snapshot_mounts(path: &str) -> bool {
    below_snapshot_mounts(path).is_some()
}

/// `HOST:/absolute/path` as the user typed it.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, derive_more::Display)]
#[display("{}:{}", self.host, self.path)]
pub struct BrickSpec {
    pub host: String,
    pub path: String,
}

impl BrickSpec {
    /// Splits at the first `:/`; the path loses doubled and trailing slashes, as stock stores it.
    pub fn parse(text: &str) -> Option<BrickSpec> {
        let (host, path) = text.split_at(text.find(":/")?);
        let parts: Vec<&str> = path[1..].split('/').filter(|part| !part.is_empty()).collect();
        (!host.is_empty())
            .then(|| BrickSpec { host: host.to_owned(), path: format!("/{}", parts.join("/")) })
    }
}

/// Which brick of which node, without the rest: the key of the uniqueness index.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct BrickRef {
    pub node: NodeId,
    pub path: String,
}

/// A brick as the pool knows it. Ports and pids are observed per node and are not here.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Brick {
    pub node: NodeId,
    /// Host name as typed at create: it is what clients connect to.
    pub host: String,
    pub path: String,
    pub real_path: String,
    /// Client translator's name, `VOL-client-N`; kept by replace-brick.
    pub id: String,
    /// Path inside the file system that holds the brick (`mount_dir` of the brick file).
    pub mount_dir: String,
    /// That file system, if the daemon mounts it: the brick came out of a snapshot.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mount: Option<BrickMount>,
    /// `statfs` f_fsid; bricks of one volume with equal ids on a node share a file system.
    pub fsid: u64,
    #[serde(default)]
    pub decommissioned: bool,
    /// 0, or -1 when a snapshot brick could not be taken.
    #[serde(default)]
    pub snap_status: i32,
    /// Grows when the brick is reset or put in another one's place: a node that sees a new number
    /// starts it anew. Part of [`super::Volume::epoch_of`].
    #[serde(default)]
    pub resets: u64,
}

impl Brick {
    /// Of which nothing else is known yet.
    pub fn new(node: NodeId, host: impl Into<String>, path: impl Into<String>) -> Brick {
        let path = path.into();
        Brick {
            node,
            host: host.into(),
            real_path: path.clone(),
            path,
            id: String::new(),
            mount_dir: String::new(),
            mount: None,
            fsid: 0,
            decommissioned: false,
            snap_status: 0,
            resets: 0,
        }
    }

    pub fn spec(&self) -> BrickSpec {
        BrickSpec { host: self.host.clone(), path: self.path.clone() }
    }

    pub fn reference(&self) -> BrickRef {
        BrickRef { node: self.node, path: self.path.clone() }
    }

    /// Where it really lies, as far as that is known.
    pub fn place(&self) -> &str {
        if self.real_path.is_empty() { &self.path } else { &self.real_path }
    }

    /// Where the daemon mounts the file system of the brick, and that file system; `None`: others see to it.
    /// Whatever a record says: it is never a folder that others use.
    pub fn own_mount(&self) -> Option<(&str, &BrickMount)> {
        let mount = self.mount.as_ref().filter(|mount| !mount.is_read_only())?;
        let folder = self.path.strip_suffix(self.mount_dir.trim_end_matches('/'))?;
        let inside = below_snapshot_mounts(folder)?;
        (!inside.is_empty()).then_some((folder, mount))
    }

    /// Whether `other` is this brick, or lies on the file system that the daemon mounts for it. A snapshot of ZFS is only shown there.
    pub fn carries(&self, other: &Brick) -> bool {
        let is_inside = |(folder, _)| !other.is_read_only() && overlaps(folder, other.place());
        self.node == other.node
            && (self.path == other.path || self.own_mount().is_some_and(is_inside))
    }

    /// Whether it is a snapshot that cannot be written.
    pub fn is_read_only(&self) -> bool {
        self.mount.as_ref().is_some_and(BrickMount::is_read_only)
    }

    /// `HOST-PATH-`, the stem of the pid file.
    pub fn host_path(&self) -> String {
        format!("{}-{}", self.host, strip_dash_path(&self.path))
    }
}

/// Whether one of two real paths contains or equals the other.
pub fn overlaps(a: &str, b: &str) -> bool {
    let inside = |inner: &str, outer: &str| {
        let outer = outer.trim_end_matches('/');
        inner
            .trim_end_matches('/')
            .strip_prefix(outer)
            .is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    };
    inside(a, b) || inside(b, a)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn specs() {
        let check = |text: &str, want: Option<&str>| {
            assert_eq!(BrickSpec::parse(text).map(|b| b.to_string()).as_deref(), want, "{text}")
        };
        check("h:/a/b", Some("h:/a/b"));
        check("h:/a//b/", Some("h:/a/b"));
        check("h:/", Some("h:/"));
        check("fe80::1:/a", Some("fe80::1:/a"));
        check("h:a", None);
        check(":/a", None);
    }

    #[test]
    fn only_folders_of_snapshots_are_mounted() {
        let mount = BrickMount {
            driver: "btrfs".into(),
            device: "UUID=1".into(),
            fs_name: "btrfs".into(),
            options: "subvol=/ab_0".into(),
            origin: String::new(),
        };
        let check = |path: &str, mount_dir: &str, want: Option<&str>| {
            let node = NodeId(uuid::Uuid::nil());
            let (mount, mount_dir) = (Some(mount.clone()), mount_dir.to_owned());
            let brick = Brick { mount, mount_dir, ..Brick::new(node, "h", path) };
            assert_eq!(brick.own_mount().map(|(folder, _)| folder), want, "{path}");
        };
        let folder = "/run/gluster/snaps/ab/brick1";
        check("/run/gluster/snaps/ab/brick1/b", "/b", Some(folder));
        check(folder, "/", Some(folder));
        check("/var/run/gluster/snaps/ab/brick1/b", "/b", Some(&format!("/var{folder}")));
        // As a brick was recorded that had been made in memory.
        check("/run/gluster/snaps/ab/brick1/b", "/gluster/snaps/ab/brick1/b", None);
        check("/run/gluster/snaps/ab", "/ab", None);
        check("/srv/b", "/b", None);
    }

    #[test]
    fn overlapping_paths() {
        let check = |a, b, want| assert_eq!(overlaps(a, b), want, "{a} {b}");
        check("/a/b", "/a/b", true);
        check("/a/b", "/a/b/c", true);
        check("/a", "/a/b/c", true);
        check("/a/b", "/a/bc", false);
        check("/a/b/", "/a/b", true);
        check("/", "/a", true);
    }
}
