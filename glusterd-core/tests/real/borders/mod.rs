//! A random walk over a pool's borders, while a client writes: daemons are exchanged for stock's and
//! back, restarted, cut off, rebooted; the configuration moves to another service, is saved and restored.
//!
//! Three nodes with the same brick path on each. After each step no write has failed and none is lost.
//! Whenever all daemons are of one kind, the configuration can be changed, all nodes agree, and they have
//! what was acknowledged. Whoever is refused does what the text says, and that has to help.
//!
//! In the gate one short walk. More of them, from any seed, some at a time:
//! `BORDER_WALKS=200 BORDER_SEED=1 BORDER_STEPS=6 BORDER_JOBS=3 cargo test -p glusterd-core --test real
//! random_walk -- --nocapture`. Each step is printed; the same seed takes the same steps. After a walk that
//! failed its logs are kept, and the others go on.

mod acknowledged;
mod remedy;
mod steps;

use std::collections::{BTreeMap, BTreeSet};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use super::dice::setting;
use super::field::{Backend, Field, Plan, SETTLE};
use super::sandbox::{Done, Kind};
use super::service::{ETCD, Service, ZOOKEEPER};
use super::writer::Writer;
use acknowledged::Acknowledged;
use steps::{ConfigurationChange, Home, NODES, Silence, Step, other, steps};

/// Where the client's machine serves etcd and ZooKeeper.
const CENTER: &str = "10.9.200.2";
const DAEMON_PORT: u16 = 24007;
/// Of the servers of coordination services, the first start.
const PAUSE: Duration = Duration::from_millis(100);
/// A brick is up, and clients and self-heal daemons have found it.
const BRICK: Duration = Duration::from_secs(15);

struct Walk {
    seed: u64,
    field: Field,
    kinds: BTreeMap<usize, Kind>,
    home: Home,
    /// Services that run.
    served: Vec<Home>,
    acknowledged: Acknowledged,
    changes: u64,
}

impl Walk {
    fn begin(seed: u64) -> Walk {
        let limit = Duration::from_secs(1500);
        let field = Field::pool(Plan { session_ttl_s: 4, limit, ..Plan::of(Backend::Local, 3) }, 3);
        field.must(1, "volume create v replica 3 node1:/srv/b/v node2:/srv/b/v node3:/srv/b/v");
        field.must(1, "volume set v network.ping-timeout 4");
        field.must(1, "volume set v cluster.heal-timeout 5");
        if seed.is_multiple_of(2) {
            field.must(1, "volume set v cluster.server-quorum-type server");
        }
        field.must(1, "volume start v");
        field.agree(&NODES).unwrap();
        field.mount("v");
        let kinds = NODES.map(|node| (node, Kind::Ours)).into();
        let acknowledged = Acknowledged::default();
        Walk {
            seed,
            field,
            kinds,
            home: Home::BuiltIn,
            served: vec![Home::BuiltIn],
            acknowledged,
            changes: 0,
        }
    }

    fn go(&mut self, count: u64) {
        let writer = Writer::begin_fast(&self.field.client);
        for (at, step) in steps(self.seed, count).into_iter().enumerate() {
            println!("seed {}, step {at}: {step:?}", self.seed);
            let begun = Instant::now();
            self.take(&step);
            let took = begun.elapsed();
            self.check();
            let checked = begun.elapsed() - took;
            println!("seed {}, step {at}: {took:.1?}, well after {checked:.1?}", self.seed);
        }
        let (rounds, longest) = writer.end(&self.field.client);
        println!("seed {}: {rounds} rounds of the client, the longest {longest:.1?}", self.seed);
    }

    fn are_all(&self, kind: Kind) -> bool {
        self.kinds.values().all(|one| *one == kind)
    }

    fn start(&self, node: usize) {
        let program = match self.kinds[&node] {
            Kind::Ours => "glusterd",
            Kind::Stock => "/usr/sbin/glusterd",
        };
        let started = self.must(node, &format!("{program} --pid-file=/run/glusterd.pid"));
        assert_eq!(started.exit, 0, "{started:?}\n{}", self.field.logs());
    }

    /// A command of a shell that has to work.
    fn must(&self, node: usize, script: &str) -> Done {
        let done = self.field.node(node).sh(script);
        assert_eq!(done.exit, 0, "node{node}: {script}: {done:?}\n{}", self.field.logs());
        done
    }

    fn exchange(&mut self, node: usize) {
        self.field.node(node).end("TERM");
        self.kinds.insert(node, other(self.kinds[&node]));
        self.start(node);
    }

    fn stop_all(&self) {
        self.field.each(&NODES, |node| self.field.node(node).end("TERM"));
    }

