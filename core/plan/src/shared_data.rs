//! Decides whether an earlier version of K3s may start on the data that a later one has written (ADR 0052).

use belay_facts::{Chart, DatastoreKind, Facts, K3sVersion, NodeFacts, NodeRole, RollbackMode, Span};

use crate::{AddOns, CHART_JOBS, PlanRequest, Refusal, RollbackPlan};

/// Two minor versions between which a rollback that keeps the data has been tested on a real K3s.
struct TestedPair {
    earlier: u32,
    later: u32,
    /// What the later one enables by default, and the earlier one does not.
    features: &'static [&'static str],
}

const TESTED_PAIRS: [TestedPair; 1] = [TestedPair {
    earlier: 35,
    later: 36,
    features: &["MutatingAdmissionPolicies", "creating Services whose names start with a digit"],
}];

fn tested_pair(one: &K3sVersion, other: &K3sVersion) -> Option<&'static TestedPair> {
    let minors = (one.minor.min(other.minor), one.minor.max(other.minor));
    TESTED_PAIRS.iter().find(|pair| (pair.earlier, pair.later) == minors && one.major == other.major)
}

/// The features that a rollback between these versions switches off. `None` if Belay does not know them.
#[must_use]
pub fn disabled_features(from: &K3sVersion, to: &K3sVersion) -> Option<&'static [&'static str]> {
    tested_pair(from, to).map(|pair| pair.features)
}

/// Why `earlier` may be unable to run on the data of `later`. `None` for the same minor version, or a tested pair.
pub(crate) fn why_versions_differ(earlier: &K3sVersion, later: &K3sVersion) -> Option<String> {
    let (earlier_minor, later_minor) = (earlier.minor_name(), later.minor_name());
    (earlier_minor != later_minor && tested_pair(earlier, later).is_none())
        .then(|| format!("Kubernetes {earlier_minor} has not been tested on the data of {later_minor}"))
}

pub(crate) fn has_etcd(node: &NodeFacts) -> bool {
    node.datastore.as_ref().is_some_and(|datastore| datastore.kind == DatastoreKind::Etcd)
}

/// Why the earlier version may be unable to read the data.
pub(crate) fn version_obstacles(node: &NodeFacts, from: &K3sVersion, request: &PlanRequest) -> Vec<String> {
    let mut obstacles = Vec::from_iter(why_versions_differ(from, &request.to));
    let etcd = request.parts.iter().find(|part| part.name == "etcd");
    if has_etcd(node) && etcd.is_none_or(crate::Part::may_move) {
        obstacles.push(match etcd.and_then(crate::Part::moved) {
            Some((old, new)) => format!("etcd changes from {old} to {new}"),
            None => "the etcd version of one of the releases is unknown".to_owned(),
        });
    }
    obstacles
}

/// Why Belay cannot prevent K3s from uninstalling a Helm release in a rollback, and how the user can prevent it.
pub(crate) fn chart_obstacle(facts: &Facts, node: &NodeFacts, add_ons: Option<&AddOns>) -> Option<String> {
    let charts = facts.cluster.iter().flat_map(|cluster| cluster.charts.iter().flatten());
    let add_ons = add_ons.filter(|add_ons| add_ons.listed);
    let changes_traefik = add_ons.is_none_or(|it| it.outgoing_traefik.is_some());
    let reruns_jobs = add_ons.is_none_or(|it| it.replaced.iter().any(|it| it.workload == CHART_JOBS));
    // The node cannot read the status of a release in an encrypted Secret.
    let is_encrypted = node.config.is_on("secrets-encryption");
    let is_exposed = |chart: &&Chart| {
        let is_unprotected = chart.reinstalls() && (chart.configured || !chart.packaged);
        is_unprotected && (chart.packaged && changes_traefik || is_encrypted && reruns_jobs)
    };
    let names: Vec<&str> = charts.filter(is_exposed).map(|chart| chart.name.as_str()).collect();
    (!names.is_empty()).then(|| {
        format!(
            "K3s would uninstall the chart {} if it failed in a rollback. To prevent that, set `failurePolicy: abort` in its \
             HelmChartConfig",
            names.join(", ")
        )
    })
}

/// The rollback mode to use if the user has not chosen one. It matters only on a single server.
#[must_use]
pub fn default_rollback_mode(facts: &Facts, request: &PlanRequest) -> RollbackMode {
    let keeps_data = |node: &NodeFacts| {
        let from = node.binary.as_ref().and_then(|binary| binary.version.as_ref());
        from.is_some_and(|from| version_obstacles(node, from, request).is_empty())
            && chart_obstacle(facts, node, request.add_ons.get(&node.name)).is_none()
    };
    let mut servers = facts.nodes.iter().filter(|node| node.role == NodeRole::Server);
    if servers.all(keeps_data) { RollbackMode::Binary } else { RollbackMode::Keep }
}

impl RollbackPlan {
    /// The rollback plan for mode `binary-only`, which starts the previous binary on the current data.
    ///
    /// # Errors
    /// If the earlier version may be unable to read the data.
    pub(crate) fn keeping_data(
        facts: &Facts,
        node: &NodeFacts,
        from: &K3sVersion,
        request: &PlanRequest,
        estimate: Span,
    ) -> Result<Self, Refusal> {
        let against = version_obstacles(node, from, request);
        if !against.is_empty() {
            return Err(Refusal::Binary { from: from.clone(), to: request.to.clone(), against });
        }
        let (earlier, later) = (from.minor_name(), request.to.minor_name());
        let why = if earlier == later {
            format!("both releases have Kubernetes {later}")
        } else {
            format!("Kubernetes {earlier} has been tested on the data of {later}")
        };
        let risk = chart_obstacle(facts, node, request.add_ons.get(&node.name))
            .map(|risk| format!(". However, {risk}"))
            .unwrap_or_default();
        Ok(Self::with_fallback(why + &risk, estimate))
    }

    /// A rollback that keeps the data, and falls back to the rollback copy if the previous binary cannot use it.
    pub(crate) fn with_fallback(why: String, estimate: Span) -> Self {
        let loses = "nothing, unless the data is damaged or cannot be served. Belay then restores the rollback copy, and lists \
                     the writes since the restart";
        Self { class: RollbackMode::Binary, estimate, point_of_no_return: None, why, loses: loses.to_owned() }
    }
}
