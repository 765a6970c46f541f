//! The node's identity is written down when somebody first needs to know it, as stock does.
//!
//! Before a change the engine sees to it; here, for calls that only ask. Listings of volumes and
//! peers say nothing of this node.

use crate::host::Host;
use crate::membership::IdentityFiles;
use crate::ops::BeforeChanges;
use crate::rpc::cli::{CliProc, PeerListReq};
use crate::rpc::join::JoinProc;
use crate::rpc::{ProgramId, Xdr};
use crate::serve::dispatch::CallResult;
use crate::serve::{Connection, Program};
use crate::store::Store;
use async_trait::async_trait;
use bytes::Bytes;
use std::sync::Arc;

/// Calls that can be answered without an identity.
const ANONYMOUS: &[CliProc] = &[
    CliProc::GETWD,
    CliProc::GET_VOLUME,
    CliProc::LIST_VOLUME,
    CliProc::GET_VOL_OPT,
    CliProc::LIST_FRIENDS,
];

/// A program whose answers may name this node.
pub struct FirstUse {
    pub program: Arc<dyn Program>,
    pub identity: Arc<IdentityFiles>,
    pub host: Arc<dyn Host>,
    pub store: Arc<Store>,
}

impl FirstUse {
    fn names_the_node(&self, procedure: u32, arguments: &Bytes) -> bool {
        if self.id() == ProgramId::JOIN && JoinProc(procedure) == JoinProc::STATUS {
            return false;
        }
        if self.id() != ProgramId::CLI || !ANONYMOUS.contains(&CliProc(procedure)) {
            return true;
        }
        // `pool list` lists this node, `peer status` the others.
        CliProc(procedure) == CliProc::LIST_FRIENDS
            && PeerListReq::from_bytes(arguments).is_ok_and(|request| request.flags == 2)
    }
}

#[async_trait]
impl Program for FirstUse {
    fn id(&self) -> ProgramId {
        self.program.id()
    }

    fn name(&self) -> &str {
        self.program.name()
    }

    fn serves(&self, procedure: u32) -> bool {
        self.program.serves(procedure)
    }

    async fn call(&self, from: &Connection, procedure: u32, arguments: Bytes) -> CallResult {
        if self.names_the_node(procedure, &arguments)
            && let Err(error) = self.identity.write_place(&*self.host, &self.store).await
        {
            tracing::error!(%error, "this node's uuid is not written down");
        }
        self.program.call(from, procedure, arguments).await
    }

    fn disconnected(&self, from: &Connection) {
        self.program.disconnected(from);
    }
}

/// Before a change makes others remember who this node is.
pub(super) fn written_down(
    identity: Arc<IdentityFiles>,
    host: Arc<dyn Host>,
    store: Arc<Store>,
) -> BeforeChanges {
    Box::new(move || {
        let (identity, host, store) = (identity.clone(), host.clone(), store.clone());
        Box::pin(async move {
            let written = identity.write_place(&*host, &store).await;
            written.map_err(|error| format!("This node's uuid cannot be written down: {error}"))
        })
    })
}
