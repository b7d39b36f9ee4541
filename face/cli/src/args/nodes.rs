use std::path::PathBuf;
use std::str::FromStr;

use belay_facts::Destination;

/// How Belay reaches the other nodes of a cluster.
#[derive(Clone, Debug, Default, clap::Args)]
pub struct NodesArgs {
    /// Reach this node of the cluster over SSH here, such as `agent-1=pi@192.0.2.7`; repeatable. Belay reaches the others
    /// at the address that the cluster knows, or as ~/.ssh/config says
    #[arg(long = "host", value_name = "NODE=[USER@]HOST[:PORT]")]
    pub hosts: Vec<NodeHost>,
    /// Read the addresses, users, ports and keys of the nodes from this Ansible inventory (YAML, INI or a folder), such as
    /// that of k3s-ansible
    #[arg(long, value_name = "FILE")]
    pub inventory: Option<PathBuf>,
    /// Leave out this node of the cluster; repeatable
    #[arg(long, value_name = "NODE")]
    pub without: Vec<String>,
}

impl NodesArgs {
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.hosts.is_empty() && self.inventory.is_none() && self.without.is_empty()
    }
}

/// The value of `--host`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeHost {
    pub node: String,
    pub to: Destination,
}

impl FromStr for NodeHost {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let parts =
            text.split_once('=').map(|(node, to)| (node.trim(), to.trim())).filter(|(node, _)| !node.is_empty());
        let (node, to) = parts.ok_or("name the node and its address, such as agent-1=pi@192.0.2.7")?;
        Ok(Self { node: node.to_owned(), to: to.parse().map_err(|error| format!("{error}"))? })
    }
}
