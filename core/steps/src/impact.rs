//! How the applications were affected after K3s started.

use belay_facts::UnhealthyObject;
use belay_posture::Comparison;
use belay_vitals::Changes;
use serde::{Deserialize, Serialize};

use crate::{LeftOpen, WatchedSite};

/// The part that the results of `gate` and `soak` share. A field is `None` if the step did not check it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Impact {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disturbed: Option<Disturbed>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sites: Option<Vec<WatchedSite>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub left_open: Option<Vec<LeftOpen>>,
    /// The unhealthy objects that their owners have changed since the run started.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub changed: Option<Vec<UnhealthyObject>>,
    /// The add-ons of an earlier version that did not recover.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unfinished: Option<String>,
    /// Why the Ingress routes did not pass their health check on an earlier version. `sites` is empty if Belay could not probe them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub routes_problem: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub posture: Option<Comparison>,
    /// What the new version does differently.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub changes: Option<Changes>,
}

impl Impact {
    /// Whether something was unhealthy or unverified, although the step succeeded.
    #[must_use]
    pub fn has_problem(&self) -> bool {
        self.unfinished.is_some()
            || self.routes_problem.is_some()
            || self.left_open.as_ref().is_some_and(|open| !open.is_empty())
            || self.changed.as_ref().is_some_and(|changed| !changed.is_empty())
    }
}

/// What happened to the pods that ran before, so that it can be compared with the preview.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Disturbed {
    /// The number of pods that ran on the nodes before the run.
    pub pods: usize,
    /// Pods in which a container was restarted.
    pub restarted: Vec<String>,
    /// Pods that were replaced or deleted.
    pub replaced: Vec<String>,
}

impl Disturbed {
    /// The number of pods that were restarted or replaced.
    #[must_use]
    pub const fn count(&self) -> usize {
        self.restarted.len() + self.replaced.len()
    }
}
