//! Who gets into a pool on a network with strangers, and what they can read of it.

use super::field::{Backend, Field, Plan, SETTLE};
use super::former_bricks::must;
use super::writer::{FOR_GRAPH_CHANGES, Writer};
use std::collections::BTreeMap;

/// Writes every packet with data that the router forwards to or from port 24007, or 24009 of former builds, into
/// /run/packets, a line each: source address and port, destination address and port, sequence number, data in hexadecimal.
const RECORD: &str = r#"
import socket, struct
seen = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.ntohs(3))
seen.setsockopt(socket.SOL_SOCKET, 33, 64 << 20)  # SO_RCVBUFFORCE
with open("/run/packets", "w", buffering=1) as out:
    while True:
        frame = seen.recv(1 << 17)
        if frame[12:14] == b"\x08\x00" and frame[23] == 6:
            tcp = frame[14 + (frame[14] & 15) * 4:]
            ports, data = struct.unpack(">HHI", tcp[:8]), tcp[(tcp[12] >> 4) * 4:]
            if data and {24007, 24009} & set(ports[:2]):
                ends = socket.inet_ntoa(frame[26:30]), socket.inet_ntoa(frame[30:34])
                out.write(f"{ends[0]}:{ports[0]} {ends[1]}:{ports[1]} {ports[2]} {data.hex()}\n")
"#;

/// Sends each file of /run/heard to the node that its name begins with, from a port of root's: whole, and with one bit
/// turned at three places. Prints how many connections took it.
const REPLAY: &str = r#"
import concurrent.futures, os, socket
def say(job):
    port, (host, data) = job
    with socket.create_connection((host, 24007), 20, ("", port)) as line:
        try:
            line.sendall(data)
            line.settimeout(1)
            while line.recv(65536): pass
        except OSError:
            pass
