//! The handshake program: volfiles for every process, and small questions of clients and daemons.
//!
//! Decides what an answer looks like; what there is to answer comes from a [`VolfileSource`].
//!
//! Facts: xlators/mgmt/glusterd/src/glusterd-handshake.c:520-590, 896-1225, 1533-1787 (v10.3).

use super::dispatch::{CallResult, Program, Reject};
use super::origin::Origin;
use super::registry::{ClientFacts, Connection};
use crate::rpc::handshake::{
    EventNotifyReq, EventNotifyRsp, GetspecReq, GetspecRsp, HandshakeProc, InfoReq, InfoRsp,
};
use crate::rpc::{Dict, ProgramId, Xdr};
use async_trait::async_trait;
use bytes::Bytes;

use std::sync::Arc;
use tracing::{debug, info};
use uuid::Uuid;

const KEY_BYTES_MAX: usize = 254;
const FAILED: i32 = -1;
const ENOENT: i32 = 2;
const EINVAL: i32 = 22;
const ENOTSUP: i32 = 95;
const EVENT_DEFRAG_STATUS: i32 = 0;
const FLAG_VOLUME_ID: i32 = 1;

/// A volfile, and what goes with it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServedVolfile {
    pub text: Vec<u8>,
    /// Where the process keeps its pid: told to a self-heal daemon that serves many volumes.
    pub pid_file: Option<String>,
    /// Other members' daemons would give it to the asker too, so it is told of them.
    pub is_served_elsewhere: bool,
}

/// A started snapshot of a volume.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SnapshotRow {
    pub name: String,
    pub id: Uuid,
    pub volume: String,
}

/// What the program asks of the rest of the daemon.
#[async_trait]
pub trait VolfileSource: Send + Sync + 'static {
    /// The op-version that clients of the volume need; `None` if there is no such volume.
    fn client_op_version(&self, volume: &str) -> Option<u32>;

    /// Whether this node is alone and empty, and has not seen the volume deleted. If it has served it, it was detached since.
    fn is_of_former_pool(&self, volume: &str) -> bool;

    /// Waits, not long, until this node knows what other nodes have told of before.
    async fn catch_up(&self);

    /// The volfile of an id; `None` where stock answers ENOENT. `op_version_max` tells how new the asking
    /// program is.
    async fn spec(&self, id: &str, from: &Connection, op_version_max: u32)
    -> Option<ServedVolfile>;

    /// `HOST:PORT` of other members that are alive, where the clients of that volfile may go when we are gone.
    fn servers(&self, id: &str) -> Vec<String>;

    fn volume_id(&self, volume: &str) -> Option<Uuid>;

    /// Started snapshots; `None` if there is no such volume.
    fn snapshots(&self, volume: &str) -> Option<Vec<SnapshotRow>>;

    /// What a rebalance process of this node says of itself. Must not block.
    fn rebalance_report(&self, report: Dict);
}

/// Answers from a [`VolfileSource`].
pub struct Handshake {
    source: Arc<dyn VolfileSource>,
}

impl Handshake {
    pub fn new(source: Arc<dyn VolfileSource>) -> Handshake {
        Handshake { source }
    }

    async fn getspec(&self, from: &Connection, asked: GetspecReq) -> GetspecRsp {
        info!(key = asked.key, peer = %from.peer(), "received mount request");
        match self.spec(from, &asked).await {
            Ok((spec, extra)) => {
                let xdata = if extra.is_empty() { Vec::new() } else { extra.encode() };
                let length = i32::try_from(spec.len()).expect("a volfile is shorter than 2 GiB");
                GetspecRsp { op_ret: length, op_errno: 0, spec, xdata }
            }
            Err(op_errno) => {
                info!(key = asked.key, peer = %from.peer(), op_errno, "no volfile given");
                GetspecRsp { op_ret: FAILED, op_errno, ..GetspecRsp::default() }
            }
        }
    }

