//! A field of real nodes: each a machine of its own in namespaces, a client beside them, and a
//! coordination service of any kind, wired to one router that can drop packets without a word.
//!
//! Nodes are counted from one: `node1` and so on, at 10.9.N.2, also by the names `other1` and so on.
//! Everything lives in one [`Sandbox`] and ends with it.

mod booted;
mod pool;
mod wires;

use std::process::Child;
use std::thread;
use std::time::{Duration, Instant};

use super::sandbox::{Done, Kind, Sandbox, pause_in_wait};
use super::service::{ETCD, Service, ZOOKEEPER};
use wires::{CENTER, Wires};
pub use wires::{CLIENT, FLOATING, address};

/// Processes, elections, sessions and healing have this long on a busy machine.
pub const SETTLE: Duration = Duration::from_secs(120);
/// What takes longer is in the output of a failed test.
const WORTH_SAYING: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Backend {
    Local,
    Etcd,
    ZooKeeper,
    /// Coordination bricks on the first three nodes, or on the first of two.
    Gluster,
}

impl Backend {
    fn service(self) -> Option<&'static Service> {
        match self {
            Backend::Local | Backend::Gluster => None,
            Backend::Etcd => Some(&ETCD),
            Backend::ZooKeeper => Some(&ZOOKEEPER),
        }
    }
}

/// How a field is laid out.
#[derive(Clone, Copy, Debug)]
pub struct Plan {
    pub backend: Backend,
    pub nodes: usize,
    /// Sessions with the coordination service end after this time without contact.
    pub session_ttl_s: u32,
    /// Ends itself after this, if nobody ends it.
    pub limit: Duration,
}

impl Plan {
    /// With `FIELD_BACKEND=etcd`, `zk` or `gfapi` in the environment that service stands in for the built-in store.
    pub fn of(backend: Backend, nodes: usize) -> Plan {
        let backend = match (backend, std::env::var("FIELD_BACKEND").as_deref()) {
            (Backend::Local, Ok("etcd")) => Backend::Etcd,
            (Backend::Local, Ok("zk")) => Backend::ZooKeeper,
            (Backend::Local, Ok("gfapi")) => Backend::Gluster,
            (Backend::Local, Ok(other)) => panic!("FIELD_BACKEND={other}: etcd, zk or gfapi"),
            (planned, _) => planned,
        };
        Plan { backend, nodes, session_ttl_s: 10, limit: Duration::from_secs(1500) }
    }
}

pub struct Field {
    // Inner machines end before the one around them.
    nodes: Vec<Sandbox>,
    pub client: Sandbox,
    /// The machine of a service that is not the nodes' own.
    pub center: Option<Sandbox>,
    _groups: Option<booted::ControlGroups>,
    wires: Wires,
    plan: Plan,
}

impl Field {
    /// Machines, wires and the service; no daemon runs yet.
    pub fn new(plan: Plan) -> Field {
        let router = Sandbox::lasting(Kind::Ours, plan.limit);
        let hosts = wires::hosts(plan.nodes);
        let inside = |name: &str| router.inside(name, &hosts);
        let nodes: Vec<Sandbox> =
            (1..=plan.nodes).map(|node| inside(&format!("node{node}"))).collect();
        let field = Field::around(plan, router, nodes);
        for node in field.all() {
            field.wires.lay(node, field.node(node));
            field.configure(node, "");
        }
        field
    }

    /// The machines beside the nodes, which have no wires yet.
    fn around(plan: Plan, router: Sandbox, nodes: Vec<Sandbox>) -> Field {
        let hosts = wires::hosts(plan.nodes);
        let client = router.inside("client", &hosts);
        let center = plan.backend.service().map(|_| router.inside("center", &hosts));
        let wires = Wires::new(router);
        wires.lay(CLIENT, &client);
        if let (Some(service), Some(center)) = (plan.backend.service(), &center) {
            wires.lay(CENTER, center);
            service.start_at(center, &address(CENTER));
        }
        Field { nodes, client, center, _groups: None, wires, plan }
    }

    /// The same with daemons that answer, and one pool of the first `members` of them.
    pub fn pool(plan: Plan, members: usize) -> Field {
        let field = Field::new(plan);
        for node in field.all() {
            field.start(node);
        }
        field.form_pool(members);
        if members >= 3 {
            field.await_masters();
        }
        field
    }

