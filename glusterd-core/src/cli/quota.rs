//! `volume quota` and `volume inode-quota`: limits of directories.
//!
//! A limit is set in two places: as an attribute on the bricks, through a mount of the node that was
//! asked, and in the volume's list, which `list` walks. The attribute comes first: repeating a
//! command that was cut off in between completes it. Listing itself is the CLI's work.
//!
//! Facts: glusterd-quota.c:490-1380, 1597-1760, 2027-2190; glusterd-utils.c:12700-12830 (v10.3).

use super::common::{
    self, CommandArgs, PoolStatus, STAGING, all_done, blamed_for_effect, done_here, some_holders,
};
use super::flush::flush_on;
use crate::model::{Brick, LimitKind, QUOTA_LIMITS_MAX, QuotaLimit, ROOT_GFID, Refusal, Volume};
use crate::ops::{Access, ChangeQuota, Commit, Operation, PlanContext, QuotaStep};
use crate::options::{self, OptionMap, number, takes_writes};
use crate::rpc::Dict;
use async_trait::async_trait;
use uuid::Uuid;

/// `gf_quota_type` (cli1-xdr.x).
pub mod form {
    pub const ENABLE: u32 = 1;
    pub const DISABLE: u32 = 2;
    pub const LIMIT_USAGE: u32 = 3;
    pub const REMOVE: u32 = 4;
    pub const LIST: u32 = 5;
    pub const LIMIT_OBJECTS: u32 = 12;
    pub const LIST_OBJECTS: u32 = 13;
    pub const REMOVE_OBJECTS: u32 = 14;
    pub const ENABLE_OBJECTS: u32 = 15;
}

/// Names in texts, by number.
const NAMES: [&str; 17] = [
    "none",
    "enable",
    "disable",
    "limit-usage",
    "remove",
    "list",
    "version",
    "alert-time",
    "soft-timeout",
    "hard-timeout",
    "default-soft-limit",
    "version-objects",
    "limit-objects",
    "list-objects",
    "remove-objects",
    "enable-objects",
    "upgrade",
];

/// Forms that store one value under `features.` and their name.
const TUNABLES: std::ops::RangeInclusive<u32> = 7..=10;
/// Forms from here on need inode quota.
const OBJECTS_FROM: u32 = 12;
/// Stock knows quota's present shape since then (3.7.12).
const OP_VERSION_MIN: u32 = 30_712;
const LIMIT_UNKNOWN: &str = "Bricks may still take the change, which the list of limits then lacks. Repeat the command when the volume answers";

/// QUOTA.
pub struct QuotaCommand {
    volume: String,
    form: u32,
    request: Dict,
}

impl QuotaCommand {
    pub fn parse(dict: &Dict) -> Result<QuotaCommand, Refusal> {
        Ok(QuotaCommand {
            volume: CommandArgs(dict).volname()?,
            form: CommandArgs(dict).number("type", "Unable to get type of command")?,
            request: dict.clone(),
        })
    }

    fn is_list(&self) -> bool {
        matches!(self.form, form::LIST | form::LIST_OBJECTS)
    }

    fn is_removal(&self) -> bool {
        matches!(self.form, form::REMOVE | form::REMOVE_OBJECTS)
    }

    fn is_limit(&self) -> bool {
        self.is_removal() || matches!(self.form, form::LIMIT_USAGE | form::LIMIT_OBJECTS)
    }

    fn check(&self, cx: &PlanContext<'_>, volume: &Volume) -> Result<(), Refusal> {
        let no = |text: &str| Err(Refusal::staged(text));
        let now = cx.view.op_version();
        if now < OP_VERSION_MIN {
            let name = NAMES.get(self.form as usize).unwrap_or(&"");
            return Err(Refusal::handler(format!(
                "Volume quota failed. The cluster is operating at version {now}. Quota command \
                 {name} is unavailable in this version."
            )));
        }
        if !volume.is_started() {
            return no("Volume is stopped, start volume before executing quota command.");
        }
        let on = |key| volume.options.is_on(key);
        let (quota, objects) = (on("features.quota"), on("features.inode-quota"));
        match self.form {
            form::ENABLE if quota => no("Quota is already enabled"),
            // The graph of the quota daemon of all volumes has that name for its top.
            form::ENABLE if volume.name.as_str() == "quotad" => {
                no("Quota cannot be enabled on a volume that is called quotad")
            }
            form::ENABLE => Ok(()),
            _ if !quota => no("Quota is disabled, please enable quota"),
            form::ENABLE_OBJECTS if objects => no("Inode Quota is already enabled"),
            form::ENABLE_OBJECTS => Ok(()),
            OBJECTS_FROM.. if !objects => no("Inode Quota is disabled, please enable inode quota"),
            _ => Ok(()),
        }
    }

