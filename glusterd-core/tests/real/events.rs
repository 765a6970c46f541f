//! What operators hear: events at the port of `gluster-eventsapi`'s daemon, and lines in the log.

use super::field::{Backend, Field, Plan, SETTLE};
use super::sandbox::{Kind, Sandbox};

/// Writes down every datagram, a line each.
const LISTENER: &str = r#"
import select, socket
sockets = []
for family, address in ((socket.AF_INET, "127.0.0.1"), (socket.AF_INET6, "::1")):
    listener = socket.socket(family, socket.SOCK_DGRAM)
    listener.bind((address, 55555))
    sockets.append(listener)
with open("/run/events", "w", buffering=1) as heard:
    while True:
        for listener in select.select(sockets, [], [])[0]:
            heard.write(listener.recv(65536).decode() + "\n")
"#;

/// Those that the daemon itself sends; others are from the CLI, bricks and mounts.
const OF_THE_DAEMON: std::ops::RangeInclusive<u32> = 63..=88;

fn listen(machine: &Sandbox) {
    std::fs::write(machine.path("/run/listener.py"), LISTENER).unwrap();
    machine.spawn("setsid python3 /run/listener.py > /run/listener.log 2>&1 &").wait().unwrap();
    machine.until("a listener", SETTLE, |machine| machine.path("/run/events").exists());
}

/// Number and text of each event so far, in order.
fn heard(machine: &Sandbox) -> Vec<String> {
    let text = machine.read("/run/events");
    let events = text.lines().filter_map(|line| line.split_once(' ')).map(|(_, event)| event);
    let of_daemon = |event: &&str| {
        let number = event.split(' ').next().and_then(|number| number.parse().ok());
        number.is_some_and(|number| OF_THE_DAEMON.contains(&number))
    };
    events.filter(of_daemon).map(str::to_owned).collect()
}

/// Stock's daemon and ours say the same of bricks and services.
#[test]
fn operators_hear_of_bricks_and_services_as_from_stock() {
    for kind in [Kind::Stock, Kind::Ours] {
        let machine = Sandbox::new(kind);
        listen(&machine);
        machine.start();
        let (one, other) =
            ("peer=node1;volume=v;brick=/srv/b/1", "peer=node1;volume=v;brick=/srv/b/2");
        let hears = |what: &str, event: String, times: usize| {
            machine.until(&format!("{kind:?}, {what}: {event}"), SETTLE, |machine| {
                heard(machine).iter().filter(|one| **one == event).count() >= times
            });
        };
        machine.must("volume create v replica 2 node1:/srv/b/1 node1:/srv/b/2 force");
        machine.must("volume start v");
        hears("start", format!("77 {one}"), 1);
        hears("start", format!("77 {other}"), 1);
        hears("start", "65 svc_name=glustershd".to_owned(), 1);
        machine.sh("kill -9 $(pgrep -f 'glusterfsd.*brick-name /srv/b/1')");
        hears("a brick is killed", format!("76 {one}"), 1);
        machine.sh("kill -9 $(pgrep -f 'process-name glustershd')");
        hears("a service is killed", "66 svc_name=glustershd".to_owned(), 1);
        machine.must("volume start v force");
        hears("a forced start", format!("77 {one}"), 2);
        hears("a forced start", "65 svc_name=glustershd".to_owned(), 2);
        machine.must("volume stop v");
        let bricks_gone = heard(&machine).iter().filter(|event| event.starts_with("76 ")).count();
        assert_eq!(bricks_gone, 1, "{kind:?}: a stop is no failure: {:?}", heard(&machine));
        println!("{kind:?}: {:#?}", heard(&machine));
    }
}

#[test]
fn operators_hear_of_a_service_whose_volfile_cannot_be_written() {
    let machine = Sandbox::new(Kind::Ours);
    listen(&machine);
    machine.start();
    machine.must("volume create v node1:/srv/b/1 force");
    machine.must("volume start v");
    let folder = "/var/lib/glusterd/quotad";
    assert_eq!(
        machine.sh(&format!("mkdir -p {folder}; mount -t tmpfs -o ro none {folder}")).exit,
        0
    );
    machine.gluster("volume quota v enable");
    machine.until("the event", SETTLE, |machine| {
        heard(machine).iter().any(|event| event == "64 svc_name=quotad")
    });
}

