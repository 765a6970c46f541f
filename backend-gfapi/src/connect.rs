//! Connecting to the coordination volume, or to a part of its bricks.

use crate::library::GfapiVolume;
use crate::volfile;
use std::io;
use std::net::{TcpStream, ToSocketAddrs};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

/// How long a brick's machine may take to accept a connection.
const ACCEPTS_WITHIN: Duration = Duration::from_secs(2);
/// The library waits ten seconds for a brick whose machine is silent, also if a majority has answered.
const ATTEMPT_LIMIT: Duration = Duration::from_secs(30);
/// An attempt that bricks refuse never ends, and keeps its threads and memory.
const ABANDONED_MAX: usize = 4;

/// Attempts that have outlasted their limit and still run.
static ABANDONED: AtomicUsize = AtomicUsize::new(0);

/// How many of so many bricks are more than half of them.
pub fn majority(bricks: usize) -> usize {
    bricks / 2 + 1
}

/// A volfile that is there while the library reads it.
struct TemporaryFile(PathBuf);

impl Drop for TemporaryFile {
    fn drop(&mut self) {
        // One that stays says nothing that the URL does not.
        std::fs::remove_file(&self.0).ok();
    }
}

/// Connects by the text of a volfile. It blocks.
pub fn by_volfile(text: &str) -> io::Result<GfapiVolume> {
    let name = format!("coordination-{}.vol", uuid::Uuid::new_v4().simple());
    let volfile = TemporaryFile(std::env::temp_dir().join(name));
    std::fs::write(&volfile.0, text)?;
    GfapiVolume::connect(&volfile.0, Path::new("/dev/null"))
}

/// Connects to the bricks at these `HOST:PORT`, which are replicated if they are several. It blocks.
///
/// The library does not give back all memory of an attempt that has failed, so it is asked only if enough bricks listen.
/// Otherwise the error is `ConnectionRefused`.
pub fn to_bricks(hosts: &[String]) -> io::Result<GfapiVolume> {
    let needed = majority(hosts.len());
    if hosts.iter().filter(|host| listens(host)).take(needed).count() < needed {
        let text = format!("fewer than {needed} of the bricks {} listen", hosts.join(", "));
        return Err(io::Error::new(io::ErrorKind::ConnectionRefused, text));
    }
    by_volfile(&volfile::client(hosts))
}

/// [`to_bricks`] on a thread of its own, which does not keep the program from ending. `TimedOut` after half a minute.
pub async fn attempt(hosts: Vec<String>) -> io::Result<GfapiVolume> {
    let unanswered = || {
        let text = "the bricks listen and do not answer; they serve root alone, whose port must not be changed on the way";
        io::Error::new(io::ErrorKind::TimedOut, text)
    };
    if ABANDONED.load(Ordering::Relaxed) >= ABANDONED_MAX {
        return Err(unanswered());
    }
    let (done, mut connected) = tokio::sync::oneshot::channel();
    std::thread::Builder::new().spawn(move || drop(done.send(to_bricks(&hosts))))?;
    if let Ok(answer) = tokio::time::timeout(ATTEMPT_LIMIT, &mut connected).await {
        return answer.map_err(io::Error::other)?;
    }
    ABANDONED.fetch_add(1, Ordering::Relaxed);
    tokio::spawn(async move {
        drop(connected.await);
        ABANDONED.fetch_sub(1, Ordering::Relaxed);
    });
    Err(unanswered())
}

fn listens(host: &str) -> bool {
    let accepts = |address| TcpStream::connect_timeout(&address, ACCEPTS_WITHIN).is_ok();
    host.to_socket_addrs().is_ok_and(|mut addresses| addresses.any(accepts))
}
