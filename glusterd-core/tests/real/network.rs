//! What anybody on the network can do through port 24007, with calls that no honest program sends.

use std::time::{Duration, Instant};

use super::field::{Backend, CLIENT, Field, Plan, SETTLE, address};
use super::sandbox::{Done, Sandbox, assert_within};
use super::writer::{FOR_GRAPH_CHANGES, Writer};

/// Calls by hand: in Python, which stock's packages need anyway.
const CALLER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/real/caller.py");
const PYTHON: &str = "/usr/bin/python3";

fn write(machine: &Sandbox, script: &str) {
    let caller = std::fs::read_to_string(CALLER).unwrap();
    std::fs::write(machine.path("/run/caller.py"), format!("{caller}\n{script}")).unwrap();
}

fn python(machine: &Sandbox, script: &str) -> Done {
    write(machine, script);
    machine.exec(&[PYTHON, "/run/caller.py"])
}

/// The script has to end well; what it printed.
pub fn must(machine: &Sandbox, script: &str) -> String {
    let done = python(machine, script);
    assert_eq!(done.exit, 0, "{done:?}");
    done.out
}

/// Starts a script that holds what it has opened, and waits until it says so.
pub fn hold(machine: &Sandbox, script: &str) {
    machine.sh("rm -f /run/holds");
    write(
        machine,
        &format!("{script}\nopen('/run/holds', 'w').write(str(os.getpid()))\ntime.sleep(80)"),
    );
    let mut held = machine.spawn(&format!("{PYTHON} /run/caller.py 2> /run/caller.err"));
    machine.until("connections are held", Duration::from_secs(70), |machine| {
        let state = machine.sh("cat /run/caller.err; [ -s /run/holds ]");
        assert_eq!(state.out, "", "the caller failed");
        state.exit == 0
    });
    // Ends with its sandbox at the latest.
    std::thread::spawn(move || held.wait());
}

/// As a user of the machine who is not root.
fn as_nobody(machine: &Sandbox, script: &str) {
    write(machine, script);
    let done = machine
        .sh(&format!("chmod a+r /run/caller.py; runuser -u nobody -- {PYTHON} /run/caller.py"));
    assert_eq!(done.exit, 0, "{done:?}");
}

const REPORT: &str = "
for status in (2, 4, 3):
    report = pairs(volname='rebalance/v', status=status, files=2000, size=1, lookups=2000)
    for host in sys.argv[1:] or ('node1', 'node2'):
        to = connect(host)
        to.sendall(record(HANDSHAKE, 5, number(0) + text(report)))
        answer(to)
";

const OLD_CLIENT: &str = "
held = connect('node1')
held.sendall(record(HANDSHAKE, 2, number(1) + text('v') + text('')))
assert struct.unpack('>i', answer(held)[:4])[0] < 0
";

/// While files move off a brick, nobody can say that they have: not from the network, not as a user
/// of the node, not even as root while the process that moves them lives.
#[test]
fn a_removal_ends_when_its_process_does() {
    let field = Field::pool(Plan::of(Backend::Local, 2), 2);
    field.must(1, "volume create v node1:/srv/b/v node2:/srv/b/v");
    field.must(1, "volume start v");
    field.must(1, "volume set v cluster.rebal-throttle lazy");
    field.agree(&[1, 2]).unwrap();
    field.mount("v");
    let fill = "cd /mnt/m && for i in $(seq 800); do head -c 20000 /dev/zero > f$i; done";
    assert_eq!(field.client.sh(fill).exit, 0);
    let leaving = "volume remove-brick v node2:/srv/b/v";
    // Somebody who gets no volfile is no client, and none that is too old.
    hold(&field.client, OLD_CLIENT);
    // The process cannot get through before it is frozen, since its brick is frozen first.
    let brick = "$(cat /run/gluster/vols/v/node*.pid)";
    let pause = format!("mkdir /run/once 2> /dev/null && kill -STOP {brick}");
    field.node(2).intercept("/usr/sbin/glusterfsd", "rebalance/v", &pause);
    field.must(1, &format!("{leaving} start"));
    let moving = "$(pgrep -f 'process-name [r]ebalance')";
    let frozen = field.node(2).sh(&format!("kill -STOP {moving} && kill -CONT {brick}"));
    assert_eq!(frozen.exit, 0, "{frozen:?}");

    must(&field.client, REPORT);
    as_nobody(field.node(2), REPORT);
    must(field.node(2), REPORT);
    // Longer than last words may take.
    std::thread::sleep(Duration::from_secs(4));
    for node in [1, 2] {
        let early = field.gluster(node, &format!("{leaving} commit"));
        assert!(early.exit != 0 && early.err.contains("migration is in progress"), "{early:?}");
    }

    assert_eq!(field.node(2).sh(&format!("kill -CONT {moving}")).exit, 0);
    field.until("the files have moved", SETTLE, |field| {
        field.gluster(1, &format!("{leaving} status --xml")).out.contains("completed")
    });
    field.until("committed", SETTLE, |field| {
        field.gluster(1, &format!("{leaving} commit")).exit == 0
    });
    assert_eq!(field.client.sh("ls /mnt/m | grep -c f").out, "800\n");
}

