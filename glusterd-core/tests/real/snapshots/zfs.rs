//! Snapshots on ZFS, with a stand-in for `zfs`: the kernel here has none. Decision 0134 says what was tried on ZFS itself.

use super::{SETTLE, must};
use crate::field::{Backend, Field, Plan};
use crate::sandbox::{Kind, STOCK, Sandbox, is_release_11};
use crate::writer::Writer;

/// `/srv/tank` passes for a dataset. A snapshot is a copy that cannot be written, a clone a copy of that. `/run/zfs/datasets` has
/// a line for each dataset: name, `canmount`, mount point.
const STAND_IN: &str = r#"set -e
mkdir -p /srv/tank /run/upper /run/work /run/zfs; mount -t tmpfs tank /srv/tank; mkdir -p /srv/tank/.zfs/snapshot
mount -t overlay -o lowerdir=/usr/sbin,upperdir=/run/upper,workdir=/run/work sbin /usr/sbin
cp -a /etc /run/own-etc; mount --bind /run/own-etc /etc; rm -f /etc/mtab
awk '$2 == "/srv/tank" { $3 = "zfs" } 1' /proc/mounts > /etc/mtab
printf 'tank\ton\t/srv/tank\n' > /run/zfs/datasets
cat > /usr/sbin/zfs <<'END'
#!/bin/bash
set -e
table=/run/zfs/datasets last=${@: -1}
at() { awk -v name="${1%@*}" '$1 == name { print $3 }' $table; }
shown() { echo "$(at $1)/.zfs/snapshot/${1#*@}"; }
case $1:$2 in
  list:-H) cat $table ;;
  list:-Ho) awk -v at="$(findmnt -no TARGET -T $last)" '$3 == at { print $1 }' $table | grep . ;;
  snapshot:*) to=$(shown $2); mkdir $to; cp -a $(at $2)/brick $to; mount --bind -o ro $to $to ;;
  destroy:*) umount -l $(shown $last); rm -r $(shown $last) ;;
  clone:-o)
    mkdir -p /run/zfs/$7/.zfs/snapshot; cp -a $(shown $6)/brick /run/zfs/$7
    printf '%s\t%s\t%s\n' $7 ${3#*=} ${5#*=} >> $table ;;
  set:canmount=on) sed -i "s|^$3\tnoauto|$3\ton|" $table ;;
  mount:*) mkdir -p $(at $2); mount --bind /run/zfs/$2 $(at $2) ;;
  *) exit 1 ;;
esac
END
chmod +x /usr/sbin/zfs"#;

fn shows(machine: &Sandbox, volume: &str, text: &str) {
    let read =
        format!("mount -t glusterfs node1:/{volume} /mnt/m && cat /mnt/m/file; umount /mnt/m");
    machine.until(&format!("{text} in {volume}"), SETTLE, |machine| {
        machine.sh(&read).out.trim() == text
    });
}

fn snapshots(machine: &Sandbox) -> usize {
    must(machine, "ls /srv/tank/.zfs/snapshot").out.lines().count()
}

#[test]
fn snapshots_on_zfs_outlast_this_daemon() {
    let machine = Sandbox::new(Kind::Ours);
    must(&machine, STAND_IN);
    must(&machine, STOCK);
    machine.must("volume create v node1:/srv/tank/brick force");
    machine.must("volume start v");
    super::mount(&machine, "v");
    must(&machine, "echo one > /mnt/m/file; umount /mnt/m");
    let take = |name: &str| {
        let taken = machine.gluster(&format!("snapshot create {name} v no-timestamp"));
        assert_eq!(taken.exit == 0, is_release_11(), "{taken:?}");
    };
    take("s1");
    take("s2");
    machine.end("TERM");
    machine.start();
    take("own");
    if !is_release_11() {
        return println!("GlusterFS 10 takes no snapshots on ZFS: the rest runs on 11");
    }
    let is_served = |name: &str| {
        machine.must(&format!("snapshot activate {name}"));
        shows(&machine, &format!("snaps/{name}/v"), "one");
        machine.must(&format!("snapshot deactivate {name}"));
    };
    is_served("s1");
    machine.must("snapshot delete s2");
    assert_eq!(snapshots(&machine), 2);
    machine.end("TERM");
    must(&machine, STOCK);
    is_served("s1");
    is_served("own");
    machine.must("snapshot delete own");
    assert_eq!(snapshots(&machine), 1);
    machine.must("snapshot activate s1");
    machine.end("TERM");
    machine.start();
    assert!(machine.must("snapshot info s1").contains("Started"));
    shows(&machine, "snaps/s1/v", "one");
}

#[test]
fn a_volume_on_zfs_is_cloned_and_restored() {
    if !is_release_11() {
        return println!("GlusterFS 10 takes no snapshots on ZFS: this runs on 11");
    }
    let field = Field::new(Plan::of(Backend::Local, 3));
    for node in field.all() {
        must(field.node(node), STAND_IN);
        field.start(node);
    }
    field.form_pool(3);
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/tank/brick force");
    field.must(1, "volume start v");
    field.mount("v");
    must(&field.client, "echo one > /mnt/m/file");
    let writer = Writer::begin(&field.client);
    // The stand-in copies, and may meet a file that is just being renamed.
    field.until("a snapshot", SETTLE, |field| {
        field.gluster(2, "snapshot create s v no-timestamp").exit == 0
    });
    field.must(3, "snapshot activate s");
    field.must(1, "snapshot clone c s");
    field.must(1, "volume start c");
    writer.end(&field.client);
    must(&field.client, "echo two > /mnt/m/file; umount /mnt/m");
    shows(&field.client, "c", "one");
    field.must(1, "snapshot deactivate s");
    // The second time the volume lies on a clone already.
    for _ in 0..2 {
        field.must(1, "volume stop v");
        field.must(2, "snapshot restore s");
        field.must(1, "volume start v");
        shows(&field.client, "v", "one");
        field.must(3, "snapshot create s v no-timestamp");
        field.mount("v");
        must(&field.client, "echo three > /mnt/m/file; umount /mnt/m");
    }
    field.until("the first snapshot is gone", SETTLE, |field| {
        field.all().all(|node| snapshots(field.node(node)) == 0)
    });
}
