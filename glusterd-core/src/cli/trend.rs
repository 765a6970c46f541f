//! How full a volume's bricks were over the last hours: for the page and the API.

use super::common::{CommandArgs, holders, volume};
use super::table::{CommandRow, row};
use crate::health::BrickTrend;
use crate::model::Refusal;
use crate::ops::{Commit, GetTrend, Operation, PlanContext};
use crate::rpc::Dict;
use async_trait::async_trait;

pub static VOLUME_TREND: CommandRow = row!(0, "VOLUME_TREND", GetTrend);
/// Of the reply, in JSON.
pub const TREND: &str = "trend";

impl GetTrend {
    fn parse(dict: &Dict) -> Result<GetTrend, Refusal> {
        Ok(GetTrend { volume: CommandArgs(dict).volname()? })
    }
}

#[async_trait]
impl Operation for GetTrend {
    async fn run(&self, cx: &PlanContext<'_>, reply: &mut Dict) -> Result<Option<Commit>, Refusal> {
        let volume = volume(cx.view, &self.volume)?;
        let answers = cx.ask_all(holders(cx.view, volume), self.clone()).await;
        // A node that does not answer, or is of a former build, shows nothing.
        let found: Vec<BrickTrend> =
            answers.into_iter().filter_map(|(_, answer)| answer.ok()).flatten().collect();
        reply.set_str(TREND, serde_json::to_string(&found).expect("texts and numbers"));
        Ok(None)
    }
}
