//! The state of the mock cluster, which its helpers and API servers share.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};

use belay_facts::Digest;
use belay_steps::{LocalVolumes, Restorable};
use serde_json::Value;

use crate::crashes::Crashes;
use crate::faults::{Failure, Reads};
use crate::neighbour::Neighbour;
use crate::probes::Site;
use crate::replica_sets::Restarts;

pub const OLD: &str = "v1.36.2+k3s1";
pub const NEW: &str = "v1.36.3+k3s1";
pub const CLUSTER_ID: &str = "ab434ebf-2dac-4817-9897-044681445b2d";
pub const ETCD_ID: &str = "a7f3c36c4b26e66f";

/// What is wrong with the release `NEW`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Defect {
    BreaksWorkload,
    CrashesApplication,
    ForgetsRoute,
    BreaksDns,
    OpensPort,
    ExposesService,
    AllowsAnonymous,
    StartsOtherEtcd,
    /// It is not ready, and the node refuses to start the earlier version on its data.
    DamagesData,
}

#[derive(Clone, Debug, Default)]
pub struct Node {
    pub name: String,
    pub address: String,
    /// The version of the installed binary.
    pub version: String,
    pub is_running: bool,
    /// Its disk has restored data, so it is no member of the old etcd cluster.
    pub is_restored: bool,
    pub is_etcd_unhealthy: bool,
    pub joined_later: bool,
    pub starts: u32,
    pub boots: u32,
    pub crashes: Crashes,
    pub open_run: Option<String>,
    /// The proofs of the steps that it has taken, by run and step.
    pub proofs: BTreeMap<(String, String), Value>,
    pub copies: Vec<Restorable>,
}

#[derive(Clone, Debug, Default)]
pub struct Cluster {
    pub nodes: Vec<Node>,
    pub has_etcd: bool,
    pub is_helm_working: bool,
    pub defect: Option<Defect>,
    /// Objects besides those that every mock cluster has, by resource, namespace and name.
    pub objects: BTreeMap<(String, String, String), Value>,
    /// The objects in the rollback copy.
    pub kept_objects: BTreeMap<(String, String, String), Value>,
    /// Objects that a restore brings back.
    pub restored_objects: BTreeMap<(String, String, String), Value>,
    /// Objects that replace those with the same name while a server runs `NEW`. `null` hides one.
    pub objects_on_new_version: BTreeMap<(String, String, String), Value>,
    /// Objects that the first start of `NEW` writes. `null` deletes one.
    pub writes_of_new_version: BTreeMap<(String, String, String), Value>,
    pub restarts: Restarts,
    pub neighbour: Neighbour,
    /// The number of writes to applications.
    pub revision: u64,
    /// Further fields in the container status of each application.
    pub container_history: Option<Value>,
    /// These nodes ignore the request to stop K3s. Belay is killed when all others have stopped.
    pub hang_at_stop: Vec<String>,
    pub volumes: LocalVolumes,
    pub reverted_files: Vec<String>,
    /// The fields in which the inventory of its datastore differs from that of a healthy cluster.
    pub inventory: serde_json::Map<String, Value>,
    pub reads: Reads,
    pub site: Option<Site>,
    pub site_requests: usize,
    /// Addresses that refuse connections.
    pub closed: Vec<String>,
    /// The address of each connection that a helper has opened.
    pub connections: Vec<String>,
    /// The requests that changed something, such as `n1 stop`.
    pub changes: Vec<String>,
    /// States that must never occur, whatever fails.
    pub violations: Vec<String>,
}

#[derive(Clone)]
pub struct Shared(Arc<Mutex<Cluster>>);

impl Shared {
    pub fn new(cluster: Cluster) -> Self {
        Self(Arc::new(Mutex::new(cluster)))
    }

    pub fn lock(&self) -> MutexGuard<'_, Cluster> {
        self.0.lock().unwrap()
    }
}

pub fn binary(version: &str) -> String {
    format!("#!/bin/sh\necho k3s version {version}\n")
}

pub fn digest(version: &str) -> Digest {
    Digest::of(binary(version).as_bytes())
}

impl Node {
    /// Nothing answers at such an address, because the sandbox has no route to it.
    pub fn is_lost(&self) -> bool {
        !self.address.starts_with("127.")
    }
}

impl Cluster {
    /// One server has SQLite, and several have etcd. Belay runs on `n1`.
    pub fn of_servers(count: usize) -> Self {
        let node = |number| Node {
            name: format!("n{number}"),
            address: format!("127.0.0.1{number}"),
            version: OLD.to_owned(),
            is_running: true,
            ..Node::default()
        };
        Self { nodes: (1..=count).map(node).collect(), has_etcd: count > 1, ..Self::default() }
    }

    pub fn node(&mut self, name: &str) -> &mut Node {
        self.nodes.iter_mut().find(|node| node.name == name).unwrap()
    }

    pub fn begin_read(&mut self, node: &str, name: &str) -> Option<Failure> {
        self.let_neighbour_act();
        self.reads.begin(node, name)
    }

    pub fn lose(&mut self, name: &str) {
        let node = self.node(name);
        (node.address, node.is_running) = (node.address.replace("127.0.0.", "192.0.2."), false);
    }

    pub fn has_defect(&self, node: &Node, defect: Defect) -> bool {
        self.defect == Some(defect) && node.version == NEW && node.is_running
    }

    pub fn any_has_defect(&self, defect: Defect) -> bool {
        self.nodes.iter().any(|node| self.has_defect(node, defect))
    }

    /// The nodes that an API server lists.
    pub fn members(&self, of: &Node) -> impl Iterator<Item = &Node> {
        self.nodes.iter().filter(move |node| !(of.is_restored && node.joined_later))
    }

    pub fn old_cluster_has_quorum(&self) -> bool {
        let votes = self.nodes.iter().filter(|it| it.is_running && !it.is_restored && !it.is_etcd_unhealthy).count();
        votes > self.nodes.len() / 2
    }

    pub fn serves(&self, node: &Node) -> bool {
        node.is_running && (node.is_restored || self.old_cluster_has_quorum())
    }

    pub fn is_belay_killed(&self) -> bool {
        let others_stopped = self.nodes.iter().all(|node| self.hang_at_stop.contains(&node.name) || !node.is_running);
        (!self.hang_at_stop.is_empty() && others_stopped)
            || self.restarts.kill_at.is_some_and(|at| self.restarts.writes >= at)
    }

    /// Whether K3s was stopped, or the machine rebooted.
    pub fn was_disrupted(&self) -> bool {
        self.changes.iter().any(|change| change.ends_with(" stop") || change.ends_with(" reboot"))
    }
}
