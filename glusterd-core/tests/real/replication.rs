//! A volume replicated to another site for real: two pools of one node each, with ssh between them.

use super::field::{Backend, Field, Plan, SETTLE};
use super::operators::{call, finds, measures, start_with_tokens};
use super::sandbox::{Kind, Sandbox, our_folder};
use serde_json::{Value, json};
use std::time::Duration;

/// An sshd, and folders for root's keys that the machine has to itself.
const SSH: &str = r#"set -e
mount -t tmpfs -o mode=700 tmpfs /root; mkdir -m 700 /root/.ssh /run/sshd /run/ssh
cp /etc/shadow /run/ssh/shadow; sed -i 's/^root:[^:]*:/root:*:/' /run/ssh/shadow; mount --bind /run/ssh/shadow /etc/shadow
ssh-keygen -q -N '' -t ed25519 -f /run/ssh/host; ssh-keygen -q -N '' -t ed25519 -f /root/.ssh/id_ed25519
printf '%s\n' 'HostKey /run/ssh/host' 'UsePAM no' 'Subsystem sftp internal-sftp' > /run/ssh/config
mkdir -p /run/misc; mount --bind /run/misc /var/lib/misc
/usr/sbin/sshd -f /run/ssh/config -E /run/ssh/log"#;

/// A brick of 10.3 races with itself when a worker registers, and every fourth time tells it of no changes; the daemon
/// finds that out after a minute. On one processor and without preemption at wake-ups it does not happen.
const ONE_THREAD_AT_A_TIME: &str = r#"set -e
brick=$(pgrep -x glusterfsd); processor=$(taskset -pc $$ | grep -o '[0-9]*$')
taskset -a -p -c $processor $brick; chrt -a -b -p 0 $brick"#;

const SESSION: &str = "volume geo-replication gv node2::sv";

fn must(machine: &Sandbox, script: &str) -> String {
    let done = machine.sh(script);
    assert_eq!(done.exit, 0, "{script}: {done:?}\n{}", machine.log_tail());
    done.out
}

/// Volume `gv` of node1 and `sv` of node2, with a login between them.
pub fn two_sites() -> Field {
    let field = Field::pool(Plan::of(Backend::Local, 2), 1);
    for (node, volume) in [(1, "gv"), (2, "sv")] {
        assert!(std::path::Path::new("/usr/sbin/sshd").exists(), "scripts/debian-packages");
        must(field.node(node), SSH);
        field.must(node, &format!("volume create {volume} node{node}:/srv/b/{volume}"));
        field.must(node, &format!("volume start {volume}"));
    }
    must(field.node(1), ONE_THREAD_AT_A_TIME);
    let key = field.node(1).read("/root/.ssh/id_ed25519.pub");
    std::fs::write(field.node(2).path("/root/.ssh/authorized_keys"), key).unwrap();
    field
}

fn arrives(field: &Field, name: &str) {
    must(field.node(1), &format!("echo {name} > /mnt/m/{name}"));
    field.until(&format!("{name} at the other site"), SETTLE, |field| {
        field.node(2).sh(&format!("cat /srv/b/sv/{name}")).out.trim() == name
    });
}

/// The host that the session names has an rsync that works, and another host with bricks has none.
#[test]
fn rsync_is_not_used_unless_all_hosts_of_the_other_site_have_one_that_works() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 1);
    field.must(2, "peer probe node3");
    field.all().for_each(|node| drop(must(field.node(node), SSH)));
    let key = field.node(1).read("/root/.ssh/id_ed25519.pub");
    for (node, rsync) in [(2, "echo rsync version 3.2.7"), (3, "exit 127")] {
        std::fs::write(field.node(node).path("/root/.ssh/authorized_keys"), &key).unwrap();
        let script = format!("printf '#!/bin/sh\\n{rsync}' > /run/rsync && chmod +x /run/rsync");
        must(field.node(node), &format!("{script} && mount --bind /run/rsync /usr/bin/rsync"));
    }
    for (node, volume, bricks) in [(1, "gv", "node1:/srv/b/v"), (2, "sv", "node{2,3}:/srv/b/v")] {
        field.must(node, &format!("volume create {volume} {bricks}"));
        field.must(node, &format!("volume start {volume}"));
    }
    field.must(1, "system:: execute gsec_create");
    field.must(1, &format!("{SESSION} create push-pem"));
    assert!(field.must(1, &format!("{SESSION} config sync-method")).contains("tarssh"));
    assert!(field.node(1).read("/var/log/glusterfs/glusterd.log").contains("node3 has no rsync"));
}

