//! The documents for administrators walked through on three nodes with systemd, under a mount that writes all
//! the time: the package installed in place of stock's daemon, a reboot, a backup, another service, and back to
//! stock by removing the package.

use std::process::Command;
use std::sync::Once;
use std::time::{Duration, Instant};

use super::documents::{Documents, package_folder, repository};
use super::field::{Field, SETTLE};
use super::sandbox::{Done, Sandbox, assert_within, our_folder};
use super::writer::Writer;

/// On a busy machine apt alone takes a minute; with a wrong unit systemd waits for five.
const SCRIPT_TIMEOUT: Duration = Duration::from_secs(240);
const NODES: [usize; 3] = [1, 2, 3];

/// Everything that the package changes of others' files, and what systemd makes of it.
const STOCK_FILES: &str = "dpkg --verify glusterfs-server glusterfs-common; dpkg-divert --list '*gluster*'; \
    readlink /usr/sbin/glusterd; ls /usr/lib/*/glusterfs /usr/sbin/gluster* /usr/share/man/man8/gluster* /run/tmpfiles.d/gluster*; \
    systemctl cat glusterd; systemctl show -P KillMode glusterd";

/// Stands for a mount that systemd ends with the unit of the daemon.
const DEPENDENT: &str = "systemd-run --unit=dependent --property=Requires=glusterd.service \
    --property=After=glusterd.service sleep 1000";

/// A build that was put in place before there was a package.
const BY_HAND: &str = "
set -e
dpkg-divert --local --rename --divert /usr/sbin/glusterd.stock /usr/sbin/glusterd
install -m 755 $glusterd /usr/sbin/glusterd
sed 's/^Description=.*/Description=GlusterFS management daemon over a coordination service/
  s/^KillMode=.*/KillMode=process/' /lib/systemd/system/glusterd.service > /etc/systemd/system/glusterd.service
systemctl daemon-reload
systemctl restart glusterd
";

fn must(machine: &Sandbox, script: &str) -> Done {
    let done = machine.sh_within(SCRIPT_TIMEOUT, script);
    let journal = || machine.sh("journalctl --no-pager -n 40; systemctl status glusterd").out;
    assert_eq!(done.exit, 0, "{script}: {done:?}\n{}\n{}", journal(), machine.log_tail());
    done
}

/// Makes the package of the daemon under test, once; it is used at once, so nothing is compressed. With `PACKAGE_IS_BUILT`
/// in the environment the one in [`package_folder`] is used: there is no Rust under `scripts/release-11`.
fn build_package() {
    static BUILT: Once = Once::new();
    if std::env::var_os("PACKAGE_IS_BUILT").is_some() {
        return;
    }
    BUILT.call_once(|| {
        let mut build = Command::new(repository().join("packaging/build-deb"));
        build.args([format!("{}/glusterd", our_folder()), package_folder()]);
        let built = build.env("DPKG_DEB_COMPRESSOR_TYPE", "none").output().unwrap();
        assert!(built.status.success(), "{}", String::from_utf8_lossy(&built.stderr));
    });
}

#[test]
fn the_package_keeps_debians_rules() {
    build_package();
    let uncompressed =
        "uses-no-compression-for-control-tarball,uses-no-compression-for-data-tarball";
    let found = Command::new("bash")
        .args(["-c", "lintian --allow-root --fail-on error,warning --suppress-tags $0 $1/*.deb"])
        .args([uncompressed, &package_folder()])
        .output()
        .expect("scripts/debian-packages installs lintian");
    assert!(found.status.success(), "{found:?}");
}

struct Walk {
    field: Field,
    documents: Documents,
    begun: Instant,
}

impl Walk {
    /// A pool of stock's with a volume that has the same brick path on each node, and is in use.
    fn begin() -> Walk {
        let begun = Instant::now();
        build_package();
        let field = Field::booted(3);
        for node in [2, 3] {
            field.must(1, &format!("peer probe node{node}"));
        }
        let walk = Walk { field, documents: Documents::read(), begun };
        walk.connected();
        let bricks = NODES.map(|node| format!("node{node}:/srv/b/gv0")).join(" ");
        walk.field.must(1, &format!("volume create gv0 replica 3 {bricks}"));
        walk.field.must(1, "volume start gv0");
        walk.field.mount("gv0");
        must(walk.field.node(1), "mount /mnt/gv0 && echo text > /mnt/gv0/file");
        walk
    }

