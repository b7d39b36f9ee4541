//! The part of a plan for one node. `lint.rs` has its rules, and `inverse.rs` derives its rollback.

use belay_checks::{Acceptance, Finding};
use belay_facts::{BackupReason, Destination, Digest, Facts, K3sVersion, RollbackMode, Span};
use belay_steps::Asked;
use serde::{Deserialize, Serialize};

use crate::{
    AddOns, ApplicationCheck, Expect, GateName, Goal, HostWork, LastDrill, PlanError, Preconditions, Restarts,
    RestoreSource, RollbackPlan, Step, StepKind,
};

/// What a run will do on one node, in which order, and how it rolls back. Plans are immutable: any change produces a new plan.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct NodePlan {
    pub belay: String,
    /// The date and the first 4 hex digits of the digest. The run of the plan has the same id.
    pub id: String,
    #[serde(default, skip_serializing_if = "Goal::is_upgrade")]
    pub goal: Goal,
    /// Digest of the facts from which the plan was made.
    pub parent: Digest,
    pub cluster: ClusterRef,
    /// How Belay reaches the node. `None` if the node is the machine on which the plan was made.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ssh: Option<Destination>,
    pub from: K3sVersion,
    pub to: K3sVersion,
    pub artifacts: Vec<Artifact>,
    /// The state to restore. Each plan with the goal `restore` has one, and so does the rehearsal of a rollback.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restore: Option<RestoreSource>,
    /// What an upgrade or its rollback does to K3s' add-ons. `None` in other plans, and in those of early versions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub add_ons: Option<AddOns>,
    /// How the run rolls back. `way_back.class` is the rollback mode.
    pub way_back: RollbackPlan,
    /// In rollback mode `binary`: the node verifies the data first, and the rollback copy is restored only if the data has a problem.
    /// In plans from earlier versions, any failed health check causes it to be restored.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub verifies_data: bool,
    /// The charts that must not be reinstalled during the run, such as `kube-system/traefik-crd`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub guarded_charts: Vec<String>,
    pub expect: Expect,
    /// The directory on the coordinator for a copy of the backup, so that it is not lost with the node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup_to: Option<String>,
    /// The age public keys that encrypt every copy of the backup that leaves the node.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub encrypt_to: Vec<String>,
    /// Whether the run starts the K3s in the backup as an isolated clone.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub boot_backup: bool,
    /// Why a backup is taken, if that does not follow from the goal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<BackupReason>,
    /// The backup copy on the coordinator from which the clone is made. If `None`, it is made from a new backup of the node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clone_from: Option<String>,
    /// The result of the last rollback drill. Set only in the plan of an upgrade.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_drill: Option<LastDrill>,
    pub accepted: Vec<Acceptance>,
    /// The checks of the user's applications.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub checks: Vec<ApplicationCheck>,
    /// The names of the application checks that the user skipped.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub skipped_checks: Vec<String>,
    /// What the `routes` health check cannot test the way real clients see it, each as a sentence.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unwatched: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restarts: Option<Restarts>,
    /// The storage class from which the canary volume comes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub volume_class: Option<String>,
    #[serde(default, skip_serializing_if = "HostWork::is_empty")]
    pub host: HostWork,
    #[serde(rename = "waves", with = "crate::file::one_wave")]
    pub work: NodeWork,
    #[serde(rename = "material")]
    pub preconditions: Preconditions,
    /// SHA-256 of the canonical JSON of this plan without `id` and `digest`.
    pub digest: Digest,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct ClusterRef {
    /// UID of the namespace kube-system.
    pub id: String,
    pub ca: Digest,
}

/// The K3s binary for an architecture, identified by its digest.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Artifact {
    pub name: String,
    pub arch: String,
    pub sha256: Digest,
    /// The size in bytes.
    pub size: u64,
    /// Where it came from. Only shown to users; the digest identifies the binary.
    pub source: String,
    /// Why its digest is trusted, such as `digest pinned by hand`.
    pub trust: String,
}

/// A node and its forward steps.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeWork {
    /// The group name, such as `server`. A single-node plan uses it for its only group.
    pub group: String,
    pub node: String,
    pub steps: Vec<Step>,
}

