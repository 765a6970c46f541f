//! Masters named by hand, and a pool whose masters are lost for good: one node is forced to go on,
//! the others come over to it; a node that lost everything comes back under its uuid.

use super::field::{Backend, Field, Plan, SETTLE};
use super::pool::{Pool, host};
use super::sandbox::assert_within;
use std::time::{Duration, Instant};

const MASTERS: &str = "cluster.coordination-masters";

fn refused(pool: &Pool, node: u8, line: &str, part: &str) {
    let done = pool.gluster(node, line);
    assert!(done.exit != 0 && done.err.contains(part), "{line}: {done:?}");
}

/// A change, as soon as there is a quorum.
fn mark(pool: &Pool, node: u8, mark: &str) {
    pool.until(&format!("{mark} through {node}"), |pool| {
        pool.gluster(node, &format!("volume set v user.mark {mark}")).exit == 0
    });
}

fn sees(pool: &Pool, nodes: &[u8], mark: &str) {
    for node in nodes {
        pool.until(&format!("{node} sees {mark}"), |pool| {
            let info = pool.gluster(*node, "volume info v").out;
            info.contains(&format!("user.mark: {mark}\n"))
        });
    }
}

fn connected(pool: &Pool, nodes: &[u8]) {
    for node in nodes {
        pool.until(&format!("all connected at {node}"), |pool| {
            pool.connected(*node) == nodes.len() - 1
        });
    }
}

fn coordinator(pool: &Pool, node: u8, words: &str) -> super::sandbox::Done {
    pool.0.sh(&format!(
        "GLUSTERD_DAEMON__WORKING_DIRECTORY=/srv/{node}/glusterd \
         GLUSTERD_LOG__DIRECTORY=/srv/{node}/log GLUSTERD_NETWORK__BIND_ADDRESS={} \
         glusterd coordinator {words}",
        host(node)
    ))
}

/// Through the stock CLI; the second node of two is made the only master and given back the choice.
fn named_by_hand(pool: &Pool) {
    let shown = pool.must(1, &format!("volume get all {MASTERS}"));
    assert!(shown.contains("chosen by the nodes (DEFAULT)"), "{shown}");
    refused(pool, 1, &format!("volume set all {MASTERS} h9"), "Host h9 is not a peer of this pool");
    let two = format!("volume set all {MASTERS} {},{}", host(1), host(2));
    refused(pool, 1, &two, "2 masters: name 1, 3, 5 or 7");
    let of_volume = format!("volume set v {MASTERS} {}", host(1));
    refused(pool, 1, &of_volume, "Not a valid option for single volume");
    pool.must(1, &format!("volume set all {MASTERS} {}", host(2)));
    for node in [1, 2] {
        let shown = pool.must(node, &format!("volume get all {MASTERS}"));
        assert!(shown.contains(&host(2)), "{shown}");
    }
    // It has taken over when the other one is not missed.
    pool.until("the second node is the master", |pool| {
        let masters = coordinator(pool, 1, "force-new-quorum");
        masters.err.contains("in use by another process")
            && pool
                .0
                .sh("grep -l 'is no master of the store any more' /srv/*/log/glusterd.log")
                .exit
                == 0
    });
    pool.kill(1);
    mark(pool, 2, "second");
    pool.until("the first node is missed", |pool| pool.connected(2) == 0);
    refused(pool, 2, &format!("volume set all {MASTERS} {}", host(1)), "is down");
    pool.start(1);
    sees(pool, &[1, 2], "second");
    connected(pool, &[1, 2]);
    pool.must(2, &format!("volume reset all {MASTERS}"));
    let shown = pool.must(1, &format!("volume get all {MASTERS}"));
    assert!(shown.contains("(DEFAULT)"), "{shown}");
}

