//! The state that a server keeps between reconciliations.

use std::collections::BTreeMap;

use belay_checks::Wanted;
use belay_facts::K3sVersion;
use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

use crate::{BackupMemory, PolicyStatus, Proposal, RebootAttempt, State};

/// Network links to remote sites are often down for a while, and nobody wants a notification each time.
const SHORT_OUTAGE: SignedDuration = SignedDuration::from_hours(6);

/// What users have set with `belay auto`. A reconciliation only reads it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", default)]
pub struct Switch {
    pub enabled: bool,
    pub paused_until: Option<Timestamp>,
}

impl Switch {
    /// What prevents a reconciliation from starting a run that stops K3s.
    #[must_use]
    pub fn why_inactive(&self, now: Timestamp) -> Option<&'static str> {
        if !self.enabled {
            return Some("the policy is disabled");
        }
        self.paused_until.is_some_and(|end| now < end).then_some("the policy is paused")
    }
}

/// What reconciliations have observed and which notification they sent. Only a reconciliation writes it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", default)]
pub struct Memory {
    /// By channel and release, such as `stable v1.36.5+k3s1`.
    first_seen: BTreeMap<String, Timestamp>,
    pub proposal: Option<Proposal>,
    pub refusal: Option<Refusal>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub download: Option<EarlyDownload>,
    /// The release that a reconciliation rehearsed before the window, and the versions that the nodes ran at that time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rehearsed: Option<(K3sVersion, Vec<K3sVersion>)>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub open_rehearsal: Option<OpenRehearsal>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reboot: Option<RebootAttempt>,
    /// `None` if the policy does not schedule backups.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backups: Option<BackupMemory>,
    /// The time of the last cleanup, and the latest run at that time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cleaned: Option<(Timestamp, String)>,
    pub last_pass: Option<Pass>,
    /// The status that users were last notified of.
    pub told: Option<PolicyStatus>,
}

/// Why the last plan could not be created. The status persists outside the window, so that users see it in the morning.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Refusal {
    pub at: Timestamp,
    /// The options of `belay upgrade` that were refused.
    pub options: Vec<String>,
    #[serde(rename = "outlook")]
    pub status: PolicyStatus,
}

impl Refusal {
    /// Planning logs in to every node, so outside the window it is retried only once an hour. A missing fact is retried without that
    /// delay.
    #[must_use]
    pub fn is_fresh(&self, now: Timestamp) -> bool {
        self.status.state != State::NoAnswer && now.duration_since(self.at).abs() < SignedDuration::from_hours(1)
    }
}

/// The last attempt to download a release before its window.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct EarlyDownload {
    pub at: Timestamp,
    /// The release that the policy wanted.
    pub release: K3sVersion,
    pub running: Vec<K3sVersion>,
    /// The hop that is in the cache now. `None` if the attempt has failed.
    pub got: Option<K3sVersion>,
}

impl EarlyDownload {
    /// Whether no new download attempt is needed now. A failed attempt is retried every hour.
    #[must_use]
    pub fn settles(&self, release: &K3sVersion, running: &[K3sVersion], now: Timestamp) -> bool {
        let is_fresh = now.duration_since(self.at).abs() < SignedDuration::from_hours(1);
        self.release == *release && self.running == running && (self.got.is_some() || is_fresh)
    }
}

/// A rehearsal that started but has no result. It may have brought the machine down, so reconciliations do not repeat it soon.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OpenRehearsal {
    pub at: Timestamp,
    pub release: K3sVersion,
    /// Earlier versions did not store it.
    pub code: Option<belay_facts::ErrorCode>,
    pub why: String,
}

impl OpenRehearsal {
    /// Whether this rehearsal is recent enough to prevent another one of `release`.
    #[must_use]
    pub fn holds_back(&self, release: &K3sVersion, now: Timestamp) -> bool {
        self.release == *release && now.duration_since(self.at).abs() < SignedDuration::from_hours(12)
    }
}

/// The outcome of a reconciliation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Pass {
    pub at: Timestamp,
    /// Since when all reconciliations have ended in this state.
    pub since: Timestamp,
    #[serde(flatten)]
    pub status: PolicyStatus,
}

impl Memory {
    /// Records that the policy or its channel specifies this release, and returns when it first did.
    pub fn see(&mut self, wanted: &Wanted, release: &K3sVersion, now: Timestamp) -> Timestamp {
        let key = match wanted {
            Wanted::Channel(channel) => format!("{channel} {release}"),
            Wanted::Release(_) | Wanted::Patch(_) => release.tag(),
        };
        *self.first_seen.entry(key).or_insert(now)
    }

    /// Records the outcome of a reconciliation.
    pub fn note_pass(&mut self, status: PolicyStatus, at: Timestamp) {
        let same = self.last_pass.as_ref().filter(|last| last.status.state == status.state);
        self.last_pass = Some(Pass { at, since: same.map_or(at, |last| last.since), status });
    }

    /// Whether the last reconciliation got no response, but the outage is still too short for a notification.
    #[must_use]
    pub fn is_in_short_outage(&self) -> bool {
        self.last_pass.as_ref().is_some_and(|pass| {
            pass.status.state == State::NoAnswer && pass.at.duration_since(pass.since) < SHORT_OUTAGE
        })
    }

    /// The status of the last reconciliation, if nobody has been notified of it. A run sends its own notifications.
    #[must_use]
    pub fn news(&self) -> Option<&PolicyStatus> {
        let now = &self.last_pass.as_ref()?.status;
        let was_notified = self.told.as_ref().is_some_and(|told| {
            (told.state, &told.release, &told.run, &told.newer_plan)
                == (now.state, &now.release, &now.run, &now.newer_plan)
        });
        (!was_notified && !matches!(now.state, State::Due | State::Running) && !self.is_in_short_outage())
            .then_some(now)
    }
}
