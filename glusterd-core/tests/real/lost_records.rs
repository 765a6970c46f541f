//! A coordination service that has lost the pool's records, all or some: nothing is lost with them that a node knows.

use super::field::{Backend, Field, Plan, SETTLE};
use super::former_bricks::must;
use super::forming::bricks;
use super::service::ETCD;
use super::writer::Writer;

const NODES: [usize; 3] = [1, 2, 3];

fn restart(field: &Field, nodes: &[usize]) {
    field.each(nodes, |node| field.node(node).end("TERM"));
    field.each(nodes, |node| field.start(node));
}

fn keep_files(field: &Field, node: usize) {
    let keep = "glusterd coordinator keep files --yes --force";
    field.node(node).until("it is decided", SETTLE, |it| {
        it.sh("glusterd coordinator keep 2>&1").out.contains("keep files") && it.sh(keep).exit == 0
    });
}

/// Repeats the command until it is taken.
pub fn change(field: &Field, node: usize, line: &str) {
    field.until(line, SETTLE, |field| field.gluster(node, line).exit == 0);
}

/// The node that begins anew was away for the last changes, and makes as many before the others are back.
#[test]
fn changes_after_a_new_beginning_hide_none_that_it_has_missed() {
    let field = Field::pool(Plan::of(Backend::Etcd, 3), 3);
    field.must(1, "volume create v node1:/srv/b/v force");
    field.must(1, "volume start v");
    field.agree(&NODES).unwrap();
    field.node(3).end("TERM");
    change(&field, 1, "volume add-brick v node2:/srv/b/v force");
    field.must(1, "volume set all cluster.server-quorum-ratio 60%");
    field.until("the second has both", SETTLE, |field| {
        field.node(2).read("/var/lib/glusterd/options").contains("60%")
    });
    // With the third node among its servers the mount would go there after six seconds, and lose a brick (docs/review.md).
    field.must_mount("mount -t glusterfs node1:/v /mnt/m");
    let (writer, ran) = (Writer::begin(&field.client), bricks(&field));
    field.each(&[1, 2], |node| field.node(node).end("TERM"));
    field.with_service_stopped("rm -r /run/etcd");
    field.start(3);
    keep_files(&field, 3);
    for line in ["v user.a 1", "v user.a 2", "all cluster.server-quorum-ratio 70%"] {
        change(&field, 3, &format!("volume set {line}"));
    }
    field.each(&[1, 2], |node| field.start(node));
    field.node(1).until("it asks about both", SETTLE, |it| {
        let asked = it.sh("glusterd coordinator keep 2>&1").out;
        asked.contains("volume v") && asked.contains("60%")
    });
    assert_eq!(bricks(&field), ran);
    keep_files(&field, 1);
    field.agree(&NODES).unwrap_or_else(|why| panic!("{why}\n{}", field.logs()));
    assert!(field.must(3, "volume info v").contains("node2:/srv/b/v"));
    assert_eq!(bricks(&field), ran);
    writer.end(&field.client);
}

/// Somebody deletes keys of a running pool: the record of one member, and then all of the configuration.
#[test]
fn records_that_are_deleted_by_hand_take_no_member_out() {
    let field = Field::pool(Plan::of(Backend::Etcd, 3), 3);
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/v force");
    field.must(1, "volume set v cluster.server-quorum-type server");
    field.must(1, "volume start v");
    field.mount("v");
    field.agree(&NODES).unwrap();
    let (writer, ran) = (Writer::begin(&field.client), bricks(&field));
    let server = ETCD.url_at(&field.service_address()).replace("etcd://", "http://");
    let etcdctl = format!("ETCDCTL_API=3 etcdctl --command-timeout 60s --endpoints {server}");
    let one_member =
        format!("$({etcdctl} get --prefix --keys-only /-/config/ | grep -m1 -F .peer.)");
    for (keys, is_asked) in [(one_member.as_str(), false), ("--prefix /-/config/", true)] {
        must(field.node(1), &format!("test $({etcdctl} del {keys}) != 0"));
        for node in NODES {
            field.node(node).until("it says so", SETTLE, |it| {
                it.sh("glusterd coordinator status").out.contains("and not by a glusterd")
            });
            must(field.node(node), "test $(ls /var/lib/glusterd/peers | wc -l) = 2");
        }
        restart(&field, &[1]);
        if is_asked {
            keep_files(&field, 1);
        }
        restart(&field, &[2]);
        restart(&field, &[3]);
        field.until("all are members", SETTLE, |field| {
            NODES.into_iter().all(|node| field.connected(node) == 2)
        });
        change(&field, 2, &format!("volume set v user.asked {is_asked}"));
        field.agree(&NODES).unwrap_or_else(|why| panic!("{why}\n{}", field.logs()));
        assert_eq!(bricks(&field), ran);
    }
    writer.end(&field.client);
}

/// The third node is away from before `missed` until `lose` has run on the service's machine, and decides first.
fn with_a_stale_decision(after_backup: fn(&Field), missed: &str, lose: &str) -> Field {
    let field = Field::pool(Plan::of(Backend::Etcd, 3), 3);
    field.must(1, "volume create v node1:/srv/b/v force");
    field.must(1, "volume start v");
    field.with_service_stopped("cp -a /run/etcd /run/backup");
    after_backup(&field);
    change(&field, 1, "volume quota v enable");
    field.agree(&NODES).unwrap();
    field.node(3).end("TERM");
    change(&field, 1, missed);
    field.each(&[1, 2], |node| field.node(node).end("TERM"));
    field.with_service_stopped(lose);
    field.start(3);
    keep_files(&field, 3);
    (1..=3).for_each(|value| change(&field, 3, &format!("volume set v user.a {value}")));
    field.start(1);
    field
}

fn asks(field: &Field, why: &str) {
    field
        .node(1)
        .until(why, SETTLE, |it| it.sh("glusterd coordinator keep 2>&1").out.contains(why));
}

#[test]
fn a_stale_decision_on_a_service_that_was_set_back_ends_no_brick() {
    check_set_back(|_| {});
}

#[test]
fn a_stale_decision_on_a_former_generation_ends_no_brick() {
    check_set_back(|field| {
        let url = ETCD.url_at(&field.service_address());
        field.each(&NODES, |node| field.node(node).end("TERM"));
        let restore = format!(
            "glusterd coordinator dump {url} /run/d && glusterd coordinator restore --replace /run/d {url}"
        );
        must(field.node(1), &restore);
        field.each(&NODES, |node| field.start(node));
    });
}

fn check_set_back(after_backup: fn(&Field)) {
    let back = "rm -r /run/etcd && mv /run/backup /run/etcd";
    let field =
        with_a_stale_decision(after_backup, "volume add-brick v node1:/srv/b/w force", back);
    asks(&field, "had missed changes");
    assert_eq!(field.node(1).sh("pgrep -c glusterfsd").out, "2\n");
    keep_files(&field, 1);
    field.until("it counts", SETTLE, |it| it.must(3, "volume info v").contains("/srv/b/w"));
}

#[test]
fn a_limit_of_quota_that_a_new_beginning_has_missed_is_asked_about() {
    let field =
        with_a_stale_decision(|_| {}, "volume quota v limit-usage / 1GB", "rm -r /run/etcd");
    asks(&field, "has begun anew with the files of a node that had missed changes");
    keep_files(&field, 1);
    field.until("it counts", SETTLE, |it| {
        it.gluster(3, "volume quota v list").out.contains("1.0GB")
    });
}