/// The master of two is gone; its follower is forced to go on. It returns with what it had.
fn forced(pool: &Pool) {
    mark(pool, 1, "both-of-them");
    // Nobody waits for a follower: its copy may lack what has just been changed.
    pool.until("the follower has a copy", |pool| {
        pool.0.sh("grep -q both-of-them /srv/1/glusterd/coordination/local/store.redb").exit == 0
    });
    pool.kill(2);
    pool.until("the follower misses its master", |pool| {
        let said = "grep 'the configuration cannot be changed' /srv/1/log/glusterd.log";
        pool.0.sh(said).out.contains("24007")
    });
    let done = pool.gluster(1, "volume set v user.mark alone");
    let told = done.err.contains("force-new-quorum") && done.err.contains("24007");
    assert!(done.exit != 0 && told, "{done:?}");
    assert!(pool.must(1, "volume info v").contains("user.mark: both-of-them"));
    let busy = coordinator(pool, 1, "force-new-quorum --yes");
    assert!(busy.exit == 1 && busy.err.contains("in use by another process"), "{busy:?}");
    pool.kill(1);
    let asked = coordinator(pool, 1, "force-new-quorum");
    let told = asked.err.contains("follower, this node") && asked.err.contains("does not answer");
    assert!(asked.exit == 1 && told, "{asked:?}");
    let done = coordinator(pool, 1, "force-new-quorum --yes");
    assert!(done.exit == 0 && done.out.contains("only master of the store now"), "{done:?}");
    let history = pool.0.read("/srv/1/log/cmd_history.log");
    assert!(history.contains("glusterd coordinator force-new-quorum --yes : SUCCESS"), "{history}");
    pool.start(1);
    assert!(pool.must(1, "volume info v").contains("user.mark: both-of-them"));
    let shown = pool.must(1, &format!("volume get all {MASTERS}"));
    assert!(shown.contains("(DEFAULT)"), "{shown}");
    mark(pool, 1, "forced");
    pool.start(2);
    sees(pool, &[1, 2], "forced");
    connected(pool, &[1, 2]);
    mark(pool, 2, "together");
    sees(pool, &[1, 2], "together");
    pool.until("the second node has a copy", |pool| {
        let files = "/srv/2/glusterd/coordination/local/{store.redb,snapshot}";
        pool.0.sh(&format!("grep -qs together {files}")).exit == 0
    });
    pool.kill(2);
    let sole = coordinator(pool, 2, "force-new-quorum --yes");
    let log = || pool.0.sh("tail -n 60 /srv/[12]/log/glusterd.log").out;
    assert!(sole.exit == 1 && sole.err.contains("nothing has to be forced"), "{sole:?}\n{}", log());
    pool.start(2);
}

/// Everything of one of three is gone; its uuid is restored as stock's administrators do it.
fn wiped(pool: &Pool) {
    pool.must(1, &format!("peer probe {}", host(3)));
    connected(pool, &[1, 2, 3]);
    mark(pool, 3, "three");
    sees(pool, &[1, 2, 3], "three");
    // With two masters, the loss of this one would be the loss of the quorum.
    let status = "ln -s /srv/1/gd.sock /run/glusterd.socket; glusterd coordinator status --json; rm /run/glusterd.socket";
    pool.until("three masters", |pool| {
        pool.0.sh(status).out.matches("\"answers\": true").count() >= 3
    });
    let uuid = pool.0.sh("sed -n s/^UUID=//p /srv/3/glusterd/glusterd.info").out;
    pool.kill(3);
    assert_eq!(pool.0.sh("rm -rf /srv/3/glusterd; mkdir /srv/3/glusterd").exit, 0);
    pool.start(3);
    pool.kill(3);
    let restored = format!(
        "printf 'UUID={}\\noperating-version=100000\\n' > /srv/3/glusterd/glusterd.info",
        uuid.trim()
    );
    assert_eq!(pool.0.sh(&restored).exit, 0);
    pool.start(3);
    // Anybody could sit at its address and say its uuid: it does not get in by itself.
    pool.until("it needs an administrator", |pool| {
        let done = pool.gluster(3, &format!("peer probe {}", host(1)));
        done.exit != 0 && done.err.contains("'gluster peer probe 127.1.1.3' on a member")
    });
    assert_eq!(pool.must(3, "volume list"), "");
    pool.until("a member lets the node in", |pool| {
        let done = pool.gluster(1, &format!("peer probe {}", host(3)));
        done.exit == 0 && done.out.contains("already in peer list")
    });
    connected(pool, &[1, 2, 3]);
    sees(pool, &[3], "three");
    mark(pool, 3, "back");
    sees(pool, &[1, 2, 3], "back");
    // It keeps the data again: one of the others may be away.
    pool.until("two of three are a quorum", |pool| {
        pool.0.sh("ls /srv/3/glusterd/coordination/local/store.redb").exit == 0
    });
    // Another node under its uuid is nothing that anybody fetches.
    let stranger = pool.gluster(3, "peer probe 127.1.1.99");
    assert_ne!(stranger.exit, 0, "{stranger:?}");
}

