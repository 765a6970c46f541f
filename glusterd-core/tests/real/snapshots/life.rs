//! One machine: every command, its texts, and what is left.

use super::{SETTLE, copies, delete_last_copies, machine, make_bricks, mount, must, own_mounts};
use crate::operators::finds;
use crate::sandbox::{Kind, Sandbox, is_release_11};
use std::time::Duration;

#[test]
fn a_snapshot_from_its_making_to_its_end() {
    let machine = machine();
    must(&machine, "echo one > /mnt/m/file");
    assert_eq!(machine.must("snapshot list"), "No snapshots present\n");
    let made = machine.must("snapshot create s1 v no-timestamp description 'first one'");
    assert_eq!(made, "snapshot create: success: Snap s1 created successfully\n");
    must(&machine, "echo two > /mnt/m/file");
    let again = machine.gluster("snapshot create s1 v no-timestamp");
    let text = "snapshot create: failed: Snapshot s1 already exists\n";
    assert_eq!((again.exit, again.err.as_str()), (1, text));

    let info = machine.must("snapshot info");
    for part in [
        "Snapshot                  : s1\n",
        "Description               : first one\n",
        "\tOrigin Volume name        : v\n\tSnaps taken for v      : 1\n\tSnaps available for v  : 255\n",
        "\tStatus                    : Stopped\n",
    ] {
        assert!(info.contains(part), "{info}");
    }
    let status = machine.must("snapshot status s1");
    assert_eq!(status.matches("N/A (Deactivated Snapshot)").count(), 3, "{status}");
    assert!(machine.must("volume info v").contains("Snapshot Count: 1\n"));
    assert_eq!((copies(&machine).len(), own_mounts(&machine)), (3, 0));

    machine.must("snapshot activate s1");
    let status = machine.must("snapshot status s1");
    assert_eq!(status.matches("Brick Running     :   Yes").count(), 3, "{status}");
    assert_eq!(own_mounts(&machine), 3);
    // The bricks may lie in a folder that others cannot enter, with programs that run as their owners.
    let listed = machine.sh("su nobody -s /bin/sh -c 'ls /run/gluster/snaps'");
    assert!(listed.exit != 0 && listed.out.is_empty(), "{listed:?}");
    let open = machine.sh("grep ' /run/gluster/' /proc/mounts | grep -v nosuid,nodev").out;
    assert_eq!(open, "");
    must(&machine, "umount /mnt/m");
    mount(&machine, "snaps/s1/v");
    assert_eq!(machine.sh("cat /mnt/m/file").out, "one\n");
    assert!(machine.sh("echo x > /mnt/m/file").err.contains("Read-only file system"));
    must(&machine, "umount /mnt/m");

    machine.must("snapshot deactivate s1");
    assert_eq!((copies(&machine).len(), own_mounts(&machine)), (3, 0));
    let refused = machine.gluster("volume stop v; gluster --mode=script volume delete v");
    assert!(refused.err.contains("Cannot delete Volume v ,as it has 1 snapshots."), "{refused:?}");
    machine.must("snapshot delete s1");
    assert_eq!((copies(&machine).len(), own_mounts(&machine)), (0, 0));
    assert_eq!(
        machine.sh("ls /var/lib/glusterd/snaps /run/gluster/snaps").out.matches("s1").count(),
        0
    );
}

