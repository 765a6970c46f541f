//! Who the cluster's members are, and whether each server that the address names serves as one of them.

use crate::attempt::AttemptError;
use crate::cluster_size::own_cluster;
use crate::login::EtcdLogin;
use crate::pool::{CallKind, ConnectionPool};
use coord_api::{ErrorKind, Member, ServerProblem, Shortage};
use etcd_client::Client;
use futures_util::future::join_all;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// A server that takes longer to tell its status is silent.
const STATUS_TIMEOUT: Duration = Duration::from_secs(3);
/// Half of etcd's usual quota. Servers before 3.6 do not tell theirs.
const WARNED_FROM_BYTES: i64 = 1 << 30;

/// What was found out last.
pub(crate) struct MemberWatch {
    pool: Arc<ConnectionPool>,
    /// Empty while it is not known.
    pub version: String,
    /// etcd's own id of the cluster, and the members by their ids.
    cluster: u64,
    /// Of the database, without the room that a compaction has freed.
    used_bytes: i64,
    members: Vec<(u64, Member)>,
    /// In the order of the address.
    servers: Vec<NamedServer>,
}

#[derive(Default)]
struct NamedServer {
    client: Option<Client>,
    /// The member that has answered there last.
    member: Option<u64>,
    problem: Option<ServerProblem>,
}

impl MemberWatch {
    pub fn new(pool: Arc<ConnectionPool>) -> MemberWatch {
        let servers = pool.login().endpoints.iter().map(|_| NamedServer::default()).collect();
        MemberWatch {
            pool,
            version: String::new(),
            cluster: 0,
            used_bytes: 0,
            members: Vec::new(),
            servers,
        }
    }

    /// Asks the cluster for its version and members. What was known stays if it does not answer.
    pub async fn look_up(&mut self, deadline: Instant) {
        let look = |mut client: Client| async move {
            let status = client.status().await.map_err(AttemptError::from)?;
            let members = client.member_list().await.map_err(AttemptError::from)?;
            Ok((status, members))
        };
        let Ok((status, members)) = self.pool.call(CallKind::Read, deadline, look).await else {
            return;
        };
        let hosts = &self.pool.login().url.hosts;
        let member = |m: &etcd_client::Member| Member {
            name: if m.name().is_empty() { format!("{:x}", m.id()) } else { m.name().to_owned() },
            address: m.client_urls().iter().find_map(|url| client_address(url, hosts)),
            leader: (status.leader() != 0).then_some(status.leader() == m.id()),
            problem: None,
        };
        self.members = members.members().iter().map(|m| (m.id(), member(m))).collect();
        self.version = status.version().to_owned();
        self.cluster = status.header().map_or(0, |header| header.cluster_id());
        self.used_bytes = status.raft_used_db_size();
    }

    pub fn shortage(&self) -> Option<Shortage> {
        shortage(self.used_bytes)
    }

    /// Asks each server of the address how it is. A single one is not asked: the handle's health tells of it.
    pub async fn ask_servers(&mut self) {
        let (login, cluster) = (self.pool.login(), self.cluster);
        if self.servers.len() > 1 && cluster != 0 {
            let servers = self.servers.iter_mut().enumerate();
            join_all(servers.map(|(at, server)| server.ask(login, at, cluster))).await;
        }
    }

    /// The members, and after them other servers that answer under a name of the address.
    pub fn members(&self) -> Vec<Member> {
        let mut members: Vec<Member> =
            self.members.iter().map(|(_, known)| known.clone()).collect();
        for (server, host) in self.servers.iter().zip(&self.pool.login().url.hosts) {
            let Some(problem) = server.problem else { continue };
            let by_id = self.members.iter().position(|(id, _)| Some(*id) == server.member);
            match by_id.or_else(|| members.iter().position(|it| it.address.as_ref() == Some(host)))
            {
                Some(at) => members[at].problem = Some(problem),
                None if problem == ServerProblem::OtherCluster => members.push(Member {
                    name: host.clone(),
                    address: Some(host.clone()),
                    leader: None,
                    problem: Some(problem),
                }),
                None => {}
            }
        }
        members
    }
}

impl NamedServer {
    async fn ask(&mut self, login: &EtcdLogin, at: usize, cluster: u64) {
        let asking = async {
            let mut client = match self.client.take() {
                Some(client) => client,
                None => {
                    let (endpoint, options) = login.target(at).await?;
                    Client::connect([endpoint], Some(options)).await?
                }
            };
            let status = client.status().await?;
            let is_alone = own_cluster(client.clone(), login.endpoints.len()).await?.is_some();
            self.client = Some(client);
            Ok::<_, AttemptError>((status, is_alone))
        };
        let answer = timeout(STATUS_TIMEOUT, asking).await;
        self.problem = match answer.unwrap_or_else(|_| Err(AttemptError::timeout())) {
            Ok((_, true)) => Some(ServerProblem::OtherCluster),
            Ok((status, false)) => match status.header() {
                Some(header) if header.cluster_id() != cluster => Some(ServerProblem::OtherCluster),
                header => {
                    self.member = header.map(|header| header.member_id());
                    (status.leader() == 0).then_some(ServerProblem::NoQuorum)
                }
            },
            Err(fault) => matches!(fault.kind, ErrorKind::Timeout | ErrorKind::Unavailable)
                .then_some(ServerProblem::Silent),
        };
    }
}

/// etcd keeps all former values unless it is told otherwise, and daemons write how they are also when nothing is changed.
fn shortage(used_bytes: i64) -> Option<Shortage> {
    (used_bytes >= WARNED_FROM_BYTES).then(|| Shortage {
        reason: "etcd holds more than 1 GiB. At its quota, which is 2 GiB unless it was raised, it refuses all changes".to_owned(),
        remedy: "Start its servers with --auto-compaction-retention=1h, so that they forget former values; 'etcdctl compact \
                 REVISION' does it once"
            .to_owned(),
    })
}

/// Where clients reach a member that advertises `url`. Many advertise `localhost`, which is another
/// machine here than there: it counts only if every server of the cluster is asked on this machine.
fn client_address(url: &str, hosts: &[String]) -> Option<String> {
    let (_, address) = url.split_once("://")?;
    let is_usable = !is_loopback(address) || hosts.iter().all(|host| is_loopback(host));
    is_usable.then(|| address.to_owned())
}

/// Whether `HOST:PORT` is on the machine that asks.
fn is_loopback(address: &str) -> bool {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    let host = host.trim_start_matches('[').trim_end_matches(']');
    host == "localhost" || host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_loopback_address_of_another_machine_is_nobody_s() {
        let check = |url: &str, host: &str, expected: Option<&str>| {
            let found = client_address(url, &["127.0.0.1:1".to_owned(), host.to_owned()]);
            assert_eq!(found.as_deref(), expected, "{url} beside {host}");
        };
        check("http://localhost:2379", "server2:2379", None);
        check("http://127.0.0.1:2379", "server2:2379", None);
        check("http://[::1]:2379", "10.0.0.2:2379", None);
        check("http://server1:2379", "server2:2379", Some("server1:2379"));
        check("http://localhost:2379", "[::1]:22379", Some("localhost:2379"));
    }
}
