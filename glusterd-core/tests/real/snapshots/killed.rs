//! A node of three dies at a seeded moment of a command on snapshots: the command is wholly done or wholly
//! absent, no brick snapshot is left, and a client that writes to another volume never sees an error.
//!
//! A few strikes in the gate, on btrfs. A big run: `KILL_RUNS=200 cargo test -p glusterd-core --test real snapshots::killed`;
//! on thin volumes: the same test program under `scripts/own-kernel`.

use std::time::{Duration, Instant};

use super::{copies, delete_unused_bricks, make_bricks, on_thin_volumes};
use crate::dice::{Random, setting};
use crate::field::{Backend, Field, Plan, SETTLE};
use crate::writer::Writer;

const NODES: [usize; 3] = [1, 2, 3];

/// What all nodes say.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Seen {
    snapshots: Vec<String>,
    active: usize,
    /// Names, and for each whether it lies on snapshots of bricks.
    volumes: Vec<(String, String)>,
}

impl Seen {
    fn at(field: &Field, node: usize) -> Option<Seen> {
        let list = field.gluster(node, "snapshot list");
        let info = field.gluster(node, "snapshot info");
        let volumes = field.gluster(node, "volume info");
        if [&list, &info, &volumes].iter().any(|done| done.exit != 0) {
            return None;
        }
        let names = list.out.lines().filter(|line| !line.contains("No snapshots"));
        let name = |text: &str| text.lines().next().unwrap_or_default().to_owned();
        let place = |text: &str| {
            let brick = text.lines().find(|line| line.starts_with("Brick1"));
            brick.unwrap_or_default().to_owned()
        };
        let volumes = volumes.out.split("Volume Name: ").skip(1);
        Some(Seen {
            snapshots: names.map(str::to_owned).collect(),
            active: info.out.matches(": Started").count(),
            volumes: volumes.map(|text| (name(text), place(text))).collect(),
        })
    }

    /// Brick snapshots that each node has to have for it.
    fn copies(&self) -> usize {
        let on_copies = |(_, brick): &&(String, String)| brick.contains("/run/gluster/snaps/");
        self.snapshots.len() + self.volumes.iter().filter(on_copies).count()
    }

    fn has(&self, name: &str) -> bool {
        self.snapshots.iter().any(|known| known == name)
    }
}

fn field(runs: u64) -> Field {
    let limit = Duration::from_secs(900 + runs * 60);
    let field = Field::pool(Plan { session_ttl_s: 4, limit, ..Plan::of(Backend::Local, 3) }, 3);
    field.each(&NODES, |node| make_bricks(field.node(node)));
    field.must(1, "volume create keep replica 3 node{1,2,3}:/srv/b2/brick");
    field.must(1, "volume start keep");
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b1/brick");
    field.must(1, "volume start v");
    field.mount("keep");
    field
}

/// The next command of a life: what it needs is there by then.
fn command(point: u64) -> &'static str {
    const LIFE: [&str; 8] = [
        "snapshot create a keep no-timestamp",
        "snapshot create b v no-timestamp",
        "snapshot activate a",
        "snapshot clone c a",
        "snapshot deactivate a",
        "snapshot restore b",
        "snapshot delete a",
        "volume delete c",
    ];
    LIFE[(point % LIFE.len() as u64) as usize]
}

/// Whether the change is there that the command is to make.
fn is_done(command: &str, seen: &Seen) -> bool {
    let has_clone = seen.volumes.iter().any(|(name, _)| name == "c");
    match command {
        "snapshot create a keep no-timestamp" => seen.has("a"),
        "snapshot create b v no-timestamp" => seen.has("b"),
        "snapshot activate a" => seen.active == 1,
        "snapshot deactivate a" => seen.active == 0,
        "snapshot clone c a" => has_clone,
        "snapshot restore b" => !seen.has("b"),
        "snapshot delete a" => !seen.has("a"),
        _ => !has_clone,
    }
}

/// All nodes say the same, and have the brick snapshots for it and no others.
fn settled(field: &Field, place: &str) -> Seen {
    let end = Instant::now() + SETTLE;
    loop {
        let seen = field.each(&NODES, |node| Seen::at(field, node));
        let copies = field.each(&NODES, |node| copies(field.node(node)).len());
        if let Some(first) = &seen[0]
            && seen.iter().all(|other| other.as_ref() == Some(first))
            && copies.iter().all(|count| *count == first.copies())
        {
            return first.clone();
        }
        // The bricks of a deleted clone stay until somebody deletes them.
        if place.contains("volume delete") || place == command(0) {
            delete_unused_bricks(field.node(1));
        }
        assert!(Instant::now() < end, "{place}: {copies:?} of {seen:?}\n{}", field.logs());
        std::thread::sleep(Duration::from_millis(200));
    }
}

#[test]
fn a_command_that_loses_a_node_is_wholly_done_or_wholly_absent() {
    let runs = setting("KILL_RUNS", 8);
    let mut random = Random(setting("KILL_SEED", 20_264));
    let field = field(runs);
    let writer = Writer::begin_fast(&field.client);
    // About as long as a command takes. Under a kernel of its own programs start slowly.
    let longest = if on_thin_volumes() { 8000 } else { 500 };
    let mut done_at_once = 0;
    for point in 0..runs {
        let line = command(point);
        if line.starts_with("snapshot restore") {
            field.must(1, "volume stop v");
        }
        let before = settled(&field, line);
        let (server, victim) = (*random.of(&NODES), *random.of(&NODES));
        let delay = Duration::from_millis(20 + random.below(longest));
        let place = format!("{point}: `{line}` at node{server}, node{victim} dies after {delay:?}");
        let said = std::thread::scope(|scope| {
            let said = scope.spawn(|| field.gluster(server, line));
            std::thread::sleep(delay);
            field.kill(victim);
            let said = said.join().unwrap();
            field.start(victim);
            said
        });
        let after = settled(&field, &place);
        let done = is_done(line, &after);
        assert!(done || after == before, "{place}: {said:?}\n{before:?}\n{after:?}");
        assert!(done || said.exit != 0, "{place}: reported as done: {said:?}");
        println!("{place}: exit {}, done {done}", said.exit);
        done_at_once += u64::from(done);
        if !done {
            field.until("the same again", SETTLE, |field| {
                field.gluster(1, line).exit == 0
                    || Seen::at(field, 1).is_some_and(|now| is_done(line, &now))
            });
        }
        if line.starts_with("snapshot restore") {
            field.until("started again", SETTLE, |field| {
                field.gluster(1, "volume start v").exit == 0
            });
        }
    }
    let (rounds, longest) = writer.end(&field.client);
    println!(
        "{done_at_once} of {runs} done at once; {rounds} rounds of the client, the longest {longest:?}"
    );
}
