//! What somebody gets who sits at the address of a member that is away.

use crate::members::{create, done, formed, whole};
use async_trait::async_trait;
use coord_api::{CarriedRecords, Result};
use glusterd_core::host::Host;
use glusterd_core::membership::{JoinResponder, OwnStore};
use glusterd_core::model::NodeId;
use glusterd_core::rpc::join::{JoinReq, LookReq};
use glusterd_core::store::Readiness;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// A built-in store; `has_keys`: every member of the pool has been there.
#[derive(Debug, Default)]
struct HeldStore {
    has_keys: bool,
    was_left: AtomicBool,
}

#[async_trait]
impl OwnStore for HeldStore {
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

    fn set_host_names(&self, _: &[&glusterd_core::model::Peer]) {}

    fn was_removed(&self) -> bool {
        false
    }

    fn forget_removal(&self) -> Result<()> {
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

    async fn set_masters(&self, _: &[NodeId]) -> Result<()> {
        Ok(())
    }

    fn is_unreached(&self) -> bool {
        false
    }

    fn data_problem(&self) -> Option<String> {
        None
    }

    fn trouble(&self) -> Option<String> {
        None
    }

    fn rename(&self, _: NodeId) {}

    fn has_joined(&self) -> bool {
        false
    }

    fn host(&self) -> Option<String> {
        None
    }

    async fn change_host(&self, _: &str) -> Result<()> {
        Ok(())
    }
}

/// A held node waits for others, and gives up its store for one that has begun the pool without it. Whoever has had a key
/// there has to show it.
#[test]
fn an_address_gets_neither_volumes_nor_the_node() {
    let mut pool = formed(3, 171);
    done(create(&pool, 0, "v"));
    pool.settle();
    // What a held node knows is what it had in its files when it started.
    pool.kill(0);
    pool.start(0);
    whole(&pool, 3);
    let away = pool.view(2).me;
    pool.kill(2);
    pool.parts(0).store.set_readiness(Readiness::held("an administrator has to decide"));
    let address = pool.wait(pool.nodes[0].machine.addresses("h3")).unwrap()[0];
    let from = Some((address, 700).into());
    for has_keys in [true, false] {
        let own = Arc::new(HeldStore { has_keys, ..HeldStore::default() });
        let responder = JoinResponder { own: Some(own.clone()), ..pool.parts(0).join_responder() };
        let (node, text) = (away.to_string(), || "h3".to_owned());
        let told = pool.wait(responder.volumes(&LookReq { node: node.clone() }, from));
        let asked = JoinReq { node, host: text(), invitation: text() };
        let left = pool.wait(responder.rejoin(&asked, from));
        let is_given = !told.configuration.is_empty();
        assert_eq!(is_given, !has_keys, "{}", told.op_errstr);
        assert_eq!(left.is_ok(), !has_keys, "{left:?}");
        assert_eq!(own.was_left.load(Ordering::SeqCst), !has_keys);
    }
}
