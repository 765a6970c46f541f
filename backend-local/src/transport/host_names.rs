//! All names and addresses of the pool's machines. The store records one of them for each member; where that leads nowhere
//! any more, since the machine has another address by now, the others are tried.
//!
//! Nobody is trusted for where he is found: members prove themselves by their keys.

use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Machines that a client tries in one round beside the recorded masters.
const OTHERS_AT_ONCE: usize = 8;
/// Of so many rounds one tries other machines, while some masters may be where they were.
const ROUNDS_BETWEEN: usize = 5;

/// Clones are the same.
#[derive(Clone, Debug, Default)]
pub struct HostNames(Arc<Mutex<KnownMachines>>);

#[derive(Debug, Default)]
struct KnownMachines {
    /// The names and addresses of each, by the name of its member.
    names: BTreeMap<String, Vec<String>>,
    /// By recorded `host:port`: the name of the member that is recorded there.
    members: BTreeMap<String, String>,
    /// How many machines [`HostNames::other_places`] has given.
    others_tried: usize,
    /// How often it was asked.
    rounds: usize,
    /// By recorded `host:port`: where the member was found instead the last time.
    found: BTreeMap<String, String>,
    /// By the same: how often somebody else was found there, and the places were tried from another one on.
    turns: BTreeMap<String, usize>,
}

impl HostNames {
    /// `machines`: the names and addresses of each, by the name of its member.
    pub fn set(&self, machines: BTreeMap<String, Vec<String>>) {
        self.0.lock().names = machines;
    }

    /// Says which member is recorded at `host:port`: its machine is then found even if it has none of its former names.
    pub fn set_member(&self, recorded: &str, member: &str) {
        self.0.lock().members.insert(recorded.to_owned(), member.to_owned());
    }

    /// Where a client that has reached none of the `recorded` masters looks, if the pool does not have some of their hosts any
    /// more: a few machines at each call, in turn. While it has others of them the masters are more likely just down,
    /// so most calls give nothing.
    pub fn other_places(&self, recorded: &[String]) -> Vec<String> {
        let known = &mut *self.0.lock();
        known.rounds += 1;
        let recorded: Vec<_> = recorded.iter().filter_map(|at| host_and_port(at)).collect();
        let is_gone = |(host, _): &&(&str, &str)| known.machine_called(host).is_none();
        let gone: Vec<_> = recorded.iter().filter(is_gone).collect();
        let is_due = gone.len() == recorded.len() || known.rounds.is_multiple_of(ROUNDS_BETWEEN);
        let Some((_, port)) = gone.first().filter(|_| is_due) else { return Vec::new() };
        let hosts: Vec<&String> = known.names.values().filter_map(|names| names.first()).collect();
        let (first, count) = (known.others_tried, hosts.len().min(OTHERS_AT_ONCE));
        known.others_tried += count;
        (first..first + count).map(|at| place(hosts[at % hosts.len()], port)).collect()
    }

    /// Where to look for a member that is recorded at `host:port`, the best place first: at that port by every name of the
    /// machine.
    pub fn places_of(&self, recorded: &str) -> Vec<String> {
        let known = self.0.lock();
        let mut places: Vec<String> = known.found.get(recorded).cloned().into_iter().collect();
        places.push(recorded.to_owned());
        if let Some((host, port)) = host_and_port(recorded) {
            let of_member = known.members.get(recorded).and_then(|member| known.names.get(member));
            let machine = of_member.or_else(|| known.machine_called(host));
            places.extend(machine.into_iter().flatten().map(|name| place(name, port)));
        }
        let mut seen = BTreeSet::new();
        places.retain(|place| seen.insert(place.clone()));
        let turns = known.turns.get(recorded).copied().unwrap_or_default();
        let first = turns % places.len();
        places.rotate_left(first);
        places
    }