    fn connected(&self) {
        self.field.until("all nodes are connected", SETTLE, |field| {
            NODES.into_iter().all(|node| field.connected(node) == 2)
        });
    }

    fn says(&self, what: &str) {
        println!("{:5.1} s: {what}", self.begun.elapsed().as_secs_f32());
        assert_eq!(Writer::errors(&self.field.client), "", "{what}\n{}", self.field.logs());
    }

    /// Commands of the documents, on these nodes one after the other.
    fn run(&self, nodes: &[usize], words: &str) {
        for node in nodes {
            must(self.field.node(*node), &self.documents.commands(words));
            self.says(&format!("node{node}: {words}"));
        }
    }

    /// Exchanges the daemon, and looks whose it is then.
    fn exchange(&self, node: usize, words: &str, is_ours: bool) {
        let machine = self.field.node(node);
        must(machine, DEPENDENT);
        self.run(&[node], words);
        must(machine, "systemctl is-active dependent && systemctl stop dependent");
        let version = machine.sh("/proc/$(cat /run/glusterd.pid)/exe --version").out;
        assert_eq!(version.contains("over a coordination"), is_ours, "{words}");
        assert_eq!(must(machine, "gluster volume list").out, "gv0\n");
    }

    fn bricks(&self) -> Vec<String> {
        let field = &self.field;
        field.each(&NODES, |node| field.node(node).sh("pgrep -x glusterfsd").out)
    }

    /// All nodes have the same configuration, and it can be changed on each.
    fn is_one_pool(&self, mark: &str) {
        let agreed = self.field.agree(&NODES);
        agreed.unwrap_or_else(|why| panic!("{why}\n{}", self.field.logs()));
        for node in NODES {
            self.field.until("a change", SETTLE, |field| {
                field.gluster(node, &format!("volume set gv0 user.{mark} {node}")).exit == 0
            });
        }
        self.says(&format!("one pool, {mark}"));
    }

    fn has(&self, mark: &str) -> bool {
        self.field.must(3, "volume info gv0").contains(&format!("user.{mark}: "))
    }

    /// Whatever a brick has missed is there again, so that another one may go.
    fn healed(&self) {
        self.field.until("all copies are equal", SETTLE, |field| {
            let heal = field.gluster(1, "volume heal gv0 info").out;
            heal.matches("Number of entries: 0\n").count() == 3
        });
        self.says("healed");
    }

    fn reads(&self) {
        assert_eq!(must(self.field.node(1), "cat /mnt/gv0/file").out, "text\n");
    }
}

