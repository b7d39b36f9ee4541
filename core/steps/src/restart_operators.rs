//! The step `restart-operators` tests, before the upgrade, whether each operator can start a new pod. A *copy* is an additional pod
//! that Belay starts and deletes again.

use belay_facts::Span;
use serde::{Deserialize, Serialize};

use crate::{Applies, Declaration, Idempotence, LeftOpen, OpenKind, Run, Shown};

/// No further restart is started after this time.
pub const RESTARTS_TIME: Span = Span::seconds(10 * 60);

/// The health check `operators` tests the operators again in the soak. It attributes a failure to the release only if the operator
/// started successfully in this step.
pub(crate) const DECLARATION: Declaration = Declaration {
    title: "Test the operators",
    done: "Tested the operators",
    applies: Applies::if_wanted(&[Run::Upgrade, Run::Member]),
    precondition: "the Deployment is ready, a second pod can run safely, and its node has the memory",
    effect: "starts and deletes a copy of each operator; with `--restart`, replaces one of its pods instead",
    proof: "which of them start on the previous version",
    undo: "a copy is deleted; an old pod that still runs returns to its ReplicaSet",
    idempotence: Idempotence::Repeat,
    deadline: "no test starts after 10 min; the run continues without the rest",
    lasts: |_| RESTARTS_TIME,
    request: |_| None,
    shows: &[Shown::text("says", "{}")],
};

pub struct RestartOperators;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestartsProof {
    pub says: String,
    pub restarts: Vec<Restart>,
}

/// The outcome of restarting one workload.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Restart {
    /// Such as `Deployment cert-manager/cert-manager`.
    pub workload: String,
    #[serde(flatten)]
    pub outcome: RestartOutcome,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", tag = "outcome", content = "why")]
pub enum RestartOutcome {
    Started,
    /// The process in its container fails. The string contains its last log line.
    Failed(String),
    Untested(String),
    /// Someone deleted the workload or its new pod, or scaled it to zero.
    Gone,
}

impl Restart {
    /// The report entry for a restart that did not verify the workload, and that does not count against the release.
    #[must_use]
    pub fn left_open(&self) -> Option<LeftOpen> {
        let workload = &self.workload;
        let (namespace, name) = workload.split_once(' ').and_then(|(_, it)| it.split_once('/')).unwrap_or_default();
        let (says, next) = match &self.outcome {
            RestartOutcome::Started | RestartOutcome::Gone => return None,
            RestartOutcome::Failed(why) => (
                format!("{workload} could not start a new pod even before the upgrade: {why}"),
                format!(
                    "fix {workload} before its next restart: k3s kubectl -n {namespace} describe deployment {name}"
                ),
            ),
            RestartOutcome::Untested(why) => (
                format!("{workload} was not shown to start on the new version: {why}"),
                format!(
                    "restart it yourself, while a rollback is cheap: k3s kubectl -n {namespace} rollout restart deployment {name}"
                ),
            ),
        };
        Some(LeftOpen { what: OpenKind::Operator, name: workload.clone(), says, next })
    }
}
