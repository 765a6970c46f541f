//! Sessions that replicate a volume to a volume of another site, as `volume geo-replication` names them.
//!
//! Facts: glusterd-geo-rep.c (v10.3), and the files of its `gsyncd`.

use super::names::{NodeId, VolumeId, VolumeName};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt;

/// The volume at the other site: `[USER@]HOST::VOLUME`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct SecondaryVolume {
    /// `None`: root.
    pub user: Option<String>,
    pub host: String,
    pub volume: VolumeName,
}

impl SecondaryVolume {
    /// With or without `ssh://` before and the volume's id behind it. User and host become words of command
    /// lines and parts of paths.
    pub fn parse(text: &str) -> Option<SecondaryVolume> {
        let (login, rest) = text.strip_prefix("ssh://").unwrap_or(text).split_once("::")?;
        let (user, host) = match login.split_once('@') {
            Some((user, host)) => (Some(user), host),
            None => (None, login),
        };
        let is_word = |word: &str| {
            let legal = |c: char| c.is_ascii_alphanumeric() || "._:-".contains(c);
            (1..=200).contains(&word.len())
                && word.starts_with(|c: char| c.is_ascii_alphanumeric() || c == '_' || c == ':')
                && word.chars().all(legal)
        };
        let volume = VolumeName::parse(rest.split(':').next()?)?;
        let is_legal =
            is_word(host) && user.is_none_or(|user| is_word(user) && !user.contains(':'));
        let user = user.filter(|user| *user != "root").map(str::to_owned);
        is_legal.then(|| SecondaryVolume { user, host: host.to_owned(), volume })
    }

    /// Whom the nodes log in as there.
    pub fn login(&self) -> &str {
        self.user.as_deref().unwrap_or("root")
    }

    pub fn url(&self) -> String {
        format!("ssh://{self}")
    }

    /// What the session's folders are called.
    pub fn folder(&self, primary: &VolumeName) -> String {
        format!("{primary}_{}_{}", self.host, self.volume)
    }
}

impl From<SecondaryVolume> for String {
    fn from(volume: SecondaryVolume) -> String {
        volume.to_string()
    }
}

impl TryFrom<String> for SecondaryVolume {
    type Error = &'static str;

    fn try_from(text: String) -> Result<SecondaryVolume, &'static str> {
        SecondaryVolume::parse(&text).ok_or("no volume of another site")
    }
}

impl fmt::Display for SecondaryVolume {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(user) = &self.user {
            write!(f, "{user}@")?;
        }
        write!(f, "{}::{}", self.host, self.volume)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReplicationState {
    Created,
    Started,
    Paused,
    Stopped,
}

impl ReplicationState {
    const ALL: [ReplicationState; 4] = [
        ReplicationState::Created,
        ReplicationState::Started,
        ReplicationState::Paused,
        ReplicationState::Stopped,
    ];

    /// As in `monitor.status`.
    pub fn text(self) -> &'static str {
        match self {
            ReplicationState::Created => "Created",
            ReplicationState::Started => "Started",
            ReplicationState::Paused => "Paused",
            ReplicationState::Stopped => "Stopped",
        }
    }

    pub fn parse(text: &str) -> Option<ReplicationState> {
        ReplicationState::ALL.into_iter().find(|state| state.text() == text)
    }

