//! Addresses behind host names, remembered for when the name service fails.
//!
//! Nodes connect to each other anew just when something else has failed: after the loss of a leader, or to count who is left for
//! server quorum. A name service that hangs, or has lost a name, must not turn one failure into that of all. See docs/decisions/0136.

use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};
use tokio::net::lookup_host;
use tokio::sync::{Notify, Semaphore};

/// A name that was resolved before waits this long for the name service.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(200);
/// Further names are resolved and not remembered.
const NAMES_MAX: usize = 4096;

static KNOWN: Mutex<BTreeMap<String, KnownName>> = Mutex::new(BTreeMap::new());
static CHANGED: Notify = Notify::const_new();
/// A lookup keeps its thread when its caller gives up. Half of tokio's 512 blocking threads stay for files while the name service hangs.
static LOOKUPS: Semaphore = Semaphore::const_new(256);

/// Host names, each with the addresses that it has led to last.
pub type LastAddresses = BTreeMap<String, Vec<IpAddr>>;

struct KnownName {
    addresses: Vec<IpAddr>,
    /// When the oldest lookup began that has not ended. The lookups keep this alive.
    asked: Weak<Instant>,
    /// The log has said that the name is not resolved any more.
    is_reported: bool,
}

#[derive(Debug, PartialEq, Eq)]
enum NameAnswer {
    Fresh(Vec<IpAddr>),
    Remembered(Vec<IpAddr>),
}

/// Asks the name service, however long it takes, and remembers the answer for [`last_addresses`]; also one that comes after the caller has
/// given up, so that its next attempt gets further.
///
/// # Errors
/// The name cannot be resolved.
pub async fn resolve(host: &str) -> io::Result<Vec<IpAddr>> {
    if let Ok(address) = host.parse() {
        return Ok(vec![address]);
    }
    let host = host.to_owned();
    let permit = LOOKUPS.acquire().await.map_err(io::Error::other)?;
    let lookup = tokio::task::spawn_blocking(move || {
        let _permit = permit;
        let addresses = Vec::from_iter((&*host, 0).to_socket_addrs()?.map(|found| found.ip()));
        remember(&host, &addresses);
        Ok(addresses)
    });
    lookup.await?
}

/// As [`resolve`]; but if that fails or is slow, what it has returned last for this name.
///
/// # Errors
/// The name cannot be resolved, and never could.
pub async fn last_addresses(host: &str) -> io::Result<Vec<IpAddr>> {
    let (NameAnswer::Fresh(found) | NameAnswer::Remembered(found)) = ask(host).await?;
    Ok(found)
}

async fn ask(host: &str) -> io::Result<NameAnswer> {
    let name = host.to_owned();
    answer_or_last(host, async move { resolve(&name).await }).await
}

/// The remembered addresses of `HOST:PORT`, if the name service is slow or fails just now. It waits for less than half a second.
///
/// They are for a library that would look the name up within its time for connecting, and never get through.
pub async fn addresses_if_slow(server: &str) -> Option<Vec<SocketAddr>> {
    let (host, port) = host_and_port(server)?;
    match tokio::time::timeout(ANSWER_TIMEOUT * 2, ask(host)).await.ok()?.ok()? {
        NameAnswer::Fresh(_) => None,
        NameAnswer::Remembered(found) => Some(with_port(found, port)),
    }
}

/// `None` for an address of IPv6, or a text of another form.
fn host_and_port(server: &str) -> Option<(&str, u16)> {
    let (host, port) = server.rsplit_once(':').filter(|(host, _)| !host.contains([':', '%']))?;
    Some((host, port.parse().ok()?))
}

fn with_port(addresses: Vec<IpAddr>, port: u16) -> Vec<SocketAddr> {
    addresses.into_iter().map(|address| SocketAddr::new(address, port)).collect()
}

/// The same for `HOST:PORT`.
///
/// # Errors
/// As [`last_addresses`], or the text has another form.
pub async fn last_socket_addresses(server: &str) -> io::Result<Vec<SocketAddr>> {
    match host_and_port(server) {
        Some((host, port)) => Ok(with_port(last_addresses(host).await?, port)),
        None => Ok(lookup_host(server).await?.collect()),
    }
}

