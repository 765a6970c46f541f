//! The programs by which stock's daemons talk to each other, for members that still run stock's
//! daemon while a pool is being taken over, or are back at it.
//!
//! Such a daemon stops the bricks of volumes with server quorum when it loses too many peers. So it is
//! told that this node is a connected friend. It has no say in the configuration: what it would like to
//! change is refused before anything has happened. Nodes that are no members are told what they were
//! told before these programs existed, that the operating versions do not fit.
//!
//! Facts: glusterd-handshake.c:1233-1530, glusterd-sm.c, glusterd-syncop.c, glusterd-mgmt.c (v10.3).

use super::dispatch::{CallResult, Program, Reject};
use super::registry::Connection;
use crate::host::{Host, OperatorEvent};
use crate::membership::Members;
use crate::model::{NodeId, OptionList, VolumeId, daemon_port};
use crate::rpc::peer::{
    ClusterLockRsp, CommitRsp, FriendAddReq, FriendProc, FriendReq, FriendRsp, FriendUpdateRsp,
    LockReq, LockRsp, MgmtHandshakeProc, MgmtHandshakeReq, MgmtHandshakeRsp, MgmtProc, MgmtV3Proc,
    OperationReq, OperationRsp, ProbeQueryRsp, SenderReq, WideUuid,
};
use crate::rpc::{Dict, ProgramId, Xdr};
use crate::store::{StockVolume, StockVolumes, Store, View};
use async_trait::async_trait;
use bytes::Bytes;
use std::net::IpAddr;
use std::sync::Arc;

/// `GF_PROBE_ANOTHER_CLUSTER` of stock's answers.
const ANOTHER_CLUSTER: i32 = 3;
/// `GD_OP_STATUS_VOLUME`: changes nothing. What this node would add to it is left out.
const STATUS_VOLUME: i32 = 18;
const EPERM: i32 = 1;
const REFUSAL: &str = "The glusterd there keeps the configuration in a coordination service and takes no \
                       changes from this one. Run the command there, or install the same glusterd here \
                       first.";

/// One of these programs.
#[derive(Debug)]
pub struct StockPeers {
    id: ProgramId,
    name: &'static str,
    procedures: u32,
    store: Arc<Store>,
    host: Arc<dyn Host>,
    members: Arc<Members>,
}

impl StockPeers {
    /// Friends, operations of versions 2 and 3, and the management handshake, in stock's order.
    pub fn all(
        store: &Arc<Store>,
        host: &Arc<dyn Host>,
        members: &Arc<Members>,
    ) -> [Arc<dyn Program>; 4] {
        [
            (ProgramId::FRIEND, "GlusterD svc peer", 4),
            (ProgramId::MGMT, "GlusterD svc mgmt", 4),
            (ProgramId::MGMT_V3, "GlusterD svc mgmt v3", 7),
            (ProgramId::MGMT_HANDSHAKE, "Gluster MGMT Handshake", 2),
        ]
        .map(|(id, name, procedures)| {
            let (store, host, members) = (store.clone(), host.clone(), members.clone());
            Arc::new(StockPeers { id, name, procedures, store, host, members }) as Arc<dyn Program>
        })
    }

    /// Where the connection comes from, if that is an address of this member. Anybody can say its uuid.
    async fn address_of(
        &self,
        view: &View,
        connection: &Connection,
        node: NodeId,
    ) -> Option<IpAddr> {
        let (peer, at) = (view.others().find(|peer| peer.id == node)?, connection.peer().ip()?);
        self.members.is_at(peer, at).await.then_some(at)
    }

    /// Notes what a member has, which can keep this node from making changes.
    async fn note_volumes(&self, view: &View, connection: &Connection, arguments: &[u8]) {
        let Ok(asked) = FriendAddReq::from_bytes(arguments) else { return };
        let node = NodeId(asked.uuid.0);
        if let Some(at) = self.address_of(view, connection, node).await {
            let told = StockVolumes { at, volumes: volumes_of(&asked.vols) };
            self.store.stock_members.set_volumes(node, Some(told));
        }
    }
}

#[async_trait]
impl Program for StockPeers {
    fn id(&self) -> ProgramId {
        self.id
    }

    fn name(&self) -> &str {
        self.name
    }

    fn serves(&self, procedure: u32) -> bool {
        (1..=self.procedures).contains(&procedure)
    }