    fn text(&self, key: &str) -> Result<&str, Refusal> {
        let missing = || match self.request.lossy_str(key) {
            Some(shown) => Refusal::staged(format!(
                "{shown} is not UTF-8. Rename the folder for this command: its limit stays with it under any name"
            )),
            None => Refusal::staged("Quota command failed"),
        };
        self.request.str(key).ok_or_else(missing)
    }

    fn step(&self, ask: QuotaStep) -> ChangeQuota {
        ChangeQuota { volume: self.volume.clone(), ask }
    }

    /// Enable and disable: the options, and a visit of every file.
    fn switch(&self, cx: &PlanContext<'_>, volume: &Volume) -> Commit {
        let mut after = volume.clone();
        match self.form {
            form::ENABLE => options::enable_quota(&mut after),
            form::ENABLE_OBJECTS => options::enable_inode_quota(&mut after),
            _ => options::disable_quota(&mut after),
        }
        let enabled = self.form != form::DISABLE;
        let mut first = Vec::new();
        for node in common::holders(cx.view, volume) {
            first.push((node, self.step(QuotaStep::Crawl { enabled }).into()));
            if !enabled {
                first.push((node, self.step(QuotaStep::EndMounts).into()));
            }
        }
        Commit { first, ..Commit::next_version(after) }
    }

    fn tune(&self, map: &OptionMap, volume: &Volume) -> Result<Commit, Refusal> {
        let (name, value) = (NAMES[self.form as usize], self.text("value")?);
        if let Some(kind) = map.declaration("features/quota", name) {
            options::check_value(kind, name, value, &|_| false).map_err(Refusal::staged)?;
        }
        let mut after = volume.clone();
        after.options.set(format!("features.{name}"), value);
        Ok(Commit::next_version(after))
    }

    fn objects(&self) -> bool {
        self.form >= OBJECTS_FROM
    }

    fn limit(&self, gfid: Uuid) -> QuotaLimit {
        let kind = if self.objects() { LimitKind::Objects } else { LimitKind::Usage };
        QuotaLimit { gfid, kind }
    }

    /// Three steps: whose directory, the attribute, the list.
    async fn change_limit(
        &self,
        cx: &PlanContext<'_>,
        volume: &Volume,
        reply: &mut Dict,
    ) -> Result<Option<Commit>, Refusal> {
        let path = self.text("path")?.to_owned();
        let wanted = self.limits(&path)?;
        let nodes = some_holders(cx.view, volume)?;
        let found = cx.ask_all(nodes, self.step(QuotaStep::Gfids { path: path.clone() })).await;
        let found = gfids(&all_done(cx.view, found, STAGING)?);
        let gfid = one_gfid(&found, &path)?;
        let limit = self.limit(gfid);
        let listed = volume.quota.contains(limit);
        if !self.is_removal() && !listed && volume.quota.limits.len() >= QUOTA_LIMITS_MAX {
            return Err(Refusal::staged(format!(
                "Volume {} has {} quota limits already, and none is added to {QUOTA_LIMITS_MAX} or more",
                volume.name,
                volume.quota.limits.len()
            )));
        }
        let objects = self.objects();
        let step = match wanted {
            Some((hard, soft)) => QuotaStep::SetLimit { path: path.clone(), objects, hard, soft },
            None => QuotaStep::RemoveLimit { path: path.clone(), objects, listed },
        };
        let is_root = gfid == ROOT_GFID;
        if is_root && !listed && !self.is_removal() {
            refuse_unreached_set(cx, volume, "Nothing has been changed").await?;
        }
        // A limit that there is can be raised during an outage too.
        let changed = cx.ask_here(self.step(step)).await;
        changed.map_err(|error| {
            blamed_for_effect(cx.view, cx.view.me, &error, STAGING, LIMIT_UNKNOWN)
        })?;
        let reached = volume.bricks.iter().filter(|brick| cx.view.alive.contains(&brick.node));
        flush_on(cx, &Vec::from_iter(reached), &[&format!("/{path}")]).await;
        if is_root {
            refuse_unreached_set(cx, volume, "The other bricks have the change").await?;
        }
        for (at, gfid) in found.iter().enumerate() {
            reply.set_str(format!("gfid{at}"), gfid.to_string());
        }
        reply.set_int("count", found.len() as u32);
        let mut after = volume.clone();
        match (self.is_removal(), listed) {
            (false, _) => after.quota.add(limit),
            (true, true) => after.quota.remove(limit),
            (true, false) => return Err(Refusal::staged(self.not_listed(volume, gfid, &path))),
        }
        // The volume's own version stays: no daemon reads the list.
        Ok((after != *volume).then(|| Commit::volume(after)))
    }