jobs = []
for name in sorted(os.listdir("/run/heard")):
    heard = open(f"/run/heard/{name}", "rb").read()
    for at in (None, len(heard) // 8, len(heard) // 2, len(heard) - 1):
        data = bytearray(heard)
        if at is not None: data[at] ^= 1
        jobs.append((name.split(":")[0], data))
with concurrent.futures.ThreadPoolExecutor(8) as pool:
    print(len(list(pool.map(say, enumerate(jobs, 100)))))
"#;

/// What went from one end of a connection to the other, by these two ends.
fn streams(packets: &str) -> BTreeMap<(&str, &str), Vec<u8>> {
    // The router sees each packet come and go.
    let mut parts: BTreeMap<_, BTreeMap<u32, Vec<u8>>> = BTreeMap::new();
    for line in packets.split_inclusive('\n').filter(|line| line.ends_with('\n')) {
        let [from, to, sequence, data] = line.split_whitespace().collect::<Vec<_>>()[..] else {
            panic!("{line}");
        };
        let part = hex::decode(data).unwrap();
        parts.entry((from, to)).or_default().insert(sequence.parse().unwrap(), part);
    }
    parts.into_iter().map(|(ends, parts)| (ends, parts.into_values().flatten().collect())).collect()
}

#[test]
fn who_hears_a_probe_learns_nothing() {
    let field = Field::new(Plan::of(Backend::Local, 4));
    field.all().for_each(|node| field.start(node));
    let listener = field.record(RECORD);
    (2..=4).for_each(|node| drop(field.must(1, &format!("peer probe node{node}"))));
    field
        .until("all connected", SETTLE, |field| field.all().all(|node| field.connected(node) == 3));
    // Alone and empty again, it would follow a new invitation; the one that was heard must not move it.
    field.must(1, "peer detach node4");
    field.must(2, "volume create hushed replica 3 node{1,2,3}:/srv/b/whispered");
    field.must(3, "volume set hushed user.mark unheard-of");
    let packets = String::from_utf8(field.heard(listener)).unwrap();
    let streams = streams(&packets);
    let has = |word: &[u8]| streams.values().any(|it| it.windows(word.len()).any(|at| at == word));
    assert!(streams.values().map(Vec::len).sum::<usize>() > 10_000);
    assert!(has(b"node2"), "an invitation names its node in the clear, so the search finds words");
    for word in ["hushed", "whispered", "unheard-of", "PRIVATE"] {
        assert!(!has(word.as_bytes()), "{word}");
    }
    for node in 1..=3 {
        let key = std::fs::read(field.node(node).path("/var/lib/glusterd/coordination/local/key"));
        assert!(!has(&key.unwrap()[16..48]), "the key of node{node}");
    }

    let folder = field.client.path("/run/heard");
    std::fs::create_dir(&folder).unwrap();
    let sent: Vec<_> = streams.iter().filter(|((_, to), _)| to.ends_with(":24007")).collect();
    for ((from, to), data) in &sent {
        std::fs::write(folder.join(format!("{to} {from}")), data).unwrap();
    }
    field.must(1, "volume set hushed user.mark later");
    let before = field.must(1, "volume info");
    let replayed = field.client.sh(&format!("python3 - <<'E'\n{REPLAY}\nE"));
    assert_eq!(replayed.out, format!("{}\n", sent.len() * 4), "{replayed:?}");
    println!("{} connections were replayed, each whole and altered at three places", sent.len());
    field.agree(&[1, 2, 3]).unwrap_or_else(|why| panic!("{why}\n{}", field.logs()));
    assert_eq!(field.must(2, "volume info"), before);
    field.must(1, "volume set hushed user.mark after");
    assert_eq!(field.must(4, "peer status"), "Number of Peers: 0\n");
    field.must(4, "volume create own node4:/srv/b/own");
    assert_eq!(field.must(4, "volume list"), "own\n");
}

/// What a member had on its disk opens nothing after `peer detach`.
#[test]
fn a_detached_node_cannot_come_back_with_its_old_files() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v node1:/srv/b/v");
    field.node(3).copy_folder("/var/lib/glusterd/coordination", field.node(3), "/run/copy");
    field.must(1, "peer detach node3");
    field.kill(3);
    let restored = "rm -rf /var/lib/glusterd/coordination && \
                    cp -a /run/copy /var/lib/glusterd/coordination";
    assert_eq!(field.node(3).sh(restored).exit, 0);
    field.start(3);
    field.until("it is alone", SETTLE, |field| {
        field.gluster(3, "peer status").out == "Number of Peers: 0\n"
            && field.gluster(3, "volume create own node3:/srv/b/own").exit == 0
    });
    assert_eq!(field.must(3, "volume list"), "own\n");
    assert_eq!(field.must(1, "volume list"), "v\n");
    assert_eq!(field.connected(1), 1);
    field.must(3, "volume delete own");
    field.must(1, "peer probe node3");
}

/// The daemon that was asked ends between its change and the removal from the store.
#[test]
fn a_broken_off_detach_ends_with_the_authority() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    let uuid = field.must(3, "system:: uuid get").replace("UUID: ", "");
    let counts = |field: &Field| {
        let status = field.node(2).sh("glusterd coordinator status --json");
        (status.exit == 0).then(|| status.out.contains(uuid.trim()))
    };
    // Such a node is waited for: it would go by itself.
    assert_eq!(field.node(3).sh("kill -STOP $(cat /run/glusterd.pid)").exit, 0);
    let mut asked = field.node(1).spawn("gluster --mode=script peer detach node3");
    field.until("it is no member", SETTLE, |field| {
        let listed = field.gluster(2, "pool list");
        listed.exit == 0 && !listed.out.contains("node3")
    });
    field.kill(1);
    asked.wait().unwrap();
    field.cut_power(3);
    field.start(1);
    field.until("the others have a quorum", SETTLE, |field| {
        field.gluster(2, "volume set all cluster.server-quorum-ratio 51%").exit == 0
    });
    assert_eq!(counts(&field), Some(true), "the removal was not broken off");
    let renewed = field.node(2).sh("glusterd coordinator renew-authority");
    assert_eq!(renewed.exit, 0, "{renewed:?}\n{}", field.logs());
    field.until("it is out of the store", SETTLE, |field| counts(field) == Some(false));
}

