//! Commands on snapshots for the matrix: a snapshot is there with all its bricks, or there is nothing of it.

use crate::matrix::{CREATE, Case, DELETE, START, STOP};
use crate::mortal::Fuse;
use crate::web::WrittenCommands;
use crate::world::{Command, World};
use glusterd_core::serve::Commands;
use glusterd_core::store::history::ChangeAuthor;
use std::sync::Arc;

pub const TAKE: Command = Command {
    procedure: 39,
    pairs: &[("type", "1"), ("snapname", "s"), ("volname1", "v"), ("no-timestamp", "1")],
};
const TAKE_ANOTHER: Command = Command {
    procedure: 39,
    pairs: &[("type", "1"), ("snapname", "t"), ("volname1", "v"), ("no-timestamp", "1")],
};
const REMOVE: Command =
    Command { procedure: 39, pairs: &[("type", "2"), ("sub-cmd", "2"), ("snapname", "s")] };
const RESTORE: Command = Command { procedure: 39, pairs: &[("type", "3"), ("snapname", "s")] };
const RESTORE_ANOTHER: Command =
    Command { procedure: 39, pairs: &[("type", "3"), ("snapname", "t")] };
const ACTIVATE: Command = Command { procedure: 39, pairs: &[("type", "4"), ("snapname", "s")] };
const DEACTIVATE: Command = Command { procedure: 39, pairs: &[("type", "5"), ("snapname", "s")] };
const CLONE: Command =
    Command { procedure: 39, pairs: &[("type", "9"), ("snapname", "s"), ("clonename", "c")] };
const DELETE_CLONE: Command = Command { procedure: DELETE.procedure, pairs: &[("volname", "c")] };

pub const CASES: &[Case] = &[
    Case {
        name: "snapshot create",
        before: &[CREATE, START],
        command: TAKE,
        again: Some("Snapshot s already exists"),
    },
    Case {
        name: "snapshot activate",
        before: &[CREATE, START, TAKE],
        command: ACTIVATE,
        again: Some("Snapshot s is already activated."),
    },
    Case {
        name: "snapshot deactivate",
        before: &[CREATE, START, TAKE, ACTIVATE],
        command: DEACTIVATE,
        again: Some("Snapshot s is already deactivated."),
    },
    Case {
        name: "snapshot delete",
        before: &[CREATE, START, TAKE, ACTIVATE],
        command: REMOVE,
        again: Some("Snapshot (s) does not exist"),
    },
    Case {
        name: "snapshot restore",
        before: &[CREATE, START, TAKE, STOP],
        command: RESTORE,
        again: Some("Snapshot (s) does not exist"),
    },
    Case {
        name: "snapshot restore of a restored volume",
        before: &[CREATE, START, TAKE, TAKE_ANOTHER, STOP, RESTORE],
        command: RESTORE_ANOTHER,
        again: Some("Snapshot (t) does not exist"),
    },
    Case {
        name: "snapshot clone",
        before: &[CREATE, START, TAKE, ACTIVATE],
        command: CLONE,
        again: Some("Volume with name:c already exists"),
    },
    Case {
        name: "delete of a clone",
        before: &[CREATE, START, TAKE, ACTIVATE, CLONE],
        command: DELETE_CLONE,
        again: Some("Volume c does not exist"),
    },
];

/// Neither the one of a snapshot comes back with it, nor does a clone begin with one.
#[test]
fn when_snapshots_are_taken_is_the_volumes_own() {
    let world = World::new(1);
    world.prepare(&[CREATE, START]);
    let seen = world.live(&Fuse::new(), async |life| {
        let schedule = async |value: &str| {
            let pairs =
                [("volname", "v"), ("key1", "user.snapshots"), ("value1", value), ("count", "1")];
            life.ask(12, &pairs).await.unwrap();
        };
        schedule("hourly=2").await;
        life.run(TAKE).await.unwrap();
        life.run(ACTIVATE).await.unwrap();
        life.run(CLONE).await.unwrap();
        schedule("off").await;
        life.run(STOP).await.unwrap();
        life.run(RESTORE).await.unwrap();
        let view = life.view();
        ["v", "c"].map(|name| {
            view.volume(name).unwrap().options.value("user.snapshots").map(str::to_owned)
        })
    });
    assert_eq!(seen, Some([Some("off".to_owned()), None]));
}

/// As on any other disk: the brick that took its place has yet to be healed.
#[test]
fn a_replaced_brick_of_a_restored_volume_stays_until_it_is_deleted() {
    let world = World::new(2);
    world.prepare(&[CREATE, START, TAKE, STOP, RESTORE, START]);
    let lived = world.live(&Fuse::new(), async |life| {
        let old = life.view().volume("v").unwrap().bricks[1].spec().to_string();
        let operation = ("operation", "GF_REPLACE_OP_COMMIT_FORCE");
        let (source, target) = (("src-brick", old.as_str()), ("dst-brick", "h:/bricks/c"));
        life.ask(15, &[("volname", "v"), operation, source, target]).await.unwrap();
        life.settle().await;
        assert_eq!(world.host.snapshots.names().len(), 2);
        let commands = Commands::new(life.parts.engine.clone(), Arc::<WrittenCommands>::default());
        let delete = async |brick: &str, yes| {
            commands.delete_brick(&ChangeAuthor::default(), brick, yes).await
        };
        assert!(delete("h:/bricks/a", true).await.is_err(), "it is the volume's");
        assert_eq!(delete(&old, false).await.unwrap().volume, "v");
        life.settle().await;
        assert_eq!(world.host.snapshots.names().len(), 2);
        delete(&old, true).await.unwrap();
        life.settle().await;
        assert_eq!(world.host.snapshots.names().len(), 1);
        assert_eq!(life.faults(), [""; 0]);
    });
    assert!(lived.is_some());
}
