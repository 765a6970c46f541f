//! Nodes that have used other coordination services before, and lose the setting that names the one in use, or miss that
//! the pool has moved: nobody goes by a former pool, nobody begins a second one, and bricks run on.

use super::arrival::bricks;
use super::field::{Backend, Field, Plan, SETTLE};
use super::slow_network::slow_down_names;

const NODES: [usize; 3] = [1, 2, 3];
const SETTINGS: &str = "/etc/glusterfs/glusterd.toml";
const LOCAL: &str = "local:";

/// The service that the field's settings name.
pub fn named(field: &Field) -> String {
    let url = field.node(1).sh(&format!("sed -n 's/^url = \"\\(.*\\)\"/\\1/p' {SETTINGS}")).out;
    url.trim().to_owned()
}

pub fn choose(field: &Field, nodes: &[usize], url: &str) {
    for node in nodes {
        let change = format!("sed -i 's|^url = .*|url = \"{url}\"|' {SETTINGS}");
        assert_eq!(field.node(*node).sh(&change).exit, 0);
    }
}

/// Restarts them with this service.
fn exchange(field: &Field, nodes: &[usize], url: &str) {
    field.each(nodes, |node| field.node(node).end("TERM"));
    choose(field, nodes, url);
    field.each(nodes, |node| field.start(node));
}

/// `first` takes in the others; the service may be coming up.
fn probe(field: &Field, first: usize) {
    for node in NODES.into_iter().filter(|node| *node != first) {
        let line = format!("peer probe node{node}");
        field.until(&line, SETTLE, |field| field.gluster(first, &line).exit == 0);
    }
    field.until("all connected", SETTLE, |field| {
        NODES.into_iter().all(|node| field.connected(node) == 2)
    });
    field.must(1, "volume create a replica 3 node1:/srv/b/a node2:/srv/b/a node3:/srv/b/a");
    field.must(1, "volume start a");
}

/// Changes are refused with these words, and the volume is served.
pub fn holds(field: &Field, node: usize, words: &[&str]) {
    field.until(&format!("node{node} refuses with {words:?}"), SETTLE, |field| {
        let refused = field.gluster(node, "volume set a user.refused yes");
        assert_ne!(refused.exit, 0, "node{node}: {refused:?}\n{}", field.logs());
        words.iter().all(|part| refused.err.contains(part))
    });
    assert_eq!(field.must(node, "volume list"), "a\n");
}

fn is_one_pool(field: &Field, ran: &[String]) {
    field.agree(&NODES).unwrap_or_else(|why| panic!("{why}\n{}", field.logs()));
    for node in NODES {
        // A node may just be hearing of what was decided on another one.
        let change = format!("volume set a user.mark {node}");
        field.until(&change, SETTLE, |field| field.gluster(node, &change).exit == 0);
    }
    assert_eq!(bricks(field), ran, "bricks run on\n{}", field.logs());
}

/// The file is replaced by the packaged one on one node after the other. The first node had a store of its own before.
#[test]
fn lost_settings_do_not_split_a_pool() {
    let field = Field::new(Plan::of(Backend::Etcd, 3));
    let url = named(&field);
    choose(&field, &[1], LOCAL);
    field.start(1);
    field.must(1, "volume set all cluster.server-quorum-ratio 51%");
    field.node(1).end("TERM");
    choose(&field, &[1], &url);
    field.each(&NODES, |node| field.start(node));
    probe(&field, 2);
    field.mount("a");
    let ran = bricks(&field);

    for _start in 0..2 {
        exchange(&field, &[1], LOCAL);
        holds(&field, 1, &["in a former one", "'[coordinator] url'", "coordinator keep"]);
    }
    exchange(&field, &[1], &url);
    exchange(&field, &[2], LOCAL);
    exchange(&field, &[3], LOCAL);
    for node in [2, 3] {
        holds(&field, node, &["This node has used etcd://", "'glusterd coordinator keep files'"]);
    }
    assert_eq!(bricks(&field), ran, "bricks run on\n{}", field.logs());
    exchange(&field, &[2, 3], &url);
    is_one_pool(&field, &ran);
}

/// The steps of a move are given once more, as by a playbook.
#[test]
fn a_move_that_is_repeated_does_not_set_the_pool_back() {
    let (field, url) = local_pool_beside_etcd();
    field.must(1, "volume set a cluster.server-quorum-type server");
    let ran = bricks(&field);
    let copy = || {
        field.each(&NODES, |node| field.node(node).end("TERM"));
        let done = field.node(1).sh(&format!("glusterd coordinator copy --replace local: {url}"));
        choose(&field, &NODES, &url);
        field.each(&NODES, |node| field.start(node));
        done
    };
    let moved = copy();
    assert!(moved.exit == 0 && moved.out.contains("Server quorum is on for a:"), "{moved:?}");
    is_one_pool(&field, &ran);
    let again = copy();
    assert!(again.exit != 0 && again.err.contains("an earlier state of the pool"), "{again:?}");
    is_one_pool(&field, &ran);
}

const ELSEWHERE: &str = " uses another coordination service: compare 'url'";

