//! An administrator decides who begins: for a node that waits for the other nodes of its pool, and for
//! nodes that have begun apart, which then come to the one that is asked.

use super::apart::{self, ApartConfiguration, MergedConfiguration};
use super::invite::{BegunApart, cause};
use super::join_responder::JoinResponder;
use super::missing::{Presence, reason};
use super::own_store::OwnStore;
use super::visit::{Visited, visit_of, visits};
use crate::model::{Peer, PeerState};
use crate::rpc::join::BeginReq;
use crate::store::{Edit, Pool, Readiness, View, taken_state};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};
use uuid::Uuid;

/// Taking over what the files say takes seconds, for hundreds of volumes too.
const BEGUN: Duration = Duration::from_secs(45);
/// Finding the other nodes takes less, also of those that do not answer.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(20);

const OUTLOOK: &str = "With --yes these nodes come to this one, and its configuration counts. Bricks run on. To keep that of another node, \
                       run the command there; if that node takes no changes, make its changes here first.";
const AGAIN: &str = "Run the command again, which says how to go on.";
const CONFLICT: &str = "Nothing was changed. On a node that takes no changes: stop glusterd, move coordination/local below the working \
                        directory away, and start it. It comes to this node, and 'glusterd coordinator keep' there shows what differs, and \
                        decides.";
const HARMFUL: &str = "Nothing was changed. To keep what the others have, make the same changes here first, or run the command on a node of \
                       theirs that takes changes. To give it up: --yes --force.";

/// A member that has begun its pool without this node.
struct Apart {
    found: Visited,
    has: ApartConfiguration,
}

/// The members without a session.
#[derive(Default)]
struct Absent {
    apart: Vec<Apart>,
    /// A line for each other one.
    text: String,
    /// One of those has begun apart too, and cannot be brought back.
    has_former_member: bool,
}

impl JoinResponder {
    /// Begins the pool without those who are missing, or has those come that have begun apart; without
    /// `yes` it is only said what that would do.
    ///
    /// # Errors
    /// Why nothing was done, or not all of it.
    pub async fn begin(&self, asked: &BeginReq) -> Result<String, String> {
        match self.waits_for().await? {
            Some(why) => self.begin_alone(&why, asked).await,
            None => self.gather(asked).await,
        }
    }

    /// Why this node waits for others; `None`: it does not.
    ///
    /// # Errors
    /// Why the configuration cannot be changed here.
    async fn waits_for(&self) -> Result<Option<Arc<str>>, String> {
        let until = Instant::now() + SEARCH_TIMEOUT;
        while Instant::now() < until {
            if let Some(why) = self.bootstrap_state.why() {
                return Ok(Some(why));
            }
            let readiness = self.store.readiness().borrow().clone();
            match readiness {
                Readiness::Ready => return Ok(None),
                Readiness::Held(why) => return Err(why.to_string()),
                Readiness::Comparing => sleep(Duration::from_millis(100)).await,
            }
        }
        Err("This node is looking for the other nodes of its pool. Please try again after some time."
            .to_owned())
    }

    async fn begin_alone(&self, why: &str, asked: &BeginReq) -> Result<String, String> {
        if !asked.is_forced()
            && let Some(name) = self.member_without_quorum().await?
        {
            return Err(format!(
                "{why}\n\nThe pool has begun already: {name} is in a store of it that lacks its masters. Once they are back this \
                 node comes to it, or says that it has to be probed. If they are lost for good, run 'glusterd coordinator \
                 force-new-quorum' on a node that keeps its data: 'glusterd coordinator status' on {name} lists the masters. If that \
                 store is a former one, --yes --force begins the pool here all the same."
            ));
        }
        let volumes = self.files.volumes.len();
        if !asked.is_confirmed() {
            return Ok(format!(
                "{why}\n\nWith --yes this node begins the pool now, with the {volumes} volume(s) of its \
                 files. The others come to it by themselves once they can; one that still has a former store says what to do. Do it on one node alone: nodes \
                 that begin apart from each other have a configuration each."
            ));
        }
        self.bootstrap_state.begin();
        let mut readiness = self.store.readiness();
        let ready = timeout(BEGUN, readiness.wait_for(|now| *now == Readiness::Ready)).await;
        if !matches!(ready, Ok(Ok(_))) {
            return Err("This node has not begun yet: its log says why.".to_owned());
        }
        drop(ready);
        if !self.came_to_others() {
            return Ok(format!("This node has begun the pool, with {volumes} volume(s)."));
        }
        let others = self.gather(&BeginReq::new(false, false)).await.unwrap_or_else(|why| why);
        Ok(format!("This node has come to others, who had begun the pool meanwhile.\n{others}"))
    }

    /// The name of a peer that has this node as a member of its store, and cannot use that now.
    ///
    /// # Errors
    /// A peer whose store does not work is reached, and does not say whose store that is.
    async fn member_without_quorum(&self) -> Result<Option<String>, String> {
        for node in self.bootstrap_state.not_ready() {
            let found = visit_of(&self.host, &self.calling_end, &self.files, node).await;
            let Some(Visited { peer, remote: Some(remote), .. }) = found else { continue };
            match remote.authorities(self.files.me).await {
                Some(authorities) if authorities.is_empty() => {}
                Some(_) => return Ok(Some(peer.name)),
                None => {
                    return Err(format!(
                        "{} does not say whether the pool has begun there. Please try again; --yes --force begins it here all the same.",
                        peer.name
                    ));
                }
            }
        }
        Ok(None)
    }

