//! Every command on snapshots once, in a life in which the daemon dies in the middle of a `create` and of a
//! `restore`. Short enough to be run on thin volumes as well, in the gate.

use super::{
    Done, SETTLE, Sandbox, copies, delete_last_copies, delete_unused_bricks, machine, mount, must,
    on_thin_volumes, own_mounts,
};
use crate::documents::repository;
use crate::unreadable::{HANG, is_online};
use std::process::Command;

/// The program that takes a brick's snapshot, and a word of its command line.
fn taker() -> (&'static str, &'static str) {
    match on_thin_volumes() {
        true => ("/usr/sbin/lvm", "lvcreate"),
        false => ("/usr/bin/btrfs", "snapshot"),
    }
}

/// Has the daemon die when it runs `program` for something with `word` in its command line. The program goes on.
fn dies_at(machine: &Sandbox, program: &str, word: &str, line: &str) -> Done {
    machine.intercept(program, word, "kill -9 $(cat /run/glusterd.pid)");
    let said = machine.gluster(line);
    let is_dead = "timeout 20 sh -c 'while kill -0 $(cat /run/glusterd.pid); do sleep 0.05; done'";
    must(machine, &format!("umount -l {program}; {is_dead}"));
    machine.start();
    said
}

#[test]
fn a_daemon_that_dies_leaves_all_or_nothing() {
    let machine = machine();
    must(&machine, "echo one > /mnt/m/file");
    let (taker, word) = taker();
    let said = dies_at(&machine, taker, word, "snapshot create s v no-timestamp");
    assert_ne!(said.exit, 0, "{said:?}");
    assert_eq!(machine.must("snapshot list"), "No snapshots present\n");
    machine.until("nothing left", SETTLE, |machine| copies(machine).is_empty());

    let made = machine.must("snapshot create s v no-timestamp");
    assert_eq!(made, "snapshot create: success: Snap s created successfully\n");
    must(&machine, "echo two > /mnt/m/file; umount /mnt/m");
    let active = machine.must("snapshot activate s");
    assert_eq!(active, "Snapshot activate: s: Snap activated successfully\n");
    mount(&machine, "snaps/s/v");
    assert_eq!(must(&machine, "cat /mnt/m/file; umount /mnt/m").out, "one\n");
    let cloned = machine.must("snapshot clone c s");
    assert_eq!(cloned, "snapshot clone: success: Clone c created successfully\n");
    machine.must("snapshot deactivate s");
    // Of another moment than the one that the volume goes back to.
    machine.must("snapshot create gone v no-timestamp");

    machine.must("volume stop v");
    dies_at(&machine, "/usr/bin/mount", "/run/gluster/snaps/", "snapshot restore s");
    assert_eq!(machine.must("snapshot list"), "gone\n");
    let gone = machine.must("snapshot delete gone");
    assert_eq!(gone, "snapshot delete: gone: snap removed successfully\n");
    machine.must("volume start v");
    mount(&machine, "v");
    assert_eq!(must(&machine, "cat /mnt/m/file; umount /mnt/m").out, "one\n");
    // The bricks of the volume and of its clone, all mounted.
    assert_eq!((copies(&machine).len(), own_mounts(&machine)), (6, 6));
    let files = must(&machine, "cat /run/gluster/snaps/*/brick?/brick/file").out;
    assert_eq!(files, "one\n".repeat(6));
    machine.must("volume stop v");
    for volume in ["v", "c"] {
        machine.must(&format!("volume delete {volume}"));
    }
    delete_last_copies(&machine, 6);
    assert_eq!(own_mounts(&machine), 0);

    // A snapshot of the whole file system would have the brick in another place.
    must(&machine, "mkdir /srv/b1/part /srv/bound && mount --bind /srv/b1/part /srv/bound");
    machine.must("volume create w node1:/srv/bound/brick");
    machine.must("volume start w");
    let said = machine.gluster("snapshot create s w");
    let why = if on_thin_volumes() { "lies in a bind mount" } else { "is a bind mount" };
    assert!(said.exit != 0 && said.err.contains(why), "{said:?}");
}

/// They need device-mapper, which not every machine has.
#[test]
fn thin_volumes_do_as_well() {
    let test = "snapshots::struck::a_daemon_that_dies_leaves_all_or_nothing";
    let mut under = Command::new("timeout");
    under.args(["--signal=KILL", "1200"]).arg(repository().join("scripts/own-kernel"));
    let done =
        under.arg(std::env::current_exe().unwrap()).args(["--exact", test]).output().unwrap();
    let said = String::from_utf8_lossy(&done.stdout);
    let why = String::from_utf8_lossy(&done.stderr);
    assert!(done.status.success() && said.contains("1 passed"), "{said}\n{why}");
}

