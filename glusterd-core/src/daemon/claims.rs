//! Which pool the nodes belong to that this node's files name, and what takes them into its own.

use super::takeover::{Claims, Takeover};
use crate::model::{NodeId, Peer};
use crate::store::keys::{Pool, RecordKind};
use crate::store::{Adoption, Edit, VersionedView};
use coord_api::{CoordinatorExt, Key, ReadOpts, Result, Version};

/// What takes a node into the pool.
enum Claim {
    /// Nothing: it is there.
    Member,
    Free(Edit),
    /// An administrator: it is in a pool with other nodes or volumes. Nothing of that pool changes.
    Taken(Edit),
}

impl Takeover {
    /// Nodes that another daemon has taken into the pool.
    pub(super) async fn joined(
        &self,
        versioned: &VersionedView,
        joined: &[NodeId],
    ) -> Result<Claims> {
        let mut claims = Claims::default();
        for id in joined {
            let peer = self.loaded.view.peers.get(id);
            let Some(peer) = peer.filter(|_| !versioned.view.peers.contains_key(id)) else {
                continue;
            };
            let put = Edit::PutPeer(peer.clone());
            let name = peer.hostnames.first().map_or("", String::as_str);
            match self.claim(versioned, peer).await? {
                Claim::Member => {}
                Claim::Free(claim) if self.loaded.backups.peers.contains(id) => {
                    claims.undecided.push(format!(
                        "node {name}\n  this node's files: a member of the pool, as in a backup from before it was detached\n  the \
                         coordination service: no member"
                    ));
                    claims.forced.extend([claim, put]);
                }
                Claim::Free(claim) => claims.edits.extend([claim, put]),
                Claim::Taken(claim) => {
                    claims.undecided.push(format!(
                        "node {name}\n  this node's files: a member of the pool\n  the coordination service: in \
                         another pool, with volumes or other nodes"
                    ));
                    claims.forced.extend([claim, put]);
                }
            }
        }
        Ok(claims)
    }

    /// All nodes that the files name, also out of other pools: an administrator has said that the files count.
    pub(super) async fn claim_all(&self, versioned: &VersionedView) -> Result<Vec<Edit>> {
        let others: Vec<NodeId> = self.loaded.view.others().map(|peer| peer.id).collect();
        let claims = self.joined(versioned, &others).await?;
        Ok(claims.edits.into_iter().chain(claims.forced).collect())
    }

    /// The nodes that the files name and that nobody has begun for, taken into the pool by the change
    /// that begins it.
    pub(super) async fn claims(&self, versioned: &VersionedView) -> Result<Vec<Edit>> {
        let mut claims = Vec::new();
        for peer in self.loaded.view.others() {
            if let Claim::Free(claim) = self.claim(versioned, peer).await? {
                claims.push(claim);
            }
        }
        Ok(claims)
    }

    async fn claim(&self, versioned: &VersionedView, peer: &Peer) -> Result<Claim> {
        let adopt =
            |from, member, leaves| Edit::Adopt(Adoption { node: peer.id, member, from, leaves });
        Ok(match self.store.place_of(peer.id).await? {
            None => Claim::Free(adopt(versioned.pool, None, Vec::new())),
            Some((from, _)) if from == versioned.pool => Claim::Member,
            Some((from, version)) if self.has_begun(from).await? => {
                match self.left_behind(from, peer.id).await? {
                    Some(leaves) => Claim::Free(adopt(from, Some(version), leaves)),
                    None => Claim::Taken(adopt(versioned.pool, Some(version), Vec::new())),
                }
            }
            Some((from, version)) => Claim::Free(adopt(from, Some(version), Vec::new())),
        })
    }

    /// The records of a pool in which `node` is alone and has no volumes; `None`: it is not.
    async fn left_behind(&self, pool: Pool, node: NodeId) -> Result<Option<Vec<(Key, Version)>>> {
        let listed = self.store.sample_records(pool, node).await?;
        let is_free = listed.iter().all(|entry| match pool.holds(&entry.key) {
            RecordKind::Volume => false,
            RecordKind::Peer => entry.key == pool.peer(node),
            _ => true,
        });
        Ok(is_free.then(|| listed.into_iter().map(|entry| (entry.key, entry.version)).collect()))
    }

    /// A peer whose pool has begun on this service without this node, and is to take it in.
    pub(super) async fn awaited(&self, versioned: &VersionedView) -> Result<Option<&Peer>> {
        for peer in self.loaded.view.others() {
            if let Some((pool, _)) = self.store.place_of(peer.id).await?
                && pool != versioned.pool
                && self.has_begun(pool).await?
                && self.left_behind(pool, peer.id).await?.is_none()
            {
                return Ok(Some(peer));
            }
        }
        Ok(None)
    }

    /// Members without a record: whoever began knows all the names but its own.
    pub(super) async fn unnamed(&self, versioned: &VersionedView) -> Result<Vec<Edit>> {
        let mut edits = Vec::new();
        for peer in self.loaded.view.others() {
            if !versioned.view.peers.contains_key(&peer.id)
                && self
                    .store
                    .place_of(peer.id)
                    .await?
                    .is_some_and(|(pool, _)| pool == versioned.pool)
            {
                edits.push(Edit::PutPeer(peer.clone()));
            }
        }
        Ok(edits)
    }

    /// Into a pool that has begun, out of one that never did. A built-in store knows of its own pools
    /// only: a node of another one has come home, or was sent away from there.
    pub(super) async fn was_claimed(&self) -> Result<bool> {
        Ok(self.bootstrap.is_none() && !self.has_begun(self.identity.pool).await?)
    }

    pub(super) async fn has_begun(&self, pool: Pool) -> Result<bool> {
        let (global, _) = self.store.coordinator().get(&pool.global(), ReadOpts::default()).await?;
        Ok(global.is_some())
    }
}
