//! Bricks in motion: cases for the matrix of deaths, and a removal from its start to its commit.

use crate::matrix::{CREATE, Case, PLAIN, START, STOP};
use crate::mortal::Fuse;
use crate::world::{Command, Life, World};
use glusterd_core::model::DefragStatus;
use glusterd_core::rpc::Dict;
use glusterd_core::serve::handshake::VolfileSource;
use std::time::Duration;

const ADD: Command = Command {
    procedure: 13,
    pairs: &[("volname", "v"), ("count", "1"), ("bricks", " h:/bricks/c ")],
};
const ADD_COPY: Command = Command {
    procedure: 13,
    pairs: &[
        ("volname", "v"),
        ("count", "1"),
        ("replica-count", "3"),
        ("bricks", " h:/bricks/c "),
        ("force", "1"),
    ],
};
const REMOVE: Command = remove("1");
const REMOVE_COMMIT: Command = remove("2");
const REMOVE_FORCE: Command = remove("5");
const REMOVE_STOP: Command = Command {
    procedure: 11,
    pairs: &[
        ("volname", "v"),
        ("rebalance-command", "2"),
        ("cmd-str", "volume remove-brick v h:/bricks/b stop"),
        ("count", "1"),
        ("brick1", "h:/bricks/b"),
    ],
};
const REBALANCE: Command = rebalance("1");
const REBALANCE_STOP: Command = rebalance("2");
const FIX_LAYOUT: Command = rebalance("4");
const REPLACE: Command = Command {
    procedure: 15,
    pairs: &[
        ("volname", "v"),
        ("operation", "GF_REPLACE_OP_COMMIT_FORCE"),
        ("src-brick", "h:/bricks/b"),
        ("dst-brick", "h:/bricks/c"),
    ],
};

const fn remove(action: &'static str) -> Command {
    let pairs: &[(&str, &str)] = match action.as_bytes() {
        b"1" => &[("volname", "v"), ("count", "1"), ("command", "1"), ("brick1", "h:/bricks/b")],
        b"2" => &[("volname", "v"), ("count", "1"), ("command", "2"), ("brick1", "h:/bricks/b")],
        _ => &[("volname", "v"), ("count", "1"), ("command", "5"), ("brick1", "h:/bricks/b")],
    };
    Command { procedure: 14, pairs }
}

const fn rebalance(action: &'static str) -> Command {
    let pairs: &[(&str, &str)] = match action.as_bytes() {
        b"1" => &[("volname", "v"), ("rebalance-command", "1")],
        b"2" => &[("volname", "v"), ("rebalance-command", "2")],
        _ => &[("volname", "v"), ("rebalance-command", "4")],
    };
    Command { procedure: 11, pairs }
}

const TAKEN: &str = "Brick: h:/bricks/c not available. Brick may be containing or be contained by \
                     an existing brick.";

pub const CASES: &[Case] = &[
    Case { name: "add-brick", before: &[PLAIN, START], command: ADD, again: Some(TAKEN) },
    Case { name: "add-brick while stopped", before: &[PLAIN], command: ADD, again: Some(TAKEN) },
    Case {
        name: "add-brick of a copy",
        before: &[CREATE, START],
        command: ADD_COPY,
        // The number of bricks does not fit any more.
        again: Some("Incorrect number of bricks supplied 1 with count 3"),
    },
    Case {
        name: "remove-brick start",
        before: &[PLAIN, START],
        command: REMOVE,
        again: Some(
            "An earlier remove-brick task exists for volume v. Either commit it or stop it before \
             starting a new task.",
        ),
    },
    Case {
        name: "remove-brick stop",
        before: &[PLAIN, START, REMOVE],
        command: REMOVE_STOP,
        again: Some("remove-brick not started for volume v."),
    },
    Case {
        name: "remove-brick force",
        before: &[PLAIN, START],
        command: REMOVE_FORCE,
        again: Some("Incorrect brick h:/bricks/b for volume v"),
    },
    Case {
        name: "rebalance start",
        before: &[PLAIN, START],
        command: REBALANCE,
        again: Some("Rebalance on v is already started"),
    },
    Case {
        name: "rebalance fix-layout",
        before: &[PLAIN, START],
        command: FIX_LAYOUT,
        again: Some("Rebalance on v is already started"),
    },
    Case {
        name: "rebalance stop",
        before: &[PLAIN, START, REBALANCE],
        command: REBALANCE_STOP,
        again: Some("Rebalance not started for volume v."),
    },
    Case {
        name: "replace-brick",
        before: &[CREATE, START],
        command: REPLACE,
        again: Some("brick: h:/bricks/b does not exist in volume: v"),
    },
];

