use serde::{Deserialize, Serialize};

/// How a cluster has behaved since a run committed, compared with the time before it. Only `belay check --since` reads
/// it. Parts that could not be read are `None`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Since {
    pub run: String,
    /// How long ago the run ended.
    pub minutes: u64,
    /// Nodes on which K3s exited unexpectedly and systemd restarted it.
    pub k3s_restarts: Option<Vec<K3sRestarts>>,
    /// Workloads in which a container has restarted.
    pub pod_restarts: Option<Vec<PodRestarts>>,
    /// Errors that the old version never logged.
    pub errors: Option<Vec<NewErrorSince>>,
    pub latencies: Option<Vec<LatencySince>>,
    /// Ingress routes that responded before the run and no longer do. Each entry has both responses.
    pub lost_sites: Option<Vec<String>>,
    /// Workloads with fewer ready pods than before the run, each with its numbers.
    pub lost_workloads: Option<Vec<String>>,
    /// APIServices, Flux objects and Argo CD Applications that were healthy before the run and report a failure now.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unhealthy_objects: Option<Vec<String>>,
    /// Objects that are unhealthy after their owner changed them. They do not appear in the other lists.
    pub changed: Vec<crate::UnhealthyObject>,
    /// Services of K3s' add-ons that were seen to be exposed more widely than before the run, each with what changed.
    pub wider_services: Vec<String>,
    /// Resources that nodes were short of while the run was in progress on them.
    pub shortages: Vec<ShortageSince>,
}

impl Since {
    /// The name under which a failed read of workloads, pods or Services is listed among the unread facts.
    pub const UNREAD: &str = "since.cluster";

    /// The title of the finding about [`Self::unhealthy_objects`].
    pub const UNHEALTHY_OBJECTS: &str = "An APIService or a GitOps object has failed since the upgrade";
    pub const UNHEALTHY_OBJECTS_RULE: &str = "belay-since-unhealthy-objects";
    pub const NEW_ERRORS_RULE: &str = "belay-since-new-errors";
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct K3sRestarts {
    pub node: String,
    pub count: u32,
}

/// How often the containers of a workload restarted since the run, and how often before it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PodRestarts {
    /// Such as `Deployment shop/web`.
    pub workload: String,
    pub count: u32,
    pub per_day: u64,
    pub per_day_before: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NewErrorSince {
    pub node: String,
    /// The source file and the message, without numbers and names.
    pub kind: String,
    pub count: u64,
}

/// The 99th percentile of request latency.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LatencySince {
    /// `API` or `datastore`.
    pub what: String,
    pub before_ms: u64,
    pub now_ms: u64,
    /// How many requests there were since the run, or before it if those are fewer.
    pub requests: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ShortageSince {
    pub node: String,
    /// `CPU`, `memory` or `disk`.
    pub what: String,
    pub seconds: u64,
}
