//! Who gets a place when connections are many.
//!
//! Mounts hold a connection for as long as they live and say nothing on it, and so can anybody else. So none
//! is cut off for being idle while there is room. One source may have a part of the places at most. When
//! they are all taken, whoever comes with few connections gets the place of one from the source with the
//! most: a mount that loses its connection to the daemon goes on, and connects again. The last places are
//! for members, and the very last for this machine.
//!
//! A source is a user of this machine, an address, or what one customer gets of IPv6; it also shares calls under
//! way and bytes held. Users of a member speak from its address: only so many of them are taken for the member, and they are another
//! source than its daemon, which calls from root's ports.

use super::ListenerLimits;
use super::budget::Budget;
use super::origin::{Origin, OtherEnd};
use super::registry::ConnectionPeer;
use coord_api::is_root_port;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::{Arc, Weak};
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;

/// Of all bytes, what one source can hold at most: a share of eight.
const SOURCES: usize = 8;
/// The same for a member: stock's daemon sends all volumes in one record.
const MEMBERS: usize = 2;
/// Of all connections, what a member can have as one, beside those from ports of root's: a share of sixteen.
const MEMBER_CONNECTIONS: usize = 16;
/// Bits of the addresses that a customer gets of IPv6, and of those that a site does.
const CUSTOMER: u32 = 64;
const SITE: u32 = 48;
/// What a remote caller holds for nothing: more than a question for a volfile or a port.
const FREE_BYTES: usize = 4 << 10;
/// The same for callers on the unix socket, in each direction.
const FREE_BYTES_UNIX: usize = 16 << 10;

/// Of all bytes, what is set apart for the one answer that each remote source has for certain: a share of four.
const RESERVE: usize = 4;
/// The user whom a member's calls from ports below 1024 count for.
const ROOT: u32 = 0;

/// A source: a user of this machine, root of a member, or else an address.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CallerGroup(Origin, Option<u32>, Option<IpAddr>);

impl CallerGroup {
    /// A user of this machine can speak from all its addresses.
    pub fn of(peer: &ConnectionPeer, other_end: OtherEnd) -> CallerGroup {
        let ip = peer.ip().filter(|_| other_end.user.is_none());
        CallerGroup(other_end.origin, other_end.user, ip.map(|ip| network(ip, CUSTOMER)))
    }

    /// It and all that may be the same one's; no source comes before it that does.
    pub fn site(self) -> CallerGroup {
        CallerGroup(self.0, self.1, self.2.map(|ip| network(ip, SITE)))
    }
}

fn network(ip: IpAddr, bits: u32) -> IpAddr {
    match ip {
        _ if ip.is_loopback() => Ipv4Addr::LOCALHOST.into(),
        IpAddr::V4(_) => ip,
        IpAddr::V6(ip) => Ipv6Addr::from_bits(ip.to_bits() & !(u128::MAX >> bits)).into(),
    }
}

/// What the connections of one source use together. A call holds on to it until it has ended: its source gets no other
/// one for as long, also if it has no connection meanwhile.
#[derive(Debug, Clone)]
pub struct Shares {
    /// Records and what becomes of them.
    pub requests: Budget,
    pub answers: Budget,
    /// Calls under way, but for commands.
    pub calls: Arc<Semaphore>,
    /// The same of commands, which run one at a time: questions for volfiles and ports must not wait behind them.
    pub queued_commands: Arc<Semaphore>,
    /// Commands that run for the source at a time.
    pub commands: Arc<Semaphore>,
}

#[derive(Debug)]
struct Group {
    /// What ends each connection.
    seats: BTreeMap<u64, CancellationToken>,
    /// Connections that have never said anything.
    silent: BTreeSet<u64>,
    shares: Arc<Shares>,
}

#[derive(Debug, Default)]
struct Seats {
    groups: BTreeMap<CallerGroup, Group>,
    /// Of sources whose connections have all ended, for as long as calls of theirs are under way.
    left: HashMap<CallerGroup, Weak<Shares>>,
    sources: Ranking,
    sites: Ranking,
    count: usize,
    last: u64,
}