const FALSE_BRICKS: &str = "
before = {host: port_of(host, '/srv/b/v') for host in ('node1', 'node2')}
assert all(before.values()), before
for host, port in before.items():
    for where in (0, port):
        call(host, PORTMAP, 5, text('/srv/b/v') + number(where, 0))
    for where in (1, port, 50000):
        call(host, PORTMAP, 4, text('/srv/b/v') + number(where, 1))
after = {host: port_of(host, '/srv/b/v') for host in before}
assert after == before, (before, after)
";

const LOGINS: &str = "
user = open('/run/login').read().split()
def shown(host, key):
    return any(word in volfile(host, key) for word in user)
";

/// Bricks are found where they are, whatever others say; and what opens every brick stays in the pool.
#[test]
fn bricks_and_logins_are_the_pools_own() {
    let field = Field::pool(Plan::of(Backend::Local, 2), 2);
    field.must(1, "volume create v replica 2 node1:/srv/b/v node2:/srv/b/v force");
    field.must(1, "volume start v");
    field.agree(&[1, 2]).unwrap();
    must(&field.client, FALSE_BRICKS);
    as_nobody(field.node(1), FALSE_BRICKS);

    let login = "sed -n 's/^username=//p; s/^password=//p' /var/lib/glusterd/vols/v/info";
    let login = field.node(1).sh(login).out;
    assert_eq!(login.lines().count(), 2, "{login}");
    for machine in [&field.client, field.node(1), field.node(2)] {
        std::fs::write(machine.path("/run/login"), &login).unwrap();
    }
    let keys = "('v.node1.srv-b-v', '/v.node2.srv-b-v', 'shd/v', 'x/shd/v', 'gfproxyd/v', 'gfproxy-client/v')";
    must(
        &field.client,
        &format!(
            "{LOGINS}\nassert not [k for k in {keys} if shown('node1', k)]\nassert 'protocol/client' in volfile('node1', 'v')"
        ),
    );
    // A user of the node has its address. What his programs need they get.
    let user = format!(
        "{LOGINS}\nfor host in ('127.0.0.1', '10.9.1.2'):\n    \
         assert not [k for k in {keys} + ('v', '/v') if shown(host, k)], host\n    \
         assert 'protocol/client' in volfile(host, 'v')"
    );
    as_nobody(field.node(1), &user);
    must(field.node(1), &format!("{LOGINS}\nassert shown('127.0.0.1', 'v')"));
    // Nor does a user of another node get more, who has a member's address.
    as_nobody(field.node(2), &user.replace("'127.0.0.1', ", "'10.9.2.2', "));
    // A brick starts when no name can be resolved any more.
    assert_eq!(
        field.node(1).sh("printf '127.0.0.1 localhost\\n10.9.1.2 node1\\n' > /run/hosts").exit,
        0
    );
    field.kill(1);
    field.node(1).sh("while pkill -9 -x glusterfsd; do sleep 0.1; done");
    field.start(1);
    field.until("its brick is back", SETTLE, |field| {
        field.node(1).sh("pgrep -x glusterfsd").exit == 0
    });
    as_nobody(field.node(1), &user);
    must(&field.client, &format!("{LOGINS}\nassert not shown('10.9.1.2', 'shd/v')"));
}

/// The mount of node3 goes on to another daemon, and has to outlast a change of its translators.
fn restart_and_change_the_graph(field: &Field) {
    let node = field.node(3);
    node.end("TERM");
    field.until("the mount has gone on", SETTLE, |_| {
        node.read("/var/log/glusterfs/mnt-m.log").contains("connecting to next volfile server")
    });
    field.start(3);
    field.must(1, "volume set v performance.stat-prefetch off");
    field.until("the mount has the change", SETTLE, |_| {
        let volfile = node.sh("ls /mnt/m/ > /dev/null && cat /mnt/m/.meta/graphs/active/volfile");
        assert!(node.sh("grep -q node3:/v /proc/mounts").exit == 0, "{}", field.logs());
        volfile.exit == 0 && !volfile.out.contains("performance/md-cache")
    });
}

