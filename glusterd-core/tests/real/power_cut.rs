//! The power goes everywhere within seconds of a command: what was not flushed is lost.
//!
//! Each node keeps `/var/lib/glusterd` and its bricks on XFS file systems of their own, which are shut
//! down without a flush. Afterwards every daemon starts by itself, and what was answered is there.
//!
//! A long run: `POWER_CUTS=100 POWER_SEED=1 cargo test -p glusterd-core --test real power_cut`

use std::time::Duration;

use super::arrival::bricks;
use super::dice::{Random, setting};
use super::field::{Backend, Field, Plan, SETTLE};
use super::former_bricks::must;

const NODES: [usize; 3] = [1, 2, 3];
/// Commands are answered up to so many milliseconds before a cut.
const DELAY_MAX_MS: u64 = 3000;

const MAKE: &str = "set -e; for disk in lib bricks; do \
    truncate -s 400M /srv/$disk.img; mkfs.xfs -q /srv/$disk.img; mkdir -p /mnt/$disk; \
    mount -o loop /srv/$disk.img /mnt/$disk; done; \
    cp -a /var/lib/glusterd/. /mnt/lib; sync; \
    mount --bind /mnt/lib /var/lib/glusterd; mount --bind /mnt/bricks /srv/b";

/// Without `-f`: not even the file system's own log is flushed.
const CUT: &str = "for disk in lib bricks; do xfs_io -x -c shutdown /mnt/$disk; done";

const MOUNT_AGAIN: &str = "set -e; umount /var/lib/glusterd; umount /srv/b; for disk in lib bricks; do \
    umount /mnt/$disk; mount -o loop /srv/$disk.img /mnt/$disk; done; \
    mount --bind /mnt/lib /var/lib/glusterd; mount --bind /mnt/bricks /srv/b; rm -rf /run/gluster/*";

fn on_own_disks(plan: Plan) -> Field {
    let field = Field::new(plan);
    NODES.iter().for_each(|node| must(field.node(*node), MAKE));
    field.each(&NODES, |node| field.start(node));
    field
}

/// Afterwards the disks are mounted again, and no daemon runs.
fn cut_everywhere(field: &Field) {
    field.each(&NODES, |node| must(field.node(node), CUT));
    field.each(&NODES, |node| field.cut_power(node));
    field.each(&NODES, |node| must(field.node(node), MOUNT_AGAIN));
}

/// What was answered.
#[derive(Debug, Default)]
struct Answered {
    members: Vec<usize>,
    volumes: usize,
    mark: u64,
}

impl Answered {
    /// The next command; each of them is followed by a cut.
    fn act(&mut self, field: &Field, cut: u64) -> String {
        let command = match cut {
            0 => return "the first start".to_owned(),
            1 => {
                field.must(1, "peer probe node2");
                field.must(1, "peer probe node3");
                self.members = NODES.to_vec();
                return "two probes".to_owned();
            }
            _ => match (cut - 2) % 4 {
                0 => {
                    self.volumes += 1;
                    let name = format!("v{}", self.volumes);
                    field.must(
                        1,
                        &format!("volume create {name} node1:/srv/b/{name} node2:/srv/b/{name}"),
                    );
                    format!("volume start {name}")
                }
                1 => {
                    self.mark = cut;
                    format!("volume set v1 user.mark {cut}")
                }
                2 => {
                    self.members = vec![1, 2];
                    "peer detach node3".to_owned()
                }
                _ => {
                    self.members = NODES.to_vec();
                    "peer probe node3".to_owned()
                }
            },
        };
        field.must(1, &command);
        command
    }