/// Who has how many connections; the largest of the least trusted gives way first.
#[derive(Debug, Default)]
struct Ranking {
    counts: HashMap<CallerGroup, usize>,
    by_count: BTreeSet<(Origin, usize, CallerGroup)>,
}

/// The places of one listener.
#[derive(Debug)]
pub struct Admission {
    limits: ListenerLimits,
    seats: Mutex<Seats>,
    /// Of strangers, of members and of this machine: none can use up what the others have.
    foreign: Shares,
    members: Shares,
    own: Shares,
    /// Answers that nobody reads can use up what a kind of sources has.
    reserve: Budget,
}

/// One connection's place; free again when dropped.
#[derive(Debug)]
pub struct ConnectionSlot {
    admission: Arc<Admission>,
    source: CallerGroup,
    number: u64,
    leave: CancellationToken,
    pub peer: ConnectionPeer,
    pub other_end: OtherEnd,
    pub shares: Arc<Shares>,
}

impl Admission {
    pub fn new(limits: ListenerLimits) -> Arc<Admission> {
        let shares = |free_requests, free_answers| Shares {
            requests: Budget::new(limits.bytes, free_requests),
            answers: Budget::new(limits.bytes, free_answers),
            calls: Arc::new(Semaphore::new(Semaphore::MAX_PERMITS)),
            queued_commands: Arc::new(Semaphore::new(Semaphore::MAX_PERMITS)),
            commands: Arc::new(Semaphore::new(Semaphore::MAX_PERMITS)),
        };
        Arc::new(Admission {
            limits,
            seats: Mutex::default(),
            foreign: shares(FREE_BYTES, 0),
            members: shares(FREE_BYTES, 0),
            own: shares(FREE_BYTES_UNIX, FREE_BYTES_UNIX),
            reserve: Budget::new(limits.bytes / RESERVE, 0),
        })
    }

    /// A place for a new connection, if need be that of another one, which ends. `None`: there is none,
    /// and the connection is to be closed.
    pub fn enter(
        self: &Arc<Admission>,
        peer: ConnectionPeer,
        other_end: impl Into<OtherEnd>,
    ) -> Option<ConnectionSlot> {
        let other_end = other_end.into();
        let mut source = CallerGroup::of(&peer, other_end);
        let mut seats = self.seats.lock();
        let is_root = peer.address().is_some_and(|address| is_root_port(address.port()));
        let of_member = self.limits.connections / MEMBER_CONNECTIONS;
        if source.0 == Origin::Member && is_root {
            source.1 = Some(ROOT);
        } else if source.0 == Origin::Member && seats.sources.count(source) >= of_member {
            source.0 = Origin::Foreign;
        }
        let origin = source.0;
        if origin == Origin::Foreign && seats.sources.count(source) >= self.limits.of_one_source {
            seats.end_silent(source)?;
        } else if seats.count >= self.room(origin) {
            let giving = seats.giving_way(source)?;
            seats.end_one(giving);
        }
        let (number, leave) = (seats.last + 1, CancellationToken::new());
        let shares = seats.take(source, number, leave.clone(), || self.shares(origin));
        Some(ConnectionSlot {
            admission: self.clone(),
            source,
            number,
            leave,
            peer,
            other_end,
            shares,
        })
    }

    /// How many connections there may be for one more from there.
    fn room(&self, origin: Origin) -> usize {
        let all = self.limits.connections;
        match origin {
            Origin::Foreign if all >= 8 => all - all / 4,
            Origin::Member if all >= 8 => all - all / 8,
            _ => all,
        }
    }

    /// A member has users too, who speak from its address.
    fn shares(&self, origin: Origin) -> Shares {
        let (all, sources) = match origin {
            Origin::Own => return self.own.clone(),
            Origin::Member => (&self.members, MEMBERS),
            Origin::Foreign => (&self.foreign, SOURCES),
        };
        Shares {
            requests: all.requests.part(self.limits.bytes / sources),
            answers: all.answers.part(self.limits.bytes / sources).with_reserve(&self.reserve),
            calls: Arc::new(Semaphore::new(self.limits.calls)),
            queued_commands: Arc::new(Semaphore::new(self.limits.calls)),
            commands: Arc::new(Semaphore::new(1)),
        }
    }
}

