//! The way back from a change of the history: commands that the planning functions judge like any other.
//!
//! Nothing is undone that would take bricks or files away, nor what somebody has gone on from.

use super::commands::{Commands, GivenCommand};
use super::undo_renaming::{refuse_other_bricks, renaming};
use crate::cli::{AUTO_DELETE, BARRIER, IF_HEALED, SNAPSHOT_SETTINGS, bitrot_form, heal_form};
use crate::model::{
    Refusal, SCHEDULE, SCHEDULED, SNAPSHOT_MOUNTS, SnapshotSchedule, VolumeSnapshot, boolean, errno,
};
use crate::rpc::cli::CliProc;
use crate::store::View;
use crate::store::history::{ALL, ChangeAuthor, Difference, HistoryEntry, history};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use utoipa::ToSchema;

const BITROT: &str = "features.bitrot";
const SHARED_STORAGE_SWITCH: &str = "cluster.enable-shared-storage";
const SCRUB: &str = "features.scrub";

/// What undoing comes to.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Undone {
    /// The way back, as one would type it after `gluster`.
    pub commands: Vec<String>,
    /// `false`: it was only asked what would be done.
    pub is_done: bool,
}

impl Commands {
    /// Changes of the pool, or of one volume, the newest first.
    ///
    /// # Errors
    /// The coordination service does not tell them.
    pub async fn history(&self, volume: Option<&str>) -> Result<Vec<HistoryEntry>, Refusal> {
        let store = self.engine.store();
        let found = history(store.coordinator(), store.pool()).await;
        let mut found =
            found.map_err(|error| no(format!("The history cannot be read: {error}")))?;
        let concerns = |entry: &HistoryEntry| {
            let named =
                |name: &str| entry.differences.iter().any(|d| [name, ALL].contains(&&*d.volume));
            volume.is_none_or(named)
        };
        found.retain(concerns);
        found.reverse();
        Ok(found)
    }

    /// Takes a change back, or with `yes` off says how that would be done.
    ///
    /// # Errors
    /// There is no such change or no way back, or a command of it is refused; then the text says which
    /// others were done.
    pub async fn undo(
        &self,
        author: &ChangeAuthor,
        revision: u64,
        yes: bool,
    ) -> Result<Undone, Refusal> {
        let found = self.history(None).await?;
        let entry = found.iter().find(|entry| entry.revision == revision).ok_or_else(|| {
            no(format!("The history has no change {revision}: 'glusterd history' lists them"))
        })?;
        refuse_namesakes(entry, found.iter().take_while(|later| later.revision != revision))?;
        let steps = undo(&self.engine.store().view(), entry)?;
        let commands: Vec<String> = steps.iter().map(|step| step.words.clone()).collect();
        let mut outcomes: Vec<Result<(), Refusal>> = Vec::new();
        // One refusal must not keep the other options, which may protect the volume, from going back.
        for step in steps.iter().filter(|_| yes) {
            if outcomes.iter().any(Result::is_err) && self.engine.store().away_for().is_some() {
                break;
            }
            let command = format!("{} (undo {revision})", step.words);
            outcomes
                .push(self.give(&ChangeAuthor { command, ..author.clone() }, step).await.map(drop));
        }
        if outcomes.iter().any(Result::is_err) {
            return Err(no(partly_undone(&commands, &outcomes)));
        }
        Ok(Undone { commands, is_done: yes })
    }
}

/// What to say if a command has failed. `outcomes`: of the first `commands`; the others were not given.
fn partly_undone(commands: &[String], outcomes: &[Result<(), Refusal>]) -> String {
    let (mut done, mut said) = (Vec::new(), Vec::new());
    for (command, outcome) in commands.iter().zip(outcomes) {
        match outcome {
            Ok(()) => done.push(command.as_str()),
            Err(why) => said.push(format!("'{command}': {}", why.text.trim_end_matches('.'))),
        }
    }
    let left = &commands[outcomes.len()..];
    said.extend((!done.is_empty()).then(|| format!("Done: {}", done.join(", "))));
    said.extend((!left.is_empty()).then(|| format!("Not tried: {}", left.join(", "))));
    let is_unknown =
        outcomes.iter().any(|it| it.as_ref().is_err_and(|why| why.errno == errno::OUTCOME_UNKNOWN));
    let end = match done.is_empty() && !is_unknown {
        true => "Nothing was changed",
        false => "The same undo tries the rest again",
    };
    format!("{}. {end}", said.join(". "))
}

