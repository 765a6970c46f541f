//! What happens to machines: files that are lost, stores that are set back, copies of whole machines.

use super::field::{Backend, Field, Plan, SETTLE};
use super::former_bricks::must;
use super::sandbox::{Kind, STOCK, Sandbox};
use super::writer::Writer;
use std::time::Duration;

const INFO: &str = "/var/lib/glusterd/glusterd.info";

fn brick(sandbox: &Sandbox) -> String {
    sandbox.sh("pgrep -x glusterfsd | sort -n").out
}

fn online(sandbox: &Sandbox, bricks: usize) -> bool {
    let status = sandbox.gluster("volume status all --xml").out;
    // The first of these is the answer's own `opRet`'s kind of row: only bricks have a path.
    status.matches("<path>/srv").count() == bricks && !status.contains("<status>0</status>")
}

/// Whatever becomes of the files that say who the node is, it is that node, and serves.
#[test]
fn a_lost_identity_ends_no_brick() {
    let sandbox = Sandbox::started(Kind::Ours);
    sandbox.must("volume create v node1:/srv/b/v force");
    sandbox.must("volume start v");
    let (uuid, ran) = (sandbox.must("system:: uuid get"), brick(&sandbox));
    let pool_info = "/var/lib/glusterd/coordination/pool.info";
    for damage in [
        format!("truncate -s 0 {INFO}"),
        format!("rm {INFO}"),
        format!("echo UUID=garbage > {INFO}"),
        format!("truncate -s 0 {pool_info}"),
        // Then the brick that runs knows.
        format!("truncate -s 0 {INFO} {pool_info}"),
        format!("rm {INFO} {pool_info}"),
    ] {
        sandbox.end("KILL");
        assert_eq!(sandbox.sh(&damage).exit, 0);
        sandbox.start();
        sandbox.until(&format!("the brick is online after {damage}"), SETTLE, |s| online(s, 1));
        assert_eq!(sandbox.must("system:: uuid get"), uuid, "{damage}");
        assert_eq!(brick(&sandbox), ran, "{damage}");
    }
    // Nothing runs and nothing is noted: the brick's own directory tells.
    sandbox.end("KILL");
    sandbox.sh(&format!("while pkill -9 -x glusterfsd; do sleep 0.1; done; rm {INFO} {pool_info}"));
    sandbox.start();
    sandbox.until("the brick is started again", SETTLE, |s| online(s, 1));
    assert_eq!(sandbox.must("system:: uuid get"), uuid);
}

/// A store from before a volume was made, as a backup of the folder has it.
#[test]
fn a_store_that_is_set_back_ends_no_brick() {
    let sandbox = Sandbox::started(Kind::Ours);
    sandbox.must("volume create old node1:/srv/b/old force");
    sandbox.end("TERM");
    let store = "/var/lib/glusterd/coordination/local";
    assert_eq!(sandbox.sh(&format!("cp -a {store} /run/backup")).exit, 0);
    sandbox.start();
    sandbox.must("volume start old");
    sandbox.must("volume create new node1:/srv/b/new force");
    sandbox.must("volume start new");
    let ran = brick(&sandbox);
    assert_eq!(ran.lines().count(), 2);
    sandbox.end("TERM");
    assert_eq!(sandbox.sh(&format!("rm -rf {store} && cp -a /run/backup {store}")).exit, 0);
    sandbox.start();
    sandbox.until("an administrator is asked about both volumes", SETTLE, |s| {
        let asked = s.sh("glusterd coordinator keep 2>&1").out;
        ["old", "new"].iter().all(|volume| asked.contains(volume))
    });
    assert_eq!(brick(&sandbox), ran);
    // Whoever has a volfile, or asks for one, is served on.
    let mounted =
        sandbox.sh("mount -t glusterfs node1:/new /mnt/m && echo 1 > /mnt/m/f; umount /mnt/m");
    assert_eq!(mounted.exit, 0, "{mounted:?}");
    // An administrator decides, and what he stops is stopped.
    let kept = sandbox.sh("glusterd coordinator keep files --yes");
    assert_eq!(kept.exit, 0, "{kept:?}");
    sandbox.until("both volumes are back", SETTLE, |s| online(s, 2));
    assert_eq!(brick(&sandbox), ran);
    sandbox.must("volume stop old");
    sandbox.until("one brick is left", SETTLE, |s| brick(s).lines().count() == 1);
    sandbox.must("volume delete old");
}