    fn came_to_others(&self) -> bool {
        self.own.as_ref().is_some_and(|own| own.has_joined())
    }

    async fn gather(&self, asked: &BeginReq) -> Result<String, String> {
        let versioned = self.store.versioned_view();
        let view = versioned.view.clone();
        let Some(own) = &self.own else {
            return Ok("This node does not wait for other nodes: nothing to do.".to_owned());
        };
        let Absent { apart, mut text, has_former_member } = self.absent(&**own, &view).await?;
        if apart.is_empty() && has_former_member {
            return Err(text + "Nothing was changed.");
        }
        if apart.is_empty() {
            return Ok(format!("{text}No member has begun apart from this node: nothing to do."));
        }
        let former = self.former_snapshots(versioned.pool, &apart).await;
        let former = former.map_err(|error| format!("{error}. Please try again."))?;
        let others = Vec::from_iter(apart.iter().map(|it| (&*it.found.peer.name, &it.has)));
        let MergedConfiguration { text: differences, mut edits, has_conflict, is_harmful } =
            apart::merge(&view, &others, &former);
        text += &differences;
        if has_conflict {
            return Err(text + CONFLICT);
        }
        if is_harmful && !asked.is_forced() {
            return Err(text + HARMFUL);
        }
        if !asked.is_confirmed() {
            return Ok(text + OUTLOOK);
        }
        edits.extend(own_record(&view, &apart));
        let done = self.store.commit_in_parts(versioned, &edits, BEGUN).await;
        done.map_err(|error| format!("{error}. Please try again."))?;
        for Apart { found, .. } in &apart {
            self.bring_back(&view, found).await?;
            text += &format!("{} has come.\n", found.peer.name);
        }
        Ok(text)
    }

    async fn absent(&self, own: &dyn OwnStore, view: &View) -> Result<Absent, String> {
        let mut absent = Absent::default();
        for mut found in visits(&self.host, &self.calling_end, view).await {
            if view.alive.contains(&found.peer.node) {
                continue;
            }
            if let Some(remote) = &found.remote {
                let had_key = own.knows_key_of(found.peer.node).await;
                if !had_key.map_err(|error| format!("{error}. Please try again."))? {
                    match remote.volumes(view.me).await {
                        Ok(has) => {
                            absent.apart.push(Apart { found, has });
                            continue;
                        }
                        Err(error) => found.peer.presence = Presence::OtherPool(cause(&error)),
                    }
                } else if remote.begun_apart(view.me).await == Some(BegunApart::ReadyToCome) {
                    absent.text += &former_member(&found.peer.name);
                    absent.has_former_member = true;
                    continue;
                }
            }
            absent.text += &format!("{}\n", reason(&found.peer));
        }
        Ok(absent)
    }

    /// The ids of the others' snapshots that were in the files with which this store has begun.
    async fn former_snapshots(
        &self,
        pool: Pool,
        apart: &[Apart],
    ) -> coord_api::Result<BTreeSet<Uuid>> {
        let mut former = BTreeSet::new();
        for snapshot in apart.iter().flat_map(|it| &it.has.snapshots) {
            let key = pool.taken(&snapshot.volume.name);
            former.extend(taken_state(&**self.store.coordinator(), &key).await?.map(|it| it.id));
        }
        Ok(former)
    }

    async fn bring_back(&self, view: &Arc<View>, found: &Visited) -> Result<(), String> {
        let name = &found.peer.name;
        let failed = |why: String| format!("{name} has not come: {why}. {AGAIN}");
        let (Some(own), Some(remote)) = (&self.own, &found.remote) else {
            return Err(failed("it is not found any more".to_owned()));
        };
        let mine = self.address_towards(remote.at).await.map_err(failed)?;
        let brought = remote.bring_back(&**own, view.me, &mine, name).await;
        brought.map_err(|error| match error.is_unknown() {
            true => format!("{name} was invited: {}. {AGAIN}", cause(&error)),
            false => failed(cause(&error)),
        })
    }
}

/// Of a member that has had a key an address proves nothing: somebody else may have taken it while the node is away (decision 0057).
fn former_member(name: &str) -> String {
    format!(
        "{name} has had a key of this store, and whoever answers at its address has begun apart. If that is the node: stop glusterd there, \
         move coordination/local below the working directory away, start it, and run 'gluster peer probe {name}' here.\n"
    )
}

/// Whoever begins a pool knows all names but its own: the others know that one.
fn own_record(view: &View, apart: &[Apart]) -> Option<Edit> {
    if view.peers.contains_key(&view.me) {
        return None;
    }
    let hostnames = apart.iter().map(|other| &other.has.names).find(|names| !names.is_empty())?;
    let (id, hostnames, state) = (view.me, hostnames.clone(), PeerState::Befriended);
    Some(Edit::PutPeer(Peer { id, hostnames, state }))
}