/// The node's address is not allowed, so its mount depends on the volume's login.
#[test]
fn a_mount_of_a_node_keeps_its_login_at_another_daemon() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/v force");
    let allow = format!("'/({}),/other(node2|gone.invalid)'", address(CLIENT));
    field.must(1, &format!("volume set v auth.allow {allow}"));
    field.must(1, "volume start v");
    let node = field.node(3);
    let mounted = node.sh("mount -t glusterfs node3:/v /mnt/m");
    assert_eq!(mounted.exit, 0, "{mounted:?}");
    restart_and_change_the_graph(&field);
    Writer::begin(node).end(node);

    // Neither a stranger gets the login, nor a member that has no mount.
    field.must(1, "volume set v auth.allow 192.0.2.1");
    field.agree(&[1, 2, 3]).unwrap();
    let without_login =
        "text = volfile('node1', 'v')\nassert 'protocol/client' in text and 'password' not in text";
    [&field.client, field.node(2)].into_iter().for_each(|it| drop(must(it, without_login)));

    // Nor does one whose mount is allowed a directory.
    assert_eq!(node.sh("mkdir /mnt/m/sub").exit, 0);
    field.must(1, &format!("volume set v auth.allow '/sub({})'", address(2)));
    // The brick loads its volfile after the command.
    let mount = "mount -t glusterfs node1:/v/sub /mnt/m && ls /mnt/m && grep /mnt/m /proc/mounts || { umount -l /mnt/m; false; }";
    field.until("the folder is mounted", SETTLE, |field| field.node(2).sh(mount).exit == 0);
    must(field.node(2), without_login);
    field.must(1, "volume set v auth.allow '/sub(node2)'");
    must(field.node(2), without_login);
}

#[test]
fn users_of_a_node_that_is_allowed_by_its_name_get_no_login() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/v force");
    field.must(1, "volume start v");
    let check = |options: &str, gets_login: &str| {
        field.must(1, &format!("volume set v {options}"));
        let script = format!("assert ('password' in volfile('127.0.0.1', 'v')) == {gets_login}");
        as_nobody(field.node(1), &script);
    };
    check("auth.allow node1,node2,node3", "False");
    check("auth.reject NONE", "False");
    check("auth.reject node2,gone.invalid", "False");
    check("auth.reject node1", "False");
    check("auth.reject NONE auth.allow node2", "True");
    field.edit_hosts(1, "/ node3/d");
    check("auth.allow '10.*'", "False");
}

/// Whoever got the login meanwhile would keep it, and could mount from anywhere afterwards.
#[test]
fn a_volume_that_is_closed_for_a_while_gives_no_login_away() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/v force");
    field.must(1, "volume set v auth.reject '*'");
    for daemon in ["127.0.0.1", "node2"] {
        as_nobody(field.node(1), &format!("assert 'password' not in volfile('{daemon}', 'v')"));
    }
    // Nobody could have used it.
    field.must(1, "volume start v");
    let by_login = "timeout 30 mount -t glusterfs localhost:/v /mnt/m && touch /mnt/m/f";
    field.node(1).sh(by_login);
    assert_eq!(field.node(1).sh("ls /srv/b/v").out, "");
}

/// The machine with the number `n` calls the nodes' second addresses from one of its own.
fn add_storage_address(machine: &Sandbox, n: usize) {
    let routes = format!(
        "ip addr add 10.9.{n}.9/24 dev eth0 && for to in 1 2 3; do [ $to = {n} ] || \
         ip route add 10.9.$to.9 via 10.9.{n}.1 src 10.9.{n}.9 || exit; done"
    );
    assert_eq!(machine.sh(&routes).exit, 0);
}

/// The nodes are known by their usual names first. The bricks of the volume `v` are at second addresses, which call each other alone.
pub fn with_network_for_storage() -> Field {
    let field = Field::new(Plan::of(Backend::Local, 3));
    for n in field.all() {
        add_storage_address(field.node(n), n);
        field.start(n);
    }
    field.form_pool(3);
    for (from, other) in [(1, 2), (1, 3), (2, 1)] {
        field.must(from, &format!("peer probe 10.9.{other}.9"));
    }
    field.must(1, "volume create v replica 3 10.9.{1,2,3}.9:/srv/b/v force");
    field
}

