//! Who belongs to the store: inviting and removing nodes, their certificates, and the choice of masters.

use crate::consensus::directory::storage_error;
use crate::consensus::raft_types::{MemberInfo, MemberStatus};
use crate::membership::config::LocalConfig;
use crate::membership::pool_file::{Invitation, PoolFile};
use crate::membership::repeat::until_known;
use crate::membership::store::{LocalStore, StoreRoute};
use crate::transport::client::{MasterClient, changed};
use crate::transport::keyring;
use crate::transport::keys::{Certificates, NodeKey, PublicKey};
use crate::transport::own_records::{own_key, own_space};
use crate::transport::protocol::{StoreRequest, StoreResponse};
use coord_api::{
    CoordinatorExt, Entry, Error, ErrorKind, Prefix, ReadOpts, Result, SpaceKind, Txn, if_declared,
};
use replicated_state::StoreHandle;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// The most masters that can be chosen by name.
const CHOSEN_MASTERS_MAX: usize = 64;
/// How long a master that leaves waits until others have its vote. It goes without that if they do not take it.
const HAND_OVER_TIMEOUT: Duration = Duration::from_secs(5);
/// The longest pause before a master that leaves looks again whether it still votes.
const HAND_OVER_LOOK: Duration = Duration::from_millis(200);
/// How long a node that has removed itself tries to remove its key as well.
const OWN_KEY_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a master may take to issue certificates, for which it may have to write.
const CERTIFICATES_TIMEOUT: Duration = Duration::from_secs(25);

/// A node of the pool as the store knows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoreMember {
    /// As its configuration names it.
    pub name: String,
    /// `host:port` of its store; may be empty for a node that keeps no data.
    pub address: String,
    /// Whether it keeps the data and votes.
    pub master: bool,
    /// Whether it leads; at most one does.
    pub leader: bool,
}

impl LocalStore {
    /// The request with which a node asks for an invitation: its public key. The private one stays in the directory.
    ///
    /// # Errors
    /// A file cannot be read or written.
    pub fn request(config: &LocalConfig) -> Result<String> {
        std::fs::create_dir_all(&config.dir).map_err(storage_error)?;
        Ok(NodeKey::load_or_draw(&config.dir).map_err(storage_error)?.public().to_string())
    }

    /// Makes the node that made this request the member `name`, instead of one that had the name before, and returns what
    /// it needs to join.
    ///
    /// # Errors
    /// The errors of a write; `Corrupt` for what is no request; `Unsupported` if this store listens nowhere; `PermissionDenied` for
    /// the key of another member.
    pub async fn invite(&self, name: &str, request: &str) -> Result<Invitation> {
        let key = PublicKey::parse(request).ok_or_else(|| {
            Error::none(ErrorKind::Corrupt).because("this is no request for an invitation")
        })?;
        let status = self.access().status();
        let mut masters: Vec<String> =
            status.voters().map(|master| master.info.address.clone()).collect();
        // A founder may not have recorded its address yet.
        masters.extend(self.own_address());
        masters.retain(|at| !at.is_empty());
        masters.sort_unstable();
        masters.dedup();
        if masters.is_empty() {
            return Err(Error::none(ErrorKind::Unsupported("a store that listens nowhere")));
        }
        self.handle().ensure_space(&own_space(), SpaceKind::Persistent).await?;
        self.record_own_node().await?;
        self.refuse_key_of_other(name, &key).await?;
        let certificates = self.certificates(Some((name, key))).await?;
        Ok(Invitation(PoolFile::new(status.cluster, masters, certificates)))
    }

    /// Copies of a machine keep its key when they get other names. Removing one of them would remove all, or none.
    async fn refuse_key_of_other(&self, name: &str, key: &PublicKey) -> Result<()> {
        let (c, opts) = (self.handle(), ReadOpts::default());
        let Some(entry) = c.get(&keyring::member_key(key), opts).await?.0 else { return Ok(()) };
        let holder = String::from_utf8_lossy(&entry.value);
        if holder == name || c.get(&own_key("node", &holder)?, opts).await?.0.is_none() {
            return Ok(());
        }
        Err(Error::none(ErrorKind::PermissionDenied).because(format!(
            "it has the same key as the member {holder}, as copies of one machine have. Stop glusterd there, remove \
             coordination/local from its working directory, start it, and probe it again"
        )))
    }

    /// Records this node's address before that of any node it invites, and removes the record of a name that it had
    /// before: otherwise the others could be taken for the first nodes, and become masters instead of this one.
    pub(super) async fn record_own_node(&self) -> Result<()> {
        let Some(node) = self.node() else { return Ok(()) };
        let (c, name) = (self.handle(), &self.config.name);
        let key = own_key("node", name)?;
        let mut txn = Txn::new();
        if c.get(&key, ReadOpts::default()).await?.0.is_none() {
            txn = txn.put(&key, self.own_address().unwrap_or_default());
        }
        let status = self.access().status();
        let former = status.member(node.identity.node).map(|member| &member.info.name);
        if let Some(former) = former.filter(|former| *former != name)
            && let Ok(key) = own_key("node", former)
        {
            txn = txn.delete(&key);
        }
        if txn.ops.is_empty() { Ok(()) } else { c.txn(txn).await.map(drop) }
    }