impl Seats {
    fn take(
        &mut self,
        source: CallerGroup,
        number: u64,
        leave: CancellationToken,
        shares: impl FnOnce() -> Shares,
    ) -> Arc<Shares> {
        let left = &mut self.left;
        let fresh = || {
            left.retain(|_, shares| shares.strong_count() > 0);
            let kept = left.remove(&source).and_then(|shares| shares.upgrade());
            let shares = kept.unwrap_or_else(|| Arc::new(shares()));
            Group { seats: BTreeMap::new(), silent: BTreeSet::new(), shares }
        };
        let group = self.groups.entry(source).or_insert_with(fresh);
        group.seats.insert(number, leave);
        group.silent.insert(number);
        self.sources.change(source, 1);
        self.sites.change(source.site(), 1);
        (self.count, self.last) = (self.count + 1, number);
        group.shares.clone()
    }

    fn free(&mut self, source: CallerGroup, number: u64) {
        let Some(group) = self.groups.get_mut(&source) else { return };
        let Some(leave) = group.seats.remove(&number) else { return };
        leave.cancel();
        group.silent.remove(&number);
        self.count -= 1;
        self.sources.change(source, -1);
        self.sites.change(source.site(), -1);
        if group.seats.is_empty()
            && let Some(group) = self.groups.remove(&source)
        {
            self.left.insert(source, Arc::downgrade(&group.shares));
        }
    }

    /// Where no source has more than this one, a site may have by many sources.
    fn giving_way(&self, to: CallerGroup) -> Option<CallerGroup> {
        self.sources.giving_way(to).or_else(|| {
            let site = self.sites.giving_way(to.site())?;
            self.groups.range(site..).next().map(|(source, _)| *source)
        })
    }

    /// Ends one that has never said anything, else the newest.
    fn end_one(&mut self, source: CallerGroup) {
        if self.end_silent(source).is_none()
            && let Some(group) = self.groups.get(&source)
            && let Some(newest) = group.seats.keys().next_back().copied()
        {
            self.free(source, newest);
        }
    }

    fn end_silent(&mut self, source: CallerGroup) -> Option<()> {
        let oldest = *self.groups.get(&source)?.silent.first()?;
        self.free(source, oldest);
        Some(())
    }
}

impl Ranking {
    fn count(&self, who: CallerGroup) -> usize {
        self.counts.get(&who).copied().unwrap_or(0)
    }

    fn change(&mut self, who: CallerGroup, by: isize) {
        let before = self.counts.remove(&who).unwrap_or(0);
        self.by_count.remove(&(who.0, before, who));
        let after = before.saturating_add_signed(by);
        if after > 0 {
            self.counts.insert(who, after);
            self.by_count.insert((who.0, after, who));
        }
    }

    /// Who gives way to one more: those who are trusted less, or else have more.
    fn giving_way(&self, to: CallerGroup) -> Option<CallerGroup> {
        let classes = [Origin::Foreign, Origin::Member, Origin::Own];
        classes.into_iter().filter(|class| *class <= to.0).find_map(|class| {
            let of_class = self.by_count.iter().rev().find(|(known, ..)| *known == class);
            let (_, count, largest) = of_class?;
            (class < to.0 || *count > self.count(to) + 1).then_some(*largest)
        })
    }
}

impl ConnectionSlot {
    /// Somebody else needs the place.
    pub async fn is_taken(&self) {
        self.leave.cancelled().await;
    }

    /// A whole record has come.
    pub fn has_spoken(&self) {
        let mut seats = self.admission.seats.lock();
        if let Some(group) = seats.groups.get_mut(&self.source) {
            group.silent.remove(&self.number);
        }
    }
}

