//! `glusterd node replace`: asks the daemon for one step after the other. Before each one it waits until the
//! bricks have everything that the step relies on.

use super::ask::{RunningDaemon, from_json};
use crate::health::{Finding, HEAL_WAITS, PoolHealth};
use crate::host::{Command, Dirs, Host, RealHost};
use crate::options::escape_xml;
use crate::rpc::Xdr;
use crate::rpc::operate::{OperatorProc, ReplaceNodeReq};
use crate::serve::replace_node::{AwaitedBricks, NodeReplacement, ReplaceFlags};
use anyhow::{bail, ensure};
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::sleep;

/// Between two looks at what is left to heal.
const LOOK: Duration = Duration::from_secs(5);
/// A new brick has nothing to heal at first: that nothing is left has to be seen so often in a row.
const LOOKS: u32 = 8;
/// Where nothing has changed for so many looks, files may be left that nobody heals.
const LOOKS_UNCHANGED: u32 = 24;
const NOT_KNOWN: &str = "It is not known whether the bricks are healed";
const WAYS_ON: &str = "and give the command again. Or give the commands that it lists without --yes by hand, each when \
                       'gluster volume heal VOLUME info' lists nothing";
const GLUSTER: &str = "/usr/sbin/gluster";
/// A look at every file that is left to heal.
const SUMMARY_TIMEOUT: Duration = Duration::from_secs(100);
const SUMMARY_BYTES_MAX: u64 = 1 << 20;

/// Prints each step as it is done; returns the last words.
///
/// # Errors
/// A step is refused. Giving the command again goes on from there.
pub async fn replace_node(
    daemon: &RunningDaemon,
    old: &str,
    new: &str,
    flags: ReplaceFlags,
    json: bool,
) -> anyhow::Result<String> {
    let mut text = ask(daemon, old, new, ReplaceFlags::default()).await?;
    let mut now: NodeReplacement = from_json(&text)?;
    if !flags.yes {
        return Ok(if json { text + "\n" } else { planned(old, &now) });
    }
    let mut seen = AwaitedBricks::default();
    loop {
        if now.awaited != seen {
            healed(daemon, &now.awaited, json).await?;
            seen = now.awaited;
        }
        if now.left.is_empty() {
            break;
        }
        text = ask(daemon, old, new, flags).await?;
        now = from_json(&text)?;
        match (&now.done, json) {
            (_, true) => println!("{text}"),
            (Some(done), false) => println!("gluster {done}"),
            (None, false) => {}
        }
    }
    match now.obstacle {
        Some(obstacle) => bail!("{new} has the bricks of {old}. {obstacle}"),
        None if json => Ok(String::new()),
        None => Ok(format!("{new} is in the place of {old}\n")),
    }
}

async fn ask(
    daemon: &RunningDaemon,
    old: &str,
    new: &str,
    ReplaceFlags { yes, force }: ReplaceFlags,
) -> anyhow::Result<String> {
    let asked = ReplaceNodeReq {
        old: old.to_owned(),
        new: new.to_owned(),
        yes: yes.into(),
        force: force.into(),
    };
    daemon.operate(OperatorProc::REPLACE_NODE, &asked.to_bytes()).await
}

fn planned(old: &str, plan: &NodeReplacement) -> String {
    let list: String = plan.left.iter().map(|left| format!("  gluster {left}\n")).collect();
    let list = match plan.left.is_empty() {
        true if plan.obstacle.is_some() => String::new(),
        true => format!("{old} is not in the pool any more; nothing is left to do\n"),
        false => format!("This would be done, with --yes:\n{list}"),
    };
    list + &plan.obstacle.as_ref().map(|text| format!("{text}\n")).unwrap_or_default()
}

/// What waits to be healed in one of these sets.
fn waiting<'f>(found: &'f [Finding], bricks: &[String]) -> Vec<&'f Finding> {
    let is_awaited = |it: &&Finding| it.code == HEAL_WAITS && bricks.contains(&it.about);
    found.iter().filter(is_awaited).collect()
}

