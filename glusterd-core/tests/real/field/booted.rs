//! Nodes that boot with systemd and with the programs of their own disks: stock's GlusterFS at first.

use super::wires::hosts;
use super::{Backend, Field, Kind, Plan, SETTLE, Sandbox};
use crate::sandbox::our_folder;
use std::path::Path;
use std::process::Command;

/// Makes the disk of a machine in the folder `$1`: this system's, with changes in memory. Of this system's
/// services none starts there but stock's daemon, which takes its time. `$2`: the text of /etc/hosts.
const DISK: &str = r#"
set -e
mkdir -p $1/new $1/work $1/root $1/kept/var/lib $1/kept/var/log/glusterfs $1/kept/srv/b
cp -a /var/lib/glusterd $1/kept/var/lib/
mount -t overlay -o lowerdir=/,upperdir=$1/new,workdir=$1/work overlay $1/root
cd $1/root/etc/systemd/system
rm -rf ./*.wants
for unit in systemd-sysctl systemd-tmpfiles-setup-dev systemd-modules-load systemd-udevd; do
  ln -sf /dev/null $unit.service
done
mkdir multi-user.target.wants glusterd.service.d
ln -s /lib/systemd/system/glusterd.service /lib/systemd/system/remote-fs.target multi-user.target.wants/
printf '[Service]\nExecStartPre=/bin/sleep 2\n' > glusterd.service.d/slow.conf
printf %s "$2" > ../../hosts
# As on the other machines: Python starts slowly.
gsyncd=/usr/lib/$(uname -m)-linux-gnu/glusterfs/gsyncd
mv $1/root$gsyncd $1/root$gsyncd.real
printf '#!/bin/sh\n[ "$*" = --version ] && exec echo gsyncd.py 4.0.0\nexec %s.real "$@"\n' $gsyncd > $1/root$gsyncd
chmod 755 $1/root$gsyncd
# The unit of GlusterFS 10 starts before what needs the network, that of 11 does not.
glusterfsd --version | grep -q '^glusterfs 10' || wait=,x-systemd.after=glusterd.service
echo "localhost:/gv0 /mnt/gv0 glusterfs defaults,_netdev$wait 0 0" > ../../fstab
echo 'APT::Get::Assume-Yes "true";' > ../../apt/apt.conf.d/99yes
# It would keep packages from restarting services.
rm -f ../../../usr/sbin/policy-rc.d
mkdir -p ../../../mnt/gv0
"#;

/// Of machines with systemd; the kernel would keep them for ever when they are empty.
pub struct ControlGroups;

impl Drop for ControlGroups {
    fn drop(&mut self) {
        // A machine of another test that still runs has empty groups too, and one that is about to boot has only its own.
        let remove = "for group in $(awk '$3 == \"cgroup2\" { print $2; exit }' /proc/mounts)/gluster-test-*; do \
                      grep -q 'populated 0' $group/cgroup.events && [ -n \"$(find $group -mindepth 1 -type d)\" ] && \
                      find $group -depth -type d -exec rmdir {} \\; ; done 2> /dev/null";
        let _ = Command::new("bash").args(["-c", remove]).status();
    }
}

fn folder(node: usize) -> String {
    format!("/run/machine{node}")
}

impl Field {
    /// Nodes on which stock's daemon serves, a client, and an etcd.
    pub fn booted(nodes: usize) -> Field {
        let plan = Plan::of(Backend::Etcd, nodes);
        let router = Sandbox::lasting(Kind::Ours, plan.limit);
        for node in 1..=nodes {
            let made = router.exec(&["bash", "-c", DISK, "_", &folder(node), &hosts(nodes)]);
            assert_eq!(made.exit, 0, "{made:?}");
        }
        let mut field = Field::around(plan, router, Vec::new());
        field._groups = Some(ControlGroups);
        field.nodes = (1..=nodes).map(|node| field.boot(node)).collect();
        field.all().for_each(|node| field.await_systemd(node));
        field
    }

    /// Every process of the node ends at once, and the machine starts again.
    pub fn reboot(&mut self, node: usize) {
        drop(self.nodes.remove(node - 1));
        let machine = self.boot(node);
        self.nodes.insert(node - 1, machine);
        self.await_systemd(node);
    }

    /// As an administrator does it; returns when the machine is off.
    pub fn power_off(&self, node: usize) {
        // The command may end with the machine.
        self.node(node).sh("systemctl poweroff");
        let is_off = |field: &Field| !field.node(node).path("/").exists();
        self.until("the machine is off", SETTLE, is_off);
    }

    fn boot(&self, node: usize) -> Sandbox {
        let repository = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap().to_str().unwrap();
        let (name, shared) = (format!("node{node}"), [repository, &our_folder()]);
        let machine = self.wires.router().booted(&folder(node), &name, &shared);
        self.wires.lay(node, &machine);
        machine
    }

    fn await_systemd(&self, node: usize) {
        self.node(node).until("systemd", SETTLE, |machine| {
            let state = machine.sh("systemctl is-system-running").out;
            ["running", "degraded"].contains(&state.trim())
        });
    }
}
