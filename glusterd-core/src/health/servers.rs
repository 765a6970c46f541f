//! Servers of the coordination service that are lost while the service still works.

use super::finding::{Finding, Severity, finding};
use crate::host::Host;
use crate::model::NodeId;
use crate::store::{Store, View};
use coord_api::{Info, Member, ServerProblem, Shortage};
use futures_util::future::join_all;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::sleep;

/// Between two calls of each server, which may log every connection that says nothing.
const CALL_INTERVAL: Duration = Duration::from_secs(20);
/// A server that has missed a call is called again after this time, and counts as lost if it misses that one too.
const RECALL_DELAY: Duration = Duration::from_secs(3);

/// The servers of the coordination service, as the elected node sees them.
#[derive(Clone, Copy, Debug, Default)]
pub struct ServerFacts<'a> {
    pub all: &'a [Member],
    /// Names of those that take no connections or do not serve; masters of the built-in store are not called.
    pub silent: &'a [String],
    pub shortage: Option<&'a Shortage>,
}

impl<'a> ServerFacts<'a> {
    pub fn of(service: &'a Info, silent: &'a [String]) -> ServerFacts<'a> {
        ServerFacts { all: &service.members, silent, shortage: service.shortage.as_ref() }
    }

    /// Of the built-in store: masters whose nodes are away. `name_of` gives a node's name for people.
    pub fn lost_masters(self, view: &View, name_of: impl Fn(NodeId) -> String) -> Vec<Finding> {
        let masters = self.all.iter().filter_map(|master| master.name.parse().ok().map(NodeId));
        let is_away = |node: &NodeId| view.peers.contains_key(node) && !view.alive.contains(node);
        let lost: Vec<String> = masters.filter(is_away).map(name_of).collect();
        let remedy = |name: &str| {
            format!(
                "Start glusterd on {name}. After ten minutes a node that is no master takes its place, if there is one: \
                 'gluster peer probe NAME' takes one in"
            )
        };
        let master =
            |name: &String| self.finding("master-lost", "master", name, lost.len(), remedy(name));
        lost.iter().map(master).collect()
    }

    /// Of other services.
    pub fn lost_servers(self) -> Vec<Finding> {
        let server = |name: &String| {
            let member = self.all.iter().find(|member| member.name == *name);
            let remedy = match member.and_then(|member| member.problem) {
                Some(problem @ ServerProblem::OtherCluster) => format!(
                    "It {problem}: stop it and let it join them without its data, as the documentation of the service \
                     says, or take it out of 'url' in glusterd.toml on all nodes"
                ),
                Some(problem @ ServerProblem::NoQuorum) => {
                    format!(
                        "It runs, and {problem}: see its log, and the network between the servers"
                    )
                }
                Some(ServerProblem::Silent) | None => format!(
                    "Start the server {name}, or replace it as the documentation of the service says. 'glusterd \
                     coordinator status' shows its address"
                ),
            };
            self.finding("server-lost", "server", name, self.silent.len(), remedy)
        };
        self.silent.iter().map(server).collect()
    }

    pub fn filling(self) -> Option<Finding> {
        let Shortage { reason, remedy } = self.shortage?.clone();
        Some(finding("service-filling", Severity::Warning, "", reason, remedy))
    }

    fn finding(self, code: &str, kind: &str, name: &str, lost: usize, remedy: String) -> Finding {
        let all = self.all.len();
        let reason = format!(
            "The {kind} {name} of the coordination service is away. {} of {all} are left, and changes need {}",
            all.saturating_sub(lost),
            all / 2 + 1
        );
        finding(code, Severity::Warning, name, reason, remedy)
    }
}

/// Tells `silent` the names of the servers that take no connections from this node or do not serve, until it is dropped.
pub async fn call_servers(store: &Store, host: &dyn Host, silent: &watch::Sender<Vec<String>>) {
    let mut missed_before = BTreeSet::new();
    loop {
        let service = store.coordinator().info();
        // Sessions tell of masters. A service with a single server is away as a whole, which is another finding.
        let is_called = service.backend != "local" && service.members.len() > 1;
        let servers = service.members.iter().filter(|_| is_called);
        let missed = join_all(servers.map(|server| if_silent(host, server))).await;
        let mut missed: BTreeSet<String> = missed.into_iter().flatten().collect();
        let pause = if missed.is_subset(&missed_before) { CALL_INTERVAL } else { RECALL_DELAY };
        // A backend looks more seldom than a server is called again: what it has seen in an election must not count twice.
        let troubled = service.members.iter().filter(|server| server.problem.is_some());
        missed.extend(troubled.map(|server| server.name.clone()));
        let lost: Vec<String> = missed.intersection(&missed_before).cloned().collect();
        silent.send_if_modified(|known| std::mem::replace(known, lost) != *known);
        missed_before = missed;
        sleep(pause).await;
    }
}

/// The server's name if it takes no connection. One without a known port is not called.
async fn if_silent(host: &dyn Host, server: &Member) -> Option<String> {
    let (name, port) = server.address.as_deref()?.rsplit_once(':')?;
    let contact = host.contact(name.trim_matches(['[', ']']), port.parse().ok()?).await;
    contact.address().is_none().then(|| server.name.clone())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::supervise::sample::{ME, OTHER, view, with_other};

    #[test]
    fn a_service_that_fills_is_named_in_its_own_words() {
        let shortage = Shortage { reason: "full".into(), remedy: "empty it".into() };
        let found = ServerFacts { shortage: Some(&shortage), ..ServerFacts::default() }.filling();
        assert_eq!(
            found.map(|it| [it.code, it.remedy]),
            Some(["service-filling", "empty it"].map(String::from))
        );
        assert_eq!(ServerFacts::default().filling(), None);
    }

    #[test]
    fn a_master_is_lost_while_its_node_is_away() {
        let member = |name: String| Member { name, address: None, leader: None, problem: None };
        let all = [ME.to_string(), OTHER.to_string(), NodeId::fresh().to_string()].map(member);
        let facts = ServerFacts { all: &all, ..ServerFacts::default() };
        let mut view = with_other(view(vec![]));
        view.alive = [ME].into();
        let [lost] = &facts.lost_masters(&view, |_| "b".to_owned())[..] else { panic!("one") };
        assert_eq!((&*lost.code, &*lost.about), ("master-lost", "b"));
        assert!(lost.reason.ends_with("2 of 3 are left, and changes need 2"), "{}", lost.reason);
        view.alive.insert(OTHER);
        assert_eq!(facts.lost_masters(&view, |_| "b".to_owned()), []);
    }
}