#[test]
fn the_documents_are_walked_through() {
    let mut walk = Walk::begin();
    let writer = Writer::begin(&walk.field.client);
    let bricks = walk.bricks();
    let stock = must(walk.field.node(1), STOCK_FILES).out;
    must(walk.field.node(3), &format!("glusterd={}/glusterd{BY_HAND}", our_folder()));
    for node in NODES {
        walk.exchange(node, "apt install", true);
    }
    assert_eq!(walk.bricks(), bricks, "bricks run on");
    walk.is_one_pool("taken-over");
    // The mount from `localhost` is of stock's time, so the documents have it mounted anew.
    let told = walk.field.node(1).sh("glusterd check");
    assert!(told.err.contains("/mnt/gv0: this mount is connected to no glusterd"), "{told:?}");
    must(walk.field.node(1), "umount /mnt/gv0 && mount /mnt/gv0");
    walk.run(&NODES, "glusterd check");
    gsyncd_is_not_asked_for_its_version(walk.field.node(1));
    walk.run(&[1], "glusterd --help");
    walk.run(&[1], "user.snapshots");
    walk.field.must(1, "volume set gv0 user.snapshots off");
    let status = must(walk.field.node(2), &walk.documents.commands("glusterd coordinator status"));
    assert!(status.out.contains("Changes: possible"), "{status:?}");

    // A machine that starts again waits for its daemon with the mount of its own volume.
    walk.field.reboot(1);
    let mounted = must(walk.field.node(1), "systemctl show -P Result mnt-gv0.mount");
    assert_eq!(mounted.out, "success\n");
    walk.reads();
    walk.is_one_pool("rebooted");
    walk.healed();
    let bricks = walk.bricks();

    walk.run(&[2], "coordinator dump");
    walk.field.must(3, "volume set gv0 user.late 1");
    walk.run(&NODES, "systemctl stop glusterd");
    walk.run(&[2], "coordinator restore");
    walk.run(&[1, 3], "systemctl start glusterd");
    walk.is_one_pool("restored");
    assert!(walk.has("rebooted") && !walk.has("late"));

    walk.run(&[2, 3], "systemctl stop glusterd");
    must(walk.field.node(1), "systemctl stop glusterd");
    let told = walk.field.node(1).sh(&walk
        .documents
        .commands("systemctl stop glusterd\nglusterd coordinator force-new-quorum"));
    assert!(told.err.contains("nothing has been changed yet"), "{told:?}");
    walk.run(&[1], "force-new-quorum --yes");
    walk.run(&[2, 3], "systemctl start glusterd");
    walk.is_one_pool("forced");

    walk.run(&NODES, "systemctl stop glusterd");
    walk.run(&[1], "coordinator copy local:");
    walk.run(&NODES, "\\nurl = \"etcd:");
    walk.is_one_pool("on-etcd");
    walk.run(&NODES, "systemctl stop glusterd");
    walk.run(&NODES, "rm -rf");
    walk.run(&[3], "coordinator copy etcd:");
    walk.run(&[1, 2], "printf '[coordinator]\\nurl = \"local:\"\\n' > /etc/glusterfs/glusterd.toml\nsystemctl start glusterd");
    walk.is_one_pool("home");
    assert!(walk.has("on-etcd"));

    for node in NODES {
        walk.exchange(node, "apt remove", false);
        assert_eq!(must(walk.field.node(node), STOCK_FILES).out, stock, "node{node}");
    }
    walk.connected();
    walk.reads();
    walk.field.must(2, "volume set gv0 user.stock 1");
    assert!(walk.has("home") && walk.has("stock"));
    assert_eq!(walk.bricks(), bricks, "bricks run on");

    settings_are_read(&walk);
    assert_eq!(walk.documents.left(), Vec::<String>::new(), "commands that nobody has tried");
    let (rounds, longest) = writer.end(&walk.field.client);
    println!("{rounds} rounds, the longest took {longest:?}");
}

/// As the service that brings interfaces up and takes them down.
const NETWORK: &str = r#"
cat > /etc/systemd/system/wires.service <<'E'
[Unit]
Wants=network.target
Before=network.target
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/bin/true
ExecStop=/bin/ip link set eth0 down
E
systemctl daemon-reload && systemctl start wires"#;

/// Bricks end while the network is still there, and clients hear of it; also when the daemon was stopped before.
#[test]
fn a_machine_that_shuts_down_keeps_no_client_waiting() {
    build_package();
    let field = Field::booted(3);
    for node in [2, 3] {
        field.must(1, &format!("peer probe node{node}"));
    }
    field.until("connected", SETTLE, |field| NODES.iter().all(|node| field.connected(*node) == 2));
    let bricks = NODES.map(|node| format!("node{node}:/srv/b/gv0")).join(" ");
    field.must(1, &format!("volume create gv0 replica 3 {bricks} force"));
    // The last copy alone can be written.
    field.must(1, "volume set gv0 cluster.quorum-type none");
    field.must(1, "volume start gv0");
    field.mount("gv0");
    for node in [2, 3] {
        must(field.node(node), NETWORK);
        must(field.node(node), &Documents::read().commands("apt install"));
    }
    let brick = must(field.node(3), "pgrep -x glusterfsd").out;
    must(field.node(3), "systemctl stop glusterd; systemctl restart glusterd-bricks");
    assert_eq!(must(field.node(3), "pgrep -x glusterfsd").out, brick, "stopped by hand");
    let writer = Writer::begin(&field.client);
    field.power_off(3);
    field.power_off(2);
    let (rounds, longest) = writer.end(&field.client);
    println!("{rounds} rounds, the longest took {longest:?}");
    assert_within(Duration::from_secs(10), longest, || "a round of the writer".to_owned());
}

