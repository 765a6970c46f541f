//! An administrator decides who begins: for a node that waits for the other nodes of its pool, and for
//! nodes that have begun apart, which then come to the one that is asked.

use super::apart::{self, ApartConfiguration};
use super::invite::cause;
use super::join_responder::JoinResponder;
use super::missing::{Presence, reason};
use super::visit::{Visited, visits};
use crate::model::{Peer, PeerState, Volume, VolumeName};
use crate::rpc::join::BeginReq;
use crate::store::{Edit, Readiness, View};
use std::collections::{BTreeMap, BTreeSet};

use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// Taking over what the files say takes seconds, for hundreds of volumes too.
const BEGUN: Duration = Duration::from_secs(45);
/// Finding the other nodes takes less, also of those that do not answer.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(20);

const OUTLOOK: &str = "With --yes these nodes come to this one, and its configuration counts. Bricks run on. To keep that of another node, \
                       run the command there; if that node takes no changes, make its changes here first.";
const HARMFUL: &str = "Nothing was changed. To keep what the others have, make the same changes here first, or run the command on a node of \
                       theirs that takes changes. To give it up: --yes --force.";

/// A member that has begun its pool without this node.
struct Apart {
    found: Visited,
    has: ApartConfiguration,
}

impl JoinResponder {
    /// Begins the pool without those who are missing, or has those come that have begun apart; without
    /// `yes` it is only said what that would do.
    ///
    /// # Errors
    /// Why nothing was done, or not all of it.
    pub async fn begin(&self, asked: &BeginReq) -> Result<String, String> {
        match self.waits_for().await? {
            Some(why) => self.begin_alone(&why, asked.is_confirmed()).await,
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

    async fn begin_alone(&self, why: &str, does: bool) -> Result<String, String> {
        let volumes = self.files.volumes.len();
        if !does {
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

    fn came_to_others(&self) -> bool {
        self.own.as_ref().is_some_and(|own| own.has_joined())
    }

    async fn gather(&self, asked: &BeginReq) -> Result<String, String> {
        let versioned = self.store.versioned_view();
        let view = versioned.view.clone();
        if self.own.is_none() {
            return Ok("This node does not wait for other nodes: nothing to do.".to_owned());
        }
        let (apart, mut text) = self.apart(&view).await;
        if apart.is_empty() {
            return Ok(format!("{text}No member has begun apart from this node: nothing to do."));
        }
        let (mut edits, mut has_conflict, mut is_harmful) = (Vec::new(), false, false);
        for Apart { found, has } in &apart {
            let name = &found.peer.name;
            let merged = apart::merge(&view, name, has);
            let differs = if merged.text.is_empty() { "the same volumes" } else { "differences" };
            text += &format!(
                "{name} has begun apart from this node, with {differs}.\n{}\n",
                merged.text
            );
            edits.extend(merged.edits);
            has_conflict |= merged.has_conflict;
            is_harmful |= merged.is_harmful;
        }
        for name in ambiguous(&edits) {
            text += &format!(
                "  volume {name}: the others have different volumes of this name; delete one of them first\n"
            );
            has_conflict = true;
        }
        for name in undecided(&view, &edits) {
            text += &format!(
                "  volume {name}: the others have it in different states, so neither is taken over. Run the command on one of them, whose \
                 state of all volumes counts then; or here, first while glusterd is stopped on those whose state is not to count\n"
            );
            has_conflict = true;
        }
        if has_conflict {
            return Err(text + "Nothing was changed.");
        }
        if is_harmful && !asked.is_forced() {
            return Err(text + HARMFUL);
        }
        if !asked.is_confirmed() {
            return Ok(text + OUTLOOK);
        }
        let mut edits = newest(edits);
        edits.extend(own_record(&view, &apart));
        let done = self.store.commit_in_parts(versioned, &edits, BEGUN).await;
        done.map_err(|error| format!("{error}. Please try again."))?;
        for Apart { found, .. } in &apart {
            self.bring_back(&view, found).await?;
            text += &format!("{} has come.\n", found.peer.name);
        }
        Ok(text)
    }

    /// Those who have begun apart, and a line for every other member without a session.
    async fn apart(&self, view: &View) -> (Vec<Apart>, String) {
        let (mut apart, mut text) = (Vec::new(), String::new());
        for mut found in visits(&self.host, &self.calling_end, view).await {
            if view.alive.contains(&found.peer.node) {
                continue;
            }
            if let Some(remote) = &found.remote {
                match remote.volumes(view.me).await {
                    Ok(has) => {
                        apart.push(Apart { found, has });
                        continue;
                    }
                    Err(error) => found.peer.presence = Presence::OtherPool(cause(&error)),
                }
            }
            text += &format!("{}\n", reason(&found.peer));
        }
        (apart, text)
    }

    async fn bring_back(&self, view: &Arc<View>, found: &Visited) -> Result<(), String> {
        let name = &found.peer.name;
        let failed = |why: String| format!("{name} has not come: {why}. Run the command again.");
        let (Some(own), Some(remote)) = (&self.own, &found.remote) else {
            return Err(failed("it is not found any more".to_owned()));
        };
        let mine = self.address_towards(remote.at).await.map_err(failed)?;
        let brought = remote.bring_back(&**own, view.me, &mine, name).await;
        brought.map_err(|error| failed(cause(&error)))
    }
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

/// Names that stand for different volumes on different nodes.
fn ambiguous(edits: &[Edit]) -> BTreeSet<VolumeName> {
    differing(edits, |first, other| first.id != other.id)
}

/// Volumes of which this node has no state that could count, and the others have several. A higher version is no later one, since each
/// has counted its own changes.
fn undecided(here: &View, edits: &[Edit]) -> BTreeSet<VolumeName> {
    differing(edits, |first, other| {
        !here.volumes.contains_key(&first.name) && first.id == other.id && first != other
    })
}

/// Names of which a volume `differs` from the first one of that name.
fn differing(edits: &[Edit], differs: impl Fn(&Volume, &Volume) -> bool) -> BTreeSet<VolumeName> {
    let mut first = BTreeMap::new();
    let volumes = edits.iter().filter_map(|edit| match edit {
        Edit::PutVolume(volume) => Some(&**volume),
        _ => None,
    });
    let differing = volumes.filter(|it| differs(first.entry(&it.name).or_insert(*it), it));
    differing.map(|volume| volume.name.clone()).collect()
}

/// One edit for each volume, the one with the highest version.
fn newest(edits: Vec<Edit>) -> Vec<Edit> {
    let mut newest: Vec<Edit> = Vec::new();
    for edit in edits {
        let Edit::PutVolume(volume) = &edit else { continue };
        let same = |known: &&mut Edit| matches!(known, Edit::PutVolume(known) if known.name == volume.name);
        match newest.iter_mut().find(same) {
            Some(Edit::PutVolume(known)) if known.version >= volume.version => {}
            Some(known) => *known = edit,
            None => newest.push(edit),
        }
    }
    newest
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::VolumeId;
    use crate::supervise::sample::volume;
    use uuid::Uuid;

    #[test]
    fn different_volumes_of_one_name_are_found() {
        let edit = |name: &str, id: u128, version: u32| {
            let id = VolumeId(Uuid::from_u128(id));
            Edit::PutVolume(Box::new(Volume { id, version, ..volume(name, &["/b"]) }))
        };
        let same = vec![edit("w", 1, 3), edit("w", 1, 5), edit("x", 2, 1)];
        assert!(ambiguous(&same).is_empty());
        assert_eq!(newest(same), [edit("w", 1, 5), edit("x", 2, 1)]);
        let names = ambiguous(&[edit("w", 1, 3), edit("x", 2, 1), edit("w", 3, 3)]);
        assert!(names.iter().map(VolumeName::as_str).eq(["w"]));
    }
}
