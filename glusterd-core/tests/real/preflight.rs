//! `glusterd check` names what stands in the way, on this node and on the others, and each remedy makes its line go.

use super::field::{Backend, Field, Plan, SETTLE};
use super::findings::WITH_OWN_CLOCK;
use super::sandbox::STOCK;

fn must(field: &Field, node: usize, script: &str) {
    let done = field.node(node).sh(script);
    assert_eq!(done.exit, 0, "node{node}: {script}: {done:?}");
}

/// Node 1 has as many findings as `parts`, and each holds its part. Returns the notes.
#[track_caller]
fn finds(field: &Field, parts: &[&str]) -> String {
    let done = field.node(1).sh("glusterd check --json");
    let told: serde_json::Value = serde_json::from_str(&done.out).unwrap();
    let findings = told["findings"].as_array().unwrap_or_else(|| panic!("{done:?}"));
    let has = |part: &&str| findings.iter().any(|text| text.as_str().unwrap().contains(*part));
    assert!(findings.len() == parts.len() && parts.iter().all(has), "{parts:?}: {}", done.out);
    assert_eq!(done.exit, i32::from(!parts.is_empty()));
    told["notes"].to_string()
}

#[test]
fn a_pool_of_stocks_is_checked_before_the_first_start() {
    let field = Field::new(Plan::of(Backend::Local, 3));
    field.each(&[1, 2, 3], |node| must(&field, node, STOCK));
    field.form_pool(3);
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/v");
    let notes = finds(&field, &[]);
    assert!(notes.contains("Clock and disk of") && notes.contains("secure-access"), "{notes}");

    field.must(1, "volume set v cluster.server-quorum-type server");
    finds(&field, &["cluster.server-quorum-type is server for v"]);
    field.must(1, "volume reset v cluster.server-quorum-type");

    field.node(1).end("TERM");
    field.close_port_from(1, 24007);
    finds(&field, &["node2: no glusterd answers at port 24007", "node3: no glusterd answers"]);
    field.heal();

    // The file is mounted over /etc/hosts, so it is written in place.
    must(&field, 1, "cp /run/hosts /run/all; grep -v node3 /run/all > /run/hosts");
    finds(&field, &["node3: the name has no address"]);
    must(&field, 1, "cat /run/all > /run/hosts");

    let info = "/var/lib/glusterd/glusterd.info";
    let (later, finding) = match crate::sandbox::is_release_11() {
        true => (120_000, "operating-version=120000: not supported"),
        false => (110_000, "this node: its GlusterFS knows op-version 100000 at most"),
    };
    must(&field, 1, &format!("sed -i.was 's/version=.*/version={later}/' {info}"));
    finds(&field, &[finding]);
    must(&field, 1, &format!("mv {info}.was {info}"));
    finds(&field, &[]);
}

#[test]
fn clocks_disks_and_stores_of_a_running_pool_are_checked() {
    let field = Field::new(Plan::of(Backend::Local, 3));
    field.each(&[1, 3], |node| field.start(node));
    must(&field, 2, WITH_OWN_CLOCK);
    field.form_pool(3);
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/v");
    assert!(!finds(&field, &[]).contains("Clock and disk"));

    must(&field, 2, "echo +30 > /run/off");
    must(&field, 3, "mount -o remount,size=100M /var/lib/glusterd");
    finds(&field, &["node2: its clock is", "node3: the disk under its working directory"]);
    must(&field, 2, "echo +0 > /run/off");
    must(&field, 3, "mount -o remount,size=1G /var/lib/glusterd");
    finds(&field, &[]);

    let misspelt = "sed -i '/^end-volume/i option base_port 50000' /etc/glusterfs/glusterd.vol";
    must(&field, 1, misspelt);
    let told = field.node(1).sh("glusterd check");
    assert!(
        told.exit == 0 && told.out.contains("no effect on this daemon: base_port."),
        "{told:?}"
    );

    let settings = "/etc/glusterfs/glusterd.toml";
    must(&field, 1, &format!("sed -i.was 's|local:|gfapi://node1|' {settings}"));
    let told = field.node(1).sh("glusterd check");
    assert!(told.exit == 1 && told.err.contains("has used local: last"), "{told:?}");
    assert!(told.err.contains("holds a built-in store that is not in use"), "{told:?}");
    must(&field, 1, &format!("mv {settings}.was {settings}"));
    finds(&field, &[]);
}

/// The third node keeps its session and answers at its port, while it cannot reach etcd.
#[test]
fn the_status_names_members_their_lag_and_the_pool() {
    let field = Field::pool(Plan { session_ttl_s: 120, ..Plan::of(Backend::Etcd, 3) }, 3);
    let status = || field.node(1).sh("glusterd coordinator status").out;
    field.must(1, "volume create v node1:/srv/b/v");
    field.until("all are up to date", SETTLE, |_| status().matches(", up to date").count() == 3);
    assert_eq!(status().matches(", this node's").count(), 1, "{}", status());
    field.close_port_from(3, 2379);
    // Until it gives its connection up, what etcd sends still arrives.
    field.until("the third has noticed", SETTLE, |field| {
        field.node(3).sh("glusterd coordinator status").out.contains("Changes: refused")
    });
    let mut change = field.node(1).spawn("gluster --mode=script volume set v user.mark 1");
    field.until("the third lags", SETTLE, |_| {
        status().lines().any(|line| line.contains("node3") && line.ends_with("revisions behind"))
    });
    field.heal();
    change.wait().unwrap();
    field.until("it has caught up", SETTLE, |_| status().matches(", up to date").count() == 3);
    field.node(2).end("TERM");
    field.until("the second is missing", SETTLE, |_| status().contains("node2, disconnected"));
}
