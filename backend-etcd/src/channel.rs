//! The connections to one server, and the probe that tells when they are broken.

use crate::attempt::AttemptError;
use crate::cluster_size::own_cluster;
use crate::login::EtcdLogin;
use crate::probe::{LastAnswer, probe};
use etcd_client::Client;
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::task::AbortHandle;
use tokio::time::{Instant, timeout, timeout_at};

/// What a connection needs.
#[derive(Clone)]
pub(crate) struct EtcdAccess {
    pub login: EtcdLogin,
    pub connect_timeout: Duration,
    /// A silent connection is given up after this.
    pub detect: Duration,
    /// Read by the probe; permission for it comes with the namespace's.
    pub probe_key: String,
}

/// Connections to one server: with and without the demand for a leader.
pub(crate) struct EtcdChannel {
    /// The server's position among the endpoints.
    pub at: usize,
    /// Refused at once by a server that knows no leader.
    pub leading: Client,
    /// For reads that a server may answer alone, and for snapshots.
    pub local: Client,
    broken: watch::Sender<bool>,
    probe: AbortHandle,
    last_answer: LastAnswer,
}

impl EtcdChannel {
    pub async fn connect(
        at: usize,
        access: &EtcdAccess,
        runtime: &Handle,
    ) -> std::result::Result<Arc<EtcdChannel>, AttemptError> {
        let (endpoint, files) = access.login.target(at).await?;
        let open = |leader: bool| {
            let options = files.clone().with_require_leader(leader);
            let endpoint = endpoint.clone();
            // The crate spawns the connection's tasks on the runtime it finds itself in.
            let opening = runtime.spawn(async move {
                Client::connect([endpoint], Some(options)).await.map_err(AttemptError::from)
            });
            async {
                match timeout(access.connect_timeout * 2, opening).await {
                    Ok(Ok(result)) => {
                        result.map_err(|fault| AttemptError { harmless: true, ..fault })
                    }
                    Ok(Err(_)) => Err(AttemptError::closed().harmless()),
                    Err(_) => Err(AttemptError::timeout().harmless()),
                }
            }
        };
        let (leading, local) = (open(true).await?, open(false).await?);
        let asked =
            timeout(access.detect, own_cluster(local.clone(), access.login.endpoints.len()));
        if let Some(refusal) = asked.await.map_err(|_| AttemptError::timeout().harmless())?? {
            return Err(refusal);
        }
        let (broken, last_answer) = (watch::Sender::new(false), LastAnswer::now());
        let key = access.probe_key.clone();
        let probe = probe(leading.clone(), key, access.detect, broken.clone(), last_answer.clone());
        let probe = runtime.spawn(probe).abort_handle();
        Ok(Arc::new(EtcdChannel { at, leading, local, broken, probe, last_answer }))
    }

    /// Completes when the server has fallen silent or the connection has ended.
    pub async fn broken(&self) {
        // An error is a dropped sender, which `self` holds.
        let _ = self.broken.subscribe().wait_for(|broken| *broken).await;
    }

    /// The server is there, even if the probe's own answer waits behind others.
    pub fn note_answer(&self) {
        self.last_answer.again();
    }

    pub fn is_broken(&self) -> bool {
        *self.broken.borrow()
    }

    pub async fn refresh(&self, deadline: Instant) {
        for client in [&self.leading, &self.local] {
            // A failure shows in the call that follows.
            let _ = timeout_at(deadline, client.refresh_token()).await;
        }
    }
}

impl Drop for EtcdChannel {
    fn drop(&mut self) {
        self.probe.abort();
    }
}
