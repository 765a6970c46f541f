//! Whether the coordination service is the one whose configuration counts for this node: a setting may be lost, and
//! the node be back at a service that knows it from before.

use super::decision::Question;
use super::lineage;
use super::takeover::{Attempt, Takeover, is_new};
use crate::boot::Side;
use crate::membership::{
    Identity, copy_advice, is_free, noted_service, of_released, other_machines, visits_of,
};
use crate::mirror::Damage;
use crate::store::{Edit, HoldCause, Pool, Readiness, VersionedView, View};
use coord_api::{Result, without_parameters};
use std::path::Path;
use std::sync::Arc;
use uuid::Uuid;

const JOINED_SINCE: &str = "The coordination service was set back to before this node joined its pool. Volumes go on as \
                            this node's files say, and nothing can be changed here: 'glusterd coordinator keep' on a node \
                            that was a member then decides.";

impl Takeover {
    /// What to do instead of comparing the files with what the service has; `None`: nothing speaks against that.
    pub(super) async fn doubt(
        &self,
        versioned: &VersionedView,
        has_rejoined: bool,
    ) -> Result<Option<Attempt>> {
        if is_new(versioned) {
            let mut lost = self.against_beginning().await.or_else(|| self.unknown_there());
            if lost.is_none() {
                lost = self.begun_in_other_service().await?;
            }
            let Some(question) = self.with_damage(lost) else { return Ok(None) };
            let is_decided = self.decisions.made(&question).await == Some(Side::Files);
            return Ok((!is_decided).then_some(Attempt::Undecided(question)));
        }
        if let Some(bootstrap) = &self.bootstrap
            && bootstrap.is_changed_elsewhere(&versioned.view).await
        {
            return Ok(Some(Attempt::Again));
        }
        if !has_rejoined && let Some(why) = self.begun_elsewhere(versioned).await {
            // A member may have come into this store while it was asked.
            let has_news = self.store.followed().borrow().view.peers != versioned.view.peers;
            return Ok(Some(if has_news { Attempt::Again } else { self.held(why) }));
        }
        // An answer here would be for the pool in which the node was alone before.
        if versioned.pool != self.identity.pool && self.lineage.is_set_back(&self.store).await? {
            return Ok(Some(self.held(JOINED_SINCE.to_owned())));
        }
        let mut why = self.lineage.outdated(&self.store, versioned.pool).await?;
        if why.is_none() && !has_rejoined {
            why = self.is_elsewhere(versioned).await?;
        }
        let differences = || lineage::differences(versioned, &self.loaded);
        if why.is_none() {
            why = self.lineage.missed(&self.store, versioned, &self.loaded.view).await?;
            why.take_if(|_| differences().is_empty());
        }
        let Some(why) = why else { return self.leave_if_detached(versioned).await };
        let differences = differences();
        let question = Question::Outdated { why, differences };
        let Some(side) = self.decisions.made(&question).await else {
            return Ok(Some(Attempt::Undecided(question)));
        };
        let edits = self.decided(versioned, side).await?;
        let done = self.commit(versioned.clone(), &edits).await;
        Ok(Some(done.map_or_else(|instead| instead, |()| Attempt::Done)))
    }

    /// A member whose uuid was written back, or whose `pool.info` is damaged, goes on from what its files have noted. `false`: the service has not answered yet.
    pub(super) async fn settle_noted_pool(&mut self) -> bool {
        let Some((pool, generation)) = self.identity.unconfirmed_pool else { return true };
        let Some(versioned) = self.versioned_view().await else { return false };
        // The service may also lack the node there because it was set back to before its probe.
        self.lineage.pool = pool;
        if versioned.pool == pool {
            self.identity = Identity { pool, generation, ..self.identity };
            self.lineage.noted = generation;
        }
        self.identity.unconfirmed_pool = None;
        true
    }

    /// Whether another machine runs as this node, or has done so for so long that this one takes no part. A copy's files may have been edited for
    /// another site, and must not count for the pool. Copies without peers and volumes can still be given uuids of their own.
    pub(super) async fn may_be_copy(&self, versioned: &VersionedView) -> Result<bool> {
        if is_free(&versioned.view) && is_free(&self.loaded.view) {
            return Ok(false);
        }
        let (host, bound) = (&*self.lineage.host, self.bind_address.as_deref());
        let others = other_machines(&self.store, host, bound).await?;
        if !others.is_empty() {
            self.store.set_readiness(Readiness::held(copy_advice(&others)));
        }
        Ok(!others.is_empty() || self.store.holds().contains(&HoldCause::Copy))
    }