/// Whoever goes and comes is named, in an event and in a line of the log, once.
#[test]
fn operators_hear_of_members_that_come_and_go() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    let node1 = field.node(1);
    listen(node1);
    let pool = field.must(1, "pool list");
    let uuid = |name: &str| {
        let row = pool.lines().find(|row| row.contains(name)).unwrap();
        row.split_whitespace().next().unwrap().to_owned()
    };
    field.must(1, "volume create v node1:/srv/b/v force");
    field.must(1, "volume set v cluster.server-quorum-type server");
    field.must(1, "volume start v");
    let log = || node1.read("/var/log/glusterfs/glusterd.log");
    let before = log().lines().count();
    let told = |field: &Field, want: &[String]| {
        field.until(&format!("{want:?}"), SETTLE, |_| {
            let events = heard(node1);
            want.iter().all(|event| events.contains(event))
        });
    };
    let gone = |name: &str| format!("71 peer={name};uuid={};state=Peer in Cluster", uuid(name));
    let back = |name: &str| format!("70 host={name};uuid={}", uuid(name));
    field.node(2).end("TERM");
    told(&field, &[gone("node2")]);
    field.cut_power(3);
    told(&field, &[gone("node3"), "80 volume=v".to_owned()]);
    field.start(2);
    field.start(3);
    told(&field, &[back("node2"), back("node3"), "81 volume=v".to_owned()]);
    field.until("all connected", SETTLE, |field| field.connected(1) == 2);
    let log: Vec<String> = log().lines().skip(before).map(str::to_owned).collect();
    println!("{}\n{:#?}", log.join("\n"), heard(node1));
    for name in ["node2", "node3"] {
        let gone = format!(
            "Peer <{name}> (<{}>), in state <Peer in Cluster>, has disconnected",
            uuid(name)
        );
        assert_eq!(log.iter().filter(|line| line.contains(&gone)).count(), 1, "{log:#?}");
        let back = format!("Peer <{name}> (<{}>) is connected", uuid(name));
        assert_eq!(log.iter().filter(|line| line.contains(&back)).count(), 1, "{log:#?}");
    }
}

/// What goes well reads well: no warning and no raw list while a pool forms and its daemons stop.
#[test]
fn a_pool_that_forms_and_stops_logs_no_fault() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/v force");
    field.must(1, "volume start v");
    field.node(3).end("TERM");
    field.start(3);
    field.until("all connected", SETTLE, |field| field.connected(1) == 2);
    // A self-heal daemon that is just starting gets no volfile from a daemon that stops, and that is rightly a warning.
    field.until("the third has replaced its self-heal daemon", SETTLE, |field| {
        let status = field.gluster(3, "volume status v shd").out;
        status.lines().any(|line| line.contains("Daemon on localhost") && line.contains(" Y "))
    });
    for node in [3, 2, 1] {
        field.node(node).end("TERM");
    }
    let mut faults = String::new();
    for node in field.all() {
        let log = field.node(node).read("/var/log/glusterfs/glusterd.log");
        println!("--- node{node}\n{log}");
        // Only the third has started as a member of a pool.
        assert_eq!(log.matches("(secure-access)").count(), usize::from(node == 3));
        // The last two are about the machine and the network of the test.
        let expected = [
            "received signum (15)",
            "has disconnected from glusterd",
            "ulimit -n",
            "(secure-access)",
        ];
        let is_fault = |line: &&str| {
            let level = line.split("] ").nth(1).and_then(|rest| rest.chars().next());
            level != Some('I') && !expected.iter().any(|text| line.contains(text))
        };
        faults.extend(log.lines().filter(is_fault).map(|line| format!("node{node} {line}\n")));
    }
    assert!(faults.is_empty(), "{faults}");
}
