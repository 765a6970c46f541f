//! Sessions: a lease with a random id, and a marker key bound to it that every transaction of the
//! session compares.

use crate::attempt::AttemptError;
use crate::core::{EtcdCore, corrupt, take_apart};
use crate::pool::CallKind;
use crate::resources::EtcdResources;
use crate::txn::Author;
use async_trait::async_trait;
use coord_api::{
    Error, ErrorKind, RequestTime, Result, Revision, SessionId, SessionOpts, SessionService, Txn,
    TxnOutcome,
};
use etcd_client::{Client, LeaseGrantOptions, PutOptions, TxnOp};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// Longest wait for a connection whose end is to be noticed.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(100);
/// Between two attempts to end a lease.
const REVOKE_RETRY: Duration = Duration::from_millis(200);

pub(crate) struct EtcdSession {
    core: Arc<EtcdCore>,
    pub author: Author,
    pub ttl: Duration,
    /// Has the connections that heartbeats take; they are never behind a handle's calls.
    owner: Arc<EtcdResources>,
}

impl EtcdSession {
    /// A session the servers know of, and when it was asked for.
    pub async fn open(
        core: Arc<EtcdCore>,
        owner: Arc<EtcdResources>,
        opts: &SessionOpts,
    ) -> Result<(EtcdSession, RequestTime)> {
        let (lease, ttl, opened) = grant(&core, opts.ttl).await?;
        let id = SessionId(lease.cast_unsigned());
        let marker = mark(&core, id, &opts.name).await?;
        Ok((EtcdSession { core, author: Author { id, marker }, ttl, owner }, opened))
    }

    fn lease(&self) -> i64 {
        self.author.id.0.cast_signed()
    }

    /// Ends the lease; its keys are gone when this succeeds.
    async fn revoke(&self, deadline: Instant) -> Result<()> {
        let lease = self.lease();
        let revoke = |mut client: Client| async move {
            client.lease_revoke(lease).await.map_err(AttemptError::from)
        };
        loop {
            match self.owner.heartbeats.call(CallKind::Read, deadline, revoke).await {
                Ok(_) => return Ok(()),
                Err(error) if error.kind == ErrorKind::SessionLost => return Ok(()),
                Err(error) if error.kind == ErrorKind::Unavailable && Instant::now() < deadline => {
                    sleep(REVOKE_RETRY).await;
                }
                Err(error) => return Err(Error::unknown(error.kind)),
            }
        }
    }
}

#[async_trait]
impl SessionService for EtcdSession {
    async fn heartbeat(&self) -> Result<()> {
        let lease = self.lease();
        let renew = |mut client: Client| async move {
            client.lease_keep_alive(lease).await.map(drop).map_err(AttemptError::from)
        };
        self.owner.heartbeats.call(CallKind::Read, Instant::now() + self.ttl / 3, renew).await
    }

    async fn disconnected(&self) {
        match timeout(CONNECT_TIMEOUT, self.owner.heartbeats.connection()).await {
            Ok(Ok(connection)) => connection.broken().await,
            // The next heartbeat finds out.
            _ => std::future::pending().await,
        }
    }

    async fn txn(&self, txn: Txn) -> Result<TxnOutcome> {
        self.core.txn(txn, Some(self.author)).await
    }

    async fn end(&self) -> Result<()> {
        self.revoke(self.core.deadline(None)).await
    }

    async fn abandon(&self) {
        // Its keys should not outlive it for longer than they must.
        let _ = self.revoke(Instant::now() + self.ttl).await;
    }
}

/// A lease of at least `ttl`, and when it was asked for. An attempt of unknown outcome leaves a lease nobody knows of, which
/// ends by itself; the next one draws another id (S2).
async fn grant(core: &EtcdCore, ttl: Duration) -> Result<(i64, Duration, RequestTime)> {
    let ttl = ttl.max(crate::LIMITS.ttl.0);
    let seconds = i64::try_from(ttl.as_secs() + u64::from(ttl.subsec_nanos() > 0))
        .map_err(|_| ErrorKind::Unsupported("a TTL beyond all measure"))?;
    core.pool
        .call(CallKind::Read, core.deadline(None), |mut client| async move {
            let id = (uuid::Uuid::new_v4().as_u64_pair().0 >> 1).cast_signed().max(1);
            let options = LeaseGrantOptions::new().with_id(id);
            let asked = RequestTime::now();
            let granted =
                client.lease_grant(seconds, Some(options)).await.map_err(AttemptError::from)?;
            // A longer one could not be added to a time.
            let ttl = Duration::from_secs(granted.ttl().unsigned_abs().min(u32::MAX.into()));
            Ok((granted.id(), ttl, asked))
        })
        .await
}

/// Writes the key that lives as long as the lease; its value is for people.
async fn mark(core: &EtcdCore, id: SessionId, name: &str) -> Result<Revision> {
    let key = core.layout.session(id);
    let options = PutOptions::new().with_lease(id.0.cast_signed());
    let name: String = name.chars().take(200).collect();
    // Whoever writes it twice writes the same: creation revision is what counts.
    let txn = etcd_client::Txn::new()
        .when(core.same_cluster_without(&key))
        .and_then([TxnOp::put(key.clone(), name, Some(options))])
        .or_else([TxnOp::get(key.clone(), None), TxnOp::get(core.id_key.clone(), None)]);
    let answer = core.pool.txn(CallKind::Read, core.deadline(None), &txn).await?;
    let (succeeded, revision, responses) = take_apart(answer)?;
    if succeeded {
        return Ok(revision);
    }
    let mut found = responses.into_iter().map(|response| response.range().into_iter().next());
    let (marker, identity) = (found.next().flatten(), found.next().flatten());
    if !core.is_own_identity(identity.as_ref()) {
        return Err(ErrorKind::ClusterReplaced.into());
    }
    let marker = marker.ok_or_else(|| corrupt("the marker is neither absent nor present"))?;
    Ok(crate::core::revision(marker.create_revision))
}