    /// The text and its companions, or an errno.
    async fn spec(&self, from: &Connection, asked: &GetspecReq) -> Result<(Vec<u8>, Dict), i32> {
        if asked.key.len() > KEY_BYTES_MAX {
            return Err(EINVAL);
        }
        let name = asked.key.strip_prefix('/').unwrap_or(&asked.key);
        let versions = op_versions(&asked.xdata).ok_or(ENOENT)?;
        let _turn = from.turn_to_fetch(name).await;
        let spec = match self.supported(from, name, asked, versions).await? {
            Some(spec) => spec,
            None => {
                // Of a volume that another node has just made, maybe.
                self.source.catch_up().await;
                self.supported(from, name, asked, versions).await?.ok_or(ENOENT)?
            }
        };
        let mut extra = Dict::new();
        if let Some(pid_file) = spec.pid_file {
            extra.set_str("pidfile", pid_file);
        }
        let mut servers =
            if spec.is_served_elsewhere { self.source.servers(&asked.key) } else { Vec::new() };
        // A client that has come by loopback goes on connecting from there. It would turn to another machine when this
        // daemon restarts, fail for ever, and hear of no change any more.
        if from.peer().ip().is_some_and(|ip| ip.to_canonical().is_loopback()) {
            servers.retain(|server| server.starts_with("127."));
        }
        if !servers.is_empty() {
            let listed: String = servers.iter().map(|server| format!("{server} ")).collect();
            // The second name is the one that libgfapi knows; stock sends the first alone.
            extra.set_str("cluster.brick-vol-servers", &listed);
            extra.set_str("servers-list", listed);
        }
        Ok((spec.text, extra))
    }

    /// The volfile, if the asker is of the volume's op-version. Only who gets one is a client: others could hold
    /// up commands that wait for clients to be new enough.
    async fn supported(
        &self,
        from: &Connection,
        name: &str,
        asked: &GetspecReq,
        (min, max): (i32, i32),
    ) -> Result<Option<ServedVolfile>, i32> {
        if let Some(needed) = self.source.client_op_version(name) {
            let needed = i32::try_from(needed).unwrap_or(i32::MAX);
            if !(min..=max).contains(&needed) {
                let peer = from.peer();
                info!(%peer, min, max, needed, "client does not support the volume's op-version");
                return Err(ENOTSUP);
            }
        }
        let op_version_max = u32::try_from(max).unwrap_or(0);
        let before = from.facts();
        // Before the file is read: when it changes meanwhile, its readers are told to look again.
        from.set_facts(ClientFacts {
            volname: Some(name.to_owned()),
            min_op_version: min,
            max_op_version: max,
        });
        let spec = self.source.spec(&asked.key, from, op_version_max).await;
        if spec.is_none() {
            // A mount that runs goes on to its next server when the connection ends, and would hear of no change here.
            if before.volname.as_deref() == Some(name) && self.source.is_of_former_pool(name) {
                from.close();
            }
            from.set_facts(before);
        }
        Ok(spec)
    }

    /// Stock leaves a rebalance's report unanswered; it ignores the answer. Only processes of this node
    /// have anything to report here.
    fn event(&self, from: &Connection, asked: &EventNotifyReq) -> EventNotifyRsp {
        if from.origin() != Origin::Own {
            info!(peer = %from.peer(), "an event of a process that is not of this node");
            return EventNotifyRsp::default();
        }
        let report = Dict::decode_or_empty(&asked.dict);
        match (asked.op, report) {
            (EVENT_DEFRAG_STATUS, Ok(report)) => {
                if !report.is_empty() {
                    self.source.rebalance_report(report);
                }
                EventNotifyRsp::default()
            }
            (op, _) => {
                debug!(op, "an event that is not understood");
                EventNotifyRsp { op_ret: FAILED, ..EventNotifyRsp::default() }
            }
        }
    }

    /// `op_errno` is ENOENT even when all is well, as in stock.
    fn volume_info(&self, asked: &InfoReq) -> InfoRsp {
        let Ok(dict) = Dict::decode_or_empty(&asked.dict) else {
            return refused(EINVAL);
        };
        let Some(flags) = dict.int::<i32>("flags") else { return refused(ENOENT) };
        if flags == 0 {
            return InfoRsp { op_errno: ENOENT, ..InfoRsp::default() };
        }
        let Some(id) = dict.str("volname").and_then(|name| self.source.volume_id(name)) else {
            return refused(EINVAL);
        };
        let mut found = Dict::new();
        if flags & FLAG_VOLUME_ID != 0 {
            found.set_uuid_text("volume_id", &id);
        }
        InfoRsp { op_errno: ENOENT, dict: found.encode(), ..InfoRsp::default() }
    }

