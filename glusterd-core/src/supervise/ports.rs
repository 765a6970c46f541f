//! Which TCP port serves which brick on this node: the registry behind the portmapper program.
//!
//! A port enters when a brick signs in, when it is attached to a process, or when a running brick
//! is found at start; allocation alone reserves nothing, a brick that loses the race for its port
//! says so and gets another. No RPC here: the program that speaks it is in `serve`.
//!
//! Facts: xlators/mgmt/glusterd/src/glusterd-pmap.c:32-680 (v10.3).

use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::broadcast;
use tokio::time::Instant;

/// Names a single connection may hold, and a single port may carry: far above the 4096 bricks that
/// one process can serve, low enough that a runaway peer cannot fill the memory.
const NAMES_MAX: usize = 16_384;
/// Ports that may be registered: every TCP port there is.
const PORTS_MAX: usize = 65_536;
/// Names longer than this are no paths.
const NAME_BYTES_MAX: usize = 4096;
/// Sign-ins and -outs a slow reader may fall behind; past that it looks at the whole registry.
const EVENTS_MAX: usize = 1024;
/// Longest wait for an expected brick. After ten seconds a client goes on without the copies that it has not heard of.
const EXPECTED_MAX: Duration = Duration::from_secs(8);
/// Between two looks for an expected brick: one that is attached to a process enters without an event.
pub(super) const EXPECTED_POLL: Duration = Duration::from_millis(10);

/// A connection to this daemon; numbers come from the RPC server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct ConnectionId(pub u64);

/// What happened to a name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PortEvent {
    SignedIn { name: String, port: u16 },
    SignedOut { name: String, port: u16 },
}

/// The registry could not take another name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the port registry is full")]
pub struct Full;

#[derive(Clone, Debug, PartialEq, Eq)]
struct PortEntry {
    port: u16,
    /// In sign-in order; a name may stand more than once (a brick signs in again when it
    /// reconnects to a restarted daemon).
    names: Vec<String>,
    /// Those of them that the supervisor has at this port.
    recorded: BTreeSet<String>,
}

impl PortEntry {
    fn has(&self, name: &str) -> bool {
        self.names.iter().any(|known| known == name)
    }
}

/// Port → names, as the portmapper program and the supervisor share them. The newest port comes first, as lookups see
/// it in stock. An entry outlives the connection that made it: the brick may live on.
#[derive(Clone, Debug)]
pub struct Ports {
    entries: Arc<Mutex<Vec<PortEntry>>>,
    events: broadcast::Sender<PortEvent>,
    /// Bricks that are about to start or to be found, and until when they are waited for.
    expected: Arc<Mutex<BTreeMap<String, Instant>>>,
}

impl Default for Ports {
    fn default() -> Ports {
        let events = broadcast::Sender::new(EVENTS_MAX);
        Ports { entries: Arc::default(), events, expected: Arc::default() }
    }
}

impl Ports {
    /// PORTMAP SIGNIN.
    ///
    /// # Errors
    /// [`Full`] past the bounds above; nothing is changed.
    pub fn sign_in(&self, name: &str, port: u16) -> Result<(), Full> {
        add(&mut self.entries.lock(), name, port)?;
        self.tell(PortEvent::SignedIn { name: name.to_owned(), port });
        Ok(())
    }

    /// PORTMAP SIGNOUT; `port` 0 means wherever the name stands.
    pub fn sign_out(&self, name: &str, port: u16) {
        let mut entries = self.entries.lock();
        for port in remove(&mut entries, name, port) {
            self.tell(PortEvent::SignedOut { name: name.to_owned(), port });
        }
    }

    /// The supervisor's own entry for a process that it has started or found. It counts before sign-ins at other ports; nobody is told.
    ///
    /// # Errors
    /// [`Full`] as for [`Ports::sign_in`].
    pub fn enter(&self, name: &str, port: u16) -> Result<(), Full> {
        let mut entries = self.entries.lock();
        if !entries.iter().any(|entry| entry.port == port && entry.has(name)) {
            add(&mut entries, name, port)?;
        }
        for entry in entries.iter_mut() {
            match entry.port == port {
                true => entry.recorded.insert(name.to_owned()),
                false => entry.recorded.remove(name),
            };
        }
        Ok(())
    }

