//! `glusterd coordinator` on running pools: who keeps the configuration and who is missing, backups and
//! the way back from them.

use super::arrival;
use super::field::{Backend, Field, Plan, SETTLE};
use super::sandbox::{Done, Kind, Sandbox};
use super::writer::Writer;

const NODES: [usize; 3] = [1, 2, 3];

fn coordinator(field: &Field, node: usize, words: &str) -> Done {
    field.node(node).sh(&format!("glusterd coordinator {words}"))
}

/// Two of three masters go, one after the other and in different ways: the port of one is closed, the
/// machine of the other is silent.
#[test]
fn masters_leader_and_all_that_are_missing_are_named() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    let mut shown = String::new();
    field.until("three masters, one of them leads", SETTLE, |field| {
        let done = coordinator(field, 2, "status");
        assert_eq!(done.exit, 0, "{done:?}");
        let all = ["Changes: possible", "(node1:24007)", "(node2:24007)", "(node3:24007)"];
        let is_complete = all.iter().all(|part| done.out.contains(part));
        if shown != done.out {
            shown = done.out;
            println!("{shown}");
        }
        is_complete && shown.matches(", leader").count() == 1
    });
    field.kill(3);
    field.until("the third is missing", SETTLE, |field| {
        let shown = coordinator(field, 1, "status --json").out;
        shown.matches("\"answers\": true").count() == 2 && shown.contains("\"changes\": true")
    });
    field.cut_off(2);
    field.until("both are named", SETTLE, |field| {
        let refused = field.gluster(1, "volume set all cluster.server-quorum-ratio 52%").err;
        let status = coordinator(field, 1, "status").out;
        let both = |text: &str| text.contains("node2:24007") && text.contains("node3:24007");
        let reason = status.lines().find(|line| line.starts_with("Changes: refused"));
        both(&refused) && both(reason.unwrap_or_default())
    });
    let shown = coordinator(&field, 1, "status").out;
    assert_eq!(shown.matches("does not answer").count(), 2, "{shown}");
}

/// As after a takeover, when the nodes have empty pools of their own beside the right one.
#[test]
fn a_backup_of_a_running_pool_comes_back() {
    let field = arrival::stock();
    NODES.iter().for_each(|node| field.node(*node).end("TERM"));
    field.each(&NODES, |node| field.start(node));
    field.agree(&NODES).unwrap_or_else(|why| panic!("{why}\n{}", field.logs()));
    let (ran, writer) = (arrival::bricks(&field), Writer::begin(&field.client));

    let saved = coordinator(&field, 2, "dump local: /run/running.json");
    assert_eq!(saved.exit, 0, "{saved:?}");
    field.must(3, "volume set a user.mark later");
    NODES.iter().for_each(|node| field.node(*node).end("TERM"));
    let stopped = coordinator(&field, 1, "dump local:");
    assert!(stopped.exit == 0 && stopped.out.contains("later"), "{stopped:?}");

    let refused = coordinator(&field, 2, "restore /run/running.json local:");
    assert!(refused.exit == 1 && refused.err.contains("--replace"), "{refused:?}");
    // The second time the store is this node's alone already.
    for _ in 0..2 {
        let restored = coordinator(&field, 2, "restore --replace /run/running.json local:");
        assert!(restored.exit == 0 && restored.out.contains("compared: equal"), "{restored:?}");
        assert!(restored.out.contains("they come over to this store"), "{restored:?}");
    }
    field.start(2);
    field.each(&[1, 3], |node| field.start(node));
    field.agree(&NODES).unwrap_or_else(|why| panic!("{why}\n{}", field.logs()));
    for node in NODES {
        let info = field.must(node, "volume info a");
        assert!(info.contains("user.mark: before"), "node{node}: {info}");
    }
    for node in NODES {
        field.must(node, &format!("volume set a user.mark {node}"));
    }
    assert_eq!(arrival::bricks(&field), ran, "bricks run on");
    writer.end(&field.client);
}

/// It may have been detached because it was stolen.
#[test]
fn a_restore_names_what_it_brings_back() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create gone node1:/srv/b/gone force");
    assert_eq!(coordinator(&field, 1, "dump local: /run/three.json").exit, 0);
    field.must(1, "volume delete gone");
    field.must(1, "peer detach node3");
    field.until("the files know", SETTLE, |field| {
        field.node(1).sh("ls /var/lib/glusterd/peers | wc -l").out == "1\n"
    });
    NODES.iter().for_each(|node| field.node(*node).end("TERM"));
    let restored = coordinator(&field, 1, "restore --replace /run/three.json local:");
    assert_eq!(restored.out.matches("detached since the backup").count(), 1, "{restored:?}");
    assert!(restored.out.contains("gluster peer detach node3 force"), "{restored:?}");
    assert!(restored.out.contains("volume gone: deleted since the backup"), "{restored:?}");
}

