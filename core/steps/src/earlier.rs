//! Describes a server as it was when a backup or a rollback copy was taken.

use belay_facts::Secret;
use serde::{Deserialize, Serialize};

/// How to reach the API of this node as its administrator. The node and the Belay process keep this in memory only.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Credentials {
    /// For example `127.0.0.1:6443`, or the address that `bind-address` and `https-listen-port` specify.
    pub address: String,
    pub server_ca: String,
    pub client_certificate: String,
    pub client_key: Secret,
}

/// A node of the cluster in an earlier state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct EarlierNode {
    pub name: String,
    /// `control-plane`, `etcd`, both, or none for an agent.
    pub roles: Vec<String>,
    pub address: Option<String>,
}

/// Describes an earlier state of a server: its identity after a restore, and what it needs to start.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Earlier {
    /// The UID of the namespace kube-system; empty if it could not be read.
    pub cluster: String,
    /// The names of all nodes in its cluster, sorted.
    pub nodes: Vec<String>,
    /// The name of the server in its cluster.
    pub name: String,
    /// Whether the configuration sets that name. Otherwise it is the hostname of the machine.
    pub named: bool,
    /// The same nodes as `nodes`, with their roles and addresses. Belay uses this list while the API is unavailable.
    pub machines: Vec<EarlierNode>,
    /// The members of etcd: the name of the node, and the address that the machine must still have.
    pub members: Vec<(String, String)>,
    /// The addresses at which other machines know the server.
    pub addresses: Vec<String>,
    /// The addresses that the server needs in order to start, each with the setting that requires it.
    pub needs: Vec<(String, String)>,
    /// The administrator's credentials, for querying the API once the server is running.
    pub credentials: Credentials,
}