    async fn call(&self, connection: &Connection, procedure: u32, arguments: Bytes) -> CallResult {
        let view = self.store.view();
        match self.id {
            ProgramId::MGMT_HANDSHAKE => {
                let call = MgmtHandshakeProc(procedure);
                let (answer, member) = handshake(&view, call, &arguments)?;
                if let Some(node) = member {
                    if let Some(at) = self.address_of(&view, connection, node).await {
                        self.store.stock_members.connected(connection.id().0, node, at);
                    }
                    // A caller can hang up before its call is served, and `disconnected` has found nothing to remove then.
                    if connection.is_closed() {
                        self.disconnected(connection);
                    }
                } else if call == MgmtHandshakeProc::VERSIONS {
                    let from = connection.peer().to_string();
                    self.host.tell_operators(&OperatorEvent::PeerRejected(from));
                }
                Ok(answer)
            }
            ProgramId::FRIEND => {
                let answer = friend(&view, FriendProc(procedure), &arguments)?;
                if FriendProc(procedure) == FriendProc::FRIEND_ADD {
                    self.note_volumes(&view, connection, &arguments).await;
                }
                Ok(answer)
            }
            ProgramId::MGMT => operation(&view, MgmtProc(procedure), &arguments),
            _ => operation_v3(&view, MgmtV3Proc(procedure), &arguments),
        }
    }

    fn disconnected(&self, connection: &Connection) {
        self.store.stock_members.disconnected(connection.id().0);
    }
}

fn is_member(view: &View, node: NodeId) -> bool {
    view.others().any(|peer| peer.id == node)
}

/// The answer, and which member has asked; strangers are turned away.
fn handshake(
    view: &View,
    call: MgmtHandshakeProc,
    arguments: &[u8],
) -> Result<(Vec<u8>, Option<NodeId>), Reject> {
    let asked = MgmtHandshakeReq::from_bytes(arguments)?;
    let asked = Dict::decode(&asked.hndsk).map_err(|_| Reject::GarbageArguments)?;
    if call == MgmtHandshakeProc::VERSIONS_ACK {
        return Ok((MgmtHandshakeRsp::default().to_bytes(), None));
    }
    let known = asked.uuid("peer-id").map(NodeId).filter(|node| is_member(view, *node));
    let mut versions = Dict::new();
    versions.set_int("operating-version", view.op_version());
    // A minimum that nobody has makes stock's daemon say that the versions do not fit.
    versions.set_int("minimum-operating-version", if known.is_some() { 1 } else { i32::MAX });
    versions.set_int("maximum-operating-version", view.release.op_version_max());
    let answer = MgmtHandshakeRsp { hndsk: versions.encode(), ..Default::default() };
    Ok((answer.to_bytes(), known))
}

/// Stock numbers them from 1 (`glusterd_add_volume_to_dict`).
fn volumes_of(dict: &[u8]) -> Vec<StockVolume> {
    let told = Dict::decode_or_empty(dict).unwrap_or_default();
    let volume = |n: usize| {
        let key = |part: &str| format!("volume{n}.{part}");
        let brick = |at: usize| {
            let key = |part: &str| key(&format!("brick{at}.{part}"));
            let text = |part: &str| told.str(&key(part)).filter(|it| !it.is_empty());
            let node = told.uuid(&key("uuid")).filter(|it| !it.is_nil())?;
            Some((text("brick_id")?.to_owned(), NodeId(node), text("path")?.to_owned()))
        };
        let mut bricks: Vec<_> = (1..).map_while(brick).collect();
        if told.int(&key("brick_count")) != Some(bricks.len()) {
            bricks.clear();
        }
        let text = |part: String| told.lossy_str(&key(&part)).map(String::from);
        let option = |at: usize| text(format!("key{at}")).zip(text(format!("value{at}")));
        let options: Vec<_> = (1..).map_while(option).collect();
        let has_all_options = told.int(&key("opt-count")) == Some(options.len());
        Some(StockVolume {
            bricks,
            options: has_all_options.then(|| OptionList::from_newest_first(options)),
            name: told.str(&key("name"))?.to_owned(),
            id: VolumeId(told.uuid(&key("volume_id"))?),
            version: told.int(&key("version"))?,
        })
    };
    (1..).map_while(volume).collect()
}

fn friend(view: &View, call: FriendProc, arguments: &[u8]) -> CallResult {
    let uuid = WideUuid(view.me.0);
    if call == FriendProc::FRIEND_UPDATE {
        SenderReq::from_bytes(arguments)?;
        return Ok(FriendUpdateRsp { uuid, ..Default::default() }.to_bytes());
    }
    let asked = FriendReq::from_bytes(arguments)?;
    let known = is_member(view, NodeId(asked.uuid.0));
    let (hostname, port) = (asked.hostname, i32::from(daemon_port()));
    let (op_ret, op_errno) = if known { (0, 0) } else { (-1, ANOTHER_CLUSTER) };
    Ok(match call {
        FriendProc::PROBE_QUERY => {
            let op_errstr = String::new();
            ProbeQueryRsp { uuid, hostname, port, op_ret, op_errno, op_errstr }.to_bytes()
        }
        FriendProc::FRIEND_ADD => {
            if known {
                tracing::info!(node = %asked.uuid.0, "a member that runs stock's glusterd is connected");
            }
            FriendRsp { uuid, hostname, op_ret, op_errno, port }.to_bytes()
        }
        // Who is a member is decided in the coordination service.
        _ => FriendRsp { uuid, hostname, op_ret: -1, op_errno: EPERM, port }.to_bytes(),
    })
}