impl NodePlan {
    /// Checks that the facts on which the plan is based are unchanged and that no finding blocks it.
    ///
    /// # Errors
    /// `Stale` lists everything that changed, `Blocked` the findings.
    pub fn ensure_still_valid(&self, facts: &Facts, findings: &[Finding]) -> Result<(), PlanError> {
        let now = Preconditions::of(facts).ok_or(PlanError::Facts)?;
        let mut changed = self.preconditions.changed(&now);
        if self.goal == Goal::Upgrade {
            changed.extend(self.host.changed_hooks(self.node(), facts));
        }
        if !changed.is_empty() {
            return Err(PlanError::Stale(changed));
        }
        let blocking: Vec<Finding> =
            findings.iter().filter(|finding| belay_checks::blocks(std::slice::from_ref(*finding))).cloned().collect();
        if blocking.is_empty() { Ok(()) } else { Err(PlanError::Blocked(blocking)) }
    }

    /// The name of the node that this plan is for.
    #[must_use]
    pub fn node(&self) -> &str {
        &self.work.node
    }

    /// All forward steps, in order.
    pub fn steps(&self) -> impl Iterator<Item = &Step> {
        self.work.steps.iter()
    }

    /// Inserts an optional step at its place in the order.
    pub(crate) fn add_step(&mut self, kind: StepKind, deadline: Span) {
        let order = self.goal.steps(self.way_back.class, &[self.wanted_steps(), vec![kind]].concat());
        let later_kinds: Vec<&StepKind> = order.iter().skip_while(|other| **other != kind).collect();
        let index = self.work.steps.iter().take_while(|step| !later_kinds.contains(&&step.kind)).count();
        self.work.steps.insert(index, Step::new(&self.work.node, "", kind, deadline));
    }

    /// Removes the baseline, and the health checks that compare with it.
    pub(crate) fn drop_baseline(&mut self) {
        self.work.steps.retain(|step| step.kind != StepKind::Baseline);
        for step in &mut self.work.steps {
            let dropped: Vec<GateName> = step.gates.extract_if(.., |gate| gate.is(Asked::AgainstBaseline)).collect();
            step.not_asked.extend(dropped);
        }
    }

    /// Adds a health check to each step that runs it.
    pub(crate) fn add_gate(&mut self, gate: GateName) {
        for step in self.work.steps.iter_mut().filter(|step| step.can_run_check(gate)) {
            step.gates.push(gate);
            step.gates.sort();
        }
    }

    /// Whether the plan restores one of several servers that form a new etcd cluster together, or a server with an external database.
    #[must_use]
    pub fn is_restored_together(&self) -> bool {
        self.restore.as_ref().is_some_and(|source| source.together.is_some())
    }

    /// Whether the node has an API server that the health checks query.
    #[must_use]
    pub fn has_api(&self) -> bool {
        self.steps().any(|step| step.gates.contains(&GateName::Readyz))
    }

    /// Whether the node is a server. Every agent has the rollback mode `Swap`, and no server has it.
    pub(crate) fn is_server(&self) -> bool {
        self.way_back.class != RollbackMode::Swap
    }

    /// Whether the node is a server with only etcd.
    #[must_use]
    pub fn has_only_etcd(&self) -> bool {
        self.way_back.class.has_shared_datastore() && !self.has_api()
    }

    #[must_use]
    pub fn has_step(&self, kind: StepKind) -> bool {
        self.steps().any(|step| step.kind == kind)
    }

    /// Whether the run makes a backup on the node.
    #[must_use]
    pub fn backs_up(&self) -> bool {
        self.has_step(StepKind::Backup)
    }

    /// Why the run makes that backup.
    #[must_use]
    pub fn backup_reason(&self) -> BackupReason {
        self.reason.unwrap_or(match self.goal {
            Goal::Backup => BackupReason::ByHand,
            Goal::Upgrade => BackupReason::Upgrade,
            Goal::Reboot => BackupReason::Reboot,
            Goal::Restore => BackupReason::Restore,
            Goal::Rehearse | Goal::Drill => BackupReason::Unknown,
        })
    }

    /// The artifact for a node's architecture.
    #[must_use]
    pub fn artifact(&self, arch: &str) -> Option<&Artifact> {
        self.artifacts.iter().find(|artifact| artifact.arch == arch)
    }
}
