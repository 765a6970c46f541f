//! The packaged hook scripts do what they are for.

use super::field::{Backend, CLIENT, Field, Plan, SETTLE};
use super::former_bricks::{must, refused};

/// The script writes into /etc/fstab: each machine gets an /etc of its own.
pub fn own_etc(field: &Field) {
    for node in field.all() {
        let done = field.node(node).sh("cp -a /etc /run/own-etc && mount --bind /run/own-etc /etc");
        assert_eq!(done.exit, 0, "{done:?}");
    }
}

/// The volume is made by one node, and every node mounts it.
#[test]
fn shared_storage_is_made_and_mounted() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    let rename = |script| [2, 3].map(|node| field.edit_hosts(node, script));
    rename("s/node1/unknown/");
    refused(
        &field,
        "volume set all cluster.enable-shared-storage enable",
        "does not find that node",
    );
    rename("s/unknown/node1/");
    own_etc(&field);
    let mounted =
        |node: usize| field.node(node).sh("mountpoint -q /run/gluster/shared_storage").exit == 0;
    for _ in 0..2 {
        field.must(1, "volume set all cluster.enable-shared-storage enable");
        field.until("mounted everywhere", SETTLE, |field| field.all().all(mounted));
        let info = field.must(2, "volume info gluster_shared_storage");
        assert!(info.contains("Number of Bricks: 1 x 3 = 3"), "{info}");
        let written = field.node(2).sh("echo x > /run/gluster/shared_storage/f");
        assert_eq!(written.exit, 0, "{written:?}");
        assert_eq!(field.node(3).sh("cat /run/gluster/shared_storage/f").out, "x\n");
        let login = "setpriv --reuid 65534 --regid 65534 --clear-groups grep password /run/gluster/shared_storage/.meta/graphs/active/volfile";
        let read = field.node(3).sh(login);
        assert!(read.err.contains("Permission denied"), "{read:?}");
        let advice = "chmod 700 /run/gluster/shared_storage";
        assert!(!field.node(3).sh("glusterd check 2>&1").out.contains(advice));
        // As stock's daemon makes it.
        assert_eq!(
            field.node(3).sh(&format!("chmod 755 /run/gluster/shared_storage && {login}")).exit,
            0
        );
        assert!(field.node(3).sh("glusterd check 2>&1").out.contains(advice));
        field.must(1, "volume set all cluster.enable-shared-storage disable");
        field.until("no volume is left", SETTLE, |field| {
            field.gluster(1, "volume list").err.contains("No volumes present")
                && !field.all().any(mounted)
        });
    }
}

/// The hook script mounts by IPv6 if it is told of any address family.
#[test]
fn shared_storage_is_mounted_where_ipv4_is_named_in_the_settings() {
    let field = Field::new(Plan::of(Backend::Local, 2));
    own_etc(&field);
    let name =
        "sed -i '/^end-volume/i option transport.address-family inet' /etc/glusterfs/glusterd.vol";
    for node in field.all() {
        must(field.node(node), name);
        field.start(node);
    }
    field.form_pool(2);
    field.must(1, "volume set all cluster.enable-shared-storage enable");
    let mounted = |node| field.node(node).sh("mountpoint -q /run/gluster/shared_storage").exit == 0;
    field.until("mounted everywhere", SETTLE, |field| field.all().all(mounted));
}

/// As a gateway with Samba is.
#[test]
fn a_share_is_not_said_to_be_closed_before_a_node_without_bricks_has_heard_of_it() {
    let field = Field::pool(Plan { session_ttl_s: 60, ..Plan::of(Backend::Etcd, 2) }, 2);
    field.must(1, "volume create v node1:/srv/b/v force");
    let script = "cd /var/lib/glusterd/hooks/1/set/post && printf '#!/bin/sh\\necho $* >> /run/seen' > S01look && chmod +x S01look";
    must(field.node(2), &format!("{script} && pkill -STOP -x glusterd"));
    let mut set = field.node(1).spawn("gluster volume set v user.smb disable");
    std::thread::sleep(std::time::Duration::from_secs(4));
    assert_eq!(set.try_wait().unwrap(), None);
    must(field.node(2), "pkill -CONT -x glusterd");
    assert!(set.wait().unwrap().success());
    field
        .node(2)
        .until("its script runs", SETTLE, |it| it.sh("grep smb=disable /run/seen").exit == 0);
}

