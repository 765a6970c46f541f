//! The CLI program: bodies in, operations run, bodies out.
//!
//! Facts: glusterd-handler.c:6437-6586; glusterd-utils.c:10073 (command log) (v10.3).

use super::commands::{CommandDone, Commands};
use super::dispatch::{CallResult, Program, Reject};
use super::registry::{Connection, ConnectionPeer};
use crate::cli::{ROWS, peers, refuse_costly_status, refuse_unknown_host};
use crate::host::MountBroker;
use crate::model::{Pace, Refusal, quoted};
use crate::ops::MADE_ELSEWHERE;
use crate::rpc::cli::{
    CliProc, CliReq, CliRsp, FsmLogReq, FsmLogRsp, GetwdRsp, MountReq, MountRsp, PeerListReq,
    PeerListRsp, UmountReq, UmountRsp,
};
use crate::rpc::{Dict, ProgramId, Xdr};
use crate::store::history::ChangeAuthor;
use async_trait::async_trait;
use bytes::Bytes;
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Program 1238463 version 2.
#[derive(Debug)]
pub struct CliProgram {
    commands: Arc<Commands>,
    mounts: MountBroker,
    remote_entries: Mutex<Pace>,
}

/// Entries in the history that come from the network: a number at once, then one in each interval.
const REMOTE_ENTRIES: u32 = 100;
const REMOTE_INTERVAL: Duration = Duration::from_secs(5);
const REMOTE_COMMAND_BYTES_MAX: usize = 1024;

impl CliProgram {
    pub fn new(commands: Arc<Commands>, mounts: MountBroker) -> CliProgram {
        let pace = Pace::new(REMOTE_ENTRIES, REMOTE_INTERVAL, Instant::now());
        CliProgram { commands, mounts, remote_entries: Mutex::new(pace) }
    }

    async fn command(&self, from: &Connection, procedure: u32, arguments: &[u8]) -> CallResult {
        let request = CliReq::from_bytes(arguments)?;
        let Ok(mut request) = Dict::decode_or_empty(&request.dict) else {
            let refusal = Refusal::handler("Unable to decode the command");
            return Ok(answer(Err(&refusal), &Dict::new()).to_bytes());
        };
        if matches!(from.peer(), ConnectionPeer::Tcp(_)) {
            // Few commands of other machines run at a time: none of them may take long.
            request.remove("timeout");
        }
        let mut reply = request.clone();
        let result = match ROWS.iter().find(|row| row.procedure == procedure) {
            Some(row) => {
                let author = ChangeAuthor {
                    // Nobody else can open the socket.
                    name: if from.peer() == ConnectionPeer::Unix { "root" } else { "" }.to_owned(),
                    address: from.peer().to_string(),
                    command: request.lossy_str("cmd-str").map_or(row.name.to_owned(), String::from),
                    is_anybody: from.peer() != ConnectionPeer::Unix,
                };
                let view = self.commands.engine.store().view();
                let checked = match from.peer() {
                    ConnectionPeer::Unix => Ok(()),
                    ConnectionPeer::Tcp(_) if CliProc(procedure) == CliProc::STATUS_VOLUME => {
                        refuse_costly_status(&request)
                            .and_then(|()| refuse_unknown_host(&view, &request))
                    }
                    ConnectionPeer::Tcp(_) => refuse_unknown_host(&view, &request),
                };
                match checked {
                    Ok(()) => self
                        .commands
                        .run(&author, row, &request, &mut reply)
                        .await
                        .and_then(as_shown),
                    Err(refusal) => Err(refusal),
                }
            }
            None => Err(Refusal::handler(CliProc(procedure).name())),
        };
        self.write_down(from.peer(), procedure, &request, &result);
        Ok(answer(result.as_ref(), &reply).to_bytes())
    }

    /// Only commands that say what was typed are written down, and `volume get` is not, as in stock.
    fn write_down(
        &self,
        from: ConnectionPeer,
        procedure: u32,
        request: &Dict,
        result: &Result<CommandDone, Refusal>,
    ) {
        let Some(command) = request.lossy_str("cmd-str") else { return };
        let command = &*command;
        let is_written = match from {
            ConnectionPeer::Unix => CliProc(procedure) != CliProc::GET_VOL_OPT,
            ConnectionPeer::Tcp(_) => self.is_remote_entry(from, procedure, command),
        };
        if !is_written {
            return;
        }
        let log = &self.commands.log;
        match result {
            Ok(done) => log.record(command, Ok(done.noted())),
            Err(refusal) if from == ConnectionPeer::Unix => log.record(command, Err(&refusal.text)),
            // It repeats what was asked.
            Err(refusal) => {
                log.record(command, Err(&quoted(&refusal.text, REMOTE_COMMAND_BYTES_MAX)));
            }
        }
    }

    /// Anybody may ask over the network, and says himself what he typed: it has to be what he asked, and
    /// there is a pace for it.
    fn is_remote_entry(&self, from: ConnectionPeer, procedure: u32, command: &str) -> bool {
        let words = match CliProc(procedure) {
            CliProc::STATUS_VOLUME => "volume status",
            CliProc::UUID_GET => "system:: uuid get",
            _ => return false,
        };
        let is_asked = command.starts_with(words)
            && command.len() <= REMOTE_COMMAND_BYTES_MAX
            && !command.contains(char::is_control)
            // What stands before and behind a command in the history.
            && !command.contains(" : ");
        let is_written = is_asked && self.remote_entries.lock().admits(Instant::now());
        if !is_written {
            tracing::info!(peer = %from, command, "a command that is not in the history");
        }
        is_written
    }