    /// The node waits for others.
    fn held(&self, why: String) -> Attempt {
        if *self.store.readiness().borrow() != Readiness::held(why.clone()) {
            tracing::warn!("{why}");
            self.store.set_readiness(Readiness::held(why));
        }
        Attempt::Again
    }

    /// An administrator wants to go on with this service.
    async fn decided(&self, versioned: &VersionedView, side: Side) -> Result<Vec<Edit>> {
        let mut edits = self.unnamed(versioned).await?;
        if side == Side::Files {
            edits.extend(self.claim_all(versioned).await?);
        }
        edits.extend(self.lineage.go_on(&self.store, versioned, &self.loaded, side).await?);
        Ok(edits)
    }

    /// What keeps this node from beginning a pool by its files, unless an administrator says so. Others may begin it. [`Takeover::with_damage`] adds to it.
    pub(super) async fn against_beginning(&self) -> Option<Question> {
        let question = self.used_elsewhere().await;
        question.or_else(|| self.without_peers()).or_else(|| self.without_op_version())
    }

    /// The pool would get another op-version than its other nodes have, and a higher one cannot be lowered.
    fn without_op_version(&self) -> Option<Question> {
        let files = &self.loaded.view;
        let is_shared = files.others().next().is_some() && !files.volumes.is_empty();
        (is_shared && self.identity.op_version.is_none()).then(|| Question::Unknown {
            why: format!(
                "{}/glusterd.info has lost the pool's op-version, and a pool that begins here would have {}. Let the other nodes \
                 begin it, or put their line operating-version= in the place of all lines but UUID=, and restart glusterd.",
                self.lineage.host.dirs().work,
                files.op_version()
            ),
        })
    }

    /// The node would have volumes to itself that others go on changing. Stock's daemon does not start with such files.
    fn without_peers(&self) -> Option<Question> {
        let files = &self.loaded.view;
        if files.others().next().is_some() {
            return None;
        }
        let mut shared =
            files.volumes.values().filter(|it| it.local_bricks(files.me).next().is_some());
        let (volume, brick) = shared.find_map(|volume| {
            Some((volume, volume.bricks.iter().find(|brick| brick.node != files.me)?))
        })?;
        Some(Question::Unknown {
            why: format!(
                "This node's files name no peer, though volume {} has the brick {} on node {}, and a pool that begins here would be a \
                 second one for that volume. Put the files in {}/peers back, one for each other node, and restart glusterd. \
                 'keep files' is right only if the other nodes are gone for good.",
                volume.name,
                brick.spec(),
                brick.node,
                self.lineage.host.dirs().work
            ),
        })
    }

    /// Nothing else may tell what a damaged file has said, and it would be overwritten or deleted. One answer decides all, so the
    /// damage is added to an `other` question.
    pub(super) fn with_damage(&self, other: Option<Question>) -> Option<Question> {
        let damage = &self.loaded.damage_of_pool;
        let Some(unusable) = Damage::describe(damage) else { return other };
        let peers = Path::new(&self.lineage.host.dirs().work).join("peers");
        let remedy = match damage.iter().any(|it| it.path.starts_with(&peers)) {
            true => {
                "Without its peers this node would have a pool and all volumes to itself. The file of a peer has three lines: \
                     uuid=(the file's name), state=3, hostname1=(its host). Put it right,"
            }
            false => "Put it right by a backup or another node's file,",
        };
        let mut why = format!(
            "{unusable}, and a pool that begins here would lack what it says. {remedy} and restart glusterd."
        );
        if let Some(Question::Unknown { why: first }) = other {
            why = format!("{first} {why}");
        }
        Some(Question::Unknown { why })
    }

    /// A service that knows nothing of the pool, while the node has used another one last: the setting that names that one may
    /// be lost on all nodes.
    async fn used_elsewhere(&self) -> Option<Question> {
        let url = without_parameters(&self.lineage.url);
        let last = noted_service(&*self.lineage.host).await.filter(|last| last != url)?;
        (!is_free(&self.loaded.view)).then(|| Question::Unknown {
            why: format!(
                "This node has used {last} last, and {url} knows nothing of its pool: 'glusterd coordinator copy' moves \
                 a pool."
            ),
        })
    }

