//! What somebody gets who sits at the address of a member that is away.

use crate::members::{create, done, formed, whole};
use crate::own_store::FakeOwnStore;
use glusterd_core::host::Host;
use glusterd_core::membership::JoinResponder;
use glusterd_core::rpc::join::{JoinReq, LookReq};
use glusterd_core::store::Readiness;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// A held node waits for others, and gives up its store for one that has begun the pool without it. Whoever has had a key
/// there has to show it. Of another member an invitation is followed only while its daemon answers.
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
        let own = Arc::new(FakeOwnStore { has_keys, ..FakeOwnStore::default() });
        let responder = JoinResponder { own: Some(own.clone()), ..pool.parts(0).join_responder() };
        let (node, text) = (away.to_string(), || "h3".to_owned());
        let told = pool.wait(responder.volumes(&LookReq { node: node.clone() }, from));
        let asked = JoinReq { node, host: text(), invitation: text() };
        let left = pool.wait(responder.rejoin(&asked, from));
        let is_given = !told.configuration.is_empty();
        assert_eq!(is_given, !has_keys, "{}", told.op_errstr);
        let why = if has_keys { "its address proves nothing" } else { "does not find the daemon" };
        assert!(left.as_ref().is_err_and(|it| it.contains(why)), "{left:?}");
        assert!(!own.was_left.load(Ordering::SeqCst));
    }
}
