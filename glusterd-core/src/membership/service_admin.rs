//! What an administrator of this machine asks of the coordination service through the running daemon: how
//! it is, a backup, new certificates.

use super::former_members::remove_former_members;
use super::join_responder::NOT_BUILT_IN;
use super::outage::trouble;
use super::own_store::OwnStore;
use crate::model::{NodeId, Peer};
use crate::rpc::join::{DumpPoolReq, FAILED, TextRsp};
use crate::store::keys::HEALTH;
use crate::store::transfer::{Records, followed_pools};
use crate::store::{Pool, Readiness, Store, View};
use coord_api::{Coordinator, ErrorKind, Info, Key, Member, Txn};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::time::Duration;
use uuid::Uuid;

/// A node that is being probed is a member by then.
const PROBE_TIMEOUT: Duration = Duration::from_secs(15);
/// Longest wait for one read of the coordination service that a status needs.
const READ_TIMEOUT: Duration = Duration::from_secs(2);
/// An answer has to fit into one message.
const DUMP_BYTES_MAX: usize = 60 << 20;

/// The coordination service as a node sees it. Scripts read it as JSON: fields are added, never renamed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServiceStatus {
    /// Without parameters.
    pub url: String,
    /// Of its servers; empty while that is not known.
    pub version: String,
    /// Whether the configuration can be changed. Volumes are served in any case.
    pub changes: bool,
    /// Why it cannot be changed.
    pub reason: Option<String>,
    /// Whether the daemon does not follow the service, for that reason. What the service has may not count then.
    #[serde(default)]
    pub held: bool,
    /// Whether the servers write nothing to disks: all is lost when all of them have stopped.
    #[serde(default)]
    pub in_memory: bool,
    /// The servers that keep the configuration; of the built-in store the masters.
    pub servers: Vec<ServerStatus>,
    /// The revision of the pool's last change; `None` while the service cannot be read.
    #[serde(default)]
    pub revision: Option<u64>,
    /// The nodes of the pool; none where no daemon runs.
    #[serde(default)]
    pub members: Vec<PoolMember>,
    /// The pools that the service holds; none while it cannot be read.
    #[serde(default)]
    pub pools: Vec<StoredPool>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PoolMember {
    pub uuid: Uuid,
    pub names: Vec<String>,
    pub this_node: bool,
    /// As `gluster peer status` says.
    pub connected: bool,
    /// How many revisions it has yet to read up to the pool's last change; `None`: it has not told.
    pub lag: Option<u64>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredPool {
    pub uuid: Uuid,
    /// Whether this node belongs to it.
    pub own: bool,
    /// Whether it has volumes, or more than one node.
    pub in_use: bool,
}

/// The pools in a service, of which this node belongs to `own`; none if it does not answer soon.
pub async fn pools_in(service: &dyn Coordinator, own: Option<Pool>) -> Vec<StoredPool> {
    let found = tokio::time::timeout(READ_TIMEOUT, followed_pools(service)).await;
    let status = |(uuid, in_use)| StoredPool { uuid, own: own == Some(Pool(uuid)), in_use };
    found.ok().and_then(Result::ok).unwrap_or_default().into_iter().map(status).collect()
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServerStatus {
    pub name: String,
    pub address: Option<String>,
    pub leader: Option<bool>,
    /// Whether it answers at its address, asked from this machine; `None`: there is none to ask at.
    pub answers: Option<bool>,
    /// Why it does not serve, as the end of a sentence about it; some seconds old.
    #[serde(default)]
    pub problem: Option<String>,
}

impl ServiceStatus {
    /// `name`: what people call a server.
    pub fn new(
        url: &str,
        info: Info,
        reason: Option<String>,
        name: impl Fn(&str) -> String,
    ) -> ServiceStatus {
        let server = |Member { name: known, address, leader, problem }: Member| ServerStatus {
            name: name(&known),
            address,
            leader,
            answers: None,
            problem: problem.map(|problem| problem.to_string()),
        };
        ServiceStatus {
            url: url.to_owned(),
            version: info.server_version,
            changes: reason.is_none(),
            reason,
            held: false,
            in_memory: info.in_memory,
            servers: info.members.into_iter().map(server).collect(),
            revision: None,
            members: Vec::new(),
            pools: Vec::new(),
        }
    }
}

/// Answers on the daemon's own socket, which root alone can open.
#[derive(Debug)]
pub struct ServiceAdmin {
    pub store: Arc<Store>,
    /// `None`: a coordination service that nobody is invited to.
    pub own: Option<Arc<dyn OwnStore>>,
    /// Without parameters.
    pub url: String,
}

impl ServiceAdmin {
    /// A [`ServiceStatus`] as JSON, without the lag of other members: they are asked by whoever wants to know.
    pub async fn status(&self) -> TextRsp {
        let (mut revision, mut pools, mut full) = (None, Vec::new(), None);
        if self.store.away_for().is_none()
            && let Ok(last) = self.store.last_change(READ_TIMEOUT).await
        {
            revision = Some(last.0);
            full = self.why_full().await;
            pools = pools_in(&**self.store.coordinator(), Some(self.store.pool())).await;
        }
        let view = self.store.view();
        let member = |peer: &Peer| PoolMember {
            uuid: peer.id.0,
            names: peer.hostnames.clone(),
            this_node: peer.id == view.me,
            connected: view.alive.contains(&peer.id),
            lag: revision
                .filter(|_| peer.id == view.me)
                .map(|last| last.saturating_sub(view.revision)),
        };
        let info = self.store.coordinator().info();
        let status = ServiceStatus {
            revision,
            held: matches!(*self.store.readiness().borrow(), Readiness::Held(_)),
            members: view.peers.values().map(member).collect(),
            pools,
            ..ServiceStatus::new(&self.url, info, self.reason(full), |name| called(&view, name))
        };
        let text = serde_json::to_string(&status).expect("texts and truth values only");
        TextRsp { text, ..TextRsp::default() }
    }

    /// A service that is full answers all reads, so only a write tells. The built-in store knows it by itself.
    async fn why_full(&self) -> Option<String> {
        let key = Key::new(&HEALTH, "written").ok().filter(|_| self.own.is_none())?;
        let write = self.store.coordinator().txn(Txn::new().put(&key, ""));
        let error = tokio::time::timeout(READ_TIMEOUT, write).await.ok()?.err()?;
        (error.kind == ErrorKind::StorageFull).then(|| format!("It takes no writes: {error}"))
    }

    /// `full`: from [`ServiceAdmin::why_full`]. The comparison of the files writes, and does not end while the service is full.
    fn reason(&self, full: Option<String>) -> Option<String> {
        if let Some(why) = trouble(&self.store, self.own.as_deref()) {
            return Some(why);
        }
        match &*self.store.readiness().borrow() {
            Readiness::Ready => full,
            Readiness::Held(why) => Some(why.to_string()),
            Readiness::Comparing => full.or(Some(
                "this node is comparing it with the files in its working directory".into(),
            )),
        }
    }

    /// All records of a pool, this node's if none is named, as the text of a backup.
    pub async fn dump(&self, asked: &DumpPoolReq) -> TextRsp {
        let no = |text: String| TextRsp { op_ret: FAILED, op_errstr: text, ..TextRsp::default() };
        let pool = match asked.pool.is_empty() {
            true => self.store.pool(),
            false => match Uuid::try_parse(&asked.pool) {
                Ok(pool) => Pool(pool),
                Err(error) => return no(format!("{}: {error}", asked.pool)),
            },
        };
        let records = match Records::read_whole(&**self.store.coordinator(), pool).await {
            Ok(records) if records.values.is_empty() => {
                return no(format!("{} has no pool {}", self.url, pool.0));
            }
            Ok(records) => records,
            Err(error) => return no(format!("{}: {error}", self.url)),
        };
        match records.to_json() {
            text if text.len() <= DUMP_BYTES_MAX => TextRsp { text, ..TextRsp::default() },
            _ => {
                no("too large for a running glusterd: stop it and repeat the command with --force"
                    .to_owned())
            }
        }
    }

    /// Exchanges the authority that signs the members' certificates. Whoever is no member gets none of the new one.
    ///
    /// # Errors
    /// Why the former one stays, or that this is not known.
    pub async fn renew_authority(&self, force: bool) -> Result<(), String> {
        let own = self.own.as_ref().ok_or(NOT_BUILT_IN)?;
        let view = self.store.view();
        let away = view.others().filter(|peer| !view.alive.contains(&peer.id));
        let away = Vec::from_iter(away.map(|peer| called(&view, &peer.id.to_string()))).join(", ");
        if !force && !away.is_empty() {
            return Err(format!(
                "nothing has been changed. These are away and still members, so they would get the new authority too: {away}. If one \
                 was stolen or given away, replace its bricks, detach it, and give this command again. Otherwise add --force"
            ));
        }
        let removed = remove_former_members(&self.store, &**own, PROBE_TIMEOUT).await;
        removed.map_err(|error| error.to_string())?;
        own.renew_authority().await.map_err(|error| error.to_string())
    }
}

/// Masters of the built-in store go by their uuids.
fn called(view: &View, name: &str) -> String {
    let Some(node) = NodeId::parse(name) else { return name.to_owned() };
    let known = view.peers.get(&node).and_then(|peer| peer.hostnames.first());
    match known {
        Some(hostname) => hostname.clone(),
        None if node == view.me => "localhost".to_owned(),
        None => name.to_owned(),
    }
}
