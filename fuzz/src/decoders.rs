//! What bytes from the network or a disk reach first, as functions that take any bytes.
//!
//! Beyond "no panic" a function checks that what was understood can be written and read again.

use backend_local::decoders as store_decoders;
use bytes::BytesMut;
use glusterd_core::boot::volfile;
use glusterd_core::cli::ROWS;
use glusterd_core::mirror::{parse, quota, text};
use glusterd_core::model::{
    Brick, Global, Kind, Layout, NodeId, OP_VERSION_MAX, Peer, PeerState, Progress, Status, Volume,
    VolumeId, VolumeName,
};
use glusterd_core::ops::scripted::ScriptedNodes;
use glusterd_core::ops::{NodeRequest, NodeResponse};
use glusterd_core::rpc::header::RpcMessage;
use glusterd_core::rpc::record::RecordCodec;
use glusterd_core::rpc::{self, Dict, Xdr};
use glusterd_core::store::MemberRecord;
use glusterd_core::store::records::{self, Record};
use glusterd_core::store::transfer::Records;
use glusterd_core::store::{Deleted, Generation, View};
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::{Arc, LazyLock};
use tokio_util::codec::Decoder;
use uuid::Uuid;

/// Takes any bytes; panics if something is wrong with what it made of them.
pub type Decode = fn(&[u8]);

/// Name of the target, also of its folder in `corpus/`, and the function.
pub const TARGETS: &[(&str, Decode)] = &[
    ("rpc_records", rpc_records),
    ("rpc_bodies", rpc_bodies),
    ("dictionaries", dictionaries),
    ("commands", commands),
    ("volume_files", volume_files),
    ("pool_files", pool_files),
    ("quota_files", quota_files),
    ("glusterd_vol", glusterd_vol),
    ("dumps", dumps),
    ("stored_records", stored_records),
    ("node_requests", node_requests),
    ("tls_greetings", store_decoders::tls_greeting),
    ("store_frames", store_decoders::frames),
    ("store_messages", store_decoders::message),
    ("store_files", store_decoders::file),
    ("store_commands", store_decoders::commands),
];

/// A connection's bytes, which arrive in pieces as long as the first byte says.
pub fn rpc_records(bytes: &[u8]) {
    let Some((step, stream)) = bytes.split_first() else { return };
    let mut codec = RecordCodec::new(64 << 10);
    let mut buffer = BytesMut::new();
    for piece in stream.chunks(usize::from(*step) + 1) {
        buffer.extend_from_slice(piece);
        loop {
            match codec.decode(&mut buffer) {
                Ok(Some(record)) => rpc_message(record),
                Ok(None) => break,
                Err(_) => return,
            }
        }
        assert!(codec.gathered_bytes() <= stream.len());
    }
    let _ = codec.decode_eof(&mut buffer);
}

fn rpc_message(record: bytes::Bytes) {
    let Ok(message) = RpcMessage::decode(record) else { return };
    let again = match &message {
        RpcMessage::Call(call, body) => call.record(body),
        RpcMessage::Reply(reply, body) if reply.outcome == rpc::header::Outcome::Success => {
            reply.record(body)
        }
        _ => return,
    };
    assert_eq!(RpcMessage::decode(again.into()), Ok(message));
}

fn body<T: Xdr + PartialEq + Debug>(bytes: &[u8]) {
    if let Ok(body) = T::from_bytes(bytes) {
        assert_eq!(T::from_bytes(&body.to_bytes()), Ok(body));
    }
}

/// The first byte chooses the struct.
pub fn rpc_bodies(bytes: &[u8]) {
    use rpc::{brick, cli, dump, handshake, join, peer, portmap};
    const BODIES: &[fn(&[u8])] = &[
        body::<brick::BrickOpReq>,
        body::<brick::BrickOpRsp>,
        body::<cli::CliReq>,
        body::<cli::CliRsp>,
        body::<cli::PeerListReq>,
        body::<cli::PeerListRsp>,
        body::<cli::FsmLogReq>,
        body::<cli::GetwdReq>,
        body::<cli::MountReq>,
        body::<cli::UmountReq>,
        body::<dump::DumpReq>,
        body::<dump::DumpRsp>,
        body::<handshake::GetspecReq>,
        body::<handshake::GetspecRsp>,
        body::<handshake::EventNotifyReq>,
        body::<handshake::InfoReq>,
        body::<join::LookReq>,
        body::<join::LookRsp>,
        body::<join::JoinReq>,
        body::<join::JoinRsp>,
        body::<join::RequestRsp>,
        body::<join::VolumesRsp>,
        body::<join::BeginReq>,
        body::<join::DumpPoolReq>,
        body::<join::TextRsp>,
        body::<peer::MgmtHandshakeReq>,
        body::<peer::FriendReq>,
        body::<peer::SenderReq>,
        body::<peer::LockReq>,
        body::<peer::OperationReq>,
        body::<portmap::PortByBrickReq>,
        body::<portmap::SigninReq>,
        body::<portmap::SignoutReq>,
    ];
    let Some((which, bytes)) = bytes.split_first() else { return };
    BODIES[usize::from(*which) % BODIES.len()](bytes);
}

pub fn dictionaries(bytes: &[u8]) {
    let Ok(dict) = Dict::decode(bytes) else { return };
    assert!(Dict::decode(&dict.encode()).is_ok_and(|again| again == dict));
    for (key, _) in dict.iter() {
        let _ = (dict.str(key), dict.int::<i64>(key), dict.int::<u8>(key), dict.uuid(key));
    }
    let _ = format!("{dict:?}");
}

