//! The channel file, in which one cluster publishes the releases that it has run for long enough, for other clusters to follow (ADR
//! 0041).

use std::collections::BTreeMap;

use belay_facts::{Digest, K3sVersion, Span};
use belay_plan::{Goal, Plan};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::{History, PastRun};

const FORMAT: &str = "channel/v1";
/// A cluster that is more releases behind than this needs manual intervention anyway.
const MAX_RELEASES: usize = 30;

/// Readers ignore unknown fields, so that the publishing cluster can run a later version of Belay.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChannelFile {
    belay: String,
    /// The oldest first.
    releases: Vec<Published>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Published {
    release: K3sVersion,
    /// The digests of the binaries that ran on the publishing cluster, by architecture.
    binaries: BTreeMap<String, Digest>,
    /// When the cluster was upgraded to this release.
    since: Timestamp,
}

impl ChannelFile {
    /// The maximum size of a channel file, in bytes.
    pub const LONGEST: usize = 256 * 1024;

    /// Returns what the cluster publishes now. It is derived from the journals alone, so a rollback or a later follow-up withdraws a
    /// release. `running` contains the releases of the nodes, and `after` is how long a release must run before it is published.
    #[must_use]
    pub fn of_history(history: &History, running: &[K3sVersion], after: Span, now: Timestamp) -> Self {
        let mut releases: BTreeMap<&K3sVersion, Published> = BTreeMap::new();
        let mut rest = history.0.as_slice();
        while let Some((run, later)) = rest.split_first() {
            rest = later;
            if run.goal != Goal::Upgrade || !run.has_committed() {
                continue;
            }
            let Some(since) = run.aftermath.ended else { continue };
            let has_regression = history.0.iter().any(|any| any.to == run.to && any.worse().next().is_some());
            let mut upgrades = history.0.iter().rev().filter(|any| any.goal == Goal::Upgrade && any.to == run.to);
            let lacks_add_on = upgrades.find_map(|any| any.has_add_ons) == Some(false);
            let is_unverified = history.0.iter().any(|any| any.to == run.to && any.changed().next().is_some());
            if has_regression || is_unverified || lacks_add_on || is_undone(run, later, running) {
                releases.remove(&run.to);
            } else if has_run_long_enough(run, later, after, now) {
                let binaries = binaries_of(history.0.get(..history.0.len() - later.len()).unwrap_or_default(), &run.to);
                releases.insert(&run.to, Published { release: run.to.clone(), binaries, since });
            }
        }
        let too_old = releases.len().saturating_sub(MAX_RELEASES);
        Self { belay: FORMAT.to_owned(), releases: releases.into_values().skip(too_old).collect() }
    }

    /// Removes withdrawn releases and adds none. Used when the policy, the time or the running releases are unknown.
    #[must_use]
    pub fn without_withdrawn(mut self, history: &History) -> Self {
        let not_withdrawn = Self::of_history(history, &[], Span::ZERO, Timestamp::MAX);
        self.releases.retain(|it| not_withdrawn.releases.iter().any(|other| other.release == it.release));
        self
    }

    /// # Errors
    /// A clause that explains why the text is not a channel file.
    pub fn read(text: &str) -> Result<Self, String> {
        let file: serde_json::Value = serde_json::from_str(text.trim_start_matches('\u{feff}'))
            .map_err(|error| format!("it is not JSON ({error})"))?;
        match file.get("belay").and_then(serde_json::Value::as_str) {
            Some(FORMAT) => Self::deserialize(file).map_err(|error| error.to_string()),
            Some(other) => Err(format!(
                "its format is `{}`, and this Belay reads `{FORMAT}`",
                other.escape_debug().take(40).collect::<String>()
            )),
            None => Err(format!("it lacks `\"belay\": \"{FORMAT}\"`")),
        }
    }

    /// The same releases give the same bytes, so Git sees only real changes.
    #[must_use]
    pub fn to_text(&self) -> String {
        serde_json::to_string_pretty(self).unwrap_or_default() + "\n"
    }

    /// Chooses the release for a cluster whose oldest node runs `oldest`: the newest that one upgrade can reach, or else the next one.
    #[must_use]
    pub fn release_for(&self, oldest: &K3sVersion) -> Option<&K3sVersion> {
        let all = || self.releases.iter().map(|it| &it.release);
        let reachable = all().filter(|it| *it > oldest && it.minor <= oldest.minor.saturating_add(1)).max();
        reachable.or_else(|| all().filter(|it| *it > oldest).min()).or_else(|| all().max())
    }

    /// # Errors
    /// If the plan installs a binary that the file does not name.
    pub fn ensure_names(&self, plan: &Plan) -> Result<(), String> {
        let to = &plan.to;
        let published = self.releases.iter().find(|it| it.release == *to);
        let published =
            published.ok_or_else(|| format!("the upgrade path includes {to}, which is not in the channel file"))?;
        plan.nodes.iter().flat_map(|node| &node.artifacts).try_for_each(|it| match published.binaries.get(&it.arch) {
            Some(digest) if *digest == it.sha256 => Ok(()),
            Some(digest) => Err(format!(
                "the mirror's binary does not match the channel file: got {} for {}, expected {digest}",
                it.sha256, it.arch
            )),
            None => Err(format!(
                "the channel file has no binary of {to} for {}, because the publishing cluster has no node of that \
                 architecture",
                it.arch
            )),
        })
    }
}

/// Whether the upgrade was rolled back. A manual rollback, or one from another machine, is visible only in what the nodes run now, or
/// ran before a later upgrade.
fn is_undone(run: &PastRun, later: &[PastRun], running: &[K3sVersion]) -> bool {
    let undoes = |other: &PastRun| match other.goal {
        Goal::Restore => other.gave_up.is_some() && other.to < run.to,
        _ => other.gave_up.as_ref() == Some(&run.to) || other.to > run.to && other.from < run.to,
    };
    later.iter().any(undoes) || running.iter().max().is_some_and(|newest| *newest < run.to)
}

/// Whether the release ran for at least `after`, counted until the next upgrade. Any follow-up that was due in that period must have
/// run.
fn has_run_long_enough(run: &PastRun, later: &[PastRun], after: Span, now: Timestamp) -> bool {
    let Some(since) = run.aftermath.ended else { return false };
    let Ok(publishable_at) = since.checked_add(after.duration()) else { return false };
    let next = later.iter().find(|other| other.has_changed_k3s() && other.to != run.to);
    publishable_at <= next.and_then(|next| next.aftermath.ended).unwrap_or(now)
        && run.aftermath.follow_ups.due(since, publishable_at).is_none()
}

/// The release may have been installed by several runs, each on some of the nodes.
fn binaries_of(until_now: &[PastRun], release: &K3sVersion) -> BTreeMap<String, Digest> {
    let runs = until_now.iter().filter(|run| run.goal == Goal::Upgrade && run.to == *release);
    runs.flat_map(|run| run.binaries.clone()).collect()
}