    fn friends(&self, arguments: &[u8]) -> CallResult {
        let request = PeerListReq::from_bytes(arguments)?;
        let view = self.commands.engine.store().view();
        let friends = peers::friends(&view, request.flags == 2).encode();
        Ok(PeerListRsp { op_ret: 0, op_errno: 0, friends }.to_bytes())
    }

    /// Members are records here, not state machines: they make no transitions, and the log of
    /// every one of them is empty.
    fn transitions(&self, arguments: &[u8]) -> CallResult {
        let name = FsmLogReq::from_bytes(arguments)?.name;
        let view = self.commands.engine.store().view();
        if !name.is_empty() && !view.others().any(|peer| peer.hostnames.contains(&name)) {
            let op_errstr = format!("{name} is not a peer");
            return Ok(FsmLogRsp { op_ret: -1, op_errstr, ..FsmLogRsp::default() }.to_bytes());
        }
        let mut log = Dict::new();
        log.set_int("count", 0u32);
        Ok(FsmLogRsp { fsm_log: log.encode(), ..FsmLogRsp::default() }.to_bytes())
    }

    /// Ordinary users ask as well: the broker knows what they may.
    async fn mount(&self, caller: u32, arguments: &[u8]) -> CallResult {
        let request = MountReq::from_bytes(arguments)?;
        let dict = Dict::decode_or_empty(&request.dict).unwrap_or_default();
        let words = (0..dict.len()).map_while(|at| dict.str(&at.to_string()).map(str::to_owned));
        let words: Vec<String> = words.collect();
        let view = self.commands.engine.store().view();
        let is_served = |name: &str| view.volume(name).is_some_and(|volume| volume.is_started());
        let response = match self.mounts.mount(caller, &request.label, &words, is_served).await {
            Ok(path) => MountRsp { op_ret: 0, op_errno: 0, path },
            Err((op_ret, op_errno)) => MountRsp { op_ret, op_errno, path: String::new() },
        };
        Ok(response.to_bytes())
    }

    async fn unmount(&self, caller: u32, arguments: &[u8]) -> CallResult {
        let request = UmountReq::from_bytes(arguments)?;
        let done = self.mounts.unmount(caller, &request.path, request.lazy != 0).await;
        let (op_ret, op_errno) = done.err().unwrap_or_default();
        Ok(UmountRsp { op_ret, op_errno }.to_bytes())
    }

    fn working_directory(&self) -> Vec<u8> {
        let wd = self.commands.engine.node_info().workdir.display().to_string();
        GetwdRsp { op_ret: 0, op_errno: 0, wd }.to_bytes()
    }
}

fn answer(result: Result<&CommandDone, &Refusal>, dict: &Dict) -> CliRsp {
    let dict = dict.encode();
    match result {
        Ok(CommandDone { errno, text }) => {
            CliRsp { op_ret: 0, op_errno: *errno, op_errstr: text.clone(), dict }
        }
        Err(no) => CliRsp { op_ret: no.ret, op_errno: no.errno, op_errstr: cut(&no.text), dict },
    }
}

/// Stock's CLI ends with a segmentation fault on a refusal of some hundred kilobytes.
fn cut(refusal: &str) -> String {
    const CHARS_MAX: usize = 32 << 10;
    refusal.chars().take(CHARS_MAX).collect()
}

/// Volumes are mounted for users of this machine; stock's daemon mounts for anybody on the network.
fn local_user(from: &Connection) -> Result<u32, Reject> {
    from.user().ok_or(Reject::ProcedureUnavailable)
}

/// The CLI shows the text of hardly any success. So a change that a held node does not follow is told as a failure, as stock tells one that
/// a peer has failed at. Callers that give several commands go on instead.
fn as_shown(done: CommandDone) -> Result<CommandDone, Refusal> {
    match done.text.ends_with(MADE_ELSEWHERE) {
        true => Err(Refusal::staged(done.text)),
        false => Ok(done),
    }
}

/// With messages of their own, and so without a row in the table of commands.
const OWN_MESSAGES: [CliProc; 5] =
    [CliProc::LIST_FRIENDS, CliProc::GETWD, CliProc::FSM_LOG, CliProc::MOUNT, CliProc::UMOUNT];

#[async_trait]
impl Program for CliProgram {
    fn id(&self) -> ProgramId {
        ProgramId::CLI
    }

    fn name(&self) -> &str {
        "GlusterD svc cli"
    }

    fn serves(&self, procedure: u32) -> bool {
        let has_row = ROWS.iter().any(|row| row.procedure == procedure);
        has_row || OWN_MESSAGES.contains(&CliProc(procedure))
    }

    async fn call(&self, from: &Connection, procedure: u32, arguments: Bytes) -> CallResult {
        match CliProc(procedure) {
            CliProc::LIST_FRIENDS => self.friends(&arguments),
            CliProc::GETWD => Ok(self.working_directory()),
            CliProc::FSM_LOG => self.transitions(&arguments),
            CliProc::MOUNT => self.mount(local_user(from)?, &arguments).await,
            CliProc::UMOUNT => self.unmount(local_user(from)?, &arguments).await,
            _ => self.command(from, procedure, &arguments).await,
        }
    }
}