#[test]
fn a_volume_is_restored_and_cloned() {
    let machine = machine();
    for text in ["one", "two"] {
        must(&machine, &format!("echo {text} > /mnt/m/file"));
        machine.must(&format!("snapshot create {text} v no-timestamp"));
    }
    must(&machine, "echo three > /mnt/m/file");
    machine.must("snapshot activate two");
    let cloned = machine.must("snapshot clone c two");
    assert_eq!(cloned, "snapshot clone: success: Clone c created successfully\n");
    must(&machine, "umount /mnt/m");
    let refused = machine.gluster("snapshot restore one");
    assert!(refused.err.contains("Volume needs to be stopped before restoring"), "{refused:?}");
    machine.must("volume stop v");
    for text in ["one", "two"] {
        machine.must(&format!("snapshot restore {text}"));
        machine.must("volume start v");
        mount(&machine, "v");
        assert_eq!(machine.sh("cat /mnt/m/file").out, format!("{text}\n"));
        must(&machine, "echo more > /mnt/m/new; umount /mnt/m");
        // Also with a new daemon, after all mounts are gone.
        machine.must("volume stop v");
        machine.end("TERM");
        must(
            &machine,
            "pkill -x glusterfsd; while pgrep -x glusterfsd; do sleep 0.1; done; umount /run/gluster/snaps/*/brick*",
        );
        machine.start();
    }
    assert_eq!(machine.must("snapshot list"), "No snapshots present\n");
    machine.must("volume start c");
    mount(&machine, "c");
    assert_eq!(machine.sh("cat /mnt/m/file; ls /mnt/m").out, "two\nfile\n");
    must(&machine, "umount /mnt/m");
    // The clone's bricks and those of the volume, which came out of the second snapshot.
    assert_eq!(copies(&machine).len(), 6);
    for volume in ["c", "v"] {
        machine.gluster(&format!("volume stop {volume}"));
        machine.must(&format!("volume delete {volume}"));
    }
    // As under stock's daemon, deleting a volume deletes no files.
    finds(&machine, &["brick-unused"; 6], 0);
    assert_eq!(must(&machine, "cat /run/gluster/snaps/*/brick?/brick/file | grep -c .").out, "6\n");
    delete_last_copies(&machine, 6);
    assert_eq!(own_mounts(&machine), 0);
}

/// A restored volume has bricks that came out of a snapshot. What it leaves of them has files.
#[test]
fn a_brick_that_nobody_uses_is_named_until_it_is_deleted() {
    let machine = machine();
    machine.must("snapshot create s v no-timestamp");
    must(&machine, "umount /mnt/m");
    machine.must("volume stop v");
    machine.must("snapshot restore s");
    machine.must("volume start v");
    let info = machine.must("volume info v");
    let old = info.lines().find_map(|line| line.strip_prefix("Brick1: ")).unwrap().trim();
    machine.must(&format!("volume replace-brick v {old} node1:/srv/b/new commit force"));
    finds(&machine, &["brick-unused"], 0);
    let remedy = format!("glusterd brick delete {old} --yes");
    let told = machine.sh("glusterd health").out;
    assert!(told.contains(&format!("'{remedy}'")), "{told}");
    let before = copies(&machine).len();
    machine.intercept("/bin/btrfs", "delete", "sleep 2");
    assert!(must(&machine, &remedy).out.ends_with(" is deleted\n"));
    assert_eq!(copies(&machine).len(), before - 1);
    finds(&machine, &[], 0);
}

/// `.snaps` shows what is active, within seconds.
#[test]
fn snapshots_show_through_a_mount() {
    let machine = machine();
    must(&machine, "mkdir /mnt/m/dir; echo one > /mnt/m/dir/file");
    machine.must("snapshot create s1 v no-timestamp");
    machine.must("snapshot activate s1");
    // Stock's daemon of 11 starts no brick of a snapshot without the volume's mark, that of 10 none with it.
    let marks = "getfattr -e hex -n trusted.glusterfs.volume-id /srv/b1/brick /run/gluster/snaps/*/brick1/brick | grep = | uniq | wc -l";
    assert_eq!(must(&machine, marks).out, if is_release_11() { "1\n" } else { "2\n" });
    machine.must("volume set v features.uss enable");
    let shows = |text: &str| {
        let since = std::time::Instant::now();
        machine.until("a list of snapshots", Duration::from_secs(30), |machine| {
            machine.sh("ls /mnt/m/.snaps | xargs").out.trim() == text
        });
        println!("{text} after {:?}", since.elapsed());
    };
    shows("s1");
    assert_eq!(machine.sh("cat /mnt/m/.snaps/s1/dir/file; ls /mnt/m/dir/.snaps").out, "one\ns1\n");
    assert!(machine.must("volume status v").contains("Snapshot Daemon on localhost"));
    machine.must("snapshot create s2 v no-timestamp");
    machine.must("snapshot activate s2");
    shows("s1 s2");
    machine.must("snapshot delete s1");
    shows("s2");
    // It has heard of these changes, and not found them when it connected again.
    let log = machine.read("/var/log/glusterfs/snaps/v/snapd.log");
    assert!(!log.contains("snapview-server: readv on"), "{log}");

    // A name may begin with a hyphen, and a client may come before its snapshot is active.
    machine.must("snapshot create -s v no-timestamp");
    must(&machine, "mkdir /mnt/early; glusterfs -s node1 --volfile-id /snaps/-s/v /mnt/early");
    machine.must("snapshot activate -s");
    machine.until("the early client", super::SETTLE, |machine| {
        machine.sh("cat /mnt/early/dir/file").out == "one\n"
    });
}