static VIEW: LazyLock<View> = LazyLock::new(|| {
    let node = NodeId(Uuid::from_u128(1));
    let peer = |node| Peer { id: node, hostnames: vec!["h1".into()], state: PeerState::Befriended };
    let mut view = View { counted: true, ..View::alone(node) };
    Arc::make_mut(&mut view.peers).insert(node, peer(node));
    let volume = volume(node);
    Arc::make_mut(&mut view.volumes).insert(volume.name.clone(), Arc::new(volume));
    view
});

/// A started volume `v1` of 2 x 3 bricks on `h1`.
fn volume(node: NodeId) -> Volume {
    let bricks = (0..6).map(|n| Brick::new(node, "h1", format!("/b/{n}"))).collect();
    let name = VolumeName::parse("v1").expect("a legal name");
    let layout = Layout { kind: Kind::Replicate, replica: 3, ..Layout::DISTRIBUTE };
    let new = Volume::new(name, VolumeId(Uuid::from_u128(2)), layout, bricks);
    Volume { status: Status::Started, start_epoch: 1, ..new }
}

/// A command's dictionary; the first byte chooses the command. It runs while no
/// node responds.
pub fn commands(bytes: &[u8]) {
    let Some((which, bytes)) = bytes.split_first() else { return };
    let Ok(dict) = Dict::decode_or_empty(bytes) else { return };
    let Ok(operation) = (ROWS[usize::from(*which) % ROWS.len()].parse)(&dict) else { return };
    let mut reply = dict;
    let _ =
        (operation.access(), ScriptedNodes::silent().run(&*operation, &VIEW, &mut reply).is_ok());
}

/// The files of one volume, with a zero byte between them: `info`, `node_state.info`, one brick's.
pub fn volume_files(bytes: &[u8]) {
    let Ok(texts) = std::str::from_utf8(bytes) else { return };
    let mut texts = texts.split('\0');
    let (info, state) = (texts.next().unwrap_or_default(), texts.next());
    let name = VolumeName::parse("v1").expect("a legal name");
    let mut bricks = BTreeMap::new();
    for text in texts {
        if let Ok(brick) = parse::brick(text) {
            bricks.insert(text::file_of(&brick.host, &brick.path), text.to_owned());
        }
    }
    if let Ok(volume) = parse::volume(&name, info, &bricks, state) {
        let _ = (text::info(&volume, OP_VERSION_MAX), text::info(&volume, 1));
        let _ = text::node_state(volume.task.as_ref(), None);
        let _ = text::cksum(info, 1);
        stored(&volume);
    }
}

/// The first byte chooses the file.
pub fn pool_files(bytes: &[u8]) {
    let Some((which, bytes)) = bytes.split_first() else { return };
    let Ok(text) = std::str::from_utf8(bytes) else { return };
    match which % 3 {
        0 => drop(parse::glusterd_info(text)),
        1 => {
            if let Ok(global) = parse::options(text, OP_VERSION_MAX) {
                let _ = text::options(&global);
                stored(&global);
            }
        }
        _ => {
            if let Ok(peer) = parse::peer(text) {
                assert_eq!(parse::peer(&text::peer(&peer)), Ok(peer));
            }
        }
    }
}

/// `quota.cksum`, a zero byte, `quota.conf`.
pub fn quota_files(bytes: &[u8]) {
    let mut parts = bytes.splitn(2, |byte| *byte == 0);
    let sum = String::from_utf8_lossy(parts.next().unwrap_or_default()).into_owned();
    if let Ok(list) = quota::parse(parts.next().unwrap_or_default(), &sum) {
        let again =
            quota::parse(&quota::conf(&list, OP_VERSION_MAX), &quota::cksum(&list, OP_VERSION_MAX));
        assert_eq!(again, Ok(list));
    }
}

pub fn glusterd_vol(bytes: &[u8]) {
    if let Ok(text) = std::str::from_utf8(bytes) {
        let _ = volfile::parse(text);
    }
}

pub fn dumps(bytes: &[u8]) {
    let Ok(text) = std::str::from_utf8(bytes) else { return };
    if let Ok(dump) = Records::from_json(text) {
        assert!(Records::from_json(&dump.to_json()).is_ok_and(|again| again == dump));
    }
}

fn stored<T: Record + PartialEq + Debug>(value: &T) {
    let again = records::decode::<T>(&records::encode(value));
    assert!(again.is_ok_and(|again| again == *value), "{value:?}");
}

fn record<T: Record + PartialEq + Debug>(bytes: &[u8]) {
    if let Ok(value) = records::decode::<T>(bytes) {
        stored(&value);
    }
}

/// The first byte chooses the kind of record.
pub fn stored_records(bytes: &[u8]) {
    const KINDS: &[fn(&[u8])] = &[
        record::<Volume>,
        record::<Peer>,
        record::<Global>,
        record::<Progress>,
        record::<MemberRecord>,
        record::<Generation>,
        |bytes| Deleted::default().read(bytes),
    ];
    let Some((which, bytes)) = bytes.split_first() else { return };
    KINDS[usize::from(*which) % KINDS.len()](bytes);
}

/// What nodes ask each other, and the responses.
pub fn node_requests(bytes: &[u8]) {
    if let Ok(request) = serde_json::from_slice::<NodeRequest>(bytes) {
        let _ = request.may_travel();
    }
    let _ = serde_json::from_slice::<NodeResponse>(bytes);
}