    fn check(&self, field: &Field, after: &str) {
        if self.members.is_empty() {
            return NODES.iter().for_each(|node| drop(field.must(*node, "pool list")));
        }
        let agreed = field.agree(&self.members);
        agreed.unwrap_or_else(|why| panic!("{after}: {why}\n{}", field.logs()));
        let info = field.must(2, "volume info");
        assert_eq!(info.matches("Status: Started").count(), self.volumes, "{after}: {info}");
        let mark = format!("user.mark: {}", self.mark);
        assert!(self.mark == 0 || info.contains(&mark), "{after}: {info}");
        if self.members.len() < NODES.len() {
            field.until("the detached node is alone", SETTLE, |field| {
                field.gluster(3, "pool list").out.lines().count() == 2
            });
        }
    }
}

#[test]
fn power_cuts_lose_nothing_that_was_answered() {
    let cuts = setting("POWER_CUTS", 5);
    let mut random = Random(setting("POWER_SEED", 1));
    let limit = Duration::from_secs(900 + cuts * 120);
    let field = on_own_disks(Plan { limit, ..Plan::of(Backend::Local, 3) });
    let mut answered = Answered::default();
    for cut in 0..cuts {
        let command = answered.act(&field, cut);
        let delay = random.below(DELAY_MAX_MS);
        std::thread::sleep(Duration::from_millis(delay));
        let after = format!("cut {cut}, {delay} ms after {command}");
        cut_everywhere(&field);
        field.each(&NODES, |node| field.start(node));
        field.await_other_service();
        answered.check(&field, &after);
        println!("{after}: all is there");
    }
}

/// etcd stays away after the cut. `before`: what each node does between the last change and the cut.
fn check_serves_from_files(before: &str) {
    let field = on_own_disks(Plan::of(Backend::Etcd, 3));
    field.await_other_service();
    field.form_pool(3);
    for name in ["a", "v"] {
        field.must(1, &format!("volume create {name} replica 3 node{{1,2,3}}:/srv/b/{name} force"));
        field.must(1, &format!("volume start {name}"));
    }
    field.agree(&NODES).unwrap();
    NODES.iter().for_each(|node| must(field.node(*node), "sync -f /mnt/lib /mnt/bricks"));
    field.must(1, "volume set v diagnostics.latency-measurement on cluster.shd-max-threads 2");
    field.each(&NODES, |node| must(field.node(node), before));
    field.cut_off_service();
    cut_everywhere(&field);
    // The cut does that too, unless a program beside the test has flushed all file systems.
    must(field.node(1), "truncate -s 0 /var/lib/glusterd/vols/v/*.vol");
    field.each(&NODES, |node| field.start(node));
    field.until("the bricks run", SETTLE, |field| {
        bricks(field).iter().all(|it| it.lines().count() == 2)
    });
    // The first volume's self-heal daemon fetches its volfile, and is sent that of the second one.
    field
        .node(1)
        .until("it heals", SETTLE, |it| it.sh("[ -s /run/gluster/shd/v/v-shd.pid ]").exit == 0);
    field.mount("v");
    must(&field.client, "echo after > /mnt/m/file");
}

/// By then the daemon has flushed the folder, and so the names of the volfiles without their texts.
#[test]
fn volfiles_that_a_cut_has_emptied_keep_no_volume_down() {
    check_serves_from_files("sleep 3");
}

/// Another program flushes the file system's log before the daemon would flush anything.
#[test]
fn a_cut_right_after_a_change_keeps_no_volume_down() {
    check_serves_from_files(
        "kill -KILL $(cat /run/glusterd.pid); touch /mnt/lib/other; sync /mnt/lib/other; xfs_io -x -c shutdown /mnt/lib",
    );
}

