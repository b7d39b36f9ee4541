//! The plan and its file.
//!
//! Owns the format, the digest, reading and writing, and the check whether a plan still fits the cluster. `planner.rs`
//! and `restore_planner.rs` make plans, `lint.rs` has their rules, and `inverse.rs` derives the way back.

use belay_checks::{Acceptance, Finding};
use belay_facts::{BackupReason, Destination, Digest, Facts, K3sVersion};
use serde::{Deserialize, Serialize};

use crate::outline::{collect_unknown_fields, digest_of};
use crate::yaml::read_plan_yaml;
use crate::{
    AddOns, Changed, ClusterLint, Expect, Goal, HostWork, LastDrill, Lint, Material, Outline, OwnCheck, RestoreSource,
    Step, WayBack,
};

/// The value of `belay` in the first line of a plan file.
pub const FORMAT: &str = "plan/v1";

/// What a run will do, in which order, and how it goes back. Plans are immutable: a change makes another plan.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Plan {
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
    /// The state to restore. Exactly the plans with the goal `restore` have one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restore: Option<RestoreSource>,
    /// What an upgrade or its rollback does to K3s' add-ons. `None` in other plans, and in those of early versions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub add_ons: Option<AddOns>,
    pub way_back: WayBack,
    pub expect: Expect,
    /// The directory on the coordinator for a copy of the backup, so that it is not lost with the node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup_to: Option<String>,
    /// The public keys (age) to which every copy of the backup is encrypted that leaves the node.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub encrypt_to: Vec<String>,
    /// Whether the run starts the K3s in the backup as an isolated clone.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub boot_backup: bool,
    /// Why a backup is taken, if the goal does not say it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<BackupReason>,
    /// The copy of a backup on the coordinator from which the clone is made. `None`: from a new backup of the node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clone_from: Option<String>,
    /// How the last drill of the way back went. Only the plan of an upgrade says it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_drill: Option<LastDrill>,
    pub accepted: Vec<Acceptance>,
    /// The checks of the user's applications.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub checks: Vec<OwnCheck>,
    /// The names of those that the user left out.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub skipped_checks: Vec<String>,
    /// What the gate `routes` cannot see as visitors do, each as a sentence.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unwatched: Vec<String>,
    #[serde(default, skip_serializing_if = "HostWork::is_empty")]
    pub host: HostWork,
    pub waves: Vec<Wave>,
    pub material: Material,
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
    /// Bytes.
    pub size: u64,
    /// Where it came from. Only shown to users; the digest decides.
    pub source: String,
    /// What the trust in its digest rests on, such as `digest pinned by hand`.
    pub trust: String,
}

/// Nodes that are changed together.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Wave {
    pub name: String,
    pub nodes: Vec<String>,
    pub steps: Vec<Step>,
}

/// Why a plan file cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum PlanError {
    #[error("the plan could not be read: {0}")]
    Yaml(String),
    #[error("the plan is of format `{0}`, but this version of Belay reads `{FORMAT}`")]
    Format(String),
    #[error("the plan was made by a later Belay: this version, {own}, does not know {}", .0.join(", "), own = env!("CARGO_PKG_VERSION"))]
    LaterVersion(Vec<String>),
    #[error("the plan was edited after it was made: its digest says {said}, its content gives {is}")]
    Edited { said: Digest, is: Digest },
    #[error("the plan breaks a rule for plans: {}", .0.iter().map(ToString::to_string).collect::<Vec<_>>().join("; "))]
    Lint(Vec<Lint>),
    #[error("the plan breaks a rule for plans: {}", .0.iter().map(ToString::to_string).collect::<Vec<_>>().join("; "))]
    ClusterLint(Vec<ClusterLint>),
    #[error("the plan is stale: {}", .0.iter().map(|c| format!("{} was {} and is {}", c.what, c.was, c.is)).collect::<Vec<_>>().join("; "))]
    Stale(Vec<Changed>),
    #[error("findings block the plan now: {}", crate::refusal::list_findings(.0))]
    Blocked(Vec<Finding>),
    #[error("the facts are incomplete: the API, the unit, the binary or the datastore could not be read")]
    Facts,
}

impl PlanError {
    /// Removes the parser's prefix `error: `, because the message completes our own sentence.
    pub(crate) fn yaml(error: &serde_saphyr::Error) -> Self {
        let message = error.to_string();
        Self::Yaml(message.strip_prefix("error: ").unwrap_or(&message).to_owned())
    }
}

impl Plan {
    /// Reads a plan file. Refuses it if its digest is wrong or if it breaks a rule.
    ///
    /// # Errors
    /// If the file is not a valid plan.
    pub fn from_yaml(text: &str) -> Result<Self, PlanError> {
        let plan = Self::read_complete(text)?;
        let lints = plan.lint();
        if lints.is_empty() { Ok(plan) } else { Err(PlanError::Lint(lints)) }
    }