/// Takes in what an earlier run of the program has got from [`changed_addresses`]. Has to come before the first lookup.
pub fn recall_addresses(earlier: &LastAddresses) {
    earlier.iter().for_each(|(host, addresses)| remember(host, addresses));
}

/// All that is remembered, once it has changed since the last call. For one caller.
pub async fn changed_addresses() -> LastAddresses {
    CHANGED.notified().await;
    KNOWN.lock().iter().map(|(host, name)| (host.clone(), name.addresses.clone())).collect()
}

fn remember(host: &str, addresses: &[IpAddr]) {
    let mut known = KNOWN.lock();
    if host.parse::<IpAddr>().is_err() && (known.len() < NAMES_MAX || known.contains_key(host)) {
        let name =
            KnownName { addresses: addresses.to_vec(), asked: Weak::new(), is_reported: false };
        let before = known.insert(host.to_owned(), name).map(|name| name.addresses);
        // A name server may give the same addresses in another order each time.
        let set = |addresses: &[IpAddr]| addresses.iter().copied().collect::<BTreeSet<_>>();
        if before.is_none_or(|before| set(&before) != set(addresses)) {
            CHANGED.notify_one();
        }
    }
}

async fn answer_or_last(
    host: &str,
    lookup: impl Future<Output = io::Result<Vec<IpAddr>>> + Send + 'static,
) -> io::Result<NameAnswer> {
    let known = KNOWN.lock().get_mut(host).map(|name| {
        let asked = name.asked.upgrade().unwrap_or_else(|| Arc::new(Instant::now()));
        name.asked = Arc::downgrade(&asked);
        (name.addresses.clone(), asked)
    });
    let Some((last, asked)) = known else { return lookup.await.map(NameAnswer::Fresh) };
    // Each lookup that hangs holds a thread, so none begins beside one that is late already.
    if asked.elapsed() >= ANSWER_TIMEOUT {
        return Ok(NameAnswer::Remembered(last));
    }
    let answer = tokio::spawn(async move {
        let _under_way = asked;
        lookup.await
    });
    match tokio::time::timeout(ANSWER_TIMEOUT, answer).await {
        Ok(Ok(Ok(found))) => Ok(NameAnswer::Fresh(found)),
        _ => {
            let is_reported = KNOWN
                .lock()
                .get_mut(host)
                .is_none_or(|name| std::mem::replace(&mut name.is_reported, true));
            if !is_reported {
                tracing::warn!(
                    host,
                    ?last,
                    "the name service is slow or fails: the name's last addresses are used"
                );
            }
            Ok(NameAnswer::Remembered(last))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future::{pending, ready};

    #[tokio::test]
    async fn the_last_answer_stands_in_for_one_that_fails_or_does_not_come() {
        let [old, new] = [1, 2].map(|last| vec![IpAddr::from([192, 0, 2, last])]);
        let fails = || ready(Err(io::ErrorKind::NotFound.into()));
        assert!(answer_or_last("node.example", fails()).await.is_err());
        remember("node.example", &old);
        let fresh = answer_or_last("node.example", ready(Ok(new.clone()))).await.unwrap();
        assert_eq!(fresh, NameAnswer::Fresh(new.clone()));
        let old = NameAnswer::Remembered(old);
        assert_eq!(answer_or_last("node.example", fails()).await.unwrap(), old);
        assert_eq!(answer_or_last("node.example", pending()).await.unwrap(), old);
        // That lookup still hangs.
        assert_eq!(answer_or_last("node.example", ready(Ok(new))).await.unwrap(), old);
    }

    #[tokio::test]
    async fn addresses_of_both_families_keep_their_port() {
        for server in ["192.0.2.1:7", "[2001:db8::1]:7"] {
            assert_eq!(last_socket_addresses(server).await.unwrap(), [server.parse().unwrap()]);
        }
        assert!(last_socket_addresses("localhost").await.is_err());
    }
}
