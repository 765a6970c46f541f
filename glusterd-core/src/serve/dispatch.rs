//! Which program answers a call, and what is said when none does.
//!
//! A listener has a [`Table`]; GF-DUMP is in every one and answers from the table itself.
//!
//! Facts: rpc/rpc-lib/src/rpcsvc.c:266-360 and :2361-2490 (v10.3).

use super::origin::Origin;
use super::registry::{Connection, ConnectionPeer};
use crate::rpc::header::{Call, Outcome};
use crate::rpc::{ProgramId, XdrError};
use async_trait::async_trait;
use bytes::Bytes;
use std::sync::Arc;
use tokio::sync::Semaphore;
use tracing::warn;

/// Calls that one program serves at a time, over all connections of a listener. Each program has
/// its own, so that slow ones do not keep volfiles and ports from being served.
const CALLS_PER_PROGRAM: usize = 256;

/// Commands from the network that run at a time: each asks every node of the pool.
const FOREIGN_COMMANDS: usize = 2;

/// The results of a call, encoded.
pub type CallResult = Result<Vec<u8>, Reject>;

/// Why a call has no results.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reject {
    GarbageArguments,
    ProcedureUnavailable,
    SystemError,
}

impl From<XdrError> for Reject {
    fn from(_: XdrError) -> Reject {
        Reject::GarbageArguments
    }
}

impl From<Reject> for Outcome {
    fn from(reject: Reject) -> Outcome {
        match reject {
            Reject::GarbageArguments => Outcome::GarbageArguments,
            Reject::ProcedureUnavailable => Outcome::ProcedureUnavailable,
            Reject::SystemError => Outcome::SystemError,
        }
    }
}

/// A program: answers calls, each in a task of its own.
#[async_trait]
pub trait Program: Send + Sync + 'static {
    fn id(&self) -> ProgramId;

    /// What GF-DUMP calls it.
    fn name(&self) -> &str;

    fn serves(&self, procedure: u32) -> bool;

    /// The results of one call. Only called with procedures that it serves.
    ///
    /// Not cancelled when the caller goes away: an operation begun is finished.
    async fn call(&self, from: &Connection, procedure: u32, arguments: Bytes) -> CallResult;

    /// A connection has ended, whether or not it ever called this program.
    fn disconnected(&self, _from: &Connection) {}
}

/// A program with fewer procedures and another name, as stock has them per listener.
pub struct Narrowed {
    pub program: Arc<dyn Program>,
    pub name: &'static str,
    pub procedures: Vec<u32>,
}

#[async_trait]
impl Program for Narrowed {
    fn id(&self) -> ProgramId {
        self.program.id()
    }

    fn name(&self) -> &str {
        self.name
    }

    fn serves(&self, procedure: u32) -> bool {
        self.procedures.contains(&procedure) && self.program.serves(procedure)
    }

    async fn call(&self, from: &Connection, procedure: u32, arguments: Bytes) -> CallResult {
        self.program.call(from, procedure, arguments).await
    }

    fn disconnected(&self, from: &Connection) {
        self.program.disconnected(from);
    }
}

/// The programs of a listener, in the order in which GF-DUMP lists them.
pub struct Table {
    rows: Vec<ServedProgram>,
    /// Whether a stranger has to call from a port that only root can use.
    wants_root: bool,
}

/// The last port that counts as root's; stock takes one more than the kernel reserves.
const ROOT_PORT_MAX: u16 = 1024;
/// `AUTH_REJECTEDCRED` of RFC 5531.
const REJECTED: u32 = 2;

pub(super) struct ServedProgram {
    pub(super) program: Arc<dyn Program>,
    gate: Arc<Semaphore>,
    /// So that no crowd keeps this machine's processes and members waiting.
    foreign_gate: Arc<Semaphore>,
}

impl ServedProgram {
    fn new(program: Arc<dyn Program>) -> ServedProgram {
        let foreign = match program.id() {
            ProgramId::CLI => FOREIGN_COMMANDS,
            _ => CALLS_PER_PROGRAM,
        };
        let gate = |calls| Arc::new(Semaphore::new(calls));
        ServedProgram { program, gate: gate(CALLS_PER_PROGRAM), foreign_gate: gate(foreign) }
    }

    pub(super) fn gate(&self, origin: Origin) -> &Arc<Semaphore> {
        match origin == Origin::Foreign || self.is_remote_command(origin) {
            true => &self.foreign_gate,
            false => &self.gate,
        }
    }

    /// A command that anybody may have given: a member's address is also that of its users. One of a source runs at a
    /// time, and keeps its turn for as long again as it took, so that such commands never take all the time of the nodes
    /// that they ask.
    pub(super) fn is_remote_command(&self, origin: Origin) -> bool {
        origin != Origin::Own && self.program.id() == ProgramId::CLI
    }
}

/// Who answers a call.
pub(super) enum CallTarget<'a> {
    Dump,
    Program(&'a ServedProgram),
}

impl Table {
    pub fn new(programs: Vec<Arc<dyn Program>>) -> Table {
        Table { rows: programs.into_iter().map(ServedProgram::new).collect(), wants_root: false }
    }

    /// `rpc-auth-allow-insecure off`. Root's processes on this machine and members of the pool are
    /// known otherwise, and call from any port: stock's own self-heal daemon could not start.
    pub fn for_root(self) -> Table {
        Table { wants_root: true, ..self }
    }

    fn admits(&self, from: &Connection) -> bool {
        let port = match from.peer() {
            ConnectionPeer::Tcp(address) => address.port(),
            ConnectionPeer::Unix => return true,
        };
        !self.wants_root || from.origin() != Origin::Foreign || port <= ROOT_PORT_MAX
    }

    pub fn programs(&self) -> impl Iterator<Item = &Arc<dyn Program>> {
        self.rows.iter().map(|row| &row.program)
    }

    /// Who answers `call`, or how it is refused.
    pub(super) fn target(&self, from: &Connection, call: &Call) -> Result<CallTarget<'_>, Outcome> {
        let target = self.find(call)?;
        match self.admits(from) {
            true => Ok(target),
            false => {
                warn!(peer = %from.peer(), "a call from a port that is not root's is refused");
                Err(Outcome::AuthError(REJECTED))
            }
        }
    }

    /// Stock names no versions in a mismatch.
    fn find(&self, call: &Call) -> Result<CallTarget<'_>, Outcome> {
        if call.program == ProgramId::DUMP {
            return Ok(CallTarget::Dump);
        }
        if let Some(row) = self.rows.iter().find(|row| row.program.id() == call.program) {
            return match row.program.serves(call.procedure) {
                true => Ok(CallTarget::Program(row)),
                false => Err(Outcome::ProcedureUnavailable),
            };
        }
        let number = call.program.number;
        let known = self.programs().any(|program| program.id().number == number);
        if known || number == ProgramId::DUMP.number {
            return Err(Outcome::ProgramMismatch { low: 0, high: 0 });
        }
        Err(Outcome::ProgramUnavailable)
    }
}