    fn snapshot_info(&self, asked: &InfoReq) -> InfoRsp {
        let dict = Dict::decode_or_empty(&asked.dict).unwrap_or_default();
        let found = dict.str("volname").and_then(|name| self.source.snapshots(name));
        let Some(snapshots) = found else { return refused(EINVAL) };
        let mut rows = Dict::new();
        for (at, snapshot) in (1..).zip(&snapshots) {
            rows.set_str(format!("snapname.{at}"), &snapshot.name);
            rows.set_uuid_text(format!("snap-id.{at}"), &snapshot.id);
            rows.set_str(format!("snap-volname.{at}"), &snapshot.volume);
        }
        rows.set_int("snap-count", snapshots.len());
        InfoRsp { op_errno: ENOENT, dict: rows.encode(), ..InfoRsp::default() }
    }
}

fn refused(op_errno: i32) -> InfoRsp {
    InfoRsp { op_ret: FAILED, op_errno, ..InfoRsp::default() }
}

/// What the asker understands, lowest and highest. Very old ones say nothing: 1 and 1. `None` if
/// it says something else than both.
fn op_versions(xdata: &[u8]) -> Option<(i32, i32)> {
    if xdata.is_empty() {
        return Some((1, 1));
    }
    let said = Dict::decode(xdata).ok()?;
    Some((said.int("min-op-version")?, said.int("max-op-version")?))
}

#[async_trait]
impl Program for Handshake {
    fn id(&self) -> ProgramId {
        ProgramId::HANDSHAKE
    }

    fn name(&self) -> &str {
        "Gluster Handshake"
    }

    fn serves(&self, procedure: u32) -> bool {
        matches!(
            HandshakeProc(procedure),
            HandshakeProc::GETSPEC
                | HandshakeProc::EVENT_NOTIFY
                | HandshakeProc::GET_VOLUME_INFO
                | HandshakeProc::GET_SNAPSHOT_INFO
        )
    }