    fn not_listed(&self, volume: &Volume, gfid: Uuid, path: &str) -> String {
        match volume.quota.limits.is_empty() {
            true => format!(
                "Cannot remove limit on {path}. The quota configuration file for volume {} is \
                 empty.",
                volume.name
            ),
            false => format!("Error. gfid {gfid} for path {path} not found in store"),
        }
    }

    /// Hard and soft limit; `None` for a removal.
    fn limits(&self, path: &str) -> Result<Option<(i64, Option<i64>)>, Refusal> {
        if self.is_removal() {
            return Ok(None);
        }
        let failed = || {
            let volume = &self.volume;
            Refusal::staged(format!("Failed to set hard limit on path {path} for volume {volume}"))
        };
        let text = self.text("hard-limit")?;
        let hard = number::size(text).ok_or_else(failed)?;
        let hard = i64::try_from(hard).map_err(|_| {
            let max = i64::MAX;
            Refusal::staged(format!("Hard-limit value out of range (0 - {max}): {text}"))
        })?;
        let soft =
            self.request.str("soft-limit").map(|text| number::percent(text).ok_or_else(failed));
        Ok(Some((hard, soft.transpose()?.map(|percent| percent as i64))))
    }
}

/// Every id the nodes found, in the order asked.
fn gfids(texts: &[Option<String>]) -> Vec<Uuid> {
    let lines = texts.iter().flatten().flat_map(|text| text.lines());
    lines.filter_map(|line| Uuid::try_parse(line).ok()).collect()
}

fn one_gfid(found: &[Uuid], path: &str) -> Result<Uuid, Refusal> {
    /// The CLI adds a hint to a refusal with this number.
    const NO_SUCH_PATH: i32 = -2;
    let Some(first) = found.first() else {
        let text = format!(
            "Failed to get trusted.gfid attribute on path {path}. Reason : No such file or \
             directory"
        );
        return Err(Refusal::staged(text).with_ret(NO_SUCH_PATH));
    };
    match found.iter().find(|other| *other != first) {
        Some(other) => Err(Refusal::staged(format!(
            "gfid mismatch between {first} and {other} for path {path}"
        ))),
        None => Ok(*first),
    }
}

/// GlusterFS's client reports success for the root's attribute if any set takes it, and never gives it to the others. `state`: a
/// sentence on what the command has done so far.
async fn refuse_unreached_set(
    cx: &PlanContext<'_>,
    volume: &Volume,
    state: &str,
) -> Result<(), Refusal> {
    let mut sets = volume.bricks.chunks(volume.layout.leaf());
    if sets.len() < 2 {
        return Ok(());
    }
    let status =
        PoolStatus::ask(cx, some_holders(cx.view, volume)?, volume.name.as_str(), false).await?;
    let runs = |brick: &Brick| status.is_online(brick) == Some(true);
    match sets
        .find(|set| !takes_writes(volume, set, runs))
        .and_then(|set| set.iter().find(|brick| !runs(brick)))
    {
        None => Ok(()),
        Some(brick) => Err(Refusal::staged(format!(
            "Brick {} or its glusterd is down, and its set would never get this change of the limit on /. {state}. Repeat the \
             command when the brick runs",
            brick.spec()
        ))),
    }
}