#[test]
fn masters_by_hand_and_after_a_loss() {
    let pool = Pool::new();
    pool.must(1, &format!("peer probe {}", host(2)));
    connected(&pool, &[1, 2]);
    pool.must(1, &format!("volume create v {}:/srv/2/b force", host(2)));
    named_by_hand(&pool);
    forced(&pool);
    wiped(&pool);
    // All off, on in another order, and down to one.
    for node in [1, 2, 3] {
        pool.kill(node);
    }
    for node in [3, 1, 2] {
        pool.start(node);
    }
    connected(&pool, &[1, 2, 3]);
    mark(&pool, 2, "again");
    sees(&pool, &[1, 2, 3], "again");
    pool.must(2, &format!("peer detach {}", host(1)));
    pool.must(2, &format!("peer detach {}", host(3)));
    mark(&pool, 2, "one");
}

/// Stock lets the last node switch server quorum off at once. Here the store needs a quorum first, and the refusal says so.
#[test]
fn the_last_node_gets_its_bricks_back_from_server_quorum() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v node1:/srv/b/v force");
    field.must(1, "volume set v cluster.server-quorum-type server");
    field.must(1, "volume start v");
    let runs = |field: &Field| field.node(1).sh("pgrep -x glusterfsd").exit == 0;
    field.each(&[2, 3], |node| field.node(node).end("TERM"));
    field.until("the brick ends", SETTLE, |field| !runs(field));
    let lift = "volume set v cluster.server-quorum-type none";
    field.until("the way out is named", SETTLE, |field| {
        let said = field.gluster(1, lift).err;
        ["server quorum (v)", "force-new-quorum", "switched off"].iter().all(|it| said.contains(it))
    });
    field.node(1).end("TERM");
    let forced = field.node(1).sh("glusterd coordinator force-new-quorum --yes");
    assert_eq!(forced.exit, 0, "{forced:?}");
    field.start(1);
    field.until("the option is set", SETTLE, |field| field.gluster(1, lift).exit == 0);
    field.until("the brick runs", SETTLE, runs);
    field.each(&[2, 3], |node| field.start(node));
    field.agree(&[1, 2, 3]).unwrap_or_else(|why| panic!("{why}\n{}", field.logs()));
}

/// Node 3 is forced to go on while the others are only cut off from it. They give `v` a brick, and it changes `v` more often.
fn changed_on_both_sides() -> Field {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    for volume in ["v", "w"] {
        field.must(1, &format!("volume create {volume} node1:/srv/b/{volume} force"));
        field.must(1, &format!("volume start {volume}"));
    }
    field.agree(&[1, 2, 3]).unwrap();
    field.node(3).end("TERM");
    field.cut_off(3);
    let change = |node: usize, line: &str| {
        field.until(line, SETTLE, |field| field.gluster(node, line).exit == 0);
    };
    change(1, "volume add-brick v node2:/srv/b/v force");
    let forced = field.node(3).sh("glusterd coordinator force-new-quorum --yes");
    assert_eq!((forced.exit, forced.err.as_str()), (0, ""));
    field.start(3);
    for line in ["v user.mark 1", "v user.mark 2", "w user.mark forced"] {
        change(3, &format!("volume set {line}"));
    }
    field
}