    /// Whoever was found for the member that is recorded there is another one: an address may be somebody else's by now.
    pub fn reject(&self, recorded: &str) {
        let known = &mut *self.0.lock();
        known.found.remove(recorded);
        *known.turns.entry(recorded.to_owned()).or_default() += 1;
    }

    /// A member that is recorded there was found at `place`.
    pub fn note(&self, recorded: &str, place: &str) {
        let found = &mut self.0.lock().found;
        match recorded == place {
            true => drop(found.remove(recorded)),
            false => drop(found.insert(recorded.to_owned(), place.to_owned())),
        }
    }
}

impl KnownMachines {
    fn machine_called(&self, host: &str) -> Option<&Vec<String>> {
        self.names.values().find(|names| names.iter().any(|name| name == host))
    }
}

fn host_and_port(address: &str) -> Option<(&str, &str)> {
    address.rsplit_once(':').map(|(host, port)| (host.trim_matches(['[', ']']), port))
}

fn place(host: &str, port: &str) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The members are `m0`, `m1` and so on.
    fn machines(names: &[&str]) -> BTreeMap<String, Vec<String>> {
        let split = |names: &&str| names.split(' ').map(str::to_owned).collect();
        (0..).map(|at| format!("m{at}")).zip(names.iter().map(split)).collect()
    }

    #[test]
    fn a_member_is_looked_for_where_its_machine_is_now() {
        let names = HostNames::default();
        names.set(machines(&["h1", "h2"]));
        names.set_member("gone:7", "m1");
        assert_eq!(names.places_of("gone:7"), ["gone:7", "h2:7"]);
        // Its former address has gone to another member.
        names.set_member("h1:7", "m1");
        assert_eq!(names.places_of("h1:7"), ["h1:7", "h2:7"]);
    }

    #[test]
    fn a_client_tries_all_machines_in_turn_when_it_knows_no_master() {
        let names = HostNames::default();
        let recorded = ["gone:7".to_owned(), "h1:7".to_owned()];
        assert!(names.other_places(&recorded).is_empty());
        names.set(machines(&["h0", "h1", "h2", "h3", "h4", "h5", "h6", "h7", "h8", "h9"]));
        assert!(names.other_places(&recorded).is_empty());
        assert_eq!(names.other_places(&recorded[..1]).len(), OTHERS_AT_ONCE);
        assert_eq!(names.other_places(&recorded[..1])[..3], ["h8:7", "h9:7", "h0:7"]);
        // A former address may have gone to a node that is no master.
        assert_eq!(names.other_places(&recorded).len(), OTHERS_AT_ONCE);
        assert!((0..ROUNDS_BETWEEN).all(|_| names.other_places(&recorded[1..]).is_empty()));
    }

    #[test]
    fn a_machine_is_looked_for_by_all_its_names() {
        let names = HostNames::default();
        let check = |recorded: &str, places: &[&str]| {
            assert_eq!(names.places_of(recorded), places, "{recorded}");
        };
        check("h1:7", &["h1:7"]);
        names.set(machines(&["h1 192.0.2.1 fd00::1", "h2"]));
        check("192.0.2.1:7", &["192.0.2.1:7", "h1:7", "[fd00::1]:7"]);
        check("[fd00::1]:7", &["[fd00::1]:7", "h1:7", "192.0.2.1:7"]);
        check("h2:7", &["h2:7"]);
        check("h3:7", &["h3:7"]);
        // Heartbeats have no time to look again.
        names.note("192.0.2.1:7", "h1:7");
        check("192.0.2.1:7", &["h1:7", "192.0.2.1:7", "[fd00::1]:7"]);
        names.note("192.0.2.1:7", "192.0.2.1:7");
        check("192.0.2.1:7", &["192.0.2.1:7", "h1:7", "[fd00::1]:7"]);
        names.reject("192.0.2.1:7");
        check("192.0.2.1:7", &["h1:7", "[fd00::1]:7", "192.0.2.1:7"]);
    }
}
