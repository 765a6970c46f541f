//! Options that fit a volume when they are set, and no longer after a change of its bricks or of another option.

use super::field::{Backend, Field, Plan};
use super::former_bricks::{in_new_mount, refused, with_mounted};
use super::sandbox::is_release_11;

#[test]
fn copies_do_not_become_fewer_than_their_fixed_quorum() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/v force");
    field.must(1, "volume set v cluster.quorum-type fixed cluster.quorum-count 3");
    field.must(1, "volume start v");
    let remove = "volume remove-brick v replica 2 node3:/srv/b/v force";
    let done = field.gluster(1, remove);
    in_new_mount(&field, "echo x > f");
    let too_few = "cluster.quorum-count is more than the 2 copies";
    assert!(done.err.contains(too_few), "{done:?}");
    field.must(1, "volume set v cluster.quorum-type auto");
    field.must(1, remove);
    refused(&field, "volume set v cluster.quorum-type fixed", too_few);
    field.must(1, "volume remove-brick v replica 1 node2:/srv/b/v force");
    field.must(1, "volume set v cluster.quorum-type fixed");
    let add = "volume add-brick v replica 2 node2:/srv/b/new force";
    refused(&field, add, too_few);
    field.must(1, "volume reset v cluster.quorum-count");
    field.must(1, add);
    in_new_mount(&field, "echo x > g");
}

#[test]
fn nufa_and_switch_hide_no_files_and_put_none_on_bricks_that_leave() {
    let field = with_mounted("volume create v node{1,2,3}:/srv/b/v force");
    field.must(1, "volume set v cluster.extra-hash-regex '(.+)[.]tmp$'");
    in_new_mount(&field, "mkdir d && for n in $(seq 20); do echo $n > d/f$n.tmp; done");
    for key in ["cluster.nufa", "cluster.switch"] {
        let done = field.gluster(1, &format!("volume set v {key} on"));
        in_new_mount(&field, "for n in $(seq 20); do cat d/f$n.tmp || exit; done");
        assert!(done.err.contains(&format!("With {key} clients ignore")), "{done:?}");
    }
    in_new_mount(&field, "rm -r d");
    field.must(1, "volume remove-brick v node3:/srv/b/v start");
    refused(&field, "volume set v cluster.nufa on", "First commit or stop");
    field.must(1, "volume remove-brick v node3:/srv/b/v stop");
    field.must(1, "volume set v cluster.nufa on");
}

#[test]
fn mounts_start_when_the_brick_that_nufa_prefers_is_gone() {
    let field = with_mounted("volume create v node{1,2,3}:/srv/b/v force");
    field.must(1, "volume set v cluster.nufa on");
    field.must(1, "volume set v cluster.local-volume-name v-client-2");
    field.must(1, "volume remove-brick v node3:/srv/b/v force");
    in_new_mount(&field, "echo x > f");
}

#[test]
fn no_volume_gets_bricks_with_which_it_cannot_be_mounted() {
    let field = with_mounted("volume create v node1:/srv/b/v force");
    for option in ["readdir-ahead on", "parallel-readdir on", "rda-cache-limit 0"] {
        field.must(1, &format!("volume set v performance.{option}"));
    }
    let add = "volume add-brick v node2:/srv/b/v force";
    refused(&field, add, "performance.rda-cache-limit");
    field.must(1, "volume reset v performance.rda-cache-limit");
    field.must(1, add);
    let create = |count| {
        format!(
            "volume create wide disperse {count} redundancy 2 node1:/srv/b/w{{1..{count}}} force"
        )
    };
    // The CLI of GlusterFS 11 refuses it by itself.
    let too_many =
        if is_release_11() { "less than or equal to 16" } else { "16 data bricks at most" };
    refused(&field, &create(19), too_many);
    field.must(1, &create(18));
    refused(
        &field,
        "volume create many replica 17 node1:/srv/b/m{1..17} force",
        "16 bricks at most",
    );
}
