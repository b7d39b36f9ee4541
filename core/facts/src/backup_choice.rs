//! Selects the last good backup and the backups to retain. The selection does not use the current time, so a wrong clock cannot
//! make all backups look old (ADR 0044).

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use jiff::civil::Date;
use jiff::tz::TimeZone;
use serde::{Deserialize, Serialize};

use crate::{BackupOrigin, BackupReason};

/// A verified backup on a node, or a copy of one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KnownBackup {
    pub run: String,
    pub taken_at: Timestamp,
    pub origin: BackupOrigin,
    /// A rollback may need it, or it was imported.
    pub is_pinned: bool,
}

/// Which backups are retained in addition to the last good backup of each cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Retention {
    /// Retain as few as possible. Applies when a user runs `belay prune` without a policy.
    Least,
    /// Retain all backups. Applies when the policy has no backup settings.
    All,
    /// Retain manual backups, and the last backup of this many days, weeks and months. Periods without a backup do not count.
    Periods { daily: u16, weekly: u16, monthly: u16 },
}

#[derive(Debug, Default)]
pub struct BackupChoice<'a> {
    /// The last good backup of each cluster. The backup of the cluster that should be running comes first.
    pub good: Vec<&'a KnownBackup>,
    /// The backups that can be removed.
    pub spare: Vec<&'a KnownBackup>,
}

/// Selects the last good backups and the removable ones. `prune`, `status`, `restore`, drills and metrics all use this function.
#[must_use]
pub fn choose_backups(backups: &[KnownBackup], retention: Retention) -> BackupChoice<'_> {
    let mut clusters: BTreeMap<&str, Vec<&KnownBackup>> = BTreeMap::new();
    for backup in backups {
        clusters.entry(&backup.origin.cluster).or_default().push(backup);
    }
    let mut choice = BackupChoice::default();
    for (cluster, mut all) in clusters {
        all.sort_by_key(|it| Reverse((it.origin.order, &it.run)));
        let wanted = all.iter().copied().filter(|it| it.origin.reason != BackupReason::Restore);
        // Prefer a backup with a known reason, because any other may contain a damaged state.
        let Some(good) = wanted.min_by_key(|it| it.origin.reason.is_unknown()) else { continue };
        choice.good.push(good);
        if !cluster.is_empty() {
            choice.spare.extend(spare_among(&all, good, retention));
        }
    }
    choice.good.sort_by_key(|it| (it.origin.unconfirmed, Reverse(it.origin.order)));
    choice
}

/// Returns the backups that can be removed. `all` holds the backups of one cluster, newest first.
fn spare_among<'a>(all: &[&'a KnownBackup], good: &KnownBackup, retention: Retention) -> Vec<&'a KnownBackup> {
    let (daily, weekly, monthly) = match retention {
        Retention::All => return Vec::new(),
        Retention::Least => (0, 0, 0),
        Retention::Periods { daily, weekly, monthly } => (daily, weekly, monthly),
    };
    // The newest routine backup in each of the last `count` periods. `insert` is true only for the first backup of a period.
    let last_of_each = |count: u16, period: fn(Date) -> (i16, i16)| {
        let mut covered_periods = BTreeSet::new();
        let routine = all.iter().copied().filter(|it| it.origin.reason.is_routine());
        routine
            .filter(move |it| covered_periods.insert(period(it.taken_at.to_zoned(TimeZone::UTC).date())))
            .take(count.into())
    };
    let days: Vec<&KnownBackup> = last_of_each(daily, |day| (day.year(), day.day_of_year())).collect();
    let weeks = last_of_each(weekly, |day| (day.iso_week_date().year(), day.iso_week_date().week().into()));
    let months = last_of_each(monthly, |day| (day.year(), day.month().into()));
    let retained_runs: BTreeSet<&str> =
        days.iter().copied().chain(weeks).chain(months).map(|it| it.run.as_str()).collect();
    let is_removable = |it: &&KnownBackup| match it.origin.reason {
        _ if it.run == good.run || it.origin.order > good.origin.order => false,
        // The good backup was restored. This newer one may be damaged, but it may also be the only copy of later writes.
        _ if it.taken_at > good.taken_at => false,
        BackupReason::Unknown => false,
        _ if retention == Retention::Least => {
            it.origin.reason != BackupReason::Restore || it.origin.order < good.origin.order
        }
        BackupReason::ByHand | BackupReason::NewCluster => false,
        _ if it.is_pinned => false,
        // With several backups a day, a backup of a damaged state must not displace the last one from before the damage.
        _ if daily > 0 && good.taken_at.duration_since(it.taken_at).as_hours() < 23 => false,
        // This is the only copy of the writes that the restore discarded, so it is retained as long as a daily backup.
        BackupReason::Restore => {
            days.len() == usize::from(daily)
                && days.iter().copied().chain([good]).all(|day| it.origin.order < day.origin.order)
        }
        BackupReason::Regular | BackupReason::Upgrade | BackupReason::Reboot => {
            !retained_runs.contains(it.run.as_str())
        }
    };
    all.iter().copied().filter(is_removable).collect()
}

impl<'a> BackupChoice<'a> {
    /// Returns the last good backup of the cluster that should be running, if `present` identifies a different cluster.
    #[must_use]
    pub fn of_earlier_cluster(&self, present: &str) -> Option<&'a KnownBackup> {
        let expected = self.good.iter().copied().find(|it| !it.origin.cluster.is_empty())?;
        (!present.is_empty() && expected.origin.cluster != present).then_some(expected)
    }
}

impl BackupOrigin {
    /// Returns the origin of a new backup, given the `earlier` backups.
    #[must_use]
    pub fn after(earlier: &[KnownBackup], reason: BackupReason, cluster: String, now_unix: u64) -> Self {
        let is_another_cluster = choose_backups(earlier, Retention::All).of_earlier_cluster(&cluster).is_some();
        let order = earlier.iter().map(|it| it.origin.order.saturating_add(1)).fold(now_unix, u64::max);
        Self { reason, cluster, order, unconfirmed: is_another_cluster && reason != BackupReason::NewCluster }
    }

    /// Records that the cluster was restored from this backup. It now outranks all backups before `order`, which may be damaged.
    pub fn note_restore(&mut self, order: u64) {
        self.order = self.order.max(order);
        self.unconfirmed = false;
    }
}

#[cfg(test)]
mod tests;