    /// The supervisor's own removal; nobody is told. Returns the ports that the name stood at.
    pub fn purge(&self, name: &str, port: u16) -> Vec<u16> {
        remove(&mut self.entries.lock(), name, port)
    }

    /// The port of an exact name. When it connects again, a shared process may also sign in bricks that have left it.
    pub fn port_of(&self, name: &str) -> Option<u16> {
        let entries = self.entries.lock();
        let recorded = entries.iter().find(|entry| entry.recorded.contains(name));
        recorded.or_else(|| entries.iter().find(|entry| entry.has(name))).map(|entry| entry.port)
    }

    /// These bricks are about to start, or to be found running: [`Ports::await_port`] waits for them.
    pub fn expect(&self, names: &[String]) {
        let (mut expected, now) = (self.expected.lock(), Instant::now());
        expected.retain(|_, until| *until > now);
        expected.extend(names.iter().map(|name| (name.clone(), now + EXPECTED_MAX)));
    }

    /// An expected brick has failed to start, or is not to run: nobody waits for it any more.
    pub fn expect_no_more(&self, name: &str) {
        self.expected.lock().remove(name);
    }

    pub(super) fn is_expected(&self, name: &str) -> bool {
        self.expected.lock().get(name).is_some_and(|until| *until > Instant::now())
    }

    /// As [`Ports::port_of`], after an expected brick has had its time to start. A client that is told that there is no
    /// port asks again after three seconds only.
    pub async fn await_port(&self, name: &str) -> Option<u16> {
        loop {
            let is_expected = self.is_expected(name);
            let port = self.port_of(name);
            if port.is_some() || !is_expected {
                return port;
            }
            tokio::time::sleep(EXPECTED_POLL).await;
        }
    }

    /// Whether `port` carries `name`.
    pub fn carries(&self, name: &str, port: u16) -> bool {
        self.entries.lock().iter().any(|entry| entry.port == port && entry.has(name))
    }

    /// Every entry, newest first, names as the statedump prints them: separated by blanks.
    pub fn rows(&self) -> Vec<(u16, String)> {
        self.entries.lock().iter().map(|entry| (entry.port, entry.names.join(" "))).collect()
    }

    /// Sign-ins and -outs from now on. A reader that lags is told so and looks at the registry.
    pub fn events(&self) -> broadcast::Receiver<PortEvent> {
        self.events.subscribe()
    }

    fn tell(&self, event: PortEvent) {
        // No reader is fine: the registry is the truth.
        let _ = self.events.send(event);
    }
}

/// Adds `name` to `port`'s entry, or makes one.
fn add(entries: &mut Vec<PortEntry>, name: &str, port: u16) -> Result<(), Full> {
    if name.len() > NAME_BYTES_MAX {
        return Err(Full);
    }
    let room = entries.len() < PORTS_MAX;
    match entries.iter_mut().find(|entry| entry.port == port) {
        Some(entry) if entry.names.len() >= NAMES_MAX => Err(Full),
        Some(entry) => {
            // A second copy of a name only matters to stock's statedump; one more than that
            // would let a reconnecting brick grow the entry for ever.
            if entry.names.iter().filter(|known| *known == name).count() < 2 {
                entry.names.push(name.to_owned());
            }
            Ok(())
        }
        None if !room => Err(Full),
        None => {
            let (names, recorded) = (vec![name.to_owned()], BTreeSet::new());
            entries.insert(0, PortEntry { port, names, recorded });
            Ok(())
        }
    }
}

/// Forgets `name`, at `port` if it is not 0, else wherever it stands. Every copy goes. Returns
/// the ports it stood at.
fn remove(entries: &mut Vec<PortEntry>, name: &str, port: u16) -> Vec<u16> {
    let mut gone = Vec::new();
    for entry in entries.iter_mut().filter(|entry| port == 0 || entry.port == port) {
        let before = entry.names.len();
        entry.names.retain(|known| known != name);
        entry.recorded.remove(name);
        if entry.names.len() != before {
            gone.push(entry.port);
        }
    }
    entries.retain(|entry| !entry.names.is_empty());
    gone
}