#[async_trait]
impl Operation for QuotaCommand {
    fn access(&self) -> Access {
        Access::change_if(!self.is_list(), &self.volume)
    }

    fn can_do_without_lost_node(&self) -> bool {
        true
    }

    async fn run(&self, cx: &PlanContext<'_>, reply: &mut Dict) -> Result<Option<Commit>, Refusal> {
        let volume = common::volume(cx.view, &self.volume)?;
        self.check(cx, volume)?;
        let commit = match self.form {
            form::ENABLE | form::ENABLE_OBJECTS | form::DISABLE => Some(self.switch(cx, volume)),
            _ if self.is_limit() => self.change_limit(cx, volume, reply).await?,
            _ if self.is_list() => {
                done_here(cx, self.step(QuotaStep::MountForList)).await?;
                let soft = volume.options.value("features.default-soft-limit").unwrap_or("80%");
                reply.set_str("default-soft-limit", soft);
                None
            }
            tunable if TUNABLES.contains(&tunable) => Some(self.tune(cx.view.options(), volume)?),
            _ => return Err(Refusal::staged("Quota command failed. Invalid opcode")),
        };
        common::put_id(cx.view, &self.volume, reply);
        Ok(commit)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ops::scripted::ScriptedNodes;
    use crate::ops::{NodeRequest, NodeResponse, ResponseBody};
    use crate::supervise::sample::{self, OTHER};

    #[test]
    fn a_node_that_refuses_is_named_in_stocks_words() {
        let mut volume = sample::volume("v", &["/a", "/b"]);
        volume.bricks[1].node = OTHER;
        volume.options.set("features.quota", "on");
        let mut view = sample::with_other(sample::view(vec![volume]));
        view.alive.insert(OTHER);
        let nodes = ScriptedNodes::new(|node, _| match node == OTHER {
            true => NodeResponse::Refused { text: "no".into(), errno: 0 },
            false => NodeResponse::Done,
        });
        let pairs = [("volname", "v"), ("type", "3"), ("path", "/d"), ("hard-limit", "1")];
        let limit = QuotaCommand::parse(&pairs.into_iter().collect()).unwrap();
        let refused = nodes.run(&limit, &view, &mut Dict::new()).unwrap_err();
        assert_eq!(refused.text, "Staging failed on other. Error: no");
    }

    #[test]
    fn a_limit_without_an_answer_may_have_been_set() {
        let mut volume = sample::volume("v", &["/a"]);
        volume.options.set("features.quota", "on");
        let nodes = ScriptedNodes::new(|_, request| match request {
            NodeRequest::Quota(ChangeQuota { ask: QuotaStep::Gfids { .. }, .. }) => {
                Some(Uuid::from_u128(7).to_string()).into_response()
            }
            _ => NodeResponse::Silent("no answer".into()),
        });
        let pairs = [("volname", "v"), ("type", "3"), ("path", "/d"), ("hard-limit", "1")];
        let limit = QuotaCommand::parse(&pairs.into_iter().collect()).unwrap();
        let refused = nodes.run(&limit, &sample::view(vec![volume]), &mut Dict::new()).unwrap_err();
        assert!(refused.text.contains("may still take the change"), "{refused:?}");
        assert_eq!(refused.errno, crate::model::errno::OUTCOME_UNKNOWN);
    }

    #[test]
    fn ids_must_agree() {
        let (a, b) = (Uuid::from_u128(1), Uuid::from_u128(2));
        assert_eq!(one_gfid(&[a, a], "/d").unwrap(), a);
        let check = |found: &[Uuid], ret: i32, want: &str| {
            let refusal = one_gfid(found, "/d").unwrap_err();
            assert_eq!((refusal.ret, refusal.text.as_str()), (ret, want));
        };
        check(
            &[],
            -2,
            "Failed to get trusted.gfid attribute on path /d. Reason : No such file or directory",
        );
        check(
            &[a, a, b],
            -1,
            "gfid mismatch between 00000000-0000-0000-0000-000000000001 and \
             00000000-0000-0000-0000-000000000002 for path /d",
        );
        assert_eq!(gfids(&[Some(format!("{a}\n{b}\n")), None]), [a, b]);
    }
}
