//! Nodes that are probed and detached: at any pace, while they are down, behind a closed port, and copies of
//! others.

use super::field::{Backend, Field, Plan, SETTLE, address};
use super::sandbox::assert_within;
use std::time::{Duration, Instant};

const NODES: [usize; 3] = [1, 2, 3];
/// Nobody waits longer for another node that is well.
const QUICK: Duration = Duration::from_secs(10);

fn started() -> Field {
    let field = Field::new(Plan::of(Backend::Local, 3));
    NODES.iter().for_each(|node| field.start(*node));
    field.await_other_service();
    field
}

fn quickly(field: &Field, node: usize, line: &str) {
    let begun = Instant::now();
    field.must(node, line);
    assert_within(QUICK, begun.elapsed(), || format!("{line}\n{}", field.logs()));
}

fn is_one_pool(field: &Field) {
    field.agree(&NODES).unwrap_or_else(|why| panic!("{why}\n{}", field.logs()));
}

#[test]
fn nodes_are_probed_and_detached_at_any_pace() {
    let field = started();
    let quickly = |node, line: &str| quickly(&field, node, line);
    for round in 0..super::dice::setting("PROBE_ROUNDS", 10) {
        quickly(1, "peer probe node2");
        std::thread::sleep(Duration::from_millis(300 * (round % 2)));
        quickly(1, "peer detach node2");
    }
    for _ in 0..3 {
        quickly(2, "peer probe node3");
        quickly(2, "peer detach node3");
        quickly(1, "peer probe node2");
        quickly(1, "peer probe node3");
        quickly(1, "peer detach node3");
        quickly(1, "peer detach node2");
    }
    // A copied machine whose uuid was removed, as guides for templates say.
    field.node(3).end("TERM");
    field.node(1).copy_folder("/var/lib/glusterd", field.node(3), "/var/lib/glusterd");
    field.node(3).sh("rm /var/lib/glusterd/glusterd.info");
    field.start(3);
    field.must(1, "peer probe node3");
    field.must(1, "peer probe node2");
    is_one_pool(&field);
}

/// It hears of it when it is back, and belongs to nobody then.
#[test]
fn a_node_that_was_down_while_it_was_detached_can_be_probed() {
    let field = started();
    for (prober, again) in [(1, 1), (1, 3), (3, 1)] {
        quickly(&field, prober, "peer probe node2");
        field.kill(2);
        field.must(prober, "peer detach node2 force");
        field.start(2);
        quickly(&field, again, "peer probe node2");
        quickly(&field, again, "peer detach node2");
    }
    quickly(&field, 1, "peer probe node2");
    quickly(&field, 1, "peer probe node3");
    is_one_pool(&field);
}

/// The stranger at node3 keeps node2 from calling back until node2 is a member of node1's pool.
#[test]
fn an_invitation_that_was_held_up_takes_no_member_away() {
    let field = started();
    let rule = |verb: &str| {
        let script = format!("ip rule {verb} to {} ipproto tcp sport 24007 blackhole", address(2));
        assert_eq!(field.node(3).sh(&script).exit, 0);
    };
    rule("add");
    let late = std::thread::scope(|scope| {
        let late = scope.spawn(|| field.gluster(3, "peer probe node2"));
        let is_invited =
            "until grep -q 'invited into' /var/log/glusterfs/glusterd.log; do sleep 0.05; done";
        field.node(2).sh(is_invited);
        field.must(1, "peer probe node2");
        rule("del");
        late.join().unwrap()
    });
    assert_ne!(late.exit, 0, "{late:?}");
    field.must(1, "volume create v node2:/srv/b/v force");
    let log = field.node(1).read("/var/log/glusterfs/glusterd.log");
    assert!(!log.contains("has disconnected"), "{}", field.logs());
    assert!(field.must(2, "volume list").contains('v'));
    assert_eq!([1, 2, 3].map(|node| field.connected(node)), [1, 1, 0]);
}

/// The reason comes first, and nothing has to be restarted when it is gone.
#[test]
fn a_failed_probe_says_why() {
    let field = started();
    field.close_port_from(2, 24007);
    let said = |line: &str, text: &str| {
        let done = field.gluster(1, line);
        let wanted = format!("peer probe: failed: {text}");
        assert!(done.exit != 0 && done.err.starts_with(&wanted), "{done:?}\n{}", field.logs());
    };
    said("peer probe node2", "node2 does not reach 10.9.1.2:24007");
    field.heal();
    quickly(&field, 1, "peer probe node2");
    field.node(3).end("TERM");
    let stock = field.node(3).sh("/usr/sbin/glusterd --pid-file=/run/glusterd.pid");
    assert_eq!(stock.exit, 0, "{stock:?}\n{}", field.logs());
    said("peer probe node3", "node3 runs the glusterd of GlusterFS");
    field.node(3).end("TERM");
    field.start(3);
    quickly(&field, 1, "peer probe node3");
    is_one_pool(&field);
}

/// On a shared service the session of a daemon outlasts it, and its machine may have another uuid by then.
#[test]
fn the_daemon_that_answers_is_probed_and_no_former_one() {
    let field = Field::new(Plan { session_ttl_s: 120, ..Plan::of(Backend::Etcd, 2) });
    field.each(&[1, 2], |node| field.start(node));
    field.form_pool(1);
    field.kill(2);
    field.node(2).sh("rm -rf /var/lib/glusterd/*");
    // Only the former daemon is announced.
    field.close_port_from(2, 2379);
    field.start(2);
    let done = field.gluster(1, "peer probe node2");
    assert!(done.exit != 0 && done.err.contains("node2 runs no glusterd that uses"), "{done:?}");
    // Both are.
    field.heal();
    field.until("the probe", SETTLE, |field| field.gluster(1, "peer probe node2").exit == 0);
    field.agree(&[1, 2]).unwrap_or_else(|why| panic!("{why}\n{}", field.logs()));
}

/// As a playbook does that lacks `run_once`.
#[test]
fn fresh_nodes_that_all_probe_each_other_become_one_pool() {
    for _ in 0..3 {
        let field = Field::new(Plan::of(Backend::Local, 3));
        field.all().for_each(|node| field.start(node));
        let probe_others = |node: usize| {
            let others = field.all().filter(|other| *other != node);
            others
                .map(|other| field.gluster(node, &format!("peer probe node{other}")))
                .collect::<Vec<_>>()
        };
        let said = field.each(&[1, 2, 3], probe_others);
        let agreed = field.agree(&[1, 2, 3]);
        agreed.unwrap_or_else(|why| panic!("{why}\n{said:#?}\n{}", field.logs()));
        assert_eq!(field.connected(1), 2, "{said:#?}");
    }
}
