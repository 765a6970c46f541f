//! Where things lie on a node: the names of pid files, sockets, logs and volfiles.
//!
//! Names only; nothing here looks at the disk. Facts: processes of 10.3 as observed, and
//! xlators/mgmt/glusterd/src/glusterd.h:600-740, glusterd-utils.c:1964, glusterd-conn-mgmt.c:131
//! (v10.3).

use crate::model::{
    Brick, NodeId, SNAPSHOT_MOUNTS, SecondaryVolume, SnapshotOf, Volume, VolumeName, ZFS_SNAPSHOTS,
    below_snapshot_mounts, hashed_if_long, strip_dash_path,
};
use xxhash_rust::xxh64::xxh64;

/// Compiled into stock's programs: neither follows the daemon's options.
const SOCKET_DIR: &str = "/var/run/gluster";
/// The files of the built-in store, below the working directory.
pub const STORE_FOLDER: &str = "coordination/local";
/// Below the working directory: where GlusterFS's hook script makes the bricks of the shared storage.
pub const SHARED_STORAGE_BRICK: &str = "ss_brick";
/// The default working directory, also the one that no brick may lie in.
pub const WORK_DEFAULT: &str = "/var/lib/glusterd";
pub const RUN_DEFAULT: &str = "/var/run/gluster";
pub const LOG_DEFAULT: &str = "/var/log/glusterfs";

/// The three roots: `working-directory`, `run-directory`, `logging-directory`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Dirs {
    pub work: String,
    pub run: String,
    pub log: String,
}

impl Default for Dirs {
    fn default() -> Dirs {
        Dirs { work: WORK_DEFAULT.into(), run: RUN_DEFAULT.into(), log: LOG_DEFAULT.into() }
    }
}

impl Dirs {
    /// The variables that stock's daemon gives to the programs which it starts.
    pub(super) fn environment(&self) -> Vec<(String, String)> {
        let env = [
            ("GLUSTERD_WORKDIR", self.work.as_str()),
            ("DEFAULT_VAR_RUN_DIRECTORY", self.run.as_str()),
            ("_GLUSTERD_CALLED_", "1"),
        ];
        env.map(|(key, value)| (key.to_owned(), value.to_owned())).to_vec()
    }

    /// `WORK/vols/VOL`.
    pub fn volume(&self, volume: &VolumeName) -> String {
        format!("{}/vols/{volume}", self.work)
    }

    /// `RUN/vols/VOL`: pid files of the volume's bricks and daemons.
    pub fn volume_run(&self, volume: &VolumeName) -> String {
        format!("{}/vols/{volume}", self.run)
    }

    /// For the mounts of quota and their pid files.
    pub fn temporary(&self) -> String {
        format!("{}/tmp", self.run)
    }

    /// The same of a volume or of a snapshot's: `RUN/snaps/SNAPSHOT/ID`.
    pub fn bricks_run(&self, volume: &Volume) -> String {
        match &volume.snapshot {
            None => self.volume_run(&volume.name),
            Some(SnapshotOf { snapshot, .. }) => {
                format!("{}/snaps/{snapshot}/{}", self.run, volume.name)
            }
        }
    }

    /// Files of a volume, or of a snapshot's: `WORK/snaps/SNAPSHOT/ID`.
    pub fn volume_files(&self, volume: &Volume) -> String {
        match &volume.snapshot {
            None => self.volume(&volume.name),
            Some(SnapshotOf { snapshot, .. }) => {
                format!("{}/snaps/{snapshot}/{}", self.work, volume.name)
            }
        }
    }

    /// Where the file system of a snapshot's brick is mounted; bricks count from 1.
    pub fn snapshot_mount(volume: &str, brick: usize) -> String {
        format!("{SNAPSHOT_MOUNTS}/{volume}/brick{brick}")
    }

    /// The volume whose brick it is, in a path below [`Dirs::snapshot_mount`] or in a snapshot on ZFS.
    pub fn id_of_snapshot(path: &str) -> Option<&str> {
        if let Some((_, name)) = path.split_once(ZFS_SNAPSHOTS) {
            return name.split('_').next();
        }
        below_snapshot_mounts(path)?.split('/').next()
    }

    pub fn brick_pid_file(&self, volume: &Volume, brick: &Brick) -> String {
        format!("{}/{}.pid", self.bricks_run(volume), brick.host_path())
    }

    /// An empty file, which comes and goes to make the brick load its volfile again.
    pub fn brick_reload_mark(&self, volume: &Volume, brick: &Brick) -> String {
        // Its endings take up to 22 bytes.
        format!("{}/.{}.reloaded", self.bricks_run(volume), hashed_if_long(&brick.host_path(), 233))
    }

