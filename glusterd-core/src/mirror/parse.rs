//! Reads the store files back into the model.
//!
//! Pure: texts in, values or the reason why not out. Every count is checked against what is there.
//! Files that were edited by hand are read as stock's daemon reads them; one bad line makes the file bad, as there.
//!
//! Facts: glusterd-store.c:2700-3200 (info), 2400-2650 (bricks), 2057-2200 (glusterd.info) (v10.3).

use super::replication::session;
use super::text::{OP_REBALANCE, OP_REMOVE_BRICK, OWN_ID, SNAPSHOT_KEYS, logical_volume};
use crate::model::{
    Brick, BrickMount, Counts, Credentials, DefragStatus, Global, Kind, Layout, NodeId,
    OP_VERSION_MAX, OP_VERSION_MIN, OptionList, Peer, PeerState, Progress, SnapshotName,
    SnapshotOf, Status, Task, TaskKind, ThinArbiter, Transport, Volume, VolumeId, VolumeName,
    VolumeSnapshot, ZFS, below_snapshot_mounts,
};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::str::FromStr;
use std::sync::Arc;
use uuid::Uuid;

/// What is wrong with a file.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ParseError {
    #[error("line {0:?} is not KEY=VALUE")]
    Line(String),
    #[error("{0} is missing")]
    Missing(String),
    #[error("{key}={value}: {wrong}")]
    Value { key: String, value: String, wrong: &'static str },
    #[error("brick file {0} is missing")]
    NoBrick(String),
}

/// The lines of one file. Taking a key removes it, so that what is left are the options.
struct Lines<'a> {
    /// `None`: taken.
    pairs: Vec<Option<(&'a str, &'a str)>>,
    /// Where each key stands.
    places: HashMap<&'a str, usize>,
}

impl<'a> Lines<'a> {
    fn of(text: &'a str) -> Result<Lines<'a>, ParseError> {
        let pair = |line: &'a str| {
            let bad = || ParseError::Line(line.chars().take(200).collect());
            line.split_once('=').filter(|(key, _)| !key.is_empty()).ok_or_else(bad)
        };
        let mut lines = Lines { pairs: Vec::new(), places: HashMap::new() };
        for line in text.lines().filter(|line| !line.is_empty()) {
            let (key, value) = pair(line)?;
            // Of a key that is repeated the last value counts, but the first brick of a number.
            match lines.places.get(key) {
                Some(_) if is_brick_key(key) => {}
                Some(at) => lines.pairs[*at] = Some((key, value)),
                None => {
                    lines.places.insert(key, lines.pairs.len());
                    lines.pairs.push(Some((key, value)));
                }
            }
        }
        Ok(lines)
    }

    fn take(&mut self, key: &str) -> Option<&'a str> {
        self.pairs[*self.places.get(key)?].take().map(|(_, value)| value)
    }

    /// Of the keys that are `stem` and a number, the lowest first.
    fn numbers_after(&self, stem: &str) -> BTreeSet<u32> {
        self.places.keys().filter_map(|key| key.strip_prefix(stem)?.parse().ok()).collect()
    }

    /// What nobody has taken, in the order of the file.
    fn rest(self) -> impl DoubleEndedIterator<Item = (String, String)> {
        self.pairs.into_iter().flatten().map(|(key, value)| (key.to_owned(), value.to_owned()))
    }

    /// Counts changes. Stock has it as a signed number, and the next change has to have one as well.
    fn version(&mut self, key: &str) -> Result<Option<u32>, ParseError> {
        let Some(value) = self.take(key) else { return Ok(None) };
        let version =
            value.trim().parse().ok().filter(|version| *version < i32::MAX.cast_unsigned());
        version.map(Some).ok_or_else(|| bad(key, value, "not a number in range"))
    }

    fn need(&mut self, key: &str) -> Result<&'a str, ParseError> {
        self.take(key).ok_or_else(|| missing(key))
    }

    fn number<T: FromStr>(&mut self, key: &str) -> Result<T, ParseError> {
        let value = self.need(key)?;
        value.trim().parse().map_err(|_| bad(key, value, "not a number in range"))
    }

    fn number_or<T: FromStr>(&mut self, key: &str, default: T) -> Result<T, ParseError> {
        let Some(value) = self.take(key) else { return Ok(default) };
        value.trim().parse().map_err(|_| bad(key, value, "not a number in range"))
    }

    fn known<T>(
        &mut self,
        key: &str,
        read: impl FnOnce(&str) -> Option<T>,
    ) -> Result<T, ParseError> {
        let value = self.need(key)?;
        read(value).ok_or_else(|| bad(key, value, "not known"))
    }
}