/// The same for a member of a pool, whose peers know it by its uuid alone.
#[test]
fn a_member_that_has_lost_its_identity_stays_a_member() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/v");
    field.must(1, "volume start v");
    let (uuid, ran) = (field.must(2, "system:: uuid get"), brick(field.node(2)));
    for damage in ["truncate -s 0", "rm", "echo garbage >"] {
        field.kill(2);
        assert_eq!(field.node(2).sh(&format!("{damage} {INFO}")).exit, 0);
        field.start(2);
        field.agree(&[1, 2, 3]).unwrap_or_else(|why| panic!("{damage}: {why}\n{}", field.logs()));
        assert_eq!(field.must(2, "system:: uuid get"), uuid, "{damage}");
        assert_eq!(brick(field.node(2)), ran, "{damage}");
    }
}

/// A stop that a daemon has missed is made up for.
#[test]
fn what_others_stopped_is_ended() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v node2:/srv/b/v force");
    field.must(1, "volume start v");
    field.kill(2);
    field.must(1, "volume stop v");
    assert_eq!(brick(field.node(2)).lines().count(), 1);
    field.start(2);
    field.until("no brick is left", SETTLE, |field| brick(field.node(2)).is_empty());
}

/// `/var/lib/glusterd` of one machine on another.
fn copy(field: &Field, from: usize, to: usize) {
    let work = "/var/lib/glusterd";
    assert_eq!(field.node(to).sh(&format!("rm -rf {work}/*")).exit, 0);
    field.node(from).copy_folder(work, field.node(to), work);
}

fn members(field: &Field, node: usize) -> usize {
    field.must(node, "pool list").lines().count() - 1
}

/// Machines of one image, on which the daemon was started once and never used.
#[test]
fn copies_of_an_image_become_a_pool() {
    let field = Field::new(Plan::of(Backend::Local, 3));
    field.start(1);
    field.must(1, "volume list");
    field.node(1).end("TERM");
    for node in [2, 3] {
        copy(&field, 1, node);
    }
    field.all().for_each(|node| field.start(node));
    for node in [2, 3] {
        field.must(1, &format!("peer probe node{node}"));
    }
    field.until("three members", SETTLE, |field| {
        field.all().all(|node| members(field, node) == 3 && field.connected(node) == 2)
    });
}

/// The folder of the store cannot be renamed: it lies in an image's lower layer, behind a link, or is a disk of its own.
#[test]
fn unused_nodes_start_again_wherever_their_stores_lie() {
    let field = Field::new(Plan::of(Backend::Local, 3));
    let (work, store) = ("/var/lib/glusterd", "/var/lib/glusterd/coordination/local");
    must(
        field.node(2),
        &format!("mkdir -p {work}/coordination /run/disk && ln -s /run/disk {store}"),
    );
    must(field.node(3), &format!("mkdir -p {store} && mount -t tmpfs disk {store}"));
    for node in field.all() {
        field.start(node);
        field.must(node, "volume list");
        field.node(node).end("TERM");
    }
    must(
        field.node(1),
        &format!(
            "mkdir /run/upper /run/work && cp -a {work} /run/lower && \
             mount -t overlay -o lowerdir=/run/lower,upperdir=/run/upper,workdir=/run/work,redirect_dir=off image {work}"
        ),
    );
    field.all().for_each(|node| field.start(node));
    field.form_pool(3);
    field.await_masters();
    must(field.node(2), &format!("test -L {store} && test -s /run/disk/owner"));
    // Nothing of a master's store stays for the next one.
    let node = field.node(2);
    node.end("TERM");
    must(
        node,
        &format!(
            "echo kept > /run/disk/other; rm -r {INFO} {work}/peers/*; ls /run/disk | grep -vx -e lock -e other > /run/names"
        ),
    );
    field.start(2);
    must(
        node,
        &format!("ls {work}/coordination/former | cmp - /run/names && test -s /run/disk/other"),
    );
    assert_eq!(members(&field, 2), 1);
}

