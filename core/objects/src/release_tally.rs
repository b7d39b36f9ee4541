//! The status and content of each Helm release. The records come from the datastore or from the API, in any order.

use std::collections::{BTreeMap, BTreeSet};

use belay_facts::{HelmRelease, HelmReleases, ReleaseApis, ReleaseChart};

use crate::release::{self, Content};

/// The name prefix of a Secret or ConfigMap that contains a Helm release record.
pub const HELM_RECORD: &str = "sh.helm.release.v1.";

/// Helm gives up after five minutes by default. Until then a pending release is not stuck.
const STUCK_AFTER_SECONDS: u64 = 6 * 60;

/// Keeps the names of the APIs in a record and the versions of its chart, and nothing else of its content.
#[derive(Debug, Default)]
pub struct ReleaseTally {
    /// The newest revision that is deployed, by namespace and name.
    deployed: BTreeMap<(String, String), Revision>,
    /// The newest revision with any other status.
    others: BTreeMap<(String, String), Revision>,
    /// The size of all records so far, unpacked.
    inflated: usize,
}

#[derive(Debug)]
struct Revision {
    labels: HelmRelease,
    created_unix: Option<i64>,
    /// `None` if the record could not be decoded.
    content: Option<Content>,
}

impl ReleaseTally {
    /// `record` is the field `release` of the Secret or ConfigMap, as Helm wrote it.
    pub fn add(&mut self, labels: HelmRelease, created_unix: Option<i64>, record: Option<&[u8]>) {
        let key = (labels.namespace.clone(), labels.name.clone());
        let newest = if labels.status == "deployed" { &mut self.deployed } else { &mut self.others };
        if newest.get(&key).is_some_and(|known| known.labels.revision > labels.revision) {
            return;
        }
        // Helm never applies these again.
        let content = match labels.status.as_str() {
            "uninstalled" | "superseded" => Some(Content::default()),
            _ => record.and_then(|record| release::content(record, &mut self.inflated)),
        };
        newest.insert(key, Revision { labels, created_unix, content });
    }

    /// `now_unix` is when the records were read or copied.
    #[must_use]
    pub fn finish(mut self, now_unix: i64) -> HelmReleases {
        let mut pending = Vec::new();
        let mut releases = Vec::new();
        let mut charts = Vec::new();
        let mut failed = Vec::new();
        let names: BTreeSet<(String, String)> = self.deployed.keys().chain(self.others.keys()).cloned().collect();
        for name in names {
            let (newest, older_deployed) = match (self.deployed.remove(&name), self.others.remove(&name)) {
                (Some(deployed), Some(other)) if other.labels.revision > deployed.labels.revision => {
                    (other, Some(deployed))
                }
                (Some(newest), _) | (None, Some(newest)) => (newest, None),
                (None, None) => continue,
            };
            let Revision { labels, created_unix, content: newest_content } = newest;
            // Helm upgrades from the deployed revision, and not from a later one that has failed (`pkg/action/upgrade.go`).
            let (revision, content) = match older_deployed {
                Some(deployed) if labels.status != "uninstalled" => (deployed.labels.revision, deployed.content),
                _ => (labels.revision, newest_content),
            };
            let (apis, chart) = content.map(|content| (content.apis, content.chart)).unzip();
            if let Some(chart) = chart.flatten() {
                charts.push(ReleaseChart { namespace: labels.namespace.clone(), name: labels.name.clone(), ..chart });
            }
            if apis.as_ref().is_none_or(|apis| !apis.is_empty()) {
                let (namespace, name) = (labels.namespace.clone(), labels.name.clone());
                releases.push(ReleaseApis { namespace, name, revision, apis });
            }
            let is_old = created_unix.is_none_or(|created| now_unix.abs_diff(created) >= STUCK_AFTER_SECONDS);
            let is_pending = labels.status.starts_with("pending-");
            // A release that is stuck in `pending-*` counts as failed, because K3s' helm-install job marks it as failed before it retries.
            // A recent one may still be in progress.
            let has_failed = if is_pending { is_old } else { HelmRelease::counts_as_failed(&labels.status) };
            if has_failed {
                failed.push(labels.clone());
            }
            if is_pending && is_old {
                pending.push(labels);
            }
        }
        HelmReleases {
            pending_releases: Some(pending),
            failed_releases: Some(failed),
            releases: Some(releases),
            release_charts: Some(charts),
        }
    }
}