/// Samba's script looks up the volume's options there, and opens the share if it finds none.
#[test]
fn scripts_get_the_working_directory_of_their_own_node() {
    let field = Field::new(Plan::of(Backend::Local, 3));
    must(field.node(1), "mkdir /srv/work");
    own_etc(&field);
    must(field.node(1), "sed -i 's|/var/lib/glusterd|/srv/work|' /etc/glusterfs/glusterd.vol");
    field.all().for_each(|node| field.start(node));
    field.form_pool(3);
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/v");
    for (node, other, work) in [(1, 2, "/srv/work"), (2, 1, "/var/lib/glusterd")] {
        let script = format!(
            "cd {work}/hooks/1/set/post && printf '#!/bin/sh\\necho $* >> /run/seen' > S01look && chmod +x S01look"
        );
        must(field.node(node), &script);
        field.must(other, "volume set v user.smb disable");
        field
            .node(node)
            .until("its script runs", SETTLE, |it| it.sh("test -s /run/seen").exit == 0);
        let seen = field.node(node).read("/run/seen");
        assert!(seen.ends_with(&format!("--gd-workdir={work}\n")), "{seen}");
    }
}

/// What a script sees of the volume and its brick tells when it has run. Some events have one on the second node alone.
#[test]
fn pre_scripts_end_on_all_nodes_before_anything_changes() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    own_etc(&field);
    let install = |node: usize, event: &str| {
        let script = format!(
            r#"file=/var/lib/glusterd/hooks/1/{event}/pre/S01look
            cat > $file <<'END'
#!/bin/sh
sleep 1
info=/var/lib/glusterd/vols/v/info
echo {event} $(grep -s '^status=' $info) $(grep -s '^user[.]' $info) $(pgrep -cx -r S,R,D glusterfsd) >> /run/seen
END
            chmod +x $file"#
        );
        assert_eq!(field.node(node).sh(&script).exit, 0);
    };
    for event in ["create", "set"] {
        field.all().for_each(|node| install(node, event));
    }
    ["start", "stop", "delete"].into_iter().for_each(|event| install(2, event));
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/v force");
    for line in ["start v", "set v user.a 1", "stop v", "delete v"] {
        field.must(1, &format!("volume {line}"));
    }
    assert_eq!(
        field.node(2).read("/run/seen"),
        "create 0\nstart status=0 0\nset status=1 1\nstop status=1 user.a=1 1\ndelete status=2 user.a=1 0\n"
    );
}

/// It takes nobody without its login, and the hook script mounts it by the node's name.
#[test]
fn the_shared_storage_stays_mounted_across_a_restart_and_a_change() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    own_etc(&field);
    field.must(1, "volume set all cluster.enable-shared-storage enable");
    let (node, place) = (field.node(3), "/run/gluster/shared_storage");
    let is_mounted = || node.sh(&format!("grep -q {place} /proc/mounts")).exit == 0;
    // A mount is listed before it has its volfile.
    let answers = format!("test \"$(stat -c %i {place})\" = 1");
    field.until("all mounts answer", SETTLE, |field| {
        field.all().all(|node| field.node(node).sh(&answers).exit == 0)
    });
    node.end("TERM");
    field.until("the mount has lost its daemon", SETTLE, |_| {
        node.sh("grep -q 'disconnected from remote-host' /var/log/glusterfs/*shared_storage.log")
            .exit
            == 0
    });
    field.start(3);
    field.must(1, "volume set gluster_shared_storage performance.write-behind off");
    field.until("the mount has the change", SETTLE, |_| {
        let volfile = node.sh(&format!("ls {place}/ && cat {place}/.meta/graphs/active/volfile"));
        assert!(is_mounted(), "{}", field.logs());
        volfile.exit == 0 && !volfile.out.contains("performance/write-behind")
    });
    assert_eq!(node.sh(&format!("touch {place}/f")).exit, 0);
    assert_eq!(field.node(1).sh(&format!("test -e {place}/f")).exit, 0);
}

