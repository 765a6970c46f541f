//! Commands of `glusterd coordinator` that the running daemon carries out: asked through its socket.

use crate::boot::Settings;
use crate::membership::ServiceStatus;
use crate::rpc::header::Outcome;
use crate::rpc::join::{BeginReq, DumpPoolReq, JoinProc, JoinRsp, RenewAuthorityReq, TextRsp};
use crate::rpc::operate::OperatorProc;
use crate::rpc::{CallError, Client, Endpoint, ProgramId, Xdr};
use anyhow::{Context, bail, ensure};
use std::io::ErrorKind;
use std::time::Duration;
use uuid::Uuid;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// A change that every master has to write.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(60);

/// When the command needs a daemon.
pub const NOT_HERE: &str = "this glusterd does not run here (the one of GlusterFS may)";

/// The daemon of this machine.
pub struct RunningDaemon(Client);

impl RunningDaemon {
    /// `None`: none runs, or GlusterFS's own.
    ///
    /// # Errors
    /// It cannot be asked, for want of permission for example, or does not answer.
    pub async fn find(settings: &Settings) -> anyhow::Result<Option<RunningDaemon>> {
        let socket = Endpoint::Unix(settings.sockfile.clone());
        match Client::connect(&socket, CONNECT_TIMEOUT).await {
            Ok(client) => {
                let asked =
                    client.call(ProgramId::JOIN, JoinProc::NULL.0, b"", ANSWER_TIMEOUT).await;
                ensure!(
                    !matches!(asked, Err(CallError::TimedOut(_))),
                    "glusterd runs here and has not answered for a minute. It may be stopped by a signal, or wait for a disk: \
                     'ps -C glusterd -o stat,wchan' shows T or D then"
                );
                let is_stock =
                    matches!(asked, Err(CallError::Refused(Outcome::ProgramUnavailable)));
                Ok((!is_stock).then_some(RunningDaemon(client)))
            }
            Err(CallError::Connect(error))
                if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::ConnectionRefused) =>
            {
                Ok(None)
            }
            Err(error) => Err(error).context(settings.sockfile.display().to_string()),
        }
    }

    /// # Errors
    /// It does not answer.
    pub async fn status(&self) -> anyhow::Result<ServiceStatus> {
        from_json(&self.text(JoinProc::STATUS, b"").await?)
    }

    /// The records of a pool as the text of a backup; of the daemon's own pool if none is named.
    ///
    /// # Errors
    /// The service cannot be read, or has no such pool.
    pub async fn dump(&self, pool: Option<Uuid>) -> anyhow::Result<String> {
        let pool = pool.map(|pool| pool.to_string()).unwrap_or_default();
        self.text(JoinProc::DUMP, &DumpPoolReq { pool }.to_bytes()).await
    }

    /// What operators ask, as JSON.
    ///
    /// # Errors
    /// What it has against it.
    pub async fn operate(&self, asked: OperatorProc, arguments: &[u8]) -> anyhow::Result<String> {
        read(&self.call(ProgramId::OPERATORS, asked.0, arguments).await?)
    }

    async fn text(&self, procedure: JoinProc, arguments: &[u8]) -> anyhow::Result<String> {
        read(&self.call(ProgramId::JOIN, procedure.0, arguments).await?)
    }

    async fn call(
        &self,
        program: ProgramId,
        procedure: u32,
        arguments: &[u8],
    ) -> anyhow::Result<bytes::Bytes> {
        match self.0.call(program, procedure, arguments, ANSWER_TIMEOUT).await {
            Err(CallError::Refused(_)) => {
                bail!("the glusterd that runs is of an earlier version: restart it")
            }
            answer => Ok(answer?),
        }
    }
}

/// What the daemon has answered.
///
/// # Errors
/// It is something else.
pub fn from_json<T: serde::de::DeserializeOwned>(text: &str) -> anyhow::Result<T> {
    serde_json::from_str(text).context("the answer of glusterd")
}

fn read(answer: &[u8]) -> anyhow::Result<String> {
    let answer = TextRsp::from_bytes(answer)?;
    ensure!(answer.op_ret == 0, "{}", answer.op_errstr);
    Ok(answer.text)
}

/// Draws a new authority for the certificates of the built-in store's members.
///
/// # Errors
/// What to tell the user. It says so if the outcome is unknown; keys of former members may have been removed in any case.
pub async fn renew_authority(settings: &Settings, force: bool) -> anyhow::Result<String> {
    ask(settings, JoinProc::RENEW_AUTHORITY, &RenewAuthorityReq { force: force.into() }.to_bytes())
        .await?;
    Ok("The pool has a new authority. Members get their certificates from it within a minute; \
        those that are away, when they return.\n"
        .to_owned())
}

/// Begins the pool of a node that waits for others, or says what that would do.
///
/// # Errors
/// What to tell the user; the node still waits.
pub async fn begin(settings: &Settings, asked: BeginReq) -> anyhow::Result<String> {
    Ok(ask(settings, JoinProc::BEGIN, &asked.to_bytes()).await? + "\n")
}

async fn ask(settings: &Settings, procedure: JoinProc, body: &[u8]) -> anyhow::Result<String> {
    let daemon = RunningDaemon::find(settings).await?.context(NOT_HERE)?;
    let answer = JoinRsp::from_bytes(&daemon.call(ProgramId::JOIN, procedure.0, body).await?)?;
    ensure!(answer.op_ret == 0, "{}", answer.op_errstr);
    Ok(answer.op_errstr)
}
