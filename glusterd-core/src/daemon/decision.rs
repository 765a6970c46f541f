//! An administrator decides what counts where this node's files and the coordination service differ and neither
//! is known to come after the other: `glusterd coordinator keep`.
//!
//! The daemon writes the differences into `coordination/undecided`, the command the answer into
//! `coordination/decision`, with the digest of the differences it is about. So it can be given while the
//! daemon is stopped, and counts for nothing else.

use super::ask::RunningDaemon;
use super::machine::machine;
use crate::boot::{Settings, Side};
use crate::host::Host;
use crate::model::Peer;
use crate::store::transfer::UNFINISHED;
use anyhow::{Context, bail, ensure};
use std::fs;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use xxhash_rust::xxh64::xxh64;

const UNDECIDED: &str = "coordination/undecided";
const DECISION: &str = "coordination/decision";
const BYTES_MAX: u64 = 4 << 20;
/// The daemon looks every second, and then has to write.
const PATIENCE: Duration = Duration::from_secs(30);

/// What only an administrator can know.
pub(super) enum Question {
    /// Both sides were changed, or the service was set back: a text for each record.
    Differences(Vec<String>),
    /// The service has nothing of the pool: only the files can count.
    Unknown { why: String },
    /// The service's configuration is not the one that this node has used last: why, and a text for each volume that
    /// the two have differently.
    Outdated { why: String, differences: Vec<String> },
}

impl Question {
    fn is_in(&self, text: &str) -> bool {
        let differences = match self {
            Question::Outdated { why, .. } | Question::Unknown { why }
                if text.lines().next() != Some(why) =>
            {
                return false;
            }
            Question::Unknown { .. } => return true,
            Question::Outdated { differences, .. } | Question::Differences(differences) => {
                differences
            }
        };
        // The lines of one difference are indented, but for the first.
        differences.iter().all(|one| {
            let found = text.split_once(&format!("\n{one}\n"));
            found.is_some_and(|(_, rest)| !rest.starts_with(' '))
        })
    }
}

const OUTDATED: &str = "Volumes go on as this node's files say, and nothing can be changed here. Set '[coordinator] \
                        url' to the service that is in use, or go on with this one: 'glusterd \
                        coordinator keep'.";

pub(super) const MISSED_BY_RESTORE: &str = "The pool was restored from a backup on a node that had missed changes which this node knows, or was copied from \
     another service before them, or decided on by such a node after the service was set back.";
pub(super) const MISSED_BY_FILES: &str = "The pool has begun anew with the files of a node that had missed changes which this node knows.";
pub(super) const MISSED_BY_FORCE: &str =
    "The pool was forced to go on by a node that had missed changes which this node knows.";
pub(super) const FORCED_APART: &str = "This node has followed a store whose quorum was forced, and the pool's store has gone on without the changes made there.";
const AFTER_MISSED: &str = "Volumes go on as this node's files say, and nothing can be changed here until an administrator has \
                             decided: 'glusterd coordinator keep' shows the differences.";

const UNKNOWN: &str = "Volumes go on as this node's files say, and nothing can be changed here. Set '[coordinator] \
                       url' to the service that is in use, or begin with this node's files: 'glusterd \
                       coordinator keep files'.";
/// A line of the question: the service has nothing that could count.
const FILES_ALONE: &str = "Only this node's files can count.";

/// The daemon's side.
pub(super) struct Decisions {
    host: Arc<dyn Host>,
}

impl Decisions {
    pub fn new(host: Arc<dyn Host>) -> Decisions {
        Decisions { host }
    }

    fn path(&self, name: &str) -> String {
        format!("{}/{name}", self.host.dirs().work)
    }

    async fn read(&self, name: &str) -> Option<String> {
        let bytes = self.host.read(&self.path(name), BYTES_MAX).await.ok()?;
        String::from_utf8(bytes).ok()
    }