    pub fn brick_socket(&self, volume: &Volume, brick: &Brick) -> String {
        socket(&format!("{}/run/{}", self.bricks_run(volume), brick.host_path()))
    }

    /// Further sockets for the same brick, counted from 1. No other brick has these, since its path stands here without slashes.
    pub fn spare_brick_socket(&self, volume: &Volume, brick: &Brick, number: u32) -> String {
        socket(&format!("{}/run/{}/{number}", self.bricks_run(volume), brick.host_path()))
    }

    pub fn brick_log(&self, path: &str) -> String {
        format!("{}/bricks/{}.log", self.log, strip_dash_path(path))
    }

    /// `VOL.HOST.PATH-`, with the way to it if it is a snapshot's: what a brick asks its volfile under.
    pub fn brick_volfile_id(volume: &Volume, brick: &Brick) -> String {
        let name = format!("{}.{}.{}", volume.name, brick.host, strip_dash_path(&brick.path));
        match &volume.snapshot {
            None => name,
            Some(SnapshotOf { snapshot, .. }) => {
                format!("/snaps/{snapshot}/{}/{name}", volume.name)
            }
        }
    }

    pub fn brick_volfile(&self, volume: &Volume, brick: &Brick) -> String {
        let id = Dirs::brick_volfile_id(volume, brick);
        let name = id.rsplit('/').next().unwrap_or(&id);
        format!("{}/{name}.vol", self.volume_files(volume))
    }

    /// Options for one statedump of process `pid`; the directory is compiled into glusterfsd.
    pub fn statedump_options(pid: i32) -> String {
        format!("{SOCKET_DIR}/glusterdump.{pid}.options")
    }

    pub fn shd_volfile(&self, volume: &VolumeName) -> String {
        format!("{}/{volume}-shd.vol", self.volume(volume))
    }

    pub fn shd_pid_file(&self, volume: &VolumeName) -> String {
        format!("{}/shd/{volume}/{volume}-shd.pid", self.run)
    }

    pub fn shd_log(&self) -> String {
        format!("{}/glustershd.log", self.log)
    }

    /// The socket of the self-heal daemon that was launched for `volume`.
    pub fn shd_socket(&self, volume: &VolumeName, me: NodeId) -> String {
        socket(&format!("{}/shd/{volume}/run-{me}", self.run))
    }

    /// The socket of a daemon of which a node has one: quotad, bitd, scrub.
    pub fn node_service_socket(&self, name: &str, me: NodeId) -> String {
        socket(&format!("{}/{name}/run-{me}", self.run))
    }

    /// The socket of snapd, and of gfproxyd, of one volume.
    ///
    /// Stock hashes the same string for both, so that the second to start takes the first one's
    /// socket away. `daemon` tells them apart here; snapd keeps stock's name.
    pub fn volume_service_socket(&self, volume: &VolumeName, daemon: &str, me: NodeId) -> String {
        let suffix = if daemon == "snapd" { String::new() } else { format!("-{daemon}") };
        socket(&format!("{}/run-{me}{suffix}", self.volume_run(volume)))
    }

    pub fn rebalance_socket(&self, volume: &VolumeName, me: NodeId) -> String {
        socket(&format!("{SOCKET_DIR}/gluster-rebalance-{volume}-{me}.sock"))
    }

    pub fn rebalance_pid_file(&self, volume: &VolumeName, me: NodeId) -> String {
        format!("{}/rebalance/{me}.pid", self.volume(volume))
    }

    /// What the processes of a volume's task have counted on this node.
    pub fn rebalance_counts_file(&self, volume: &VolumeName, me: NodeId) -> String {
        format!("{}/rebalance/{me}.counts", self.volume(volume))
    }

    /// Of a session with another site: its configuration and state.
    pub fn session(&self, primary: &VolumeName, secondary: &SecondaryVolume) -> String {
        format!("{}/geo-replication/{}", self.work, secondary.folder(primary))
    }

    pub fn rebalance_log(&self, volume: &VolumeName) -> String {
        format!("{}/{volume}-rebalance.log", self.log)
    }

    pub fn monitor_pid_folder() -> &'static str {
        SOCKET_DIR
    }

    /// Of the session's monitor on this node.
    pub fn monitor_pid_file(primary: &VolumeName, secondary: &SecondaryVolume) -> String {
        format!("{SOCKET_DIR}/gsyncd-{primary}-{}-{}.pid", secondary.host, secondary.volume)
    }

    /// Where the session's workers keep what they have yet to replicate; compiled into them.
    pub fn session_changes(primary: &VolumeName, secondary: &SecondaryVolume) -> String {
        format!("/var/lib/misc/gluster/gsyncd/{}", secondary.folder(primary))
    }

    pub fn hooks(&self, event: &str, phase: &str) -> String {
        format!("{}/hooks/1/{event}/{phase}", self.work)
    }
}