/// The stolen node has a brick, so its detach is refused; the next step is given all the same.
#[test]
fn no_authority_is_renewed_unasked_for_a_member_that_is_away() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/v force");
    field.cut_power(3);
    field.until("it is away", SETTLE, |field| field.connected(1) == 1);
    assert_ne!(field.gluster(1, "peer detach node3 force").exit, 0);
    let refused = field.node(1).sh("glusterd coordinator renew-authority");
    assert!(refused.exit != 0 && refused.err.contains("authority too: node3"), "{refused:?}");
    assert_eq!(field.node(1).sh("glusterd coordinator renew-authority --force").exit, 0);
}

/// The member may still have GlusterFS 10, and the op-version cannot be lowered.
#[test]
fn the_op_version_rises_to_a_new_release_only_while_all_are_there() {
    let field = Field::new(Plan::of(Backend::Local, 3));
    // Under GlusterFS 10 an empty folder stands for 11.
    let eleven = "cd /usr/lib/*-linux-gnu/glusterfs; mkdir -p /run/lib/{new,work}; \
                  mount -t overlay -o lowerdir=$PWD,upperdir=/run/lib/new,workdir=/run/lib/work overlay $PWD && \
                  mkdir -p $PWD/11.1/rpc-transport && touch $PWD/11.1/rpc-transport/socket.so && \
                  printf 'UUID=%s\\noperating-version=100000\\n' $(cat /proc/sys/kernel/random/uuid) > /var/lib/glusterd/glusterd.info";
    field.all().for_each(|node| assert_eq!(field.node(node).sh(eleven).exit, 0));
    field.all().for_each(|node| field.start(node));
    field.form_pool(3);
    field.await_masters();
    field.node(3).end("TERM");
    field.until("it is away", SETTLE, |field| field.connected(1) == 1);
    let rise = "volume set all cluster.op-version 110000";
    field.until("a change", SETTLE, |it| {
        it.gluster(1, "volume set all cluster.server-quorum-ratio 52%").exit == 0
    });
    let refused = field.gluster(1, rise);
    assert!(refused.exit != 0 && refused.err.contains("node3 is not connected"), "{refused:?}");
    field.start(3);
    field.until(rise, SETTLE, |field| field.gluster(1, rise).exit == 0);
}

/// Of stock's files a node knows its peers by name and address: whoever says a peer's uuid from
/// elsewhere does not take it.
#[test]
fn a_node_that_looks_for_its_pool_follows_no_stranger() {
    let field = Field::new(Plan::of(Backend::Local, 3));
    let [one, two] =
        ["1d0f3f6e-27b5-4c1b-9f62-4ff9f4e0d0aa", "2d0f3f6e-27b5-4c1b-9f62-4ff9f4e0d0aa"];
    let identity = |node: usize, id: &str| {
        let text = format!("UUID={id}\\noperating-version=100000\\n");
        let done =
            field.node(node).sh(&format!("printf '{text}' > /var/lib/glusterd/glusterd.info"));
        assert_eq!(done.exit, 0, "{done:?}");
    };
    identity(1, one);
    identity(3, two);
    let peer = format!("uuid={two}\\nstate=3\\nhostname1=node2\\n");
    let peers = "/var/lib/glusterd/peers";
    field.node(1).sh(&format!("mkdir -p {peers}; printf '{peer}' > {peers}/{two}"));
    field.start(3);
    field.start(1);
    for _ in 0..5 {
        let taken = field.gluster(3, "peer probe node1");
        assert_ne!(taken.exit, 0, "{taken:?}");
        std::thread::sleep(std::time::Duration::from_secs(1));
    }
    assert_eq!(field.gluster(3, "peer status").out, "Number of Peers: 0\n");
}

