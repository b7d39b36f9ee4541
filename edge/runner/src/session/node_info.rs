use belay_cluster::agent_run;
use belay_plan::AddOns;

/// A description of the node and its run. It does not change while the session is open.
pub struct NodeInfo {
    pub name: String,
    /// The ID of the run.
    pub run: String,
    /// Whether the node is an agent, or a server with only etcd. The health checks use another server's API then.
    pub lacks_api: bool,
    /// Whether the node is a server that shares its datastore with other servers.
    pub is_member: bool,
    /// Whether the node has a member of K3s' embedded etcd.
    pub has_etcd: bool,
    /// Whether the node is restored together with other servers.
    pub is_restored_together: bool,
    /// Whether the node is the clone of a rehearsal or a drill.
    pub is_clone: bool,
    /// What the upgrade does to K3s' add-ons.
    pub add_ons: Option<AddOns>,
    /// The charts that the run protects from a reinstall.
    pub guarded_charts: Vec<String>,
}

impl NodeInfo {
    /// Whether the run may check other nodes of the cluster at the same time.
    pub const fn is_one_of_several(&self) -> bool {
        self.lacks_api || self.is_member || self.is_restored_together
    }

    /// The name under which the run keeps its objects in the cluster. Nodes that are checked at the same time need
    /// different names.
    pub fn name_in_cluster(&self) -> String {
        if self.is_one_of_several() { agent_run(&self.run, &self.name) } else { self.run.clone() }
    }
}