/// Pure.
///
/// # Errors
/// Why there is no way back, and what to do instead.
fn undo(view: &View, entry: &HistoryEntry) -> Result<Vec<GivenCommand>, Refusal> {
    if entry.is_cut {
        return Err(no("The change is too large for the history to know all of it".to_owned()));
    }
    if entry.differences.is_empty() {
        return Err(no("The change has changed nothing that could be undone".to_owned()));
    }
    // A deletion by stock's daemon is not in the history.
    let is_other = |(name, id): &(&String, &String)| {
        view.volume(name).is_some_and(|it| it.id.to_string() != **id)
    };
    if let Some((name, _)) = entry.volume_ids.iter().find(is_other) {
        return Err(no(format!("{}: another one has its name now", gone(name).text)));
    }
    if let Some((old, new)) = renaming(entry) {
        refuse_other_bricks(view, entry, old, new)?;
        return Ok(vec![GivenCommand::renaming(new, old, true)]);
    }
    let needed = entry.differences.iter().filter(|one| !follows_bitrot(entry, one));
    let (back, left): (Vec<_>, Vec<_>) = needed.partition(|one| is_back(view, one));
    let needed = if left.is_empty() { back } else { left };
    let step = |one: &Difference| match one.is_deletion() {
        true => Err(advice_for_deleted(entry, one)),
        false => step(view, one),
    };
    needed.into_iter().map(step).collect()
}

/// Whether an option has its former value again, as after an undo of which a part was refused.
fn is_back(view: &View, one: &Difference) -> bool {
    let alike = |one: Option<&str>, other: Option<&str>| {
        one == other || one.and_then(boolean).is_some_and(|it| Some(it) == other.and_then(boolean))
    };
    let options = match one.volume.is_empty() {
        true => Some(&view.global.options),
        false => view.volume(&one.volume).map(|it| &it.options),
    };
    let options = options.filter(|_| one.is_of_option());
    options.is_some_and(|it| alike(it.value(&one.what), one.before.as_deref()))
}

fn advice_for_deleted(entry: &HistoryEntry, deletion: &Difference) -> Refusal {
    let (name, before) = (&deletion.volume, deletion.before.as_deref().unwrap_or_default());
    if before.contains(&format!(":{SNAPSHOT_MOUNTS}/")) {
        return no(format!(
            "{name} had come out of a snapshot, and no volume can be created on its bricks. 'glusterd health' names those that still have its files"
        ));
    }
    let options = entry.differences.iter().filter(|one| one.volume == *name && *one != deletion);
    let options = options.filter_map(|one| Some(format!("{} {}", one.what, one.before.as_ref()?)));
    let options = Some(Vec::from_iter(options).join("; ")).filter(|it| !it.is_empty());
    no(format!(
        "{name} was deleted. Its files are still on its bricks: 'gluster volume create' with the same bricks, the same counts and \
         'force' makes it again ({before}). It then lets everybody in, so set its former options before you start it: {}",
        options.as_deref().unwrap_or("the history does not have them")
    ))
}

/// # Errors
/// One of the `later` changes has deleted a volume of `entry`: one that has its name now is another one.
fn refuse_namesakes<'a>(
    entry: &HistoryEntry,
    later: impl Iterator<Item = &'a HistoryEntry>,
) -> Result<(), Refusal> {
    let concerns = |name: &str| entry.differences.iter().any(|one| one.volume == name);
    let deletes = |one: &&Difference| one.is_deletion() && concerns(&one.volume);
    match later.flat_map(|later| &later.differences).find(deletes) {
        Some(deletion) => {
            Err(no(format!("{}: it was deleted after this change", gone(&deletion.volume).text)))
        }
        None => Ok(()),
    }
}

