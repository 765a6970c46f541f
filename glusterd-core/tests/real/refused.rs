//! A coordination service that is there and does not serve this node: a changed password, missing rights, a
//! full or damaged disk. After a power cut bricks and volfiles come up from what the node knows, the reason
//! is told in words, and once the cause is gone everything goes on without a restart.

use std::os::unix::net::UnixDatagram;
use std::time::Duration;

use super::field::{Backend, Field, Plan};
use super::sandbox::Sandbox;
use super::service::{ETCD, ETCD_TLS, ZOOKEEPER, online, own_settings};
use conformance::certificates::Authority;

const SETTLE: Duration = Duration::from_secs(60);

/// A cause, what is said of it, and its end.
struct State {
    begin: &'static str,
    said: &'static str,
    end: &'static str,
}

fn must(sandbox: &Sandbox, script: &str) {
    let done = sandbox.sh(script);
    assert_eq!(done.exit, 0, "{script}: {done:?}\n{}", sandbox.log_tail());
}

/// Every process of GlusterFS is gone at once, as after a power cut; a service beside them stays.
fn cut_power(sandbox: &Sandbox) {
    must(
        sandbox,
        "umount -l /mnt/m 2> /dev/null; kill -9 $(pgrep gluster); rm -rf /run/gluster/vols",
    );
    sandbox.until("no process left", SETTLE, |sandbox| sandbox.sh("pgrep gluster").exit != 0);
}

fn with_volume(sandbox: &Sandbox) {
    let create = "volume create v node1:/srv/b/1 node1:/srv/b/2 force";
    sandbox.until("a volume", SETTLE, |sandbox| sandbox.gluster(create).exit == 0);
    sandbox.must("volume start v");
    must(sandbox, "mount -t glusterfs node1:/v /mnt/m && echo text > /mnt/m/file");
}

/// Served from what is known, with the reason in the refusal; then, without a restart, as always.
fn serves_meanwhile(sandbox: &Sandbox, state: &State) {
    let State { begin, said, end } = state;
    sandbox.until(&format!("{begin}: both bricks"), SETTLE, |sandbox| online(sandbox) == 2);
    must(sandbox, "mount -t glusterfs node1:/v /mnt/m && grep -q text /mnt/m/file");
    sandbox.until(&format!("{begin}: refused with {said:?}"), SETTLE, |sandbox| {
        let refused = sandbox.gluster("volume set v user.mark never");
        refused.exit != 0
            && refused.err.contains(said)
            && refused.err.contains("volumes stay available")
    });
    must(sandbox, end);
    sandbox.until(&format!("{end}: a change"), SETTLE, |sandbox| {
        sandbox.gluster("volume set v user.mark again").exit == 0
    });
}

fn is_served_through(sandbox: &Sandbox, states: &[State]) {
    for state in states {
        must(sandbox, state.begin);
        cut_power(sandbox);
        sandbox.start();
        serves_meanwhile(sandbox, state);
    }
}

const LOGIN: &str = "printf '[coordinator]\\nurl = \"etcd://127.0.0.1:2379/mine\"\\nuser = \"node\"\\n\
                     password_file = \"/run/password\"\\n' > /etc/glusterfs/glusterd.toml; \
                     echo right > /run/password";
const USERS: &str = "export ETCDCTL_API=3 ETCDCTL_COMMAND_TIMEOUT=60s; etcdctl user add root:root && etcdctl role add node && \
                     etcdctl role grant-permission node --prefix=true readwrite /mine/ && \
                     etcdctl user add node:right && etcdctl user grant-role node node && \
                     etcdctl user grant-role root root; etcdctl auth enable";
const NEW_PASSWORD: &str = "echo new | ETCDCTL_API=3 ETCDCTL_COMMAND_TIMEOUT=60s etcdctl --user root:root user passwd node --interactive=false";

#[test]
fn etcd_that_refuses_keeps_no_brick_down() {
    let sandbox = ETCD.sandbox();
    ETCD.start(&sandbox);
    must(&sandbox, LOGIN);
    sandbox.until("users", SETTLE, |sandbox| sandbox.sh(USERS).exit == 0);
    sandbox.start();
    with_volume(&sandbox);

    // While the daemon runs.
    must(&sandbox, NEW_PASSWORD);
    must(&sandbox, "umount /mnt/m");
    let said = "login to the coordination service failed";
    serves_meanwhile(&sandbox, &State { begin: "", said, end: "echo new > /run/password" });

    is_served_through(
        &sandbox,
        &[
            State { begin: "echo wrong > /run/password", said, end: "echo new > /run/password" },
            State {
                begin: "rm /run/password",
                said: "/run/password",
                end: "echo new > /run/password",
            },
            State {
                begin: "ETCDCTL_API=3 ETCDCTL_COMMAND_TIMEOUT=60s etcdctl --user root:root role revoke-permission node --prefix=true /mine/",
                said: "denies this node permission",
                end: "ETCDCTL_API=3 ETCDCTL_COMMAND_TIMEOUT=60s etcdctl --user root:root role grant-permission node --prefix=true \
                      readwrite /mine/",
            },
        ],
    );
    sandbox.end("TERM");
}