/// Returns when the sets have everything, but for files in split-brain.
///
/// # Errors
/// That cannot be found out, or a brick that is to leave has files in split-brain.
async fn healed(daemon: &RunningDaemon, awaited: &AwaitedBricks, json: bool) -> anyhow::Result<()> {
    let all = [&awaited.leaving[..], &awaited.joined[..]].concat();
    let (mut whole, mut unchanged, mut unknown, mut last) = (0, 0, 0, Vec::new());
    while whole < LOOKS && !all.is_empty() {
        sleep(LOOK).await;
        let health: PoolHealth = from_json(&daemon.operate(OperatorProc::HEALTH, b"").await?)?;
        if let Some(Finding { reason, .. }) = awaited.doubt(&health) {
            (whole, unknown) = (0, unknown + 1);
            ensure!(unknown < LOOKS_UNCHANGED, "{NOT_KNOWN}: {reason}. Mend that {WAYS_ON}");
            if !json {
                println!("waiting: {reason}");
            }
            continue;
        }
        unknown = 0;
        let found = waiting(&health.findings, &all);
        ensure!(
            !(found.is_empty() && health.may_omit_warning(HEAL_WAITS)),
            "{NOT_KNOWN}: 'glusterd health' has no room for {} of its findings. Mend some {WAYS_ON}",
            health.more
        );
        whole = if found.is_empty() { whole + 1 } else { 0 };
        if let Some(first) = found.first().filter(|_| !json) {
            println!("healing: {}", first.reason);
        }
        let reasons: Vec<String> = found.iter().map(|found| found.reason.clone()).collect();
        unchanged = if reasons == last { unchanged + 1 } else { 0 };
        last = reasons;
        if !found.is_empty() && unchanged >= LOOKS_UNCHANGED {
            unchanged = 0;
            let leaving = waiting(&health.findings, &awaited.leaving);
            if only_split_brain(&found, &all).await {
                let volume = found[0].volume.as_deref().unwrap_or_default();
                let what = format!(
                    "Files of {volume} are in split-brain, and nobody but you can say which copy is right: 'gluster \
                     volume heal {volume} info split-brain' lists them"
                );
                if !leaving.is_empty() {
                    bail!(
                        "{what}. Decide before the node goes that has one, and give the command again"
                    );
                }
                if !json {
                    println!("{what}");
                }
                return Ok(());
            }
        }
    }
    Ok(())
}

async fn only_split_brain(found: &[&Finding], bricks: &[String]) -> bool {
    let host = RealHost::new(Dirs::default());
    let volumes: BTreeSet<&str> =
        found.iter().filter_map(|found| found.volume.as_deref()).collect();
    for volume in volumes {
        let ask = Command::new(GLUSTER);
        let ask = ask.args(["--mode=script", "volume", "heal", volume, "info", "summary", "--xml"]);
        let said = host.output(&ask, SUMMARY_TIMEOUT, SUMMARY_BYTES_MAX).await;
        let is_split = said.is_ok_and(|(exit, text)| {
            exit.is_success() && nobody_heals(&String::from_utf8_lossy(&text), bricks)
        });
        if !is_split {
            return false;
        }
    }
    true
}

/// Whether all entries that 'heal info summary' has for these `bricks` are in split-brain. Other sets of the volume may lack a brick.
fn nobody_heals(summary: &str, bricks: &[String]) -> bool {
    let names = Vec::from_iter(bricks.iter().map(|it| format!("<name>{}</name>", escape_xml(it))));
    let is_awaited = |part: &&str| names.iter().any(|name| part.contains(name));
    let summary: String = summary.split("</brick>").filter(is_awaited).collect();
    let sum = |name: &str| -> u64 {
        let begin = format!("<{name}>");
        let counts = summary.split(&begin).skip(1);
        counts.filter_map(|rest| rest.split_once('<')?.0.parse().ok()).fold(0, u64::saturating_add)
    };
    sum("numberOfEntriesInSplitBrain") > 0
        && sum("numberOfEntriesInHealPending") == 0
        && sum("numberOfEntriesPossiblyHealing") == 0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_in_split_brain_are_not_waited_for() {
        // As `gluster` 10.3 says it of each brick.
        let summary = |pending: u32, split: u32| {
            format!(
                "<brick hostUuid=\"45bd485a-7716-40b4-b904-5b87a910b038\">
                <name>node1:/srv/b/s1</name>
                <status>Connected</status>
                <totalNumberOfEntries>{}</totalNumberOfEntries>
                <numberOfEntriesInHealPending>{pending}</numberOfEntriesInHealPending>
                <numberOfEntriesInSplitBrain>{split}</numberOfEntriesInSplitBrain>
                <numberOfEntriesPossiblyHealing>0</numberOfEntriesPossiblyHealing>
                </brick>",
                pending + split
            )
        };
        let nobody_heals = |summary: &str| nobody_heals(summary, &["node1:/srv/b/s1".to_owned()]);
        assert!(nobody_heals(&(summary(0, 1) + &summary(0, 1))));
        assert!(nobody_heals(&(summary(0, 1) + &summary(2, 0).replace("s1", "s12"))));
        assert!(!nobody_heals(&(summary(0, 1) + &summary(2, 1))));
        assert!(!nobody_heals(&summary(0, 0)) && !nobody_heals(""));
    }

    #[test]
    fn only_sets_that_matter_are_waited_for() {
        let found = |code: &str, about: &str| Finding {
            code: code.into(),
            about: about.into(),
            ..Finding::default()
        };
        let all =
            [found("heal-waits", "h:/a"), found("brick-down", "h:/b"), found("heal-waits", "x:/b")];
        let named = waiting(&all, &["h:/a".into(), "h:/b".into()]);
        assert_eq!(named, [&all[0]]);
    }

    #[test]
    fn a_plan_says_what_stays() {
        let left = vec!["peer probe b".to_owned()];
        let plan = NodeReplacement { left, ..NodeReplacement::default() };
        assert_eq!(
            planned("a", &plan),
            "This would be done, with --yes:\n  gluster peer probe b\n"
        );
        let obstacle = Some("Snapshot s".to_owned());
        let plan = NodeReplacement { obstacle, ..NodeReplacement::default() };
        assert_eq!(planned("a", &plan), "Snapshot s\n");
    }
}
