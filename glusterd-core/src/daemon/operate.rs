//! `glusterd health` and its like, carried out by the running daemon.

use super::answer;
use super::ask::{NOT_HERE, RunningDaemon, from_json};
use super::replace::replace_node;
use crate::boot::{BrickCommand, CommandOutput, NodeCommand, OperatorCommand, Settings};
use crate::health::{PoolHealth, Severity};
use crate::rpc::Xdr;
use crate::rpc::operate::{DeleteBrickReq, HistoryReq, OperatorProc, RenameNodeReq, UndoReq};
use crate::serve::rename_node::NodeRenaming;
use crate::serve::replace_node::ReplaceFlags;
use crate::serve::undo::Undone;
use crate::serve::unused_bricks::DeletedBrick;
use crate::store::history::{Difference, HistoryEntry};
use anyhow::Context;
use chrono::{DateTime, Local};
use serde::de::DeserializeOwned;
use std::fmt::Write;

/// Exit status where nobody can say how the pool is.
const UNKNOWN: u8 = 3;

/// Does what the command says; returns what to print.
///
/// # Errors
/// What to tell the user.
pub async fn operate(
    settings: &Settings,
    command: OperatorCommand,
    json: bool,
) -> anyhow::Result<CommandOutput> {
    match command {
        OperatorCommand::Health => Ok(match health(settings, json).await {
            Ok(output) => output,
            // A script takes 1 for a warning.
            Err(why) if json => answer::failure(&why, UNKNOWN),
            Err(why) => {
                let text = format!("It is not known how the pool is: {why:#}\n");
                CommandOutput { text, exit: UNKNOWN }
            }
        }),
        OperatorCommand::History { volume, last } => {
            let asked = HistoryReq { volume: volume.unwrap_or_default() }.to_bytes();
            let text = ask(settings, OperatorProc::HISTORY, &asked).await?;
            let mut found: Vec<HistoryEntry> = from_json(&text)?;
            found.truncate(last);
            Ok(match json {
                true => serde_json::to_string_pretty(&found)? + "\n",
                false => found.iter().map(changes).collect(),
            }
            .into())
        }
        OperatorCommand::Node(NodeCommand::Rename { old, new, yes }) => {
            let asked = RenameNodeReq { old: old.clone(), new: new.clone(), yes: u32::from(yes) };
            let text = ask(settings, OperatorProc::RENAME_NODE, &asked.to_bytes()).await?;
            told(text, json, |renaming| renamed(&old, &new, &renaming))
        }
        OperatorCommand::Node(NodeCommand::Replace { old, new, yes, force }) => {
            let daemon = RunningDaemon::find(settings).await?.context(NOT_HERE)?;
            replace_node(&daemon, &old, &new, ReplaceFlags { yes, force }, json)
                .await
                .map(CommandOutput::from)
        }
        OperatorCommand::Brick(BrickCommand::Delete { brick, yes }) => {
            let asked = DeleteBrickReq { brick, yes: u32::from(yes) }.to_bytes();
            told(ask(settings, OperatorProc::DELETE_BRICK, &asked).await?, json, deleted)
        }
        OperatorCommand::Undo { revision, yes } => {
            let asked = UndoReq { revision, yes: u32::from(yes) }.to_bytes();
            told(ask(settings, OperatorProc::UNDO, &asked).await?, json, undone)
        }
    }
}

/// An answer of the daemon: as it stands for programs, in words for people.
fn told<T: DeserializeOwned>(
    answer: String,
    json: bool,
    words: impl FnOnce(T) -> String,
) -> anyhow::Result<CommandOutput> {
    Ok(match json {
        true => answer + "\n",
        false => words(from_json(&answer)?),
    }
    .into())
}

fn undone(Undone { commands, is_done }: Undone) -> String {
    let commands: String =
        commands.iter().map(|command| format!("  {}\n", typed(command))).collect();
    match is_done {
        true => format!("Done:\n{commands}"),
        false => format!("This would be done, with --yes:\n{commands}"),
    }
}

fn deleted(DeletedBrick { brick, volume, is_done }: DeletedBrick) -> String {
    match is_done {
        true => format!("{brick} is deleted\n"),
        false => {
            format!("With --yes {brick} is deleted, which {volume} had, and all of its files\n")
        }
    }
}

async fn ask(settings: &Settings, what: OperatorProc, body: &[u8]) -> anyhow::Result<String> {
    let daemon = RunningDaemon::find(settings).await?.context(NOT_HERE)?;
    daemon.operate(what, body).await
}

/// A command of the history as one types it: nodes have other names by our own program alone.
fn typed(command: &str) -> String {
    let program = if command.starts_with("node ") { "glusterd" } else { "gluster" };
    format!("{program} {command}")
}

