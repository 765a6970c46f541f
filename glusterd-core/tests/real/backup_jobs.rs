//! `glusterd coordinator dump` as a nightly job runs it: always with the same words, and nobody reads what it says.

use super::field::{Backend, Field, Plan, SETTLE};
use super::former_bricks::must;
use super::sandbox::{Kind, Sandbox};
use super::service::ETCD;
use super::writer::Writer;

const BACKUP: &str = "/srv/pool.json";

fn refused(node: &Sandbox, line: &str, why: &str) {
    let done = node.sh(&format!("glusterd coordinator {line}"));
    assert!(done.exit != 0 && done.err.contains(why), "{line}: {done:?}");
}

/// The third node has saved the pool, and has lost its files since. The pool's mount writes on.
fn with_a_node_installed_anew() -> (Field, Writer) {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/v force");
    field.must(1, "volume start v");
    field.mount("v");
    let (writer, node) = (Writer::begin(&field.client), field.node(3));
    must(node, &format!("glusterd coordinator dump local: {BACKUP}"));
    node.end("TERM");
    must(node, "rm -r /var/lib/glusterd/*");
    field.start(3);
    let saves = "glusterd coordinator dump local: /srv/empty.json";
    node.until("it has a pool of its own", SETTLE, |it| it.sh(saves).exit == 0);
    (field, writer)
}

#[test]
fn a_node_that_has_lost_its_pool_leaves_the_backup_of_it() {
    let (field, writer) = with_a_node_installed_anew();
    let (node, job) = (field.node(3), format!("dump local: {BACKUP}"));
    let saved = node.read(BACKUP);
    refused(node, &job, "it is the backup of the pool");
    assert_eq!(node.read(BACKUP), saved);
    must(node, &format!("glusterd coordinator {job} --force"));
    assert_ne!(node.read(BACKUP), saved);
    writer.end(&field.client);
}

#[test]
fn an_empty_backup_takes_no_member_out_of_its_pool() {
    let (field, writer) = with_a_node_installed_anew();
    std::fs::write(field.node(1).path(BACKUP), field.node(3).read("/srv/empty.json")).unwrap();
    field.all().for_each(|node| field.node(node).end("TERM"));
    refused(field.node(1), &format!("restore --replace {BACKUP} local:"), "neither peers nor");
    field.each(&[1, 2], |node| field.start(node));
    field.until("a change", SETTLE, |field| field.gluster(1, "volume set v user.a b").exit == 0);
    writer.end(&field.client);
}

#[test]
fn a_service_that_was_set_back_does_not_replace_the_later_backup() {
    let field = Field::pool(Plan::of(Backend::Etcd, 1), 1);
    let (node, url) = (field.node(1), ETCD.url_at(&field.service_address()));
    let job = format!("dump {url} {BACKUP}");
    field.with_service_stopped("cp -a /run/etcd /run/earlier");
    let create = "volume create v node1:/srv/b/v force";
    field.until(create, SETTLE, |field| field.gluster(1, create).exit == 0);
    must(node, &format!("glusterd coordinator {job}"));
    let saved = node.read(BACKUP);
    field.with_service_stopped("rm -r /run/etcd && mv /run/earlier /run/etcd");
    node.until("it is held", SETTLE, |it| {
        it.sh("glusterd coordinator status").out.contains("was set back")
    });
    refused(node, &job, "does not follow the service");
    assert_eq!(node.read(BACKUP), saved);
}

/// All nodes run the job, with one file between them.
#[test]
fn a_node_that_is_behind_does_not_replace_the_later_backup() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/v force");
    field.agree(&[1, 2, 3]).unwrap();
    let (node, job) = (field.node(3), format!("dump local: {BACKUP}"));
    node.end("TERM");
    field.until("a change", SETTLE, |field| field.gluster(1, "volume set v user.a b").exit == 0);
    refused(node, &job, "not in use here and is on node1, node2");
    must(field.node(1), &format!("glusterd coordinator {job}"));
    let saved = field.node(1).read(BACKUP);
    std::fs::write(node.path(BACKUP), &saved).unwrap();
    field.each(&[1, 2], |node| field.node(node).end("TERM"));
    refused(node, &job, "a later state of the volume v");
    assert_eq!(node.read(BACKUP), saved);
    must(node, &format!("glusterd coordinator {job} --force"));
}

#[test]
fn no_link_or_pipe_is_replaced_by_a_backup() {
    let node = Sandbox::started(Kind::Ours);
    node.must("volume create v node1:/srv/b/v force");
    must(&node, "ln -s /run/elsewhere /srv/link && mkfifo /srv/pipe");
    for name in ["link", "pipe"] {
        refused(&node, &format!("dump local: /srv/{name}"), "no regular file");
    }
    must(&node, "test -L /srv/link && test -p /srv/pipe");
    must(&node, "glusterd coordinator dump local: /dev/stdout | grep -F .volume.v");
    must(
        &node,
        "cd /srv && glusterd coordinator dump local: here && test $(stat -c %a here) = 600",
    );
}

/// The former build restored it. The next change then had version 0, and so looked like an earlier state.
#[test]
fn no_backup_is_restored_whose_version_would_overflow() {
    let node = Sandbox::started(Kind::Ours);
    node.must("volume create v node1:/srv/b/v force");
    must(&node, &format!("glusterd coordinator dump local: {BACKUP}"));
    node.end("TERM");
    must(&node, &format!(r#"sed -Ei '/password/s/(\\"version\\":)[0-9]+/\14294967295/' {BACKUP}"#));
    refused(
        &node,
        &format!("restore {BACKUP} local: --replace --force"),
        "4294967295 as its version",
    );
}