/// Prints the addresses at which `nobody` can listen, however he shares them.
const LISTEN_AS_NOBODY: &str = r#"
setpriv --reuid 65534 --regid 65534 --clear-groups /usr/bin/python3 - <<'E'
from socket import *
for port in 24007, 24010:
    for family, host in (AF_INET, "0.0.0.0"), (AF_INET, "127.0.0.1"), (AF_INET6, "::"):
        for options in [], [SO_REUSEADDR], [SO_REUSEPORT], [SO_REUSEADDR, SO_REUSEPORT]:
            with socket(family) as listener:
                for option in options:
                    listener.setsockopt(SOL_SOCKET, option, 1)
                try:
                    listener.bind((host, port))
                    listener.listen()
                    print(host, port, options)
                except OSError:
                    pass
E"#;

/// Bricks would ask him for their volfiles, and load the library that he names.
#[test]
fn no_user_gets_the_ports_while_the_daemon_is_down() {
    build_package();
    let mut field = Field::booted(1);
    field.must(1, "volume create gv0 node1:/srv/b/gv0 force");
    field.must(1, "volume start gv0");
    let stays_reserved = |node: &Sandbox, ending: &str| {
        must(node, ending);
        assert_eq!(must(node, LISTEN_AS_NOBODY).out, "", "{ending}");
        // Clients that are refused go on to their next server; those that wait would not.
        let called = node.sh("echo > /dev/tcp/127.0.0.1/24007");
        assert!(called.err.contains("Connection refused"), "{called:?}");
        must(node, "systemctl start glusterd && gluster --remote-host=127.0.0.1 volume list");
        must(node, "echo > /dev/tcp/127.0.0.1/24010");
        assert_eq!(must(node, LISTEN_AS_NOBODY).out, "", "after {ending}");
    };
    let install = Documents::read().commands("apt install");
    must(field.node(1), &install);
    stays_reserved(field.node(1), "systemctl stop glusterd");
    // The stop only keeps systemd from starting it again.
    let kill = "pid=$(cat /run/glusterd.pid); kill -KILL $pid; \
                while [ $(systemctl show -P MainPID glusterd) = $pid ]; do sleep 0.1; done; systemctl stop glusterd";
    stays_reserved(field.node(1), kill);
    must(field.node(1), &install.replace("apt install", "apt reinstall"));
    stays_reserved(field.node(1), "systemctl stop glusterd; systemctl daemon-reexec");
    field.reboot(1);
    stays_reserved(field.node(1), "systemctl stop glusterd");

    let node = field.node(1);
    must(node, "apt remove glusterd");
    must(node, "gluster --remote-host=127.0.0.1 volume list && systemctl stop glusterd");
    assert!(must(node, LISTEN_AS_NOBODY).out.contains("0.0.0.0 24007"), "stock's daemon has none");
}

/// Returns once he listens at port 24007 of `host`.
fn take_address(node: &Sandbox, host: &str) {
    let program = format!(
        "import socket, time; it = socket.create_server(('{host}', 24007), family=socket.AF_INET6); time.sleep(3600)"
    );
    must(
        node,
        &format!("systemd-run --unit intruder --uid nobody /usr/bin/python3 -c \"{program}\""),
    );
    node.until("he listens", SETTLE, |node| node.sh("ss -ltne | grep uid:65534").exit == 0);
}

/// Stock's daemon leaves the addresses of IPv6 free.
#[test]
fn a_user_with_one_address_of_the_port_gets_no_other() {
    build_package();
    let field = Field::booted(1);
    let node = field.node(1);
    take_address(node, "::1");
    let installed = must(node, &Documents::read().commands("apt install"));
    let said = format!("{}{}", installed.out, installed.err);
    assert!(said.contains("user 65534 listens at [::1]:24007"), "{said}");
    must(node, "systemctl stop glusterd");
    assert_eq!(must(node, LISTEN_AS_NOBODY).out, "");
    let status = |node: &Sandbox| must(node, "systemctl show -P StatusText glusterd-ports").out;
    assert!(status(node).contains("by a process of user 65534"), "{}", status(node));

    must(node, "systemctl start glusterd && systemctl stop intruder");
    node.until("all is reserved", SETTLE, |node| status(node) == "port 24007 is reserved\n");
    must(node, "systemctl stop glusterd");
    assert_eq!(must(node, &LISTEN_AS_NOBODY.replace("\"::\"", "\"::1\"")).out, "");
}

