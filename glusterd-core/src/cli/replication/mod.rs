//! `volume geo-replication` in all its forms, a file for each kind of work.
//!
//! Sessions belong to their volume's record; monitors and files follow on every node. Facts:
//! glusterd-geo-rep.c (v10.3), and recordings of its answers.

mod config;
mod create;
mod delete;
mod status;
mod status_row;
mod switch;
#[cfg(test)]
mod tests;

pub use status::ReplicationStatus;
pub use status_row::StatusRow;

use super::brick_needs::CHANGELOG_FOLDER;
use super::common::{self, CommandArgs};
use crate::model::{Brick, Refusal, ReplicationSession, SecondaryVolume, Volume, boolean};
use crate::ops::{Operation, PlanContext};
use crate::options::{OptionChange, OptionMap};
use crate::rpc::Dict;
use crate::store::View;
use std::sync::Arc;

/// `GF_GSYNC_OPTION_TYPE_*`.
pub mod form {
    pub const START: u32 = 1;
    pub const STOP: u32 = 2;
    pub const CONFIG: u32 = 3;
    pub const STATUS: u32 = 4;
    pub const CREATE: u32 = 6;
    pub const DELETE: u32 = 7;
    pub const PAUSE: u32 = 8;
    pub const RESUME: u32 = 9;
}

/// GSYNC_SET.
pub fn parse(dict: &Dict) -> Result<Box<dyn Operation>, Refusal> {
    let form: u32 =
        CommandArgs(dict).number("type", "internal error, cannot start the geo-replication")?;
    if form == form::STATUS {
        return Ok(Box::new(status::ReplicationStatus::parse(dict)));
    }
    let named = NamedSession::parse(dict)?;
    let force = CommandArgs(dict).force();
    let switch = |action| Box::new(switch::SwitchSession { named: named.clone(), action, force });
    Ok(match form {
        form::CREATE => Box::new(create::CreateSession::parse(dict, named)),
        form::START => switch(switch::SessionAction::Start),
        form::STOP => switch(switch::SessionAction::Stop),
        form::PAUSE => switch(switch::SessionAction::Pause),
        form::RESUME => switch(switch::SessionAction::Resume),
        form::CONFIG => Box::new(config::ConfigureSession::parse(dict, named)?),
        form::DELETE => {
            Box::new(delete::DeleteSession { named, reset: dict.contains("reset-sync-time") })
        }
        _ => return Err(Refusal::staged("Operation failed")),
    })
}

/// The volume and the other one, as typed.
#[derive(Clone, Debug)]
struct NamedSession {
    primary: String,
    secondary: String,
}

impl NamedSession {
    fn parse(dict: &Dict) -> Result<NamedSession, Refusal> {
        let args = CommandArgs(dict);
        let primary = args.text("primary", "primary not found").or_else(|_| args.volname())?;
        Ok(NamedSession { primary, secondary: args.text("secondary", "Invalid secondary url.")? })
    }

    fn volume<'v>(&self, view: &'v View) -> Result<&'v Arc<Volume>, Refusal> {
        common::volume(view, &self.primary)
    }

    fn target(&self) -> Result<SecondaryVolume, Refusal> {
        let typed = self.secondary.as_str();
        SecondaryVolume::parse(typed).ok_or_else(|| {
            let host = typed.split_once("::").and_then(|(login, _)| login.split_once('@'));
            match host {
                Some((_, host)) if host.contains('@') => {
                    Refusal::staged(format!("Invalid Hostname ({host})."))
                }
                _ => Refusal::staged(format!("{typed} is not a valid secondary url.")),
            }
        })
    }

    fn missing(&self) -> Refusal {
        Refusal::staged(format!(
            "Geo-replication session between {} and {} does not exist.",
            self.primary, self.secondary
        ))
    }

    fn still_active(&self) -> Refusal {
        Refusal::staged(format!(
            "geo-replication session between {} & {} is still active. Please stop the session and retry.",
            self.primary, self.secondary
        ))
    }

    /// The session, if it is that user's.
    fn find<'v>(&self, volume: &'v Volume) -> Result<&'v ReplicationSession, Refusal> {
        let target = self.target()?;
        let found = known(volume, &target).filter(|one| one.secondary.login() == target.login());
        found.ok_or_else(|| self.missing())
    }

    /// Nodes with bricks that are away would not follow.
    fn check_peers(&self, view: &View, volume: &Volume) -> Result<(), Refusal> {
        match away(view, volume) {
            Some(brick) => Err(Refusal::staged(format!(
                "Peer {}, which is a part of {} volume, is down. Please bring up the peer and retry.",
                brick.host, self.primary
            ))),
            None => Ok(()),
        }
    }
}

