//! The built-in store as the other modules see it.

use super::former_store::{is_being_set_aside, set_aside};
use super::machine::machine;
use crate::boot::Settings;
use crate::membership::{Identity, OwnStore, note_store_owner, store_owner};
use crate::model::{NodeId, Peer};
use async_trait::async_trait;
use backend_local::{Invitation, LocalConfig, StoreMembership, StoreProblem, is_known_to_others};
use coord_api::{CarriedRecords, Error, ErrorKind, Result};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Opens this node's store. One that is another node's is moved away first: the machine or its files were copied, or its uuid was
/// given up. `patience`: for the other masters.
///
/// # Errors
/// It cannot be moved away, or its note of the owner cannot be read; those of [`StoreMembership::open`].
pub async fn open_own_store(
    settings: &Settings,
    identity: Identity,
    config: LocalConfig,
    patience: Duration,
) -> Result<StoreMembership> {
    let host = machine(settings);
    let mut is_foreign = identity.is_new || is_being_set_aside(&config.dir);
    let owner = if is_foreign { Ok(None) } else { store_owner(&host).await };
    let owner = owner.map_err(|error| {
        Error::none(ErrorKind::Internal).because(format!(
            "{}/owner cannot be read ({error}), so the store may be another node's. Remove that file if the working directory \
             was not copied from another node, or else move the whole folder away; then restart glusterd",
            config.dir.display()
        ))
    })?;
    if let Some(owner) = owner.filter(|it| *it != identity.node) {
        is_foreign = is_known_to_others(&config).await.unwrap_or(true);
        if is_foreign {
            tracing::warn!(
                "coordination/local holds the key and the store of the node {owner}, and this node is {}: it is moved to \
                 coordination/former. 'gluster peer probe' on a member gives this node a key of its own",
                identity.node
            );
        }
    }
    if is_foreign {
        let moved = set_aside(&config.dir).await;
        moved.map_err(|error| {
            let why = format!("{} cannot be moved to 'former': {error}", config.dir.display());
            Error::none(ErrorKind::Internal).because(why)
        })?;
    }
    let own = StoreMembership::open(config, patience).await?;
    note_store_owner(&host, identity.node).await;
    Ok(own)
}

#[async_trait]
impl OwnStore for StoreMembership {
    fn request(&self) -> Result<String> {
        self.request()
    }

    async fn invite(&self, host: &str, node: NodeId, request: &str) -> Result<String> {
        self.invite(host, &node.to_string(), request).await
    }

    fn authorities(&self) -> BTreeSet<String> {
        self.authorities()
    }

    fn authorities_in(&self, invitation: &str) -> Result<BTreeSet<String>> {
        Ok(Invitation::parse(invitation)?.authorities())
    }

    async fn knows_key_of(&self, node: NodeId) -> Result<bool> {
        self.knows_key_of(&node.to_string()).await
    }

    async fn renew_authority(&self) -> Result<()> {
        self.renew_authority().await
    }

    fn was_removed(&self) -> bool {
        self.was_removed()
    }

    fn forget_removal(&self) -> Result<()> {
        self.forget_removal()
    }

    async fn join(&self, invitation: &str, host: &str, carried: CarriedRecords) -> Result<()> {
        self.join(invitation, host, carried).await
    }

    async fn leave(&self, carried: CarriedRecords) -> Result<bool> {
        self.leave(carried).await
    }

    async fn abandon(&self) -> Result<()> {
        self.abandon().await
    }

    async fn remove(&self, node: NodeId) -> Result<()> {
        self.remove(&node.to_string()).await
    }

    async fn members(&self) -> Result<Vec<NodeId>> {
        let members = self.members().await?;
        Ok(members.iter().filter_map(|member| NodeId::parse(&member.name)).collect())
    }

    async fn admitted(&self) -> Result<BTreeMap<NodeId, u64>> {
        let admitted = self.admitted().await?.into_iter();
        Ok(admitted.filter_map(|(name, number)| Some((NodeId::parse(&name)?, number))).collect())
    }

    async fn set_masters(&self, nodes: &[NodeId]) -> Result<()> {
        let names: Vec<String> = nodes.iter().map(ToString::to_string).collect();
        self.set_masters(&names).await
    }

    fn trouble(&self) -> Option<String> {
        let StoreProblem { why, is_missing_masters } = self.problem()?;
        if !is_missing_masters {
            return Some(why);
        }
        Some(format!(
            "{why}. If nodes that are missing run, 'glusterd check' looks for a firewall. If they are lost for good, see \
             'glusterd coordinator force-new-quorum'"
        ))
    }

    fn is_unreached(&self) -> bool {
        self.is_unreached()
    }

    fn data_problem(&self) -> Option<String> {
        self.data_problem()
    }

    fn divergence(&self) -> Option<String> {
        self.divergence()
    }

    fn rename(&self, node: NodeId) {
        self.rename(&node.to_string());
    }

    fn has_joined(&self) -> bool {
        self.is_guest()
    }

    fn host(&self) -> Option<String> {
        self.reported_host()
    }

    fn set_host_names(&self, peers: &[&Peer]) {
        let names = |peer: &&Peer| (peer.id.to_string(), peer.hostnames.clone());
        self.set_host_names(peers.iter().map(names).collect());
    }

    async fn change_host(&self, host: &str) -> Result<()> {
        self.change_host(host).await
    }
}
