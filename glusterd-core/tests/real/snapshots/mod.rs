//! Snapshots of real bricks: on btrfs, and under `scripts/own-kernel` on thin volumes of LVM.

mod killed;
mod life;
mod pool;
mod struck;
mod zfs;

use super::sandbox::{Done, Kind, Sandbox};
use std::path::Path;
use std::time::Duration;

/// One file system with a subvolume for each of three bricks, all mounted.
const SUBVOLUMES: &str = "set -e
    truncate -s 600M /run/btrfs.img; mkfs.btrfs -q /run/btrfs.img
    mkdir -p /run/top; mount -o loop /run/btrfs.img /run/top
    device=$(awk '$2 == \"/run/top\" { print $1 }' /proc/mounts)
    for brick in b1 b2 b3; do
      btrfs -q subvolume create /run/top/$brick; mkdir -p /srv/$brick
      mount -o subvol=$brick $device /srv/$brick; mkdir /srv/$brick/brick
    done";

/// A thin volume with a file system of its own for each of three bricks, all mounted. Each node has a disk.
const THIN_VOLUMES: &str = "set -e
    group=thin_$(hostname); disk=/dev/ubd$(hostname | tr -d node | tr 123 abc)
    vgremove -qq -ff $group 2> /dev/null || :
    vgcreate -q $group $disk; lvcreate -q -L 4G -T $group/pool
    for brick in b1 b2 b3; do
      lvcreate -q -V 1G -T $group/pool -n $brick; mkfs.xfs -q -K /dev/$group/$brick
      mkdir -p /srv/$brick; mount /dev/$group/$brick /srv/$brick; mkdir /srv/$brick/brick
    done";

/// Whether this runs under a kernel of its own, with disks for LVM.
pub fn on_thin_volumes() -> bool {
    Path::new("/dev/ubda").exists()
}

/// Places for bricks that snapshots can be taken of: `/srv/b1/brick` to `/srv/b3/brick`.
pub fn make_bricks(machine: &Sandbox) {
    must(machine, if on_thin_volumes() { THIN_VOLUMES } else { SUBVOLUMES });
}

/// The brick snapshots that a machine has, as subvolumes or as logical volumes.
pub fn copies(machine: &Sandbox) -> Vec<String> {
    let list = match on_thin_volumes() {
        true => "lvs --noheadings -o lv_name thin_$(hostname)",
        false => "btrfs subvolume list /run/top | sed 's/.* path //'",
    };
    // The bricks' own are called b1 and so on; ids may begin with that letter too.
    let names = must(machine, list).out;
    names.lines().map(str::trim).filter(|name| name.contains('_')).map(str::to_owned).collect()
}

/// Gives the commands with which `glusterd health` says to delete bricks that no volume has.
pub fn delete_unused_bricks(machine: &Sandbox) {
    machine.sh("glusterd health | grep -o 'glusterd brick delete [^ ]* --yes' | sh");
}

/// Deleted volumes have left `count` brick snapshots, which go when the administrator says so.
fn delete_last_copies(machine: &Sandbox, count: usize) {
    assert_eq!(copies(machine).len(), count);
    machine.until("the unused bricks are deleted", SETTLE, |machine| {
        delete_unused_bricks(machine);
        copies(machine).is_empty()
    });
}

/// Long enough for processes on a busy machine.
const SETTLE: Duration = Duration::from_secs(60);

/// A machine with a started volume of three copies on btrfs, mounted at `/mnt/m`.
fn machine() -> Sandbox {
    let machine = Sandbox::new(Kind::Ours);
    make_bricks(&machine);
    machine.start();
    machine.must("volume create v replica 3 node1:/srv/b{1,2,3}/brick force");
    machine.must("volume start v");
    mount(&machine, "v");
    machine
}

fn mount(machine: &Sandbox, volume: &str) {
    let script = format!("mount -t glusterfs node1:/{volume} /mnt/m && ls /mnt/m");
    machine.until("a mount", SETTLE, |machine| machine.sh(&script).exit == 0);
}

fn must(machine: &Sandbox, script: &str) -> Done {
    let done = machine.sh(script);
    assert_eq!(done.exit, 0, "{script}: {done:?}\n{}", machine.log_tail());
    done
}

/// Mounts that the daemon has made.
fn own_mounts(machine: &Sandbox) -> usize {
    machine.sh("grep -c ' /run/gluster/' /proc/mounts").out.trim().parse().unwrap()
}