    /// Some commands on the volume have to wait until it is stopped.
    pub fn is_active(self) -> bool {
        matches!(self, ReplicationState::Started | ReplicationState::Paused)
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicationSession {
    /// N of `secondaryN`, from 1.
    pub number: u32,
    /// The node at which it was created.
    pub owner: NodeId,
    pub secondary: SecondaryVolume,
    /// Nil if an old release has not noted it. The next start does.
    pub remote_id: VolumeId,
    pub state: ReplicationState,
    /// Grows with every start, forced ones too: monitors that have died are started at once then.
    pub starts: u64,
    /// What differs from the installed defaults, by names with `-`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub settings: Vec<(String, String)>,
    /// It comes from one node's files of stock's daemon, and nobody has changed it or decided on it since. That daemon keeps the state
    /// only on nodes with bricks, and gives nothing of it to nodes that are off or join later.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub may_be_incomplete: bool,
}

/// The only values of a switch that `gsyncd` reads as on.
const SWITCH_ON: [&str; 2] = ["true", "True"];

/// Whether a switch of a session is meant to be on, and `gsyncd` reads it as off.
pub fn is_misread_switch(value: &str) -> bool {
    super::boolean(value) == Some(true) && !SWITCH_ON.contains(&value)
}

impl ReplicationSession {
    /// Whether the workers of a set decide by a lock which of them replicates.
    pub fn uses_meta_volume(&self) -> bool {
        self.setting("use-meta-volume").is_some_and(|value| SWITCH_ON.contains(&value))
    }

    /// Adds the state and the settings that it lacks and another node has for it, if it may be incomplete.
    pub fn complete_from(&mut self, other: &ReplicationSession) {
        if !self.may_be_incomplete {
            return;
        }
        if self.state == ReplicationState::Created {
            self.state = other.state;
            self.starts = self.starts.max(other.starts);
        }
        for (name, value) in &other.settings {
            if self.setting(name).is_none() {
                self.set(name, Some(value));
            }
        }
    }

    /// Whether it has a state or a setting that `known` has otherwise, also after [`ReplicationSession::complete_from`].
    pub fn contradicts(&self, known: &ReplicationSession) -> bool {
        let mut known = known.clone();
        known.complete_from(self);
        ![ReplicationState::Created, known.state].contains(&self.state)
            || !self.shared_settings().is_subset(&known.shared_settings())
    }

    /// Whether both have one state and the same settings.
    pub fn is_like(&self, other: &ReplicationSession) -> bool {
        self.state == other.state && self.shared_settings() == other.shared_settings()
    }

    /// Without the checkpoint, for which each of stock's daemons reads its own clock.
    fn shared_settings(&self) -> BTreeSet<&(String, String)> {
        self.settings.iter().filter(|(name, _)| name != "checkpoint").collect()
    }

    /// Whether both are records of one session.
    pub fn is_same_session(&self, other: &ReplicationSession) -> bool {
        self.number == other.number && self.secondary == other.secondary
    }

    /// Secondary, state and settings in one line, which is the same on every node.
    pub fn summary(&self) -> String {
        let settings: BTreeSet<&(String, String)> = self.settings.iter().collect();
        let settings: String =
            settings.iter().map(|(name, value)| format!(" {name}={value}")).collect();
        format!("replication to {}={}{settings}", self.secondary, self.state.text())
    }

    /// What `secondaryN` says in the volume's `info`.
    pub fn info_text(&self) -> String {
        let text = format!("{}:{}", self.owner, self.secondary.url());
        if self.remote_id.0.is_nil() { text } else { format!("{text}:{}", self.remote_id) }
    }

    pub fn setting(&self, name: &str) -> Option<&str> {
        self.settings.iter().find(|(known, _)| known == name).map(|(_, value)| value.as_str())
    }

    /// `None` takes it back. Says whether anything has changed.
    pub fn set(&mut self, name: &str, value: Option<&str>) -> bool {
        if self.setting(name) == value {
            return false;
        }
        match (self.settings.iter_mut().find(|(known, _)| known == name), value) {
            (Some(setting), Some(value)) => value.clone_into(&mut setting.1),
            (None, Some(value)) => self.settings.push((name.to_owned(), value.to_owned())),
            (_, None) => self.settings.retain(|(known, _)| known != name),
        }
        true
    }

    /// Begins the names of the bricks' attributes that say how far the session has come.
    pub fn time_attribute(&self, primary: VolumeId) -> String {
        format!("trusted.glusterfs.{primary}.{}", self.remote_id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_of_the_other_volume() {
        let check = |text: &str, want: Option<&str>| {
            let read = SecondaryVolume::parse(text).map(|secondary| secondary.to_string());
            assert_eq!(read.as_deref(), want, "{text}");
        };
        check("node3::sv", Some("node3::sv"));
        check("root@node3::sv", Some("node3::sv"));
        check("geo@10.1.2.3::sv", Some("geo@10.1.2.3::sv"));
        let id = "00000000-0000-0000-0000-000000000001";
        check(&format!("ssh://geo@node3::sv:{id}"), Some("geo@node3::sv"));
        check("node3:sv", None);
        check("a@b@node3::sv", None);
        check("../x::sv", None);
        check("a/b::sv", None);
        check("-oProxyCommand=x::sv", None);
        check("-x@node3::sv", None);
        check("node3::s/v", None);
        check("::sv", None);
    }

    #[test]
    fn a_setting_changes_in_its_place() {
        let mut session = crate::supervise::sample::session("node3::sv");
        assert!(session.set("a", Some("1")) && session.set("b", Some("2")));
        assert!(session.set("a", Some("3")) && !session.set("a", Some("3")));
        assert_eq!(session.settings, [("a".into(), "3".into()), ("b".into(), "2".into())]);
        assert!(session.set("a", None) && !session.set("a", None));
        assert_eq!(session.setting("b"), Some("2"));
    }
}