/// The only node of a pool loses it, or all three of one do.
#[test]
fn settings_that_all_nodes_lose_begin_no_second_pool() {
    let field = Field::new(Plan::of(Backend::Etcd, 3));
    let url = named(&field);
    field.each(&NODES, |node| field.start(node));
    field.until("a volume", SETTLE, |field| {
        field.gluster(1, "volume create a node1:/srv/b/one").exit == 0
    });
    let lost = ["This node has used etcd://", "'glusterd coordinator keep files'"];
    exchange(&field, &[1], LOCAL);
    holds(&field, 1, &lost);
    exchange(&field, &[1], &url);
    field.until("back", SETTLE, |field| field.gluster(1, "volume delete a").exit == 0);
    probe(&field, 1);
    let ran = bricks(&field);
    exchange(&field, &NODES, LOCAL);
    for node in NODES {
        holds(&field, node, &lost);
    }
    // One decision is enough.
    let decided = field.node(2).sh("glusterd coordinator keep files --yes");
    assert_eq!(decided.exit, 0, "{decided:?}");
    is_one_pool(&field, &ran);
}

/// Three masters of the built-in store with the volume `a`, and the url of an etcd that knows nothing of them.
fn local_pool_beside_etcd() -> (Field, String) {
    let field = Field::new(Plan::of(Backend::Etcd, 3));
    let url = named(&field);
    choose(&field, &NODES, LOCAL);
    field.each(&NODES, |node| field.start(node));
    probe(&field, 1);
    field.await_masters();
    (field, url)
}

/// Two nodes do not hear that the pool has moved, and are a quorum of the built-in store.
#[test]
fn nodes_that_miss_a_move_change_nothing_though_they_have_a_quorum() {
    let (field, url) = local_pool_beside_etcd();
    let ran = bricks(&field);
    let copy = format!("glusterd coordinator copy {LOCAL} {url}");
    field.node(1).end("TERM");
    let refused = field.node(1).sh(&copy);
    assert!(refused.exit == 1 && refused.err.contains("runs on node2, node3"), "{refused:?}");
    let empty = field.node(1).sh(&format!("glusterd coordinator dump {url}"));
    assert!(empty.exit == 1 && empty.err.contains("has no pool"), "{empty:?}");

    field.each(&[2, 3], |node| field.node(node).end("TERM"));
    let copied = field.node(1).sh(&copy);
    assert!(copied.out.contains("compared: equal"), "{copied:?}");
    choose(&field, &[1], &url);
    field.start(1);
    field.until("the first node goes on", SETTLE, |field| {
        field.gluster(1, "volume set a user.mark moved").exit == 0
    });
    field.each(&[2, 3], |node| {
        field.node(node).sh("cp /run/hosts /run/all-hosts");
        slow_down_names(field.node(node), 2);
        field.start(node)
    });
    for node in [2, 3] {
        holds(&field, node, &[ELSEWHERE, "The pool is changed there"]);
        field.node(node).sh("cat /run/all-hosts > /run/hosts");
    }
    // While it is restarted they do not begin to change the pool either.
    field.node(1).end("TERM");
    std::thread::sleep(std::time::Duration::from_secs(3));
    holds(&field, 2, &[ELSEWHERE]);
    exchange(&field, &[2, 3], &url);
    field.start(1);
    is_one_pool(&field, &ran);
}

/// The nodes start with the built-in store once more, as at a boot, and a volume is deleted there.
#[test]
fn a_pool_that_went_on_after_it_was_copied_is_asked_about() {
    let (field, url) = local_pool_beside_etcd();
    field.must(1, "volume create old node1:/srv/b/old force");
    field.each(&NODES, |node| field.node(node).end("TERM"));
    let copied = field.node(1).sh(&format!("glusterd coordinator copy {LOCAL} {url}"));
    assert!(copied.out.contains("compared: equal"), "{copied:?}");
    field.each(&NODES, |node| field.start(node));
    field.until("it is deleted", SETTLE, |field| field.gluster(1, "volume delete old").exit == 0);
    exchange(&field, &NODES, &url);
    holds(&field, 1, &["copied from another service before them"]);
    assert_eq!(field.must(1, "volume list"), "a\n");
}

/// The file is what the command leaves if it dies after it has exchanged the store.
#[test]
fn a_forced_quorum_that_was_cut_off_is_finished_by_repeating_it() {
    let field = Field::pool(Plan::of(Backend::Local, 2), 2);
    let (node, force) = (field.node(1), "glusterd coordinator force-new-quorum --yes");
    field.must(1, "volume create a node1:/srv/b/a force");
    field.each(&[1, 2], |node| field.node(node).end("TERM"));
    let forcing = "/var/lib/glusterd/coordination/forcing";
    field.each(&[1, 2], |node| field.node(node).sh(&format!("touch {forcing}")));
    field.each(&[1, 2], |node| field.start(node));
    holds(&field, 1, &["was cut off on this node"]);
    assert!(!field.node(2).path(forcing).exists(), "a follower's store was not forced");
    field.each(&[1, 2], |node| field.node(node).end("TERM"));
    // So it is while the command is still at work.
    node.sh("flock /var/lib/glusterd/coordination/local/lock sleep 8 > /dev/null 2>&1 &");
    field.start(1);
    holds(&field, 1, &["may be at work on this node's store"]);
    node.end("TERM");
    node.sh(&format!("flock /var/lib/glusterd/coordination/local/lock echo restore > {forcing}"));
    let advice = node.sh(force).err;
    assert!(advice.contains("restore again") && advice.contains("empty the file"), "{advice}");
    node.sh(&format!(": > {forcing}"));
    let finished = node.sh(force);
    assert!(finished.out.contains("only master of the store now"), "{finished:?}");
    assert!(node.sh("glusterd coordinator dump local:").out.contains("forced_at"));
    assert!(node.sh(force).out.contains("nothing has to be forced"));
}