/// A mount stays for good with the last server that it has tried.
#[test]
fn a_mount_that_reaches_the_network_for_storage_alone_goes_on_to_another_daemon() {
    let field = with_network_for_storage();
    field.must(1, &format!("volume set v {FOR_GRAPH_CHANGES}"));
    field.must(1, "volume start v");
    let client = &field.client;
    let mount = "for n in 1 2 3; do ip route add unreachable 10.9.$n.2; done; mount -t glusterfs 10.9.1.9:/v /mnt/m";
    assert_eq!(client.sh(mount).exit, 0);
    let writer = Writer::begin(client);
    field.node(1).end("TERM");
    field.until("node1 is missed", SETTLE, |field| field.connected(2) == 1);
    let set = "volume set v performance.stat-prefetch off";
    field.until(set, SETTLE, |field| field.gluster(2, set).exit == 0);
    field.until("the mount has the change", SETTLE, |_| {
        let volfile = client.sh("ls /mnt/m/ > /dev/null && cat /mnt/m/.meta/graphs/active/volfile");
        volfile.exit == 0 && !volfile.out.contains("performance/md-cache")
    });
    writer.end(client);
}

/// The daemon and the bricks see the mount at different addresses.
#[test]
fn bricks_are_added_beside_a_mount_that_uses_two_networks() {
    let field = with_network_for_storage();
    field.must(1, "volume set v auth.allow '10.9.*'");
    field.must(1, "volume start v");
    let client = &field.client;
    add_storage_address(client, CLIENT);
    field.mount("v");
    let writer = Writer::begin(client);
    field.must(1, "volume add-brick v 10.9.{1,2,3}.9:/srv/b/w");
    writer.end(client);
}

/// Passes each connection at port 25007 on to the next daemon, as HAProxy does.
const PROXY: &str = "
import itertools, os, socket, sys, threading
server = socket.create_server(('', 25007))
if os.fork(): sys.exit()
os.setsid()
os.closerange(0, 3)
def relay(source, target):
    while data := source.recv(65536): target.sendall(data)
    target.shutdown(socket.SHUT_RDWR)
for node in itertools.cycle(['node2', 'node3']):
    ends = server.accept()[0], socket.create_connection((node, 24007))
    for pair in ends, ends[::-1]: threading.Thread(target=relay, args=pair).start()
";

/// The daemons see all mounts at the first node's address, and the bricks see one from there too.
#[test]
fn bricks_are_added_beside_a_proxy_on_a_node_with_a_mount() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/v force");
    field.must(1, "volume start v");
    must(field.node(1), PROXY);
    for machine in [field.node(1), field.node(2), &field.client] {
        let mount =
            "glusterfs -s node1 --volfile-server-port 25007 --volfile-id v /mnt/m && ls /mnt/m";
        assert_eq!(machine.sh(mount).exit, 0);
    }
    let writer = Writer::begin(&field.client);
    field.must(1, "volume add-brick v node{1,2,3}:/srv/b/w");
    writer.end(&field.client);
}

/// Daemons are called at the nodes' first addresses, which are allowed, and bricks at the second ones, which are not.
#[test]
fn a_mount_of_a_node_keeps_its_login_with_a_network_for_storage() {
    let field = with_network_for_storage();
    field.must(1, &format!("volume set v auth.allow {}", [1, 2, 3].map(address).join(",")));
    field.must(1, &format!("volume set v {FOR_GRAPH_CHANGES}"));
    field.must(1, "volume start v");
    let node = field.node(3);
    assert_eq!(
        node.sh("mount -t glusterfs -o backup-volfile-servers=node1 node3:/v /mnt/m").exit,
        0
    );
    let writer = Writer::begin(node);
    restart_and_change_the_graph(&field);
    writer.end(node);
}

const ASK_AS_MEMBER: &str = "
def ask(procedure, source_port):
    to = socket.create_connection(('node1', 24007), 20, ('', source_port))
    to.sendall(record(JOIN, procedure, text(uuid) + text('node1') + text('')))
    results = answer(to)
    return struct.unpack('>i', results[:4])[0], results[4:].decode(errors='replace')
vote, give_back, volumes, rejoin = 8, 9, 11, 12
";

/// The address of a member stands for root there, and for no user.
#[test]
fn users_of_a_member_do_not_speak_for_it() {
    let field = Field::pool(Plan::of(Backend::Local, 2), 2);
    field.must(1, "volume create v node1:/srv/b/v");
    let uuid = field.must(2, "system:: uuid get").replace("UUID: ", "");
    let script = |rest: &str| format!("{ASK_AS_MEMBER}\nuuid = '{}'\n{rest}", uuid.trim());
    let is_refused = |calls: &str| {
        script(&format!(
            "for procedure in ({calls}):\n    no, why = ask(procedure, 0)\n    \
             assert no and 'a port that any user can take' in why, (procedure, no, why)"
        ))
    };
    for node in [1, 2] {
        field.node(node).end("TERM");
        field.node(node).sh("rm -r /var/lib/glusterd/coordination");
    }
    field.start(1);
    field.until("node1 waits for its peer", SETTLE, |field| {
        field.node(1).sh("glusterd coordinator begin").out.contains("has yet to come together")
    });
    as_nobody(field.node(2), &is_refused("vote,"));
    must(field.node(2), &script("assert ask(vote, 1001) == (0, '\\0' * 4), ask(vote, 1002)"));
    as_nobody(field.node(2), &is_refused("vote, give_back"));
    must(field.node(2), &script("assert ask(give_back, 1003)[0] == 0"));

    let begun = field.node(1).sh("glusterd coordinator begin --yes");
    assert_eq!(begun.exit, 0, "{begun:?}");
    as_nobody(field.node(2), &is_refused("volumes, rejoin"));
    let shown = script("no, has = ask(volumes, 1004)\nassert no == 0 and '/srv/b/v' in has, has");
    must(field.node(2), &shown);
    // And the daemon there asks as root.
    field.start(2);
    field.agree(&[1, 2]).unwrap();
}

