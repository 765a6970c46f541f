//! Asks each brick by itself, where the answer of the replicated volume is not enough.
//!
//! The volume says "no such file" also of a file that a majority of the bricks has: if one that lacks it is the only one to
//! answer, or if no majority shows it while somebody holds a lock on the name. And it says "Input/output error" for ever
//! when two writers have each brought a file of their own to too few bricks under one name.
//!
//! Facts: xlators/cluster/afr/src/afr-common.c at `afr_lookup_done`; afr-self-heal-common.c at `afr_gfid_split_brain_source`
//! (v10.3).

use crate::connect::{self, majority};
use crate::library::GfapiVolume;
use crate::volfile;
use parking_lot::Mutex;
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;

/// Calls that may wait for one brick. Each holds a thread, also after its caller has had enough answers from others.
const CALLS_MAX: usize = 4;
/// Between two attempts to connect to a brick for the first time: the first pause, doubled up to the second while the brick
/// listens and still fails. Afterwards the library connects again by itself.
const CONNECT_PAUSES: (Duration, Duration) = (Duration::from_millis(500), Duration::from_secs(60));
/// How long the other bricks are waited for when a majority lacks a name.
const WAIT_FOR_REST: Duration = Duration::from_millis(50);
/// Between two attempts to break a tie, each of which connects anew.
const BREAK_TIE_EVERY: Duration = Duration::from_secs(10);

/// The file that one brick has under a name, by its inode number, which is the same on all bricks.
type FileOnBrick = io::Result<Option<u64>>;

/// What the bricks say of a name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NameState {
    /// A majority lacks it, so no file of that name was complete before they were asked.
    Free,
    /// The same, but another brick has it: it is being created, or a brick that had it was replaced by an empty one.
    OnMinority,
    /// A majority has the same file.
    Taken,
    /// No majority says the same: it is being created, or needs healing.
    Disputed,
}

/// Connections to the single bricks of the volume. Nothing is written through them.
pub struct EachBrick {
    bricks: Vec<Arc<SingleBrick>>,
    tie_broken: Mutex<Option<Instant>>,
}

struct SingleBrick {
    host: String,
    connection: Mutex<FirstConnection>,
    calls: Arc<Semaphore>,
}

enum FirstConnection {
    Untried,
    Failed { at: Instant, pause: Duration },
    Made(Arc<GfapiVolume>),
}

impl SingleBrick {
    fn volume(&self) -> io::Result<Arc<GfapiVolume>> {
        let mut connection = self.connection.lock();
        let pause = match &*connection {
            FirstConnection::Made(volume) => return Ok(volume.clone()),
            FirstConnection::Failed { at, pause } if at.elapsed() < *pause => {
                return Err(io::ErrorKind::NotConnected.into());
            }
            FirstConnection::Failed { pause, .. } => (*pause * 2).min(CONNECT_PAUSES.1),
            FirstConnection::Untried => CONNECT_PAUSES.0,
        };
        let made = connect::to_bricks(std::slice::from_ref(&self.host)).map(Arc::new);
        *connection = match &made {
            Ok(volume) => FirstConnection::Made(volume.clone()),
            Err(error) if error.kind() == io::ErrorKind::ConnectionRefused => {
                FirstConnection::Failed { at: Instant::now(), pause: CONNECT_PAUSES.0 }
            }
            Err(_) => FirstConnection::Failed { at: Instant::now(), pause },
        };
        made
    }

    async fn ask(self: Arc<Self>, path: String) -> FileOnBrick {
        let call = self.calls.clone().acquire_owned().await.map_err(io::Error::other)?;
        let asking = tokio::task::spawn_blocking(move || {
            let _call = call;
            self.volume()?.inode(&path)
        });
        asking.await?
    }
}

impl EachBrick {
    /// Connects to a brick when it is asked first.
    pub fn new(hosts: &[String]) -> EachBrick {
        let brick = |host: &String| {
            Arc::new(SingleBrick {
                host: host.clone(),
                connection: Mutex::new(FirstConnection::Untried),
                calls: Arc::new(Semaphore::new(CALLS_MAX)),
            })
        };
        EachBrick { bricks: hosts.iter().map(brick).collect(), tie_broken: Mutex::default() }
    }