/// As administrators make them before they edit files: at the takeover, and later.
#[test]
fn copies_of_folders_beside_volumes_and_peers_change_nothing() {
    let field = Field::new(Plan::of(Backend::Local, 3));
    field.all().for_each(|node| must(field.node(node), STOCK));
    field.must(1, "peer probe node2");
    field.until("stock's are connected", SETTLE, |it| it.connected(1) + it.connected(2) == 2);
    field.must(1, "volume create v replica 2 node{1,2}:/srv/b/v force");
    field.must(1, "volume start v");
    field.mount("v");
    let (writer, node) = (Writer::begin(&field.client), field.node(1));
    let bricks = field.each(&[1, 2], |node| brick(field.node(node)));
    field.all().for_each(|node| field.node(node).end("TERM"));
    must(node, "cd /var/lib/glusterd && cp -a vols/v vols/v_old && mkdir peers/.git");
    field.each(&[1, 2, 3], |node| field.start(node));
    let goes_on = |line: &str| field.until(line, SETTLE, |field| field.gluster(1, line).exit == 0);
    goes_on("peer probe node3");
    assert_eq!(field.must(1, "volume list"), "v\n");
    field.await_masters();
    goes_on("peer detach node3");
    node.until("the peer's file goes", SETTLE, |it| {
        it.sh("ls /var/lib/glusterd/peers").out.lines().count() == 1
    });
    node.end("TERM");
    must(node, "cd /var/lib/glusterd && cp -a vols/v vols/v-bak");
    field.start(1);
    goes_on("volume set v user.a b");
    for at in [1, 2] {
        assert_eq!(field.must(at, "volume list"), "v\n");
        assert_eq!(brick(field.node(at)), bricks[at - 1]);
    }
    writer.end(&field.client);
    ["volume stop v", "volume delete v"].into_iter().for_each(goes_on);
    node.end("TERM");
    field.start(1);
    goes_on("volume create w node1:/srv/b/w force");
    assert_eq!(field.must(1, "volume list"), "w\n");
    must(node, "cd /var/lib/glusterd && test -s vols/v_old/info && test -s vols/v-bak/info");
}

/// Copies of a machine that has a uuid: one is given a new one as how-tos say, one is not.
#[test]
fn a_copied_uuid_is_refused_and_a_renewed_one_taken() {
    let field = Field::new(Plan::of(Backend::Local, 4));
    field.start(1);
    field.must(1, "pool list");
    field.node(1).end("TERM");
    for node in [2, 3, 4] {
        copy(&field, 1, node);
    }
    assert_eq!(field.node(2).sh(&format!("rm {INFO}")).exit, 0);
    field.all().for_each(|node| field.start(node));
    field.must(1, "peer probe node2");
    let refused = field.gluster(1, "peer probe node3");
    let says = |text: &str| refused.err.contains(text) || refused.out.contains(text);
    assert!(refused.exit != 0 && says("same as local uuid") && says("uuid reset"), "{refused:?}");
    field.until("node2 sees node1", SETTLE, |field| field.connected(2) == 1);
    let refused = field.gluster(2, "peer probe node3");
    let says = |text: &str| refused.err.contains(text) || refused.out.contains(text);
    assert!(refused.exit != 0 && says("uuid (host node3)") && says("uuid reset"), "{refused:?}");
    field.must(3, "system:: uuid reset");
    field.must(2, "peer probe node3");
    field.until("three members", SETTLE, |field| {
        (1..=3).all(|node| members(field, node) == 3 && field.connected(node) == 2)
    });
}