    /// Says what is to be decided; returns why nothing can be changed until then.
    pub async fn ask(&self, question: &Question) -> String {
        let (text, why) = match question {
            Question::Differences(differences) => told(differences),
            Question::Unknown { why } => {
                (format!("{why}\n{FILES_ALONE}\n"), format!("{why} {UNKNOWN}"))
            }
            Question::Outdated { why, differences } => {
                let told = differences.iter().map(|one| format!("{one}\n")).collect::<String>();
                let is_missed =
                    [MISSED_BY_RESTORE, MISSED_BY_FILES, MISSED_BY_FORCE, FORCED_APART, UNFINISHED]
                        .contains(&why.as_str());
                let advice = if is_missed { AFTER_MISSED } else { OUTDATED };
                (format!("{why}\n{told}"), format!("{why} {advice}"))
            }
        };
        if self.read(UNDECIDED).await.as_deref() != Some(&text) {
            tracing::error!("{why}");
            if let Err(error) = self.host.write(&self.path(UNDECIDED), text.as_bytes()).await {
                tracing::error!(%error, "the differences are not written down");
            }
        }
        why
    }

    /// What was decided about `question`, or about one that contained it: a part may be done already.
    pub async fn made(&self, question: &Question) -> Option<Side> {
        let (text, decision) = (self.read(UNDECIDED).await?, self.read(DECISION).await?);
        let (side, about) = decision.trim().split_once(' ')?;
        let side = [Side::Files, Side::Service].into_iter().find(|known| known.word() == side);
        side.filter(|_| about == digest(&text) && question.is_in(&text))
    }

    /// There is nothing to decide any more.
    pub async fn settled(&self) {
        for name in [UNDECIDED, DECISION] {
            if let Err(error) = self.host.unlink(&self.path(name)).await {
                tracing::warn!(%error, name, "a file is left over");
            }
        }
    }
}

/// The differences, and why nothing can be changed until they are decided.
fn told(differences: &[String]) -> (String, String) {
    let text = format!("These differ:\n{}\n", differences.join("\n"));
    let names: Vec<&str> = differences.iter().filter_map(|one| one.lines().next()).collect();
    let why = format!(
        "This node's files and the coordination service differ ({}): both were changed while another glusterd \
         ran on this node, or one of them was set back. Volumes go on as the files say; nothing can be changed here \
         until an administrator has decided: 'glusterd coordinator keep' shows the differences.",
        names.join(", ")
    );
    (text, why)
}

fn digest(text: &str) -> String {
    format!("{:016x}", xxh64(text.as_bytes(), 0))
}

/// How far the administrator lets the command go.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Consent {
    /// The differences are shown.
    None,
    /// The answer counts, unless it puts data or clients at risk.
    Yes,
    Forced,
}

impl Consent {
    pub fn of(yes: bool, force: bool) -> Consent {
        match (yes, force) {
            (false, _) => Consent::None,
            (true, false) => Consent::Yes,
            (true, true) => Consent::Forced,
        }
    }
}

/// A line of a question: what the answer `side` does to data or to clients.
pub(super) fn risk_line(side: Side, effect: &str) -> String {
    format!("\n{}{effect}.", risk_start(side))
}

fn risk_start(side: Side) -> String {
    format!("  Mind: 'keep {}' ", side.word())
}

/// Shows what is undecided; with consent, `side` counts from now on.
///
/// # Errors
/// What to tell the user.
pub(super) async fn keep(
    settings: &Settings,
    side: Option<Side>,
    consent: Consent,
) -> anyhow::Result<String> {
    let yes = consent != Consent::None;
    let undecided = settings.workdir.join(UNDECIDED);
    await_comparison(settings, &undecided).await?;
    let text = match fs::read_to_string(&undecided) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            return Ok("There is nothing to decide.\n".to_owned());
        }
        read => read.with_context(|| undecided.display().to_string())?,
    };
    let are_files_alone = text.lines().any(|line| line == FILES_ALONE);
    ensure!(
        !(are_files_alone && side == Some(Side::Service)),
        "the coordination service has nothing of the pool that could count"
    );
    let Some(side) = side.filter(|_| yes) else {
        ensure!(!yes, "say what counts: 'files' or 'service'");
        let other = match are_files_alone {
            true => "",
            false => ", with 'glusterd coordinator keep service --yes' the coordination service",
        };
        bail!(
            "nothing has been changed yet.\n{text}With 'glusterd coordinator keep \
             files --yes' this node's files count for the whole pool{other}."
        );
    };
    ensure!(
        consent == Consent::Forced || !text.lines().any(|line| line.starts_with(&risk_start(side))),
        "nothing has been changed yet.\n{text}'keep {0}' does what the lines with 'Mind' say of it. If that is meant: \
         'glusterd coordinator keep {0} --yes --force'.",
        side.word()
    );
    let decision = settings.workdir.join(DECISION);
    let decision = decision.display().to_string();
    let answer = format!("{} {}\n", side.word(), digest(&text));
    machine(settings).write_synced(&decision, answer.as_bytes()).await.context(decision)?;
    let end = Instant::now() + PATIENCE;
    while undecided.exists() {
        ensure!(
            fs::read_to_string(&undecided).map_or(true, |now| now == text),
            "there are other differences now, which 'glusterd coordinator keep' shows. The answer does not count for these, \
             and may have been carried out for the former ones"
        );
        if Instant::now() > end {
            return Ok("Noted. It is carried out once glusterd runs here and reaches the coordination service, unless the \
                       differences are other ones by then. 'glusterd coordinator status' says whether this node still waits.\n"
                .to_owned());
        }
        sleep(Duration::from_millis(100)).await;
    }
    Ok("Done.\n".to_owned())
}