/// Enabling bitrot detection lets the scrubber run, and disabling it stops that.
fn follows_bitrot(entry: &HistoryEntry, one: &Difference) -> bool {
    let switches = |other: &Difference| other.volume == one.volume && other.what == BITROT;
    one.what == SCRUB
        && one.before.as_deref() != Some("pause")
        && entry.differences.iter().any(switches)
}

fn no(text: String) -> Refusal {
    Refusal::staged(text)
}

fn step(view: &View, difference: &Difference) -> Result<GivenCommand, Refusal> {
    let Difference { volume: name, what, before, after } = difference;
    refuse_fewer_snapshots(view, difference)?;
    match (name.as_str(), what.as_str()) {
        ("", "peer") => Err(no(
            "Nodes come and go by 'gluster peer probe' and 'gluster peer detach' alone".into(),
        )),
        ("", "snapshot") => Err(no("Snapshots come and go by 'gluster snapshot' alone".into())),
        ("", "op-version") => {
            Err(no("An op-version does not go back: bricks and clients rely on it".into()))
        }
        (ALL, key) => Err(no(format!(
            "{key} was set for every volume, whatever each of them had: set it anew for those that you mean"
        ))),
        ("", SHARED_STORAGE_SWITCH) if after.is_some() => Err(no(format!(
            "The shared storage comes and goes with its files, by 'gluster volume set all {SHARED_STORAGE_SWITCH} enable' and \
             'disable' alone"
        ))),
        ("", key) => {
            is_as_left(view.global.options.value(key), "The pool", key, after)?;
            let of_snapshots = SNAPSHOT_SETTINGS.iter().find(|(known, ..)| *known == key);
            match of_snapshots {
                Some((_, word, default)) => {
                    let value = before.as_deref().unwrap_or(default);
                    Ok(GivenCommand::snapshot_config(key, word, value))
                }
                None => option(ALL, key, before.as_deref()),
            }
        }
        (_, "volume") => creation(view, difference),
        (_, "bricks") => Err(no(format!(
            "{name} had other bricks: files may be on the new ones alone. 'gluster volume remove-brick', \
             'add-brick' and 'replace-brick' move them"
        ))),
        (_, "task") => Err(no(format!(
            "Files of {name} were moved: 'gluster volume rebalance {name} stop' or 'remove-brick {name} BRICKS stop' ends it"
        ))),
        (_, "replication") => Err(no(format!(
            "Sessions with other sites come and go by 'gluster volume geo-replication {name} ...' alone"
        ))),
        (_, "features.quota" | "features.inode-quota") => Err(no(format!(
            "Quota of {name} comes and goes with its limits, by 'gluster volume quota {name} enable' and 'disable' alone"
        ))),
        (_, "status") => status(view, difference),
        (_, key) => {
            let found = view.volume(name).ok_or_else(|| gone(name))?;
            is_as_left(found.options.value(key), name, key, after)?;
            // No option lifts the barrier of the changelog.
            if key == BARRIER && found.is_started() && found.options.is_on(BARRIER) {
                let words = format!("volume barrier {name} disable");
                let pairs = [("volname", name.as_str()), ("barrier", "disable")];
                return Ok(GivenCommand::new(CliProc::BARRIER_VOLUME, words, &pairs));
            }
            option(name, key, before.as_deref())
        }
    }
}

