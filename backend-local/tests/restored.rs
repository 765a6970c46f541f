//! Masters whose folder is restored from a backup, moved, or set back by a snapshot of the disk: nothing that
//! was confirmed vanishes, and nobody is left behind for good.

mod memberships;

use backend_local::{LocalConfig, StoreMembership};
use coord_api::{Coordinator, CoordinatorExt, ReadOpts, Txn};
use memberships::{SOON, config, free_port, invited, key, masters, members, opened, put, value};
use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};

struct Pool {
    dir: tempfile::TempDir,
    port: u16,
    memberships: Vec<Option<StoreMembership>>,
}

impl Pool {
    async fn start(nodes: u8) -> Pool {
        let dir = tempfile::tempdir().unwrap();
        let mut pool = Pool { dir, port: free_port(), memberships: Vec::new() };
        for n in 1..=nodes {
            let membership = opened(&pool.config(n)).await;
            if n > 1 {
                invited(pool.membership(1), &membership, n).await;
            }
            pool.memberships.push(Some(membership));
            members(pool.membership(1), n.into()).await;
        }
        masters(pool.membership(1), if nodes == 2 { 1 } else { nodes.into() }).await;
        // A master is listed from the first step of its admission on; these changes follow the second.
        pool.agrees(&[]).await;
        pool
    }

    fn config(&self, n: u8) -> LocalConfig {
        config(self.dir.path(), n, self.port)
    }

    fn folder(&self, n: u8) -> PathBuf {
        self.config(n).dir
    }

    fn saved(&self, n: u8) -> PathBuf {
        self.dir.path().join(format!("saved{n}"))
    }

    fn membership(&self, n: u8) -> &StoreMembership {
        self.memberships[usize::from(n) - 1].as_ref().expect("it runs")
    }

    fn handle(&self, n: u8) -> Arc<dyn Coordinator> {
        self.membership(n).handle()
    }

    async fn stop(&mut self, nodes: &[u8]) {
        for n in nodes {
            if let Some(membership) = self.memberships[usize::from(*n) - 1].take() {
                membership.shut_down().await;
            }
        }
    }

    async fn open(&mut self, nodes: &[u8]) {
        for n in nodes {
            let membership =
                StoreMembership::open(self.config(*n), Duration::from_millis(50)).await.unwrap();
            self.memberships[usize::from(*n) - 1] = Some(membership);
        }
    }

    /// A backup: other files with the same content.
    async fn back_up(&mut self, nodes: &[u8]) {
        self.stop(nodes).await;
        for n in nodes {
            run("cp", &["-a".into(), self.folder(*n), self.saved(*n)]);
        }
        self.open(nodes).await;
        // One that is stopped while it opens may go on for a moment.
        for n in nodes {
            put(&self.handle(*n), "backed-up").await;
        }
    }

    fn restore(&self, n: u8) {
        std::fs::remove_dir_all(self.folder(n)).unwrap();
        run("cp", &["-a".into(), self.saved(n), self.folder(n)]);
    }

    /// What a snapshot of the disk keeps: the very files.
    async fn snapshot(&mut self, nodes: &[u8]) {
        self.stop(nodes).await;
        for n in nodes {
            std::fs::rename(self.folder(*n), self.saved(*n)).unwrap();
            run("cp", &["-a".into(), self.saved(*n), self.folder(*n)]);
        }
        self.open(nodes).await;
    }

    fn set_back(&self, n: u8) {
        std::fs::remove_dir_all(self.folder(n)).unwrap();
        std::fs::rename(self.saved(n), self.folder(n)).unwrap();
    }

    /// Every node that runs sees all of it, and a change through it works.
    async fn agrees(&self, names: &[&str]) {
        for (at, membership) in self.memberships.iter().enumerate() {
            let Some(membership) = membership else { continue };
            for name in names {
                assert!(value(&membership.handle(), name).await.is_some(), "{name} at {}", at + 1);
            }
            put(&membership.handle(), &format!("through{}", at + 1)).await;
        }
    }