/// Clients drop a brick that tells another volume id than the first one, and show the files of the others without a word.
#[test]
fn a_snapshot_shows_the_files_of_all_bricks_that_could_share_a_process() {
    let machine = Sandbox::new(Kind::Ours);
    make_bricks(&machine);
    machine.start();
    machine.must("volume set all cluster.brick-multiplex on");
    machine.must("volume create v node1:/srv/b{1,2,3}/brick force");
    machine.must("volume start v");
    mount(&machine, "v");
    must(&machine, "touch /mnt/m/f{1..30}; umount /mnt/m");
    machine.must("snapshot create s v no-timestamp");
    machine.must("snapshot activate s");
    mount(&machine, "snaps/s/v");
    machine.until("all files", SETTLE, |machine| machine.sh("ls /mnt/m | wc -l").out == "30\n");

    // The notes of its bricks' processes go with a snapshot, since the run directory is small.
    must(&machine, "umount /mnt/m");
    machine.must("snapshot delete s");
    machine.until("no note of its bricks", SETTLE, |machine| {
        !must(machine, "ls /run/gluster/multiplexed/paths").out.contains("snaps")
    });
}

/// Taken by whoever leads, within a minute; a second one has to wait for the next hour. One that cannot be taken is
/// a finding until it is.
#[test]
fn a_schedule_takes_snapshots() {
    let machine = machine();
    let refused = machine.gluster("volume set v user.snapshots yearly=1");
    assert!(refused.err.contains("like hourly=24,daily=7,weekly=4"), "{refused:?}");
    must(&machine, "kill -9 $(pgrep -f 'glusterfs[d].*brick-name /srv/b2/brick')");
    machine.must("volume set v user.snapshots hourly=2");
    let late = "The snapshot v_hourly of v is due and cannot be taken: One or more bricks";
    machine.until("a finding", Duration::from_secs(60), |machine| {
        machine.sh("glusterd health").out.contains(late)
    });
    machine.must("volume start v force");
    machine.until("a snapshot", Duration::from_secs(150), |machine| {
        machine.must("snapshot list").starts_with("v_hourly_GMT-")
    });
    assert_eq!(machine.must("snapshot list v").lines().count(), 1);
    machine.until("no finding", Duration::from_secs(60), |machine| {
        machine.sh("glusterd health").exit == 0
    });
}

/// Its snapshots would lie inside the brick.
#[test]
fn a_brick_at_the_top_of_a_file_system_is_given_a_subvolume() {
    let machine = super::Sandbox::new(super::Kind::Ours);
    let disk = "truncate -s 300M /run/one.img; mkfs.btrfs -q /run/one.img
        mkdir -p /run/top /srv/one; mount -o loop /run/one.img /run/top
        mount $(awk '$2 == \"/run/top\" { print $1 }' /proc/mounts) /srv/one";
    must(&machine, disk);
    machine.start();
    machine.must("volume create v node1:/srv/one force");
    machine.must("volume start v");
    mount(&machine, "v");
    must(&machine, "echo one > /mnt/m/file; umount /mnt/m");
    let refused = machine.gluster("snapshot create s v no-timestamp");
    let way = refused.err.split_once("is stopped: ").and_then(|(_, way)| way.split_once(", and "));
    let (way, _) = way.unwrap_or_else(|| panic!("{refused:?}"));
    machine.must("volume stop v");
    must(&machine, way);
    machine.must("volume start v");
    machine.must("snapshot create s v no-timestamp");
    mount(&machine, "v");
    assert_eq!(machine.sh("cat /mnt/m/file; ls /mnt/m").out, "one\nfile\n");
    must(&machine, "umount /mnt/m");
    machine.must("snapshot delete s");
}