/// # Errors
/// With the former value a schedule or `auto-delete` would keep fewer of the snapshots that are there.
fn refuse_fewer_snapshots(view: &View, difference: &Difference) -> Result<(), Refusal> {
    let Difference { volume, what, before, after } = difference;
    let (before, after) = (before.as_deref(), after.as_deref());
    let keeps_fewer = match what.as_str() {
        SCHEDULE => {
            let kept = |text: Option<&str>| -> Vec<_> {
                text.and_then(|it| SnapshotSchedule::parse(it).ok())
                    .iter()
                    .flat_map(SnapshotSchedule::iter)
                    .collect()
            };
            // Snapshots of an interval that the schedule does not name stay for ever.
            let now = kept(after);
            let kept_no_more =
                |(interval, count)| now.iter().any(|it| it.0 == interval && it.1 <= count);
            !kept(before).into_iter().all(kept_no_more)
        }
        AUTO_DELETE => before.and_then(boolean) == Some(true),
        key => SNAPSHOT_SETTINGS.iter().any(|(known, _, default)| {
            let number = |text: Option<&str>| text.unwrap_or(default).parse::<u64>().ok();
            *known == key && number(before) < number(after)
        }),
    };
    let deletes_any =
        what == AUTO_DELETE || (what != SCHEDULE && view.global.options.is_on(AUTO_DELETE));
    let may_go =
        |it: &&Arc<VolumeSnapshot>| deletes_any || it.description.as_deref() == Some(SCHEDULED);
    let of_volume = Some(volume.as_str()).filter(|name| !name.is_empty());
    if !keeps_fewer || !view.snapshots_of(of_volume).iter().any(may_go) {
        return Ok(());
    }
    let command = if what == SCHEDULE { "volume set" } else { "snapshot config" };
    Err(no(format!(
        "{what} was {}, with which snapshots may be deleted for good: if that is wanted, set it by 'gluster {command}'",
        before.unwrap_or("not set")
    )))
}

fn gone(name: &str) -> Refusal {
    no(format!("Volume {name} does not exist any more"))
}

/// Somebody who has gone on from a change wants it.
fn is_as_left(
    now: Option<&str>,
    whose: &str,
    key: &str,
    after: &Option<String>,
) -> Result<(), Refusal> {
    if now == after.as_deref() {
        return Ok(());
    }
    let now = now.map_or("is not set any more".to_owned(), |now| format!("is {now} by now"));
    Err(no(format!("{whose}: {key} {now}: it was changed again since")))
}

fn creation(view: &View, difference: &Difference) -> Result<GivenCommand, Refusal> {
    let name = difference.volume.as_str();
    let found = view.volume(name).ok_or_else(|| gone(name))?;
    // A volume that was never started has no files, unless it is a clone.
    if found.start_epoch > 0 || found.bricks.iter().any(|brick| brick.mount.is_some()) {
        return Err(no(format!("{name} may hold files: 'gluster volume delete' takes it away")));
    }
    Ok(GivenCommand::of_volume(CliProc::DELETE_VOLUME, "delete", name))
}

fn status(view: &View, difference: &Difference) -> Result<GivenCommand, Refusal> {
    let name = difference.volume.as_str();
    let found = view.volume(name).ok_or_else(|| gone(name))?;
    is_as_left(Some(found.status.text()), name, "the status", &difference.after)?;
    Ok(match found.is_started() {
        true => GivenCommand::of_volume(CliProc::STOP_VOLUME, "stop", name).forced(false),
        false => GivenCommand::of_volume(CliProc::START_VOLUME, "start", name).forced(false),
    })
}

fn option(name: &str, key: &str, before: Option<&str>) -> Result<GivenCommand, Refusal> {
    match (by_own_command(name, key, before), before) {
        (Some(command), _) => Ok(command),
        (None, Some(value)) => Ok(GivenCommand::with_option(name, key, value)),
        (None, None) => GivenCommand::without_option(name, key),
    }
}

