//! What the `gluster` program does by itself, without the daemon: the daemon does it for callers of the API.

use super::common::{CommandArgs, STAGING, all_done, done_here, started};
use super::table::{CommandRow, row};
use crate::model::Refusal;
use crate::ops::{
    Access, Commit, GetQuotaUsage, Operation, PlanContext, RunHealTool, RunProgram, SharedFile,
};
use crate::rpc::Dict;
use async_trait::async_trait;

pub static QUOTA_USAGE: CommandRow = row!(0, "QUOTA_USAGE", GetQuotaUsage);
pub static HEAL_TOOL: CommandRow = row!(0, "HEAL_TOOL", RunHealTool);
pub static REPLICATION_KEYS: CommandRow =
    CommandRow { procedure: 0, name: "REPLICATION_KEYS", parse: |_| Ok(Box::new(CollectKeys)) };
/// The key under which these commands reply.
pub const OUTPUT: &str = "output";

/// Below the working directory; `create push-pem` sends this file to the other site.
const PUBLIC_KEYS_FILE: &str = "geo-replication/common_secret.pem.pub";

impl GetQuotaUsage {
    fn parse(dict: &Dict) -> Result<GetQuotaUsage, Refusal> {
        Ok(GetQuotaUsage { volume: CommandArgs(dict).volname()? })
    }
}

/// `volume quota list` and `list-objects`; replies with a list of `QuotaUsage` in JSON.
#[async_trait]
impl Operation for GetQuotaUsage {
    async fn run(&self, cx: &PlanContext<'_>, reply: &mut Dict) -> Result<Option<Commit>, Refusal> {
        if !started(cx.view, &self.volume, "is not started")?.options.is_on("features.quota") {
            return Err(Refusal::staged("Quota is disabled, please enable quota"));
        }
        let found = done_here(cx, self.clone()).await?;
        reply.set_str(OUTPUT, serde_json::to_string(&found).expect("texts and numbers"));
        Ok(None)
    }
}

impl RunHealTool {
    /// The arguments are `argument0`, `argument1` and so on.
    fn parse(dict: &Dict) -> Result<RunHealTool, Refusal> {
        let arguments = (0..).map_while(|index| dict.str(&format!("argument{index}")));
        let arguments = arguments.map(str::to_owned).collect();
        Ok(RunHealTool { volume: CommandArgs(dict).volname()?, arguments })
    }
}

/// `volume heal info` and `split-brain`; replies with the text that they print.
#[async_trait]
impl Operation for RunHealTool {
    async fn run(&self, cx: &PlanContext<'_>, reply: &mut Dict) -> Result<Option<Commit>, Refusal> {
        started(cx.view, &self.volume, "is not started")?;
        reply.set_str(OUTPUT, done_here(cx, self.clone()).await?);
        Ok(None)
    }
}

/// `system:: execute gsec_create`; replies with the public keys, one on each line.
struct CollectKeys;

#[async_trait]
impl Operation for CollectKeys {
    fn access(&self) -> Access {
        Access::Exclusive(PUBLIC_KEYS_FILE.to_owned())
    }

    async fn run(&self, cx: &PlanContext<'_>, reply: &mut Dict) -> Result<Option<Commit>, Refusal> {
        let create = RunProgram { program: "gsec_create".to_owned(), arguments: Vec::new() };
        let printed = all_done(cx.view, cx.ask_all(cx.alive(), create).await, STAGING)?;
        let lines = printed.iter().flat_map(|text| text.lines());
        let keys: String = lines.flat_map(|line| [line, "\n"]).collect();
        reply.set_str(OUTPUT, &keys);
        let file =
            SharedFile { path: PUBLIC_KEYS_FILE.to_owned(), mode: 0o600, bytes: keys.into_bytes() };
        // Any node may be asked to create the session.
        all_done(cx.view, cx.ask_all(cx.alive(), file).await, STAGING)?;
        Ok(None)
    }
}