    /// Waits until the first three nodes know of three masters of the built-in store. A probe does not wait for that,
    /// and a node that fails before may take the quorum with it.
    pub fn await_masters(&self) {
        if self.plan.backend != Backend::Local {
            return;
        }
        self.until("three masters", SETTLE, |field| {
            (1..=3).all(|node| {
                let shown = field.node(node).sh("glusterd coordinator status --json").out;
                shown.matches("\"answers\": true").count() >= 3
            })
        });
    }

    /// Makes one pool of the first `members` nodes; all daemons have to run.
    pub fn form_pool(&self, members: usize) {
        self.await_service();
        for node in 2..=members {
            self.must(1, &format!("peer probe node{node}"));
        }
        self.until("all connected", SETTLE, |field| {
            (1..=members).all(|node| field.connected(node) == members - 1)
        });
    }

    pub fn all(&self) -> std::ops::RangeInclusive<usize> {
        1..=self.nodes.len()
    }

    pub fn node(&self, node: usize) -> &Sandbox {
        &self.nodes[node - 1]
    }

    /// Settings of one node, read when its daemon starts; `more` are further lines of the file.
    pub fn configure(&self, node: usize, more: &str) {
        let url = match self.plan.backend.service() {
            Some(service) => service.url_at(&address(CENTER)),
            None if self.plan.backend == Backend::Gluster => match self.plan.nodes {
                ..3 => "gfapi://node1".to_owned(),
                _ => "gfapi://node1,node2,node3".to_owned(),
            },
            None => "local:".to_owned(),
        };
        let ttl = self.plan.session_ttl_s;
        let done = self.node(node).sh(&format!(
            "mountpoint -q /etc/glusterfs || {{ cp -a /etc/glusterfs /run/etc && \
             mount --bind /run/etc /etc/glusterfs; }}; \
             printf '[coordinator]\\nurl = \"{url}\"\\nsession_ttl_s = {ttl}\\n{more}' \
             > /etc/glusterfs/glusterd.toml"
        ));
        assert_eq!(done.exit, 0, "{done:?}");
    }

    pub fn start(&self, node: usize) {
        self.node(node).start();
    }

    /// SIGKILL to the daemon alone; what it started runs on.
    pub fn kill(&self, node: usize) {
        self.node(node).end("KILL");
    }

    /// SIGKILL to every process of the machine, as a power cut does; its memory disks stay.
    pub fn cut_power(&self, node: usize) {
        self.node(node).sh("kill -9 -1");
        let left = "ps -e -o comm= | grep -c gluster";
        self.node(node).until("no process left", Duration::from_secs(20), |machine| {
            machine.sh(left).out.trim() == "0"
        });
    }

    /// From now on every packet from and to the node is dropped without a word.
    pub fn cut_off(&self, node: usize) {
        self.wires.cut_off(node);
    }

    /// From now on no node reaches this port of another one, as behind a firewall; clients do.
    pub fn close_port(&self, port: u16) {
        self.all().for_each(|node| self.wires.close_port(port, node));
    }

    /// From now on this node reaches the port of no other one; the others reach its own.
    pub fn close_port_from(&self, node: usize, port: u16) {
        self.wires.close_port(port, node);
    }

    /// From now on the machine `from` does not reach this port of the node.
    pub fn close_port_between(&self, from: usize, node: usize, port: u16) {
        self.wires.close_port_between(port, from, node);
    }

    /// From now on no other node reaches this port of the node; clients do, and it reaches theirs.
    pub fn close_port_of(&self, node: usize, port: u16) {
        let others = self.all().filter(|other| *other != node);
        others.for_each(|other| self.wires.close_port_between(port, other, node));
    }

    /// From now on nothing passes between this node and the other ones. Clients and the coordination service reach all.
    pub fn cut_off_from_nodes(&self, node: usize) {
        self.all().filter(|other| *other != node).for_each(|it| self.wires.cut_between(node, it));
    }

    pub fn cut_off_from_client(&self, node: usize) {
        self.wires.cut_between(node, CLIENT);
    }

    /// Cuts off the machine of the coordination service.
    pub fn cut_off_service(&self) {
        self.wires.cut_off(CENTER);
    }