#[test]
fn a_built_in_store_that_cannot_be_used_keeps_no_brick_down() {
    let sandbox = own_settings();
    sandbox.start();
    with_volume(&sandbox);
    is_served_through(
        &sandbox,
        &[
            State {
                begin: "mount -o remount,size=$(du -sk /var/lib/glusterd | cut -f1)k /var/lib/glusterd; \
                        dd if=/dev/zero of=/var/lib/glusterd/big bs=4k; true",
                said: "/var/lib/glusterd/coordination/local is full",
                end: "rm /var/lib/glusterd/big; mount -o remount,size=1g /var/lib/glusterd",
            },
            State {
                begin: "while pkill -9 gluster; do sleep 0.1; done; mount -o remount,ro /var/lib/glusterd",
                said: "ead-only file system",
                end: "mount -o remount,rw /var/lib/glusterd",
            },
            State {
                begin: "head -c 100000 /dev/zero | tr '\\0' x > /var/lib/glusterd/coordination/local/store.redb",
                said: "store.redb.damaged",
                end: "cd /var/lib/glusterd/coordination/local && mv store.redb store.redb.damaged",
            },
        ],
    );
    sandbox.end("TERM");
}

#[test]
fn zookeeper_with_a_changed_password_keeps_no_brick_down() {
    let sandbox = ZOOKEEPER.sandbox();
    ZOOKEEPER.start(&sandbox);
    must(&sandbox, &LOGIN.replace("etcd://127.0.0.1:2379", "zk://127.0.0.1:2181"));
    sandbox.start();
    with_volume(&sandbox);
    is_served_through(
        &sandbox,
        &[State {
            begin: "echo wrong > /run/password",
            said: "login to the coordination service failed",
            end: "echo right > /run/password",
        }],
    );
    sandbox.end("TERM");
}

#[test]
fn a_wrong_certificate_keeps_no_brick_down() {
    let sandbox = ETCD_TLS.sandbox();
    let folder = sandbox.path("/run/tls");
    std::fs::create_dir(&folder).unwrap();
    Authority::new(&folder, "ca").unwrap().issue("server", "127.0.0.1", 9).unwrap();
    Authority::new(&folder, "other").unwrap();
    must(&sandbox, "cp /run/tls/ca.pem /run/trusted.pem");
    must(&sandbox, "echo 'tls_ca_file = \"/run/trusted.pem\"' >> /etc/glusterfs/glusterd.toml");
    ETCD_TLS.start(&sandbox);
    sandbox.start();
    with_volume(&sandbox);
    is_served_through(
        &sandbox,
        &[State {
            begin: "cp /run/tls/other.pem /run/trusted.pem",
            said: "no TLS connection",
            end: "cp /run/tls/ca.pem /run/trusted.pem",
        }],
    );
    sandbox.end("TERM");
}

#[test]
fn an_expired_certificate_keeps_no_brick_down() {
    let sandbox = ETCD_TLS.sandbox();
    let folder = sandbox.path("/run/tls");
    std::fs::create_dir(&folder).unwrap();
    let authority = Authority::new(&folder, "ca").unwrap();
    for (name, days) in [("server", 9), ("valid", 9), ("expired", -1)] {
        authority.issue(name, "127.0.0.1", days).unwrap();
    }
    must(&sandbox, "echo 'tls_ca_file = \"/run/tls/ca.pem\"' >> /etc/glusterfs/glusterd.toml");
    let restart = |name: &str| {
        ETCD_TLS.kill(&sandbox);
        sandbox.until("etcd has ended", SETTLE, |sandbox| sandbox.sh("pgrep -x etcd").exit != 0);
        must(&sandbox, &format!("cd /run/tls; cp {name}.pem server.pem; cp {name}.key server.key"));
        ETCD_TLS.start(&sandbox);
    };
    ETCD_TLS.start(&sandbox);
    sandbox.start();
    with_volume(&sandbox);
    restart("expired");
    cut_power(&sandbox);
    sandbox.start();
    sandbox.until("both bricks", SETTLE, |sandbox| online(sandbox) == 2);
    sandbox.until("the reason is told", SETTLE, |sandbox| {
        sandbox.gluster("volume set v user.mark never").err.contains("certificate: Expired")
    });
    restart("valid");
    sandbox.until("a change", SETTLE, |sandbox| {
        sandbox.gluster("volume set v user.mark again").exit == 0
    });
    sandbox.end("TERM");
}