fn is_brick_key(key: &str) -> bool {
    let number = key.trim_start_matches("ta-").strip_prefix("brick-");
    number.is_some_and(|number| number.parse::<u32>().is_ok())
}

fn missing(key: &str) -> ParseError {
    ParseError::Missing(key.to_owned())
}

fn bad(key: &str, value: &str, wrong: &'static str) -> ParseError {
    ParseError::Value { key: key.to_owned(), value: value.chars().take(200).collect(), wrong }
}

fn code<T>(text: &str, of: fn(u32) -> Option<T>) -> Option<T> {
    of(text.trim().parse().ok()?)
}

/// A volume from its `info`, the files of its bricks by name (`HOST:-PATH`), and its
/// `node_state.info` if there is one.
///
/// What only the coordinator knows (`start_epoch`) is 0; quota's list has files of its own (`quota`).
///
/// # Errors
/// [`ParseError`]: the first thing that is wrong in any of these files.
pub fn volume(
    name: &VolumeName,
    info: &str,
    bricks: &BTreeMap<String, String>,
    node_state: Option<&str>,
) -> Result<Volume, ParseError> {
    let mut lines = Lines::of(info)?;
    let count: usize = lines.number("count")?;
    let layout = layout(&mut lines)?;
    let id = lines.known("volume-id", VolumeId::parse)?;
    let mut volume = Volume {
        status: lines.known("status", |text| code(text, Status::from_code))?,
        transport: lines.known("transport-type", |text| code(text, Transport::from_code))?,
        credentials: Credentials {
            username: lines.take("username").unwrap_or_default().to_owned(),
            password: lines.take("password").unwrap_or_default().to_owned(),
        },
        version: lines.version("version")?.ok_or_else(|| missing("version"))?,
        op_version: lines.number_or("op-version", 1)?,
        client_op_version: lines.number_or("client-op-version", 1)?,
        quota_version: lines.version("quota-version")?.unwrap_or(0),
        snap_max_hard_limit: lines.number_or("snap-max-hard-limit", 256)?,
        restored_from_snap: uuid_or_nil(&mut lines, "restored_from_snap")?,
        task: node_state.map(task).transpose()?.flatten(),
        ..Volume::new(name.clone(), id, layout, Vec::new())
    };
    // But for the name, the lines about snapshots follow from the bricks.
    let [from_id, _plugin, from_name] = SNAPSHOT_KEYS.map(|key| lines.take(key));
    volume.restored_from_name = from_name.filter(|name| Some(*name) != from_id).map(str::to_owned);
    for key in ["stripe_count", "tier-enabled", "caps", "parent_volname"] {
        lines.take(key);
    }
    let file = |file: &str| bricks.get(file).ok_or_else(|| ParseError::NoBrick(file.to_owned()));
    // A count that lies ends at the first brick that is missing.
    for number in 0..count {
        volume.bricks.push(brick(file(lines.need(&format!("brick-{number}"))?)?)?);
    }
    if let Some(name) = lines.take("ta-brick-0") {
        let Brick { host, path, .. } = brick(file(name)?)?;
        volume.thin_arbiter = Some(ThinArbiter { host, path });
    }
    // Releases before 10 wrote the second word, and stock's daemon reads both.
    for stem in ["secondary", "slave"] {
        for number in lines.numbers_after(stem) {
            let key = format!("{stem}{number}");
            if let Some(value) = lines.take(&key) {
                let read = session(number, value).ok_or_else(|| bad(&key, value, "no session"))?;
                volume.sessions.push(read);
            }
        }
    }
    // A brick beyond the count would come before a later one of its number.
    let options = lines.rest().filter(|(key, _)| !is_brick_key(key) && !key.starts_with('#'));
    volume.options = OptionList::from_newest_first(options.collect());
    Ok(volume)
}

