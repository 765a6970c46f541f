//! The join program: another node looks at this one, and hands it an invitation; members look at its processes; the
//! machine's own administrator asks after the coordination service.
//!
//! Whoever reaches the port may invite a node that is alone and empty, as with a probe of stock's.

use super::dispatch::{CallResult, Program, Reject};
use super::registry::Connection;
use crate::membership::{JoinResponder, ServiceAdmin};
use crate::ops::LocalNode;
use crate::rpc::join::{
    AskReq, BeginReq, DumpPoolReq, FAILED, JoinProc, JoinReq, JoinRsp, LookReq, RenewAuthorityReq,
    TextRsp,
};
use crate::rpc::{ProgramId, Xdr};
use async_trait::async_trait;
use bytes::Bytes;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

#[derive(Debug)]
pub struct Join {
    pub join_responder: JoinResponder,
    pub admin: ServiceAdmin,
    pub local: Arc<LocalNode>,
}

impl Join {
    /// What a member asks that the coordination service did not carry.
    async fn answer(
        &self,
        asked: &AskReq,
        from: Option<SocketAddr>,
    ) -> Result<String, &'static str> {
        if asked.addressee != self.local.store.view().me.to_string() {
            return Err("another node has its address");
        }
        self.join_responder.check_member(&asked.node, from).await?;
        let patience = Duration::from_millis(asked.left_ms.into());
        self.local.respond_to_peer(&asked.request, patience).await
    }
}

#[async_trait]
impl Program for Join {
    fn id(&self) -> ProgramId {
        ProgramId::JOIN
    }

    fn name(&self) -> &str {
        "Built-in store join"
    }

    fn serves(&self, procedure: u32) -> bool {
        let procedure = JoinProc(procedure);
        JoinProc::OF_NODES.contains(&procedure) || JoinProc::OF_ADMINISTRATORS.contains(&procedure)
    }

    async fn call(&self, connection: &Connection, procedure: u32, arguments: Bytes) -> CallResult {
        let (desk, from) = (&self.join_responder, connection.peer().address());
        let node = || LookReq::from_bytes(&arguments);
        let invitation = || JoinReq::from_bytes(&arguments);
        Ok(match JoinProc(procedure) {
            JoinProc::LOOK => desk.look(&node()?).await.to_bytes(),
            JoinProc::JOIN => done(desk.join(&invitation()?, from).await),
            JoinProc::REQUEST => desk.request().to_bytes(),
            JoinProc::RENEW_AUTHORITY => {
                // The command of an earlier build sends nothing.
                let force =
                    !arguments.is_empty() && RenewAuthorityReq::from_bytes(&arguments)?.force == 1;
                done(self.admin.renew_authority(force).await)
            }
            JoinProc::STATUS => self.admin.status().await.to_bytes(),
            JoinProc::DUMP => {
                self.admin.dump(&DumpPoolReq::from_bytes(&arguments)?).await.to_bytes()
            }
            JoinProc::REQUEST_INVITATION => desk.request_invitation(&node()?).await.to_bytes(),
            JoinProc::VOTE => done(desk.vote(&node()?, from).await),
            JoinProc::GIVE_BACK_VOTE => done(desk.take_vote_back(&node()?, from).await),
            JoinProc::VOLUMES => desk.volumes(&node()?, from).await.to_bytes(),
            JoinProc::AUTHORITIES => text_response(Ok(desk.authorities(&node()?))).to_bytes(),
            JoinProc::REJOIN => done(desk.rejoin(&invitation()?, from).await),
            JoinProc::ASK => {
                let answer = self.answer(&AskReq::from_bytes(&arguments)?, from).await;
                text_response(answer.map_err(str::to_owned)).to_bytes()
            }
            JoinProc::BEGIN => told(desk.begin(&BeginReq::from_bytes(&arguments)?).await),
            _ => return Err(Reject::ProcedureUnavailable),
        })
    }
}

/// A text for programs, or why there is none.
pub(super) fn text_response(result: Result<String, String>) -> TextRsp {
    match result {
        Ok(text) => TextRsp { text, ..TextRsp::default() },
        Err(op_errstr) => TextRsp { op_ret: FAILED, op_errstr, ..TextRsp::default() },
    }
}

fn done(result: Result<(), String>) -> Vec<u8> {
    told(result.map(|()| String::new()))
}

/// With a text for people in either case.
fn told(result: Result<String, String>) -> Vec<u8> {
    let op_ret = if result.is_ok() { 0 } else { FAILED };
    JoinRsp { op_ret, op_errstr: result.unwrap_or_else(|text| text) }.to_bytes()
}