/// After a reboot a node serves its volumes whatever was written into its settings meanwhile.
#[test]
fn mistaken_settings_keep_no_brick_down() {
    let sandbox = own_settings();
    sandbox.start();
    with_volume(&sandbox);
    let end = "rm /etc/glusterfs/glusterd.toml; kill $(cat /run/glusterd.pid); \
               while pgrep -x glusterd; do sleep 0.1; done; glusterd -p /run/glusterd.pid";
    let states = [
        ("[coordinator]\\nurll = \"local:\"", "unknown field `urll`"),
        ("[coordinator]\\nurl = \"etdc://h\"", "there are local:, etcd:, zk:"),
        ("[coordinator\\nurl", "glusterd.toml"),
    ];
    for (settings, said) in states {
        must(&sandbox, &format!("printf '{settings}\\n' > /etc/glusterfs/glusterd.toml"));
        cut_power(&sandbox);
        sandbox.start();
        let status = sandbox.sh("glusterd coordinator status");
        assert!(format!("{}{}", status.out, status.err).contains(said), "{status:?}");
        serves_meanwhile(&sandbox, &State { begin: settings, said, end });
    }
    sandbox.end("TERM");
}

/// After a boot an interface, or the name service, may come later than glusterd.
#[test]
fn an_address_that_comes_late_is_waited_for() {
    let sandbox = own_settings();
    sandbox.start();
    with_volume(&sandbox);
    must(
        &sandbox,
        "printf '[network]\\nbind_address = \"10.77.0.9\"\\n' > /etc/glusterfs/glusterd.toml",
    );
    cut_power(&sandbox);
    let late = "(sleep 3; ip addr add 10.77.0.9/32 dev lo) > /dev/null 2>&1 &";
    must(&sandbox, &format!("{late} glusterd -p /run/glusterd.pid"));
    assert!(sandbox.must("volume info v").contains("Status: Started"));
    sandbox.end("TERM");
    // The service manager is told to go on: what brings up the address may wait for the daemon.
    must(&sandbox, "ip addr del 10.77.0.9/32 dev lo; rm -f /run/glusterd.pid");
    let managed =
        "(NOTIFY_SOCKET=/run/nobody exec glusterd -N -p /run/glusterd.pid) > /dev/null 2>&1 &
                   timeout 20 sh -c 'until [ -s /run/glusterd.pid ]; do sleep 0.1; done'";
    must(&sandbox, managed);
    must(&sandbox, "ip addr add 10.77.0.9/32 dev lo");
    assert!(sandbox.must("volume info v").contains("Status: Started"));
    sandbox.end("TERM");
}

/// A volume grows while one of its nodes can write no files; clients that have their volfiles from there find all of theirs.
#[test]
fn a_full_disk_hides_no_files_from_clients() {
    let field = Field::pool(Plan::of(Backend::Etcd, 2), 2);
    field.must(1, "volume create a node1:/srv/b/a");
    field.must(1, "volume start a");
    let files =
        "mount -t glusterfs node2:/a /mnt/m && for n in $(seq 60); do echo $n > /mnt/m/$n; done";
    must(&field.client, files);
    let full = "mount -o remount,size=$(du -sk /var/lib/glusterd | cut -f1)k /var/lib/glusterd; \
                dd if=/dev/zero of=/var/lib/glusterd/big bs=4k; true";
    must(field.node(2), full);
    field.must(1, "volume add-brick a node1:/srv/b/more");
    field.must(1, "volume rebalance a start");
    field.until("files have moved", SETTLE, |field| {
        field.node(1).sh("find /srv/b/more -maxdepth 1 -type f -size +0 | wc -l").out.trim() != "0"
            && field.gluster(1, "volume rebalance a status").out.contains("completed")
    });
    field.until("all files are there", SETTLE, |field| {
        field.client.sh("ls /mnt/m | wc -l").out == "60\n"
    });
}

/// What `systemctl status` shows, and which mistakes of the settings end a start.
#[test]
fn the_reason_is_shown_and_a_wrong_address_is_named() {
    let sandbox = own_settings();
    let wrong = sandbox.sh("GLUSTERD_COORDINATOR__URL='etdc://h:2379?password=/p' glusterd");
    assert_eq!(wrong.exit, 1, "{wrong:?}");
    assert!(
        wrong.err.contains("(etdc://h:2379; there are local:, etcd:, zk:, gfapi:, arakoon:, "),
        "{wrong:?}"
    );

    must(&sandbox, LOGIN);
    must(&sandbox, "rm /run/password");
    let socket = UnixDatagram::bind(sandbox.path("/run/notify")).unwrap();
    socket.set_read_timeout(Some(SETTLE)).unwrap();
    let mut daemon =
        sandbox.spawn("NOTIFY_SOCKET=/run/notify exec glusterd -N -p /run/glusterd.pid");
    let mut shown = String::new();
    while !shown.contains("STATUS=Serving; the configuration cannot be changed: login") {
        let mut text = [0; 1024];
        let length = socket.recv(&mut text).unwrap_or_else(|error| panic!("{error}: {shown}"));
        shown.push_str(&String::from_utf8_lossy(&text[..length]));
    }
    assert!(shown.starts_with("READY=1\n"), "{shown}");
    sandbox.end("TERM");
    drop(daemon.wait());
}