    async fn says(&self, n: u8, part: &str) {
        let deadline = Instant::now() + SOON;
        loop {
            let trouble = self.membership(n).problem();
            if trouble.as_ref().is_some_and(|trouble| trouble.why.contains(part)) {
                return;
            }
            assert!(Instant::now() < deadline, "{n} says {trouble:?} and not {part}");
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }
}

fn run(program: &str, args: &[PathBuf]) {
    assert!(Command::new(program).args(args).status().unwrap().success(), "{program} {args:?}");
}

async fn refuses(c: &Arc<dyn Coordinator>) {
    let change = Txn::new().put(&key("not-now"), "x").within(Duration::from_secs(3));
    c.txn(change).await.unwrap_err();
}

/// One that was away and one that was restored would be a majority without the last changes.
#[tokio::test(flavor = "multi_thread")]
async fn a_restored_master_waits_for_those_who_know() {
    let mut pool = Pool::start(3).await;
    pool.stop(&[3]).await;
    put(&pool.handle(1), "old").await;
    pool.back_up(&[2]).await;
    put(&pool.handle(1), "new").await;
    pool.stop(&[1, 2]).await;
    pool.restore(2);
    pool.open(&[2, 3]).await;
    pool.says(2, "is a copy").await;
    refuses(&pool.handle(3)).await;
    pool.open(&[1]).await;
    pool.agrees(&["old", "new"]).await;
    pool.stop(&[1]).await;
    pool.agrees(&["old", "new"]).await;
    pool.stop(&[2, 3]).await;
}

/// Two of three are restored while the third runs on, and then all start again.
#[tokio::test(flavor = "multi_thread")]
async fn a_restored_majority_takes_over_what_the_third_has() {
    let mut pool = Pool::start(3).await;
    put(&pool.handle(1), "old").await;
    pool.back_up(&[2, 3]).await;
    for name in ["a", "b", "c"] {
        put(&pool.handle(2), name).await;
    }
    // Two masters are enough for a change, so the third may not have the last one yet.
    pool.agrees(&["c"]).await;
    pool.stop(&[2, 3]).await;
    pool.restore(2);
    pool.restore(3);
    pool.open(&[2, 3]).await;
    pool.agrees(&["old", "a", "b", "c"]).await;
    pool.stop(&[1, 2, 3]).await;
    pool.open(&[2, 3, 1]).await;
    pool.agrees(&["old", "a", "b", "c"]).await;
    pool.stop(&[1, 2, 3]).await;
}

/// The same by snapshots of the disk, which leave no trace in the folder.
#[tokio::test(flavor = "multi_thread")]
async fn a_majority_that_was_set_back_takes_over_what_the_third_has() {
    let mut pool = Pool::start(3).await;
    put(&pool.handle(1), "old").await;
    pool.snapshot(&[2, 3]).await;
    for name in ["a", "b", "c"] {
        put(&pool.handle(2), name).await;
    }
    // Two masters are enough for a change, so the third may not have the last one yet.
    pool.agrees(&["c"]).await;
    pool.stop(&[2, 3]).await;
    pool.set_back(2);
    pool.set_back(3);
    pool.open(&[2, 3]).await;
    pool.agrees(&["old", "a", "b", "c"]).await;
    pool.stop(&[1, 2, 3]).await;
}

/// If only those who lack it are there, they cannot know; the third does not give up what it has.
#[tokio::test(flavor = "multi_thread")]
async fn who_has_more_than_the_others_keeps_it_and_says_so() {
    let mut pool = Pool::start(3).await;
    pool.stop(&[3]).await;
    put(&pool.handle(1), "old").await;
    pool.snapshot(&[2]).await;
    put(&pool.handle(1), "new").await;
    pool.stop(&[1, 2]).await;
    pool.set_back(2);
    pool.open(&[2, 3]).await;
    put(&pool.handle(2), "without-new").await;
    pool.open(&[1]).await;
    // The node uses the store of the others meanwhile.
    assert!(value(&pool.handle(1), "without-new").await.is_some());
    tokio::time::sleep(Duration::from_secs(2)).await;
    pool.stop(&[1]).await;
    let config = pool.config(1);
    let kept = backend_local::offline(&config).await.unwrap();
    let (found, _) = kept.get(&key("new"), ReadOpts::default()).await.unwrap();
    assert!(found.is_some(), "it keeps what was confirmed");
    kept.close().await.unwrap();
    drop(kept);
    pool.stop(&[1, 2, 3]).await;
}

/// Moved to new disks, all of them or the only one: everybody goes on.
#[tokio::test(flavor = "multi_thread")]
async fn moved_folders_go_on() {
    let mut pool = Pool::start(3).await;
    put(&pool.handle(1), "old").await;
    pool.back_up(&[1, 2, 3]).await;
    pool.stop(&[1, 2, 3]).await;
    (1..=3).for_each(|n| pool.restore(n));
    pool.open(&[1, 2, 3]).await;
    pool.agrees(&["old"]).await;
    pool.stop(&[1, 2, 3]).await;

    let mut pool = Pool::start(1).await;
    put(&pool.handle(1), "old").await;
    pool.back_up(&[1]).await;
    pool.stop(&[1]).await;
    pool.restore(1);
    pool.open(&[1]).await;
    pool.agrees(&["old"]).await;
    pool.stop(&[1]).await;
}

/// The only master of two is restored: its follower has what it lacks.
#[tokio::test(flavor = "multi_thread")]
async fn the_master_of_two_takes_back_what_its_follower_has() {
    let mut pool = Pool::start(2).await;
    put(&pool.handle(1), "old").await;
    let deadline = Instant::now() + SOON;
    while !pool.folder(2).join("marker").exists() {
        assert!(Instant::now() < deadline, "it does not follow");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    tokio::time::sleep(Duration::from_secs(1)).await;
    pool.back_up(&[1]).await;
    for name in ["a", "b", "c"] {
        put(&pool.handle(2), name).await;
    }
    // Nobody waits for a follower.
    tokio::time::sleep(Duration::from_secs(2)).await;
    pool.stop(&[1]).await;
    pool.restore(1);
    pool.open(&[1]).await;
    pool.agrees(&["old", "a", "b", "c"]).await;
    // Without the follower it does not lead: it may lack something again.
    pool.stop(&[1, 2]).await;
    pool.restore(1);
    pool.open(&[1]).await;
    pool.says(1, "is a copy").await;
    refuses(&pool.handle(1)).await;
    pool.open(&[2]).await;
    pool.agrees(&["old", "a", "b", "c"]).await;
    pool.stop(&[1, 2]).await;
}

/// The files keep their inodes then, so only a marker that was replaced since tells the backup.
#[tokio::test(flavor = "multi_thread")]
async fn the_restarted_master_of_two_notices_a_backup_that_is_written_over_its_folder() {
    let mut pool = Pool::start(2).await;
    while !pool.folder(2).join("marker").exists() {
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    // It is admitted a moment later.
    tokio::time::sleep(Duration::from_secs(2)).await;
    pool.stop(&[1]).await;
    pool.open(&[1]).await;
    pool.agrees(&[]).await;
    // Longer than the marker's period, so that no file changes while it is copied.
    let rest = || tokio::time::sleep(Duration::from_secs(7));
    rest().await;
    run("cp", &["-a".into(), pool.folder(1), pool.saved(1)]);
    put(&pool.handle(2), "new").await;
    rest().await;
    pool.stop(&[1]).await;
    run("cp", &["-a".into(), pool.saved(1).join("."), pool.folder(1)]);
    pool.open(&[1]).await;
    pool.agrees(&["new"]).await;
    pool.stop(&[1, 2]).await;
}

/// A copy of the third master's folder runs on a ninth machine: with an address of its own, and with the original's.
#[tokio::test(flavor = "multi_thread")]
async fn a_copy_of_a_master_gives_way_to_it() {
    let mut pool = Pool::start(3).await;
    pool.back_up(&[3]).await;
    let (original, ninth) = (pool.config(3), pool.config(9));
    for (number, address) in [&ninth.address, &original.address].into_iter().enumerate() {
        let dir = pool.dir.path().join(format!("copy{number}"));
        run("cp", &["-a".into(), pool.saved(3), dir.clone()]);
        let (name, address) = (original.name.clone(), address.clone());
        let config = LocalConfig { dir, name, address, ..ninth.clone() };
        let copy = StoreMembership::open(config, Duration::from_millis(50)).await.unwrap();
        let deadline = Instant::now() + SOON;
        while !copy.data_problem().is_some_and(|why| why.contains(&original.address)) {
            let members = pool.membership(1).members().await.unwrap();
            assert!(members.iter().all(|it| it.address != ninth.address), "{members:?}");
            assert!(Instant::now() < deadline, "the copy runs on");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        assert_eq!(pool.membership(3).data_problem(), None);
        pool.agrees(&[]).await;
        copy.shut_down().await;
    }
}