fn layout(lines: &mut Lines<'_>) -> Result<Layout, ParseError> {
    let kind = lines.known("type", |text| code(text, Kind::from_code))?;
    let (in_set, replica) =
        (lines.number_or("sub_count", 0)?, lines.number_or("replica_count", 1)?);
    Ok(Layout {
        kind,
        // Stock's daemon groups the copies by `sub_count` alone.
        replica: if kind == Kind::Replicate && in_set > 0 { in_set } else { replica },
        arbiter: lines.number_or("arbiter_count", 0)?,
        thin_arbiter: lines.number_or("thin_arbiter_count", 0)?,
        disperse: lines.number_or("disperse_count", 0)?,
        redundancy: lines.number_or("redundancy_count", 0)?,
    })
}

fn uuid_or_nil(lines: &mut Lines<'_>, key: &str) -> Result<Uuid, ParseError> {
    let Some(text) = lines.take(key) else { return Ok(Uuid::nil()) };
    Uuid::try_parse(text).map_err(|_| bad(key, text, "not a uuid"))
}

/// What follows `ID/brickN` in the path of a brick that came out of a snapshot. For volumes from before GlusterFS 3.6 only the brick's own
/// node has that noted.
fn below_own_mount(path: &str) -> Option<&str> {
    let inside = below_snapshot_mounts(path)?;
    inside.match_indices('/').nth(1).map(|(at, _)| &inside[at..])
}

/// One of `bricks/*`.
///
/// # Errors
/// [`ParseError`]
pub fn brick(text: &str) -> Result<Brick, ParseError> {
    let mut lines = Lines::of(text)?;
    let path = lines.need("path")?.to_owned();
    let noted = lines.take("mount_dir").filter(|noted| !noted.is_empty());
    let mount_dir = noted.or_else(|| below_own_mount(&path)).unwrap_or_default().to_owned();
    Ok(Brick {
        node: lines.known("uuid", NodeId::parse)?,
        host: lines.need("hostname")?.to_owned(),
        real_path: lines.take("real_path").unwrap_or(&path).to_owned(),
        id: lines.need("brick-id")?.to_owned(),
        mount: mount(&mut lines, &path, &mount_dir),
        mount_dir,
        fsid: lines.number_or("brick-fsid", 0)?,
        decommissioned: lines.number_or("decommissioned", 0u8)? != 0,
        snap_status: lines.number_or("snap-status", 0)?,
        resets: 0,
        path,
    })
}

/// `snaps/S/info`, with what `info` of its volume says of the volume that it was taken of. `None`: it is not
/// whole, and was never to be used.
///
/// # Errors
/// [`ParseError`]
pub fn snapshot(
    name: &SnapshotName,
    text: &str,
    mut volume: Volume,
    volume_info: &str,
) -> Result<Option<VolumeSnapshot>, ParseError> {
    const IN_USE: u32 = 2;
    let mut lines = Lines::of(text)?;
    if lines.number::<u32>("status")? != IN_USE {
        return Ok(None);
    }
    let parent = Lines::of(volume_info)?.known("parent_volname", VolumeName::parse)?;
    volume.snapshot = Some(SnapshotOf { snapshot: name.clone(), parent });
    let is_of_11 = volume.bricks.iter().flat_map(|it| &it.mount).any(|it| !it.origin.is_empty());
    Ok(Some(VolumeSnapshot {
        name: name.clone(),
        id: lines.known("snap-id", |id| Uuid::try_parse(id).ok())?,
        description: lines.take("desc").map(str::to_owned),
        created_ms: lines.number::<u64>("time-stamp")?.saturating_mul(1000),
        tells_parent_id: is_of_11 && lines.take(OWN_ID).is_none(),
        volume: Arc::new(volume),
    }))
}

/// Bricks that the daemon mounts have a device; of others stock notes only what it is mounted with.
fn mount(lines: &mut Lines<'_>, path: &str, mount_dir: &str) -> Option<BrickMount> {
    let fs_name = lines.take("fs-type").unwrap_or_default().to_owned();
    let options = lines.take("mnt-opts").unwrap_or_default().to_owned();
    let origin = lines.take("origin_path").unwrap_or_default().to_owned();
    let device = lines.take("device_path").filter(|device| !device.is_empty()).map(str::to_owned);
    if fs_name == ZFS && !origin.is_empty() {
        // Stock's paths have a slash too many in places.
        let folder = path.trim_end_matches('/').strip_suffix(mount_dir.trim_matches('/'));
        let (driver, device) = (ZFS.to_owned(), folder?.trim_end_matches('/').to_owned());
        return Some(BrickMount { driver, device, fs_name, options, origin });
    }
    let is_lvm = fs_name != "btrfs";
    let device =
        device.or_else(|| logical_volume(path).filter(|_| is_lvm && !origin.is_empty()))?;
    let driver = if fs_name == "btrfs" { "btrfs" } else { "lvm" }.to_owned();
    Some(BrickMount { driver, device, fs_name, options, origin })
}

