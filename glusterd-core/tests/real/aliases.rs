//! Bricks whose paths lead through a link that the pool's records do not know of, as those that stock's daemon has made.

use super::field::{Backend, Field, Plan, SETTLE};
use super::former_bricks::{must, refused};
use super::writer::Writer;

const NODES: [usize; 3] = [1, 2, 3];

/// The started volumes `v` and `w` below `/srv/b/link`, which has become a link since they were created. `v` is mounted.
fn behind_a_link(multiplex: &str) -> Field {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, &format!("volume set all cluster.brick-multiplex {multiplex}"));
    field.each(&NODES, |node| must(field.node(node), "mkdir /srv/b/link"));
    for name in ["v", "w"] {
        let bricks = format!("node{{1,2,3}}:/srv/b/link/{name}");
        field.must(1, &format!("volume create {name} replica 3 {bricks} force"));
    }
    field.each(&NODES, |node| {
        must(field.node(node), "cd /srv/b && mv link disk && ln -s disk link")
    });
    field.must(1, "volume start v");
    field.must(1, "volume start w");
    field.mount("v");
    field
}

#[test]
fn a_shared_process_is_found_again() {
    let field = behind_a_link("on");
    let writer = Writer::begin(&field.client);
    let processes = || field.node(2).sh("pgrep -x glusterfsd").out;
    let before = processes();
    assert_eq!(before.lines().count(), 1);
    field.kill(2);
    field.start(2);
    field.until("its bricks are online", SETTLE, |field| {
        let status =
            |name| field.gluster(2, &format!("volume status {name} node2:/srv/b/link/{name}"));
        ["v", "w"].iter().all(|name| status(name).out.contains(" Y "))
    });
    assert_eq!(processes(), before);
    writer.end(&field.client);
}

/// With force the running bricks would get the new volume's mark, and not start again.
#[test]
fn no_volume_is_created_on_a_brick_under_another_path() {
    let field = behind_a_link("off");
    let bind = "mkdir /srv/b/bound && mount --bind /srv/b/disk /srv/b/bound";
    field.each(&NODES, |node| must(field.node(node), bind));
    for path in ["link/v", "disk/v", "disk", "disk/v/in", "bound/v", "bound/v/in"] {
        let create = format!("volume create x replica 3 node{{1,2,3}}:/srv/b/{path} force");
        refused(&field, &create, "That is node1:/srv/b/link/v of volume v");
    }
    must(field.node(1), "test ! -e /srv/b/disk/v/in");
    field.must(1, "volume create x replica 3 node{1,2,3}:/srv/b/bound/x force");
}
