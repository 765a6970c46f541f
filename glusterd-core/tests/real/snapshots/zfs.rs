//! Snapshots that stock's daemon of GlusterFS 11 has taken on ZFS, with a stand-in for `zfs`: the kernel here has none.

use super::{SETTLE, must};
use crate::sandbox::{Kind, Sandbox, is_release_11};

const STOCK: &str = "/usr/sbin/glusterd --pid-file=/run/glusterd.pid";

/// `/srv/tank` passes for a dataset. A snapshot is a copy that cannot be written.
const STAND_IN: &str = r#"set -e
mkdir -p /srv/tank /run/upper /run/work; mount -t tmpfs tank /srv/tank
mount -t overlay -o lowerdir=/usr/sbin,upperdir=/run/upper,workdir=/run/work sbin /usr/sbin
cp -a /etc /run/own-etc; mount --bind /run/own-etc /etc; rm -f /etc/mtab
awk '$2 == "/srv/tank" { $3 = "zfs" } 1' /proc/mounts > /etc/mtab
cat > /usr/sbin/zfs <<'END'
#!/bin/sh
folder=/srv/tank/.zfs/snapshot/${2#tank@}
case $1 in
  list) echo tank ;;
  snapshot) mkdir -p $folder && cp -a /srv/tank/brick $folder && mount --bind -o ro $folder $folder ;;
  destroy) umount -l $folder && rm -r $folder ;;
  *) exit 1 ;;
esac
END
chmod +x /usr/sbin/zfs"#;

#[test]
fn snapshots_on_zfs_outlast_this_daemon() {
    let machine = Sandbox::new(Kind::Ours);
    must(&machine, STAND_IN);
    must(&machine, STOCK);
    machine.must("volume create v node1:/srv/tank/brick force");
    machine.must("volume start v");
    super::mount(&machine, "v");
    must(&machine, "echo one > /mnt/m/file; umount /mnt/m");
    let taken =
        ["s1", "s2"].map(|name| machine.gluster(&format!("snapshot create {name} v no-timestamp")));
    assert!(taken.iter().all(|it| (it.exit == 0) == is_release_11()), "{taken:?}");
    if !is_release_11() {
        return println!("GlusterFS 10 takes no snapshots on ZFS: the rest runs on 11");
    }
    let is_served = |machine: &Sandbox| {
        machine.must("snapshot activate s1");
        let read =
            "mount -t glusterfs node1:/snaps/s1/v /mnt/m && cat /mnt/m/file && umount /mnt/m";
        machine.until("its file", SETTLE, |machine| machine.sh(read).out == "one\n");
        machine.must("snapshot deactivate s1");
    };
    machine.end("TERM");
    let checked = machine.sh("glusterd check 2>&1").out;
    assert!(checked.contains("v has snapshots on ZFS"), "{checked}");
    machine.start();
    is_served(&machine);
    machine.must("volume stop v");
    assert!(machine.gluster("snapshot restore s1").err.contains("lies on ZFS"));
    machine.must("snapshot delete s2");
    assert_eq!(must(&machine, "ls /srv/tank/.zfs/snapshot | wc -l").out, "1\n");
    machine.end("TERM");
    must(&machine, STOCK);
    is_served(&machine);
}