/// Two pools share the service, and the third node has gone from one to the other since the backups.
#[test]
fn a_restore_takes_no_node_out_of_another_pool() {
    let field = Field::pool(Plan::of(Backend::Etcd, 4), 3);
    let url = super::service::ETCD.url_at(&field.service_address());
    let save =
        |file: &str| assert_eq!(coordinator(&field, 1, &format!("dump {url} {file}")).exit, 0);
    field.must(1, "volume create gone node3:/srv/b/gone force");
    save("/run/with-brick.json");
    field.must(1, "volume delete gone");
    save("/run/without.json");
    field.must(1, "peer detach node3");
    for line in
        ["peer probe node3", "volume create w replica 2 node{3,4}:/srv/b/w force", "volume start w"]
    {
        field.until(line, SETTLE, |field| field.gluster(4, line).exit == 0);
    }
    NODES.iter().for_each(|node| field.node(*node).end("TERM"));
    let refused = coordinator(&field, 1, &format!("restore --replace /run/with-brick.json {url}"));
    assert!(
        refused.exit != 0 && refused.err.contains("node3 of the backup belongs"),
        "{refused:?}"
    );
    field.start(3);
    let restored = coordinator(&field, 1, &format!("restore --replace /run/without.json {url}"));
    assert!(restored.out.contains("node node3: in another pool"), "{restored:?}");
    field.each(&[1, 2], |node| field.start(node));
    for pool in [[1, 2], [3, 4]] {
        field.agree(&pool).unwrap_or_else(|why| panic!("{why}\n{}", field.logs()));
        assert_eq!(field.must(pool[0], "pool list").lines().count(), 3);
    }
    field.must(3, "volume set w user.mark later");
}

/// The last daemon that stops has no quorum, and cannot end its session.
#[test]
fn sessions_that_last_longer_than_the_settings_say_keep_no_restore_back() {
    let field = Field::pool(Plan { session_ttl_s: 100, ..Plan::of(Backend::Local, 3) }, 3);
    assert_eq!(coordinator(&field, 3, "dump local: /run/before.json").exit, 0);
    NODES.iter().for_each(|node| field.node(*node).end("TERM"));
    let restore = "glusterd coordinator restore --replace /run/before.json local:";
    let restored = field.node(3).sh(&format!("GLUSTERD_COORDINATOR__SESSION_TTL_S=2 {restore}"));
    assert_eq!(restored.exit, 0, "{restored:?}");
}

/// The bricks' contents do not go back with it.
#[test]
fn a_restore_leaves_what_tells_of_the_bricks_contents() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v node{1,2,3}:/srv/b/v force");
    field.must(1, "volume start v");
    let removal = |words: &str| format!("volume remove-brick v node3:/srv/b/v {words}");
    field.must(1, &removal("start"));
    field.until("the brick is empty", SETTLE, |field| {
        field.gluster(1, "volume status v tasks").out.contains("completed")
    });
    assert_eq!(coordinator(&field, 1, "dump local: /run/before.json").exit, 0);
    field.must(1, &removal("stop"));
    field.must(1, "volume set v features.shard on");
    field.must(1, "volume set v user.mark later");
    field.must(1, "volume set all cluster.server-quorum-ratio 52%");
    field.agree(&NODES).unwrap();
    NODES.iter().for_each(|node| field.node(*node).end("TERM"));

    let restored = coordinator(&field, 1, "restore --replace /run/before.json local:");
    field.start(1);
    field.each(&[2, 3], |node| field.start(node));
    field.agree(&NODES).unwrap_or_else(|why| panic!("{why}\n{}", field.logs()));
    field.until("changes are made", SETTLE, |field| {
        field.gluster(2, "volume set v user.other 1").exit == 0
    });
    assert_ne!(field.gluster(2, &removal("commit")).exit, 0);
    let info = field.must(2, "volume info v");
    assert!(info.contains("features.shard: on") && !info.contains("user.mark"), "{info}");
    for line in [
        "volume v: features.shard stays on (in the backup: unset)",
        "volume v: user.mark was later, and is unset again",
        "volume all: cluster.server-quorum-ratio stays 52",
    ] {
        assert!(restored.out.contains(line), "{restored:?}");
    }
}