    fn take(&mut self, step: &Step) {
        match *step {
            Step::Exchange(node) => self.exchange(node),
            Step::ExchangeAll => {
                for node in NODES {
                    self.exchange(node);
                    // As an administrator does: the next one when all are connected again.
                    self.is_whole();
                }
            }
            Step::Restart(node) => {
                self.field.node(node).end("KILL");
                self.start(node);
            }
            Step::Silent { node, how, ms, change } => {
                match how {
                    Silence::Network => self.field.cut_off(node),
                    Silence::Port => self.field.close_port_from(node, DAEMON_PORT),
                }
                let meanwhile = change.map(|other| (other, self.option()));
                let field = &self.field;
                let done = std::thread::scope(|scope| {
                    let done = meanwhile
                        .as_ref()
                        .map(|(other, line)| scope.spawn(move || field.gluster(*other, line)));
                    std::thread::sleep(Duration::from_millis(ms));
                    field.heal();
                    done.map(|done| done.join().unwrap())
                });
                if let (Some((other, line)), Some(done)) = (meanwhile, done) {
                    self.acknowledged.note(&line, done.exit == 0);
                    self.tell(other, &line, &done);
                }
            }
            Step::Reboot(node) => {
                self.field.cut_power(node);
                self.must(node, "rm -rf /run/gluster/* /run/glusterd.*");
                self.start(node);
                if self.kinds[&node] == Kind::Stock {
                    self.see_to_brick(node);
                }
            }
            Step::MoveTo(home) => self.move_to(home),
            Step::Restore(node) => self.restore(node),
            Step::Change(node, ConfigurationChange::Option) => {
                let line = self.option();
                self.change(node, &line);
            }
            Step::Change(node, ConfigurationChange::Volume) => {
                let line = match self.acknowledged.has_second() {
                    true => "volume delete w",
                    false => "volume create w node1:/srv/b/w node2:/srv/b/w node3:/srv/b/w force",
                };
                self.change(node, line);
            }
        }
    }

    /// The next change of the volume that is written to.
    fn option(&mut self) -> String {
        self.changes += 1;
        format!("volume set v user.k{} {}", self.changes % 3, self.changes)
    }

    fn url(&self, home: Home) -> String {
        match home {
            Home::BuiltIn => "local:".to_owned(),
            Home::Etcd => ETCD.url_at(CENTER),
            Home::ZooKeeper => ZOOKEEPER.url_at(CENTER),
        }
    }

    fn serve(&mut self, home: Home) {
        if self.served.contains(&home) {
            return;
        }
        let service: &Service = if home == Home::Etcd { &ETCD } else { &ZOOKEEPER };
        service.start_at(&self.field.client, CENTER);
        self.served.push(home);
    }

    /// As packaging/README.md says.
    fn move_to(&mut self, home: Home) {
        self.serve(home);
        let (from, to) = (self.url(self.home), self.url(home));
        self.stop_all();
        if home == Home::BuiltIn {
            let remove = "rm -rf /var/lib/glusterd/coordination/local";
            NODES.iter().for_each(|node| drop(self.must(*node, remove)));
        }
        let copy = format!("glusterd coordinator copy --replace {from} {to}");
        let end = Instant::now() + SETTLE;
        loop {
            let copied = self.field.node(1).sh(&copy);
            if copied.exit == 0 {
                break;
            }
            // The service may still be starting.
            assert!(Instant::now() < end, "{copied:?}");
            std::thread::sleep(PAUSE);
        }
        let settings = "/etc/glusterfs/glusterd.toml";
        for node in NODES {
            self.must(node, &format!("sed -i 's|^url = .*|url = \"{to}\"|' {settings}"));
        }
        self.home = home;
        NODES.iter().for_each(|node| self.start(*node));
    }

    /// What was changed after the backup is gone, and nothing else.
    fn restore(&mut self, node: usize) {
        let url = self.url(self.home);
        let dump = format!("rm -f /run/dump; glusterd coordinator dump {url} /run/dump");
        self.must(node, &dump);
        self.field.must(node, "volume set v user.later 1");
        self.stop_all();
        self.must(node, &format!("glusterd coordinator restore --replace /run/dump {url}"));
        self.start(node);
        NODES.iter().filter(|other| **other != node).for_each(|other| self.start(*other));
    }

    /// Every brick has what it missed, and all daemons of stock's see their peers: the next fault may take
    /// another copy, and another vote.
    fn is_whole(&self) {
        let (count, _) = Writer::rounds(&self.field.client);
        let end = Instant::now() + SETTLE;
        loop {
            let missing = self.field.each(&NODES, |node| {
                let index = "ls /srv/b/v/.glusterfs/indices/xattrop | grep -vc xattrop-";
                let pending = self.field.node(node).sh(index).out.trim().parse().unwrap_or(99);
                let is_alone = self.kinds[&node] == Kind::Stock
                    && self.field.connected(node) < NODES.len() - 1;
                pending + if is_alone { 100 } else { 0 }
            });
            let is_written = Writer::rounds(&self.field.client).0 > count;
            let is_settled = self.are_bricks_settled();
            if missing.iter().sum::<u64>() <= 1 && is_written && is_settled {
                return;
            }
            let why = format!(
                "to be healed, 100 for missing peers: {missing:?}; written: {is_written}; settled: {is_settled}"
            );
            assert!(Instant::now() < end, "{why}\n{}", self.field.logs());
            // Not at the next crawl, but now, if the copies see each other already.
            self.field.gluster(1, "volume heal v");
        }
    }

