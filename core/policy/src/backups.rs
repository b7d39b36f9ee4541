//! Decides when a scheduled backup is due, and when to notify users that one is missing.

use belay_checks::RECONCILIATION_INTERVAL;
use belay_facts::{Retention, Span};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::{BackupsSpec, Field, WrongField, read_duration};

const HOUR: u64 = 60 * 60;
const DAY: u64 = 24 * HOUR;
const MAX_KEPT: u16 = 400;

/// What the key `backups` of a valid policy asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RegularBackups {
    pub every: Span,
    pub retention: Retention,
}

impl RegularBackups {
    pub(crate) fn of_spec(spec: &BackupsSpec) -> Result<Self, WrongField> {
        let every = spec.every.as_deref().map_or(Ok(Span::seconds(DAY)), read_duration).ok();
        let every = every.filter(|it| (HOUR..=31 * DAY).contains(&it.as_seconds()));
        let read_count = |key, number: Option<i32>, default| {
            let number = u16::try_from(number.unwrap_or(default)).ok().filter(|it| *it <= MAX_KEPT);
            number.ok_or_else(|| Field::Backups(key).wrong(format!("specify a number from 0 to {MAX_KEPT}")))
        };
        Ok(Self {
            every: every
                .ok_or_else(|| Field::Backups("every").wrong("specify a duration from 1h to 31d, such as 1d"))?,
            retention: Retention::Periods {
                daily: read_count("keepDaily", spec.keep_daily, 7)?,
                weekly: read_count("keepWeekly", spec.keep_weekly, 4)?,
                monthly: read_count("keepMonthly", spec.keep_monthly, 6)?,
            },
        })
    }
}

/// The state of scheduled backups, kept between reconciliations. It survives periods in which the policy cannot be read.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", default)]
pub struct BackupMemory {
    pub every: Span,
    /// When a reconciliation first saw the key `backups`.
    pub since: Timestamp,
    /// The start time of the last backup that was verified on the node.
    pub last: Option<Timestamp>,
    /// The start time of the last attempt, unless it succeeded.
    pub attempt: Option<Timestamp>,
    pub failure: Option<String>,
    /// Why the last backup is not in the bucket. A failed upload does not require a new backup.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub upload_failure: Option<String>,
    /// Whether users have been notified of the current problem.
    pub is_told: bool,
}

/// Whether `seconds` have elapsed, less half a reconciliation period. Without that margin, each backup would be one reconciliation
/// later than the previous one. A clock that was set back also counts as elapsed time.
fn has_passed(seconds: u64, since: Option<Timestamp>, now: Timestamp) -> bool {
    since.is_none_or(|since| {
        now.duration_since(since).as_secs().unsigned_abs() + RECONCILIATION_INTERVAL.as_seconds() / 2 >= seconds
    })
}

impl BackupMemory {
    /// Whether a backup is due. A failed backup is retried every hour. `has_share` is false while the directory for the second
    /// copy is unavailable; only the regular schedule applies then.
    #[must_use]
    pub fn is_due(&self, now: Timestamp, has_share: bool) -> bool {
        let is_wanted = has_passed(self.every.as_seconds(), self.last, now) || self.failure.is_some() && has_share;
        is_wanted && has_passed(HOUR, self.attempt, now)
    }

    /// When the next backup becomes overdue. This allows for an upgrade that delays it by some hours.
    #[must_use]
    pub fn overdue_at(&self) -> Timestamp {
        let (last, wait) = self.last.map_or((self.since, Span::ZERO), |last| (last, self.every));
        last.checked_add((wait + Span::seconds(6 * HOUR)).duration()).unwrap_or(Timestamp::MAX)
    }

    /// What is wrong, as a clause.
    #[must_use]
    pub fn trouble(&self, now: Timestamp) -> Option<String> {
        let overdue =
            || format!("the scheduled backup is overdue: none was taken since {:.0}", self.last.unwrap_or(self.since));
        let failed = self.failure.as_ref().map(|why| format!("the scheduled backup failed: {why}"));
        failed.or_else(|| (now > self.overdue_at()).then(overdue)).or_else(|| self.upload_failure.clone())
    }
}