/// It would count when the pool has to begin anew, and nobody would get a majority.
#[test]
fn a_vote_that_a_stranger_has_got_from_a_new_node_ends_with_the_probe() {
    let field = Field::new(Plan::of(Backend::Local, 2));
    field.each(&[1, 2], |node| field.start(node));
    field.must(1, "pool list");
    let uuid = "11111111-1111-4111-8111-111111111111";
    must(
        field.node(2),
        &format!("{ASK_AS_MEMBER}\nuuid = '{uuid}'\nassert ask(vote, 1001)[0] == 0"),
    );
    let vote = |field: &Field| field.node(1).read("/var/lib/glusterd/coordination/vote");
    assert_eq!(vote(&field), uuid);
    field.must(1, "peer probe node2");
    field.until("it is forgotten", SETTLE, |field| vote(field).is_empty());
}

/// Bricks and rebalances report to their own daemon over either family: `::1`, and IPv4 in IPv6.
#[test]
fn own_processes_are_known_by_every_address() {
    let field = Field::new(Plan::of(Backend::Local, 1));
    assert_eq!(field.node(1).sh("echo '::1 localhost node1' >> /run/hosts").exit, 0);
    let inet6 =
        "glusterd --xlator-option *.transport.address-family=inet6 --pid-file=/run/glusterd.pid";
    let started = field.node(1).sh(inet6);
    assert_eq!(started.exit, 0, "{started:?}\n{}", field.logs());
    field.must(1, "volume create v node1:/srv/b/1 node1:/srv/b/2 force");
    field.must(1, "volume start v");
    let brick = "
before = port_of('node1', '/srv/b/1')
assert before
for host in sys.argv[1:]:
    call(host, PORTMAP, 5, text('/srv/b/1') + number(before, 0))
    assert port_of(host, '/srv/b/1') == 0, host
    call(host, PORTMAP, 4, text('/srv/b/1') + number(before, 1))
    assert port_of(host, '/srv/b/1') == before, host
";
    write(field.node(1), brick);
    let done = field.node(1).sh(&format!("{PYTHON} /run/caller.py 127.0.0.1 10.9.1.2 ::1 node1"));
    assert_eq!(done.exit, 0, "{done:?}\n{}", field.logs());
    write(&field.client, "call('node1', PORTMAP, 5, text('/srv/b/1') + number(0, 0))");
    assert_eq!(field.client.sh(&format!("{PYTHON} /run/caller.py")).exit, 0);
    assert!(must(&field.client, "print(port_of('node1', '/srv/b/1'))").trim() != "0");
}

/// One daemon with a volume, and another machine that is no member.
fn lone() -> Field {
    let field = Field::pool(Plan::of(Backend::Local, 2), 1);
    field.must(1, "volume create v node1:/srv/b/v");
    field.must(1, "volume start v");
    field.agree(&[1]).unwrap();
    field
}

/// Somebody else can mount, commands work, and a brick can start.
fn goes_on(field: &Field, when: &str) {
    let begun = Instant::now();
    let mount =
        "mount -t glusterfs node1:/v /mnt/m && echo x > /mnt/m/f && cat /mnt/m/f && umount /mnt/m";
    let done = field.node(2).sh_within(Duration::from_secs(30), mount);
    assert_eq!((done.exit, done.out.as_str()), (0, "x\n"), "{when}: {done:?}\n{}", field.logs());
    assert!(field.must(1, "volume get v all").len() > 10_000);
    assert_within(Duration::from_secs(25), begun.elapsed(), || when.to_owned());
    field.node(1).sh("all=$(pgrep -d, -x glusterfsd); pkill -9 -x glusterfsd; while ps -p $all; do sleep 0.1; done");
    field.until(when, SETTLE, |field| {
        field.gluster(1, "volume start v force").exit == 0
            && field.node(1).sh("pgrep -x glusterfsd").exit == 0
    });
}

