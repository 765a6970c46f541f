//! `glusterd check`: what an administrator should know before the daemon's first start, or at any time.
//!
//! Looks and changes nothing: the settings, the files below `/var/lib/glusterd`, the peers that they name.
//! This file gathers facts; `judge.rs` says what follows from them.

mod judge;

use super::answer::{CommandAnswer, ToLookAt};
use super::backends::OpenUrl;
use super::machine::installed_mirror;
use super::peer_machine::{ASKED_AT_ONCE_MAX, machine_of, peer_port};
use super::security;
use super::status::service_status;
use crate::boot::Settings;
use crate::health::{NodeMount, stay_disconnected};
use crate::host::{ClientMount, foreign_listeners};
use crate::membership::{PeerPort, RemoteDaemon, ServiceStatus, noted_node, noted_service};
use crate::mirror::Loaded;
use crate::model::{NodeId, Peer, daemon_port};
use crate::store::{View, records};
use coord_api::without_parameters;
use futures_util::{StreamExt, stream};
use judge::{CheckedNode, PeerFinding, PeerMachine};
use serde_json::json;
use std::net::IpAddr;

/// Returns what to print if nothing needs to be done.
///
/// # Errors
/// [`ToLookAt`]: what needs to be looked at, a line each.
pub async fn check(settings: &Settings, open: OpenUrl) -> anyhow::Result<CommandAnswer> {
    let mut client = peer_port(settings)?;
    let me = noted_node(&*client.host).await.unwrap_or_else(NodeId::fresh);
    let mirror = installed_mirror(settings, &*client.host).await;
    let loaded = tokio::task::spawn_blocking(move || mirror.load(me)).await?;
    client.here = client.here.known_as_in(&loaded.view);
    let peers = stream::iter(loaded.view.others()).map(|peer| find(&client, me, peer));
    let peers: Vec<_> = peers.buffered(ASKED_AT_ONCE_MAX).collect().await;
    let space = rustix::fs::statvfs(&settings.workdir).ok();
    let node = CheckedNode {
        view: &loaded.view,
        workdir: settings.workdir.display().to_string(),
        free_bytes: space.map(|space| space.f_bavail.saturating_mul(space.f_frsize)),
        url: without_parameters(&settings.coordinator.url),
        last_url: noted_service(&*client.host).await,
        has_built_in_store: settings.store_folder().exists(),
        changed_by_others: changed_by_others(&loaded),
        peers: &peers,
    };
    let mut findings: Vec<String> = loaded
        .damage
        .iter()
        .map(|damage| format!("{}: {}", damage.path.display(), damage.reason))
        .collect();
    let rejected =
        loaded.rejected.iter().filter_map(|id| loaded.view.peers.get(id)?.hostnames.first());
    findings.extend(rejected.map(|name| {
        format!(
            "{name}: stock's daemon has it as 'Peer Rejected'. Compare 'gluster volume info' there and here: where bricks differ, \
             'glusterd coordinator keep' asks after the exchange which side counts"
        )
    }));
    findings.extend(too_large(&loaded.view));
    findings.extend(of_service(settings, open).await);
    findings.extend(security::findings(settings));
    findings.extend(client.here.tls.as_ref().and_then(security::own_certificate_refused));
    findings.extend(of_port(settings.listen_port));
    findings.extend(node.findings());
    findings.extend(of_mounts(&client, &loaded.view).await);
    let mut notes = node.notes();
    notes.extend(super::ignored_options::ignored_options(settings));
    notes.push(security::trust(client.here.tls.is_some()).to_owned());
    if !findings.is_empty() {
        return Err(ToLookAt { findings, notes }.into());
    }
    Ok(CommandAnswer {
        text: format!("Nothing to look at; {} peers found.\n{}\n", peers.len(), notes.join("\n")),
        fields: json!({"findings": [], "notes": notes, "peers": peers.len()}),
    })
}

/// Volumes and snapshots that would keep the whole pool from being taken over.
fn too_large(view: &View) -> impl Iterator<Item = String> {
    let volumes = view.volumes.values().chain(view.snapshot_volumes());
    volumes.filter(|volume| !records::is_storable(volume)).map(|volume| {
        let name = match &volume.snapshot {
            Some(of) => format!("Snapshot {}", of.snapshot),
            None => format!("Volume {}", volume.name),
        };
        format!(
            "{name} is too large for a coordination service, with {} bricks and {} quota limits, so the pool cannot be taken over. About \
             20,000 limits fit. Remove some, or delete the snapshot, under stock's daemon",
            volume.bricks.len(),
            volume.quota.limits.len()
        )
    })
}