/// Holds 250 connections to each port of each node, and replaces those that end. On port 24007 every other one begins a
/// TLS greeting; the rest say nothing.
const HOLD: &str = r#"
import resource, select, socket, time
resource.setrlimit(resource.RLIMIT_NOFILE, (4096, 4096))
places = [(f"10.9.{n}.2", port, i) for n in (1, 2, 3) for port in (24007, 24009) for i in range(250)]
held, poll = {}, select.epoll()
def dial(place):
    line = socket.socket()
    line.setblocking(False)
    line.connect_ex(place[:2])
    held[line.fileno()] = (line, place)
    poll.register(line, select.EPOLLIN | (select.EPOLLOUT if place[1] == 24007 and place[2] % 2 else 0))
for place in places: dial(place)
while True:
    for number, event in poll.poll(1):
        line, place = held[number]
        try:
            if event == select.EPOLLOUT:
                line.send(b"\x16")
                poll.modify(line, select.EPOLLIN)
                continue
            if line.recv(4096): continue
        except OSError:
            pass
        del held[number]
        line.close()
        dial(place)
    time.sleep(0.1)
"#;

/// Silent connections of a stranger take nobody's place.
#[test]
fn silent_connections_keep_no_member_out() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v node1:/srv/b/v");
    let mut stranger = field.client.spawn(&format!("python3 - <<'E'\n{HOLD}\nE"));
    for node in 1..=3 {
        // The stranger fills the ports of the others meanwhile, so the new daemon has to get past him.
        std::thread::sleep(std::time::Duration::from_secs(3));
        field.kill(node);
        field.start(node);
    }
    field.until("changes work on every node", std::time::Duration::from_secs(40), |field| {
        field.all().all(|node| field.gluster(node, "volume set v user.mark calm").exit == 0)
    });
    assert!(stranger.try_wait().unwrap().is_none(), "the stranger has given up too early");
    stranger.kill().ok();
    stranger.wait().ok();
}

#[test]
fn the_mounts_of_a_detached_node_go_on_to_another_one() {
    let field = Field::pool(Plan::of(Backend::Local, 4), 4);
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/v force");
    field.must(1, &format!("volume set v {FOR_GRAPH_CHANGES}"));
    field.must(1, "volume start v");
    must(&field.client, "mount -t glusterfs -o backup-volfile-servers=node2 node4:/v /mnt/m");
    let writer = Writer::begin(&field.client);
    field.must(1, "peer detach node4");
    field.must(1, "volume set v performance.stat-prefetch off");
    field.until("the mount has the change", SETTLE, |field| {
        let graph = field.client.sh("ls /mnt/m/.meta/graphs/active/").out;
        graph.contains("v-dht") && !graph.contains("md-cache")
    });
    writer.end(&field.client);
}

/// The node that is to take its place is up, and cannot become a master.
#[test]
fn a_detach_does_not_say_success_while_the_store_needs_the_node() {
    let field = Field::pool(Plan::of(Backend::Local, 4), 4);
    field.await_masters();
    field.close_port_of(4, 24007);
    field.kill(1);
    field.until("the detach is carried out", SETTLE, |field| {
        let done = field.gluster(3, "peer detach node2 force");
        assert_ne!(done.exit, 0, "{done:?}");
        done.err.contains("Leave it running")
    });
}

/// The store would keep it as a master, and two of the three members could change nothing once it is switched off.
#[test]
fn no_master_is_detached_whom_the_others_need_for_their_quorum() {
    let field = Field::pool(Plan::of(Backend::Local, 4), 4);
    field.await_masters();
    field.each(&[1, 4], |node| field.kill(node));
    field.until("the detach is refused", SETTLE, |field| {
        let done = field.gluster(3, "peer detach node2 force");
        assert_ne!(done.exit, 0, "{done:?}");
        done.err.contains("too few nodes would be up")
    });
    field.must(3, "peer detach node1 force");
    field.must(3, "peer detach node2 force");
    field.kill(2);
    let set = "volume set all cluster.server-quorum-ratio 51";
    field.until(set, SETTLE, |field| field.gluster(3, set).exit == 0);
}
