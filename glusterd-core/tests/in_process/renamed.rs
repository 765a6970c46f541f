//! A node gets another name in a pool in memory, where daemons die at any time.

use crate::members::{create, done, formed, simple, whole};
use crate::pool::Pool;
use crate::web::{ask, served, with_tokens};
use axum::body::Body;
use axum::http::{Request, StatusCode};

const START: u32 = 8;

/// Of the third node, by process.
fn bricks(pool: &Pool) -> Vec<i32> {
    let processes = pool.nodes[2].machine.processes();
    let bricks = processes.iter().filter(|process| process.option("--brick-name").is_some());
    bricks.map(|process| process.pid).collect()
}

pub fn rename(pool: &Pool, old: &str, new: &str) -> (StatusCode, String) {
    let request = Request::post(format!("/api/v1/nodes/{old}/rename"))
        .header("authorization", "Bearer 22222222222222222222")
        .header("content-type", "application/json");
    let body = Body::from(format!(r#"{{"name": "{new}"}}"#));
    ask(pool, &served(pool, 0), request.body(body).unwrap())
}

#[test]
fn a_renamed_node_keeps_its_bricks_whoever_dies() {
    let mut pool = formed(3, 71);
    with_tokens(&pool, 0);
    done(create(&pool, 0, "v"));
    done(simple(&pool, 1, START, "v"));
    let (status, text) = rename(&pool, "h3", "n3");
    assert!(status == StatusCode::CONFLICT && text.contains("nobody answers"), "{text}");

    // The machine has the name, and tells its addresses when its daemon starts.
    pool.nodes[2].machine.add_local("n3");
    pool.nodes.iter().for_each(|node| node.machine.set_reachable("n3", true));
    pool.kill(2);
    pool.start(2);
    whole(&pool, 3);
    let processes = bricks(&pool);
    let (status, text) = rename(&pool, "h3", "n3");
    assert!(status == StatusCode::OK && text.contains("n3"), "{text}");
    for at in [2, 0, 1] {
        pool.settle();
        assert_eq!(pool.faults(), [""; 0]);
        pool.kill(at);
        pool.start(at);
        whole(&pool, 3);
    }
    pool.settle();
    assert_eq!(bricks(&pool), processes, "the brick runs on");
    assert_eq!(pool.view(1).volumes["v"].bricks[2].host, "n3");
}