/// One tells whether the store was copied from another node, the other whether the files still have to be compared with the pool.
#[test]
fn notes_about_the_store_that_cannot_be_read_do_not_pass_for_none() {
    let field = Field::pool(Plan::of(Backend::Local, 2), 2);
    field.must(1, "volume create a node1:/srv/b/a force");
    for note in ["local/owner", "came-from"] {
        let (node, path) = (field.node(1), format!("/var/lib/glusterd/coordination/{note}"));
        node.end("TERM");
        assert_eq!(node.sh(&format!("rm -f {path} && ln -s {path} {path}")).exit, 0);
        field.start(1);
        holds(&field, 1, &[&format!("{note} cannot be read")]);
        node.end("TERM");
        assert_eq!(node.sh(&format!("rm {path}")).exit, 0);
        field.start(1);
        field.must_soon(1, "volume set a user.mark 1");
    }
}

/// Of two nodes the second one was forced to go on alone, and has moved since. The first one, which was the only master, returns.
#[test]
fn a_master_that_returns_late_changes_nothing() {
    let field = Field::new(Plan::of(Backend::Etcd, 2));
    let url = named(&field);
    choose(&field, &[1, 2], LOCAL);
    field.each(&[1, 2], |node| field.start(node));
    field.must(2, "peer probe node1");
    field.must(2, "volume create a replica 2 node1:/srv/b/a node2:/srv/b/a force");
    field.must(2, "volume start a");
    field.must(2, "volume set a user.mark both-of-them");
    field.until("the first node keeps the data", SETTLE, |field| {
        let files = "/var/lib/glusterd/coordination/local/{store.redb,snapshot}";
        field.node(1).sh(&format!("grep -qs both-of-them {files}")).exit == 0
    });
    field.node(2).end("TERM");
    field.node(1).end("TERM");
    let forced = field.node(1).sh("glusterd coordinator force-new-quorum --yes");
    assert_eq!(forced.exit, 0, "{forced:?}");
    let copied = field.node(1).sh(&format!("glusterd coordinator copy {LOCAL} {url}"));
    assert!(copied.out.contains("compared: equal"), "{copied:?}");
    choose(&field, &[1], &url);
    field.start(1);
    field.until("it goes on", SETTLE, |field| {
        field.gluster(1, "volume set a user.mark moved").exit == 0
    });
    field.start(2);
    holds(&field, 2, &[ELSEWHERE]);
    exchange(&field, &[2], &url);
    field.agree(&[1, 2]).unwrap_or_else(|why| panic!("{why}\n{}", field.logs()));
    field.must(2, "volume set a user.mark together");
}

/// All nodes have been on etcd before, each alone. Their pool moves there, and one node does not hear of it.
#[test]
fn a_node_that_misses_a_move_does_not_split_the_pool() {
    let field = Field::pool(Plan::of(Backend::Etcd, 3), 1);
    let url = named(&field);
    exchange(&field, &NODES, LOCAL);
    probe(&field, 1);
    field.await_masters();
    let ran = bricks(&field);
    field.each(&NODES, |node| field.node(node).end("TERM"));
    let copied = field.node(1).sh(&format!("glusterd coordinator copy --replace {LOCAL} {url}"));
    assert!(copied.out.contains("compared: equal"), "{copied:?}");
    choose(&field, &[1, 2], &url);
    field.each(&NODES, |node| field.start(node));
    field.until("the second node is in the pool", SETTLE, |field| {
        field.gluster(2, "volume set a user.mark moved").exit == 0
    });

    holds(&field, 3, &[ELSEWHERE]);
    field.node(3).end("TERM");
    // Damaged files do not switch that check off.
    for (emptied, why) in
        [("", ELSEWHERE), ("glusterd.info", ELSEWHERE), ("peers/*", "cannot be used")]
    {
        let forced = field.node(3).sh(&format!(
            "cd /var/lib/glusterd && for file in {emptied}; do cp -p $file /run/saved.${{file##*/}} && : > $file; done
             glusterd coordinator force-new-quorum --yes; status=$?
             for file in {emptied}; do cp -p /run/saved.${{file##*/}} $file; done; exit $status"
        ));
        assert!(forced.exit == 1 && forced.err.contains(why), "{emptied}: {forced:?}");
    }
    choose(&field, &[3], &url);
    field.start(3);
    is_one_pool(&field, &ran);
}