/// Here the barrier times out. A brick that loads its volfile, as for a signer, lifts it too.
#[test]
fn no_snapshot_is_made_if_a_brick_has_let_writers_go_on() {
    let (machine, (taker, word)) = (machine(), taker());
    machine.must("volume set v features.barrier-timeout 1");
    machine.intercept(taker, word, "sleep 4");
    let said = machine.gluster("snapshot create s v no-timestamp");
    assert!(said.err.contains("Writes could not be held back long enough"), "{said:?}");
    machine.until("nothing left", SETTLE, |machine| copies(machine).is_empty());
    machine.must("volume reset v features.barrier-timeout");
    machine.must("volume set v changelog.changelog on");
    // A brick may load the new volfile only now.
    machine.until("a snapshot", SETTLE, |machine| {
        let said = machine.gluster("snapshot create s v no-timestamp");
        assert!(said.exit == 0 || said.err.contains("held back long enough"), "{said:?}");
        said.exit == 0
    });
}

/// A machine with the clone `c` of its volume, and no snapshot.
fn with_clone() -> Sandbox {
    let machine = machine();
    for line in [
        "snapshot create s v no-timestamp",
        "snapshot activate s",
        "snapshot clone c s",
        "snapshot delete s",
    ] {
        machine.must(line);
    }
    machine
}

#[test]
fn a_clone_keeps_what_its_files_need_before_its_first_start() {
    let machine = machine();
    must(&machine, "echo x > /mnt/m/f");
    machine.must("volume set v features.worm on features.ctime off");
    machine.must("snapshot create s v no-timestamp");
    machine.must("snapshot activate s");
    machine.must("snapshot clone c s");
    machine.gluster("volume reset c");
    let no = machine.gluster("volume set c features.ctime on");
    let info = machine.gluster("volume info c").out;
    assert!(info.contains("features.worm: on") && info.contains("features.ctime: off"), "{info}");
    assert!(no.err.contains("was switched off"), "{no:?}");
}

#[test]
fn a_disk_that_hangs_below_a_clone_keeps_no_other_brick_down() {
    let machine = with_clone();
    machine.must("volume start c");
    let late = "/srv/late";
    machine.must(&format!("volume create w node1:{late} force"));
    machine.must("volume start w");
    machine.end("TERM");
    let hang = HANG.replace("/srv/b/a", "$(ls -d /run/gluster/snaps/*/brick1)");
    must(
        &machine,
        &format!("umount /mnt/m; pkill -KILL -x glusterfsd; mv {late} {late}.away && {hang}"),
    );
    machine.start();
    machine.until("the clone's brick is given up", SETTLE, |it| {
        it.sh("grep -q 'brick not started.*does not answer' /var/log/glusterfs/glusterd.log").exit
            == 0
    });
    must(&machine, &format!("mv {late}.away {late}"));
    machine.until("the late brick runs", SETTLE, |it| is_online(it, &format!("w node1:{late}")));
    must(&machine, "kill $(cat /run/disk.pid)");
}

const DUMP: &str = "glusterd coordinator dump local: /run/before.json";

/// Returns what the restore has said.
fn restore_dump(machine: &Sandbox) -> String {
    machine.end("TERM");
    let said = must(machine, "glusterd coordinator restore --replace /run/before.json local:").out;
    machine.start();
    said
}

/// Deleting that snapshot, by hand or by `auto-delete`, would delete the volume's latest files.
#[test]
fn a_backup_does_not_make_a_snapshot_of_the_bricks_of_a_deleted_volume() {
    let machine = machine();
    must(&machine, "umount /mnt/m");
    machine.must("snapshot create s v no-timestamp");
    must(&machine, DUMP);
    for line in ["volume stop v", "snapshot restore s", "volume delete v"] {
        machine.must(line);
    }
    let said = restore_dump(&machine);
    assert!(said.contains("snapshot s: restored since the backup"), "{said}");
    assert_eq!(machine.must("snapshot list"), "No snapshots present\n");
    delete_last_copies(&machine, 3);
}