    async fn call(&self, from: &Connection, procedure: u32, arguments: Bytes) -> CallResult {
        Ok(match HandshakeProc(procedure) {
            HandshakeProc::GETSPEC => {
                self.getspec(from, GetspecReq::from_bytes(&arguments)?).await.to_bytes()
            }
            HandshakeProc::EVENT_NOTIFY => {
                self.event(from, &EventNotifyReq::from_bytes(&arguments)?).to_bytes()
            }
            HandshakeProc::GET_VOLUME_INFO => {
                self.volume_info(&InfoReq::from_bytes(&arguments)?).to_bytes()
            }
            HandshakeProc::GET_SNAPSHOT_INFO => {
                self.snapshot_info(&InfoReq::from_bytes(&arguments)?).to_bytes()
            }
            _ => return Err(Reject::ProcedureUnavailable),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::serve::ConnectionPeer;
    use crate::supervise::ports::ConnectionId;
    use parking_lot::Mutex;

    /// One volume `v1` at op-version 70200.
    #[derive(Default)]
    struct Fixed {
        servers: Vec<String>,
        snapshots: Vec<SnapshotRow>,
        reports: Mutex<Vec<Dict>>,
        /// Only then there is `late`.
        caught_up: Mutex<bool>,
        /// For `changing`, whose first text takes a second.
        fetches: Mutex<u8>,
    }

    const ID: Uuid = Uuid::from_u128(0xa548_e816_de1c_465f_a93b_0801_92af_cc59);

    #[async_trait]
    impl VolfileSource for Fixed {
        fn client_op_version(&self, volume: &str) -> Option<u32> {
            (volume == "v1").then_some(70200)
        }

        fn is_of_former_pool(&self, _: &str) -> bool {
            false
        }

        async fn catch_up(&self) {
            *self.caught_up.lock() = true;
        }

        async fn spec(&self, id: &str, from: &Connection, _: u32) -> Option<ServedVolfile> {
            let pid_file = (id == "shd/v1").then(|| "/run/v1-shd.pid".to_owned());
            if id == "changing" && std::mem::replace(&mut *self.fetches.lock(), 1) == 0 {
                tokio::time::sleep(std::time::Duration::from_secs(1)).await;
            }
            let late = id == "late" && *self.caught_up.lock();
            let known = late || ["v1", "/v1", "shd/v1", "changing"].contains(&id);
            known.then(|| ServedVolfile {
                text: format!("volume {:?}\n", from.peer()).into_bytes(),
                pid_file,
                is_served_elsewhere: true,
            })
        }

        fn servers(&self, _: &str) -> Vec<String> {
            self.servers.clone()
        }

        fn volume_id(&self, volume: &str) -> Option<Uuid> {
            (volume == "v1").then_some(ID)
        }

        fn snapshots(&self, volume: &str) -> Option<Vec<SnapshotRow>> {
            (volume == "v1").then(|| self.snapshots.clone())
        }

        fn rebalance_report(&self, report: Dict) {
            self.reports.lock().push(report);
        }
    }

    fn here() -> Connection {
        Connection::new(ConnectionId(1), ConnectionPeer::Unix, Origin::Own)
    }

    fn versions(min: i32, max: i32) -> Vec<u8> {
        let mut said = Dict::new();
        said.set_int("min-op-version", min);
        said.set_int("max-op-version", max);
        said.encode()
    }

    async fn ask<A: Xdr, R: Xdr>(source: Fixed, procedure: HandshakeProc, asked: &A) -> R {
        let program = Handshake::new(Arc::new(source));
        assert!(program.serves(procedure.0));
        let bytes = program.call(&here(), procedure.0, asked.to_bytes().into()).await.unwrap();
        R::from_bytes(&bytes).unwrap()
    }

    async fn getspec(source: Fixed, key: &str, xdata: Vec<u8>) -> GetspecRsp {
        let asked = GetspecReq { flags: 0, key: key.into(), xdata };
        ask(source, HandshakeProc::GETSPEC, &asked).await
    }

    async fn check_refused(key: &str, xdata: Vec<u8>, op_errno: i32) {
        let expected = GetspecRsp { op_ret: -1, op_errno, ..GetspecRsp::default() };
        assert_eq!(getspec(Fixed::default(), key, xdata).await, expected, "{key}");
    }

    #[tokio::test]
    async fn a_volfile_comes_with_its_length() {
        let expected = GetspecRsp {
            op_ret: 12,
            op_errno: 0,
            spec: b"volume Unix\n".to_vec(),
            xdata: Vec::new(),
        };
        assert_eq!(getspec(Fixed::default(), "v1", versions(1, 100_000)).await, expected);
        assert_eq!(getspec(Fixed::default(), "/v1", versions(1, 100_000)).await, expected);
        // Of a volume that this node did not know before it caught up.
        assert_eq!(getspec(Fixed::default(), "late", versions(1, 100_000)).await, expected);
    }

    #[tokio::test(start_paused = true)]
    async fn answers_for_one_volfile_keep_their_order() {
        let (program, from) = (Handshake::new(Arc::new(Fixed::default())), here());
        let answered = Mutex::new(Vec::new());
        let fetch = async |number: u8, key: &str| {
            let asked = GetspecReq { flags: 0, key: key.into(), xdata: versions(1, 100_000) };
            program.getspec(&from, asked).await;
            answered.lock().push(number);
        };
        tokio::join!(fetch(1, "changing"), fetch(2, "changing"), fetch(3, "v1"));
        assert_eq!(*answered.lock(), [3, 1, 2]);
    }

    #[tokio::test]
    async fn companions_travel_when_there_are_any() {
        let servers = vec!["h2:24007".to_owned(), "h3:24007".to_owned()];
        let source = Fixed { servers, ..Fixed::default() };
        let answer = getspec(source, "shd/v1", versions(1, 1)).await;
        let extra = Dict::decode(&answer.xdata).unwrap();
        assert_eq!(extra.str("pidfile"), Some("/run/v1-shd.pid"));
        for key in ["cluster.brick-vol-servers", "servers-list"] {
            assert_eq!(extra.str(key), Some("h2:24007 h3:24007 "), "{key}");
        }
    }

    #[tokio::test]
    async fn refusals_carry_stocks_numbers() {
        check_refused("nosuch", versions(1, 100_000), ENOENT).await;
        check_refused(&"x".repeat(255), versions(1, 100_000), EINVAL).await;
        check_refused("v1", versions(1, 70199), ENOTSUP).await;
        check_refused("v1", versions(70201, 100_000), ENOTSUP).await;
        check_refused("v1", Vec::new(), ENOTSUP).await;
        check_refused("v1", vec![0, 0, 0, 9], ENOENT).await;
        let half: Dict = [("min-op-version", "1")].into_iter().collect();
        check_refused("v1", half.encode(), ENOENT).await;
        check_refused("", Vec::new(), ENOENT).await;
    }

    #[tokio::test]
    async fn the_connection_remembers_who_got_a_volfile() {
        let program = Handshake::new(Arc::new(Fixed::default()));
        let from = here();
        let ask = async |key: &str, xdata: Vec<u8>| {
            let asked = GetspecReq { flags: 1, key: key.into(), xdata };
            let arguments = asked.to_bytes().into();
            program.call(&from, HandshakeProc::GETSPEC.0, arguments).await.unwrap();
            from.facts()
        };
        assert_eq!(ask("v1", Vec::new()).await, ClientFacts::default());
        assert_eq!(ask("nosuch", versions(1, 1)).await, ClientFacts::default());
        let client =
            ClientFacts { volname: Some("v1".into()), min_op_version: 1, max_op_version: 100_000 };
        assert_eq!(ask("/v1", versions(1, 100_000)).await, client);
        assert_eq!(ask("nosuch", versions(1, 1)).await, client);
    }

    #[tokio::test]
    async fn a_volumes_id() {
        let check = async |pairs: &[(&str, &str)], expected: (i32, i32, Option<&str>)| {
            let dict: Dict = pairs.iter().copied().collect();
            let asked = InfoReq { dict: dict.encode() };
            let rsp: InfoRsp = ask(Fixed::default(), HandshakeProc::GET_VOLUME_INFO, &asked).await;
            let found = Dict::decode_or_empty(&rsp.dict).unwrap();
            assert_eq!((rsp.op_ret, rsp.op_errno, found.str("volume_id")), expected);
        };
        let id = Some("a548e816-de1c-465f-a93b-080192afcc59");
        check(&[("flags", "1"), ("volname", "v1")], (0, 2, id)).await;
        check(&[("flags", "1"), ("volname", "nosuch")], (-1, 22, None)).await;
        check(&[("flags", "1")], (-1, 22, None)).await;
        check(&[("flags", "0")], (0, 2, None)).await;
        check(&[], (-1, 2, None)).await;
    }

    #[tokio::test]
    async fn snapshots_are_counted_and_listed() {
        let asked = InfoReq { dict: [("volname", "v1")].into_iter().collect::<Dict>().encode() };
        let none: InfoRsp = ask(Fixed::default(), HandshakeProc::GET_SNAPSHOT_INFO, &asked).await;
        let expected: Dict = [("snap-count", "0")].into_iter().collect();
        assert_eq!((none.op_ret, none.op_errno, none.dict), (0, 2, expected.encode()));

        let row = SnapshotRow { name: "s".into(), id: ID, volume: "abc".into() };
        let source = Fixed { snapshots: vec![row], ..Fixed::default() };
        let one: InfoRsp = ask(source, HandshakeProc::GET_SNAPSHOT_INFO, &asked).await;
        let listed = Dict::decode(&one.dict).unwrap();
        let row = ["snap-count", "snapname.1", "snap-volname.1"].map(|key| listed.str(key));
        assert_eq!(row, [Some("1"), Some("s"), Some("abc")]);
        assert_eq!(listed.uuid("snap-id.1"), Some(ID));

        let unknown: InfoRsp =
            ask(Fixed::default(), HandshakeProc::GET_SNAPSHOT_INFO, &InfoReq::default()).await;
        assert_eq!((unknown.op_ret, unknown.op_errno), (-1, 22));
    }

    #[tokio::test]
    async fn a_rebalance_is_heard() {
        let source = Arc::new(Fixed::default());
        let program = Handshake::new(source.clone());
        let report: Dict = [("volname", "rebalance/v1"), ("status", "3")].into_iter().collect();
        let check = async |op, dict: Vec<u8>, op_ret| {
            let arguments = EventNotifyReq { op, dict }.to_bytes().into();
            let bytes =
                program.call(&here(), HandshakeProc::EVENT_NOTIFY.0, arguments).await.unwrap();
            assert_eq!(EventNotifyRsp::from_bytes(&bytes).unwrap().op_ret, op_ret);
        };
        check(0, report.encode(), 0).await;
        check(0, Vec::new(), 0).await;
        check(0, vec![1], -1).await;
        check(7, report.encode(), -1).await;
        assert_eq!(*source.reports.lock(), std::slice::from_ref(&report));
        // Nobody else's word counts.
        let arguments: Bytes = EventNotifyReq { op: 0, dict: report.encode() }.to_bytes().into();
        for origin in [Origin::Member, Origin::Foreign] {
            let from = Connection::new(ConnectionId(2), ConnectionPeer::Unix, origin);
            let event = HandshakeProc::EVENT_NOTIFY.0;
            program.call(&from, event, arguments.clone()).await.unwrap();
        }
        assert_eq!(source.reports.lock().len(), 1);
    }
}