/// Two of three masters are a quorum of the store that the restore was to replace.
#[test]
fn a_brick_that_is_added_before_the_restored_node_starts_is_kept() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v node2:/srv/b/v force");
    field.must(1, "volume start v");
    field.agree(&NODES).unwrap();
    assert_eq!(coordinator(&field, 1, "dump local: /run/before.json").exit, 0);
    NODES.iter().for_each(|node| field.node(*node).end("TERM"));
    assert_eq!(coordinator(&field, 1, "restore --replace /run/before.json local:").exit, 0);
    field.each(&[2, 3], |node| field.start(node));
    field.until("the brick is added", SETTLE, |field| {
        field.gluster(2, "volume add-brick v node3:/srv/b/v force").exit == 0
    });
    let brick = field.node(3).sh("pgrep -x glusterfsd").out;
    field.start(1);
    field.until("node 3 says what it keeps", SETTLE, |field| {
        let health = field.node(1).sh("glusterd health").out;
        ["node2", "node3"]
            .iter()
            .all(|it| health.contains(&format!("{it} goes by another state of v")))
    });
    let started = field.gluster(1, "volume start v force");
    assert!(started.err.contains("give this command again"), "{started:?}");
    field.node(3).end("TERM");
    field.start(3);
    field.until("it is decided", SETTLE, |field| {
        coordinator(field, 3, "keep files --yes").out == "Done.\n"
    });
    field.agree(&NODES).unwrap_or_else(|why| panic!("{why}\n{}", field.logs()));
    assert!(field.must(1, "volume info v").contains("node3:/srv/b/v"));
    assert_eq!(field.node(3).sh("pgrep -x glusterfsd").out, brick);
}

/// A limit of quota raises no version of its volume.
#[test]
fn a_restore_on_a_node_that_was_away_is_asked_about() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    for line in ["create v node2:/srv/b/v force", "start v", "quota v enable"] {
        field.must(1, &format!("volume {line}"));
    }
    field.agree(&NODES).unwrap();
    assert_eq!(coordinator(&field, 1, "dump local: /run/before.json").exit, 0);
    field.node(1).end("TERM");
    field.until("a limit is set", SETTLE, |field| {
        field.gluster(2, "volume quota v limit-usage / 5MB").exit == 0
    });
    field.each(&[2, 3], |node| field.node(node).end("TERM"));
    assert_eq!(coordinator(&field, 1, "restore --replace /run/before.json local:").exit, 0);
    NODES.iter().for_each(|node| field.start(*node));
    field.until("node 2 asks", SETTLE, |field| {
        let asked = coordinator(field, 2, "keep");
        let asked = format!("{}{}", asked.out, asked.err);
        asked.contains("a node that had missed changes") && asked.contains("limit=")
    });
    assert_eq!(coordinator(&field, 2, "keep files --yes").out, "Done.\n");
    for node in NODES {
        field.until("the limit counts, and changes are made", SETTLE, |field| {
            field.gluster(node, "volume quota v list").out.contains("5.0MB")
                && field.gluster(node, "volume set v user.mark 1").exit == 0
        });
    }
}

#[test]
fn a_lost_server_quorum_is_a_finding_with_a_way_out() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    for line in [
        "create v node1:/srv/b/v force",
        "start v",
        "set v cluster.server-quorum-type server",
        "set all cluster.server-quorum-ratio 90",
    ] {
        field.must(1, &format!("volume {line}"));
    }
    field.node(3).end("TERM");
    let is_told =
        |field: &Field| field.node(1).sh("glusterd health").out.contains("server-quorum-lost");
    field.until("it is told", SETTLE, is_told);
    field.must(1, "volume set v cluster.server-quorum-type none");
    field.until("the brick runs", SETTLE, |field| {
        !is_told(field) && field.node(1).sh("pgrep -x glusterfsd").exit == 0
    });
}

#[test]
fn a_restore_that_would_not_count_or_would_hide_files_is_refused() {
    let field = Field::pool(Plan::of(Backend::Etcd, 2), 2);
    field.must(1, "volume create v replica 2 node{1,2}:/srv/b/v force");
    let url =
        field.node(1).sh("sed -n 's/^url = \"\\(.*\\)\"/\\1/p' /etc/glusterfs/glusterd.toml").out;
    let url = url.trim();
    assert_eq!(coordinator(&field, 1, &format!("dump {url} /run/before.json")).exit, 0);
    field.each(&[1, 2], |node| field.node(node).end("TERM"));
    let refused = coordinator(&field, 1, "restore --replace /run/before.json local:");
    assert!(refused.exit != 0 && refused.err.contains("This node uses etcd://"), "{refused:?}");
    // The daemon may have its url from a unit, which the command has not.
    let without_url = |url: &str| {
        let restore = format!("glusterd coordinator restore --replace /run/before.json {url}");
        field.node(1).sh(&format!("GLUSTERD_COORDINATOR__URL=local: {restore}"))
    };
    let refused = without_url("local:");
    assert!(refused.exit != 0 && refused.err.contains("This node uses etcd://"), "{refused:?}");
    assert_eq!(without_url(url).exit, 0);
    let restore = format!("restore --replace /run/before.json {url}");
    for damage in ["rm -r vols/v/bricks", ": > coordination/mirror.info"] {
        assert_eq!(field.node(1).sh(&format!("cd /var/lib/glusterd && {damage}")).exit, 0);
        let refused = coordinator(&field, 1, &restore);
        assert!(refused.exit != 0 && refused.err.contains("vols/v cannot be used"), "{refused:?}");
    }
    assert_eq!(coordinator(&field, 1, &format!("{restore} --force")).exit, 0);
    assert_eq!(field.node(1).sh("cd /var/lib/glusterd && rm -r vols peers coordination").exit, 0);
    let refused = coordinator(&field, 1, &restore);
    assert!(refused.exit != 0 && refused.err.contains("has lost its files"), "{refused:?}");
    assert_eq!(coordinator(&field, 1, &format!("{restore} --force")).exit, 0);
}