/// Volumes whose files are not as this daemon has left them; none if it has never run here.
fn changed_by_others(loaded: &Loaded) -> Vec<String> {
    let changed = loaded.changes.volumes.iter().filter(|_| loaded.has_note);
    changed.map(|volume| volume.what.to_string()).collect()
}

fn of_port(port: u16) -> impl Iterator<Item = String> {
    foreign_listeners(port).into_iter().map(move |(address, uid)| {
        format!(
            "user {uid} listens at {address}, and can give volfiles to mounts and bricks that call there. End that \
             process: 'ss -ltnp sport = :{port}' names it"
        )
    })
}

/// Mounts on this node that have lost their daemon, or will when stock's ends here.
async fn of_mounts(client: &PeerPort, view: &View) -> Vec<String> {
    let mounts = client.host.client_mounts().await;
    let by_loopback = |mount: &ClientMount| mount.daemon.filter(IpAddr::is_loopback);
    let mut found = Vec::new();
    if let Some(at) = mounts.iter().find_map(by_loopback)
        && view.others().next().is_some()
        && let Ok(None) = RemoteDaemon::connect_to(at, view.me, &client.here).await
    {
        for mount in mounts.iter().filter(|mount| by_loopback(mount).is_some()).cloned() {
            let mount = NodeMount::from(mount);
            found.push(format!(
                "{}: this mount finds no glusterd again once that of GlusterFS has ended here, and then hears of no \
                 change. {} after the exchange",
                mount.folder,
                mount.remedy()
            ));
        }
    }
    let lost = stay_disconnected(&*client.host, view, None).await.into_iter().map(|mount| {
        let remedy = mount.remedy();
        format!("{}: this mount is connected to no glusterd, and hears of no change. {remedy} while one runs", mount.folder)
    });
    found.into_iter().chain(lost).collect()
}

/// Why the coordination service cannot be used.
async fn of_service(settings: &Settings, open: OpenUrl) -> Option<String> {
    match service_status(settings, open).await {
        Ok(status) => status.and_then(|ServiceStatus { url, reason, .. }| {
            Some(format!("{} (coordination service {url})", reason?))
        }),
        Err(error) => Some(format!("{error:#}")),
    }
}

/// The peer's name, and how it was found.
async fn find(client: &PeerPort, me: NodeId, peer: &Peer) -> (String, PeerFinding) {
    let mut found = PeerFinding::NoAddress;
    for name in &peer.hostnames {
        if client.host.addresses(name).await.unwrap_or_default().is_empty() {
            continue;
        }
        found = PeerFinding::NoAnswer;
        let Some(at) = client.host.contact(name, daemon_port()).await.address() else { continue };
        found = match RemoteDaemon::connect_to(at, me, &client.here).await {
            Ok(Some(daemon)) if daemon.node() != Some(peer.id) => PeerFinding::OtherNode,
            Ok(Some(daemon)) => PeerFinding::Present {
                op_version_max: daemon.about.op_version_max,
                machine: compare_machine(client, me, peer).await,
            },
            Ok(None) => PeerFinding::OtherDaemon,
            Err(_) if client.here.tls.is_some() => PeerFinding::NoHandshake,
            Err(_) => continue,
        };
        // A former name may lead to another node by now.
        if ![PeerFinding::OtherNode, PeerFinding::NoHandshake].contains(&found) {
            break;
        }
    }
    (peer.hostnames.first().map_or("?", String::as_str).to_owned(), found)
}

async fn compare_machine(client: &PeerPort, me: NodeId, peer: &Peer) -> Option<PeerMachine> {
    let asked_s = client.host.unix_time_s();
    let facts = machine_of(client, me, peer).await?;
    let answered_s = client.host.unix_time_s().max(asked_s);
    // The peer has read its clock at some time between these two.
    let nearest_s = facts.time_s.clamp(asked_s, answered_s);
    let clock_ahead_s = facts.time_s.cast_signed().saturating_sub(nearest_s.cast_signed());
    Some(PeerMachine { clock_ahead_s, free_bytes: facts.free_bytes })
}