/// Node 2 runs all the time, and node 1 starts when it can reach the forced store.
fn brick_stays_until(answer: &str) -> Field {
    let field = changed_on_both_sides();
    let brick = field.node(2).sh("pgrep -x glusterfsd").out;
    field.node(1).end("TERM");
    field.heal();
    field.until("node 2 has come over, and says what it keeps", SETTLE, |field| {
        field.gluster(2, "volume info w").out.contains("user.mark: forced")
            && field.node(3).sh("glusterd health").out.contains("node2 goes by another state of v")
    });
    field.start(1);
    field.until("node 1 asks", SETTLE, |field| {
        let asked = field.node(1).sh("glusterd coordinator keep");
        format!("{}{}", asked.out, asked.err).contains("node2:-srv-b-v")
    });
    field.until("the others tell of that", SETTLE, |field| {
        field.node(3).sh("glusterd health").out.contains("node1 does not follow the pool's")
    });
    assert_eq!(field.node(1).sh("glusterd health").out.matches("changes-held").count(), 1);
    assert_eq!(field.node(2).sh("pgrep -x glusterfsd").out, brick);
    let refused = field.gluster(3, "volume add-brick w node3:/srv/b/more force");
    assert!(refused.exit != 0 && refused.err.contains("waits for a decision"), "{refused:?}");
    let told = field.gluster(3, "volume set w auth.reject 192.0.2.1").err;
    assert!(
        told.contains("node1. That node does not follow") && told.contains("The change was made"),
        "{told}"
    );
    let force = if answer == "service" { "--force" } else { "" };
    let kept = field.node(1).sh(&format!("glusterd coordinator keep {answer} --yes {force}"));
    assert_eq!(kept.out, "Done.\n", "{kept:?}");
    field.agree(&[1, 2, 3]).unwrap_or_else(|why| panic!("{why}\n{}", field.logs()));
    field.until("nothing is kept", SETTLE, |field| {
        let told = field.node(3).sh("glusterd health").out;
        !told.contains("volume-kept") && !told.contains("changes-held")
    });
    let runs = if answer == "files" { brick } else { String::new() };
    field.until("it counts", SETTLE, |field| field.node(2).sh("pgrep -x glusterfsd").out == runs);
    assert!(field.must(1, "volume info w").contains("user.mark: forced"));
    field
}

#[test]
fn a_brick_that_was_added_beyond_a_forced_quorum_is_kept() {
    assert!(brick_stays_until("files").must(3, "volume info v").contains("node2:/srv/b/v"));
}

#[test]
fn a_brick_that_was_added_beyond_a_forced_quorum_is_given_up() {
    assert!(brick_stays_until("service").must(2, "volume info v").contains("user.mark: 2"));
}

/// As docs/operators.md says.
#[test]
fn a_pool_is_split_in_its_files() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v replica 2 node{1,2}:/srv/b/v force");
    field.must(1, "volume create w node3:/srv/b/w force");
    field.must(1, "volume start v");
    field.must(1, "volume start w");
    field.agree(&[1, 2, 3]).unwrap();
    let bricks = || field.each(&[1, 2, 3], |node| field.node(node).sh("pgrep -x glusterfsd").out);
    let ran = bricks();
    let parts = [
        (1, "$(grep -l node3 peers/*) vols/w"),
        (2, "$(grep -l node3 peers/*) vols/w"),
        (3, "peers/* vols/v"),
    ];
    field.each(&[1, 2, 3], |node| field.node(node).end("TERM"));
    for (node, files) in parts {
        let done =
            field.node(node).sh(&format!("cd /var/lib/glusterd && rm -r {files} coordination"));
        assert_eq!(done.exit, 0, "{done:?}");
    }
    field.each(&[1, 2, 3], |node| field.start(node));
    for (node, volume, peers) in [(2, "v", 1), (3, "w", 0)] {
        let set = format!("volume set {volume} user.mark apart");
        field.until(&set, SETTLE, |field| field.gluster(node, &set).exit == 0);
        assert_eq!(field.must(node, "volume list"), format!("{volume}\n"));
        assert!(field.must(node, "peer status").contains(&format!("Number of Peers: {peers}")));
    }
    assert_eq!(bricks(), ran);
}

/// The fourth machine says the uuid of node 2, which is off, where that one's name leads; node 1 alone has no quorum.
#[test]
fn a_member_without_its_store_follows_no_stranger_while_another_member_runs() {
    let field = Field::pool(Plan::of(Backend::Local, 4), 3);
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/v force");
    field.agree(&[1, 2, 3]).unwrap();
    let info = field.node(2).read("/var/lib/glusterd/glusterd.info");
    field.each(&[3, 4], |node| field.node(node).end("TERM"));
    assert_eq!(field.node(3).sh("rm -r /var/lib/glusterd/coordination/local").exit, 0);
    field.node(2).end("TERM");
    let hosts = "sed 's/^10.9.2.2 /10.9.4.2 /' /run/hosts > /run/h && cat /run/h > /run/hosts";
    assert_eq!(field.node(3).sh(hosts).exit, 0);
    let stranger =
        format!("cd /var/lib/glusterd && rm -r coordination && printf '{info}' > glusterd.info");
    assert_eq!(field.node(4).sh(&stranger).exit, 0);
    field.start(4);
    field.must(4, "volume create own node4:/srv/b/own force");
    field.node(1).end("TERM");
    field.each(&[1, 3], |node| field.start(node));
    let refused = field.gluster(4, "peer probe node3");
    assert!(refused.exit != 0 && refused.err.contains("another store, says node1"), "{refused:?}");
    assert!(!field.gluster(4, "volume list").out.contains("v\n"));
}

