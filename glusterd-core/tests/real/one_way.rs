//! Firewalls that are closed one way, or towards the coordination service alone: a node runs and serves, and hears of no change.

use super::field::{Backend, Field, Plan, SETTLE};

#[test]
fn a_leader_that_nobody_reaches_gives_way() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/v force");
    let status = field.node(1).sh("glusterd coordinator status").out;
    let leads = |node: &usize| {
        status.lines().any(|line| line.contains(&format!("node{node} ")) && line.contains("leader"))
    };
    let leader = [2, 3].into_iter().find(leads).unwrap_or(1);
    let others: Vec<usize> = field.all().filter(|node| *node != leader).collect();
    field.close_port_of(leader, 24007);
    for node in &others {
        let set = format!("volume set v user.mark {node}");
        field.until(&set, SETTLE, |field| field.gluster(*node, &set).exit == 0);
    }
    assert_ne!(field.gluster(leader, "volume set v user.alone 1").exit, 0, "{status}");
    field.heal();
    field.agree(&[1, 2, 3]).unwrap_or_else(|why| panic!("{why}\n{}", field.logs()));
}

/// Mounts that get their volfiles there would miss the files on new bricks.
#[test]
fn no_brick_is_added_while_a_member_runs_without_the_service() {
    let field = Field::pool(Plan::of(Backend::Etcd, 3), 3);
    field.must(1, "volume create v node1:/srv/b/v force");
    field.must(1, "volume start v");
    field.close_port_from(3, 2379);
    field.until("its session has ended", SETTLE, |field| field.connected(1) == 1);
    let add = "volume add-brick v node2:/srv/b/v force";
    let refused = field.gluster(1, add);
    assert!(
        refused.exit != 0 && refused.err.contains("runs on node3 without a session"),
        "{refused:?}"
    );
    field.kill(3);
    field.must(1, add);
}