    /// A service that knows nothing of the pool that the node has used with others: the setting may be wrong, and the others
    /// go on elsewhere.
    fn unknown_there(&self) -> Option<Question> {
        let noted = self.identity.generation.filter(|_| self.bootstrap.is_none())?;
        let has_others = self.loaded.view.others().next().is_some();
        has_others.then(|| Question::Unknown {
            why: format!(
                "{} knows nothing of the pool that this node is in (generation {}). If its configuration is lost \
                 there, this node's files can count.",
                self.lineage.url, noted.number
            ),
        })
    }

    /// A peer that changes the pool in a service which is not this node's, as when each node has a server of its own at `localhost`.
    async fn begun_in_other_service(&self) -> Result<Option<Question>> {
        if self.bootstrap.is_some() {
            return Ok(None);
        }
        let (host, files) = (&self.lineage.host, &self.loaded.view);
        for found in visits_of(host, &self.calling_end, files, |_| true).await {
            // Each daemon writes its record before it is ready, so this service has one of a peer that uses it.
            if found.has_begun() && self.store.place_of(found.peer.node).await?.is_none() {
                let (name, url) = (found.peer.name, without_parameters(&self.lineage.url));
                return Ok(Some(Question::Unknown {
                    why: format!(
                        "{name} keeps the pool in another coordination service than {url}, which knows nothing of it. All nodes \
                         need the same service and the same path in it, and its servers have to form one cluster. 'keep files' \
                         would make a second pool of the same volumes."
                    ),
                }));
            }
        }
        Ok(None)
    }

    /// Copies and backups have no record of a node that was detached while it was off. It would take itself for a member of the moved
    /// pool, in which nobody sees it.
    async fn leave_if_detached(&self, versioned: &VersionedView) -> Result<Option<Attempt>> {
        let (view, files) = (&versioned.view, &self.loaded);
        let mut volumes = view.volumes.values().chain(view.snapshot_volumes());
        let is_named = view.peers.contains_key(&view.me)
            || volumes.any(|volume| volume.local_bricks(view.me).next().is_some());
        let has_own_news = !files.changes.joined.is_empty() || !files.later_than(view).is_empty();
        if self.bootstrap.is_some()
            || files.view.others().next().is_none()
            || is_named
            || has_own_news
            || !self.lineage.has_gone_on_whole(&self.store, versioned.pool).await?
            || !self.store.has_come_by_itself().await?
        {
            return Ok(None);
        }
        tracing::warn!("the pool has moved or was restored, and does not have this node any more");
        let (to, global) = (Pool(Uuid::new_v4()), of_released(view));
        let leave = [Edit::Release { node: view.me, to, global }];
        Ok(Some(self.commit(versioned.clone(), &leave).await.err().unwrap_or(Attempt::Again)))
    }

    /// Why the pool in which the service has this node is not the one that its files are of. A node that was moved, taken in
    /// or sent away meets its former pool there, or peers that it knows.
    async fn is_elsewhere(&self, versioned: &VersionedView) -> Result<Option<String>> {
        let (files, changes) = (&self.loaded.view, &self.loaded.changes);
        let is_empty = files.others().next().is_none() && files.volumes.is_empty();
        let meets = files.others().any(|peer| versioned.view.peers.contains_key(&peer.id));
        let was_exchanged = !changes.joined.is_empty() || changes.is_detached;
        if versioned.pool == self.identity.pool
            || self.identity.generation.is_none()
            || is_empty
            || meets
            || was_exchanged
            || self.has_begun(self.identity.pool).await?
                && self.lineage.is_there(&self.store).await?
        {
            return Ok(None);
        }
        Ok(Some(format!(
            "{} does not have the pool that this node has used last, and has the node in a former one with {} \
             volume(s).",
            self.lineage.url,
            versioned.view.volumes.len()
        )))
    }

    /// Why this node cannot go on with its built-in store: peers that are not in it have begun the pool elsewhere.
    async fn begun_elsewhere(&self, versioned: &VersionedView) -> Option<String> {
        let (bootstrap, own) = (self.bootstrap.as_ref()?, self.own_store.as_ref()?);
        let me = versioned.view.me;
        let is_alone = own.members().await.is_ok_and(|all| all.iter().all(|one| *one == me));
        let joined = &self.loaded.changes.joined;
        let mut missing = View::clone(&self.loaded.view);
        Arc::make_mut(&mut missing.peers).retain(|id, _| {
            let is_unknown = joined.contains(id)
                && !versioned.view.peers.contains_key(id)
                && !self.loaded.backups.peers.contains(id);
            *id == me || is_alone || is_unknown
        });
        missing.others().next()?;
        bootstrap.begun_without(&missing, versioned.view.others().count()).await
    }
}