/// A site's power returns, and its coordination service does not. The member that knows of the change starts last.
#[test]
fn a_node_hears_of_a_missed_change_from_a_later_member_without_the_service() {
    let field = Field::pool(Plan::of(Backend::Etcd, 3), 3);
    field.must(1, "volume create v node3:/srv/b/v force");
    field.must(1, "volume start v");
    field.cut_power(3);
    field.until("node3 is missed", SETTLE, |field| field.connected(1) == 1);
    field.must(1, "volume set v features.shard on");
    field.cut_off_service();
    field.each(&[1, 2], |node| field.cut_power(node));
    field.start(3);
    // Nobody can tell node3 of the change yet.
    field.must_mount("mount -t glusterfs node3:/v /mnt/m && umount /mnt/m");
    field.start(1);
    field.until("node3 hands out the former volfile no more", SETTLE, |field| {
        field.client.sh("mount -t glusterfs node3:/v /mnt/m && umount /mnt/m").exit != 0
    });
    let log = field.node(3).read("/var/log/glusterfs/glusterd.log");
    assert!(log.contains("has a later version of v with another features.shard"), "{log}");
}

/// node1 was the only master. It comes back with its store, after the pool has begun anew and has replaced its brick.
#[test]
fn a_master_that_returns_to_a_pool_begun_anew_serves_no_replaced_brick() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 2);
    field.must(1, "volume create v replica 2 node{1,2}:/srv/b/v force");
    field.must(1, "volume start v");
    field.must(1, "volume create w node2:/srv/b/w force");
    field.must(1, "volume start w");
    field.must(1, "volume create x node2:/srv/b/x force");
    field.must(1, "volume start x");
    field.cut_power(1);
    field.kill(2);
    field.node(2).sh("rm -r /var/lib/glusterd/coordination/local");
    field.start(2);
    assert_eq!(field.node(2).sh("glusterd coordinator begin --yes").exit, 0);
    field.must(2, "peer probe node3");
    field.must(2, "volume replace-brick v node1:/srv/b/v node3:/srv/b/v commit force");
    field.must(2, "volume add-brick w node3:/srv/b/w force");
    field.must(2, "volume set x features.shard on");
    // The only member that node1 knows is slow to answer.
    field.node(2).sh("kill -STOP $(cat /run/glusterd.pid)");
    let begun = Instant::now();
    field.start(1);
    field.node(2).sh("sleep 2; kill -CONT $(cat /run/glusterd.pid)");
    let frozen = begun.elapsed();
    field.mount("v");
    let copy = |node: usize| field.node(node).sh("cat /srv/b/v/probe").out;
    if !copy(1).is_empty() {
        // Bricks wait six seconds for the members.
        assert_within(Duration::from_secs(5), frozen, || "node2 goes on".into());
    }
    assert_eq!(copy(1), "");
    field.until("the new brick has the file", SETTLE, |field| {
        field.gluster(2, "volume heal v");
        copy(3) == "x\n"
    });
    assert_eq!(field.client.sh("umount /mnt/m").exit, 0);
    // What node2 has said still counts when it waits for a decision itself.
    field.each(&[2, 3], |node| field.kill(node));
    assert_eq!(field.node(2).sh("cd /var/lib/glusterd && rm -r peers vols trash").exit, 0);
    field.start(2);
    field.until("node2 is held", SETTLE, |field| {
        field.node(2).sh("glusterd coordinator keep").err.contains("detached")
    });
    let mount = |name| {
        field
            .client
            .sh(&format!("mkdir /mnt/{name}; mount -t glusterfs node1:/{name} /mnt/{name}"))
            .exit
    };
    assert!(!field.each(&[0, 1], |at| mount(["w", "x"][at])).contains(&0));
    field.node(1).until("the log has the reasons", SETTLE, |node| {
        let log = node.read("/var/log/glusterfs/glusterd.log");
        log.contains("node2 has a later version of w with other bricks")
            && log.contains("node2 has a later version of x with another features.shard")
    });
}