/// `/var/run/gluster/` and 16 hex digits: XXH64, seed 0, of `text`. A path in `sun_path` may have
/// 107 bytes, which the readable names would exceed.
fn socket(text: &str) -> String {
    format!("{SOCKET_DIR}/{:016x}.socket", xxh64(text.as_bytes(), 0))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::NodeId;
    use crate::model::SnapshotName;
    use crate::supervise::sample;

    fn brick(host: &str, path: &str) -> Brick {
        Brick {
            node: node("eaa995d6-1421-4f9c-a5c9-5641697cf3c5"),
            host: host.into(),
            path: path.into(),
            real_path: path.into(),
            id: String::new(),
            mount_dir: String::new(),
            mount: None,
            fsid: 0,
            decommissioned: false,
            snap_status: 0,
            resets: 0,
        }
    }

    fn node(text: &str) -> NodeId {
        NodeId::parse(text).unwrap()
    }

    fn name(text: &str) -> VolumeName {
        VolumeName::parse(text).unwrap()
    }

    fn check(got: String, hash: &str) {
        assert_eq!(got, format!("/var/run/gluster/{hash}.socket"));
    }

    /// The names that a stock daemon was seen to use.
    #[test]
    fn sockets_are_named_as_stock_names_them() {
        let d = Dirs::default();
        let (v1, v2) = (name("v1"), name("v2"));
        let me = node("78610efc-a063-4d99-b602-ada52b8f546f");
        let volume = |name: &VolumeName| sample::volume(name.as_str(), &[]);
        check(d.brick_socket(&volume(&v1), &brick("vm", "/d/backends/b0")), "0c638a9c85d5b864");
        check(d.brick_socket(&volume(&v2), &brick("vm", "/d/backends/b3")), "bc0e73e9d13b599f");
        let shd = node("eaa995d6-1421-4f9c-a5c9-5641697cf3c5");
        check(d.shd_socket(&v1, shd), "ad54522aff2c3542");
        check(d.volume_service_socket(&v1, "snapd", me), "f701776ba380a623");
        check(d.node_service_socket("quotad", me), "dccb87183704f6de");
        check(d.node_service_socket("bitd", me), "755109aa3eec4ada");
        check(d.node_service_socket("scrub", me), "482562b4cf8be0b5");
        check(d.rebalance_socket(&v2, me), "4789f03fd5414296");
        let gfproxyd = d.volume_service_socket(&v1, "gfproxyd", me);
        assert_ne!(gfproxyd, d.volume_service_socket(&v1, "snapd", me));
    }

    #[test]
    fn a_spare_socket_is_not_that_of_another_brick() {
        let (d, v) = (Dirs::default(), sample::volume("v", &[]));
        let spare = d.spare_brick_socket(&v, &brick("h", "/b"), 1);
        assert_ne!(spare, d.brick_socket(&v, &brick("h", "/b-1")));
    }

    #[test]
    fn files() {
        let d = Dirs::default();
        let (v, b) = (name("v1"), brick("h", "/d/b0"));
        let volume = sample::volume("v1", &[]);
        assert_eq!(d.brick_pid_file(&volume, &b), "/var/run/gluster/vols/v1/h-d-b0.pid");
        assert_eq!(d.brick_volfile(&volume, &b), "/var/lib/glusterd/vols/v1/v1.h.d-b0.vol");
        assert_eq!(d.brick_log(&b.path), "/var/log/glusterfs/bricks/d-b0.log");
        assert_eq!(d.shd_pid_file(&v), "/var/run/gluster/shd/v1/v1-shd.pid");
        let snapshot = SnapshotName::parse("s1").unwrap();
        let volume = Volume {
            snapshot: Some(SnapshotOf { snapshot, parent: v }),
            ..sample::volume("ab", &[])
        };
        assert_eq!(d.brick_pid_file(&volume, &b), "/var/run/gluster/snaps/s1/ab/h-d-b0.pid");
        assert_eq!(Dirs::brick_volfile_id(&volume, &b), "/snaps/s1/ab/ab.h.d-b0");
        assert_eq!(d.brick_volfile(&volume, &b), "/var/lib/glusterd/snaps/s1/ab/ab.h.d-b0.vol");
    }
}
