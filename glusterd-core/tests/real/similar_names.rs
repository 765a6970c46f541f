//! Names of which one is a part of the other, or that come out the same when they are joined.

use super::field::{Backend, Field, Plan, SETTLE};
use super::former_bricks::{must, refused};
use super::replication::{GANESHA, two_sites};

#[test]
fn no_two_sessions_share_a_folder_or_a_pid_file() {
    let field = two_sites();
    // Other names of the second site.
    field.edit_hosts(1, "s/node2/node2 eu-node2/");
    for (node, volume) in [(1, "gv-eu"), (1, "gv_node2"), (2, "node2_sv")] {
        field.must(node, &format!("volume create {volume} node{node}:/srv/b/{volume}"));
        field.must(node, &format!("volume start {volume}"));
    }
    let create = |session| format!("volume geo-replication {session} create no-verify force");
    field.must(1, &create("gv eu-node2::sv"));
    refused(&field, &create("gv-eu node2::sv"), "gsyncd-gv-eu-node2-sv.pid already");
    field.must(1, &create("gv node2::node2_sv"));
    refused(&field, &create("gv_node2 node2::sv"), "gv_node2_node2_sv already");
    field.must(1, &create("gv node2::node2_sv"));
    field.must(1, &create("gv_node2 eu-node2::sv"));
}

/// With GlusterFS's scripts for exports. `dbus-send` notes what it is told, and lists the later export first.
const EXPORTS: &str = r#"set -e
cp /run/ganesha/{create-export-ganesha,dbus-send}.sh /run/scripts
(cd /run/gluster/shared_storage/nfs-ganesha; touch ganesha.conf; sed -i s/,node2// ganesha-ha.conf)
cat > /run/scripts/dbus-send <<'END'
#!/bin/sh
echo "$*" >> /run/dbus
case "$*" in *ShowExports) printf 'uint16 4\nstring "/data-1"\nuint16 2\nstring "/data"\n';; esac
END
chmod 755 /run/scripts/dbus-send; mount --bind /run/scripts/dbus-send /usr/bin/dbus-send"#;

#[test]
fn nfs_exports_of_similar_names_begin_and_end_each_by_itself() {
    let field = Field::pool(Plan::of(Backend::Local, 1), 1);
    let node = field.node(1);
    for script in ["cp -a /usr/lib/$(uname -m)-linux-gnu/ganesha /run", GANESHA, EXPORTS] {
        must(node, script);
    }
    field.must(1, "nfs-ganesha enable");
    for volume in ["data", "bigdata", "data-1"] {
        field.must(1, &format!("volume create {volume} node1:/srv/b/{volume} force"));
        field.must(1, &format!("volume start {volume}"));
        field.must(1, &format!("volume set {volume} ganesha.enable on"));
    }
    field.must(1, "volume stop data");
    must(node, "rm /run/dbus");
    field.must(1, "volume start data");
    field.until("it is exported again", SETTLE, |_| {
        node.sh("grep 'AddExport.*/export.data.conf' /run/dbus").exit == 0
    });
    field.must(1, "volume set data ganesha.enable off");
    let left = "cd /run/gluster/shared_storage/nfs-ganesha; grep -o 'export[.].*conf' ganesha.conf; ls exports";
    let kept = "export.bigdata.conf\nexport.data-1.conf\n";
    let removed = node.sh("grep -o 'RemoveExport.*' /run/dbus").out;
    assert_eq!([node.sh(left).out, removed], [kept.repeat(2), "RemoveExport uint16:2\n".into()]);
    refused(&field, "volume set data ganesha.enable on", "Export data before bigdata");
}