    /// On the way to the node, from now on or no longer.
    pub fn drop_large_packets(&self, node: usize, is_on: bool) {
        self.wires.drop_large_packets(node, is_on);
    }

    /// The same for those with more than 1,400 bytes that come from the coordination service.
    pub fn drop_large_packets_of_service(&self, node: usize, is_on: bool) {
        self.wires.drop_large_packets_from(CENTER, node, is_on);
    }

    /// From now on the node receives no more than so many kilobits a second.
    pub fn narrow(&self, node: usize, kilobits: u32) {
        self.wires.narrow(node, kilobits);
    }

    /// Runs a program in Python on the router, which sees every packet; returns once it runs.
    pub fn record(&self, program: &str) -> Child {
        self.wires.record(program)
    }

    /// Ends the recording; what it has written into /run/packets.
    pub fn heard(&self, mut recording: Child) -> Vec<u8> {
        let heard = self.wires.heard();
        recording.kill().ok();
        recording.wait().ok();
        heard
    }

    pub fn heal(&self) {
        self.wires.heal();
    }

    /// Links between these pairs of nodes get this round trip, until [`Field::heal`].
    pub fn delay(&self, pairs: &[(usize, usize)], round_trip: Duration) {
        self.wires.delay(pairs, round_trip);
    }

    /// Changes where names lead on this node alone, by a script of `sed`.
    pub fn edit_hosts(&self, node: usize, script: &str) {
        edit_hosts(self.node(node), script);
    }

    /// Another address for the node; every machine's names lead there from now on.
    pub fn readdress(&self, node: usize, address: &str) {
        let old = wires::address(node);
        for machine in self.nodes.iter().chain([&self.client]) {
            edit_hosts(machine, &format!("s/^{old} /{address} /"));
        }
        self.wires.readdress(node, self.node(node), address);
    }

    /// Gives the nodes IPv6 addresses as well, to which their names lead first from now on.
    pub fn add_inet6(&self) {
        let names: String =
            self.all().map(|node| format!("{} node{node}\n", wires::address_inet6(node))).collect();
        for node in self.all() {
            self.wires.add_inet6(node, self.node(node));
        }
        for machine in self.nodes.iter().chain([&self.client]) {
            assert_eq!(machine.sh(&format!("printf '{names}' >> /run/hosts")).exit, 0);
        }
    }

    /// From now on no IPv6 packet reaches another machine, and nobody is told.
    pub fn drop_inet6(&self) {
        self.wires.drop_inet6();
    }

    pub fn gluster(&self, node: usize, line: &str) -> Done {
        let limit = Duration::from_secs(140);
        self.node(node).sh_within(limit, &format!("gluster --mode=script {line}"))
    }

    /// The same, and it has to work.
    pub fn must(&self, node: usize, line: &str) -> String {
        let done = self.gluster(node, line);
        assert_eq!(done.exit, 0, "node{node}: gluster {line}: {done:?}\n{}", self.logs());
        done.out
    }

    /// The same for a command that may be refused at first, as while the masters elect a leader after their start.
    pub fn must_soon(&self, node: usize, line: &str) {
        self.until(line, SETTLE, |field| field.gluster(node, line).exit == 0);
    }

    /// For tests that expect the built-in store to work as soon as its daemons answer. Coordination bricks take some seconds.
    pub fn await_other_service(&self) {
        if self.plan.backend != Backend::Local {
            self.await_service();
        }
    }

    pub fn service_address(&self) -> String {
        address(CENTER)
    }

    /// Kills the service, runs the script on its machine, and starts it again.
    pub fn with_service_stopped(&self, script: &str) {
        let (service, center) = self.plan.backend.service().zip(self.center.as_ref()).unwrap();
        service.kill(center);
        let done = center.sh(script);
        assert_eq!(done.exit, 0, "{done:?}");
        service.start_at(center, &address(CENTER));
    }

    /// An external service may still be coming up.
    fn await_service(&self) {
        let probe = "volume set all cluster.server-quorum-ratio 51%";
        for node in self.all() {
            self.until("the coordination service", SETTLE, |field| {
                field.gluster(node, probe).exit == 0
            });
        }
    }