    fn ask_all(&self, path: &str) -> JoinSet<(usize, FileOnBrick)> {
        let ask = |(at, brick): (usize, &Arc<SingleBrick>)| {
            let asking = brick.clone().ask(path.to_owned());
            async move { (at, asking.await) }
        };
        self.bricks.iter().enumerate().map(ask).collect()
    }

    /// Does not wait for silent bricks once a majority says the same.
    ///
    /// # Errors
    /// Too few bricks answer.
    pub async fn state_of(&self, path: &str) -> io::Result<NameState> {
        let needed = majority(self.bricks.len());
        let (mut asking, mut files, mut failure) = (self.ask_all(path), Vec::new(), None);
        while holders(&files, None) < needed {
            let Some(answer) = asking.join_next().await else {
                return failure
                    .filter(|_| files.len() < needed)
                    .map_or(Ok(NameState::Disputed), Err);
            };
            match answer?.1 {
                Ok(Some(file)) if holders(&files, Some(file)) + 1 >= needed => {
                    return Ok(NameState::Taken);
                }
                Ok(file) => files.push(file),
                Err(error) => failure = Some(error),
            }
        }
        let end = tokio::time::Instant::now() + WAIT_FOR_REST;
        while let Ok(Some(answer)) = tokio::time::timeout_at(end, asking.join_next()).await {
            // One that fails is one that has not answered.
            files.extend(answer?.1.ok());
        }
        Ok(if files.iter().any(Option::is_some) { NameState::OnMinority } else { NameState::Free })
    }

    /// Gives one of several files of a name a majority, if all bricks answer and none has one.
    ///
    /// A name is healed only among all bricks that a client knows (afr-self-heal-name.c:489). So it is looked up by a client
    /// that does not know the bricks with the other files. That client holds the name's lock on a majority, which keeps all
    /// writers out; and nobody has read any of the files, or heard that it was written, for none had a majority.
    ///
    /// # Errors
    /// A brick does not answer, or healing fails.
    pub async fn break_tie(&self, path: &str) -> io::Result<()> {
        let (mut asking, mut files) = (self.ask_all(path), vec![None; self.bricks.len()]);
        while let Some(answer) = asking.join_next().await {
            let (at, file) = answer?;
            files[at] = file?;
        }
        let Some(winner) = winner_of_tie(&files) else { return Ok(()) };
        {
            let mut last = self.tie_broken.lock();
            if last.is_some_and(|last| last.elapsed() < BREAK_TIE_EVERY) {
                return Ok(());
            }
            *last = Some(Instant::now());
        }
        tracing::warn!(path, "writers have left different files of one name: one of them is kept");
        let hosts = self.bricks.iter().map(|brick| &brick.host).enumerate();
        let some = hosts.filter(|(at, _)| files[*at].is_none_or(|file| file == winner));
        let (text, path) = (volfile::healer_of_some(some), path.to_owned());
        let heal = move || connect::by_volfile(&text)?.inode(&path).map(drop);
        tokio::task::spawn_blocking(heal).await?
    }
}

/// How many bricks have this file, or none.
fn holders(files: &[Option<u64>], wanted: Option<u64>) -> usize {
    files.iter().filter(|file| **file == wanted).count()
}

/// Of different files without a majority, the first one that gets it with the bricks that have none.
fn winner_of_tie(files: &[Option<u64>]) -> Option<u64> {
    let needed = majority(files.len());
    let found = || files.iter().flatten().copied();
    let first = found().next()?;
    if found().all(|file| file == first) || found().any(|file| holders(files, Some(file)) >= needed)
    {
        return None;
    }
    found().find(|file| holders(files, Some(*file)) + holders(files, None) >= needed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_ties_get_a_winner() {
        let (x, y, z) = (Some(1), Some(2), Some(3));
        assert_eq!(winner_of_tie(&[None, y, x]), y);
        assert_eq!(winner_of_tie(&[z, x, y, x, None]), x);
        for files in [[x, y, y], [x, None, None], [None, None, None], [x, y, z]] {
            assert_eq!(winner_of_tie(&files), None, "{files:?}");
        }
    }
}
