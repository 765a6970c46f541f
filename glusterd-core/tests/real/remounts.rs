//! The node's files come after the daemon, or go while it runs.

use super::field::{Field, SETTLE};
use super::former_bricks::{must, with_mounted};
use super::forming::bricks;
use super::sandbox::{Kind, Sandbox};
use super::unreadable::is_online;
use super::writer::Writer;

const NODES: [usize; 3] = [1, 2, 3];
const WORK: &str = "/var/lib/glusterd";
const CREATE: &str = "volume create v replica 3 node{1,2,3}:/srv/b/v";

/// Puts an empty folder in the place of the node's files, which stay at `/run/own`.
fn hide(field: &Field, node: usize) {
    must(
        field.node(node),
        &format!("mkdir /run/own && mount --bind {WORK} /run/own && mount -t tmpfs none {WORK}"),
    );
}

fn uncover(field: &Field, node: usize) {
    must(field.node(node), &format!("mount --bind /run/own {WORK}"));
}

fn await_member(field: &Field, node: usize) {
    field.until("the node is a member", SETTLE, |it| {
        it.gluster(node, "volume set v user.mark back").exit == 0
            && is_online(it.node(node), &format!("v node{node}:/srv/b/v"))
    });
    field.agree(&NODES).unwrap();
}

/// The daemon would write the uuid of a new node into the member's files.
#[test]
fn a_node_whose_files_are_mounted_late_is_the_member() {
    let field = with_mounted(CREATE);
    let (writer, info) = (Writer::begin(&field.client), format!("{WORK}/glusterd.info"));
    let own = field.node(3).read(&info);
    field.cut_power(3);
    hide(&field, 3);
    field.start(3);
    let pid = field.node(3).read("/run/glusterd.pid");
    uncover(&field, 3);
    await_member(&field, 3);
    assert_eq!(field.node(3).read(&info), own);
    assert_eq!(field.node(3).sh("pgrep -x glusterd").out, pid);
    writer.end(&field.client);
}

/// The daemon would write the volumes there and no peers, and have them to itself after its next start.
#[test]
fn nothing_is_written_in_the_place_of_files_that_are_unmounted() {
    let field = with_mounted(CREATE);
    let (writer, ran) = (Writer::begin(&field.client), bricks(&field));
    // The daemon looks once a second whether a new node has come into use.
    std::thread::sleep(std::time::Duration::from_secs(2));
    hide(&field, 3);
    field.until("a change", SETTLE, |it| {
        it.gluster(1, "volume set v user.mark meanwhile").exit == 0
    });
    assert_eq!(field.node(3).sh(&format!("ls -A {WORK}")).out, "");
    field.until("the log says why", SETTLE, |it| {
        it.node(3).sh("grep 'files are no longer at' /var/log/glusterfs/glusterd.log").exit == 0
    });
    must(field.node(3), "kill -HUP $(cat /run/glusterd.pid)");
    uncover(&field, 3);
    await_member(&field, 3);

    // An old copy lies below the mount, as after a move to another disk.
    must(
        field.node(3),
        &format!("mkdir /run/new && cp -a {WORK}/. /run/new && mount --bind /run/new {WORK}"),
    );
    await_member(&field, 3);
    must(field.node(3), &format!("umount -l {WORK}"));
    field.until("it waits again", SETTLE, |it| {
        it.node(3).sh("grep -c 'files are no longer at' /var/log/glusterfs/glusterd.log").out
            == "2\n"
    });
    must(field.node(3), &format!("mount --bind /run/new {WORK}"));
    await_member(&field, 3);
    assert_eq!(bricks(&field), ran);
    writer.end(&field.client);
}

#[test]
fn a_volume_whose_volfiles_were_deleted_can_be_mounted() {
    let field = with_mounted(CREATE);
    must(&field.client, "echo x > /mnt/m/f && umount /mnt/m");
    field.each(&NODES, |node| must(field.node(node), &format!("rm {WORK}/vols/v/*.vol")));
    must(&field.client, "mount -t glusterfs node1:/v /mnt/m && grep x /mnt/m/f");
}

/// It would say success to changes of which the others never hear.
#[test]
fn a_node_without_its_peers_does_not_have_a_shared_volume_to_itself() {
    let field = with_mounted(CREATE);
    let (writer, ran) = (Writer::begin(&field.client), bricks(&field));
    field.node(3).end("TERM");
    must(field.node(3), &format!("cd {WORK} && mv peers /run && rm -r coordination"));
    field.start(3);
    field.until("it is held", SETTLE, |it| {
        let said = it.gluster(3, "volume set v user.mark alone");
        assert_ne!(said.exit, 0);
        said.err.contains("name no peer")
    });
    field.node(3).end("TERM");
    must(field.node(3), &format!("cp /run/peers/* {WORK}/peers"));
    field.start(3);
    field.until("it is taken in", SETTLE, |it| it.gluster(1, "peer probe node3").exit == 0);
    await_member(&field, 3);
    assert_eq!(bricks(&field), ran);
    writer.end(&field.client);
}

/// No copy on this node would be healed.
#[test]
fn the_self_heal_daemon_keeps_a_volume_whose_volfile_cannot_be_read() {
    let field = with_mounted(CREATE);
    let healer = || field.node(3).sh("pgrep -f 'process-name [g]lustershd'").out;
    let ran = healer();
    must(field.node(3), &format!("rm {WORK}/vols/v/v-shd.vol"));
    field.must(1, "volume create w node{1,2,3}:/srv/b/w");
    field.must(1, "volume start w");
    assert!(!ran.is_empty() && healer() == ran, "{ran} {}", healer());
}

/// The first one would heal with former graphs, and after the volume's stop.
#[test]
fn a_self_heal_daemon_without_pid_file_and_socket_is_replaced() {
    let field = with_mounted(CREATE);
    let node = field.node(3);
    let healers = || node.sh("pgrep -f 'process-name [g]lustershd'").out;
    let former = healers();
    field.kill(3);
    must(node, "rm -r /run/gluster/*");
    field.start(3);
    node.until("another one runs alone", SETTLE, |_| {
        let now = healers();
        now.lines().count() == 1 && now != former
    });
}

/// Its settings may name files from there.
#[test]
fn a_daemon_in_the_foreground_keeps_its_folder_when_it_begins_anew() {
    let node = Sandbox::new(Kind::Ours);
    let mut daemon = node.spawn("cd /etc && exec glusterd -N > /dev/null 2>&1");
    let answers = |it: &Sandbox| it.gluster("pool list").exit == 0;
    node.until("it answers", SETTLE, answers);
    must(&node, &format!("mount -t tmpfs none {WORK}"));
    node.until("it has begun anew", SETTLE, |it| {
        it.sh("grep 'has begun anew' /var/log/glusterfs/glusterd.log").exit == 0 && answers(it)
    });
    let folder = node.sh("readlink /proc/$(pgrep -x glusterd)/cwd").out;
    must(&node, "pkill -KILL -x glusterd");
    daemon.wait().unwrap();
    assert_eq!(folder, "/etc\n");
}
