//! Bricks that share a process, beside a change of an option that a process has once for all of them.

use crate::growing::START;
use crate::members::{SET, create, done, formed, simple};
use crate::pool::Pool;
use async_trait::async_trait;
use glusterd_core::cli::ROWS;
use glusterd_core::model::{Refusal, VolumeName};
use glusterd_core::ops::{Access, Commit, Operation, PlanContext};
use glusterd_core::rpc::Dict;
use std::sync::atomic::{AtomicBool, Ordering};

/// A command between whose plan and commit another node starts the volume `w`.
struct Overtaken<'a> {
    pool: &'a Pool,
    command: Box<dyn Operation>,
    is_first: AtomicBool,
}

#[async_trait]
impl Operation for Overtaken<'_> {
    fn access(&self) -> Access {
        self.command.access()
    }

    async fn run(&self, cx: &PlanContext<'_>, reply: &mut Dict) -> Result<Option<Commit>, Refusal> {
        let plan = self.command.run(cx, reply).await;
        if self.is_first.swap(false, Ordering::Relaxed) {
            // The pool's methods block on a runtime of their own.
            let start = || done(simple(self.pool, 1, START, "w"));
            std::thread::scope(|scope| drop(scope.spawn(start)));
        }
        plan
    }
}

fn switch_on(volume: &'static str, key: &'static str) -> [(&'static str, &'static str); 4] {
    [("volname", volume), ("key1", key), ("value1", "on"), ("count", "1")]
}

#[test]
fn a_volume_joins_no_process_whose_options_are_being_changed() {
    let pool = formed(3, 260);
    done(pool.begin(0, SET, &switch_on("all", "cluster.brick-multiplex")));
    for name in ["v", "w", "x"] {
        done(create(&pool, 0, name));
    }
    done(simple(&pool, 0, START, "v"));
    pool.settle();
    let mut request = Dict::new();
    for (key, value) in switch_on("v", "server.root-squash") {
        request.set_str(key, value);
    }
    let command = (ROWS.iter().find(|it| it.procedure == SET).unwrap().parse)(&request).unwrap();
    let overtaken = Overtaken { pool: &pool, command, is_first: AtomicBool::new(true) };
    pool.wait(pool.parts(0).engine.run(&overtaken, &mut request)).unwrap();
    // Once the change is made, a volume with the same value may join.
    done(pool.begin(0, SET, &switch_on("x", "server.root-squash")));
    done(simple(&pool, 0, START, "x"));
    pool.settle();
    for at in 0..3 {
        let pid = |name: &str| {
            let (volume, path) = (VolumeName::parse(name).unwrap(), format!("/bricks/{name}"));
            pool.parts(at).supervisor.brick(&volume, &path).unwrap().pid
        };
        assert_ne!(pid("v"), pid("w"));
        assert_eq!(pid("v"), pid("x"));
    }
}