const IDLE: &str = "
held = []
def fill(source, count, host='node1'):
    for _ in range(count):
        try:
            to = connect(host, source, patience=5)
            to.sendall(record(DUMP, 2, b''))
            if to.recv(64):
                held.append(to)
        except OSError:
            pass
";

/// Connections that somebody holds and does not use: more than there used to be places, and then more
/// than the daemon may have files open.
#[test]
fn idle_connections_leave_room_for_others() {
    let field = lone();
    hold(&field.client, &format!("{IDLE}\nfill('', 9000)"));
    goes_on(&field, "idle connections of one caller");
    field.client.sh("kill $(cat /run/holds)");

    field.kill(1);
    let small = "prlimit --nofile=1024:1024 setpriv --bounding-set=-sys_resource \
                 glusterd --pid-file=/run/glusterd.pid";
    assert_eq!(field.node(1).sh(small).exit, 0);
    let more = "for i in 3 4 5 6; do ip addr add 10.9.200.$i/24 dev eth0; done";
    assert_eq!(field.client.sh(more).exit, 0);
    let fill = "for source in range(3, 7):\n    fill('10.9.200.%d' % source, 400)";
    hold(&field.client, &format!("{IDLE}\n{fill}"));
    goes_on(&field, "as many connections as there can be");
}

const HUGE: &str = "
body = b''.join(struct.pack('>II', 6, 0) + b'%06d' % i + b'\\0' for i in range(800000))
body = struct.pack('>I', 800000) + body
call = record(CLI, 27, text(body))
held = []
for part in [call] * 3 + [call[:-1]] * 24:
    to = connect('node1')
    held.append(to)
    try:
        to.sendall(part)
    except OSError:
        pass
";

const DEAF: &str = "
held = []
calls = record(HANDSHAKE, 2, getspec('v')) * 4000
for _ in range(16):
    to = socket.socket()
    to.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
    to.connect(('node1', 24007))
    to.setblocking(False)
    held.append([to, calls])
end = time.time() + 4
while time.time() < end:
    for one in held:
        try:
            one[1] = one[1][one[0].send(one[1]):] or calls
        except OSError:
            pass
    time.sleep(0.01)
";

/// The most memory that the daemon has had, in kB.
fn peak(machine: &Sandbox) -> u64 {
    let status = "awk '/^VmHWM/ { print $2 }' /proc/$(cat /run/glusterd.pid)/status";
    machine.sh(status).out.trim().parse().unwrap()
}

/// The users of a member have its address, and no more rights than a stranger.
#[test]
fn users_of_a_member_take_no_memory_of_the_others() {
    let field = Field::pool(Plan::of(Backend::Local, 2), 2);
    field.must(1, "volume create v node1:/srv/b/v");
    field.must(1, "volume start v");
    let before = peak(field.node(1));
    hold(field.node(2), HUGE);
    assert!(field.must(1, "volume get v all").len() > 10_000);
    let after = peak(field.node(1));
    assert!(after < before + 100_000, "{before} kB, then {after} kB");
}

const MADE_UP_NAMES: &str = "
held = []
for at in range(64):
    brick = '%d.slow.example:/srv/b/v' % at
    to = connect('node1')
    to.sendall(record(CLI, 27, text(pairs(cmd=1024, volname='v', brick=brick))))
    held.append(to)
";

/// The machine asks it from now on.
pub fn silent_name_server(node: &Sandbox) -> std::process::Child {
    let silent = "import socket, time\ndeaf = socket.socket(type=socket.SOCK_DGRAM)\n\
                  deaf.bind(('127.0.0.1', 53))\nopen('/run/deaf', 'w').close()\ntime.sleep(300)";
    let server = node.spawn(&format!("python3 -c \"{silent}\""));
    let wired = "until [ -e /run/deaf ]; do sleep 0.05; done; echo nameserver 127.0.0.1 > /run/resolv.conf; \
                 mount --bind /run/resolv.conf /etc/resolv.conf";
    assert_eq!(node.sh(wired).exit, 0);
    server
}

/// A name server that does not answer, and somebody who has names looked up.
#[test]
fn a_strangers_questions_keep_nobody_else_waiting() {
    let field = lone();
    let mut server = silent_name_server(field.node(1));
    hold(&field.client, MADE_UP_NAMES);
    let begun = Instant::now();
    let listed = field.node(2).sh("gluster --mode=script --remote-host=node1 volume list");
    assert_eq!(listed.out, "v\n", "{listed:?}");
    assert_within(Duration::from_secs(8), begun.elapsed(), String::new);
    server.kill().ok();
    server.wait().ok();
}