/// Where a policy forbids restarts, no start of the daemon closes the folder again.
#[test]
fn an_upgrade_of_glusterfs_does_not_open_the_run_folder() {
    build_package();
    let mut field = Field::booted(1);
    let stays_closed = |node: &Sandbox| {
        must(node, "printf '#!/bin/sh\\nexit 101\\n' | install /dev/stdin /usr/sbin/policy-rc.d");
        must(node, "dpkg-reconfigure glusterfs-server; rm /usr/sbin/policy-rc.d");
        assert_eq!(must(node, "stat -c '%a %U' /run/gluster").out, "1775 root\n");
    };
    must(field.node(1), &Documents::read().commands("apt install"));
    stays_closed(field.node(1));
    field.reboot(1);
    stays_closed(field.node(1));
}

/// The default folder is still there, as a copy that is left.
#[test]
fn commands_have_the_settings_of_the_daemons_unit() {
    build_package();
    let field = Field::booted(1);
    let node = field.node(1);
    must(node, &Documents::read().commands("apt install"));
    field.must(1, "volume create gv0 node1:/srv/b/gv0 force");
    must(node, "systemctl stop glusterd && cp -a /var/lib/glusterd /srv/work");
    let option = "--xlator-option management.working-directory=/srv/work";
    must(node, &format!("echo 'GLUSTERD_OPTIONS=\"{option}\"' > /etc/default/glusterd"));
    must(node, "systemctl start glusterd && glusterd coordinator dump local: /srv/pool.json");
    field.must(1, "volume set gv0 user.mark later");
    must(
        node,
        "systemctl stop glusterd && glusterd coordinator restore --replace /srv/pool.json local:",
    );
    must(node, "systemctl start glusterd");
    let info = field.must(1, "volume info gv0");
    assert!(!info.contains("later"), "{info}");
}

/// Bricks that run go on calling the former port.
#[test]
fn a_new_port_is_reserved_beside_the_former_one() {
    build_package();
    let field = Field::booted(1);
    let node = field.node(1);
    must(node, &Documents::read().commands("apt install"));
    let option = "--xlator-option management.transport.socket.listen-port=24107";
    must(node, &format!("echo 'GLUSTERD_OPTIONS=\"{option}\"' > /etc/default/glusterd"));
    must(node, "systemctl restart glusterd && echo > /dev/tcp/127.0.0.1/24107");
    must(node, "systemctl restart glusterd-ports && systemctl restart glusterd-ports");
    must(node, "systemctl stop glusterd");
    assert_eq!(must(node, &LISTEN_AS_NOBODY.replace("24007,", "24007, 24107,")).out, "");
    let stored = must(node, "systemctl show -P NFileDescriptorStore glusterd-ports");
    assert_eq!(stored.out, "6\n", "two for each port");
}

/// They count after the package's. The unit runs and is not enabled, as where a cluster manager starts it.
const OWN_SETTINGS: &str = r"
cat > /etc/systemd/system/glusterd.service.d/10-site.conf <<'E'
[Service]
ExecStart=
ExecStart=/usr/sbin/glusterd -p /var/run/glusterd.pid --log-level WARNING
ExecStop=-/usr/bin/pkill -x glusterfsd
ExecStopPost=/bin/sleep 1
KillMode=control-group
Restart=always
RestartSec=100ms
TimeoutStartSec=30
E
systemctl disable glusterd
systemctl daemon-reload";