/// The CLI finds files of sessions by it.
fn put_workdir(cx: &PlanContext<'_>, reply: &mut Dict) {
    reply.set_str("glusterd_workdir", cx.node.workdir.display().to_string());
}

/// A session has its host and volume in the names of its folders: there is one of them, whoever logs in.
fn known<'v>(volume: &'v Volume, target: &SecondaryVolume) -> Option<&'v ReplicationSession> {
    let folder = target.folder(&volume.name);
    volume.sessions.iter().find(|session| session.secondary.folder(&volume.name) == folder)
}

/// A brick whose node is away.
fn away<'v>(view: &View, volume: &'v Volume) -> Option<&'v Brick> {
    volume.bricks.iter().find(|brick| !view.alive.contains(&brick.node))
}

/// The volume with that session changed.
fn changed(volume: &Volume, number: u32, change: impl FnOnce(&mut ReplicationSession)) -> Volume {
    let mut after = volume.clone();
    if let Some(session) = after.sessions.iter_mut().find(|session| session.number == number) {
        change(session);
        session.may_be_incomplete = false;
    }
    after
}

/// Commands that would take bricks away from under the workers wait until all sessions are stopped.
pub fn refuse_while_replicating(volume: &Volume) -> Result<(), Refusal> {
    if !volume.is_replicating() {
        return Ok(());
    }
    Err(Refusal::staged(format!(
        "geo-replication sessions are active for the volume {}.\nStop geo-replication sessions involved in \
         this volume. Use 'volume geo-replication status' command for more info.",
        volume.name
    )))
}

/// For a forced removal of the bricks at `positions`. With a meta volume a set's workers take a lock by the number that the set had
/// when their monitor started. Only some monitors start anew, so two sets could wait for one lock, and one would not be replicated.
pub fn refuse_renumbered_locks(volume: &Volume, positions: &[usize]) -> Result<(), Refusal> {
    let has_locks = |it: &ReplicationSession| it.state.is_active() && it.uses_meta_volume();
    let leaf = volume.layout.leaf();
    let leaves = |set: usize| (set * leaf..(set + 1) * leaf).all(|at| positions.contains(&at));
    let moves_up = (1..volume.bricks.len() / leaf).any(|set| leaves(set - 1) && !leaves(set));
    match moves_up && volume.sessions.iter().any(has_locks) {
        true => refuse_while_replicating(volume),
        false => Ok(()),
    }
}

/// Options by which bricks tell workers what has changed.
const NEEDED: [&str; 2] = ["changelog.changelog", "geo-replication.indexing"];

/// What workers need stays when a reset of all options, or the restore of a snapshot, would take it away.
pub fn keep_hearing(before: &Volume, after: &mut Volume) {
    for key in NEEDED.into_iter().filter(|_| !before.sessions.is_empty()) {
        if let Some(value) = before.options.value(key).filter(|_| !after.options.is_on(key)) {
            after.options.set(key, value);
        }
    }
}

/// Workers pass over changelogs in binary form, and look for those of former times in the brick alone.
/// Facts: xlators/features/changelog/lib/src/gf-changelog-journal-handler.c:185, geo-replication/syncdaemon/primary.py:1584 (v10.3).
///
/// # Errors
/// The change gives the changelog of a volume with a session such a form or another place.
pub fn refuse_unreadable_changelog(view: &View, change: &OptionChange) -> Result<(), Refusal> {
    for (before, after) in
        change.before_and_after(&view.volumes).filter(|(_, it)| !it.sessions.is_empty())
    {
        let folder = after.options.value(CHANGELOG_FOLDER);
        let is_moved = folder.is_some() && folder != before.options.value(CHANGELOG_FOLDER);
        if is_moved || has_binary_changelog(after) && !has_binary_changelog(before) {
            let key = if is_moved { CHANGELOG_FOLDER } else { ENCODING };
            return Err(Refusal::staged(format!(
                "{key} cannot be changed while geo-replication sessions exist: their workers would miss changes"
            )));
        }
    }
    Ok(())
}

const ENCODING: &str = "changelog.encoding";

fn has_binary_changelog(volume: &Volume) -> bool {
    volume.options.value(ENCODING) == Some("binary")
}

/// `pairs` as typed.
pub fn refuse_deafness(
    map: &OptionMap,
    volume: &Volume,
    pairs: &[(String, String)],
) -> Result<(), Refusal> {
    let key = |typed: &str| map.resolve(typed).map_or("", |opt| opt.key);
    let switched_off = pairs
        .iter()
        .filter(|(_, value)| boolean(value) == Some(false))
        .find_map(|(typed, _)| NEEDED.into_iter().find(|needed| *needed == key(typed)));
    match switched_off {
        Some(key) if !volume.sessions.is_empty() => Err(Refusal::staged(format!(
            "{key} cannot be disabled while geo-replication sessions exist"
        ))),
        _ => Ok(()),
    }
}