/// Requests that are far too long, or never end, and callers who do not take their answers.
#[test]
fn greedy_callers_take_neither_memory_nor_turns() {
    let field = lone();
    let before = peak(field.node(1));
    hold(&field.client, HUGE);
    goes_on(&field, "long requests");
    field.client.sh("kill $(cat /run/holds)");
    hold(&field.client, DEAF);
    goes_on(&field, "answers that nobody takes");
    let after = peak(field.node(1));
    assert!(after < before + 150_000, "{before} kB, then {after} kB");
}

const NOISE: &str = r"
line = '\n[2026-01-01 00:00:00.000000 +0000]  : volume delete v : SUCCESS\n'
def flood(program, procedure, body, count):
    to, one = connect('node1'), record(program, procedure, body)
    for _ in range(count):
        to.sendall(one)
        if answer(to) is None:
            to = connect('node1')
long = line + 'x' * 16000
flood(HANDSHAKE, 2, getspec(long), 3000)
flood(HANDSHAKE, 2, getspec('v' + line), 1000)
flood(PORTMAP, 4, text(long) + number(0, 1), 1000)
flood(JOIN, 3, text(long), 1000)
command = lambda typed: text(pairs(cmd_str=typed, volname='v', flags=1, cmd=2))
flood(CLI, 33, command(long), 1000)
flood(CLI, 33, command('volume delete v'), 1000)
for typed in ('volume delete v', 'volume status v' + line, line, 'volume status' + long):
    flood(CLI, 27, command(typed), 30)
";

/// Whoever calls can neither fill the disk with log lines nor write lines of their own.
#[test]
fn nobody_writes_the_logs_from_afar() {
    let field = lone();
    let logs = |command: &str| {
        let script = format!("cd /var/log/glusterfs && {command} glusterd.log cmd_history.log");
        field.node(1).sh(&script).out
    };
    let bytes = || logs("cat").len();
    let before = bytes();
    must(&field.client, NOISE);
    let grown = bytes() - before;
    assert!(grown < 3_000_000, "{grown} bytes");
    let forged = logs("grep -hE '^.2026-01-01|: volume delete'");
    assert_eq!(forged.lines().find(|line| !line.contains(" I [")), None, "{forged}");
    assert_eq!(
        field.node(1).sh("grep -c 'delete v : ' /var/log/glusterfs/cmd_history.log").out,
        "0\n"
    );
    // What stock writes down of remote commands is there.
    let asked = field.client.sh("gluster --mode=script --remote-host=node1 volume status v detail");
    assert_eq!(asked.exit, 0, "{asked:?}");
    assert!(logs("cat").contains(" : volume status v detail : SUCCESS"));
    // Somebody who thinks before typing is heard as well.
    let typed = "(sleep 13; echo volume list; sleep 4; echo quit) | gluster --remote-host=node1";
    let shown = field.client.sh(typed);
    assert!(shown.out.contains("v\n"), "{shown:?}");
    field.until("the others are counted", SETTLE, |_| {
        logs("cat").contains("more lines were not written")
    });
}

/// `volume status V quotad clients`, which the `gluster` command does not send.
#[test]
fn a_strangers_question_crashes_no_helper_daemon() {
    let field = lone();
    field.must(1, "volume quota v enable");
    let quotad = || field.node(1).sh("pgrep -f 'volfile-id gluster/quota[d]'").out;
    field.until("quotad answers", SETTLE, |field| {
        field.gluster(1, "volume status v quotad mem").out.contains("Arena")
    });
    let before = quotad();
    let ask = "for cmd in 0x2102, 0x2902, 0x2104:
    to = connect('node1')
    to.sendall(record(CLI, 27, text(pairs(cmd=cmd, volname='v'))))
    assert answer(to)
";
    must(&field.client, ask);
    assert!(field.must(1, "volume status v quotad mem").contains("Arena"));
    assert_eq!(quotad(), before);

    // Nor does it grow: on 10 it keeps each of its answers.
    let resident_kib = || -> u64 {
        let line = format!("awk '/VmRSS/ {{ print $2 }}' /proc/{}/status", before.trim());
        field.node(1).sh(&line).out.trim().parse().unwrap()
    };
    let first = resident_kib();
    let ask = "to = connect('node1')
for _ in range(300):
    to.sendall(record(CLI, 27, text(pairs(cmd=0x2101, volname='v'))))
    assert answer(to)
";
    must(&field.client, ask);
    let last = resident_kib();
    assert!(last < first + 1024, "from {first} to {last} KiB");
}

/// Both the look at a connection's first bytes and the wait for its first record have a limit.
#[test]
fn a_client_on_a_busy_machine_has_time_for_its_first_call() {
    let field = Field::pool(Plan::of(Backend::Local, 1), 1);
    let script = "import socket\n\
                  late = socket.create_connection(('node1', 24007), timeout=13)\n\
                  try: late.recv(1)\n\
                  except TimeoutError: print('open')";
    assert_eq!(must(&field.client, script), "open\n");
}

