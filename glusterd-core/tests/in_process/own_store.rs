//! What a node does to the built-in store by itself.

use crate::matrix::CREATE;
use crate::members::formed;
use crate::mortal::Fuse;
use crate::world::{Life, World};
use async_trait::async_trait;
use coord_api::{CarriedRecords, Result, Revision, mem::Mem};
use glusterd_core::membership::{OwnStore, keep_masters, return_to_own_store};
use glusterd_core::model::{NodeId, Peer, PeerState};
use glusterd_core::rpc::join::JoinReq;
use glusterd_core::store::{Edit, Pool, Readiness, Store, View};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::time::sleep;
use uuid::Uuid;

const MINUTE: Duration = Duration::from_secs(60);

/// A built-in store; `has_keys`: every member of the pool has been there.
#[derive(Debug, Default)]
pub struct FakeOwnStore {
    pub has_keys: bool,
    pub has_joined: bool,
    pub was_left: AtomicBool,
    pub was_removed: AtomicBool,
    /// The masters that it was told, each time.
    pub masters: Mutex<Vec<Vec<NodeId>>>,
}

#[async_trait]
impl OwnStore for FakeOwnStore {
    fn request(&self) -> Result<String> {
        Ok("key".to_owned())
    }

    async fn invite(&self, _: &str, _: NodeId, _: &str) -> Result<String> {
        Ok("invitation".to_owned())
    }

    fn authorities(&self) -> BTreeSet<String> {
        BTreeSet::new()
    }

    fn authorities_in(&self, _: &str) -> Result<BTreeSet<String>> {
        Ok(BTreeSet::new())
    }

    async fn knows_key_of(&self, _: NodeId) -> Result<bool> {
        Ok(self.has_keys)
    }

    async fn renew_authority(&self) -> Result<()> {
        Ok(())
    }

    fn set_host_names(&self, _: &[&Peer]) {}

    fn was_removed(&self) -> bool {
        self.was_removed.load(Ordering::SeqCst)
    }

    fn forget_removal(&self) -> Result<()> {
        self.was_removed.store(false, Ordering::SeqCst);
        Ok(())
    }

    async fn join(&self, _: &str, _: &str, _: CarriedRecords) -> Result<()> {
        self.was_left.store(true, Ordering::SeqCst);
        Ok(())
    }

    async fn leave(&self, _: CarriedRecords) -> Result<bool> {
        Ok(false)
    }

    async fn abandon(&self) -> Result<()> {
        self.was_left.store(true, Ordering::SeqCst);
        Ok(())
    }

    async fn remove(&self, _: NodeId) -> Result<()> {
        Ok(())
    }

    async fn members(&self) -> Result<Vec<NodeId>> {
        Ok(Vec::new())
    }

    async fn admitted(&self) -> Result<BTreeMap<NodeId, u64>> {
        Ok(BTreeMap::new())
    }

    async fn set_masters(&self, nodes: &[NodeId]) -> Result<()> {
        self.masters.lock().push(nodes.to_vec());
        Ok(())
    }

    fn is_unreached(&self) -> bool {
        false
    }

    fn data_problem(&self) -> Option<String> {
        None
    }

    fn divergence(&self) -> Option<String> {
        None
    }

    fn trouble(&self) -> Option<String> {
        None
    }

    fn rename(&self, _: NodeId) {}

    fn has_joined(&self) -> bool {
        self.has_joined
    }

    fn host(&self) -> Option<String> {
        None
    }

    async fn change_host(&self, _: &str) -> Result<()> {
        Ok(())
    }
}

/// The store has a peer for the node, whose files have none.
async fn store_of_two(mem: &Mem) -> Arc<Store> {
    let store = Store::open(mem.connect("a"), Pool(Uuid::new_v4()), View::alone(NodeId::fresh()));
    let versioned = store.followed_to(Revision(0), MINUTE).await.unwrap();
    let peer =
        Peer { id: NodeId::fresh(), hostnames: vec!["h".into()], state: PeerState::Befriended };
    let revision = store.commit(&versioned, &[Edit::PutPeer(peer)]).await.unwrap();
    store.followed_to(revision, MINUTE).await.unwrap();
    store
}