impl Drop for ConnectionSlot {
    fn drop(&mut self) {
        self.admission.seats.lock().free(self.source, self.number);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::serve::budget::Charge;
    use futures_util::FutureExt;

    fn tcp(address: &str) -> ConnectionPeer {
        ConnectionPeer::Tcp((address.parse::<IpAddr>().unwrap(), 1000).into())
    }

    fn places(connections: usize) -> Arc<Admission> {
        let of_one_source = connections / 2;
        Admission::new(ListenerLimits { connections, of_one_source, ..ListenerLimits::default() })
    }

    /// `count` connections that have said something; those that got a place.
    fn fill(all: &Arc<Admission>, from: &str, origin: Origin, count: usize) -> Vec<ConnectionSlot> {
        let come = (0..count).filter_map(|_| all.enter(tcp(from), origin));
        come.inspect(ConnectionSlot::has_spoken).collect()
    }

    fn left(places: &[ConnectionSlot]) -> usize {
        places.iter().filter(|place| !place.leave.is_cancelled()).count()
    }

    #[test]
    fn one_source_has_a_part_and_gives_way_to_others() {
        let all = places(80);
        let one = fill(&all, "10.0.0.1", Origin::Foreign, 100);
        assert_eq!((one.len(), left(&one)), (40, 40));
        let two = fill(&all, "10.0.0.2", Origin::Foreign, 100);
        // 60 places are for strangers: both have the same, but for one.
        assert_eq!((left(&one), left(&two)), (30, 30));
        let mounts: Vec<_> = (1..=10)
            .flat_map(|host| fill(&all, &format!("10.0.1.{host}"), Origin::Foreign, 2))
            .collect();
        assert_eq!((mounts.len(), left(&mounts)), (20, 20));
        assert_eq!(left(&one) + left(&two), 40);
    }

    #[test]
    fn members_and_this_machine_always_come_in() {
        let all = places(80);
        let strangers: Vec<_> = (1..=80)
            .flat_map(|host| fill(&all, &format!("10.0.0.{host}"), Origin::Foreign, 1))
            .collect();
        assert_eq!(left(&strangers), 60);
        let members = fill(&all, "10.0.1.1", Origin::Member, 30);
        assert_eq!((left(&members), left(&strangers)), (30, 40));
        let own = fill(&all, "127.0.0.1", Origin::Own, 80);
        assert_eq!((left(&own), left(&members), left(&strangers)), (80, 0, 0));
        drop((own, members, strangers));
        let seats = all.seats.lock();
        assert!(seats.count == 0 && seats.groups.is_empty() && seats.sites.by_count.is_empty());
    }

    #[test]
    fn answers_that_nobody_reads_leave_one_to_each_source() {
        let all = places(80);
        let bytes = ListenerLimits::default().bytes;
        let enter = |from: &str| fill(&all, from, Origin::Foreign, 1)[0].shares.clone();
        let take = |source| enter(&format!("10.0.0.{source}")).answers.wait(bytes).now_or_never();
        let _unread = Vec::from_iter((1..=SOURCES).map(|source| take(source).unwrap()));
        let mount = enter("10.0.1.1");
        let volfile = || mount.answers.wait(30_000).now_or_never();
        let first = volfile();
        assert!(first.is_some() && volfile().is_none());
        drop(first);
        assert!(volfile().is_some());
    }

    #[test]
    fn the_daemon_of_a_member_shares_no_turns_with_its_users() {
        let all = places(80);
        let enter = |port| {
            let peer = ConnectionPeer::Tcp(([10, 0, 0, 1], port).into());
            all.enter(peer, Origin::Member).unwrap()
        };
        let (daemon, user) = (enter(1000), enter(40_000));
        assert!(!Arc::ptr_eq(&daemon.shares, &user.shares));
    }

    #[test]
    fn nobody_can_use_up_what_others_have() {
        let all = places(80);
        let bytes = ListenerLimits::default().bytes;
        let enter = |from: &str, origin| fill(&all, from, origin, 1)[0].shares.clone();
        let take_all = |shares: &Shares| {
            let mut charge = Charge::default();
            let mut parts = (1..=16).rev().map(|part| bytes / 16 * part);
            assert!(parts.any(|part| shares.requests.raise(&mut charge, part).is_ok()));
            charge
        };
        for (origin, sources) in [(Origin::Member, 2), (Origin::Foreign, 8)] {
            let held: Vec<_> = (1..=sources - 1)
                .map(|source| take_all(&enter(&format!("10.0.0.{source}"), origin)))
                .collect();
            let another = enter("10.0.1.1", origin);
            let taken = another.requests.raise(&mut Charge::default(), bytes / 32);
            assert!(taken.is_ok(), "{origin:?}");
            assert_eq!(another.commands.available_permits(), 1);
            drop(held);
        }
        let own = enter("127.0.0.1", Origin::Own);
        assert!(own.commands.available_permits() > 1000);
    }

    #[test]
    fn the_silent_give_way_first() {
        let all = places(80);
        let mounts = fill(&all, "10.0.0.1", Origin::Foreign, 30);
        let silent: Vec<_> =
            (0..10).filter_map(|_| all.enter(tcp("10.0.0.1"), Origin::Foreign)).collect();
        let more = fill(&all, "10.0.0.1", Origin::Foreign, 12);
        assert_eq!((left(&mounts), left(&silent), more.len()), (30, 0, 10));
    }

    #[test]
    fn a_customers_ipv6_addresses_are_one_source() {
        let all = places(80);
        let held: Vec<_> = (1..=60)
            .flat_map(|host| fill(&all, &format!("2001:db8::{host:x}"), Origin::Foreign, 1))
            .collect();
        assert_eq!(held.len(), 40);
        assert_eq!(fill(&all, "::ffff:10.0.0.1", Origin::Foreign, 1).len(), 1);
    }

    /// Comes in whatever `held` has, and stays.
    fn a_mount_comes_in(all: &Arc<Admission>, held: &[ConnectionSlot]) {
        let mounts: Vec<_> = (1..=10)
            .flat_map(|host| fill(all, &format!("10.0.1.{host}"), Origin::Foreign, 1))
            .collect();
        assert_eq!((mounts.len(), left(&mounts)), (10, 10), "beside {}", held.len());
    }

    #[test]
    fn users_of_this_machine_have_one_share_each() {
        let all = places(80);
        let unknown: Vec<_> = (1..=100)
            .flat_map(|host| fill(&all, &format!("127.0.0.{host}"), Origin::Foreign, 1))
            .collect();
        assert_eq!(unknown.len(), 40);
        drop(unknown);
        let user = OtherEnd { user: Some(1000), ..Origin::Foreign.into() };
        let come = (1..=100).filter_map(|host| all.enter(tcp(&format!("10.0.0.{host}")), user));
        let held: Vec<_> = come.inspect(ConnectionSlot::has_spoken).collect();
        assert_eq!(held.len(), 40);
        a_mount_comes_in(&all, &held);
    }

    /// Its daemons call from ports of root's, which its users cannot have.
    #[test]
    fn users_of_a_member_are_not_the_member() {
        let all = places(160);
        let mounts = fill(&all, "10.0.2.1", Origin::Foreign, 20);
        let user = ConnectionPeer::Tcp("10.0.0.1:40000".parse().unwrap());
        let come = (0..200).filter_map(|_| all.enter(user, Origin::Member));
        let held: Vec<_> = come.inspect(ConnectionSlot::has_spoken).collect();
        assert_eq!((held.len(), left(&mounts)), (90, 20));
        a_mount_comes_in(&all, &held);
        assert_eq!(fill(&all, "10.0.0.1", Origin::Member, 30).len(), 30);
    }

    #[test]
    fn a_site_of_ipv6_gives_way_to_others() {
        let all = places(80);
        let held: Vec<_> = (1..=100)
            .flat_map(|net| fill(&all, &format!("2001:db8:0:{net:x}::1"), Origin::Foreign, 1))
            .collect();
        assert_eq!(held.len(), 60);
        a_mount_comes_in(&all, &held);
        assert_eq!(left(&held), 50);
    }
}