/// The image was in a pool once, so it has a key. With one key, detaching a copy would send the other one away too.
#[test]
fn copies_with_renewed_uuids_do_not_share_a_key() {
    let field = Field::new(Plan::of(Backend::Local, 3));
    field.each(&[1, 2], |node| field.start(node));
    field.must(2, "peer probe node1");
    field.must(2, "peer detach node1");
    field.node(2).end("TERM");
    copy(&field, 2, 3);
    for node in [2, 3] {
        field.start(node);
        field.until("it has a new uuid", SETTLE, |it| {
            it.gluster(node, "system:: uuid reset").exit == 0
        });
    }
    field.until("one copy is in", SETTLE, |field| field.gluster(1, "peer probe node2").exit == 0);
    // A key counts as a member's once that has recorded itself in the background. It keeps a copy of the store after that.
    field.must(1, "volume create in-the-copy node1:/srv/b/v force");
    field.until("it is recorded", SETTLE, |field| {
        field.node(2).sh("grep -q in-the-copy /var/lib/glusterd/coordination/local/store.redb").exit
            == 0
    });
    let refused = field.gluster(1, "peer probe node3");
    assert!(refused.exit != 0 && refused.err.contains("node3 has the same key"), "{refused:?}");
    field.node(3).end("TERM");
    assert_eq!(field.node(3).sh("rm -r /var/lib/glusterd/coordination/local").exit, 0);
    field.start(3);
    field.must(1, "peer probe node3");
    field.must(1, "peer detach node3");
    field.must(2, "volume set all cluster.server-quorum-ratio 60%");
    assert_eq!(members(&field, 2), 2);
}

/// A copy of a member beside it says so, and leaves the member its place. While the member is off, the pool names the copy.
#[test]
fn a_copy_of_a_member_takes_no_part() {
    let field = Field::pool(Plan::of(Backend::Local, 4), 3);
    field.node(3).end("TERM");
    // The fourth is no member; its own files give way to the copy.
    field.node(4).end("TERM");
    copy(&field, 3, 4);
    field.start(3);
    field.until("the member is back", SETTLE, |field| {
        (1..=3).all(|node| field.connected(node) == 2)
    });
    field.start(4);
    field.until("it names the other", SETTLE, |field| {
        let log = field.node(4).read("/var/log/glusterfs/glusterd.log");
        log.lines().any(|line| line.contains("takes no part") && line.contains("10.9.3.2"))
    });
    let refused = field.gluster(4, "volume set all cluster.server-quorum-ratio 60%");
    assert!(refused.exit != 0 && refused.err.contains("one is a copy of the other"), "{refused:?}");
    field.must(3, "volume set all cluster.server-quorum-ratio 60%");

    field.each(&[3, 4], |node| field.node(node).end("TERM"));
    field.start(4);
    let told = |field: &Field| field.node(1).sh("glusterd health").out;
    field.until("the copy is named", SETTLE, |field| {
        told(field).contains("The member node3 runs at 10.9.4.2, and its name leads to 10.9.3.2")
    });
    field.node(4).end("TERM");
    field.start(3);
    field.until("it is over", SETTLE, |field| !told(field).contains("node-"));
}

/// A member is copied for a trial. Its files get the trial's names by the usual recipe and `more`, and it still reaches the pool's
/// service. Its log has `why` in it. `bound`: a line for `glusterd.vol` on all machines.
fn check_copy_with_edited_files(backend: Backend, bound: &str, more: &str, why: &str) {
    let field = Field::new(Plan::of(backend, 4));
    let bind = format!("sed -i 's/^end-volume/{bound}\\n&/' /etc/glusterfs/glusterd.vol");
    field.all().for_each(|node| must(field.node(node), &bind));
    field.each(&[1, 2, 3], |node| field.start(node));
    for line in [
        "peer probe node2",
        "peer probe node3",
        "volume create v replica 3 node{1,2,3}:/srv/b/v force",
        "volume start v",
    ] {
        field.until(line, SETTLE, |field| field.gluster(1, line).exit == 0);
    }
    field.await_masters();
    field.mount("v");
    field.agree(&[1, 2, 3]).unwrap();
    let writer = Writer::begin(&field.client);
    field.node(3).end("TERM");
    copy(&field, 3, 4);
    field.start(3);
    field.until("the member is back", SETTLE, |field| {
        (1..=3).all(|node| field.connected(node) == 2)
    });
    let shown = || ["volume info", "pool list"].map(|line| field.must(1, line)).concat();
    let edit = r"cd /var/lib/glusterd; find vols peers -type f -exec sed -i s/node/trial/g {} +; \
                 for file in $(find vols -name '*node*'); do mv $file ${file//node/trial}; done";
    must(field.node(4), &format!("{edit}; {more}"));
    field.start(4);
    field.until("the copy takes no part", SETTLE, |field| {
        assert!(!shown().contains("trial"), "{}", shown());
        field.node(4).read("/var/log/glusterfs/glusterd.log").contains(why)
    });
    // Nor does it while the member is off for a moment.
    field.node(3).end("TERM");
    field.until("a change", SETTLE, |field| field.gluster(1, "volume set v user.a b").exit == 0);
    std::thread::sleep(Duration::from_secs(3));
    assert_ne!(field.gluster(4, "volume stop v").exit, 0);
    assert!(!shown().contains("trial"), "{}", shown());
    writer.end(&field.client);
}

