//! What may keep a session with another site, in words for operators.
//!
//! Pure. A new one is a variant with its words and its remedy.

use crate::model::{ReplicationSession, Volume};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SessionTrouble {
    KeyRefused,
    HostUnknown,
    HostKeyChanged,
    HostSilent,
    WorkersFail,
    /// Bricks do not tell their workers of changes.
    Unheard,
    /// Files arrive empty.
    LosesFiles,
    /// This node's clock is not that of the others, or was set back. Workers skip changes that are dated before the
    /// last one that was sent.
    ClockOff,
}

/// What `ssh` says, and what that means.
const COMPLAINTS: &[(&str, SessionTrouble)] = &[
    ("Permission denied", SessionTrouble::KeyRefused),
    ("Could not resolve hostname", SessionTrouble::HostUnknown),
    ("Host key verification failed", SessionTrouble::HostKeyChanged),
    ("Connection refused", SessionTrouble::HostSilent),
    ("Connection timed out", SessionTrouble::HostSilent),
    ("No route to host", SessionTrouble::HostSilent),
];

impl SessionTrouble {
    /// Fits into a column of the status.
    pub fn words(self) -> &'static str {
        match self {
            SessionTrouble::KeyRefused => "SSH key not accepted",
            SessionTrouble::HostUnknown => "Host unknown",
            SessionTrouble::HostKeyChanged => "Host key has changed",
            SessionTrouble::HostSilent => "Host not reachable",
            SessionTrouble::WorkersFail => "See gsyncd.log",
            SessionTrouble::Unheard => "No news from brick",
            SessionTrouble::LosesFiles => "Files may arrive empty",
            SessionTrouble::ClockOff => "Clock is off",
        }
    }

    /// Whether these are the words of a trouble that workers do not notice: their status is fine while files are lost.
    pub fn goes_unnoticed(words: &str) -> bool {
        [SessionTrouble::LosesFiles, SessionTrouble::ClockOff]
            .iter()
            .any(|one| one.words() == words)
    }

    /// Whether `ssh` does not get in at the other site.
    pub fn is_of_login(self) -> bool {
        COMPLAINTS.iter().any(|(_, trouble)| *trouble == self)
    }

    pub fn remedy(self, volume: &Volume, session: &ReplicationSession) -> String {
        let (name, secondary) = (&volume.name, &session.secondary);
        let command = format!("gluster volume geo-replication {name} {secondary}");
        match self {
            SessionTrouble::KeyRefused => format!(
                "Bring the keys of all nodes there: 'gluster system:: execute gsec_create', then '{command} \
                 {}'",
                create(session)
            ),
            SessionTrouble::HostUnknown => {
                format!("Let every node know {}, by DNS or /etc/hosts", secondary.host)
            }
            SessionTrouble::HostKeyChanged => format!(
                "If {0} was set up anew, forget its old key on every node: 'ssh-keygen -R {0}'",
                secondary.host
            ),
            SessionTrouble::HostSilent => {
                format!("See whether {} is up and the nodes reach its port for ssh", secondary.host)
            }
            SessionTrouble::WorkersFail => format!(
                "Look into gsyncd.log below /var/log/glusterfs/geo-replication/{}",
                secondary.folder(name)
            ),
            SessionTrouble::Unheard => {
                "Nothing: the session is started anew, and reads what it has missed".to_owned()
            }
            SessionTrouble::LosesFiles => format!("'{command} config sync-method tarssh'"),
            SessionTrouble::ClockOff => format!(
                "Let all nodes get their time from the same servers: 'timedatectl set-ntp true'. Changes \
                 made meanwhile may be missing at the other site. To send everything again: '{command} \
                 stop', 'delete reset-sync-time', {}, 'start'",
                anew(session)
            ),
        }
    }
}

/// The commands that create the session again with its settings. Without `ignore-deletes` it would delete files at the other site.
fn anew(session: &ReplicationSession) -> String {
    let settings =
        session.settings.iter().map(|(name, value)| format!(", 'config {name} \"{value}\"'"));
    format!("'{}'{}", create(session), String::from_iter(settings))
}

/// Without the session's port the command would try port 22.
fn create(session: &ReplicationSession) -> String {
    let port = session.setting("ssh-port").map(|port| format!("ssh-port {port} "));
    format!("create {}push-pem force", port.unwrap_or_default())
}

pub fn complaint(said: &str) -> SessionTrouble {
    let found = COMPLAINTS.iter().find(|(text, _)| said.contains(text));
    found.map_or(SessionTrouble::WorkersFail, |(_, trouble)| *trouble)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_session_that_is_made_anew_gets_its_settings_back() {
        let mut session = crate::supervise::sample::session("far::sv");
        session.set("ignore-deletes", Some("true"));
        session.set("ssh-port", Some("2222"));
        let volume = crate::supervise::sample::volume("v", &["/b"]);
        let remedy = SessionTrouble::ClockOff.remedy(&volume, &session);
        for step in ["'create ssh-port 2222 push-pem force'", "'config ignore-deletes \"true\"'"] {
            assert!(remedy.contains(step), "{remedy}");
        }
        let remedy = SessionTrouble::KeyRefused.remedy(&volume, &session);
        assert!(remedy.ends_with("far::sv create ssh-port 2222 push-pem force'"), "{remedy}");
    }

    #[test]
    fn what_ssh_says_is_understood() {
        let check = |said: &str, want| assert_eq!(complaint(said), want, "{said}");
        check("root@node3: Permission denied (publickey).", SessionTrouble::KeyRefused);
        check("ssh: Could not resolve hostname node9: No", SessionTrouble::HostUnknown);
        check("ssh: connect to host x port 22: Connection refused", SessionTrouble::HostSilent);
        check("usage: gsyncd", SessionTrouble::WorkersFail);
    }
}