    /// Reads the plan of an existing run. Plans of early versions have no guard; Belay reports on their runs and
    /// continues them all the same.
    ///
    /// # Errors
    /// If the file is not a valid plan.
    pub fn from_run_yaml(text: &str) -> Result<Self, PlanError> {
        let plan = Self::read_complete(text)?;
        let lints = plan.lints_of_run();
        if lints.is_empty() { Ok(plan) } else { Err(PlanError::Lint(lints)) }
    }

    /// The rules that the plan of an existing run breaks. It may lack a guard, as plans of early versions do.
    #[must_use]
    pub fn lints_of_run(&self) -> Vec<Lint> {
        let mut lints = self.lint();
        lints.retain(|lint| !matches!(lint, Lint::Unguarded { .. }));
        lints
    }

    /// Reads a plan with a valid digest, all of which this version knows.
    fn read_complete(text: &str) -> Result<Self, PlanError> {
        Self::outline(text)?.into_plan()
    }

    /// Reads a plan as far as this version knows it, even if a later version made it. Only for reports, never to act.
    ///
    /// # Errors
    /// If the format is unknown or the digest is wrong.
    pub fn outline(text: &str) -> Result<Outline, PlanError> {
        #[derive(Deserialize)]
        struct Head {
            belay: String,
        }
        let head: Head = read_plan_yaml(text).map_err(|e| PlanError::yaml(&e))?;
        if head.belay != FORMAT {
            return Err(PlanError::Format(head.belay.chars().take(40).collect()));
        }
        let read = read_plan_yaml::<Self>(text).map_err(|e| PlanError::yaml(&e)).and_then(|plan| {
            let is = plan.content_digest();
            if is != plan.digest {
                return Err(PlanError::Edited { said: plan.digest, is });
            }
            let mut unknown = Vec::new();
            let written = read_plan_yaml(text).map_err(|e| PlanError::yaml(&e))?;
            collect_unknown_fields(&written, &serde_json::to_value(&plan).unwrap_or_default(), &mut unknown);
            match unknown.first() {
                None => Ok(Outline { plan: Some(plan), unknown }),
                Some(field) => Err(PlanError::Yaml(format!("{field} was added to it"))),
            }
        });
        // The error may only mean that a later version made the plan, with parts that this version does not know.
        read.or_else(|error| Outline::read_later_plan(text).filter(|outline| !outline.unknown.is_empty()).ok_or(error))
    }

    /// The content of the plan file.
    ///
    /// # Errors
    /// Only if a value cannot be written as YAML, which would be a bug.
    pub fn to_yaml(&self) -> Result<String, PlanError> {
        serde_saphyr::to_string(self).map_err(|e| PlanError::Yaml(e.to_string()))
    }

    /// The digest of everything except `id` and `digest`.
    #[must_use]
    pub fn content_digest(&self) -> Digest {
        digest_of(serde_json::to_value(self).unwrap_or_default())
    }

    /// Checks that the facts on which the plan is based are unchanged and that no finding blocks it.
    ///
    /// # Errors
    /// `Stale` lists everything that changed, `Blocked` the findings.
    pub fn ensure_still_valid(&self, facts: &Facts, findings: &[Finding]) -> Result<(), PlanError> {
        let now = Material::of(facts).ok_or(PlanError::Facts)?;
        let mut changed = self.material.changed(&now);
        changed.extend(self.host.changed_hooks(self.node(), facts).filter(|_| self.goal == Goal::Upgrade));
        if !changed.is_empty() {
            return Err(PlanError::Stale(changed));
        }
        let blocking: Vec<Finding> =
            findings.iter().filter(|finding| belay_checks::blocks(std::slice::from_ref(*finding))).cloned().collect();
        if blocking.is_empty() { Ok(()) } else { Err(PlanError::Blocked(blocking)) }
    }

    /// Sets the digest and the id.
    pub(crate) fn sign(&mut self, date: jiff::civil::Date) {
        self.digest = self.content_digest();
        self.id = format!("{date}-{}", self.digest.short(4));
    }

    /// The name of the node that this plan is for.
    #[must_use]
    pub fn node(&self) -> &str {
        self.waves.iter().flat_map(|wave| &wave.nodes).next().map_or("", String::as_str)
    }

    /// All steps of the way forward, in order.
    pub fn steps(&self) -> impl Iterator<Item = &Step> {
        self.waves.iter().flat_map(|wave| &wave.steps)
    }

    /// Whether the plan restores one of several servers, which begin a new cluster of etcd together, or a
    /// server of an external database.
    #[must_use]
    pub fn is_restored_together(&self) -> bool {
        self.restore.as_ref().is_some_and(|source| source.together.is_some())
    }

    /// Whether the node has an API that the gates ask.
    #[must_use]
    pub fn has_api(&self) -> bool {
        self.steps().any(|step| step.gates.contains(&crate::GateName::Readyz))
    }

    /// Whether the node is a server with only etcd.
    #[must_use]
    pub fn has_only_etcd(&self) -> bool {
        self.way_back.class.is_of_member() && !self.has_api()
    }

    /// Whether the run makes a backup on the node.
    #[must_use]
    pub fn backs_up(&self) -> bool {
        self.steps().any(|step| step.kind == crate::StepKind::Backup)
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
