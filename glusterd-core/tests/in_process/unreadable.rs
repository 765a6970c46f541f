//! A record that a node cannot read, as one of a newer daemon, counts neither as deleted nor as unchanged.

use crate::growing::{CREATE, START, bricks};
use crate::members::{done, formed, set, simple};
use crate::pool::Pool;
use coord_api::{CoordinatorExt, ReadOpts, Txn};
use glusterd_core::model::VolumeName;

fn is_held(pool: &Pool, at: usize) -> bool {
    let why = pool.parts(at).store.readiness().borrow().why_held();
    why.is_some_and(|why| why.contains("cannot read the record") && why.contains("newer daemon"))
}

#[test]
fn a_node_is_held_until_it_can_read_all_records() {
    let mut pool = formed(3, 147);
    done(bricks(&pool, CREATE, "h1:/bricks/a h2:/bricks/a"));
    done(simple(&pool, 0, START, "v"));
    pool.settle();
    let key = pool.parts(0).store.pool().volume(&VolumeName::parse("v").unwrap());
    let service = pool.mem.connect("");
    let former = pool.wait(service.get(&key, ReadOpts::default())).unwrap().0.unwrap().value;
    pool.wait(service.txn(Txn::new().put(&key, r#"{"format":99}"#))).unwrap();
    // One with a brick and one without begin anew; the first one has seen it as a change.
    for at in [1, 2] {
        pool.kill(at);
        pool.start(at);
    }
    pool.until("all are held", |pool| (0..3).all(|at| is_held(pool, at)));
    let no = set(&pool, 0, "v", "64MB").wait().unwrap().unwrap_err();
    assert!(no.text.contains("cannot read the record"), "{no:?}");
    for at in 0..3 {
        assert!(pool.view(at).volume("v").is_some_and(|it| it.is_started()), "{at}");
        assert!(pool.nodes[at].work().join("vols/v/info").exists(), "{at}");
    }

    pool.wait(service.txn(Txn::new().put(&key, former))).unwrap();
    pool.until("none is held", |pool| (0..3).all(|at| !is_held(pool, at)));
    done(set(&pool, 2, "v", "64MB"));
    pool.settle();
    assert_eq!(pool.faults(), [""; 0]);
}
