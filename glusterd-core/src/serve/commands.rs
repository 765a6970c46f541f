//! Runs commands for whoever gives them, by the socket, the network or HTTP, and counts what became of them.

use super::precondition::{VolumeTag, if_unchanged};
use crate::cli::{CommandRow, ROWS, snapshot_form};
use crate::model::{
    OPTIMIZE_IN_REBALANCE, RESTART_BY_HAND, Refusal, SCHEDULE, VolumeName, daemon_port,
};
use crate::ops::{Engine, Operation};
use crate::options::user_translator;
use crate::rpc::Dict;
use crate::rpc::cli::CliProc;
use crate::store::history::ChangeAuthor;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::Registry;
use std::fmt;
use std::sync::Arc;
use std::time::Instant;

/// Where commands and their outcome are written down.
pub trait CommandLog: fmt::Debug + Send + Sync + 'static {
    /// `outcome`: what was said of a success, mostly nothing, or why it failed.
    fn record(&self, command: &str, outcome: Result<&str, &str>);
}

/// A command that was carried out, or had nothing to do.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CommandDone {
    /// Not 0 where there was nothing to do: why.
    pub errno: i32,
    /// For op_errstr, mostly empty.
    pub text: String,
}

impl CommandDone {
    /// A refusal with an op_ret of 0 is none: stock succeeds and says why there was nothing to do.
    fn of(result: Result<String, Refusal>) -> Result<CommandDone, Refusal> {
        match result {
            Ok(text) => Ok(CommandDone { errno: 0, text }),
            Err(Refusal { ret: 0, errno, text }) => Ok(CommandDone { errno, text }),
            Err(refusal) => Err(refusal),
        }
    }

    /// What stock's history says of it.
    pub fn noted(&self) -> &str {
        if self.errno == 0 { "" } else { &self.text }
    }
}

/// A command that somebody else than the `gluster` program gives, in its words and with its request.
#[derive(Clone, Debug)]
pub struct GivenCommand {
    /// What follows `gluster`, for logs and the history.
    pub words: String,
    row: &'static CommandRow,
    pub(super) request: Dict,
    /// Only while the volume is as it was.
    unchanged: Option<(VolumeName, VolumeTag)>,
}

impl GivenCommand {
    /// `procedure`: one with a row in the table of commands.
    pub fn new(procedure: CliProc, words: String, pairs: &[(&str, &str)]) -> GivenCommand {
        let row = ROWS.iter().find(|row| row.procedure == procedure.0);
        GivenCommand::own(row.expect("a row of the table"), words, pairs)
    }

    /// One that GlusterFS does not have.
    pub fn own(row: &'static CommandRow, words: String, pairs: &[(&str, &str)]) -> GivenCommand {
        let mut request = Dict::new();
        pairs.iter().for_each(|(key, value)| request.set_str(*key, value));
        request.set_str("cmd-str", &words);
        GivenCommand { words, row, request, unchanged: None }
    }

    /// `volume NOUN NAME REST`.
    pub fn on_volume(
        procedure: CliProc,
        noun: &str,
        name: &VolumeName,
        rest: &str,
    ) -> GivenCommand {
        let words = format!("volume {noun} {name} {rest}");
        GivenCommand::new(procedure, words, &[("volname", name.as_str())])
    }

    /// Adds a pair to the request.
    pub fn with(self, key: &str, value: impl fmt::Display) -> GivenCommand {
        self.with_some(key, Some(value))
    }

    /// Adds a pair to the request if there is a value.
    pub fn with_some(mut self, key: &str, value: Option<impl fmt::Display>) -> GivenCommand {
        if let Some(value) = value {
            self.request.set_str(key, value.to_string());
        }
        self
    }

    /// 'peer probe'.
    pub fn probing(host: &str) -> GivenCommand {
        let pairs = [("hostname", host), ("port", &daemon_port().to_string())];
        GivenCommand::new(CliProc::PROBE, format!("peer probe {host}"), &pairs)
    }

    /// 'peer detach'.
    pub fn detaching(host: &str, force: bool) -> GivenCommand {
        let pairs = [("hostname", host), ("port", &daemon_port().to_string())];
        GivenCommand::new(CliProc::DEPROBE, format!("peer detach {host}"), &pairs).forced(force)
    }

    /// `volume VERB NAME`.
    pub fn of_volume(procedure: CliProc, verb: &str, name: &str) -> GivenCommand {
        GivenCommand::new(procedure, format!("volume {verb} {name}"), &[("volname", name)])
    }

    /// 'snapshot config'. `key` as the request has it, `typed` what stands before the value on the command line.
    pub fn snapshot_config(key: &str, typed: &str, value: &str) -> GivenCommand {
        let words = format!("snapshot config {typed} {value}");
        let given =
            GivenCommand::new(CliProc::SNAP, words, &[("config-command", "1"), (key, value)]);
        given.with("type", snapshot_form::CONFIG)
    }

    /// Of a command that has 'force' as its last word, and as the first bit of `flags`.
    pub fn forced(mut self, force: bool) -> GivenCommand {
        self.words += if force { " force" } else { "" };
        self.request.set_str("cmd-str", &self.words);
        self.with("flags", u8::from(force))
    }

    /// Refused unless the volume is as it was still.
    pub fn if_unchanged(self, volume: VolumeName, tag: VolumeTag) -> GivenCommand {
        GivenCommand { unchanged: Some((volume, tag)), ..self }
    }