    /// Certificates for a member, given by its name and key, or for this node.
    ///
    /// # Errors
    /// No master answers, or it refuses.
    pub(super) async fn certificates(
        &self,
        member: Option<(&str, PublicKey)>,
    ) -> Result<Certificates> {
        let StoreRoute::Masters(client) = &self.route else {
            let own = NodeKey::load_or_draw(&self.config.dir).map_err(storage_error)?.public();
            let (name, key) = member.unwrap_or((&self.config.name, own));
            let pool = PoolFile::read(&self.config.dir).map_err(storage_error)?;
            let former = pool.and_then(|pool| pool.former_secret);
            return keyring::issue(&*self.handle(), Some(name), &key, former.as_ref()).await;
        };
        let request = |_| match member {
            Some((name, key)) => StoreRequest::Enroll { name: name.to_owned(), key },
            None => StoreRequest::Certify,
        };
        let deadline = Instant::now() + CERTIFICATES_TIMEOUT;
        let certified = |response| match response {
            StoreResponse::Certified(done) => Some(done),
            _ => None,
        };
        client.call(deadline, true, request, certified).await
    }

    /// Replaces the pool's authority. Members get their certificates from the new one by themselves while they run.
    /// Whoever has copied the former authority's key can do nothing with it afterwards.
    ///
    /// # Errors
    /// The errors of a write to the store.
    pub async fn renew_authority(&self) -> Result<()> {
        let StoreRoute::Masters(client) = &self.route else {
            return keyring::renew(&*self.handle(), &self.access().status()).await;
        };
        let deadline = Instant::now() + CERTIFICATES_TIMEOUT;
        client.call(deadline, false, |_| StoreRequest::RenewAuthority, changed).await
    }

    /// Whether a node of this name has ever joined.
    ///
    /// # Errors
    /// The errors of a read from the store.
    pub async fn knows_key_of(&self, name: &str) -> Result<bool> {
        Ok(!keyring::keys_of(&*self.handle(), name).await?.is_empty())
    }

    /// Whether there are other nodes in the store.
    pub(super) async fn has_others(&self) -> Result<bool> {
        let is_other = |member: &StoreMember| member.name != self.config.name;
        Ok(self.is_listening() && self.members().await?.iter().any(is_other))
    }

    /// All nodes of the pool, by name. A node that listens nowhere is not among them.
    ///
    /// # Errors
    /// The errors of a read from the store.
    pub async fn members(&self) -> Result<Vec<StoreMember>> {
        let status = self.access().status();
        let masters = status.voters().map(|master| StoreMember {
            name: master.info.name.clone(),
            address: master.info.address.clone(),
            master: true,
            leader: status.leader == Some(master.node),
        });
        let mut members: Vec<StoreMember> = masters.collect();
        let nodes = Prefix::new(&own_space(), "node/")?;
        let nodes = if_declared(self.handle().list(&nodes, ReadOpts::default()).await)?;
        for entry in nodes.entries {
            let name = entry.key.name().strip_prefix("node/").unwrap_or_default();
            if !members.iter().any(|member| member.name == name) {
                let address = String::from_utf8_lossy(&entry.value).into_owned();
                let name = name.to_owned();
                members.push(StoreMember { name, address, master: false, leader: false });
            }
        }
        members.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(members)
    }

    /// Whoever the store lets in or counts, by name: those with a key, those that have joined, and masters. The number is
    /// that of the change that made the key a member's, and 0 without one.
    ///
    /// # Errors
    /// The errors of a read from the store.
    pub async fn admitted(&self) -> Result<BTreeMap<String, u64>> {
        let members = self.members().await?;
        let mut admitted: BTreeMap<String, u64> =
            members.into_iter().map(|member| (member.name, 0)).collect();
        admitted.extend(keyring::key_holders(&*self.handle()).await?);
        Ok(admitted)
    }

    /// Chooses the masters by name; with an empty list the nodes choose them again. Names of no nodes are ignored for as
    /// long as there are no such nodes. Returns when the choice is recorded; the nodes carry it out by themselves.
    ///
    /// # Errors
    /// The store cannot be written; `TooLarge` beyond 64 names.
    pub async fn set_masters(&self, names: &[&str]) -> Result<()> {
        if names.len() > CHOSEN_MASTERS_MAX {
            let (limit, got) = (CHOSEN_MASTERS_MAX, names.len());
            return Err(Error::none(ErrorKind::TooLarge { limit, got }));
        }
        let c = self.handle();
        let key = own_key("wish", "masters")?;
        let chosen = names.join("\n");
        let (recorded, _) = if_declared(c.get(&key, ReadOpts::linearizable()).await)?;
        if recorded.map(|entry| entry.value).unwrap_or_default() == chosen.as_bytes() {
            return Ok(());
        }
        c.ensure_space(&own_space(), SpaceKind::Persistent).await?;
        let txn = match names.is_empty() {
            true => Txn::new().delete(&key),
            false => Txn::new().put(&key, chosen),
        };
        c.txn(txn).await.map(drop)
    }