#[test]
fn a_sites_own_settings_of_the_unit_end_no_brick() {
    build_package();
    let field = Field::booted(1);
    let node = field.node(1);
    field.must(1, "volume create gv0 node1:/srv/b/gv0 force");
    field.must(1, "volume start gv0");
    must(node, "rm /etc/systemd/system/glusterd.service.d/slow.conf");
    let brick = must(node, "pgrep -x glusterfsd").out;
    let install = Documents::read().commands("apt install");
    let edit = r"sed -i 's/^ExecStart=.*/& \\\n -f site.vol/' /lib/systemd/system/glusterd.service";
    let as_copy = "cp /lib/systemd/system/glusterd.service /etc/systemd/system";
    let as_link = "cd /etc/systemd/system && mv glusterd.service /run && ln -s /run/glusterd.service . && \
                   sed -i -e '/^ -f site.vol/d' -e 's/ \\\\$//' /lib/systemd/system/glusterd.service";
    for change in [edit, as_copy, as_link] {
        must(node, change);
        let refused = node.sh(&format!("exec 2>&1; {install}"));
        assert!(refused.exit != 0 && refused.out.contains("OPTIONS -f site.vol"), "{refused:?}");
    }
    must(node, OWN_SETTINGS);
    let reinstall = install.replace("apt install", "apt reinstall");
    for (command, is_ours) in
        [(&*install, true), (&reinstall, true), ("apt remove glusterd", false)]
    {
        must(node, command);
        let running = must(node, "/proc/$(systemctl show -P MainPID glusterd)/exe --version").out;
        assert_eq!(running.contains("over a coordination"), is_ours, "{command}");
        let unit = must(node, "systemctl show -P ActiveState -P Restart glusterd | sort").out;
        assert_eq!(unit, "active\nalways\n", "{command}");
        assert_eq!(must(node, "pgrep -x glusterfsd").out, brick, "{command}");
    }
}

/// As systemd does without room in `/run`; found before the real one.
const NO_RELOAD: &str = r#"
cat > /usr/sbin/systemctl <<'E'
#!/bin/sh
[ "$1" != daemon-reload ] || { echo "Refusing to reload" >&2; exit 1; }
exec /usr/bin/systemctl "$@"
E
chmod 755 /usr/sbin/systemctl"#;

/// The unit that systemd has in memory is stock's, which ends bricks with the daemon.
#[test]
fn units_that_cannot_be_read_end_no_brick() {
    build_package();
    let field = Field::booted(1);
    let node = field.node(1);
    field.must(1, "volume create gv0 node1:/srv/b/gv0 force");
    field.must(1, "volume start gv0");
    let look = "pgrep -x glusterfsd; pgrep -o -x glusterd";
    let ran = must(node, look).out;
    must(node, NO_RELOAD);
    let installed = must(node, &Documents::read().commands("apt install"));
    assert_eq!(must(node, look).out, ran, "{installed:?}");
    let said = format!("{}{}", installed.out, installed.err);
    assert!(said.contains("dpkg-reconfigure glusterd"), "{said}");
    let removed = node.sh("apt remove glusterd");
    assert!(removed.exit != 0, "{removed:?}");
    assert_eq!(must(node, look).out, ran, "{removed:?}");

    must(node, "rm /usr/sbin/systemctl; systemctl daemon-reload; dpkg-reconfigure glusterd");
    let ours = node.sh("/proc/$(cat /run/glusterd.pid)/exe --version").out;
    assert!(ours.contains("over a coordination"), "{ours}");
    let brick = ran.lines().next().unwrap_or_default();
    assert_eq!(must(node, "pgrep -x glusterfsd").out.trim(), brick);
    must(node, "apt remove glusterd");
    assert_eq!(must(node, "pgrep -x glusterfsd").out.trim(), brick);
    must(node, "gluster volume list");
}

/// The package answers this question with the same bytes, and passes on all others.
fn gsyncd_is_not_asked_for_its_version(node: &Sandbox) {
    let answer = |line: &str| {
        let done = node.sh(&format!("cd /usr/lib/*/glusterfs; {line}"));
        (done.exit, done.out, done.err)
    };
    let alone = "mv gsyncd.stock away; ./gsyncd --version; mv away gsyncd.stock";
    assert_eq!(answer(alone), answer("./gsyncd.real --version"));
    for words in ["--help", "", "monitor-status --version", "'' --version"] {
        let stock = answer(&format!("./gsyncd.real {words}"));
        assert_eq!(answer(&format!("./gsyncd {words}")), stock, "gsyncd {words}");
    }
}

/// The settings that the README shows, and the one in the environment, on a machine that has no pool.
fn settings_are_read(walk: &Walk) {
    let client = &walk.field.client;
    must(client, "cp -a /etc/glusterfs /run/etc && mount --bind /run/etc /etc/glusterfs");
    let settings = walk.documents.block("[coordinator]\nurl");
    std::fs::write(client.path("/etc/glusterfs/glusterd.toml"), settings).unwrap();
    must(client, &walk.documents.commands("GLUSTERD_COORDINATOR__URL"));
    let status = must(client, "glusterd coordinator status");
    assert!(status.out.contains("local: (built-in store)"), "{status:?}");
}