/// A daemon that has just started has yet to find out whether there is something to decide.
async fn await_comparison(settings: &Settings, undecided: &Path) -> anyhow::Result<()> {
    let end = Instant::now() + PATIENCE;
    while !undecided.exists() {
        let Some(daemon) = RunningDaemon::find(settings).await? else { break };
        let Some(why) = daemon.status().await?.reason else { break };
        ensure!(
            Instant::now() < end,
            "there is nothing to decide yet, and changes are refused: {why}"
        );
        sleep(Duration::from_millis(500)).await;
    }
    Ok(())
}

/// `peer` is in a pool that has begun without this node. It may be a former one, and nobody take this node in.
pub(super) fn waits_for_pool_of(peer: &Peer) -> Question {
    let name = peer.hostnames.first().map_or("", String::as_str);
    Question::Unknown {
        why: format!(
            "Another glusterd has taken this node into the pool of {name}, which has yet to take it in on the \
             coordination service: that happens when glusterd starts on {name}, or by 'gluster peer probe' there."
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::fake::FakeHost;

    #[tokio::test]
    async fn a_decision_counts_for_the_question_it_was_given_for() {
        let host: Arc<dyn Host> = Arc::new(FakeHost::new(1));
        let decisions = Decisions::new(host.clone());
        let differences = |some: &[&str]| {
            Question::Differences(some.iter().map(|one| (*one).to_owned()).collect())
        };
        let (v, w) = ("volume v\n  files:\n    a=1\n    b=2", "volume w\n  files:");
        decisions.ask(&differences(&[v, w])).await;
        assert_eq!(decisions.made(&differences(&[v])).await, None);
        let text = decisions.read(UNDECIDED).await.unwrap();
        let answer = format!("files {}\n", digest(&text));
        host.write(&decisions.path(DECISION), answer.as_bytes()).await.unwrap();
        for (question, want) in [
            (differences(&[v, w]), Some(Side::Files)),
            (differences(&[w]), Some(Side::Files)),
            (differences(&["volume v\n  files:\n    a=1"]), None),
            (differences(&[w, "volume x\n  files:"]), None),
            (Question::Outdated { why: "It has moved.".to_owned(), differences: Vec::new() }, None),
            (Question::Unknown { why: "It knows nothing.".to_owned() }, None),
        ] {
            assert_eq!(decisions.made(&question).await, want);
        }
    }

    /// An answer that would never take effect is not taken.
    #[tokio::test]
    async fn a_service_without_the_pool_cannot_count() {
        let dir = tempfile::tempdir().unwrap();
        let settings = Settings { workdir: dir.path().into(), ..Settings::default() };
        let work = dir.path().display().to_string();
        let host: Arc<dyn Host> = Arc::new(crate::host::RealHost::new(crate::host::Dirs {
            work,
            ..crate::host::Dirs::default()
        }));
        fs::create_dir(dir.path().join("coordination")).unwrap();
        let question = Question::Unknown { why: "It knows nothing.".to_owned() };
        let told = Decisions::new(host).ask(&question).await;
        assert!(told.contains("'[coordinator] url'") && told.contains("keep files'"), "{told}");
        let shown = keep(&settings, None, Consent::None).await.unwrap_err().to_string();
        assert!(shown.contains("keep files --yes") && !shown.contains("keep service"), "{shown}");
        let refused =
            keep(&settings, Some(Side::Service), Consent::Yes).await.unwrap_err().to_string();
        assert!(refused.contains("nothing of the pool"), "{refused}");
        assert!(!dir.path().join(DECISION).exists());
    }
}
