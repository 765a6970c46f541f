//! Starting the member that a directory holds, with the listener through which others reach it.

use crate::consensus::directory::{StoreDirectory, storage_error};
use crate::consensus::node::RaftNode;
use crate::membership::config::LocalConfig;
use crate::membership::pool_file::PoolFile;
use crate::transport::credentials::{KnownKeys, NodeCredentials};
use crate::transport::dial::{ClusterEnd, DialConfig, present_address};
use crate::transport::keyring;
use crate::transport::keys::NodeKey;
use crate::transport::listener::{self, ListenerConfig};
use crate::transport::peer_pool::PeerPool;
use coord_api::{ClusterId, Coordinator, Error, ErrorKind, OpenOpts, Result};
use replicated_state::StoreHandle;
use std::sync::Arc;

/// The directory's pool file, with addresses that can be used today.
pub fn read_pool(config: &LocalConfig) -> Result<Option<PoolFile>> {
    let mut pool = PoolFile::read(&config.dir).map_err(storage_error)?;
    for master in pool.iter_mut().flat_map(|pool| &mut pool.masters) {
        *master = present_address(master, config.shared_port_number());
    }
    if let (Some(pool), Some(seen)) = (&mut pool, &config.last_seen)
        && seen.cluster == ClusterId(pool.cluster)
    {
        let unwritten = seen.addresses.iter().filter(|at| !pool.masters.contains(at));
        pool.masters.extend(unwritten.cloned().collect::<Vec<_>>());
    }
    Ok(pool)
}

/// How the node connects to others of the pool.
///
/// # Errors
/// `Corrupt` if the node's key or its certificates cannot be used.
pub fn dial_config(
    config: &LocalConfig,
    pool: &PoolFile,
    cluster_end: &Arc<dyn ClusterEnd>,
) -> Result<DialConfig> {
    let key = NodeKey::load_or_draw(&config.dir).map_err(storage_error)?;
    let credentials = NodeCredentials::new(key, &pool.certificates)?;
    credentials.learn(KnownKeys::load(&config.dir));
    Ok(DialConfig {
        cluster: ClusterId(pool.cluster),
        name: config.name.clone(),
        credentials,
        cluster_end: cluster_end.clone(),
        tls: config.tls.clone(),
        host_names: config.host_names.clone(),
        silence_timeout: config.open.detect,
        shared_port: config.shared_port_number(),
    })
}

/// Starts the member of a node that is alone or has founded its store. It listens if the configuration says where.
///
/// # Errors
/// As [`RaftNode::open`]; or the address cannot be listened on.
pub async fn start_founder(
    config: &LocalConfig,
    cluster_end: &Arc<dyn ClusterEnd>,
) -> Result<(Arc<RaftNode>, Arc<PeerPool>)> {
    let peers = Arc::new(PeerPool::default());
    let found = read_pool(config)?;
    if let Some(pool) = &found {
        // Before it leads, it may have to ask its followers.
        peers.open(dial_config(config, pool, cluster_end)?);
    }
    let node = RaftNode::open(&config.member(config.cluster, false), peers.clone()).await?;
    if config.listen.is_none() {
        return Ok((node, peers));
    }
    if let Some(pool) = found {
        start_listener(config, &node, &pool, &peers).await?;
        return Ok((node, peers));
    }
    let pool = found_pool(config, &node).await?;
    peers.open(dial_config(config, &pool, cluster_end)?);
    start_listener(config, &node, &pool, &peers).await?;
    // Last: a node that cannot listen stays alone.
    pool.write(&config.dir).map_err(storage_error)?;
    Ok((node, peers))
}

/// Makes the pool's authority, with this node as its first member.
async fn found_pool(config: &LocalConfig, node: &Arc<RaftNode>) -> Result<PoolFile> {
    let key = NodeKey::load_or_draw(&config.dir).map_err(storage_error)?.public();
    let handle = StoreHandle::new(node.clone(), &OpenOpts::default());
    let certificates = keyring::issue(&handle, Some(&config.name), &key, None).await?;
    handle.close().await?;
    Ok(PoolFile::new(node.identity.cluster, Vec::new(), certificates))
}

/// Starts a master of the pool: with the data that the directory holds, or without any, to be taken in.
///
/// # Errors
/// `Corrupt` if the directory holds another cluster's data; those of [`RaftNode::open`], and of listening.
async fn start_master(
    config: &LocalConfig,
    pool: &PoolFile,
    dial: DialConfig,
) -> Result<Arc<RaftNode>> {
    let cluster = ClusterId(pool.cluster);
    let peers = Arc::new(PeerPool::default());
    // An only voter whose address has changed comes this way too, and asks others before it leads.
    peers.open(dial);
    let node = RaftNode::open(&config.member(Some(cluster), true), peers.clone()).await?;
    if node.identity.cluster_id() != cluster {
        let text = format!("{} holds data of another cluster", config.dir.display());
        return Err(Error::none(ErrorKind::Corrupt).because(text));
    }
    start_listener(config, &node, pool, &peers).await?;
    Ok(node)
}

/// The same, for a node that can use the other masters. `Err` inside: why its disk or its data cannot be used, which
/// does not keep it from that.
///
/// # Errors
/// All others of starting a master.
pub async fn start_master_if_usable(
    config: &LocalConfig,
    pool: &PoolFile,
    dial: DialConfig,
) -> Result<std::result::Result<Arc<RaftNode>, String>> {
    let started = match StoreDirectory::new(&config.dir).check() {
        Ok(()) => start_master(config, pool, dial).await,
        Err(error) => {
            let text = format!("the disk under {} fails: {error}", config.dir.display());
            Err(Error::none(ErrorKind::Corrupt).because(text))
        }
    };
    match started {
        Ok(node) => Ok(Ok(node)),
        Err(error) if matches!(error.kind, ErrorKind::Corrupt | ErrorKind::Incompatible) => {
            Ok(Err(error.detail.as_deref().unwrap_or_default().to_owned()))
        }
        Err(error) if error.kind == ErrorKind::StorageFull => {
            Ok(Err(format!("the disk under {} is full", config.dir.display())))
        }
        Err(error) => Err(error),
    }
}

async fn start_listener(
    config: &LocalConfig,
    node: &Arc<RaftNode>,
    pool: &PoolFile,
    peers: &PeerPool,
) -> Result<()> {
    let (Some(listen), Some(dial)) = (&config.listen, peers.dial()) else {
        let text = "a store of several nodes must listen";
        return Err(Error::none(ErrorKind::Unsupported("no address to listen on")).because(text));
    };
    let listener = ListenerConfig {
        credentials: dial.credentials.clone(),
        former_secret: pool.former_secret.clone(),
        tls: config.tls.clone(),
        shared_port: config.shared_port.clone(),
    };
    let address = listener::listen(listen, node, listener).await.map_err(|error| {
        Error::none(ErrorKind::Unavailable).because(format!("listening on {listen}: {error}"))
    })?;
    node.set_address(config.address_at(address));
    Ok(())
}