const AT_ANY_ADDRESS: &str = "option transport.socket.bind-address 0.0.0.0";

#[test]
fn files_that_are_edited_on_a_copy_do_not_count_on_etcd() {
    check_copy_with_edited_files(Backend::Etcd, "", "", "takes no part");
}

#[test]
fn files_that_are_edited_on_a_copy_do_not_count_in_the_built_in_store() {
    check_copy_with_edited_files(Backend::Local, "", "", "takes no part");
}

#[test]
fn files_that_are_edited_on_a_copy_do_not_count_under_a_new_uuid() {
    let renew = "sed -i s/^UUID=.*/UUID=$(cat /proc/sys/kernel/random/uuid)/ glusterd.info";
    check_copy_with_edited_files(Backend::Etcd, "", renew, "has yet to take it in");
}

#[test]
fn a_copy_whose_uuid_is_replaced_in_all_files_does_not_enter_the_pool() {
    let renew = "old=$(sed -n s/^UUID=//p glusterd.info); \
                 grep -rl $old . | xargs sed -i s/$old/$(cat /proc/sys/kernel/random/uuid)/g";
    check_copy_with_edited_files(Backend::Etcd, "", renew, "has yet to take it in");
}

#[test]
fn a_copy_is_found_where_daemons_are_bound_to_any_address() {
    check_copy_with_edited_files(Backend::Etcd, AT_ANY_ADDRESS, "", "takes no part");
    check_copy_with_edited_files(Backend::Local, AT_ANY_ADDRESS, "", "takes no part");
}

/// The copy would lead the second node, beside the original.
#[test]
fn a_copy_of_the_only_master_of_two_does_not_lead() {
    check_copy_of_only_master("");
    check_copy_of_only_master("address = \"10.9.3.2:24007\"\\n");
}

/// `settings`: those of the copy.
fn check_copy_of_only_master(settings: &str) {
    let field = Field::pool(Plan::of(Backend::Local, 3), 2);
    field.must(1, "volume create v replica 2 node{1,2}:/srv/b/v force");
    field.agree(&[1, 2]).unwrap();
    field.each(&[1, 3], |node| field.node(node).end("TERM"));
    copy(&field, 1, 3);
    field.start(1);
    field.agree(&[1, 2]).unwrap();
    field.configure(3, settings);
    field.start(3);
    field.until("the copy says so", SETTLE, |field| {
        let refused = field.gluster(3, "volume set v user.mark trial");
        assert_ne!(refused.exit, 0);
        field.node(3).sh("glusterd coordinator status").out.contains("one is a copy of the other")
    });
    field.must(2, "volume set v user.mark pool");
    field.agree(&[1, 2]).unwrap();
}

/// The pool has changed since the member's files were noted under another uuid, as those of a neighbour are.
#[test]
fn a_member_whose_uuid_is_written_back_follows_its_pool() {
    let field = Field::pool(Plan::of(Backend::Etcd, 3), 3);
    field.must(1, "volume create v replica 2 node{1,2}:/srv/b/v force");
    field.agree(&[1, 2, 3]).unwrap();
    field.node(2).end("TERM");
    for line in ["volume set v user.mark later", "peer detach node3 force"] {
        field.until(line, SETTLE, |field| field.gluster(1, line).exit == 0);
    }
    let other = "s/^node=.*/node=11111111-1111-4111-8111-111111111111/";
    must(field.node(2), &format!("sed -i {other} /var/lib/glusterd/coordination/pool.info"));
    field.cut_off_service();
    field.start(2);
    field.node(2).end("TERM");
    field.heal();
    field.start(2);
    field.agree(&[1, 2]).unwrap_or_else(|why| panic!("{why}\n{}", field.logs()));
    assert_eq!(members(&field, 1), 2);
}