/// The note of the pool's last change tells the third node that the service has forgotten its probe, and has not detached it.
#[test]
fn a_service_that_is_set_back_after_a_cut_takes_no_volume_from_a_node() {
    let field = on_own_disks(Plan::of(Backend::Etcd, 3));
    field.await_other_service();
    field.form_pool(2);
    field.must(1, "volume create v node1:/srv/b/v force");
    field.must(1, "volume start v");
    field.with_service_stopped("cp -a /run/etcd /run/backup");
    field.must_soon(1, "peer probe node3");
    field.must_soon(1, "volume add-brick v node3:/srv/b/v force");
    field.agree(&NODES).unwrap();
    // By then the daemon has flushed the folder, and so the name of the note.
    std::thread::sleep(Duration::from_secs(3));
    cut_everywhere(&field);
    field.with_service_stopped("rm -r /run/etcd && mv /run/backup /run/etcd");
    field.each(&NODES, |node| field.start(node));
    let has_volume = || field.node(3).path("/var/lib/glusterd/vols/v/info").exists();
    field.until("the third node waits, or has dropped its volume", SETTLE, |it| {
        !has_volume()
            || it.node(3).sh("glusterd coordinator status").out.contains("coordinator keep")
    });
    assert!(has_volume(), "{}", field.logs());
    field.until("the files are kept", SETTLE, |it| {
        it.node(1).sh("glusterd coordinator keep files --yes").exit == 0
    });
    field.agree(&NODES).unwrap_or_else(|why| panic!("{why}\n{}", field.logs()));
    assert!(field.must(3, "volume info v").contains("node3:/srv/b/v"));
}

/// Nothing but the note of the last change tells the node that the service has forgotten a deletion.
#[test]
fn a_service_that_is_set_back_is_seen_beside_a_damaged_note_of_the_pool() {
    let field = Field::pool(Plan::of(Backend::Etcd, 3), 3);
    for name in ["v", "w"] {
        field.must(1, &format!("volume create {name} replica 3 node{{1,2,3}}:/srv/b/{name} force"));
    }
    field.with_service_stopped("cp -a /run/etcd /run/backup");
    field.must_soon(1, "volume delete w");
    let has_volume = || field.node(3).path("/var/lib/glusterd/vols/w/info").exists();
    field.agree(&NODES).unwrap();
    field.until("the third node has deleted it", SETTLE, |_| !has_volume());
    field.each(&NODES, |node| field.node(node).end("TERM"));
    field.with_service_stopped("rm -r /run/etcd && mv /run/backup /run/etcd");
    must(field.node(3), ": > /var/lib/glusterd/coordination/pool.info");
    field.start(3);
    field.until("it asks, or has the volume again", SETTLE, |it| {
        has_volume() || it.node(3).sh("glusterd coordinator status").out.contains("was set back")
    });
    assert!(!has_volume(), "{}", field.logs());
}

/// The daemon starts twice before it reaches the pool.
#[test]
fn an_emptied_identity_does_not_raise_the_op_version() {
    let field = Field::new(Plan::of(Backend::Etcd, 3));
    let older = "printf 'UUID=%s\\noperating-version=90000\\n' $(cat /proc/sys/kernel/random/uuid) > /var/lib/glusterd/glusterd.info";
    NODES.iter().for_each(|node| must(field.node(*node), older));
    field.each(&NODES, |node| field.start(node));
    field.await_other_service();
    field.form_pool(3);
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/v force");
    field.agree(&NODES).unwrap();
    field.node(3).end("TERM");
    must(field.node(3), ": > /var/lib/glusterd/glusterd.info");
    field.cut_off(3);
    field.start(3);
    field.node(3).end("TERM");
    field.heal();
    field.start(3);
    field.must_soon(3, "volume set v user.mark 1");
    let shown = field.must(1, "volume get all cluster.op-version");
    assert!(shown.contains("90000"), "{shown}");
    let info = field.node(3).read("/var/lib/glusterd/glusterd.info");
    assert!(info.ends_with("\noperating-version=90000\n"), "{info}");
}