#[test]
fn bricks_without_a_snapshot_say_what_helps() {
    let machine = super::Sandbox::started(super::Kind::Ours);
    machine.must("volume create v node1:/srv/b/v");
    machine.must("volume start v");
    let refused = machine.gluster("snapshot create s v no-timestamp");
    let stocks = match crate::sandbox::is_release_11() {
        true => "Snapshots not supported for all bricks in volume v.",
        false => {
            "Snapshot is supported only for thin provisioned LV. Ensure that all bricks of v are thinly \
                provisioned LV."
        }
    };
    let text = format!("{stocks}\nBricks on btrfs will do as well: mkfs.btrfs DEVICE");
    assert!(refused.exit == 1 && refused.err.contains(&text), "{refused:?}");
}

/// What the package prints when it is removed.
#[test]
fn a_restored_volume_on_btrfs_runs_under_stock_with_lines_for_fstab() {
    if super::on_thin_volumes() {
        return eprintln!("stock's daemon mounts thin volumes by itself");
    }
    let machine = machine();
    must(&machine, "echo kept > /mnt/m/f && umount /mnt/m");
    for command in [
        "snapshot create s v no-timestamp",
        "volume stop v",
        "snapshot restore s",
        "volume start v",
    ] {
        machine.must(command);
    }
    machine.end("TERM");
    let functions = include_str!("../../../../packaging/debian/functions");
    let lines = must(&machine, &format!("{functions}\nmounts_for_stock | tee /run/fstab")).out;
    assert_eq!(lines.lines().count(), 3, "{lines}");
    // As after a reboot.
    machine.sh("pkill -9 glusterfs");
    machine.until("nothing is mounted", SETTLE, |machine| {
        machine.sh("umount /run/gluster/snaps/*/*; rmdir /run/gluster/snaps/*/*");
        own_mounts(machine) == 0
    });
    must(&machine, "mount -a -T /run/fstab && /usr/sbin/glusterd --pid-file=/run/glusterd.pid");
    mount(&machine, "v");
    assert_eq!(must(&machine, "cat /mnt/m/f").out, "kept\n");
}

/// Version 1.0.0 has made them at the top of the file system, which `/run/top` shows to everybody.
#[test]
fn snapshots_of_a_former_build_are_closed_to_users() {
    let machine = machine();
    must(&machine, "echo one > /mnt/m/file");
    for line in [
        "snapshot create s v no-timestamp",
        "snapshot activate s",
        "snapshot clone c s",
        "snapshot deactivate s",
        "volume start c",
    ] {
        machine.must(line);
    }
    must(&machine, "umount /mnt/m");
    mount(&machine, "c");
    machine.end("TERM");
    let as_before = "mv /run/top/gluster-snapshots/* /run/top && cd /var/lib/glusterd && rm -r coordination && \
                     sed -i 's#subvol=/gluster-snapshots/#subvol=/#' vols/c/bricks/* snaps/s/*/bricks/*";
    must(&machine, as_before);
    let read = || machine.sh("su nobody -s /bin/sh -c 'cat /run/top/*_?/brick/file'").out;
    assert_eq!(read(), "one\n".repeat(6));
    machine.start();
    machine.until("they are closed", SETTLE, |_| read().is_empty());
    assert_eq!(
        must(&machine, "echo two >> /mnt/m/file; cat /mnt/m/file; umount /mnt/m").out,
        "one\ntwo\n"
    );
    machine.until("a change is possible", SETTLE, |it| it.gluster("snapshot activate s").exit == 0);
    mount(&machine, "snaps/s/v");
    assert_eq!(must(&machine, "cat /mnt/m/file; umount /mnt/m").out, "one\n");
    for line in ["snapshot delete s", "volume stop c", "volume delete c"] {
        machine.must(line);
    }
    delete_last_copies(&machine, 3);
    machine.until("no link is left", SETTLE, |it| {
        must(it, "find /run/top -maxdepth 1 -type l").out.is_empty()
    });
}