/// A usual recipe after a lost system disk. The copy has the neighbour's key and vote in it.
#[test]
fn a_node_is_rebuilt_from_a_neighbours_files() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/v force");
    field.must(1, "volume start v");
    field.agree(&[1, 2, 3]).unwrap();
    let uuid = |node: usize| field.node(node).sh(&format!("sed -n s/^UUID=//p {INFO}")).out;
    let (neighbour, own) = (uuid(2), uuid(3));
    let (neighbour, own) = (neighbour.trim(), own.trim());
    let peer = field.node(3).read(&format!("/var/lib/glusterd/peers/{neighbour}"));
    field.cut_power(3);
    copy(&field, 2, 3);
    let recipe = format!(
        "sed -i s/{neighbour}/{own}/ {INFO} && cd /var/lib/glusterd/peers && rm {own} && printf '{peer}' > {neighbour}"
    );
    assert_eq!(field.node(3).sh(&recipe).exit, 0);
    field.start(3);
    field.until("it says what helps", SETTLE, |field| {
        let refused = field.gluster(3, "volume set v user.mark early");
        refused.exit != 0 && refused.err.contains("peer probe")
    });
    field.must(2, "volume set v user.mark others");
    field.must(1, "peer probe node3");
    field.until("all is well", SETTLE, |field| field.node(1).sh("glusterd health").exit == 0);
    field.await_masters();
    field.kill(1);
    field.until("the two others are a quorum", SETTLE, |field| {
        field.gluster(3, "volume set v user.mark rebuilt").exit == 0
    });
}

/// What anybody may read or change is named when the daemon starts.
#[test]
fn an_open_service_and_an_open_secret_are_named() {
    let sandbox = Sandbox::new(Kind::Ours);
    let set = |lines: &str| {
        let script = format!(
            "mountpoint -q /etc/glusterfs || mount -t tmpfs tmpfs /etc/glusterfs; \
             echo secret > /run/password; chmod 644 /run/password; \
             printf '[coordinator]\\nurl = \"zk://127.0.0.1:9/gd\"\\n{lines}' > /etc/glusterfs/glusterd.toml"
        );
        assert_eq!(sandbox.sh(&script).exit, 0);
        sandbox.start();
        sandbox.end("TERM");
        sandbox.read("/var/log/glusterfs/glusterd.log")
    };
    let log = set("");
    assert!(log.contains("without 'user'"), "{log}");
    let log = set("user = \"gd\"\\npassword_file = \"/run/password\"\\n");
    assert!(log.contains("chmod 600 /run/password"), "{log}");
}

/// As with `ProcSubset=pid` in a unit of systemd. The socket that reserves the port does not listen.
#[test]
fn the_daemon_takes_its_reserved_port_where_proc_shows_processes_alone() {
    let sandbox = Sandbox::started(Kind::Ours);
    sandbox.end("TERM");
    let reserve = "import socket, time; s = socket.socket(); s.setsockopt(1, 15, 1); \
                   s.bind(('0.0.0.0', 24007)); open('/run/reserved', 'w'); time.sleep(600)";
    sandbox.spawn(&format!("exec setsid python3 -c \"{reserve}\" &")).wait().unwrap();
    sandbox.until("the port is reserved", SETTLE, |s| s.path("/run/reserved").exists());
    let started = sandbox.sh(
        "unshare -m sh -c 'mount -t proc -o subset=pid proc /proc && glusterd --pid-file=/run/glusterd.pid'",
    );
    assert_eq!(started.exit, 0, "{started:?}\n{}", sandbox.log_tail());
    sandbox.must("volume create v node1:/srv/b/v force");
    sandbox.must("volume start v");
}