/// Forcing raises the version of a volume that lacks the new bricks.
#[test]
fn nodes_beyond_a_forced_quorum_serve_their_bricks_until_somebody_decides() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v node2:/srv/b/v force");
    field.must(1, "volume start v");
    field.node(1).end("TERM");
    let add = "volume add-brick v node3:/srv/b/v force";
    field.until(add, SETTLE, |field| field.gluster(2, add).exit == 0);
    field.each(&[2, 3], |node| field.cut_power(node));
    assert_eq!(field.node(1).sh("glusterd coordinator force-new-quorum --yes").exit, 0);
    field.start(1);
    field.each(&[2, 3], |node| field.start(node));
    field.until("node3 asks", SETTLE, |field| {
        field.node(3).sh("glusterd coordinator keep").err.contains("volume v")
    });
    field
        .until("its brick runs", SETTLE, |field| field.node(3).sh("pgrep -x glusterfsd").exit == 0);
    assert_eq!(field.client.sh("mount -t glusterfs node3:/v /mnt/m").exit, 0);
}

/// Nodes 1 and 2 make the `change` in their store, after node 3 has left it by `leave`. Node 2 runs when it comes over to node 3's
/// store, and node 1 starts then. Returns when both have stayed with their change, and node 1 has been asked about it.
fn asked_about(change: &str, leave: &str) -> (Field, String) {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v replica 3 node1:/srv/b/v node2:/srv/b/v node3:/srv/b/v force");
    field.must(1, "volume start v");
    field.must(1, "volume quota v enable");
    field.agree(&[1, 2, 3]).unwrap();
    assert_eq!(field.node(3).sh("glusterd coordinator dump local: /srv/pool.json").exit, 0);
    field.each(&[1, 2, 3], |node| field.node(node).end("TERM"));
    let left = field.node(3).sh(leave);
    assert_eq!(left.exit, 0, "{left:?}");
    field.each(&[1, 2], |node| field.start(node));
    field.until(change, SETTLE, |field| field.gluster(1, change).exit == 0);
    field.node(1).end("TERM");
    field.start(3);
    field.until("node 2 says what the pool lacks", SETTLE, |field| {
        field.node(2).sh("glusterd health").out.contains("without changes that this node knows")
    });
    field.start(1);
    let mut question = String::new();
    field.until("node 1 asks", SETTLE, |field| {
        question = field.node(1).sh("glusterd coordinator keep").err;
        question.contains("had missed changes which this node knows")
    });
    (field, question)
}

/// Node 1's files count, and node 2 follows without another question.
fn keep_files(field: &Field) {
    let kept = field.node(1).sh("glusterd coordinator keep files --yes");
    assert_eq!(kept.out, "Done.\n", "{kept:?}");
    field.node(2).end("TERM");
    field.start(2);
    let change = "volume set v user.mark 1";
    field.until(change, SETTLE, |field| field.gluster(2, change).exit == 0);
    field.agree(&[1, 2, 3]).unwrap_or_else(|why| panic!("{why}\n{}", field.logs()));
}

#[test]
fn a_limit_that_was_set_beyond_a_forced_quorum_is_asked_about() {
    let force = "glusterd coordinator force-new-quorum --yes";
    let (field, question) = asked_about("volume quota v limit-usage / 10MB", force);
    assert!(question.contains("volume v"), "{question}");
    keep_files(&field);
    assert!(field.node(3).quota_limits("v").contains("10.0MB"));
}

#[test]
fn a_quorum_that_is_forced_without_the_notes_is_asked_about() {
    let force = "truncate -s 0 /var/lib/glusterd/coordination/{pool.info,last-change} && glusterd coordinator force-new-quorum --yes";
    let (field, _) = asked_about("volume quota v limit-usage / 10MB", force);
    keep_files(&field);
    assert!(field.node(3).quota_limits("v").contains("10.0MB"));
}