#[test]
fn a_backup_of_the_files_changes_no_snapshot() {
    let machine = machine();
    let create = |name: &str| machine.must(&format!("snapshot create {name} v no-timestamp"));
    for name in ["nightly", "deleted"] {
        create(name);
    }
    machine.copy_folder("/var/lib/glusterd/snaps", &machine, "/run/backup");
    machine.must("snapshot delete all");
    for name in ["nightly", "later"] {
        create(name);
    }
    let info = machine.must("snapshot info");
    machine.end("TERM");
    must(&machine, "cd /var/lib/glusterd && rm -r snaps trash && cp -r /run/backup snaps");
    machine.start();
    let asked = machine.sh("glusterd coordinator keep").err;
    assert!(asked.contains("snapshot later"), "{asked}\n{}", machine.must("snapshot info"));
    must(&machine, "glusterd coordinator keep service --yes");
    assert_eq!(machine.must("snapshot info"), info);
    machine.until("the files are written anew", SETTLE, |machine| {
        machine.sh("ls /var/lib/glusterd/snaps").out == "later\nnightly\n"
    });
    machine.must("snapshot activate nightly");
}

const EDIT_HOST: &str = "cd /var/lib/glusterd; find vols -type f -exec sed -i s/node1/NODE1/g {} +; \
                for file in $(find vols -name '*node1*'); do mv $file ${file/node1/NODE1}; done";

/// The recipe edits the files of volumes, and not those of snapshots.
#[test]
fn a_restore_brings_no_host_back_that_was_edited_in_the_files() {
    let machine = machine();
    must(&machine, "echo one > /mnt/m/file; umount /mnt/m");
    machine.must("snapshot create s v no-timestamp");
    machine.must("volume stop v");
    machine.end("TERM");
    must(&machine, EDIT_HOST);
    machine.start();
    machine.must("snapshot restore s");
    let info = machine.must("volume info v");
    assert_eq!((info.matches("NODE1:").count(), info.contains("node1:")), (3, false), "{info}");
    machine.must("volume start v");
    mount(&machine, "v");
    assert_eq!(must(&machine, "cat /mnt/m/file").out, "one\n");
}

/// Stock's daemon moves the folder of a snapshot to the trash, and removes that.
#[test]
fn a_host_is_edited_beside_a_snapshot_that_another_daemon_has_deleted() {
    let machine = machine();
    must(&machine, "umount /mnt/m");
    machine.must("snapshot create s v no-timestamp");
    machine.must("volume stop v");
    machine.end("TERM");
    must(&machine, &format!("{EDIT_HOST}; rm -r snaps/s trash"));
    machine.start();
    machine.must("volume start v");
    assert_eq!(machine.must("snapshot list"), "No snapshots present\n");
}

#[test]
fn a_copy_of_a_snapshots_folder_is_not_taken_over() {
    let machine = machine();
    must(&machine, "umount /mnt/m");
    machine.must("snapshot create s v no-timestamp");
    machine.end("TERM");
    let unfinished = "cp -a snaps/s snaps/half; sed -i s/^status=2/status=1/ snaps/half/info";
    must(
        &machine,
        &format!(
            "cd /var/lib/glusterd; rm -r coordination; cp -a snaps/s snaps/old_s; {unfinished}"
        ),
    );
    machine.start();
    must(&machine, "grep 'snaps/half' /var/log/glusterfs/glusterd.log | grep 'left out'");
    machine.must("volume set v user.mark 1");
    assert_eq!(machine.must("snapshot list"), "s\n");
}