/// The monitor outlives the other volume, and its workers would go on from where they were with the former one.
#[test]
fn a_secondary_that_was_created_anew_gets_the_earlier_files() {
    let field = two_sites();
    field.must(1, "system:: execute gsec_create");
    field.must(1, &format!("{SESSION} create push-pem"));
    field.until("the keys are there", SETTLE, |field| {
        field.node(2).sh("grep -c ^command= /root/.ssh/authorized_keys").out == "2\n"
    });
    field.must(1, "volume set gv changelog.rollover-time 2");
    field.must(1, &format!("{SESSION} config change-interval 1"));
    must(field.node(1), "mount -t glusterfs node1:/gv /mnt/m");
    field.must(1, &format!("{SESSION} start"));
    // The second one arrives after the workers have noted the first as done.
    ["first", "second"].into_iter().for_each(|name| arrives(&field, name));

    for command in ["stop sv", "delete sv", "create sv node2:/srv/b/new", "start sv"] {
        field.must(2, &format!("volume {command}"));
    }
    field.must(1, &format!("{SESSION} start force"));
    field.until("the first file is there again", SETTLE, |field| {
        field.node(2).sh("cat /srv/b/new/first").out == "first\n"
    });
}

/// With whatever rsync is installed; and a monitor that dies, or is not let in, is no riddle.
#[test]
fn files_arrive_and_what_fails_is_named() {
    let field = two_sites();
    field.must(1, "system:: execute gsec_create");
    field.must(1, &format!("{SESSION} create push-pem"));
    field.until("the keys are there", SETTLE, |field| {
        field.node(2).sh("grep -c ^command= /root/.ssh/authorized_keys").out == "2\n"
    });
    field.must(1, "volume set gv changelog.rollover-time 2");
    field.must(1, &format!("{SESSION} config change-interval 1"));
    must(field.node(1), "mount -t glusterfs node1:/gv /mnt/m");
    field.must(1, &format!("{SESSION} start"));
    let shows = |what: &str| {
        field.until(what, SETTLE, |field| {
            field.gluster(1, &format!("{SESSION} status")).out.contains(what)
        });
    };
    shows("Changelog Crawl");
    // GlusterFS's scheduler waits for ever unless rows have the names of the bricks' hosts.
    must(field.node(1), "hostname box");
    assert!(field.must(1, &format!("{SESSION} status --xml")).contains("<primary_node>node1<"));
    must(field.node(1), "hostname node1");
    arrives(&field, "first");
    let worker = r#"{volume="gv",secondary="node2::sv",brick_path="/srv/b/gv""#;
    measures(field.node(1), &format!(r#"glusterd_replication_worker{worker},state="Active"}}"#));
    measures(field.node(1), &format!("glusterd_replication_synced_seconds{worker}"));

    let monitor = "cat /run/gluster/gsyncd-gv-node2-sv.pid";
    let first = must(field.node(1), monitor);
    must(field.node(1), &format!("kill -9 $({monitor})"));
    field.until("another monitor", Duration::from_secs(40), |field| {
        let now = field.node(1).sh(monitor);
        now.exit == 0 && !now.out.is_empty() && now.out != first
    });
    arrives(&field, "second");

    // Its workers outlive it.
    must(field.node(1), &format!("kill -9 $({monitor}) && sleep 1"));
    field.must(1, &format!("{SESSION} stop"));
    let left = field.node(1).sh("pgrep -fa 'syncdaemon/[g]syncd.py'");
    assert_eq!(left.out, "", "{left:?}");
    must(field.node(2), "sed -i /^command=/d /root/.ssh/authorized_keys");
    field.must(1, &format!("{SESSION} start force"));
    shows("SSH key not accepted");
    field.until("a finding", SETTLE, |field| {
        field.node(1).sh("glusterd health").out.contains("create push-pem force")
    });
    field.must(1, "system:: execute gsec_create");
    let again = field.node(1).sh(&format!("gluster --mode=script {SESSION} create push-pem force"));
    assert_eq!(again.exit, 0, "{again:?}");
    shows("Changelog Crawl");
    finds(field.node(1), &[], 0);
    // Stock's daemon ends the session, and changes nothing else.
    field.node(1).end("TERM");
    must(field.node(1), "/usr/sbin/glusterd --pid-file=/run/glusterd.pid");
    field.must(1, &format!("{SESSION} stop force"));
    field.node(1).end("TERM");
    field.start(1);
    shows("Stopped");
    field.node(1).until("no worker is left", SETTLE, |node| {
        node.sh("pgrep -f 'syncdaemon/[g]syncd.py'").out.is_empty()
    });
    assert_eq!(
        field.node(1).read("/var/lib/glusterd/geo-replication/gv_node2_sv/monitor.status"),
        "Stopped"
    );
    field.must(1, &format!("{SESSION} start force"));
    field.must(1, &format!("{SESSION} stop"));
    // Monitors that start by themselves note their progress under the id of a secondary that was created anew.
    for line in ["stop sv", "delete sv", "create sv node2:/srv/b/new", "start sv"] {
        field.must(2, &format!("volume {line}"));
    }
    // As if the brick's disk were not mounted.
    must(field.node(1), "mkdir /srv/b/empty && mount --bind /srv/b/empty /srv/b/gv");
    let refused = field.gluster(1, &format!("{SESSION} delete reset-sync-time"));
    assert!(refused.exit != 0 && format!("{refused:?}").contains("volume-id"), "{refused:?}");
    must(field.node(1), "umount -l /srv/b/gv");
    field.must(1, &format!("{SESSION} delete reset-sync-time"));
    let id = must(field.node(2), "sed -n s/^volume-id=//p /var/lib/glusterd/vols/sv/info");
    must(field.node(1), &format!("getfattr -m - /srv/b/gv | grep {}.stime", id.trim()));
    assert_eq!(field.node(1).sh("ls /var/lib/glusterd/geo-replication | grep gv_").out, "");
}

/// The node that begins has joined after the session was made, so stock's daemon has given it no file of that.
#[test]
fn a_session_of_stock_goes_on_whichever_node_is_exchanged_first() {
    let field = Field::new(Plan::of(Backend::Etcd, 3));
    // Stock's daemon makes no session without the default settings that the sandbox spares it.
    must(field.node(1), "umount /usr/lib/*/glusterfs/gsyncd");
    for node in field.all() {
        must(field.node(node), SSH);
        must(field.node(node), "/usr/sbin/glusterd --pid-file=/run/glusterd.pid");
    }
    let key = field.node(1).read("/root/.ssh/id_ed25519.pub");
    std::fs::write(field.node(2).path("/root/.ssh/authorized_keys"), key).unwrap();
    field.must(2, "volume create sv node2:/srv/b/sv");
    field.must(2, "volume start sv");
    field.must(1, "volume create gv node1:/srv/b/a node1:/srv/b/b");
    field.must(1, "volume start gv");
    field.must(1, "system:: execute gsec_create");
    field.must(1, &format!("{SESSION} create push-pem"));
    field.until("the keys are there", SETTLE, |field| {
        field.node(2).sh("grep -c ^command= /root/.ssh/authorized_keys").out == "2\n"
    });
    field.must(1, &format!("{SESSION} config ignore-deletes true"));
    field.must(1, &format!("{SESSION} start"));
    let conf = || field.node(1).read("/var/lib/glusterd/geo-replication/gv_node2_sv/gsyncd.conf");
    let count = "primary-distribution-count = 2";
    field.until("the monitor has counted the sets", SETTLE, |_| conf().contains(count));
    field.must(1, "peer probe node3");
    field.until("the volume is known", SETTLE, |field| {
        field.connected(3) == 1 && field.gluster(3, "volume info gv").exit == 0
    });
    let monitors = || field.node(1).sh("pgrep -of '[g]syncd.py.*--monitor'").out;
    let ran = monitors();
    assert_ne!(ran, "");

    // A start without etcd does not make the session this daemon's own.
    field.close_port_from(1, 2379);
    field.node(1).end("TERM");
    field.start(1);
    std::thread::sleep(std::time::Duration::from_secs(3));
    field.node(1).end("TERM");
    field.heal();
    field.node(3).end("TERM");
    for node in [3, 1] {
        field.start(node);
        field.until("the files are taken over", SETTLE, |field| {
            field.node(node).sh("grep -q generation /var/lib/glusterd/coordination/pool.info").exit
                == 0
        });
    }
    assert_eq!(field.must(3, &format!("{SESSION} config ignore-deletes")).trim(), "true");
    field.must(3, &format!("{SESSION} config checkpoint now"));
    field.until("the setting is written", SETTLE, |_| conf().contains("checkpoint"));
    assert!(conf().contains("ignore-deletes = true") && conf().contains(count), "{}", conf());
    assert_eq!(monitors(), ran);

    // A failover under stock's daemon. The node without bricks comes back first, with the volume's next version.
    for node in [1, 3] {
        field.node(node).end("TERM");
        must(field.node(node), "/usr/sbin/glusterd --pid-file=/run/glusterd.pid");
    }
    field.until("stock's are connected", SETTLE, |field| field.connected(1) == 1);
    field.must(1, &format!("{SESSION} stop force"));
    field.must(1, "volume set gv user.mark stock");
    [1, 3].iter().for_each(|node| field.node(*node).end("TERM"));
    field.start(3);
    field.until("the node is ready", SETTLE, |field| {
        field.gluster(3, "volume set all cluster.server-quorum-ratio 10%").exit == 0
    });
    field.start(1);
    field.until("it is asked", SETTLE, |field| {
        field.node(1).sh("glusterd coordinator keep").err.contains("node2::sv=Stopped")
    });
    assert_eq!(must(field.node(1), "glusterd coordinator keep files --yes"), "Done.\n");
    assert!(field.must(1, &format!("{SESSION} status")).contains("Stopped"));
    field.until("no monitor is left", SETTLE, |_| monitors().is_empty());
}

fn start_ours(node: &Sandbox) {
    must(node, &format!("{}/glusterd --pid-file=/run/glusterd.pid", our_folder()));
}

/// Starts this daemon, which has to refuse `change` and to say `why`, and ends it again.
fn check_start_is_held(node: &Sandbox, change: &str, why: &str) {
    let keep = format!("{}/glusterd coordinator keep 2>&1", our_folder());
    start_ours(node);
    node.until("it is held", SETTLE, |it| {
        let said = it.gluster(change);
        assert_ne!(said.exit, 0);
        format!("{}{}", said.err, it.sh(&keep).out).contains(why)
    });
    node.end("TERM");
}

/// Starts this daemon, which has to take `change` and to keep the setting of the session in `folder`.
fn check_start_keeps_settings(node: &Sandbox, change: &str, folder: &str) {
    start_ours(node);
    node.until("it goes on", SETTLE, |it| it.gluster(change).exit == 0);
    assert!(node.read(&format!("{folder}/gsyncd.conf")).contains("ignore-deletes = true"));
}

/// With the default settings the session would delete files at the other site.
#[test]
fn a_session_of_stock_whose_settings_are_lost_is_not_taken_over_without_them() {
    let node = Sandbox::started(Kind::Stock);
    node.must("volume create gv node1:/srv/b/gv force");
    // At the first takeover, and after stock's daemon has been back.
    for number in [1, 2] {
        node.end("TERM");
        // As stock's daemon leaves a session that was stopped.
        let folder = format!("/var/lib/glusterd/geo-replication/gv_node2_sv{number}");
        let session = format!(
            "secondary{number}=$UUID:ssh://node2::sv{number}:7f5a1c0e-3b1d-4c52-9a57-0d2f6f4f8e1{number}"
        );
        must(
            &node,
            &format!(
                "set -e; cd /var/lib/glusterd; UUID=$(sed -n s/^UUID=//p glusterd.info); echo {session} >> vols/gv/info
                 sed -i s/^version=/version={number}/ vols/gv/info
                 mkdir -p {folder}; printf Stopped > {folder}/monitor.status; : > {folder}/gsyncd.conf"
            ),
        );
        let set = format!("volume set gv user.a {number}");
        check_start_is_held(&node, &set, &format!("sv{number}/gsyncd.conf cannot be used"));
        must(&node, &format!("printf '[vars]\\nignore-deletes = true\\n' > {folder}/gsyncd.conf"));
        check_start_keeps_settings(&node, &set, &folder);
    }
}

/// As after a `chmod -R` for a user of replication. The daemon renames such a folder, since settings name programs that root runs.
#[test]
fn a_session_of_stock_that_others_could_change_is_not_taken_over_without_its_settings() {
    let node = Sandbox::started(Kind::Stock);
    node.must("volume create gv node1:/srv/b/gv force");
    node.end("TERM");
    let folder = "/var/lib/glusterd/geo-replication/gv_node2_sv";
    must(
        &node,
        &format!(
            "set -e; cd /var/lib/glusterd; UUID=$(sed -n s/^UUID=//p glusterd.info)
             echo secondary1=$UUID:ssh://node2::sv:7f5a1c0e-3b1d-4c52-9a57-0d2f6f4f8e11 >> vols/gv/info
             mkdir -p {folder}; printf Stopped > {folder}/monitor.status
             printf '[vars]\\nignore-deletes = true\\n' > {folder}/gsyncd.conf; chmod -R 770 geo-replication"
        ),
    );
    let set = "volume set gv user.a b";
    // The second start finds the folder renamed.
    for _ in 0..2 {
        check_start_is_held(&node, set, "give it its name back");
    }
    must(
        &node,
        &format!(
            "cd $(dirname {folder}) && chmod -R go-w . && mv -T not-roots.*.gv_node2_sv {folder}"
        ),
    );
    check_start_keeps_settings(&node, set, folder);
}

#[test]
fn a_session_is_run_by_the_api() {
    let field = two_sites();
    let node = field.node(1);
    node.end("TERM");
    start_with_tokens(node);
    let path = "volumes/gv/replication";
    let switch = |action: &str| {
        let body =
            json!({"secondary": "node2::sv", "action": action, "push_pem": action == "create"});
        call(node, "POST", path, &body)[0]["state"].clone()
    };
    assert_eq!(call(node, "POST", "replication-keys", &Value::Null).as_array().unwrap().len(), 2);
    assert_eq!(switch("create"), "Created");
    field.until("the keys are there", SETTLE, |field| {
        field.node(2).sh("grep -c ^command= /root/.ssh/authorized_keys").out == "2\n"
    });
    call(
        node,
        "PATCH",
        path,
        &json!({"secondary": "node2::sv", "settings": {"change-interval": "1"}}),
    );
    assert_eq!(field.must(1, &format!("{SESSION} config change-interval")).trim(), "1");
    assert_eq!(switch("start"), "Started");
    field.until("an active worker", SETTLE, |_| {
        let workers = call(node, "GET", &format!("{path}/workers"), &Value::Null);
        workers[0]["status"] == "Active" && workers[0]["failures"] == 0
    });
    assert_eq!(["pause", "resume", "stop"].map(switch), ["Paused", "Started", "Stopped"]);

    // Workers note their progress under the id that the secondary has now.
    for command in ["stop sv", "delete sv", "create sv node2:/srv/b/new", "start sv"] {
        field.must(2, &format!("volume {command}"));
    }
    assert_eq!(["start", "stop"].map(switch), ["Started", "Stopped"]);
    let id = must(field.node(2), "sed -n 's/^volume-id=//p' /var/lib/glusterd/vols/sv/info");
    assert!(node.read("/var/lib/glusterd/vols/gv/info").contains(id.trim()));
    assert_eq!(switch("delete"), Value::Null);
}

/// Tools of the release that work on all nodes through the daemon.
#[test]
fn tools_find_what_they_ask_for() {
    let field = Field::pool(Plan::of(Backend::Local, 2), 2);
    for node in [1, 2] {
        must(field.node(node), SSH);
    }
    let keys = must(field.node(1), "gluster-georep-sshkey generate");
    assert_eq!(keys.matches("OK").count(), 2, "{keys}");
    let keys = field.node(1).read("/var/lib/glusterd/geo-replication/common_secret.pem.pub");
    assert_eq!(keys.matches("root@node").count(), 4, "{keys}");

    let brokers = must(field.node(1), "gluster-mountbroker status");
    assert_eq!(brokers.matches(" UP ").count(), 2, "{brokers}");

    field.must(1, "volume create v replica 2 node1:/srv/b/v node2:/srv/b/v force");
    field.must(1, "volume start v");
    must(field.node(1), "glusterfind create ses v");
    let known = field.node(2).read("/root/.ssh/authorized_keys");
    assert!(known.contains("root@node1"), "{known}");
    let no = field.gluster(1, "nfs-ganesha enable");
    let text =
        "nfs-ganesha: failed: Running nfs-ganesha setup command from node which is not part of";
    assert!(no.exit == 1 && (no.out + no.err.as_str()).contains(text));
    let no = field.gluster(1, "nfs-ganesha disable");
    assert!(
        (no.out + no.err.as_str())
            .contains("nfs-ganesha: failed: nfs-ganesha is already disabled.")
    );
}

/// Scripts, and a service manager, that note what they are called with.
pub const GANESHA: &str = r#"set -e
mkdir -p /run/scripts /run/gluster/shared_storage/nfs-ganesha
printf '#!/bin/sh\necho "${0##*/} $*" >> /run/calls\n' > /run/scripts/ganesha-ha.sh
chmod 755 /run/scripts/ganesha-ha.sh
for name in create-export-ganesha.sh dbus-send.sh systemctl; do cp /run/scripts/ganesha-ha.sh /run/scripts/$name; done
mount --bind /run/scripts /usr/lib/$(uname -m)-linux-gnu/ganesha
mount --bind /run/scripts/systemctl /bin/systemctl
echo 'HA_CLUSTER_NODES="node1,node2"' > /run/gluster/shared_storage/nfs-ganesha/ganesha-ha.conf"#;

#[test]
fn nfs_ganesha_gets_and_loses_exports_by_its_scripts() {
    let field = Field::pool(Plan::of(Backend::Local, 2), 2);
    let calls = |node: usize, want: &[&str]| {
        let calls = field.node(node).sh("cat /run/calls; rm -f /run/calls").out;
        let calls = calls.replace("/var/run/gluster/shared_storage/nfs-ganesha", "DIR");
        assert_eq!(calls.lines().collect::<Vec<_>>(), want, "node{node}");
    };
    for node in [1, 2] {
        must(field.node(node), GANESHA);
    }
    field.must(1, "volume create v replica 2 node1:/srv/b/v node2:/srv/b/v force");
    field.must(1, "volume start v");
    let closed = "chmod 700 /run/gluster/shared_storage && echo rpcuser:x:29: > /run/group && mount --bind /run/group /etc/group";
    must(field.node(1), closed);
    field.must(1, "nfs-ganesha enable");
    assert_eq!(field.node(1).sh("stat -c '%a %g' /run/gluster/shared_storage").out, "710 29\n");
    let service =
        ["ganesha-ha.sh --setup-ganesha-conf-files DIR yes", "systemctl start nfs-ganesha"];
    calls(1, &[&service[..], &["ganesha-ha.sh setup DIR"]].concat());
    calls(2, &service);
    let status = "systemctl status nfs-ganesha";
    field.must(1, "volume set v ganesha.enable on");
    calls(1, &["create-export-ganesha.sh DIR on v", status, "dbus-send.sh DIR on v"]);
    calls(2, &[status, "dbus-send.sh DIR on v"]);
    field.must(1, "volume set v ganesha.enable off");
    calls(1, &[status, "dbus-send.sh DIR off v", "create-export-ganesha.sh DIR off v"]);
    calls(2, &[status, "dbus-send.sh DIR off v"]);
    // As when a daemon has died between the change and the last script.
    let left = "cd /run/gluster/shared_storage/nfs-ganesha && mkdir exports && touch exports/export.v.conf";
    must(field.node(1), left);
    assert!(field.gluster(2, "volume set v ganesha.enable off").err.contains("already 'off'"));
    field.must(1, "volume set v ganesha.enable off");
    calls(1, &[status, "dbus-send.sh DIR off v", "create-export-ganesha.sh DIR off v"]);
    field.must(2, "volume set v ganesha.enable on");
    calls(1, &[status, "dbus-send.sh DIR on v"]);
    // As with a broken mount of the shared storage.
    let folder = "cd /run/gluster/shared_storage/nfs-ganesha";
    must(field.node(2), &format!("{folder} && mv ganesha-ha.conf kept && mkdir ganesha-ha.conf"));
    let told = field.gluster(1, "volume set v ganesha.enable off");
    assert!(told.exit != 0 && told.err.contains("ganesha-ha.conf cannot be read"), "{told:?}");
    // As when it is not mounted.
    let link = "mkdir -p /etc/ganesha && ln -sf /var/run/gluster/shared_storage/nfs-ganesha/ganesha.conf /etc/ganesha";
    super::hook_scripts::own_etc(&field);
    must(field.node(2), &format!("{folder} && rmdir ganesha-ha.conf && {link}"));
    let _may_be_on = field.gluster(1, "volume set v ganesha.enable on");
    let told = field.gluster(1, "volume set v ganesha.enable off");
    assert!(told.exit != 0 && told.err.contains("Mount the shared storage"), "{told:?}");
    must(field.node(2), &format!("{folder} && mv kept ganesha-ha.conf"));
    let _may_be_on = field.gluster(1, "volume set v ganesha.enable on");
    must(field.node(1), "rm /run/calls");
    field.must(1, "volume stop v");
    calls(1, &[status, "dbus-send.sh DIR off v"]);
    // As when Pacemaker's cluster cannot be taken down.
    must(field.node(1), r#"echo '[ "$1" != teardown ]' >> /run/scripts/ganesha-ha.sh"#);
    field.must(1, "nfs-ganesha disable");
    let info = field.must(2, "volume info v");
    assert!(info.contains("ganesha.enable: off"), "{info}");
}

/// Gives a new session the commands `ours`, and `stocks` under stock's daemon, which leave it in `state`. Returns what the status says
/// after the return, and whether a monitor runs.
fn session_after_stock(ours: &[&str], stocks: &[&str], state: &str) -> (String, bool) {
    let field = two_sites();
    let node = field.node(1);
    // Stock's daemon makes no session without the default settings that the sandbox spares it.
    must(node, "umount /usr/lib/*/glusterfs/gsyncd");
    field.must(1, "system:: execute gsec_create");
    for verb in ["create push-pem"].iter().chain(ours) {
        field.must(1, &format!("{SESSION} {verb}"));
    }
    // A monitor ends if it finds no daemon before it has started its workers.
    let await_worker = |verbs: &[&str]| {
        if verbs.last() == Some(&"start") {
            node.until("a worker runs", SETTLE, |it| {
                it.sh("pgrep -f '[g]syncd.py worker'").exit == 0
            });
        }
    };
    await_worker(ours);
    node.end("TERM");
    must(node, "/usr/sbin/glusterd --pid-file=/run/glusterd.pid");
    for line in stocks.iter().map(|verb| format!("{SESSION} {verb}")) {
        field.until(&line, SETTLE, |it| it.gluster(1, &line).exit == 0);
    }
    let file = "/var/lib/glusterd/geo-replication/gv_node2_sv/monitor.status";
    node.until(state, SETTLE, |it| it.read(file).trim() == state);
    await_worker(stocks);
    node.end("TERM");
    field.start(1);
    field.must(1, "volume set gv user.mark 1");
    let has_monitor = node.sh("pgrep -f '[g]syncd.py.*--monitor'").exit == 0;
    (field.must(1, &format!("{SESSION} status")), has_monitor)
}

/// A user who enters one reads the volume's login there.
#[test]
fn scripts_mount_where_no_user_comes() {
    let field = two_sites();
    let node = field.node(1);
    field.must(1, "system:: execute gsec_create");
    field.must(1, &format!("{SESSION} create push-pem"));
    let mounted = must(node, "grep -rhoE '/[a-z/-]*/gverify.sh[.]' /var/log/glusterfs | sort -u");
    assert_eq!(mounted, "/run/gluster-mounts/gverify.sh.\n");
    assert_eq!(must(node, "stat -c '%U %a' /run/gluster-mounts"), "root 700\n");
    let stand_in =
        include_str!("../../../packaging/gsyncd").replace("/usr/lib/@MULTIARCH@/glusterfs", "/run");
    std::fs::write(node.path("/run/gsyncd"), stand_in).unwrap();
    let ask = "cp /usr/bin/printenv /run/gsyncd.stock && rmdir /run/gluster-mounts && unset TMPDIR && \
               stat -c %a $(sh /run/gsyncd TMPDIR) && ! su nobody -s /bin/sh -c 'sh /run/gsyncd TMPDIR'";
    assert_eq!(must(node, ask), "700\n");
}

#[test]
fn a_session_that_stock_has_started_again_goes_on() {
    let (status, has_monitor) = session_after_stock(&["start", "stop"], &["start"], "Started");
    assert!(has_monitor && !status.contains("Stopped"), "{status}");
}

#[test]
fn a_session_that_stock_has_created_anew_does_not_start_by_itself() {
    let anew = ["stop force", "delete", "create push-pem force"];
    let (status, has_monitor) = session_after_stock(&["start"], &anew, "Created");
    assert!(!has_monitor && status.contains("Created"), "{status}");
}
