//! Mounts that reach the bricks through `gfproxyd`.

use super::field::{Backend, Field, Plan, SETTLE};
use super::former_bricks::must;

/// Three copies with proxies. The client has an ordinary mount at `/mnt/m`, and a thin one through node1 at `/run/thin`.
fn with_thin_mount(options: &str) -> Field {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/v force");
    field.must(1, &format!("volume set v config.gfproxyd on {options}"));
    field.must(1, "volume start v");
    field.mount("v");
    must(
        &field.client,
        "mkdir /run/thin && glusterfs --thin-client -s node1 --volfile-id v /run/thin",
    );
    field.until("it reads", SETTLE, |field| field.client.sh("stat /run/thin/probe").exit == 0);
    field
}

/// With stock's volfiles the mount and the proxy both count what is written, and files have a wrong size.
#[test]
fn sharded_files_have_their_size_and_contents() {
    let field = with_thin_mount("features.shard on features.shard-block-size 4MB");
    must(&field.client, "echo a > /run/thin/small && sync /run/thin/small");
    assert_eq!(field.client.sh("stat -c %s /mnt/m/small").out, "2\n");
    must(
        &field.client,
        "head -c 9000000 /dev/urandom > /run/large && cp /run/large /run/thin/one && cp /run/large /mnt/m/other && \
         sync /run/thin/one /mnt/m/other && cmp /run/large /mnt/m/one && cmp /run/large /run/thin/other",
    );
    assert_eq!(field.node(1).sh("ls /srv/b/v/.shard | wc -l").out, "4\n");
}

/// Each node's proxy is a mount that gets its volfile by loopback.
#[test]
fn a_refusal_names_only_the_node_whose_proxy_has_lost_its_daemon() {
    let field = with_thin_mount("");
    // A proxy that has started before another node's brick tries again after three seconds.
    let reached = "grep -q 'v-client-0: Connected' /var/log/glusterfs/gfproxy/v/gfproxyd.log";
    field.until("all proxies have the first brick", SETTLE, |field| {
        field.all().all(|node| field.node(node).sh(reached).exit == 0)
    });
    field.node(3).end("TERM");
    field.until("it is away", SETTLE, |field| field.connected(1) == 1);
    let told = field.gluster(1, "volume add-brick v node{1,2}:/srv/b/w node1:/srv/b/x force").err;
    let third = field.node(3).sh("getent hosts node3").out;
    let third = third.split_whitespace().next().unwrap();
    assert!(told.contains(&format!("Mounts of v on {third} seem")), "{told}");
}
