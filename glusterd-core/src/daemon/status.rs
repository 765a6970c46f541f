//! `glusterd coordinator status`: which service keeps the configuration, who its servers are, who is missing or
//! lags, which pools it holds, and why changes would be refused.

use super::answer::CommandAnswer;
use super::ask::{NOT_HERE, RunningDaemon};
use super::backends::OpenUrl;
use super::machine::machine;
use super::peer_machine::{ASKED_AT_ONCE_MAX, machine_of, peer_port};
use crate::boot::Settings;
use crate::membership::{
    PoolMember, ServerStatus, ServiceStatus, StoredPool, noted_pool, pools_in,
};
use crate::model::{NodeId, Peer, PeerState};
use anyhow::bail;
use coord_api::{connect_to_any, without_parameters};
use futures_util::future::join_all;
use futures_util::{StreamExt, stream};
use std::fmt::Write;
use std::time::Duration;
use tokio::time::timeout;

/// A server that does not take a connection in this time is missing.
const ANSWER: Duration = Duration::from_secs(2);

/// The command.
///
/// # Errors
/// Nothing can be told.
pub async fn status(settings: &Settings, open: OpenUrl) -> anyhow::Result<CommandAnswer> {
    let Some(mut status) = service_status(settings, open).await? else {
        bail!(
            "{NOT_HERE}, and this node's configuration is in its built-in store: start glusterd. If most masters are \
             lost for good, 'glusterd coordinator force-new-quorum' says what the node has; without --yes it changes nothing"
        );
    };
    let asked = status.servers.iter().map(|server| answers(server.address.as_deref()));
    let answers = join_all(asked).await;
    for (server, answers) in status.servers.iter_mut().zip(answers) {
        server.answers = answers;
    }
    ask_for_lag(settings, &mut status).await?;
    Ok(CommandAnswer { text: described(&status), fields: serde_json::to_value(&status)? })
}

/// Asks the connected members how far they have read.
async fn ask_for_lag(settings: &Settings, status: &mut ServiceStatus) -> anyhow::Result<()> {
    let me = status.members.iter().find(|member| member.this_node);
    let (Some(me), Some(revision)) = (me, status.revision) else { return Ok(()) };
    let mut client = peer_port(settings)?;
    client.here = client.here.known_as(&me.names);
    let (client, me) = (&client, NodeId(me.uuid));
    let others = status.members.iter_mut().filter(|member| member.connected && !member.this_node);
    let ask = async |member: &mut PoolMember| {
        let (id, hostnames) = (NodeId(member.uuid), member.names.clone());
        let peer = Peer { id, hostnames, state: PeerState::Befriended };
        let facts = machine_of(client, me, &peer).await;
        member.lag = facts.map(|facts| revision.saturating_sub(facts.revision));
    };
    stream::iter(others).for_each_concurrent(ASKED_AT_ONCE_MAX, ask).await;
    Ok(())
}

/// Asks the daemon; where none runs, a service on the network itself. `None`: a built-in store without
/// its daemon.
///
/// # Errors
/// The daemon does not answer.
pub async fn service_status(
    settings: &Settings,
    open: OpenUrl,
) -> anyhow::Result<Option<ServiceStatus>> {
    if let Some(daemon) = RunningDaemon::find(settings).await? {
        return daemon.status().await.map(Some);
    }
    let url = &settings.coordinator.url;
    if url.starts_with("local:") {
        return Ok(None);
    }
    let shown = without_parameters(url);
    Ok(Some(match open(settings.clone(), url.clone()).await {
        Ok(service) => ServiceStatus {
            pools: pools_in(&*service, noted_pool(&machine(settings)).await).await,
            ..ServiceStatus::new(shown, service.info(), None, str::to_owned)
        },
        Err(error) => {
            let nothing = coord_api::Info::unknown("");
            ServiceStatus::new(shown, nothing, Some(error.to_string()), str::to_owned)
        }
    }))
}

async fn answers(address: Option<&str>) -> Option<bool> {
    Some(matches!(timeout(ANSWER, connect_to_any(address?)).await, Ok(Ok(_))))
}

