//! The problems that remain open after a run, and how Belay later recognises that one is resolved.

use belay_facts::{ClusterFacts, K3sVersion, NodePod, UnhealthyObject, Workload};
use belay_vitals::full_name;
use serde::{Deserialize, Serialize};

/// A problem that remains after a run has ended: something that the run did not achieve, or made worse.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeftOpen {
    pub what: OpenKind,
    /// The workload, chart, node, control or directory.
    pub name: String,
    /// What Belay saw, as a clause.
    pub says: String,
    /// What to do about it.
    pub next: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum OpenKind {
    /// A workload or a chart of K3s itself.
    AddOn,
    /// A chart of the user.
    Chart,
    /// An application that does not start after a rollback or a restore.
    Workload,
    /// A workload whose start on the new version could not be verified.
    Operator,
    /// An APIService or a GitOps object that has failed, or a kind of them that could not be read.
    Object,
    /// An object that is unhealthy after its owner changed it.
    Changed,
    Node,
    /// A node that joined during the run, and has a different version.
    NewNode,
    Control,
    /// A directory with audit logs or etcd snapshots that a rollback or restore could not keep in place.
    History,
    /// A systemd unit that stopped with K3s, and is not running.
    Unit,
}

impl LeftOpen {
    /// The name of the entry for add-ons whose pods did not become ready.
    pub const ROLLOUTS: &str = "rollouts";

    /// The name of the entry for workloads that Belay could not read.
    pub const ALL_WORKLOADS: &str = "workloads";

    #[must_use]
    pub fn changed(UnhealthyObject { name, says }: &UnhealthyObject) -> Self {
        let object = name.split_once(' ').and_then(|(kind, rest)| Some((kind.to_lowercase(), rest.split_once('/')?)));
        let next = match object {
            Some((kind, (namespace, short))) => {
                format!("check {name}: k3s kubectl -n {namespace} describe {kind} {short}")
            }
            None => format!("check {name}"),
        };
        Self { what: OpenKind::Changed, name: name.clone(), says: format!("{name} {says}"), next }
    }

    /// Whether a health check found this problem.
    #[must_use]
    pub const fn is_about_health(&self) -> bool {
        !matches!(self.what, OpenKind::Node | OpenKind::NewNode | OpenKind::History | OpenKind::Unit)
    }

    /// Whether the affected workloads have all their pods ready. A pod without a Deployment, StatefulSet or DaemonSet is not listed
    /// among the workloads, so its entry stays unresolved.
    fn is_workload_healthy(&self, now: &ClusterFacts) -> bool {
        let is_affected = |it: &&Workload| self.name == Self::ALL_WORKLOADS || full_name(it) == self.name;
        let is_healthy = |all: &Vec<Workload>| all.iter().filter(is_affected).all(|it| it.ready >= it.desired);
        !self.name.starts_with("Pod ") && now.workloads.as_ref().is_some_and(is_healthy)
    }

    /// Whether the workload was deleted, or has other pods than at the end of the run. The facts include the pods of only one node.
    fn has_new_pod(&self, then: Option<&ClusterFacts>, now: &ClusterFacts) -> bool {
        let pods = |cluster: &ClusterFacts| {
            let is_of_workload = |pod: &&NodePod| {
                pod.owner.as_ref().is_some_and(|it| it.replacen(' ', &format!(" {}/", pod.namespace), 1) == self.name)
            };
            Some(Vec::from_iter(cluster.pods.as_ref()?.pods.iter().filter(is_of_workload).map(|pod| pod.uid.clone())))
        };
        let is_deleted = now.workloads.iter().flatten().all(|it| full_name(it) != self.name);
        is_deleted || then.and_then(pods).zip(pods(now)).is_some_and(|(then, now)| then != now)
    }

    /// Whether the cluster shows that the problem is resolved. `then` is the cluster at the end of the run that installed `version`.
    #[must_use]
    pub fn is_over(&self, then: Option<&ClusterFacts>, now: &ClusterFacts, version: &K3sVersion) -> bool {
        let images = |cluster: &ClusterFacts| {
            Some(cluster.workloads.as_ref()?.iter().find(|it| full_name(it) == self.name).map(|it| it.images.clone()))
        };
        let has_job =
            |cluster: &ClusterFacts| Some(cluster.chart_jobs.as_ref()?.iter().any(|job| job.name == self.name));
        match self.what {
            OpenKind::Node => now.nodes.iter().all(|node| node.name != self.name || node.kubelet == version.tag()),
            OpenKind::NewNode => {
                let new_node = now.nodes.iter().find(|node| node.name == self.name);
                new_node.is_none_or(|new_node| {
                    now.nodes.iter().filter(|node| node.is_server()).all(|server| server.kubelet == new_node.kubelet)
                })
            }
            // The facts have neither routes nor the pods of other nodes, so only a follow-up can tell.
            OpenKind::Changed => false,
            OpenKind::Control | OpenKind::History | OpenKind::Unit => false,
            OpenKind::Operator => self.has_new_pod(then, now) && self.is_workload_healthy(now),
            OpenKind::Object => {
                now.unhealthy_objects.as_ref().is_some_and(|all| all.iter().all(|it| it.name != self.name))
            }
            OpenKind::Workload => self.is_workload_healthy(now),
            _ if self.name == Self::ROLLOUTS => now
                .workloads
                .as_ref()
                .is_some_and(|all| all.iter().all(|it| it.namespace != "kube-system" || it.ready >= it.desired)),
            OpenKind::AddOn | OpenKind::Chart => {
                let has_new_images = then.and_then(images).zip(images(now)).is_some_and(|(then, now)| then != now);
                let is_job_gone = then.and_then(has_job) == Some(true) && has_job(now) == Some(false);
                has_new_images || is_job_gone
            }
        }
    }
}