/// How long a removal may take whose process is through at once.
const PATIENCE: Duration = Duration::from_secs(20);

/// Lets the process of a running task say that it is through, and end, until the pool knows.
async fn finish(life: &Life<'_>) {
    let done = async {
        loop {
            let view = life.view();
            let task = view.volume("v").and_then(|volume| volume.task.clone());
            if !task.is_some_and(|task| task.is_running()) {
                return;
            }
            for process in life.world.rebalances("v") {
                let mut report = Dict::new();
                report.set_str("volname", "rebalance/v");
                report.set_int("status", DefragStatus::Complete.code());
                report.set_int("files", 7);
                life.parts.specs.rebalance_report(report);
                life.world.host.kill(process);
            }
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    };
    tokio::time::timeout(PATIENCE, done).await.expect("the task ends");
}

/// Dead at any call between the start of a removal and its commit: it goes on, its end is written
/// once, and when it is committed nothing of it is left.
#[test]
fn a_removal_ends_once() {
    for n in 0.. {
        let world = World::new(n as u64);
        world.prepare(&[PLAIN, START]);
        let fuse = Fuse::new();
        let lived = world.live(&fuse, async |life| {
            fuse.arm(Some(n));
            life.run(REMOVE).await.unwrap();
            finish(life).await;
            life.settle().await;
        });
        world.live(&Fuse::new(), async |life| {
            let at = format!("dead at call {n}");
            assert_eq!(life.faults(), [""; 0], "{at}");
            if life.view().volume("v").is_some_and(|volume| volume.task.is_none()) {
                life.run(REMOVE).await.unwrap_or_else(|no| panic!("{at}: {no:?}"));
            }
            finish(life).await;
            let view = life.view();
            let task = view.volume("v").and_then(|v| v.task.clone()).expect("a removal");
            assert_eq!(task.status, DefragStatus::Complete, "{at}");
            let row = |row: &glusterd_core::model::Progress| (row.task, row.node);
            let rows: Vec<_> = view.progress.values().map(row).collect();
            assert_eq!(rows, [(task.id, view.me)], "{at}");
            // Each process moves seven; what was heard of one before the death counts as well.
            let files = view.progress.values().map(|row| row.counts.files).sum::<u64>();
            assert!([7, 14].contains(&files), "{at}: {files}");

            life.run(REMOVE_COMMIT).await.unwrap_or_else(|no| panic!("{at}: {no:?}"));
            life.settle().await;
            assert_eq!(life.faults(), [""; 0], "{at}");
            let mut views = life.parts.store.subscribe();
            let forgotten = views.wait_for(|versioned| versioned.view.progress.is_empty());
            tokio::time::timeout(PATIENCE, forgotten).await.expect("rows go").unwrap();
            assert_eq!(life.view().volume("v").map(|v| v.bricks.len()), Some(1), "{at}");
            assert_eq!(world.rebalances("v"), [0; 0], "{at}");
        });
        if lived.is_some() {
            assert!(n > 10, "only {n} calls");
            return;
        }
    }
}

/// The daemon stands still, as in a slow commit, for longer than it waits for the last report of a process that has ended.
#[test]
fn tasks_that_end_together_are_all_heard() {
    let world = World::new(1);
    world.prepare(&[PLAIN, START]);
    world.live(&Fuse::new(), async |life| {
        life.run(REBALANCE).await.unwrap();
        let mut create = PLAIN.pairs.to_vec();
        create.retain(|(key, _)| !["volname", "bricks", "volume-id"].contains(key));
        let id = ("volume-id", "00000000-0000-4000-8000-000000000077");
        create.extend([("volname", "w"), ("bricks", " h:/bricks/c h:/bricks/d "), id]);
        life.ask(PLAIN.procedure, &create).await.unwrap();
        life.ask(START.procedure, &[("volname", "w"), ("flags", "0")]).await.unwrap();
        life.ask(REBALANCE.procedure, &[("volname", "w"), ("rebalance-command", "1")])
            .await
            .unwrap();
        life.settle().await;

        let volumes = ["v", "w"];
        volumes.iter().flat_map(|it| world.rebalances(it)).for_each(|it| world.host.kill(it));
        let until = async |is_so: &dyn Fn() -> bool| {
            let wait = async {
                while !is_so() {
                    tokio::time::sleep(Duration::from_millis(1)).await;
                }
            };
            tokio::time::timeout(PATIENCE, wait).await.unwrap();
        };
        until(&|| life.parts.supervisor.rebalances().iter().all(|(_, it)| it.process.is_none()))
            .await;
        tokio::time::sleep(Duration::from_millis(20)).await;
        for volume in volumes {
            let mut report = Dict::new();
            report.set_str("volname", format!("rebalance/{volume}"));
            report.set_int("status", DefragStatus::Complete.code());
            life.parts.specs.rebalance_report(report);
        }
        std::thread::sleep(Duration::from_millis(2100));
        let task = |name| life.view().volume(name).and_then(|it| it.task.clone()).unwrap();
        until(&|| volumes.iter().all(|name| !task(name).is_running())).await;
        assert_eq!(volumes.map(|name| task(name).status), [DefragStatus::Complete; 2]);
    });
}

/// The process copies a large file, whose target may be the brick that is to leave.
#[test]
fn no_removal_begins_while_a_stopped_task_still_moves_files() {
    let world = World::new(1);
    world.prepare(&[PLAIN, START, REBALANCE, REBALANCE_STOP]);
    world.live(&Fuse::new(), async |life| {
        let no = life.run(REMOVE).await.unwrap_err();
        assert!(no.text.starts_with("Rebalance is in progress"), "{no:?}");
        world.rebalances("v").into_iter().for_each(|process| world.host.kill(process));
        life.run(REMOVE).await.unwrap();
    });
}

/// A copy that joins meanwhile keeps the file's former place, and clients read that later. The other commands would cut the move off.
#[test]
fn bricks_stay_as_they_are_while_a_stopped_task_still_moves_files() {
    const ADD_SET: Command = Command {
        procedure: 13,
        pairs: &[
            ("volname", "v"),
            ("count", "2"),
            ("bricks", " h:/bricks/d h:/bricks/e "),
            ("force", "1"),
        ],
    };
    let world = World::new(1);
    world.prepare(&[CREATE, START, ADD_SET, REBALANCE, REBALANCE_STOP]);
    world.live(&Fuse::new(), async |life| {
        const ADD_COPIES: Command = Command {
            procedure: 13,
            pairs: &[
                ("volname", "v"),
                ("count", "2"),
                ("replica-count", "3"),
                ("bricks", " h:/bricks/f h:/bricks/g "),
                ("force", "1"),
            ],
        };
        for command in [ADD_COPIES, REPLACE, REBALANCE, STOP, crate::snapshots::TAKE] {
            let no = life.run(command).await.unwrap_err();
            assert!(no.text.starts_with("Rebalance is in progress"), "{no:?}");
        }
        world.rebalances("v").into_iter().for_each(|process| world.host.kill(process));
        life.run(STOP).await.unwrap();
    });
}
