//! Where nodes reach each other before they share a store.

use super::{StoreMembership, finish};
use crate::consensus::directory::{remove_if_there, replace_file, storage_error};
use crate::membership::config::LocalConfig;
use crate::membership::next_store::NextStore;
use crate::membership::pool_file::Invitation;
use crate::membership::start::dial_config;
use crate::membership::store::LocalStore;
use crate::transport::dial::{DialError, present_address};
use crate::transport::protocol::Purpose;
use coord_api::{Error, ErrorKind, Result};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{ErrorKind as IoErrorKind, Read};
use std::time::{Duration, Instant};

/// The file with `host:port` under which others reach this node, as the first of them has reported it.
const ADDRESS_FILE: &str = "address";
const ADDRESS_BYTES_MAX: u64 = 512;
/// How long it may take until a master lets this node in. The node that invites waits longer for this one.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long the name service may take before that: five seconds for each name server that is dead.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(12);

impl StoreMembership {
    /// Records where this node is reached, unless that is known.
    pub(super) fn record_address(&self, host: &str) -> Result<()> {
        let config = &self.0.config;
        if !config.address.is_empty() || !read_address(config)?.is_empty() {
            return Ok(());
        }
        self.write_address(&self.address_at(host))
    }

    fn address_at(&self, host: &str) -> String {
        let listen = self.0.config.listen.as_deref().unwrap_or_default();
        let port = listen.rsplit_once(':').map_or("", |(_, port)| port);
        let host = if host.contains(':') { format!("[{host}]") } else { host.to_owned() };
        format!("{host}:{port}")
    }

    fn write_address(&self, address: &str) -> Result<()> {
        let written = replace_file(&self.0.config.dir, ADDRESS_FILE, address.as_bytes());
        written.map_err(storage_error)
    }

    /// The name or address under which others reach this node, as the first of them has reported it. `None`: it is alone,
    /// or the configuration says it.
    pub fn reported_host(&self) -> Option<String> {
        let config = &self.0.config;
        let address = read_address(config).ok().filter(|_| config.address.is_empty())?;
        let (host, _) = address.rsplit_once(':')?;
        Some(host.trim_matches(['[', ']']).to_owned())
    }

    /// Adds the address where the invited node reaches this one: it may not know the name that the store has for it.
    pub(super) fn with_own_address(
        &self,
        store: &LocalStore,
        invitation: Invitation,
        host: &str,
    ) -> Invitation {
        let Invitation(mut pool) = invitation;
        let address = self.address_at(host);
        if store.own_address().is_some() && !pool.masters.contains(&address) {
            pool.masters.push(address);
        }
        Invitation(pool)
    }

    /// All names and addresses that the pool has for each machine, by the name of its member: it is looked for there, too.
    pub fn set_host_names(&self, machines: BTreeMap<String, Vec<String>>) {
        self.0.config.host_names.set(machines);
    }

    /// Others reach this node under another name than they have reported. The cluster hears of it first: if that fails, it
    /// is as before.
    ///
    /// # Errors
    /// The store cannot be changed, or the name not be written down; `Unavailable` while the store is not open.
    pub async fn change_host(&self, host: &str) -> Result<()> {
        let (this, address) = (self.clone(), self.address_at(host));
        finish(async move {
            this.store().await?.change_address(&address).await?;
            this.write_address(&address)
        })
        .await
    }

    /// Forgets the recorded address: the next pool's nodes may reach this one elsewhere.
    pub(super) fn forget_address(&self) -> Result<()> {
        remove_if_there(&self.0.config.dir.join(ADDRESS_FILE)).map_err(storage_error)
    }
}

/// The recorded address; empty if there is none.
pub fn read_address(config: &LocalConfig) -> Result<String> {
    let file = match File::open(config.dir.join(ADDRESS_FILE)) {
        Ok(file) => file,
        Err(error) if error.kind() == IoErrorKind::NotFound => return Ok(String::new()),
        Err(error) => return Err(storage_error(error)),
    };
    let mut text = String::new();
    file.take(ADDRESS_BYTES_MAX).read_to_string(&mut text).map_err(storage_error)?;
    Ok(present_address(text.trim(), config.shared_port_number()))
}

/// Checks that a master of the pool that invites this node lets it in, before it leaves its own store: anybody can send an
/// invitation, and a firewall may be in the way.
///
/// # Errors
/// `PermissionDenied`: the invitation is for another node's key. `Unavailable`: no master lets this node in; the detail
/// says why.
pub async fn check_admitted(config: &LocalConfig, invitation: &Invitation) -> Result<()> {
    let cluster_end = NextStore::for_dir(config.dir.clone());
    let dial = dial_config(config, &invitation.0, &cluster_end).map_err(|error| {
        let is_foreign = error.kind == ErrorKind::Corrupt;
        let text = "the invitation is for another node's key";
        if is_foreign { Error::none(ErrorKind::PermissionDenied).because(text) } else { error }
    })?;
    let connect = async |at: &String| {
        let _remembered =
            tokio::time::timeout(LOOKUP_TIMEOUT, coord_api::last_socket_addresses(at)).await;
        dial.connect(at, Purpose::Client, Instant::now() + CONNECT_TIMEOUT).await.map(drop)
    };
    let mut dials: FuturesUnordered<_> = invitation.masters().iter().map(connect).collect();
    let mut refusal = None;
    while let Some(dialled) = dials.next().await {
        match dialled {
            Ok(()) => return Ok(()),
            Err(DialError::Io(_)) => {}
            Err(error) => refusal = Some(error),
        }
    }
    let shared_port = config.shared_port_number();
    let masters = invitation.masters().iter().map(|at| present_address(at, shared_port));
    let masters = masters.collect::<Vec<_>>().join(" or ");
    let text = match refusal {
        Some(why) => format!("it is not let in by {masters}: {why}"),
        None => format!("it does not reach {masters}: a firewall is in the way"),
    };
    Err(Error::none(ErrorKind::Unavailable).because(text))
}
