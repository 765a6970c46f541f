//! The process has no file descriptors for a while. This is a program of its own, since other tests need theirs.

use backend_local::{LocalConfig, LocalStore};
use coord_api::{Key, Space, SpaceKind, Txn};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use std::time::{Duration, Instant};
use tokio::time::sleep;

/// A member that is alone would take no change until its restart.
#[tokio::test]
async fn a_snapshot_waits_for_a_descriptor() {
    let dir = tempfile::tempdir().unwrap();
    let store = LocalStore::open(&LocalConfig::new(dir.path())).await.unwrap();
    let (handle, space) = (store.handle(), Space::new("config").unwrap());
    handle.ensure_space(&space, SpaceKind::Persistent).await.unwrap();
    let change = || handle.txn(Txn::new().put(&Key::new(&space, "a").unwrap(), "1"));
    change().await.unwrap();

    let usual = getrlimit(Resource::Nofile);
    setrlimit(Resource::Nofile, Rlimit { current: Some(3), ..usual }).unwrap();
    store.snapshot().await.unwrap();
    sleep(Duration::from_secs(1)).await;
    setrlimit(Resource::Nofile, usual).unwrap();

    change().await.unwrap();
    let until = Instant::now() + Duration::from_secs(30);
    while !dir.path().join("snapshot").exists() {
        assert!(Instant::now() < until, "the snapshot was never written");
        sleep(Duration::from_millis(20)).await;
    }
    store.shut_down().await;
}
