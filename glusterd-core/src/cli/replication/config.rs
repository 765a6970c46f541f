//! `config`: settings of a session.
//!
//! The CLI reads them from the session's file by itself. Which ones there are stands in the installed
//! release's own file; a few the daemon judges first, in its own words.

use super::{NamedSession, changed, put_workdir};
use crate::cli::common::CommandArgs;
use crate::model::{Refusal, ReplicationSession};
use crate::ops::{Access, CheckSessionSetting, Commit, Operation, PlanContext, SettingCheck};
use crate::rpc::Dict;
use async_trait::async_trait;

/// By names with `-`.
const RESERVED: &[&str] = &[
    "gluster-command",
    "pid-file",
    "state-file",
    "session-owner",
    "state-socket-unencoded",
    "socketdir",
    "local-id",
    "local-path",
    "secondary-id",
];
const SWITCH: &[&str] = &["true", "false", "0", "1", "yes", "no"];
/// Judged before `gsyncd` is asked, in any case of letters.
const VALUES: &[(&str, &[&str])] = &[
    ("change-detector", &["xsync", "changelog"]),
    ("special-sync-mode", &["partial", "recover"]),
    ("log-level", &["critical", "error", "warning", "info", "debug"]),
    ("use-tarssh", SWITCH),
    ("ignore-deletes", SWITCH),
    ("use-meta-volume", SWITCH),
];
/// How `gsyncd` ends over a value.
const BAD_VALUE: i32 = 3;

enum SessionConfig {
    Get(Option<String>),
    Set(String, String),
    Reset(String),
}

pub(super) struct ConfigureSession {
    named: NamedSession,
    config: SessionConfig,
}

impl ConfigureSession {
    pub fn parse(dict: &Dict, named: NamedSession) -> Result<ConfigureSession, Refusal> {
        let args = CommandArgs(dict);
        let name = || args.text("op_name", "Failed to get op_name");
        let config = match args.text("subop", "Failed to get subop")?.as_str() {
            "get-all" => SessionConfig::Get(None),
            "get" => SessionConfig::Get(Some(name()?)),
            "set" => SessionConfig::Set(name()?, args.text("op_value", "Failed to get op_value")?),
            "del" => SessionConfig::Reset(name()?),
            _ => return Err(Refusal::staged("Operation failed")),
        };
        Ok(ConfigureSession { named, config })
    }

    fn name(&self) -> Option<&str> {
        match &self.config {
            SessionConfig::Get(name) => name.as_deref(),
            SessionConfig::Set(name, _) | SessionConfig::Reset(name) => Some(name),
        }
    }

    fn failed(&self, what: &str) -> Refusal {
        let NamedSession { primary, secondary } = &self.named;
        let text = format!("geo-replication config-{what} failed for {primary} {secondary}");
        Refusal::staged(text).with_ret(-BAD_VALUE)
    }

    /// Whether the value is the setting's default.
    async fn check(&self, cx: &PlanContext<'_>) -> Result<bool, Refusal> {
        let Some(name) = self.name() else { return Ok(false) };
        let plain = name.replace('_', "-");
        let changes = !matches!(self.config, SessionConfig::Get(_));
        if changes && RESERVED.contains(&plain.as_str()) {
            return Err(Refusal::staged("Reserved option"));
        }
        let value = match &self.config {
            SessionConfig::Set(_, value) => Some(value.clone()),
            _ => None,
        };
        let asked = CheckSessionSetting { name: plain.clone(), value: value.clone() };
        let found = cx.ask_here(asked).await;
        let found = found.map_err(|error| Refusal::staged(error.text()))?;
        if found == SettingCheck::Unknown || found == SettingCheck::Fixed && changes {
            return Err(Refusal::staged("Invalid option"));
        }
        let Some(value) = value else { return Ok(false) };
        let words = VALUES.iter().find(|(key, _)| *key == plain).map(|(_, words)| *words);
        let is_word = |words: &[&str]| words.iter().any(|word| word.eq_ignore_ascii_case(&value));
        if words.is_some_and(|words| !is_word(words)) {
            return Err(Refusal::staged(format!("Invalid value({value}) for option {name}")));
        }
        match found {
            SettingCheck::Fits | SettingCheck::Default => Ok(found == SettingCheck::Default),
            SettingCheck::Misread => Err(Refusal::staged(format!(
                "Invalid value({value}) for option {name}: workers would read it as false. Give true or false"
            ))),
            _ => Err(self.failed("set")),
        }
    }

    /// What is said, and whether anything has changed.
    fn apply(&self, session: &mut ReplicationSession, is_default: bool) -> (&'static str, bool) {
        match &self.config {
            SessionConfig::Get(_) => ("", false),
            SessionConfig::Set(name, value) => {
                let name = name.replace('_', "-");
                let is_so = is_default && session.setting(&name).is_none();
                let changes = !is_so && session.set(&name, Some(value));
                (if changes { "config-set successful" } else { "" }, changes)
            }
            SessionConfig::Reset(name) => {
                ("config-del successful", session.set(&name.replace('_', "-"), None))
            }
        }
    }
}

#[async_trait]
impl Operation for ConfigureSession {
    fn access(&self) -> Access {
        let changes = !matches!(self.config, SessionConfig::Get(_));
        Access::change_if(changes, &self.named.primary)
    }

    async fn run(&self, cx: &PlanContext<'_>, reply: &mut Dict) -> Result<Option<Commit>, Refusal> {
        let volume = self.named.volume(cx.view)?;
        let session = self.named.find(volume)?;
        let is_default = self.check(cx).await?;
        let work = cx.node.workdir.display();
        put_workdir(cx, reply);
        let folder = session.secondary.folder(&volume.name);
        reply.set_str("conf_path", format!("{work}/geo-replication/{folder}/gsyncd.conf"));
        let mut said = ("", false);
        let after =
            changed(volume, session.number, |session| said = self.apply(session, is_default));
        let (text, changes) = said;
        match (changes, text) {
            (false, "") => Ok(None),
            (false, text) => Ok(Some(Commit::note(text))),
            (true, text) => {
                Ok(Some(Commit { note: Some(text.to_owned()), ..Commit::volume(after) }))
            }
        }
    }
}