/// No record says any more that the snapshot was restored.
#[test]
fn a_backup_in_an_empty_store_does_not_delete_the_bricks_of_a_deleted_volume() {
    let machine = machine();
    must(&machine, "umount /mnt/m");
    machine.must("snapshot create s v no-timestamp");
    machine.must("snapshot activate s");
    must(&machine, DUMP);
    for line in ["volume stop v", "snapshot restore s", "volume delete v"] {
        machine.must(line);
    }
    machine.end("TERM");
    must(&machine, "rm -r /var/lib/glusterd/coordination/local");
    must(&machine, "glusterd coordinator restore /run/before.json local:");
    machine.start();
    delete_unused_bricks(&machine);
    assert_eq!(machine.must("snapshot list"), "s\n");
    machine.must("snapshot delete s");
    machine
        .until("its bricks end", SETTLE, |it| it.sh("pgrep -f 'glusterfsd.*/snap[s]/'").exit != 0);
    delete_last_copies(&machine, 3);
    assert_eq!(must(&machine, "ls /var/lib/glusterd/coordination/volume-bricks").out, "");
}

/// After a reboot the daemon does not mount it any more, and the top of the btrfs is where an administrator finds the files.
#[test]
fn no_brick_is_made_or_deleted_on_the_file_system_of_an_unused_brick() {
    let machine = with_clone();
    machine.must("volume delete c");
    let kept = format!("/run/top/{}", copies(&machine)[0]);
    must(&machine, "umount /run/gluster/snaps/*/brick?");
    let no = machine.gluster(&format!("volume create w node1:{kept}/other force"));
    assert!(no.err.contains("would lie on the file system of a snapshot"), "{no:?}");

    // As stock's daemon or a former build would have made it.
    must(&machine, &format!("mv {kept} /run/top/aside; mkdir {kept}; mount -t tmpfs none {kept}"));
    machine.must(&format!("volume create w node1:{kept}/other force"));
    must(
        &machine,
        &format!(
            "set -e; cp -a {kept}/other /run/top/aside; umount {kept}; rmdir {kept}; mv /run/top/aside {kept}"
        ),
    );
    machine.until("the others are deleted", SETTLE, |machine| {
        delete_unused_bricks(machine);
        copies(machine).len() <= 1 && machine.sh("glusterd health").out.contains("no brick of w")
    });
    machine.must("volume delete w");
    machine.must("volume set v user.mark 1");
    must(&machine, &format!("sleep 1; ls {kept}/other"));
    delete_last_copies(&machine, 1);
}

/// The driver for btrfs mounts something for a status. Each such mount would stay until the daemon's next start, and the kernel allows 100,000 in all. Any user of the node can ask.
#[test]
fn a_caller_that_hangs_up_leaves_no_mount_behind() {
    let machine = machine();
    machine.must("snapshot create s v no-timestamp");
    machine.must("snapshot activate s");
    machine.intercept(
        "/bin/mount",
        "subvolid=5",
        "touch /run/asked; until [ -e /run/gone ]; do sleep 0.05; done",
    );
    must(
        &machine,
        "exec 3<> /dev/tcp/127.0.0.1/24010; printf 'GET /api/v1/snapshots/s/status HTTP/1.1\\r\\nHost: localhost\\r\\n\\r\\n' >&3
         timeout 20 sh -c 'until [ -e /run/asked ]; do sleep 0.05; done' || exit; exec 3>&-; sleep 1; touch /run/gone",
    );
    machine.must("snapshot status s");
    machine.until("the folders of mounts are gone", SETTLE, |it| {
        must(it, "ls -A /run/gluster/btrfs").out.is_empty()
    });
}

/// The backup says that the clone's bricks are being made, so they count as left over by a command that has died.
#[test]
fn a_backup_from_the_making_of_a_clone_does_not_delete_its_files_with_it() {
    let (machine, (taker, word)) = (machine(), taker());
    machine.must("snapshot create s v no-timestamp");
    machine.must("snapshot activate s");
    let our_dump = format!("{}/{DUMP}", crate::sandbox::our_folder());
    machine.intercept(
        taker,
        word,
        &format!("mkdir /run/once 2> /dev/null && {our_dump} > /run/dumped 2>&1"),
    );
    machine.must("snapshot clone c s");
    must(&machine, "cat /run/dumped; grep -q 'unowned.*made' /run/before.json");
    restore_dump(&machine);
    let refusals =
        || machine.read("/var/log/glusterfs/glusterd.log").matches("a volume's, and stays").count();
    machine.until("the removal is refused", SETTLE, |_| refusals() > 0);
    machine.must("volume delete c");
    let before = refusals();
    machine.must("volume set v user.mark 1");
    machine.until("it is tried again", SETTLE, |it| refusals() > before || copies(it).len() < 6);
    machine.must("snapshot delete s");
    machine.until("the snapshot is removed", SETTLE, |machine| copies(machine).len() <= 3);
    delete_last_copies(&machine, 3);
}

