//! Election: of the sessions that stand for a name, the one that has stood longest leads.
//!
//! For maintenance that one node at a time does for its whole pool. A node may have lost the
//! leadership without knowing it yet. So the leader guards each of its writes with
//! [`Leadership::guard`], and the store refuses them from that moment on.

use super::prefix_view::{PrefixImage, PrefixView};
use crate::Result;
use crate::coordinator::Coordinator;
use crate::entry::Entry;
use crate::error::ErrorKind;
use crate::names::{Key, Prefix, Space, SpaceKind};
use crate::session::{Session, SessionState};
use crate::txn::Txn;
use std::sync::Arc;
use std::time::Duration;

/// The space of all candidates. They are called `NAME@SESSION-0`.
const SPACE: &str = "elect";
/// Longest wait for the first view of the candidates.
const VIEW_TIMEOUT: Duration = Duration::from_secs(10);

/// Leading in one election, until the session ends or somebody deletes its candidate.
///
/// ```
/// use coord_api::{Key, Leadership, SessionOpts, Space, SpaceKind, Txn, mem::Mem};
/// use std::time::Duration;
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> coord_api::Result<()> {
/// let coordinator = Mem::new().connect("pool");
/// let opts = SessionOpts { ttl: Duration::from_secs(10), name: "node 1".into() };
/// let session = coordinator.session(opts).await?;
/// let leadership = Leadership::win(&coordinator, &session, "clean-up").await?;
///
/// let status = Space::new("status")?;
/// coordinator.ensure_space(&status, SpaceKind::Persistent).await?;
/// let report = Txn::new().put(&Key::new(&status, "clean-up")?, "done");
/// assert!(coordinator.txn(leadership.guard(report.clone())).await?.committed().is_some());
///
/// session.close().await?;
/// assert!(coordinator.txn(leadership.guard(report)).await?.committed().is_none());
/// # Ok(())
/// # }
/// ```
#[doc = include_str!("../../contract/election.md")]
#[derive(Debug)]
pub struct Leadership {
    session: Arc<dyn Session>,
    candidate: Entry,
    candidates: PrefixView,
}

impl Leadership {
    /// Stands for `name`, and completes when the session leads (E2, E4).
    ///
    /// A session stands until it ends. Whoever calls this again, also after dropping the future,
    /// keeps its place in the line (E3).
    ///
    /// # Errors
    /// `SessionLost`; those of [`Session::txn`] and of [`PrefixView::open`].
    pub async fn win(
        coordinator: &Arc<dyn Coordinator>,
        session: &Arc<dyn Session>,
        name: &str,
    ) -> Result<Leadership> {
        let space = Space::new(SPACE)?;
        coordinator.ensure_space(&space, SpaceKind::Ephemeral).await?;
        let own = Key::ephemeral(&space, name, session.id(), 0)?;
        // A conflict means that it stands already.
        let stand = Txn::new().absent(&own).put_ephemeral(&own, "");
        session.txn(stand.clone()).await?;
        let all = Prefix::new(&space, &format!("{name}@"))?;
        let candidates = PrefixView::open(coordinator, &all, VIEW_TIMEOUT).await?;
        let (mut changes, mut state) = (candidates.follow(), session.state());
        loop {
            let image = candidates.image();
            match image.entry(&own) {
                Some(candidate) if is_first(candidate, &image) => {
                    let (session, candidate) = (session.clone(), candidate.clone());
                    return Ok(Leadership { session, candidate, candidates });
                }
                Some(_) => {}
                // Somebody has deleted it: it goes to the end of the line.
                None => drop(session.txn(stand.clone()).await?),
            }
            tokio::select! {
                change = changes.next() => drop(change.ok_or(ErrorKind::Closed)?),
                _ = state.wait_for(SessionState::is_lost) => {
                    return Err(ErrorKind::SessionLost.into());
                }
            }
        }
    }

    /// The transaction, which commits only while the session leads (E1).
    pub fn guard(&self, txn: Txn) -> Txn {
        txn.unchanged(&self.candidate)
    }

    /// Lets the next one lead (E6). The session stands no more, until it calls [`Leadership::win`] again.
    /// # Errors
    /// Those of [`Session::txn`]; it may still lead.
    pub async fn resign(&self) -> Result<()> {
        self.session.txn(self.guard(Txn::new().delete(&self.candidate.key))).await.map(drop)
    }

    /// Completes when the session leads no more, as soon as this node can know it (E5, E6).
    pub async fn lost(&self) {
        let (mut changes, mut state) = (self.candidates.follow(), self.session.state());
        let is_there = || {
            let image = self.candidates.image();
            let now = image.entry(&self.candidate.key);
            now.is_some_and(|now| now.version == self.candidate.version)
        };
        let deleted = async {
            while changes.next().await.is_some() {
                if !is_there() {
                    return;
                }
            }
            // The view has ended: the session alone tells from here on.
            std::future::pending().await
        };
        tokio::select! {
            () = deleted => {}
            _ = state.wait_for(SessionState::is_lost) => {}
        }
    }
}

/// Whether nobody stands longer for the same name. An election called `a@b` has the prefix of `a` too.
fn is_first(candidate: &Entry, image: &PrefixImage) -> bool {
    let rivals = image.entries().filter(|rival| rival.key.stem() == candidate.key.stem());
    let mut since = rivals.map(|rival| (rival.created, &rival.key));
    since.all(|rival| rival >= (candidate.created, &candidate.key))
}