#[test]
fn a_restore_makes_no_squashed_client_root_again() {
    let node = Sandbox::started(Kind::Ours);
    node.must("volume create v node1:/srv/b/v force");
    assert_eq!(node.sh("glusterd coordinator dump local: /run/before.json").exit, 0);
    node.must("volume set v server.root-squash on user.mark later");
    node.end("TERM");
    let restored = node.sh("glusterd coordinator restore --replace /run/before.json local:");
    node.start();
    let info = node.gluster("volume info v").out;
    assert!(info.contains("root-squash: on") && !info.contains("later"), "{restored:?} {info}");
}

#[test]
fn a_single_node_gets_its_only_volume_back() {
    let node = Sandbox::started(Kind::Ours);
    node.must("volume create v node1:/srv/b/v force");
    assert_eq!(node.sh("glusterd coordinator dump local: /run/before.json").exit, 0);
    node.must("volume delete v");
    node.end("TERM");
    let restored = node.sh("glusterd coordinator restore --replace /run/before.json local:");
    assert!(restored.out.contains("volume v: deleted since the backup"), "{restored:?}");
    node.start();
    node.must("volume start v");
}

#[test]
fn after_a_restore_on_two_nodes_neither_store_is_changed_until_one_is_given_up() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/v force");
    field.must(1, "volume start v");
    field.agree(&NODES).unwrap();
    let bricks = || field.each(&NODES, |node| field.node(node).sh("pgrep -x glusterfsd").out);
    let ran = bricks();
    field.each(&[1, 2], |node| coordinator(&field, node, "dump local: /run/before.json"));
    field.each(&NODES, |node| field.node(node).end("TERM"));
    for node in [1, 2] {
        assert_eq!(coordinator(&field, node, "restore --replace /run/before.json local:").exit, 0);
    }
    field.each(&[1, 2], |node| field.start(node));
    for node in [1, 2] {
        field.until("changes are refused", SETTLE, |field| {
            coordinator(field, node, "status").out.contains("two built-in stores")
        });
        assert!(
            field.gluster(node, "volume set v user.mark 1").err.contains("two built-in stores")
        );
    }
    field.node(2).end("TERM");
    // Two looks later: a member that does not answer has not given its store up.
    std::thread::sleep(std::time::Duration::from_secs(11));
    assert!(field.gluster(1, "volume set v user.mark 1").err.contains("two built-in stores"));
    field.node(2).sh("mv /var/lib/glusterd/coordination/local /run/given-up");
    field.each(&[2, 3], |node| field.start(node));
    field.until("all make changes", SETTLE, |field| {
        field.gluster(1, "peer probe node2");
        coordinator(field, 2, "keep service --yes");
        NODES.iter().all(|node| field.gluster(*node, "volume set v user.mark 2").exit == 0)
    });
    field.agree(&NODES).unwrap_or_else(|why| panic!("{why}\n{}", field.logs()));
    assert_eq!(bricks(), ran);
}

/// No volfile can be made of a volume that has both of a pair.
#[test]
fn a_restore_brings_no_options_together_that_exclude_each_other() {
    let node = Sandbox::started(Kind::Ours);
    node.must("volume create v node1:/srv/b/v force");
    node.must("volume set v features.read-only on performance.read-after-open no");
    assert_eq!(node.sh("glusterd coordinator dump local: /run/before.json").exit, 0);
    node.must("volume reset v");
    node.must("volume set v features.worm on server.root-squash on");
    node.end("TERM");
    let restored = node.sh("glusterd coordinator restore --replace /run/before.json local:");
    assert_eq!(restored.exit, 0, "{restored:?}");
    node.start();
    node.must("volume set v performance.cache-size 64MB");
    let info = node.must("volume info v");
    assert!(!info.contains("read-only") && !info.contains("read-after-open"), "{info}");
}