/// A free port of `range`: probing starts at a random place (`seed`) and wraps around.
///
/// `None` when nothing in the range is free. `is_free` tries to bind.
pub fn allocate(
    range: RangeInclusive<u16>,
    seed: u64,
    mut is_free: impl FnMut(u16) -> bool,
) -> Option<u16> {
    let (first, last) = (u64::from(*range.start()), u64::from(*range.end()));
    let count = last.checked_sub(first)? + 1;
    (0..count)
        .map(|i| u16::try_from(first + (seed % count + i) % count).expect("inside a u16 range"))
        .find(|port| is_free(*port))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(registry: &Ports, want: &[(u16, &str)]) {
        let rows = registry.rows();
        let rows: Vec<_> = rows.iter().map(|(port, names)| (*port, names.as_str())).collect();
        assert_eq!(rows, want);
    }

    #[test]
    fn names_come_and_go() {
        let r = Ports::default();
        r.sign_in("/a", 50000).unwrap();
        r.sign_in("/b", 50000).unwrap();
        r.sign_in("snapd-v", 50001).unwrap();
        check(&r, &[(50001, "snapd-v"), (50000, "/a /b")]);
        assert_eq!(
            (r.port_of("/b"), r.port_of("/"), r.port_of("/a /b")),
            (Some(50000), None, None)
        );
        assert_eq!(r.purge("/a", 50000), [50000]);
        assert_eq!(r.purge("/a", 50000), [0; 0]);
        assert_eq!(r.purge("/b", 0), [50000]);
        check(&r, &[(50001, "snapd-v")]);
    }

    #[test]
    fn the_recorded_port_counts_before_a_later_sign_in() {
        let r = Ports::default();
        r.enter("/a", 50002).unwrap();
        r.sign_in("/a", 50001).unwrap();
        assert_eq!(r.port_of("/a"), Some(50002));
        r.enter("/a", 50001).unwrap();
        r.sign_in("/a", 50003).unwrap();
        assert_eq!(r.port_of("/a"), Some(50001));
        r.purge("/a", 50001);
        assert_eq!(r.port_of("/a"), Some(50003));
    }

    #[test]
    fn a_name_twice_is_kept_twice_and_no_oftener() {
        let r = Ports::default();
        r.enter("/a", 50000).unwrap();
        r.enter("/a", 50000).unwrap();
        check(&r, &[(50000, "/a")]);
        for _ in 0..5 {
            r.sign_in("/a", 50000).unwrap();
        }
        check(&r, &[(50000, "/a /a")]);
        r.purge("/a", 50000);
        check(&r, &[]);
    }

    #[test]
    fn bounds_hold() {
        let r = Ports::default();
        assert_eq!(r.sign_in(&"x".repeat(NAME_BYTES_MAX + 1), 1), Err(Full));
        for n in 0..NAMES_MAX {
            r.sign_in(&n.to_string(), 1).unwrap();
        }
        assert_eq!(r.sign_in("one more", 1), Err(Full));
    }

    #[test]
    fn allocation_wraps_around() {
        let check = |range, seed, taken: &[u16], want| {
            assert_eq!(allocate(range, seed, |port| !taken.contains(&port)), want)
        };
        check(10..=13, 0, &[], Some(10));
        check(10..=13, 7, &[], Some(13));
        check(10..=13, 7, &[13], Some(10));
        check(10..=13, 2, &[10, 11, 12, 13], None);
        check(65535..=65535, u64::MAX, &[], Some(65535));
        #[allow(clippy::reversed_empty_ranges)]
        check(13..=10, 1, &[], None);
    }

    #[test]
    fn sign_ins_are_told() {
        let ports = Ports::default();
        let mut events = ports.events();
        ports.enter("/found", 50000).unwrap();
        ports.sign_in("/a", 50001).unwrap();
        ports.sign_out("/a", 0);
        let signed_in = PortEvent::SignedIn { name: "/a".into(), port: 50001 };
        let signed_out = PortEvent::SignedOut { name: "/a".into(), port: 50001 };
        assert_eq!(events.try_recv().unwrap(), signed_in);
        assert_eq!(events.try_recv().unwrap(), signed_out);
        assert!(ports.carries("/found", 50000) && !ports.carries("/a", 50001));
    }
}