    /// 'volume set' of one option.
    pub fn with_option(volume: &str, key: &str, value: &str) -> GivenCommand {
        let pairs = [("volname", volume), ("key1", key), ("value1", value), ("count", "1")];
        GivenCommand::new(CliProc::SET_VOLUME, format!("volume set {volume} {key} {value}"), &pairs)
    }

    /// What takes an option away: 'volume reset', where that does it.
    ///
    /// # Errors
    /// GlusterFS has no command for it.
    pub fn without_option(volume: &str, key: &str) -> Result<GivenCommand, Refusal> {
        if [SCHEDULE, OPTIMIZE_IN_REBALANCE, RESTART_BY_HAND].contains(&key) {
            return Ok(GivenCommand::with_option(volume, key, "off"));
        }
        if key.starts_with("user.") && user_translator(key).is_none() {
            let text = format!(
                "No command takes {key} away from {volume}: 'gluster volume set {volume} {key} VALUE' gives it another value"
            );
            return Err(Refusal::staged(text));
        }
        let pairs = [("volname", volume), ("key", key), ("force", "0")];
        let words = format!("volume reset {volume} {key}");
        Ok(GivenCommand::new(CliProc::RESET_VOLUME, words, &pairs))
    }

    /// 'volume replace-brick ... commit force'.
    pub fn replacing(volume: &str, old: &str, new: &str) -> GivenCommand {
        let pairs = [
            ("volname", volume),
            ("operation", "GF_REPLACE_OP_COMMIT_FORCE"),
            ("src-brick", old),
            ("dst-brick", new),
        ];
        let words = format!("volume replace-brick {volume} {old} {new} commit force");
        GivenCommand::new(CliProc::REPLACE_BRICK, words, &pairs)
    }
}

/// The one way from a parsed request to the engine.
#[derive(Debug)]
pub struct Commands {
    pub engine: Arc<Engine>,
    pub log: Arc<dyn CommandLog>,
    counts: CommandCounts,
}

/// Of the commands that this node was given.
#[derive(Clone, Debug)]
struct CommandCounts {
    /// By name and outcome.
    ended: Family<[(&'static str, &'static str); 2], Counter>,
    seconds: Family<[(&'static str, &'static str); 1], Histogram>,
}

impl Commands {
    pub fn new(engine: Arc<Engine>, log: Arc<dyn CommandLog>) -> Commands {
        // A look takes milliseconds, a change that bricks have to follow seconds.
        let times = || Histogram::new([0.01, 0.05, 0.2, 1.0, 5.0, 20.0, 120.0]);
        let seconds = Family::new_with_constructor(times as fn() -> Histogram);
        Commands { engine, log, counts: CommandCounts { ended: Family::default(), seconds } }
    }

    /// `reply` holds the echoed request and receives the results.
    ///
    /// # Errors
    /// The text for the user.
    pub async fn run(
        &self,
        author: &ChangeAuthor,
        row: &CommandRow,
        request: &Dict,
        reply: &mut Dict,
    ) -> Result<CommandDone, Refusal> {
        self.counted(author, row.name, (row.parse)(request), reply).await
    }

    async fn counted(
        &self,
        author: &ChangeAuthor,
        name: &'static str,
        parsed: Result<Box<dyn Operation>, Refusal>,
        reply: &mut Dict,
    ) -> Result<CommandDone, Refusal> {
        let begun = Instant::now();
        let result = CommandDone::of(match parsed {
            Ok(operation) => self.engine.run_for(author, &*operation, reply).await,
            Err(refusal) => Err(refusal),
        });
        let (took, outcome) = (begun.elapsed(), if result.is_ok() { "done" } else { "refused" });
        tracing::debug!(command = name, ?took, outcome);
        self.counts.ended.get_or_create(&[("command", name), ("outcome", outcome)]).inc();
        self.counts.seconds.get_or_create(&[("command", name)]).observe(took.as_secs_f64());
        result
    }

    /// Runs a command and writes it down, as for the `gluster` program; returns what that would get.
    ///
    /// # Errors
    /// The text for the user.
    pub async fn give(&self, author: &ChangeAuthor, given: &GivenCommand) -> Result<Dict, Refusal> {
        let author = &match author.command.is_empty() {
            true => ChangeAuthor { command: given.words.clone(), ..author.clone() },
            false => author.clone(),
        };
        let mut reply = given.request.clone();
        let parsed = (given.row.parse)(&given.request).map(|operation| match &given.unchanged {
            Some((volume, tag)) => if_unchanged(operation, volume.clone(), *tag),
            None => operation,
        });
        let result = self.counted(author, given.row.name, parsed, &mut reply).await;
        let outcome = result.as_ref().map(CommandDone::noted).map_err(|refusal| &*refusal.text);
        self.log.record(&author.command, outcome);
        result.map(|_| reply)
    }

    /// The same for a command that only looks: nobody has to read of it later.
    ///
    /// # Errors
    /// The text for the user.
    pub async fn look(&self, author: &ChangeAuthor, given: &GivenCommand) -> Result<Dict, Refusal> {
        let mut reply = given.request.clone();
        let result = self.run(author, given.row, &given.request, &mut reply).await;
        result.map(|_| reply)
    }

    /// For whoever shows figures.
    pub fn register(&self, registry: &mut Registry) {
        let ended = "Commands that this node was given, by what became of them";
        registry.register("glusterd_commands", ended, self.counts.ended.clone());
        let seconds = "How long commands took that this node was given";
        registry.register("glusterd_command_seconds", seconds, self.counts.seconds.clone());
    }
}