fn task(text: &str) -> Result<Option<Task>, ParseError> {
    const FIX_LAYOUT: u32 = 4;
    let mut lines = Lines::of(text)?;
    let command: u32 = lines.number_or("rebalance_status", 0)?;
    let status = lines.known("status", |text| code(text, DefragStatus::from_code))?;
    let kind = match (lines.number_or("rebalance_op", 0u32)?, command) {
        (OP_REMOVE_BRICK, _) => TaskKind::RemoveBrick,
        (OP_REBALANCE, FIX_LAYOUT) => TaskKind::FixLayout,
        (OP_REBALANCE, _) => TaskKind::Rebalance,
        _ => return Ok(None),
    };
    let id = uuid_or_nil(&mut lines, "rebalance-id")?;
    let bricks = (1..).map_while(|at| lines.take(&format!("brick{at}"))).map(str::to_owned);
    let bricks = bricks.collect();
    Ok(Some(Task { id, kind, command, commit_hash: 0, status, bricks, over: false }))
}

/// `node_state.info`: how its task has ended on `node`. `None`: it has not, or the file is damaged.
pub fn progress(text: &str, node: NodeId) -> Option<Progress> {
    let task = task(text).ok()?.filter(|task| task.status.is_final())?;
    let mut lines = Lines::of(text).ok()?;
    let seconds = lines.take("run-time").and_then(|text| text.parse::<f64>().ok());
    let mut number = |key| lines.number_or(key, 0u64).ok();
    let counts = Counts {
        files: number("rebalanced-files")?,
        bytes: number("size")?,
        scanned: number("scanned")?,
        failures: number("failures")?,
        skipped: number("skipped")?,
        seconds: seconds.filter(|seconds| seconds.is_finite()).unwrap_or_default(),
    };
    Some(Progress { task: task.id, node, status: task.status, counts })
}

/// `glusterd.info`: the node, and the pool's op-version (1 if the file does not say).
///
/// # Errors
/// [`ParseError`]
pub fn glusterd_info(text: &str) -> Result<(NodeId, u32), ParseError> {
    // Stock's daemon looks for the first line of each key, whatever else is there.
    let first =
        |key: &str| text.lines().find(|line| line.starts_with(key)).unwrap_or_default().trim_end();
    let both = format!("{}\n{}", first("UUID="), first("operating-version="));
    let mut lines = Lines::of(&both)?;
    let me = lines.known("UUID", NodeId::parse)?;
    let op_version = lines.number_or("operating-version", OP_VERSION_MIN)?;
    if !(OP_VERSION_MIN..=OP_VERSION_MAX).contains(&op_version) {
        return Err(bad("operating-version", &op_version.to_string(), "not supported"));
    }
    Ok((me, op_version))
}

/// `options`, with the op-version from `glusterd.info`.
///
/// # Errors
/// [`ParseError`]
pub fn options(text: &str, op_version: u32) -> Result<Global, ParseError> {
    let mut lines = Lines::of(text)?;
    let version = lines.version("global-option-version")?.unwrap_or(0);
    let options = OptionList::from_newest_first(lines.rest().rev().collect());
    Ok(Global { op_version, version, options, ..Global::default() })
}

/// One of `peers/*`.
///
/// # Errors
/// [`ParseError`]
pub fn peer(text: &str) -> Result<Peer, ParseError> {
    let mut lines = Lines::of(text)?;
    let id = lines.known("uuid", |text| NodeId::parse(text).filter(|id| !id.0.is_nil()))?;
    let state = match lines.number_or("state", 0u32)? {
        state if state == PeerState::Detaching.code() => PeerState::Detaching,
        _ => PeerState::Befriended,
    };
    // Their numbers say nothing: old files have none, and administrators delete or repeat them.
    let name = |line: &str| Some(line.strip_prefix("hostname")?.split_once('=')?.1.to_owned());
    let hostnames: Vec<String> = text.lines().filter_map(name).collect();
    if hostnames.is_empty() {
        return Err(ParseError::Missing("hostname1".to_owned()));
    }
    if let Some(name) = hostnames.iter().find(|name| name.contains(char::is_control)) {
        return Err(bad("hostname", name, "not a host's name"));
    }
    Ok(Peer { id, hostnames, state })
}

