//! A pool whose configuration is on bricks that its own nodes run: gluster on gluster.

use super::field::{Backend, Field, Plan, SETTLE};

/// The processes of the coordination brick and its self-heal daemon.
fn coordination(field: &Field, node: usize) -> String {
    field.node(node).sh("pgrep '^coordination-' | sort -n").out
}

fn await_brick_and_healer(field: &Field, node: usize) {
    field.until("brick and healer run", SETTLE, |field| {
        coordination(field, node).lines().count() == 2
    });
}

#[test]
fn a_pool_lives_on_bricks_of_its_own() {
    let field = Field::pool(Plan::of(Backend::Gluster, 3), 3);
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/v");
    field.must(2, "volume start v");
    assert_eq!(field.must(3, "volume list"), "v\n", "the coordination bricks are no volume");
    field.mount("v");

    // The daemon ends and starts again; they run on.
    await_brick_and_healer(&field, 1);
    let ran = coordination(&field, 1);
    field.node(1).end("TERM");
    assert_eq!(coordination(&field, 1), ran);
    field.start(1);
    field.until("a change after a restart", SETTLE, |field| {
        field.gluster(1, "volume set v user.mark 1").exit == 0
    });
    assert_eq!(coordination(&field, 1), ran);

    // A daemon whose setting was lost leaves them to the others, and holds until somebody decides.
    let settings = "/etc/glusterfs/glusterd.toml";
    field.node(1).end("TERM");
    let lost = format!("cp {settings} /run/kept && sed -i '/^url = /d' {settings}");
    assert_eq!(field.node(1).sh(&lost).exit, 0);
    field.start(1);
    assert_ne!(field.gluster(1, "volume set v user.mark lost").exit, 0);
    assert_eq!(coordination(&field, 1), ran);
    field.node(1).end("TERM");
    assert_eq!(field.node(1).sh(&format!("cp /run/kept {settings}")).exit, 0);
    field.start(1);
    field.until("a change after the setting is back", SETTLE, |field| {
        field.gluster(1, "volume set v user.mark 1").exit == 0
    });

    // A machine is gone with its brick: the others go on, and it catches up.
    field.cut_power(3);
    field.until("a change by two of three", SETTLE, |field| {
        field.gluster(2, "volume set v user.mark 2").exit == 0
    });
    // It is silent, too, while another daemon starts.
    field.cut_off(3);
    field.node(1).end("TERM");
    field.start(1);
    field.until("a change by a daemon that has never reached the third", SETTLE, |field| {
        field.gluster(1, "volume set v user.other 1").exit == 0
    });
    field.heal();
    field.start(3);
    field.until("the third has caught up", SETTLE, |field| {
        field.gluster(3, "volume info v").out.contains("user.mark: 2")
            && field.gluster(3, "volume set v user.mark 3").exit == 0
    });
    await_brick_and_healer(&field, 3);
    assert!(field.must(1, "volume info v").contains("user.mark: 3"));
}

/// Two of `node1,node2,node3` need not include one of two of `node1,node2,node4`.
#[test]
fn a_line_that_names_other_bricks_is_refused() {
    let field = Field::pool(Plan::of(Backend::Gluster, 4), 3);
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/v");
    let healer = "cat /var/lib/glusterd/coordination/gfapi/heal.vol";
    let write = |node: usize, hosts: &str| {
        let url = format!("s|^url = .*|url = \"gfapi://{hosts}\"|");
        assert_eq!(
            field.node(node).sh(&format!("sed -i '{url}' /etc/glusterfs/glusterd.toml")).exit,
            0
        );
    };
    for hosts in ["node1,node2,node4", "node2,node1,node3"] {
        field.node(1).end("TERM");
        field.node(1).sh("kill $(cat /var/lib/glusterd/coordination/gfapi/heal.pid)");
        write(1, hosts);
        field.start(1);
        field.until("the first line is named", SETTLE, |field| {
            let status = field.node(1).sh("glusterd coordinator status 2>&1").out;
            status.contains("were set up as gfapi://node1:24017,node2:24017,node3:24017")
        });
        assert_ne!(field.gluster(1, "volume set v user.mark 1").exit, 0);
        assert_eq!(field.node(1).sh(healer).out, field.node(2).sh(healer).out);
        field.must(2, "volume set v user.mark 2");
    }
    field.node(1).end("TERM");
    write(1, "node1,node2,node3");
    field.start(1);
    field.until("a change with the first line", SETTLE, |field| {
        field.gluster(1, "volume set v user.mark 3").exit == 0
    });
}

#[test]
fn a_daemon_reaches_the_bricks_again_from_another_address() {
    let field = Field::pool(Plan::of(Backend::Gluster, 3), 3);
    field.must(2, "volume create v replica 3 node{1,2,3}:/srv/b/v");
    field.readdress(2, "10.9.2.7");
    field.until("a change from the new address", SETTLE, |field| {
        field.gluster(2, "volume set v user.mark 1").exit == 0
    });
}