/// Locks are granted, since their refusal carries no text; the phase after them is refused.
fn operation(view: &View, call: MgmtProc, arguments: &[u8]) -> CallResult {
    let uuid = WideUuid(view.me.0);
    if matches!(call, MgmtProc::CLUSTER_LOCK | MgmtProc::CLUSTER_UNLOCK) {
        SenderReq::from_bytes(arguments)?;
        return Ok(ClusterLockRsp { uuid, ..Default::default() }.to_bytes());
    }
    let is_commit = call == MgmtProc::COMMIT_OP;
    Ok(phase(uuid, OperationReq::from_bytes(arguments)?.op, is_commit))
}

fn operation_v3(view: &View, call: MgmtV3Proc, arguments: &[u8]) -> CallResult {
    let uuid = WideUuid(view.me.0);
    if matches!(call, MgmtV3Proc::LOCK | MgmtV3Proc::UNLOCK) {
        let txn_id = LockReq::from_bytes(arguments)?.txn_id;
        return Ok(LockRsp { uuid, txn_id, ..Default::default() }.to_bytes());
    }
    let is_commit = matches!(call, MgmtV3Proc::COMMIT | MgmtV3Proc::POST_COMMIT);
    Ok(phase(uuid, OperationReq::from_bytes(arguments)?.op, is_commit))
}

/// `is_commit`: the fields come in another order then.
fn phase(uuid: WideUuid, op: i32, is_commit: bool) -> Vec<u8> {
    let (op_ret, op_errno, text) = match op {
        STATUS_VOLUME => (0, 0, ""),
        _ => (-1, EPERM, REFUSAL),
    };
    let (op_errstr, dict) = (text.to_owned(), Vec::new());
    match is_commit {
        true => CommitRsp { uuid, op, op_ret, op_errno, dict, op_errstr }.to_bytes(),
        false => OperationRsp { uuid, op, op_ret, op_errno, op_errstr, dict }.to_bytes(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::supervise::sample;
    use uuid::Uuid;

    #[test]
    fn members_are_friends_and_nobody_else() {
        let view = sample::with_other(sample::view(vec![]));
        let check = |node: Uuid, minimum: i32, op_ret: i32| {
            let mut hello = Dict::new();
            hello.set_uuid_text("peer-id", &node);
            let hello = MgmtHandshakeReq { hndsk: hello.encode() }.to_bytes();
            let (said, member) = handshake(&view, MgmtHandshakeProc::VERSIONS, &hello).unwrap();
            assert_eq!(member, (op_ret == 0).then_some(NodeId(node)));
            let said = Dict::decode(&MgmtHandshakeRsp::from_bytes(&said).unwrap().hndsk).unwrap();
            assert_eq!(said.int("minimum-operating-version"), Some(minimum));
            let asked = FriendReq { uuid: WideUuid(node), hostname: "h".into(), port: 0 };
            let said = friend(&view, FriendProc::FRIEND_ADD, &asked.to_bytes()).unwrap();
            assert_eq!(FriendRsp::from_bytes(&said).unwrap().op_ret, op_ret);
        };
        check(sample::OTHER.0, 1, 0);
        check(Uuid::from_u128(77), i32::MAX, -1);
        check(sample::ME.0, i32::MAX, -1);
    }

    #[test]
    fn what_stock_says_of_its_volumes_is_read() {
        let mut told = Dict::new();
        told.set_int("count", 2);
        for (n, version) in [(1, 7), (2, 1)] {
            told.set_str(format!("volume{n}.name"), format!("v{n}"));
            told.set_int(format!("volume{n}.version"), version);
            told.set_uuid_text(format!("volume{n}.volume_id"), &Uuid::from_u128(n));
            told.set_int(format!("volume{n}.ckusm"), 3_405_691_582_u32);
        }
        let volume = |n: u128, version| StockVolume {
            name: format!("v{n}"),
            id: VolumeId(Uuid::from_u128(n)),
            version,
            bricks: Vec::new(),
            options: None,
        };
        assert_eq!(volumes_of(&told.encode()), [volume(1, 7), volume(2, 1)]);
        assert_eq!(volumes_of(b"text"), []);
        assert_eq!(volumes_of(b""), []);
    }

    #[test]
    fn changes_are_refused_with_a_text() {
        let view = sample::view(vec![]);
        let check = |op: i32, op_ret: i32, text: &str| {
            let asked = OperationReq { uuid: WideUuid::default(), op }.to_bytes();
            let said = operation(&view, MgmtProc::STAGE_OP, &asked).unwrap();
            let said = OperationRsp::from_bytes(&said).unwrap();
            assert_eq!((said.op_ret, said.op_errstr.as_str()), (op_ret, text));
            let said = operation_v3(&view, MgmtV3Proc::COMMIT, &asked).unwrap();
            let said = CommitRsp::from_bytes(&said).unwrap();
            assert_eq!((said.op_ret, said.op_errstr.as_str()), (op_ret, text));
        };
        check(11, -1, REFUSAL);
        check(STATUS_VOLUME, 0, "");
    }
}