/// For the keys that 'volume set' refuses.
fn by_own_command(name: &str, key: &str, before: Option<&str>) -> Option<GivenCommand> {
    let given = |procedure, noun: &str, rest: &str| {
        GivenCommand::new(procedure, format!("volume {noun} {name} {rest}"), &[("volname", name)])
    };
    let heal = |rest: &str, form| given(CliProc::HEAL_VOLUME, "heal", rest).with("heal-op", form);
    let bitrot = |rest: &str, form| given(CliProc::BITROT, "bitrot", rest).with("type", form);
    let scrubbing = |word: &str, form, value: &str| {
        bitrot(&format!("{word} {value}"), form).with(&format!("{word}-value"), value)
    };
    let is_on = before.and_then(boolean) == Some(true);
    Some(match (key, before) {
        ("cluster.granular-entry-heal", Some(_)) => match is_on {
            true => {
                heal("granular-entry-heal enable", heal_form::GRANULAR_ENABLE).with(IF_HEALED, 1)
            }
            false => heal("granular-entry-heal disable", heal_form::GRANULAR_DISABLE),
        },
        (BITROT, _) if is_on => bitrot("enable", bitrot_form::ENABLE),
        (BITROT, _) => bitrot("disable", bitrot_form::DISABLE),
        (SCRUB, Some("pause")) => scrubbing("scrub", bitrot_form::SCRUB, "pause"),
        (SCRUB, _) => scrubbing("scrub", bitrot_form::SCRUB, "resume"),
        ("features.scrub-freq", Some(it)) => {
            scrubbing("scrub-frequency", bitrot_form::FREQUENCY, it)
        }
        ("features.scrub-throttle", Some(it)) => {
            scrubbing("scrub-throttle", bitrot_form::THROTTLE, it)
        }
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{Status, Volume};
    use crate::options::MASTERS;
    use crate::store::Edit;
    use crate::supervise::sample;

    fn check(
        change: impl FnOnce(&mut Volume),
        difference: [Option<&str>; 3],
        want: Result<&str, &str>,
    ) {
        let mut volume = sample::volume("v", &["/a"]);
        change(&mut volume);
        let view = sample::view(vec![volume]);
        let own = |text: Option<&str>| text.map(str::to_owned);
        let [what, before, after] = difference;
        let what = what.unwrap_or_default().to_owned();
        let difference =
            Difference { volume: "v".into(), what, before: own(before), after: own(after) };
        let entry = HistoryEntry { differences: vec![difference], ..HistoryEntry::default() };
        match (undo(&view, &entry), want) {
            (Ok(steps), Ok(command)) => assert_eq!(steps[0].words, command),
            (Err(no), Err(part)) => assert!(no.text.contains(part), "{}", no.text),
            (got, want) => panic!("{got:?}, not {want:?}"),
        }
    }

    #[test]
    fn an_unknown_outcome_is_not_told_as_no_change() {
        let commands = ["a", "b", "c"].map(String::from);
        let refused = || Err(no("No.".to_owned()));
        let unknown = Err(no("Gone.".to_owned()).with_errno(errno::OUTCOME_UNKNOWN));
        let again = "The same undo tries the rest again";
        assert_eq!(
            partly_undone(&commands, &[unknown]),
            format!("'a': Gone. Not tried: b, c. {again}")
        );
        assert_eq!(
            partly_undone(&commands[..2], &[refused(), Ok(())]),
            format!("'a': No. Done: b. {again}")
        );
        assert_eq!(partly_undone(&commands[..1], &[refused()]), "'a': No. Nothing was changed");
    }

    #[test]
    fn no_snapshots_are_deleted_by_a_former_limit() {
        let without = sample::view(vec![sample::volume("v", &["/a"])]);
        let mut with = without.clone();
        let snapshot =
            VolumeSnapshot { description: Some(SCHEDULED.into()), ..sample::snapshot("s", "v") };
        Arc::make_mut(&mut with.snapshots).insert(snapshot.name.clone(), snapshot.into());
        for (volume, what, before, after, is_refused) in [
            ("v", SCHEDULE, Some("daily=2"), Some("daily=60"), true),
            ("v", SCHEDULE, Some("daily=2"), Some("off"), true),
            ("v", SCHEDULE, Some("daily=60"), Some("daily=2,weekly=4"), false),
            ("v", SCHEDULE, None, Some("daily=2"), false),
            ("", "snap-max-hard-limit", Some("10"), Some("100"), true),
            ("", "snap-max-soft-limit", None, Some("95"), true),
            ("", "snap-max-soft-limit", None, Some("50"), false),
            ("", "auto-delete", Some("enable"), Some("disable"), true),
            ("", "snap-activate-on-create", Some("disable"), Some("enable"), false),
        ] {
            let (before, after) = (before.map(str::to_owned), after.map(str::to_owned));
            let one = Difference { volume: volume.into(), what: what.into(), before, after };
            let says_so = |view| step(view, &one).is_err_and(|no| no.text.contains("for good"));
            assert_eq!((says_so(&with), says_so(&without)), (is_refused, false), "{one:?}");
        }
    }

    #[test]
    fn a_change_of_a_deleted_volume_is_not_undone_in_its_namesake() {
        let entry = |volume: &str, what: &str| {
            let one =
                Difference { volume: volume.into(), what: what.into(), ..Difference::default() };
            HistoryEntry { differences: vec![one], ..HistoryEntry::default() }
        };
        let refused = |later: HistoryEntry| {
            refuse_namesakes(&entry("v", "auth.allow"), [&later].into_iter()).is_err()
        };
        assert!(refused(entry("v", "volume")));
        assert!(!refused(entry("w", "volume")) && !refused(entry("v", "status")));
    }

    #[test]
    fn no_change_is_undone_in_a_volume_that_stocks_daemon_has_created_anew() {
        let (before, author) = (sample::volume("v", &["/a"]), ChangeAuthor::default());
        let mut after = before.clone();
        after.options.set("auth.allow", "10.0.0.1");
        let edits = [Edit::PutVolume(Box::new(after.clone()))];
        let entry = HistoryEntry::of(&sample::view(vec![before]), &edits, &author, 0);
        assert!(undo(&sample::view(vec![after.clone()]), &entry).is_ok());
        after.id.0 = uuid::Uuid::from_u128(99);
        let refusal = undo(&sample::view(vec![after]), &entry).unwrap_err();
        assert!(refusal.text.contains("another one has its name"), "{}", refusal.text);
    }

    #[test]
    fn undoing_a_renaming_renames_no_other_bricks() {
        let on_storage = |name, path| {
            let mut volume = sample::volume(name, &[path]);
            volume.bricks[0].host = "storage".to_owned();
            volume
        };
        let one = |volume: &str, what: &str, before: &str, after: &str| Difference {
            volume: volume.into(),
            what: what.into(),
            before: Some(before.into()),
            after: Some(after.into()),
        };
        let differences =
            vec![one("", "peer", "admin", "storage"), one("v", "bricks", "admin:/a", "storage:/a")];
        let entry = HistoryEntry { differences, ..HistoryEntry::default() };
        assert!(undo(&sample::view(vec![on_storage("v", "/a")]), &entry).is_ok());
        let both = sample::view(vec![on_storage("v", "/a"), on_storage("w", "/b")]);
        assert!(undo(&both, &entry).unwrap_err().text.starts_with("Brick storage:/b of w"));
    }

    #[test]
    fn the_way_back_is_a_command() {
        let set = |volume: &mut Volume| volume.options.set("k", "2");
        check(set, [Some("k"), Some("1"), Some("2")], Ok("volume set v k 1"));
        check(set, [Some("k"), None, Some("2")], Ok("volume reset v k"));
        check(set, [Some("k"), Some("1"), Some("3")], Err("k is 2 by now"));
        check(|_| {}, [Some("k"), Some("1"), None], Ok("volume set v k 1"));
        check(|_| {}, [Some("status"), Some("Stopped"), Some("Started")], Ok("volume stop v"));
        check(|_| {}, [Some("status"), Some("Started"), Some("Stopped")], Err("is Started by now"));
        let stopped = |volume: &mut Volume| volume.status = Status::Stopped;
        check(stopped, [Some("status"), Some("Started"), Some("Stopped")], Ok("volume start v"));
    }

    /// Of the keys that 'volume reset' refuses.
    #[test]
    fn options_of_other_commands_go_back_by_these() {
        let set = |volume: &mut Volume| {
            volume.options.set("user.snapshots", "hourly=2");
            volume.options.set("user.mark", "1");
            volume.options.set("user.xlator.hoge", "posix");
        };
        let off = Ok("volume set v user.snapshots off");
        check(set, [Some("user.snapshots"), None, Some("hourly=2")], off);
        check(set, [Some("user.mark"), None, Some("1")], Err("No command takes user.mark away"));
        let translator = [Some("user.xlator.hoge"), None, Some("posix")];
        check(set, translator, Ok("volume reset v user.xlator.hoge"));
        let back = |what: &str, before: Option<&str>| {
            let view = sample::with_global(sample::view(vec![]), what, "7");
            let (volume, before) = (String::new(), before.map(str::to_owned));
            let change = Difference { volume, what: what.into(), before, after: Some("7".into()) };
            step(&view, &change).unwrap().words
        };
        assert_eq!(back("snap-max-hard-limit", None), "snapshot config snap-max-hard-limit 256");
        assert_eq!(
            back("snap-max-soft-limit", Some("50")),
            "snapshot config snap-max-soft-limit 50"
        );
        let activate = "snapshot config activate-on-create disable";
        assert_eq!(back("snap-activate-on-create", None), activate);
        assert_eq!(back("cluster.x", None), "volume reset all cluster.x");
    }

    /// Its hook script would delete the volume.
    #[test]
    fn the_shared_storage_is_not_switched_off() {
        let view = sample::with_global(sample::view(vec![]), SHARED_STORAGE_SWITCH, "enable");
        let (before, after) = (Some("disable".into()), Some("enable".into()));
        let change =
            Difference { volume: String::new(), what: SHARED_STORAGE_SWITCH.into(), before, after };
        assert!(step(&view, &change).is_err_and(|no| no.text.contains("with its files")));
    }

    #[test]
    fn a_node_gets_its_former_name_back() {
        let own = |text: &str| Some(text.to_owned());
        let peer = |before, after| Difference {
            what: "peer".into(),
            before,
            after,
            ..Difference::default()
        };
        let bricks =
            Difference { volume: "v".into(), what: "bricks".into(), ..Difference::default() };
        let undone = |peer: Difference| {
            let masters = Difference { what: MASTERS.into(), ..Difference::default() };
            let differences = vec![peer, bricks.clone(), masters];
            undo(&sample::view(vec![]), &HistoryEntry { differences, ..HistoryEntry::default() })
        };
        let steps = undone(peer(own("old"), own("new"))).unwrap();
        assert_eq!(steps[0].words, "node rename new old");
        assert!(undone(peer(None, own("new"))).is_err());
    }

    #[test]
    fn the_advice_for_a_deleted_volume_has_its_options() {
        let mut volume = sample::volume("v", &["/a"]);
        volume.options.set("auth.allow", "10.0.0.5");
        let deletion = [Edit::DeleteVolume(volume.name.clone())];
        let entry =
            HistoryEntry::of(&sample::view(vec![volume]), &deletion, &Default::default(), 0);
        let advice = undo(&sample::view(vec![]), &entry).unwrap_err().text;
        assert!(advice.contains("before you start it: auth.allow 10.0.0.5"), "{advice}");
    }

    #[test]
    fn nothing_that_holds_files_is_taken_away() {
        let created = |volume: &mut Volume| {
            (volume.status, volume.start_epoch) = (Status::Created, 0);
        };
        check(created, [Some("volume"), None, Some("")], Ok("volume delete v"));
        check(|_| {}, [Some("volume"), None, Some("")], Err("may hold files"));
        check(|_| {}, [Some("volume"), Some("h:/a"), None], Err("with the same bricks"));
        let on_snapshot = Some("h:/run/gluster/snaps/ab/brick1/b");
        check(|_| {}, [Some("volume"), on_snapshot, None], Err("had come out of a snapshot"));
        check(|_| {}, [Some("bricks"), Some("h:/a"), Some("h:/b")], Err("replace-brick"));
    }
}
