//! Snapshots that are taken by themselves, and how many of them are kept: a volume's `user.snapshots`.
//!
//! The stock CLI takes any `user.` key, and stock's daemon keeps it.

/// `hourly=24,daily=7,weekly=4`; any of the three, once. `off`: none, since `volume reset` leaves it.
pub const SCHEDULE: &str = "user.snapshots";
/// Tells the schedule's snapshots from those of the same name that an administrator has taken.
pub const SCHEDULED: &str = "Taken by the schedule in user.snapshots, which deletes it in its turn";
const KEPT_MAX: usize = 256;
const HOUR_S: u64 = 3600;
const DAY_S: u64 = 24 * HOUR_S;
/// 1970 began on a Thursday.
const MONDAY_S: u64 = 4 * DAY_S;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, derive_more::Display)]
#[display(rename_all = "lowercase")]
pub enum SnapshotInterval {
    Hourly,
    Daily,
    Weekly,
}

impl SnapshotInterval {
    const ALL: [SnapshotInterval; 3] =
        [SnapshotInterval::Hourly, SnapshotInterval::Daily, SnapshotInterval::Weekly];

    /// When the interval began that is under way; in UTC, weeks on Monday.
    pub fn begin_s(self, now_s: u64) -> u64 {
        match self {
            SnapshotInterval::Hourly => now_s - now_s % HOUR_S,
            SnapshotInterval::Daily => now_s - now_s % DAY_S,
            SnapshotInterval::Weekly => now_s - (now_s + 7 * DAY_S - MONDAY_S) % (7 * DAY_S),
        }
    }
}

/// Which snapshots, and how many are kept of each.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotSchedule(Vec<(SnapshotInterval, usize)>);

impl SnapshotSchedule {
    /// # Errors
    /// The text for the user.
    pub fn parse(text: &str) -> Result<SnapshotSchedule, String> {
        SnapshotSchedule::read(text).ok_or_else(|| {
            format!(
                "{SCHEDULE} takes how many snapshots are kept, like hourly=24,daily=7,weekly=4, or 'off'"
            )
        })
    }

    fn read(text: &str) -> Option<SnapshotSchedule> {
        let mut schedule = Vec::new();
        if text == "off" {
            return Some(SnapshotSchedule(schedule));
        }
        for part in text.split(',') {
            let (word, kept) = part.trim().split_once('=')?;
            let known =
                SnapshotInterval::ALL.into_iter().find(|known| known.to_string() == word)?;
            let kept = kept.parse().ok().filter(|kept| (1..=KEPT_MAX).contains(kept))?;
            if schedule.iter().any(|(other, _)| *other == known) {
                return None;
            }
            schedule.push((known, kept));
        }
        Some(SnapshotSchedule(schedule))
    }

    pub fn iter(&self) -> impl Iterator<Item = (SnapshotInterval, usize)> {
        self.0.iter().copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn schedules() {
        let parsed = SnapshotSchedule::parse("hourly=24, weekly=4").unwrap();
        let wanted = [(SnapshotInterval::Hourly, 24), (SnapshotInterval::Weekly, 4)];
        assert_eq!(parsed.iter().collect::<Vec<_>>(), wanted);
        assert_eq!(SnapshotSchedule::parse("off").unwrap().iter().count(), 0);
        for bad in
            ["", "hourly", "hourly=0", "hourly=257", "yearly=1", "daily=1,daily=2", "daily=1,"]
        {
            assert!(SnapshotSchedule::parse(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn intervals_begin_on_the_hour_at_midnight_and_on_monday() {
        // Wednesday, 2026-12-23 12:34:56.
        let now = 1_798_029_296;
        let since = |interval: SnapshotInterval| now - interval.begin_s(now);
        assert_eq!(since(SnapshotInterval::Hourly), 34 * 60 + 56);
        assert_eq!(since(SnapshotInterval::Daily), 12 * HOUR_S + 34 * 60 + 56);
        assert_eq!(since(SnapshotInterval::Weekly), 2 * DAY_S + 12 * HOUR_S + 34 * 60 + 56);
    }
}