fn described(status: &ServiceStatus) -> String {
    let is_built_in = status.url.starts_with("local:");
    let kind = if is_built_in { " (built-in store)" } else { "" };
    let mut text = format!("Coordination service: {}{kind}\n", status.url);
    match &status.reason {
        None => text.push_str("Changes: possible\n"),
        Some(why) => {
            let _ = writeln!(text, "Changes: refused, volumes stay available. {why}");
        }
    }
    if status.in_memory {
        text.push_str("Kept: in memory alone; nothing is left when all servers have stopped\n");
    }
    if !status.servers.is_empty() {
        text.push_str(if is_built_in { "Masters:\n" } else { "Servers:\n" });
    }
    for ServerStatus { name, address, leader, answers, problem } in &status.servers {
        let address = address.as_ref().filter(|address| *address != name);
        let address = address.map(|address| format!(" ({address})")).unwrap_or_default();
        let state = match (answers, problem, leader) {
            (Some(false), ..) => ", does not answer".to_owned(),
            (_, Some(problem), _) => format!(", {problem}"),
            (.., Some(true)) => ", leader".to_owned(),
            _ => String::new(),
        };
        let _ = writeln!(text, "  {name}{address}{state}");
    }
    text + &listed("Members", status.members.iter().map(member_line))
        + &listed("Pools", status.pools.iter().map(pool_line))
}

/// Nothing if there are no lines.
fn listed(title: &str, lines: impl Iterator<Item = String>) -> String {
    let lines: String = lines.map(|line| format!("  {line}\n")).collect();
    if lines.is_empty() { lines } else { format!("{title}:\n{lines}") }
}

fn member_line(member: &PoolMember) -> String {
    let name = member.names.first().map_or("localhost", String::as_str);
    let own = if member.this_node { " (this node)" } else { "" };
    let state = match (member.connected, member.lag) {
        (false, _) => "disconnected".to_owned(),
        (true, None) => "connected, lag not known".to_owned(),
        (true, Some(0)) => "up to date".to_owned(),
        (true, Some(lag)) => format!("{lag} revisions behind"),
    };
    format!("{name}{own}, {state}")
}

fn pool_line(pool: &StoredPool) -> String {
    let what = match (pool.own, pool.in_use) {
        (true, _) => "this node's",
        (false, true) => "another one, in use",
        (false, false) => "another one, empty",
    };
    format!("{}, {what}", pool.uuid)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn status(url: &str, reason: Option<&str>) -> ServiceStatus {
        let server = |name: &str, leader, answers| ServerStatus {
            name: name.to_owned(),
            address: Some(format!("{name}:24007")),
            leader: Some(leader),
            problem: None,
            answers: Some(answers),
        };
        ServiceStatus {
            url: url.to_owned(),
            version: "1".to_owned(),
            changes: reason.is_none(),
            reason: reason.map(str::to_owned),
            held: false,
            in_memory: false,
            servers: vec![
                server("a", true, true),
                server("b", false, true),
                server("c", true, false),
            ],
            revision: None,
            members: Vec::new(),
            pools: Vec::new(),
        }
    }

    #[test]
    fn members_are_shown_with_their_lag_and_pools_with_their_use() {
        let uuid = uuid::Uuid::nil();
        let member = |name: &str, connected, lag| PoolMember {
            uuid,
            names: vec![name.to_owned()],
            this_node: name == "a",
            connected,
            lag,
        };
        let members = vec![
            member("a", true, Some(0)),
            member("b", true, Some(3)),
            member("c", true, None),
            member("d", false, None),
        ];
        let pools = [true, false].map(|own| StoredPool { uuid, own, in_use: own }).to_vec();
        let text = described(&ServiceStatus { members, pools, ..status("local:", None) });
        let expected = format!(
            "Members:\n  a (this node), up to date\n  b, 3 revisions behind\n  c, connected, lag not known\n  \
             d, disconnected\nPools:\n  {uuid}, this node's\n  {uuid}, another one, empty\n"
        );
        assert!(text.ends_with(&expected), "{text}");
    }

    #[test]
    fn leader_and_missing_masters_are_named() {
        let text = described(&status("local:", None));
        let expected = "Coordination service: local: (built-in store)\nChanges: possible\nMasters:\n  \
                        a (a:24007), leader\n  b (b:24007)\n  c (c:24007), does not answer\n";
        assert_eq!(text, expected);
        let text = described(&status("etcd://h:1", Some("no quorum.")));
        assert!(text.contains("Changes: refused, volumes stay available. no quorum.\nServers:"));
        let in_memory = ServiceStatus { in_memory: true, ..status("doozer://h", None) };
        assert!(described(&in_memory).contains("\nKept: in memory alone;"));
    }
}