fn renamed(old: &str, new: &str, renaming: &NodeRenaming) -> String {
    let NodeRenaming { is_done, bricks, volumes } = renaming;
    let whose = match volumes.as_slice() {
        [] => String::new(),
        some => format!(", and {bricks} bricks with it, of {}", some.join(", ")),
    };
    match is_done {
        true => format!(
            "{old} is called {new} now{whose}.\nMounts that name {old} as their server, as in /etc/fstab, do so \
             until you change them, and bricks that run ask {old} for new options until they are started again.\n"
        ),
        false => format!(
            "With --yes {old} is called {new}{whose}. All nodes find it under that name; see to it that all \
             clients do.\n"
        ),
    }
}

/// One change in a few lines.
fn changes(entry: &HistoryEntry) -> String {
    let HistoryEntry { revision, at, node, author, differences, is_cut, .. } = entry;
    let node = if node.is_empty() { "this node" } else { node };
    let who = match (author.name.as_str(), author.address.as_str()) {
        ("", "") => "somebody".to_owned(),
        (name, "") => name.to_owned(),
        (name, address) => format!("{name} from {address}").trim_start().to_owned(),
    };
    let mut text = format!("{revision}  {}  {who} on {node}: {}\n", time(*at), author.command);
    for Difference { volume, what, before, after } in differences {
        let whose = if volume.is_empty() { "the pool" } else { volume };
        let value =
            |value: &Option<String>| value.clone().unwrap_or_else(|| "(nothing)".to_owned());
        let _ = writeln!(text, "    {whose}: {what}: {} -> {}", value(before), value(after));
    }
    if *is_cut {
        text.push_str("    more than the history has room for\n");
    }
    text
}

async fn health(settings: &Settings, json: bool) -> anyhow::Result<CommandOutput> {
    let text = ask(settings, OperatorProc::HEALTH, b"").await?;
    let health: PoolHealth = from_json(&text)?;
    let exit = match health.worst() {
        None | Some(Severity::Notice) if health.at == 0 => UNKNOWN,
        None | Some(Severity::Notice) => 0,
        Some(Severity::Warning) => 1,
        Some(Severity::Error) => 2,
    };
    let text = if json { text + "\n" } else { described(&health) };
    Ok(CommandOutput { text, exit })
}

fn described(health: &PoolHealth) -> String {
    if health.at == 0 && health.findings.is_empty() {
        return "Nobody has looked yet: it takes some seconds after the start\n".to_owned();
    }
    let mut text = match health.findings.len().saturating_add(health.more) {
        0 => "Nothing is wrong\n".to_owned(),
        1 => "1 finding\n".to_owned(),
        count => format!("{count} findings\n"),
    };
    for finding in &health.findings {
        let (severity, since) = (finding.severity.word(), time(finding.since));
        let _ = writeln!(text, "\n{severity} {}, since {since}", finding.code);
        let _ = writeln!(text, "  {}.\n  {}.", finding.reason, finding.remedy);
    }
    if health.more > 0 {
        let _ = writeln!(text, "\nand {} more", health.more);
    }
    text
}

fn time(seconds: u64) -> String {
    let at = DateTime::from_timestamp(seconds.cast_signed(), 0).unwrap_or_default();
    at.with_timezone(&Local).format("%Y-%m-%d %H:%M:%S").to_string()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::health::Finding;
    use crate::store::history::ChangeAuthor;

    #[test]
    fn findings_are_told_with_their_way_out() {
        let found = Finding {
            code: "brick-down".into(),
            severity: Severity::Error,
            reason: "The brick h:/b of v does not run".into(),
            remedy: "'gluster volume start v force' starts it".into(),
            ..Finding::default()
        };
        let health = PoolHealth { at: 1, findings: vec![found], more: 2, ..PoolHealth::default() };
        let text = described(&health);
        let lines: Vec<&str> = text.lines().collect();
        assert_eq!((lines[0], lines[6]), ("3 findings", "and 2 more"));
        assert!(lines[2].starts_with("error brick-down, since 1970-01-01"));
        assert_eq!(lines[4], "  'gluster volume start v force' starts it.");
        let difference = Difference {
            volume: "v".into(),
            what: "k".into(),
            before: None,
            after: Some("1".into()),
        };
        let author = ChangeAuthor {
            name: "alice".into(),
            address: "10.0.0.1:5".into(),
            command: "volume set v k 1".into(),
            is_anybody: false,
        };
        let entry = HistoryEntry {
            revision: 9,
            author,
            differences: vec![difference],
            ..HistoryEntry::default()
        };
        let text = changes(&entry);
        assert!(text.starts_with("9  1970-01-01"), "{text}");
        let end =
            "alice from 10.0.0.1:5 on this node: volume set v k 1\n    v: k: (nothing) -> 1\n";
        assert!(text.ends_with(end), "{text}");
        let well = PoolHealth { at: 1, ..PoolHealth::default() };
        assert_eq!(described(&well), "Nothing is wrong\n");
        assert!(described(&PoolHealth::default()).starts_with("Nobody has looked yet"));
    }
}