/// The node would be without its share of Samba, also when the brick has come up.
#[test]
fn a_node_whose_brick_does_not_start_runs_its_post_scripts() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/v force");
    let script = "/var/lib/glusterd/hooks/1/start/post/S50mark";
    let made = format!(
        "rm -r /srv/b/v && printf '#!/bin/sh\\ntouch /run/mark\\n' > {script} && chmod +x {script}"
    );
    assert_eq!(field.node(2).sh(&made).exit, 0);
    field.must(1, "volume start v force");
    field.until("the script has run", SETTLE, |field| {
        field.node(2).sh("test -e /run/mark").exit == 0
    });
}

fn install_pre(field: &Field, node: usize, event: &str, name: &str, script: &str) {
    let file = format!("/var/lib/glusterd/hooks/1/{event}/pre/{name}");
    must(
        field.node(node),
        &format!("printf '#!/bin/sh\\n%s\\n' '{script}' > {file} && chmod +x {file}"),
    );
}

/// The copy that is to stay goes down and misses a file while a script runs.
#[test]
fn bricks_are_looked_at_again_after_a_slow_script() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v replica 2 node{1,2}:/srv/b/v force");
    field.must(1, "volume start v");
    field.mount("v");
    let slow = "echo ran >> /run/asked; sleep 4; until [ -e /run/go ]; do sleep 0.1; done";
    install_pre(&field, 1, "remove-brick", "S01slow", slow);
    let remove = "volume remove-brick v replica 1 node1:/srv/b/v force";
    let done = std::thread::scope(|scope| {
        let removal = scope.spawn(|| field.gluster(1, remove));
        field.until("the script runs", SETTLE, |it| it.node(1).sh("test -e /run/asked").exit == 0);
        must(field.node(2), "pkill -9 -x glusterfsd");
        field.until("a file is written", SETTLE, |it| {
            it.client.sh("echo new | dd of=/mnt/m/f conv=fsync").exit == 0
        });
        must(field.node(1), "touch /run/go");
        removal.join().unwrap()
    });
    assert!(done.exit != 0 && done.err.contains("node2:/srv/b/v"), "{done:?}");
    assert!(field.must(1, "volume info v").contains("node1:/srv/b/v"));

    field.must(1, "volume start v force");
    super::thin_arbiter::heal(&field, 2);
    field.must(1, remove);
    assert_eq!(field.node(2).read("/srv/b/v/f"), "new\n");
    assert_eq!(field.node(1).read("/run/asked"), "ran\nran\n", "once for each command");
}

/// With the new copies, writes to that file would fail with `Bad file descriptor`.
#[test]
fn no_copies_are_added_under_a_file_that_was_opened_during_a_slow_script() {
    let field = super::former_bricks::with_mounted("volume create v node2:/srv/b/v force");
    let slow = "touch /run/asked; sleep 4; until [ -e /run/go ]; do sleep 0.1; done";
    install_pre(&field, 1, "add-brick", "S01slow", slow);
    let add = "volume add-brick v replica 3 node{1,3}:/srv/b/v";
    let writing = "exec 3>> /mnt/m/log; until [ -e /run/stop ]; do echo line >&3; sleep 0.05; done 2> /run/errors";
    let (done, mut writing) = std::thread::scope(|scope| {
        let addition = scope.spawn(|| field.gluster(1, add));
        field.until("the script runs", SETTLE, |it| it.node(1).path("/run/asked").exists());
        let writing = field.client.spawn(writing);
        field.until("the file is open", SETTLE, |it| {
            it.node(2).sh("test -s /srv/b/v/log").exit == 0
        });
        must(field.node(1), "touch /run/go");
        (addition.join().unwrap(), writing)
    });
    assert!(done.exit != 0 && done.err.contains("open, such as /log"), "{done:?}");
    must(&field.client, "touch /run/stop");
    writing.wait().unwrap();
    assert_eq!(field.client.read("/run/errors"), "");

    field.until(add, SETTLE, |it| it.gluster(1, add).exit == 0);
    field.until("the new copies have the file", SETTLE, |it| {
        [1, 3].iter().all(|node| it.node(*node).sh("test -s /srv/b/v/log").exit == 0)
    });
}