/// A started volume whose files are on the disks, and that nobody mounts. `script` makes the files.
fn with_files(bricks: &str, script: &str) -> Field {
    let field = on_own_disks(Plan::of(Backend::Local, 3));
    field.form_pool(3);
    field.must(1, &format!("volume create v {bricks} force"));
    field.must(1, "volume start v");
    field.mount("v");
    must(&field.client, &format!("set -e; (cd /mnt/m; {script}); umount /mnt/m"));
    field.each(&NODES, |node| must(field.node(node), "sync -f /srv/b"));
    field
}

/// The new brick would count as a whole copy, with nothing to heal.
#[test]
fn a_new_copy_is_healed_after_a_power_cut() {
    let field = with_files("replica 3 node{1,2,3}:/srv/b/v", "mkdir d; echo old > d/f");
    field.must(1, "volume set v cluster.self-heal-daemon off");
    field.must(1, "volume replace-brick v node3:/srv/b/v node3:/srv/b/new commit force");
    cut_everywhere(&field);
    for node in [1, 2] {
        must(
            field.node(node),
            "getfattr -n trusted.afr.v-client-2 -e hex /srv/b/v | grep '=0x.*[1-9]'",
        );
    }
    field.each(&NODES, |node| field.start(node));
    field.until("healing is on", SETTLE, |it| {
        it.gluster(1, "volume set v cluster.self-heal-daemon on").exit == 0
    });
    field.until("the new brick has the file", SETTLE, |it| {
        let _not_up_yet = it.gluster(1, "volume heal v");
        it.node(3).sh("cat /srv/b/new/d/f").out == "old\n"
    });
}

/// Healing may have cleared the mark from before the commit, since the old brick answered for the new one.
#[test]
fn the_last_mark_of_a_copy_whose_old_brick_runs_on_is_there_after_a_power_cut() {
    let field = with_files("replica 3 node{1,2,3}:/srv/b/v", "mkdir d; echo old > d/f");
    field.must(1, "volume set v cluster.self-heal-daemon off");
    field.node(3).end("TERM");
    field.until("its session has ended", SETTLE, |it| {
        it.connected(1) == 1 && it.gluster(1, "volume set v user.mark away").exit == 0
    });
    field.must(1, "volume replace-brick v node3:/srv/b/v node2:/srv/b/new commit force");
    let mark = || field.node(1).sh("getfattr -n trusted.afr.v-client-2 -e hex /srv/b/v").out;
    let before = mark();
    cut_everywhere(&field);
    assert!(before.contains("=0x") && mark() == before, "{before} {}", mark());
}

/// The volume is stopped, so that no brick's start flushes anything.
#[test]
fn a_new_set_has_the_owner_of_the_volumes_root_after_a_power_cut() {
    let field = with_files("node{1,2}:/srv/b/v", "chown 7:8 .; chmod 750 .");
    field.must(1, "volume stop v");
    field.must(1, "volume add-brick v node3:/srv/b/v force");
    cut_everywhere(&field);
    assert_eq!(field.node(3).sh("stat -c '%u:%g %a' /srv/b/v").out, "7:8 750\n");
}

/// The brick would stay down after the boot.
#[test]
fn the_mark_that_a_forced_start_has_put_back_is_there_after_a_power_cut() {
    let field = with_files("node{1,2}:/srv/b/v", "mkdir d");
    field.must(1, "volume stop v");
    must(field.node(2), "setfattr -x trusted.glusterfs.volume-id /srv/b/v && sync -f /srv/b");
    field.must(1, "volume start v force");
    cut_everywhere(&field);
    must(field.node(2), "getfattr -n trusted.glusterfs.volume-id /srv/b/v");
}

#[test]
fn a_limit_of_quota_is_there_after_a_power_cut() {
    let field = with_files("replica 3 node{1,2,3}:/srv/b/v", "mkdir d");
    field.must(1, "volume quota v enable");
    field.must(1, "volume quota v limit-usage /d 1MB");
    cut_everywhere(&field);
    field.each(&NODES, |node| must(field.node(node), "getfattr -m - /srv/b/v/d | grep limit-set"));
}
