//! Plans that wait for a user's approval, and the approvals.

use belay_checks::Releases;
use belay_facts::{Digest, K3sVersion};
use belay_plan::{NodePlan, Plan};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

/// A plan that a reconciliation created for approval.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Proposal {
    pub id: String,
    pub digest: Digest,
    pub to: K3sVersion,
    /// The versions of the nodes when it was made.
    pub running: Vec<K3sVersion>,
    /// The options of `belay upgrade` with which it was made.
    pub options: Vec<String>,
    terms: Option<Digest>,
}

/// What `belay auto approve` writes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Approval {
    pub plan: Digest,
    pub by: String,
    pub at: Timestamp,
    /// The approval with its signature, for nodes that have approvers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub signed: Option<String>,
}

impl Proposal {
    #[must_use]
    pub fn new(plan: &Plan, running: Vec<K3sVersion>, options: Vec<String>) -> Self {
        Self { id: plan.id.clone(), digest: plan.digest, to: plan.to.clone(), running, options, terms: terms(plan) }
    }

    /// Whether a later plan with the same options does what this one proposed. Its sizes and deadlines may differ.
    #[must_use]
    pub fn covers(&self, plan: &Plan) -> bool {
        self.terms.is_some() && self.terms == terms(plan)
    }
}

/// Whether the next hop toward `release` is a minor version that is new both to the cluster and to Belay's release tables. Belay does
/// not know what that version removes, so it requires an approval regardless of the policy.
#[must_use]
pub fn enters_unknown_minor(releases: &Releases, running: &[K3sVersion], release: &K3sVersion) -> bool {
    let newest = running.iter().map(|tag| tag.minor).max();
    newest.is_some_and(|newest| newest < release.minor && releases.is_later_minor(newest.saturating_add(1)))
}

/// The digest of what an approval covers: the current state of the nodes, the binaries to install, and the user's checks and hooks.
fn terms(plan: &Plan) -> Option<Digest> {
    let binaries = |node: &NodePlan| node.artifacts.iter().map(|artifact| artifact.sha256).collect::<Vec<_>>();
    let mut nodes: Vec<&NodePlan> = plan.nodes.iter().collect();
    // The order of servers changes with the leader of etcd.
    nodes.sort_by_key(|node| node.node());
    let terms = Digest::of_json(
        &nodes.iter().map(|node| (&node.preconditions, binaries(node), &node.checks)).collect::<Vec<_>>(),
    );
    let hooks: Vec<_> = nodes.iter().map(|node| &node.host.hooks).collect();
    // Without hooks, the proposals of earlier versions stay valid.
    if hooks.iter().all(|hooks| hooks.is_empty()) { terms } else { Digest::of_json(&(terms, hooks)) }
}