#[test]
fn the_scripts_after_one_that_outlasts_its_command_are_run() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/v force");
    field.must(1, "volume start v");
    install_pre(&field, 2, "stop", "S01slow", "until [ -e /run/go ]; do sleep 0.1; done");
    install_pre(&field, 2, "stop", "S02next", "touch /run/next");
    // It waits for a minute.
    field.must(1, "volume stop v");
    must(field.node(2), "sleep 2; touch /run/go");
    field.until("the next script has run", SETTLE, |it| {
        it.node(2).sh("test -e /run/next").exit == 0
    });
}

#[test]
fn a_daemon_that_is_stopped_ends_no_brick_under_another_nodes_pre_script() {
    let field = Field::pool(Plan::of(Backend::Etcd, 3), 3);
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/v force");
    field.must(1, "volume start v");
    install_pre(
        &field,
        2,
        "stop",
        "S01look",
        "touch /run/began; sleep 8; pgrep -cx -r S,R,D glusterfsd > /run/seen",
    );
    std::thread::scope(|scope| {
        scope.spawn(|| field.gluster(1, "volume stop v"));
        field.node(2).until("the script runs", SETTLE, |it| it.path("/run/began").exists());
        field.node(1).end("TERM");
    });
    field.node(2).until("the script has ended", SETTLE, |it| it.sh("[ -s /run/seen ]").exit == 0);
    assert_eq!(field.node(2).read("/run/seen"), "1\n");
    assert!(field.must(3, "volume info v").contains("Status: Started"));
}

/// The mount's daemon is stopped by a script, after the command has looked at the mounts. A firewall keeps the mount from going on to
/// another one. `prepare` gives the rest of the command.
fn check_daemon_stopped_meanwhile(event: &str, prepare: fn(&Field) -> &'static str) {
    let field = Field::pool(Plan::of(Backend::Etcd, 3), 3);
    field.must(1, "volume create v node{1,2}:/srv/b/v force");
    field.must(1, "volume start v");
    must(&field.client, "mount -t glusterfs node3:/v /mnt/m && ls /mnt/m");
    let rest = prepare(&field);
    [1, 2].iter().for_each(|node| field.close_port_between(CLIENT, *node, 24007));
    install_pre(&field, 1, event, "S01none", ":");
    install_pre(&field, 3, event, "S01stop", "kill $(cat /run/glusterd.pid); sleep 5");
    refused(&field, &format!("volume {event} v {rest}"), "node3, which is away");
}

#[test]
fn no_brick_is_added_past_a_mount_whose_daemon_is_stopped_meanwhile() {
    check_daemon_stopped_meanwhile("add-brick", |_| "node1:/srv/b/new force");
}

#[test]
fn no_brick_is_removed_past_a_mount_whose_daemon_is_stopped_meanwhile() {
    check_daemon_stopped_meanwhile("remove-brick", |field| {
        field.must(1, "volume remove-brick v node2:/srv/b/v start");
        field.until("the files have moved", SETTLE, |it| {
            it.gluster(1, "volume remove-brick v node2:/srv/b/v status").out.contains("completed")
        });
        "node2:/srv/b/v commit"
    });
}