#[test]
fn a_quorum_that_is_forced_on_a_node_that_does_not_know_itself_is_asked_about() {
    let force = "cd /var/lib/glusterd && mv glusterd.info /srv && rm coordination/{pool.info,last-change,local/owner} &&
                 glusterd coordinator force-new-quorum --yes && mv /srv/glusterd.info .";
    let (field, _) = asked_about("volume quota v limit-usage / 10MB", force);
    keep_files(&field);
    assert!(field.node(3).quota_limits("v").contains("10.0MB"));
}

/// The second node's store is not to count, and has the higher version of the volume.
#[test]
fn a_forced_store_that_is_given_up_does_not_replace_the_other_one() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v node3:/srv/b/v force");
    field.must(1, "volume start v");
    field.agree(&[1, 2, 3]).unwrap();
    field.each(&[1, 2, 3], |node| field.node(node).end("TERM"));
    for node in [2, 3] {
        assert_eq!(field.node(node).sh("glusterd coordinator force-new-quorum --yes").exit, 0);
    }
    field.start(2);
    (1..=3).for_each(|n| field.must_soon(2, &format!("volume set v user.lost {n}")));
    field.node(2).end("TERM");
    field.each(&[1, 3], |node| field.start(node));
    field.must_soon(3, "volume add-brick v node3:/srv/b/new force");
    let bricks = || field.node(3).sh("pgrep -x glusterfsd").out;
    let ran = bricks();

    field.node(2).sh("mv /var/lib/glusterd/coordination/local /run/given-up");
    field.start(2);
    field.until("node 2 asks", SETTLE, |field| {
        field.gluster(3, "peer probe node2");
        assert_eq!(bricks(), ran);
        field.node(2).sh("glusterd coordinator keep").err.contains("takes node3:/srv/b/new out")
    });
    assert_eq!(field.node(2).sh("glusterd coordinator keep service --yes").exit, 0);
    field.must_soon(2, "volume set v user.mark 1");
    field.agree(&[1, 2, 3]).unwrap_or_else(|why| panic!("{why}\n{}", field.logs()));
    assert!(!field.must(1, "volume info v").contains("user.lost"));
    assert_eq!(bricks(), ran);
}

#[test]
fn nodes_without_the_note_of_their_last_change_ask_after_a_forced_quorum() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v node3:/srv/b/v force");
    field.agree(&[1, 2, 3]).unwrap();
    field.node(3).end("TERM");
    field.must_soon(1, "volume set all cluster.server-quorum-ratio 60");
    for node in [1, 2] {
        field.node(node).end("TERM");
        assert_eq!(field.node(node).sh("rm /var/lib/glusterd/coordination/last-change").exit, 0);
    }
    assert_eq!(field.node(3).sh("glusterd coordinator force-new-quorum --yes").exit, 0);
    field.start(3);
    field.must_soon(3, "volume set v user.mark 3");
    field.start(1);
    field.until("node 1 asks", SETTLE, |field| {
        field.node(1).sh("glusterd coordinator keep").err.contains("server-quorum-ratio=60")
    });
    assert_eq!(field.node(1).sh("glusterd coordinator keep files --yes").exit, 0);
    assert!(field.must(3, "volume get all cluster.server-quorum-ratio").contains("60"));
}

#[test]
fn a_restore_beside_a_damaged_note_is_asked_about() {
    for note in ["pool.info", "last-change"] {
        let restore = format!(
            ": > /var/lib/glusterd/coordination/{note} && glusterd coordinator restore --replace /srv/pool.json local:"
        );
        let (field, _) = asked_about("volume quota v limit-usage / 10MB", &restore);
        keep_files(&field);
        assert!(field.node(3).quota_limits("v").contains("10.0MB"), "{note}");
    }
}

#[test]
fn an_option_of_the_pool_that_was_set_before_the_restored_node_started_is_asked_about() {
    let restore = "glusterd coordinator restore --replace /srv/pool.json local:";
    let (field, question) = asked_about("volume set all cluster.server-quorum-ratio 60", restore);
    assert!(question.contains("cluster.server-quorum-ratio=60"), "{question}");
    keep_files(&field);
    assert!(field.must(3, "volume get all cluster.server-quorum-ratio").contains("60"));
}