    /// Removes a node from the pool, whether it is up or not. Its directory is left as it is, see [`LocalStore::leave`].
    ///
    /// # Errors
    /// The store cannot be written; `Unavailable` if the masters that are left are no quorum.
    pub async fn remove(&self, name: &str) -> Result<()> {
        match name == self.config.name {
            // Nobody may answer this node a second time.
            true => self.remove_once(name).await,
            false => until_known(|| self.remove_once(name)).await,
        }
    }

    async fn remove_once(&self, name: &str) -> Result<()> {
        let c = self.handle();
        c.ensure_space(&own_space(), SpaceKind::Persistent).await?;
        c.txn(Txn::new().delete(&own_key("node", name)?)).await?;
        if name == self.config.name {
            tokio::time::timeout(HAND_OVER_TIMEOUT, self.is_no_master()).await.ok();
        }
        // A master that is removed cannot read any more what others write, and has to know its key before.
        let keys = keyring::keys_of(&*c, name).await?;
        let status = self.access().status();
        // The master of this process may still go by a name that the node had before.
        let own = self.node().filter(|_| name != self.config.name).map(|node| node.identity.node);
        let is_named =
            |member: &&MemberStatus| member.info.name == name && Some(member.node) != own;
        for member in status.members.iter().filter(is_named) {
            self.access().dismiss(member.node).await?;
        }
        // Last: from here on a node that removes itself is refused, and gets no response.
        if name != self.config.name {
            return keyring::forget(&*c, &keys).await;
        }
        // Its connections end with its key, often before the response. A change of the leader looks the same, so it writes
        // again, twice at most. If no master answers in time, the key counts until the pool's authority is renewed.
        let forgetting = until_known(|| self.forget_own(&keys));
        let forgotten = tokio::time::timeout(OWN_KEY_TIMEOUT, forgetting).await;
        match forgotten.unwrap_or_else(|_| Err(ErrorKind::Timeout.into())) {
            Err(error) if !(error.is_unknown() && error.kind == ErrorKind::Unavailable) => {
                tracing::warn!(%error, "this node's key may still count in the pool that it has left");
            }
            _ => {}
        }
        Ok(())
    }

    /// Removes this node's keys through the other masters, because a member that was dismissed hears of no new leader.
    async fn forget_own(&self, keys: &[Entry]) -> Result<()> {
        let own = self.own_address();
        let mut others = self.known_masters().addresses;
        others.retain(|at| Some(at) != own.as_ref());
        let Some(dial) = self.dial().filter(|_| !others.is_empty()) else {
            return keyring::forget(&*self.handle(), keys).await;
        };
        let client = MasterClient::open(dial.clone(), others, OWN_KEY_TIMEOUT, true).await?;
        keyring::forget(&StoreHandle::new(client, &self.config.open), keys).await
    }

    /// Returns when the others have taken the vote from this node: then it hears of the next leader, and can ask it to
    /// remove the rest.
    async fn is_no_master(&self) {
        while self.votes() {
            // A change between the two is noticed by the next look.
            tokio::time::timeout(HAND_OVER_LOOK, self.access().status_changed()).await.ok();
        }
    }

    /// Whether this process has a master, as far as it has heard. A write that begins after this has returned `true` is
    /// later in the log than that decision.
    pub fn votes(&self) -> bool {
        let Some(node) = self.node() else { return false };
        self.access().status().member(node.identity.node).is_some_and(|member| member.votes)
    }

    /// Where others reach the member of this process.
    pub(super) fn own_address(&self) -> Option<String> {
        self.node().and_then(|node| node.address()).or_else(|| self.new_address.lock().clone())
    }

    /// Tells the cluster that others reach this node under another address.
    ///
    /// # Errors
    /// The store cannot be changed.
    pub(super) async fn change_address(&self, address: &str) -> Result<()> {
        let name = &self.config.name;
        *self.new_address.lock() = Some(address.to_owned());
        if let Some(node) = self.node() {
            node.set_address(address.to_owned());
            let (id, status) = (node.identity.node, self.access().status());
            if let Some(known) = status.member(id) {
                let info = MemberInfo { name: name.clone(), address: address.to_owned() };
                self.access().admit(id, info, known.votes).await?;
            }
        }
        let record = Txn::new().put(&own_key("node", name)?, address.to_owned());
        self.handle().txn(record).await.map(drop)
    }
}