/// Whether the peer of this file is `Peer in Cluster`. Stock's daemon counts no other one for server quorum (glusterd-sm.c:1555, v10.3).
pub fn is_befriended(text: &str) -> bool {
    text.lines().any(|line| line.trim_end() == "state=3")
}

/// Whether stock's daemon has the peer of this file as `Peer Rejected`.
pub fn is_rejected(text: &str) -> bool {
    text.lines().any(|line| line.trim_end() == "state=6")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mirror::note::{state_of_volume, volume_state};
    use crate::mirror::text;
    use crate::model::{Release, ReplicationSession};
    use crate::supervise::sample;
    use std::time::{Duration, Instant};

    #[test]
    fn long_files_take_no_longer_a_line() {
        let lines: String = (1..200_000).map(|at| format!("hostname{at}=h\n")).collect();
        let text = format!("uuid={}\n{lines}", Uuid::from_u128(1));
        let begun = Instant::now();
        assert_eq!(peer(&text).unwrap().hostnames.len(), 199_999);
        assert!(begun.elapsed() < Duration::from_secs(10), "{:?}", begun.elapsed());
    }

    /// Each new session gets the highest number and one.
    #[test]
    fn a_session_with_any_number_and_of_any_release_is_read() {
        let mut written = sample::volume("v", &[]);
        let session = ReplicationSession { number: 65, ..sample::session("node3::sv") };
        written.sessions.push(session);
        let info = text::info_of(&written, 100_000, Release::default());
        for info in [info.replace("secondary65=", "slave65="), info] {
            let read = volume(&written.name, &info, &BTreeMap::new(), None).unwrap();
            assert_eq!((&read.sessions, &read.options), (&written.sessions, &written.options));
        }
    }

    #[test]
    fn what_old_releases_left_out_stays_out() {
        let mut old = Volume { credentials: Credentials::default(), ..sample::volume("v", &[]) };
        let remote_id = VolumeId(Uuid::nil());
        old.sessions.push(ReplicationSession { remote_id, ..sample::session("node3::sv") });
        let info = text::info_of(&old, 100_000, Release::default());
        assert!(info.contains("ssh://node3::sv\n") && !info.contains("=\n"), "{info}");
        let read = volume(&old.name, &format!("{info}\n"), &BTreeMap::new(), None).unwrap();
        assert_eq!((read.sessions, read.credentials), (old.sessions, old.credentials));
    }

    #[test]
    fn a_task_that_has_ended_comes_with_its_counters() {
        let read = |more: &str| {
            let text = format!("rebalance_op={OP_REMOVE_BRICK}\n{more}\n");
            let counts = progress(&text, NodeId(Uuid::nil()))?.counts;
            Some((counts.files, counts.skipped, counts.seconds))
        };
        assert_eq!(
            read("status=3\nrebalanced-files=7\nskipped=1\nrun-time=2.5"),
            Some((7, 1, 2.5))
        );
        assert_eq!(read("status=3\nrun-time=nan"), Some((0, 0, 0.0)));
        assert_eq!(read("status=3\nskipped=-1"), None);
        assert_eq!(read("status=1\nrebalanced-files=7"), None);
    }

    /// As 11.1 writes them after a restore.
    #[test]
    fn snapshot_bricks_of_release_11_come_back() {
        const INFO: &str = "type=0\ncount=1\nstatus=1\nsub_count=0\nreplica_count=1\ndisperse_count=0\n\
            redundancy_count=0\nversion=3\ntransport-type=0\n\
            volume-id=1d0f3f6e-27b5-4c1b-9f62-4ff9f4e0d0aa\nusername=u\npassword=p\nop-version=3\n\
            client-op-version=3\nquota-version=0\ntier-enabled=0\nparent_volname=N/A\n\
            restored_from_snap=2d0f3f6e-27b5-4c1b-9f62-4ff9f4e0d0aa\nsnap-max-hard-limit=256\n\
            restored_from_snapname_id=ab12\nsnap_plugin=LVM\nrestored_from_snapname=s\nuser.mark=1\n\
            brick-0=h:-run-gluster-snaps-ab12-brick1-b\n";
        const BRICK: &str = "uuid=3d0f3f6e-27b5-4c1b-9f62-4ff9f4e0d0aa\nhostname=h\n\
            path=/run/gluster/snaps/ab12/brick1/b\nreal_path=/run/gluster/snaps/ab12/brick1/b\nlisten-port=0\n\
            rdma.listen-port=0\ndecommissioned=0\nbrick-id=v-client-0\norigin_path=/bricks/b\nmount_dir=/b\n\
            fs-type=xfs\nmnt-opts=rw\nsnap-status=0\nbrick-fsid=0\n";
        let file = "h:-run-gluster-snaps-ab12-brick1-b".to_owned();
        let name = VolumeName::parse("v").unwrap();
        let read = volume(&name, INFO, &[(file, BRICK.to_owned())].into(), None).unwrap();
        let mount = read.bricks[0].mount.clone().unwrap();
        assert_eq!(
            (&*mount.driver, &*mount.device, &*mount.origin),
            ("lvm", "ab12_0", "/bricks/b")
        );
        let of_other_node = brick(&BRICK.replace("mount_dir=/b\n", "")).unwrap();
        assert_eq!(of_other_node.own_mount().unwrap().0, "/run/gluster/snaps/ab12/brick1");
        assert!(read.options.iter().eq([("user.mark", "1")]), "{:?}", read.options);

        let release = Release { major: 11, minor: 1, has_nfs_server: false };
        assert_eq!(text::info_of(&read, 110_000, release), INFO);
        assert_eq!(text::brick(&read.bricks[0], 0, release), BRICK);
        assert_eq!(state_of_volume(read.id.0, 3, INFO), volume_state(&read, 110_000));
        // Of an ordinary brick that there is a snapshot of.
        let ordinary = BRICK.replace("/run/gluster/snaps/ab12/brick1/b", "/bricks/b");
        assert_eq!(brick(&ordinary).unwrap().mount, None);
    }

    #[test]
    fn keys_are_taken_once_and_the_rest_keeps_its_order() {
        let mut lines = Lines::of("b=1\na=2\nb=3\nc=4\n").unwrap();
        assert_eq!((lines.take("b"), lines.take("x")), (Some("3"), None));
        let rest: Vec<_> = lines.rest().collect();
        let pair = |key: &str, value: &str| (key.to_owned(), value.to_owned());
        assert_eq!(rest, [pair("a", "2"), pair("c", "4")]);
    }

    #[test]
    fn what_was_edited_by_hand_is_read_as_by_stock() {
        let id = Uuid::from_u128(1);
        let names =
            peer(&format!("uuid={id}\nstate=3 \nhostname2=b\nhostname2=c\n")).unwrap().hostnames;
        assert_eq!(names, ["b", "c"]);
        let own = format!("UUID={id}\noperating-version=70200 \n# before\nUUID={}\n", Uuid::nil());
        assert_eq!(glusterd_info(&own), Ok((NodeId(id), 70_200)));
        let info = format!(
            "type=2\ncount=0\nstatus=1 \nsub_count=3\nreplica_count=2\nversion=4\ntransport-type=0\nvolume-id={id}\n\
             features.shard=off\n#auth.allow=a\nbrick-0=gone\nfeatures.shard=on\n"
        );
        let read = volume(&sample::name("v"), &info, &BTreeMap::new(), None).unwrap();
        assert_eq!(read.layout.replica, 3);
        assert!(read.options.iter().eq([("features.shard", "on")]), "{:?}", read.options);
    }

    /// Every change counts one further.
    #[test]
    fn a_version_has_a_next_one() {
        let check = |version: &str, want: Option<u32>| {
            let read = options(&format!("global-option-version={version}\n"), 100_000);
            assert_eq!(read.ok().map(|global| global.version), want, "{version}");
        };
        check("7", Some(7));
        check("2147483646", Some(2_147_483_646));
        check("2147483647", None);
        check("4294967295", None);
        check("-1", None);
    }
}
