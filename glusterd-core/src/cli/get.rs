//! `volume get`.
//!
//! Decided in `options`. Facts: glusterd-handler.c:4670-4950 (v10.3): refusals have op_errno 0.

use super::common::{CommandArgs, handler_volume};
use super::set::question;
use crate::model::{OP_VERSION_10, Refusal};
use crate::ops::{Commit, Operation, PlanContext};
use crate::options::{
    MAX_OP_VERSION, Needs, Values, all_of_pool, all_of_volume, one_of_pool, one_of_volume,
};
use crate::rpc::Dict;
use async_trait::async_trait;

/// GET_VOL_OPT.
pub struct GetOption {
    volume: String,
    key: String,
}

impl GetOption {
    pub fn parse(dict: &Dict) -> Result<GetOption, Refusal> {
        let missing = "Failed to get volume name while handling get volume option command";
        let volume = CommandArgs(dict).text("volname", missing)?;
        let missing = format!("Failed to get key while handling get volume option for {volume}");
        Ok(GetOption { key: CommandArgs(dict).text("key", &missing)?, volume })
    }

    async fn values(&self, cx: &PlanContext<'_>) -> Result<Values, Refusal> {
        let (view, map, all) = (cx.view, cx.view.options(), self.key == "all");
        if self.volume.eq_ignore_ascii_case("all") {
            let is_max = || map.resolve(&self.key).is_ok_and(|option| option.key == MAX_OP_VERSION);
            let op_version_max = match all || is_max() {
                true => op_version_max(cx).await,
                false => view.release.op_version_max(),
            };
            return match all {
                true => Ok(all_of_pool(&view.global, op_version_max)),
                false => one_of_pool(map, &view.global, op_version_max, &self.key),
            };
        }
        let volume = handler_volume(view, &self.volume)?;
        match all {
            true => Ok(all_of_volume(map, volume, &view.global)),
            false => one_of_volume(map, volume, &view.global, &self.key),
        }
    }
}

/// The highest operating version that this node and all that respond understand.
async fn op_version_max(cx: &PlanContext<'_>) -> u32 {
    let others = cx.view.alive.iter().copied().filter(|node| *node != cx.view.me);
    let facts = cx.ask_all(others.collect(), question(None, Needs::default())).await;
    let known = facts.into_iter().flat_map(|(_, facts)| facts);
    let of_others = known.map(|facts| facts.op_version_max.max(OP_VERSION_10));
    of_others.fold(cx.view.release.op_version_max(), u32::min)
}

#[async_trait]
impl Operation for GetOption {
    async fn run(&self, cx: &PlanContext<'_>, reply: &mut Dict) -> Result<Option<Commit>, Refusal> {
        let values = self.values(cx).await?;
        if let Some(warning) = &values.warning {
            reply.set_str("warning", warning);
        }
        for (i, (key, value)) in values.pairs.iter().enumerate() {
            reply.set_str(format!("key{}", i + 1), key);
            if let Some(value) = value {
                reply.set_str(format!("value{}", i + 1), value);
            }
        }
        reply.set_int("count", values.pairs.len() as u64);
        Ok(None)
    }
}
