//! Figures of the pool as this node knows it: volumes, members, the coordination service.

use super::text::{gauge, total};
use crate::http::api::model::task_word;
use crate::http::context::HttpContext;
use crate::model::{ReplicationState, Status, Volume};
use crate::store::{Freshness, View};
use coord_api::Health;
use prometheus_client::encoding::DescriptorEncoder;
use std::fmt::Result;

pub fn encode(context: &HttpContext, view: &View, encoder: &mut DescriptorEncoder<'_>) -> Result {
    volumes(view, encoder)?;
    replication(view, encoder)?;
    peers(view, encoder)?;
    health(context, encoder)?;
    coordination(context, view, encoder)
}

fn volumes(view: &View, encoder: &mut DescriptorEncoder<'_>) -> Result {
    let all = || view.volumes.values();
    let count = |status| all().filter(|volume| volume.status == status).count();
    total(encoder, "gluster_volume_total_count", "Volumes", all().len())?;
    let created = count(Status::Created);
    total(encoder, "gluster_volume_created_count", "Volumes that were never started", created)?;
    total(encoder, "gluster_volume_started_count", "Started volumes", count(Status::Started))?;
    let started = |volume: &Volume| u32::from(volume.is_started());
    let rows = all().map(|volume| ([volume.name.as_str()], started(volume)));
    gauge(encoder, "gluster_volume_up", "1: the volume is started", ["volume"], rows)?;
    let rows = all().map(|volume| ([volume.name.as_str()], volume.bricks.len()));
    gauge(encoder, "gluster_volume_brick_count", "Bricks of the volume", ["volume"], rows)?;
    let moving = all().filter_map(|volume| {
        let task = volume.task.as_ref().filter(|task| task.is_running())?;
        Some(([volume.name.as_str(), task_word(task.kind)], 1))
    });
    let help = "1: files of the volume are being moved";
    gauge(encoder, "glusterd_rebalance_running", help, ["volume", "kind"], moving)
}

/// What keeps a session from its work is a finding.
fn replication(view: &View, encoder: &mut DescriptorEncoder<'_>) -> Result {
    let sessions = view.volumes.values().flat_map(|volume| {
        volume.sessions.iter().map(move |session| (volume.name.to_string(), session))
    });
    let rows = sessions.map(|(volume, session)| {
        let is_wanted = u32::from(session.state == ReplicationState::Started);
        ([volume, session.secondary.to_string()], is_wanted)
    });
    let help =
        "1: the volume is replicated to this one of another site, 0: that is paused or stopped";
    gauge(encoder, "glusterd_replication_started", help, ["volume", "secondary"], rows)
}

fn peers(view: &View, encoder: &mut DescriptorEncoder<'_>) -> Result {
    let me = view.own_name();
    let members = view.others().count() + 1;
    gauge(encoder, "gluster_peer_count", "Members of the pool", ["instance"], [([me], members)])?;
    let rows = view.others().map(|peer| {
        let name = peer.hostnames.first().cloned().unwrap_or_default();
        let is_up = u32::from(view.alive.contains(&peer.id));
        ([me.to_owned(), name, peer.id.to_string()], is_up)
    });
    let labels = ["instance", "hostname", "uuid"];
    gauge(encoder, "gluster_peer_connected", "1: the daemon of the peer is up", labels, rows)?;
    let help = "1: volumes with server quorum may run here";
    total(encoder, "glusterd_server_quorum", help, u32::from(view.has_server_quorum()))
}

/// Of the whole pool: every node says the same.
fn health(context: &HttpContext, encoder: &mut DescriptorEncoder<'_>) -> Result {
    let health = context.pool_health();
    let rows = health.findings.iter().map(|finding| {
        let volume = finding.volume.as_deref().unwrap_or_default();
        ([&*finding.code, finding.severity.word(), &*finding.about, volume], 1)
    });
    let labels = ["code", "severity", "about", "volume"];
    gauge(encoder, "glusterd_finding", "What is wrong in the pool", labels, rows)?;
    let help = "When the elected node has last looked, in seconds since 1970";
    total(encoder, "glusterd_health_judged_seconds", help, health.at)
}

fn coordination(context: &HttpContext, view: &View, encoder: &mut DescriptorEncoder<'_>) -> Result {
    let service = context.store.coordinator();
    let is_well = *service.health().borrow() == Health::Ok;
    let help = "1: the coordination service answers this node";
    total(encoder, "glusterd_coordination_up", help, u32::from(is_well))?;
    let away = context.store.away_for().map_or(0.0, |away| away.as_secs_f64());
    let help = "For how long it has been out of reach";
    total(encoder, "glusterd_coordination_away_seconds", help, away)?;
    let help = "1: this node acts on the newest configuration";
    let is_current = u32::from(view.freshness == Freshness::Current);
    total(encoder, "glusterd_coordination_current", help, is_current)?;
    let help = "The last change that this node has seen; nodes that lag have a lower one";
    total(encoder, "glusterd_coordination_revision", help, view.revision)?;
    let members = service.info().members;
    let rows = members.iter().map(|member| {
        let address = member.address.as_deref().unwrap_or_default();
        ([member.name.as_str(), address], u32::from(member.leader == Some(true)))
    });
    let help = "Servers of the coordination service; 1: it leads";
    gauge(encoder, "glusterd_coordination_server_leads", help, ["server", "address"], rows)
}