    pub fn connected(&self, node: usize) -> usize {
        self.gluster(node, "peer status").out.matches("Peer in Cluster (Connected)").count()
    }

    /// Asks again and again until the answer is yes, `limit` at most.
    pub fn until(&self, what: &str, limit: Duration, mut ask: impl FnMut(&Field) -> bool) {
        let begun = Instant::now();
        while !ask(self) {
            assert!(begun.elapsed() < limit, "not within {limit:?}: {what}\n{}", self.logs());
            pause_in_wait(begun);
        }
        if begun.elapsed() > WORTH_SAYING {
            println!("{what}: after {:?}", begun.elapsed());
        }
    }

    /// Each node's answer to the same, asked at the same time.
    pub fn each<T: Send>(&self, nodes: &[usize], ask: impl Fn(usize) -> T + Sync) -> Vec<T> {
        let ask = &ask;
        thread::scope(|scope| {
            let asked: Vec<_> = nodes.iter().map(|node| scope.spawn(move || ask(*node))).collect();
            asked.into_iter().map(|one| one.join().unwrap()).collect()
        })
    }

    /// The ends of all daemons' logs, for a failure's message.
    pub fn logs(&self) -> String {
        let tail = |node| format!("--- node{node}\n{}", self.node(node).log_tail());
        self.all().map(tail).collect()
    }

    /// Copies of all logs, for reading after the field has ended.
    pub fn keep_logs(&self, folder: &std::path::Path) {
        let machines = self.all().map(|node| (format!("node{node}"), self.node(node)));
        for (name, machine) in machines.chain([("client".to_owned(), &self.client)]) {
            let to = folder.join(name);
            let _ = std::fs::create_dir_all(&to);
            let mut copy = std::process::Command::new("cp");
            copy.arg("-a").arg(machine.path("/var/log/glusterfs"));
            copy.arg(machine.path("/var/lib/glusterd")).arg(&to);
            let _ = copy.status();
        }
    }

    /// `node` gets the address of the node `of` besides its own, or gives it back.
    pub fn lend_address(&self, of: usize, node: usize, is_lent: bool) {
        let verb = if is_lent { "add" } else { "del" };
        let done = self.node(node).sh(&format!("ip addr {verb} {}/32 dev eth0", address(of)));
        assert_eq!(done.exit, 0, "{done:?}");
        self.wires.route_address(of, is_lent.then_some(node));
    }

    /// Takes [`FLOATING`] from whoever has it, as CTDB and keepalived do.
    pub fn give_floating_address(&self, node: usize) {
        for other in self.all() {
            self.node(other).sh(&format!("ip addr del {FLOATING}/32 dev eth0"));
        }
        assert_eq!(self.node(node).sh(&format!("ip addr add {FLOATING}/32 dev eth0")).exit, 0);
        self.wires.route_floating_address(node);
    }

    /// Mounts a volume on the client, with every node as a source of its volfile.
    pub fn mount(&self, volume: &str) {
        let others: Vec<String> =
            (2..=self.nodes.len()).map(|node| format!("node{node}")).collect();
        let script = format!(
            "mount -t glusterfs -o backup-volfile-servers={} node1:/{volume} /mnt/m && \
             echo x > /mnt/m/probe && cat /mnt/m/probe",
            others.join(":")
        );
        assert_eq!(self.must_mount(&script), "x\n");
    }

    /// Runs a script on the client that mounts at /mnt/m, and returns its output. It has to work; the mount's log says why it has not.
    pub fn must_mount(&self, script: &str) -> String {
        let begun = Instant::now();
        let done = self.client.sh(script);
        if done.exit != 0 {
            let took = begun.elapsed();
            let log = self.client.sh(
                r"grep -vE '^\[[^]]*\] I |^ *[0-9]+: ' /var/log/glusterfs/mnt-m.log | tail -n 30",
            );
            panic!("{script}, after {took:?}: {done:?}\n{}--- mount\n{}", self.logs(), log.out);
        }
        done.out
    }
}

/// The file is mounted over `/etc/hosts`, so it is written in place.
fn edit_hosts(machine: &Sandbox, script: &str) {
    let edit = format!("sed '{script}' /run/hosts > /run/h && cat /run/h > /run/hosts");
    assert_eq!(machine.sh(&edit).exit, 0);
}