/// Mounts FUSE in the name of a user, as `fusermount` does, and moves that to a path that the mount table shows with 17 MB.
const LONG_MOUNT: &str = r#"python3 -c "
import ctypes, os
os.makedirs('/run/user/a/m')
options = b'fd=%d,rootmode=40000,user_id=65534,group_id=65534' % os.open('/dev/fuse', os.O_RDWR)
assert ctypes.CDLL(None).mount(b'x', b'/run/user/a/m', b'fuse', 0, options) == 0
os.chdir('/run/user')
for _ in range(17000): os.mkdir(' ' * 255); os.chdir(' ' * 255)
os.rename('/run/user/a', 'a')""#;

#[test]
fn what_a_user_has_mounted_keeps_no_snapshot_from_being_made() {
    let machine = machine();
    must(&machine, LONG_MOUNT);
    for line in ["snapshot create s v no-timestamp", "snapshot activate s", "snapshot delete s"] {
        machine.must(line);
    }
}

/// The administrator would run it with the advice.
#[test]
fn the_name_of_a_users_subvolume_goes_into_no_advice() {
    let machine = machine();
    must(&machine, "btrfs subvolume create '/srv/b1/brick/x;reboot;'");
    let no = machine.gluster("snapshot create s v no-timestamp");
    assert!(
        no.err.contains("x%3Breboot%3B is a btrfs subvolume") && !no.err.contains(";reboot"),
        "{no:?}"
    );
}

/// Until the link is read, nobody knows that the brick lies on the clone's file system.
#[test]
fn no_file_system_is_deleted_while_the_way_to_a_brick_cannot_be_read() {
    let machine = with_clone();
    machine.must("volume delete c");
    let kept = format!("/run/top/{}", copies(&machine)[0]);
    // The brick's record says where the link has led at first.
    must(&machine, "mkdir -p /srv/b/a /srv/b/first && ln -s ../first /srv/b/a/link");
    machine.must("volume create w node1:/srv/b/a/link/other force");
    let advice = "glusterd health | grep -o 'glusterd brick delete [^ ]* --yes' > /run/delete";
    machine.until("the bricks are named", SETTLE, |it| it.sh(advice).exit == 0);
    // As stock's daemon or a former build would have made it.
    must(
        &machine,
        &format!(
            "set -e; cp -a /srv/b/a/link/other {kept}; rm -r /srv/b/a/link; ln -s {kept} /srv/b/a/link; {HANG}"
        ),
    );
    must(&machine, "setsid sh /run/delete > /dev/null 2>&1 &");
    machine.until("the wait is over", SETTLE, |it| {
        !it.path(&kept).exists()
            || it.sh("grep 'a link may lead' /var/log/glusterfs/glusterd.log").exit == 0
    });
    must(&machine, &format!("ls {kept}/other && kill $(cat /run/disk.pid) && umount -l /srv/b/a"));
    machine.until("the others are deleted", SETTLE, |machine| {
        delete_unused_bricks(machine);
        copies(machine).len() <= 1
    });
    must(&machine, "ls /srv/b/a/link/other");
}

/// Without a daemon the bricks would hold writes back for two minutes.
#[test]
fn a_daemon_that_is_stopped_during_a_snapshot_lets_writers_go_on() {
    let (machine, (taker, word)) = (machine(), taker());
    must(&machine, "echo x > /mnt/m/file");
    machine.intercept(taker, word, "touch /run/taking; sleep 5");
    std::thread::scope(|scope| {
        scope.spawn(|| machine.gluster("snapshot create s v no-timestamp"));
        machine.until("writers wait", SETTLE, |it| it.path("/run/taking").exists());
        machine.end("TERM");
    });
    must(&machine, "(rm /mnt/m/file; touch /run/removed) > /dev/null 2>&1 &");
    machine.until("the file is removed", SETTLE, |it| it.path("/run/removed").exists());
    machine.start();
    assert_eq!(machine.must("snapshot list"), "No snapshots present\n");
}