    /// Stock's daemon starts a brick anew when it takes a later version of the volume from a peer, some seconds after both
    /// say that they are connected. So those daemons have one version, and after that the client is connected to all bricks.
    fn are_bricks_settled(&self) -> bool {
        let version = "grep ^version= /var/lib/glusterd/vols/v/info";
        let of_stock = NODES.into_iter().filter(|node| self.kinds[node] == Kind::Stock);
        let versions: BTreeSet<String> =
            of_stock.map(|node| self.field.node(node).sh(version).out).collect();
        let bricks =
            format!("ss -Htnp state established dport != :{DAEMON_PORT} | grep -c '\"glusterfs\"'");
        versions.len() <= 1 && self.field.client.sh(&bricks).out.trim() == NODES.len().to_string()
    }

    /// Stock's daemon may start a brick twice at once after a reboot, and then neither of them serves. That can happen again
    /// when it is started anew.
    fn see_to_brick(&self, node: usize) {
        let serves = "ss -tnp state established | grep -c glusterfsd";
        let mut end = Instant::now() + BRICK;
        while self.field.node(node).sh(serves).out.trim().parse().unwrap_or(0) < 3 {
            if Instant::now() > end {
                println!("seed {}: stock's daemon has not started its brick", self.seed);
                self.must(node, "pkill -9 -x glusterfsd; true");
                self.field.node(node).end("KILL");
                self.start(node);
                end = Instant::now() + BRICK;
            }
            std::thread::sleep(PAUSE);
        }
    }

    fn tell(&self, node: usize, line: &str, done: &Done) {
        if done.exit != 0 {
            let text = format!("{}{}", done.err, done.out);
            println!("seed {}: node{node}: {line}: {}", self.seed, text.trim());
        }
    }

    fn check(&mut self) {
        self.is_whole();
        let errors = Writer::errors(&self.field.client);
        assert!(errors.is_empty(), "the client saw {errors}\n{}", self.field.logs());
        if !self.are_all(Kind::Ours) && !self.are_all(Kind::Stock) {
            return;
        }
        let node = NODES[usize::try_from(self.changes % 3).unwrap()];
        let line = self.option();
        self.change(node, &line);
        let agreed = match self.are_all(Kind::Ours) {
            true => self.field.agree(&NODES),
            false => self.field.stock_agrees(&NODES),
        };
        agreed.unwrap_or_else(|why| panic!("{why}\n{}", self.field.logs()));
        let info = self.field.must(node, "volume info");
        self.acknowledged.compare(&info).unwrap_or_else(|why| panic!("{why}\n{info}"));
    }
}

/// What became of all walks.
#[derive(Default)]
struct Walks {
    next: AtomicU64,
    failed: Mutex<Vec<String>>,
}

impl Walks {
    fn lane(&self, end: u64, count: u64) {
        loop {
            let seed = self.next.fetch_add(1, Ordering::Relaxed);
            if seed >= end {
                return;
            }
            let mut walk = Walk::begin(seed);
            let done = catch_unwind(AssertUnwindSafe(|| walk.go(count)));
            let Err(panic) = done else { continue };
            let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("borders-{seed}"));
            let _ = std::fs::remove_dir_all(&folder);
            walk.field.keep_logs(&folder);
            let why = panic.downcast_ref::<String>().cloned().unwrap_or_default();
            let why = why.split("\n--- node1").next().unwrap_or_default();
            println!("seed {seed} FAILED: {why}\nlogs: {}", folder.display());
            self.failed.lock().unwrap().push(format!("seed {seed}: {why}"));
        }
    }
}

#[test]
fn a_random_walk_over_the_borders() {
    let (first, count) = (setting("BORDER_SEED", 1), setting("BORDER_WALKS", 1));
    let steps = setting("BORDER_STEPS", 6);
    let walks = Walks { next: AtomicU64::new(first), ..Walks::default() };
    std::thread::scope(|scope| {
        for _ in 0..setting("BORDER_JOBS", 1) {
            scope.spawn(|| walks.lane(first + count, steps));
        }
    });
    let failed = walks.failed.lock().unwrap();
    assert!(failed.is_empty(), "{} of {count} walks:\n{}", failed.len(), failed.join("\n\n"));
}
