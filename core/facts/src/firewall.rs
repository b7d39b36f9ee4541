use serde::{Deserialize, Serialize};

/// What else writes firewall rules on a node, besides kube-proxy and flannel.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FirewallFacts {
    /// Which kind of rules the host's `iptables` writes: `nft` or `legacy`, the binary's name if it is something else,
    /// or `none` if the host has no `iptables` and K3s uses its own.
    pub iptables: String,
    /// Tables of the kernel's legacy interface that were used since the boot (`/proc/net/ip_tables_names`), sorted.
    /// Before Linux 5.15 a table appears as soon as its module is loaded, and K3s loads these modules at every start.
    pub legacy_tables: Vec<String>,
    /// Enabled services that write rules of their own: `firewalld`, `ufw`.
    pub fronts: Vec<String>,
}
