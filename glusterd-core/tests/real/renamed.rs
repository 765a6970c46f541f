//! Nodes get other names while a client writes: bricks run on, nothing that it writes fails, and the former names may
//! go from everywhere afterwards.

use std::time::Instant;

use super::field::{Backend, Field, Plan, SETTLE};
use super::former_bricks::must;
use super::operators::finds;
use super::writer::Writer;

const NODES: [usize; 3] = [1, 2, 3];
/// Sets of three copies: 51 bricks in all.
const SETS: usize = 17;

/// Processes of bricks, by node.
fn bricks(field: &Field) -> Vec<String> {
    field.each(&NODES, |node| field.node(node).sh("pgrep -x glusterfsd | sort -n").out)
}

fn online(field: &Field, node: usize) -> usize {
    let status = field.gluster(node, "volume status v --xml").out;
    let rows = status.split("<node>").filter(|row| row.contains("<path>/srv/b/"));
    rows.filter(|row| row.contains("<status>1</status>")).count()
}

#[test]
fn nodes_get_other_names_under_a_writing_client() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    let sets: Vec<String> = (1..=SETS).map(|set| format!("node{{1,2,3}}:/srv/b/v{set}")).collect();
    field.must(1, &format!("volume create v replica 3 {}", sets.join(" ")));
    field.must(1, "volume start v");
    field.until("all bricks are online", SETTLE, |field| online(field, 1) == 3 * SETS);
    field.mount("v");
    let writer = Writer::begin(&field.client);
    let processes = bricks(&field);

    let rename = |node: usize, old: &str, new: &str| {
        field.node(node).sh(&format!("glusterd node rename {old} {new} --yes"))
    };
    let refused = rename(1, "node2", "node3");
    assert!(refused.exit == 1 && refused.err.contains("another node of the pool"), "{refused:?}");
    let refused = rename(1, "node2", "nowhere");
    assert!(refused.exit == 1 && refused.err.contains("cannot be resolved"), "{refused:?}");
    // Known to two of three.
    field.node(1).sh("echo 10.9.2.2 new2 >> /run/hosts");
    field.node(2).sh("echo 10.9.2.2 new2 >> /run/hosts");
    let refused = rename(1, "node2", "new2");
    assert!(refused.exit == 1 && refused.err.contains("node3 does not find node2"), "{refused:?}");
    let plan = field.node(1).sh("glusterd node rename node2 other2");
    assert!(plan.exit == 0 && plan.out.contains("17 bricks with it, of v"), "{plan:?}");

    for node in NODES {
        let (old, new) = (format!("node{node}"), format!("other{node}"));
        let begun = Instant::now();
        let done = rename(1, &old, &new);
        assert_eq!(done.exit, 0, "{done:?}\n{}", field.logs());
        println!("{old} was renamed in {:?}", begun.elapsed());
        let (count, _) = Writer::rounds(&field.client);
        field
            .until("writing goes on", SETTLE, |field| Writer::rounds(&field.client).0 > count + 20);
        println!("the longest round so far took {:?}", Writer::rounds(&field.client).1);
        assert_eq!(Writer::errors(&field.client), "", "after {new}\n{}", field.logs());
    }
    assert_eq!(bricks(&field), processes, "bricks run on");
    let info = field.must(3, "volume info v");
    assert!(!info.contains("node") && info.contains("other2:/srv/b/v17"), "{info}");
    assert!(field.must(1, "pool list").contains("other3"));
    field.agree(&NODES).unwrap();
    // A brick asks by the name that it was started with.
    let volfile = field.must(2, "system:: getspec v.node2.srv-b-v1");
    assert!(volfile.contains("/srv/b/v1"), "{volfile}");

    // The former names lead nowhere any more, and every daemon is a new one.
    for machine in NODES.map(|node| field.node(node)).into_iter().chain([&field.client]) {
        let forget = "sed '/ node[123]$/d' /run/hosts > /run/h && cat /run/h > /run/hosts";
        assert_eq!(machine.sh(forget).exit, 0);
    }
    NODES.into_iter().for_each(|node| field.kill(node));
    NODES.into_iter().for_each(|node| field.start(node));
    field
        .until("all are connected", SETTLE, |field| NODES.iter().all(|n| field.connected(*n) == 2));
    field.until("a change", SETTLE, |field| {
        field.gluster(2, "volume set v user.mark late").exit == 0
    });
    assert_eq!(bricks(&field), processes, "no brick has a second process");
    field.until("all bricks are known", SETTLE, |field| online(field, 3) == 3 * SETS);
    let (rounds, longest) = writer.end(&field.client);
    println!("{rounds} rounds, the longest took {longest:?}");

    // And back, by the history.
    let entry = field.node(1).sh("glusterd history --last 20").out;
    let entry = entry.lines().find(|line| line.contains("node rename node3 other3")).unwrap();
    let undone = field.node(1).sh(&format!("glusterd undo {}", entry.split(' ').next().unwrap()));
    assert!(undone.out.contains("glusterd node rename other3 node3"), "{undone:?}");
}

#[test]
fn a_brick_that_still_needs_the_former_name_is_named() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v node2:/srv/b/v force");
    field.must(1, "volume start v");
    field.mount("v");
    must(field.node(1), "glusterd node rename node2 other2 --yes");
    field.edit_hosts(2, "/ node2$/d");
    field.kill(2);
    field.start(2);
    finds(field.node(1), &["brick-name-lost"], 2);
    must(field.node(2), "echo 10.9.2.2 node2 >> /run/hosts");
    finds(field.node(1), &[], 0);
    field.must(1, "volume set v features.read-only on");
    field.until("the brick has the option", SETTLE, |field| {
        field.client.sh("touch /mnt/m/new").exit != 0
    });
}

#[test]
fn bricks_of_a_renamed_node_take_options_from_stocks_daemon() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v node{1,2,3}:/srv/b/v force");
    field.must(1, "volume start v");
    field.mount("v");
    let processes = bricks(&field);
    for names in ["node1 other1", "node2 other2", "other2 node2", "node2 other2"] {
        must(field.node(1), &format!("glusterd node rename {names} --yes"));
    }
    field.must(1, "volume set v user.mark 1");
    field.agree(&NODES).unwrap();
    NODES.into_iter().for_each(|node| field.node(node).end("TERM"));
    for node in NODES {
        must(field.node(node), "/usr/sbin/glusterd --pid-file=/run/glusterd.pid");
    }
    field.until("all bricks are online", SETTLE, |field| online(field, 3) == 3);
    let write = "for n in $(seq 30); do touch /mnt/m/$RANDOM$n; done";
    assert_eq!(field.client.sh(write).err, "");
    field.must(3, "volume set v features.read-only on");
    field.until("all bricks have the option", SETTLE, |field| {
        field.client.sh(write).err.matches("Read-only").count() == 30
    });
    assert_eq!(bricks(&field), processes);
}