#[tokio::test(start_paused = true)]
async fn a_held_member_without_files_stays_in_a_store_that_answers() {
    let mem = Mem::new();
    let own = Arc::new(FakeOwnStore { has_joined: true, ..FakeOwnStore::default() });
    let store = store_of_two(&mem).await;
    store.set_readiness(Readiness::held("an administrator has to decide"));
    tokio::spawn(return_to_own_store(store.clone(), own.clone(), store.pool(), || ()));
    sleep(MINUTE * 30).await;
    assert!(!own.was_left.load(Ordering::SeqCst));

    mem.stop();
    let invited = Store::open(mem.connect("a"), store.pool(), View::alone(NodeId::fresh()));
    tokio::spawn(return_to_own_store(invited, own.clone(), store.pool(), || ()));
    sleep(MINUTE * 11).await;
    assert!(own.was_left.load(Ordering::SeqCst), "it leaves one that has never answered");
}

#[tokio::test(start_paused = true)]
async fn the_masters_are_noted_again_while_the_pool_keeps_changing() {
    let (store, own) = (store_of_two(&Mem::new()).await, Arc::new(FakeOwnStore::default()));
    tokio::spawn(keep_masters(store.clone(), own.clone()));
    for _ in 0..5 {
        sleep(MINUTE / 3).await;
        let versioned = store.versioned_view();
        let mut global = (*versioned.view.global).clone();
        global.version += 1;
        store.commit(&versioned, &[Edit::PutGlobal(global)]).await.unwrap();
    }
    assert_eq!(own.masters.lock().len(), 2);
}

#[test]
fn a_detached_node_does_not_erase_the_masters_of_its_former_pool() {
    let (pool, own) = (formed(3, 241), Arc::new(FakeOwnStore::default()));
    let (store, first) = (pool.parts(0).store.clone(), pool.view(0).me);
    let versioned = store.versioned_view();
    let mut global = (*versioned.view.global).clone();
    global.options.set("cluster.coordination-masters", first.to_string());
    global.version += 1;
    pool.wait(store.commit(&versioned, &[Edit::PutGlobal(global)])).unwrap();
    pool.settle();
    let keeper = keep_masters(pool.parts(2).store.clone(), own.clone());
    pool.wait(async { drop(tokio::spawn(keeper)) });
    pool.until("they are noted", |_| !own.masters.lock().is_empty());
    pool.detach(0, "h3").unwrap();
    pool.until("it is alone", |pool| pool.view(2).others().next().is_none());
    std::thread::sleep(Duration::from_secs(1));
    assert!(own.masters.lock().iter().all(|it| *it == [first]), "{:?}", own.masters);
}

/// A node that was detached while it was down has a new store, and has yet to begin a pool there.
fn as_removed(act: impl AsyncFnOnce(&Life<'_>, Arc<FakeOwnStore>)) {
    let (mut world, own) = (World::new(1), Arc::new(FakeOwnStore::default()));
    world.own_store = Some(own.clone());
    world.live(&Fuse::new(), async |life| {
        own.was_removed.store(true, Ordering::SeqCst);
        tokio::time::timeout(MINUTE, act(life, own)).await.expect("the node settles");
    });
}

#[test]
fn a_removed_node_follows_an_invitation_as_soon_as_it_has_settled() {
    as_removed(async |life, own| {
        let store = &life.parts.store;
        let mut settling =
            Box::pin(return_to_own_store(store.clone(), own.clone(), store.pool(), || ()));
        // No other task runs between its last step and the invitation.
        while futures_util::poll!(&mut settling).is_pending() && own.was_removed() {
            sleep(Duration::from_millis(1)).await;
        }
        let node = NodeId::fresh().to_string();
        let asked = JoinReq { node, host: "h".to_owned(), invitation: String::new() };
        assert_eq!(life.parts.join_responder().join(&asked, None).await, Ok(()));
    });
}

#[test]
fn a_removed_node_keeps_a_volume_that_is_created_before_it_has_settled() {
    as_removed(async |life, own| {
        let (store, former) = (&life.parts.store, life.parts.store.pool());
        let settle_late = async {
            sleep(Duration::from_millis(300)).await;
            tokio::spawn(return_to_own_store(store.clone(), own, former, || ()));
        };
        tokio::join!(life.run(CREATE), settle_late).0.unwrap();
        let mut views = store.followed();
        let in_new_pool = views.wait_for(|now| now.pool != former).await.unwrap().view.clone();
        assert!(in_new_pool.volume("v").is_some());
    });
}