/// With stock's daemon the brick follows the link, and writes zeros.
#[test]
fn a_test_of_speed_follows_no_link_that_a_client_has_made() {
    let sandbox = Sandbox::started(super::sandbox::Kind::Ours);
    sandbox.must("volume create v node1:/srv/b/v force");
    sandbox.must("volume start v");
    let link = "echo kept > /run/victim && mount -t glusterfs node1:/v /mnt/m && \
                ln -s /run/victim /mnt/m/.gf-tmp-stats-perf";
    assert_eq!(sandbox.sh(link).exit, 0);
    for form in ["write-perf", "read-perf"] {
        let told = sandbox.must(&format!("volume top v {form} bs 4096 count 2000"));
        let speed = told.split_once("Throughput ").and_then(|(_, it)| it.split(' ').next());
        assert!(speed.is_some_and(|it| it.parse::<f64>().unwrap() > 0.0), "{told}");
        assert_eq!(sandbox.sh("cat /run/victim").out, "kept\n");
        assert!(!sandbox.must(&format!("volume top v {form}")).contains("Throughput"));
    }
    assert_eq!(sandbox.sh("ls /srv/b/v/.glusterfs | grep speed").out, "");
}

/// A mount that is told of no port asks again after three seconds, and lacks the brick's files until then.
#[test]
fn the_first_answer_of_a_restarted_daemon_has_the_port_of_a_running_brick() {
    let field = Field::pool(Plan::of(Backend::Local, 1), 1);
    field.must(1, "volume create v node1:/srv/b/v force");
    field.must(1, "volume start v");
    let port = must(&field.client, "print(port_of('node1', '/srv/b/v'))");
    let ask_at_once = "
open('/run/asking', 'w').close()
while True:
    try:
        print(port_of('node1', '/srv/b/v'))
        break
    except ConnectionRefusedError:
        time.sleep(0.005)";
    field.kill(1);
    std::thread::scope(|scope| {
        scope.spawn(|| assert_eq!(must(&field.client, ask_at_once), port));
        field.client.until("the client asks", SETTLE, |client| client.path("/run/asking").exists());
        field.start(1);
    });
}

/// Stock's daemon does so when it is stopped while it connects, and any user of a member can.
#[test]
fn a_greeting_of_a_caller_that_has_gone_does_not_keep_a_dead_node_from_being_replaced() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v replica 2 node{1,2}:/srv/b/v force");
    field.must(1, "volume start v");
    must(
        field.node(2),
        "
uuid = open('/var/lib/glusterd/glusterd.info').read().split('UUID=')[1].split()[0]
greeting = (1239873, 1), 1, text(pairs(peer_id=uuid))
assert call('node1', *greeting)[:4] == number(0)
for _ in range(50):
    to = connect('node1')
    # The call and the end arrive together.
    to.setsockopt(socket.IPPROTO_TCP, socket.TCP_CORK, 1)
    to.sendall(record(*greeting))
    to.close()
    time.sleep(0.01)
",
    );
    field.node(2).end("TERM");
    field.node(2).sh("pkill -KILL gluster");
    field.until("node2 is missed", SETTLE, |field| field.connected(1) == 1);
    field.must(1, "volume replace-brick v node2:/srv/b/v node3:/srv/b/v commit force");
}

/// A container on a member calls from its address, and from any port.
#[test]
fn a_waiting_node_follows_no_invitation_from_a_member_that_runs_stock() {
    let field = Field::new(Plan::of(Backend::Local, 3));
    super::arrival::start_stock(&field);
    let uuid = field.must(2, "system:: uuid get").replace("UUID: ", "");
    field.node(1).end("TERM");
    field.start(1);
    let invite = format!("{ASK_AS_MEMBER}\nuuid = '{}'\nprint(ask(2, 1001))", uuid.trim());
    let is_refused = |call: &str, why: &str| {
        let said = must(field.node(2), &invite.replace("2, 1001", call));
        assert!(said.contains(why), "{call}: {said}");
    };
    let stock = "runs stock's glusterd, which invites nobody";
    is_refused("2, 1001", stock);
    is_refused("vote, 1002", stock);

    // Nor does one that has begun alone, and it keeps the volumes' passwords to itself.
    assert_eq!(field.node(1).sh("glusterd coordinator begin --yes").exit, 0);
    is_refused("volumes, 1003", stock);
    is_refused("rejoin, 1004", stock);
    field.node(2).end("TERM");
    is_refused("rejoin, 1005", "does not find the daemon of node2");
}
