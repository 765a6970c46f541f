//! The operators' program: what `glusterd health` and its like ask the running daemon.

use super::commands::Commands;
use super::dispatch::{CallResult, Program, Reject};
use super::join::text_response;
use super::registry::Connection;
use super::replace_node::ReplaceFlags;
use crate::health::HealthView;
use crate::membership::Trouble;
use crate::model::Refusal;
use crate::rpc::join::TextRsp;
use crate::rpc::operate::{
    DeleteBrickReq, HistoryReq, OperatorProc, RenameNodeReq, ReplaceNodeReq, UndoReq,
};
use crate::rpc::{ProgramId, Xdr};
use crate::store::history::ChangeAuthor;
use async_trait::async_trait;
use bytes::Bytes;
use serde::Serialize;
use std::sync::Arc;

/// Served on the unix socket alone, which only root can open.
#[derive(derive_more::Debug)]
#[debug("Operators")]
pub struct Operators {
    pub commands: Arc<Commands>,
    pub health: Arc<HealthView>,
    /// Why the coordination service cannot be used.
    pub trouble: Trouble,
}

#[async_trait]
impl Program for Operators {
    fn id(&self) -> ProgramId {
        ProgramId::OPERATORS
    }

    fn name(&self) -> &str {
        "Operators"
    }

    fn serves(&self, procedure: u32) -> bool {
        OperatorProc::ALL.contains(&OperatorProc(procedure))
    }

    async fn call(&self, _: &Connection, procedure: u32, arguments: Bytes) -> CallResult {
        let answer = match OperatorProc(procedure) {
            OperatorProc::NULL => TextRsp::default(),
            OperatorProc::HEALTH => told(Ok(self.health.now((self.trouble)()))),
            OperatorProc::HISTORY => {
                let HistoryReq { volume } = HistoryReq::from_bytes(&arguments)?;
                let volume = (!volume.is_empty()).then_some(volume.as_str());
                told(self.commands.history(volume).await)
            }
            OperatorProc::UNDO => {
                let UndoReq { revision, yes } = UndoReq::from_bytes(&arguments)?;
                told(self.commands.undo(&by_root(), revision, yes == 1).await)
            }
            OperatorProc::RENAME_NODE => {
                let RenameNodeReq { old, new, yes } = RenameNodeReq::from_bytes(&arguments)?;
                told(self.commands.rename_node(&by_root(), &old, &new, yes == 1).await)
            }
            OperatorProc::REPLACE_NODE => {
                let ReplaceNodeReq { old, new, yes, force } =
                    ReplaceNodeReq::from_bytes(&arguments)?;
                let flags = ReplaceFlags { yes: yes == 1, force: force == 1 };
                told(self.commands.replace_node(&by_root(), &old, &new, flags).await)
            }
            OperatorProc::DELETE_BRICK => {
                let DeleteBrickReq { brick, yes } = DeleteBrickReq::from_bytes(&arguments)?;
                told(self.commands.delete_brick(&by_root(), &brick, yes == 1).await)
            }
            _ => return Err(Reject::ProcedureUnavailable),
        };
        Ok(answer.to_bytes())
    }
}

fn by_root() -> ChangeAuthor {
    ChangeAuthor { name: "root".to_owned(), ..ChangeAuthor::default() }
}

fn told<T: Serialize>(answer: Result<T, Refusal>) -> TextRsp {
    let text = |answer| serde_json::to_string(&answer).expect("texts and numbers");
    text_response(answer.map(text).map_err(|no| no.text))
}
