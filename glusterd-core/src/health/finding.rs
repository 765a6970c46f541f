//! What is wrong in a pool: each finding has a code, a reason and a way out.

use serde::{Deserialize, Serialize};
use std::cmp::Reverse;
use utoipa::ToSchema;

/// Part of a remedy: the commands that take the bricks from a node that is gone for good.
pub(super) const TAKE_BRICKS: &str = "'gluster volume replace-brick', in a volume without copies 'remove-brick ... force', which gives up their files";

#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema,
)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// Worth knowing; the pool is well all the same.
    #[default]
    Notice,
    /// Something will be lost or stop if one more thing goes wrong, or soon.
    Warning,
    /// Something is lost or has stopped.
    Error,
}

impl Severity {
    pub fn word(self) -> &'static str {
        match self {
            Severity::Notice => "notice",
            Severity::Warning => "warning",
            Severity::Error => "error",
        }
    }
}

/// Programs read it as JSON: fields are added, never renamed, and codes keep their meaning.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct Finding {
    pub code: String,
    pub severity: Severity,
    /// A brick, a node, a volume, or nothing for the pool: with the code it tells findings apart.
    pub about: String,
    /// The volume that it concerns.
    pub volume: Option<String>,
    pub reason: String,
    /// What to do, with the command where there is one.
    pub remedy: String,
    /// Seconds since 1970.
    pub since: u64,
}

/// A finding of no volume, without the time.
pub(super) fn finding(
    code: &str,
    severity: Severity,
    about: &str,
    reason: String,
    remedy: String,
) -> Finding {
    let (code, about) = (code.to_owned(), about.to_owned());
    Finding { code, severity, about, reason, remedy, ..Finding::default() }
}

/// All findings of a pool, as the elected node has judged them last.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct PoolHealth {
    /// When, in seconds since 1970 by the clock of that node.
    pub at: u64,
    /// That node's name.
    pub by: String,
    /// How far the clock that most nodes agree with is ahead of that node's, in seconds.
    pub pool_clock_ahead_s: i64,
    /// The worst first.
    pub findings: Vec<Finding>,
    /// Further findings that have no room here.
    pub more: usize,
}

/// The code of the warning about a brick with files that wait to be healed.
pub const HEAL_WAITS: &str = "heal-waits";

/// A record of the coordination service has room for so many.
const FINDINGS_MAX: usize = 500;

impl PoolHealth {
    /// `None`: nothing is wrong.
    pub fn worst(&self) -> Option<Severity> {
        self.findings.iter().map(|finding| finding.severity).max()
    }

    /// Whether warnings with this code may be among the findings that have no room here.
    pub fn may_omit_warning(&self, code: &str) -> bool {
        let comes_later = |last: &Finding| {
            (Reverse(last.severity), last.code.as_str()) > (Reverse(Severity::Warning), code)
        };
        self.more > 0 && !self.findings.last().is_some_and(comes_later)
    }

    /// The findings in order, each since when it was first found.
    pub fn new(at: u64, by: &str, mut findings: Vec<Finding>, before: &PoolHealth) -> PoolHealth {
        findings.sort_by(|a, b| {
            let key = |finding: &Finding| (finding.code.clone(), finding.about.clone());
            b.severity.cmp(&a.severity).then_with(|| key(a).cmp(&key(b)))
        });
        let more = findings.len().saturating_sub(FINDINGS_MAX);
        findings.truncate(FINDINGS_MAX);
        for finding in &mut findings {
            let is_same = |old: &&Finding| old.code == finding.code && old.about == finding.about;
            finding.since = before.findings.iter().find(is_same).map_or(at, |old| old.since);
        }
        PoolHealth { at, by: by.to_owned(), findings, more, pool_clock_ahead_s: 0 }
    }
}

pub(super) fn of_volume(volume: &str, finding: Finding) -> Finding {
    Finding { volume: Some(volume.to_owned()), ..finding }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn finding(code: &str, about: &str, severity: Severity) -> Finding {
        Finding { code: code.into(), about: about.into(), severity, ..Finding::default() }
    }

    #[test]
    fn the_worst_comes_first_and_time_counts_from_the_first_sight() {
        let first = vec![finding("a", "x", Severity::Warning)];
        let before = PoolHealth::new(10, "n", first, &PoolHealth::default());
        let now = vec![
            finding("a", "x", Severity::Warning),
            finding("a", "y", Severity::Warning),
            finding("b", "x", Severity::Error),
        ];
        let now = PoolHealth::new(20, "n", now, &before);
        let shown: Vec<(&str, &str, u64)> =
            now.findings.iter().map(|f| (&*f.code, &*f.about, f.since)).collect();
        assert_eq!(shown, [("b", "x", 20), ("a", "x", 10), ("a", "y", 20)]);
        assert_eq!((now.worst(), now.more), (Some(Severity::Error), 0));
    }

    #[test]
    fn a_record_has_room_for_the_worst() {
        let many = (0..600).map(|n| finding("a", &n.to_string(), Severity::Warning));
        let all = many.chain([finding("z", "", Severity::Error)]).collect();
        let health = PoolHealth::new(1, "n", all, &PoolHealth::default());
        assert_eq!((health.findings.len(), health.more), (500, 101));
        assert_eq!(health.findings[0].code, "z");
    }

    #[test]
    fn it_is_known_which_warnings_may_have_had_no_room() {
        let may_omit = |count: usize, code: &str, severity: Severity| {
            let all = (0..count).map(|n| finding(code, &n.to_string(), severity)).collect();
            PoolHealth::new(1, "n", all, &PoolHealth::default()).may_omit_warning("m")
        };
        assert!(may_omit(501, "a", Severity::Warning) && may_omit(501, "m", Severity::Warning));
        assert!(may_omit(501, "z", Severity::Error));
        assert!(!may_omit(500, "a", Severity::Warning));
        assert!(!may_omit(501, "z", Severity::Warning) && !may_omit(501, "a", Severity::Notice));
    }
}
