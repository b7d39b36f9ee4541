//! The ports that K3s has open on a node, and how they differ after an upgrade.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};

use crate::control::{ACCEPT_PREFIX, ALL_PORTS};
use crate::setting::key;
use crate::{Change, Comparison, Effect, Reading};

/// Kubernetes' default range for the ports of Services. kube-proxy may hold one a moment longer than its Service exists.
const NODE_PORTS: RangeInclusive<u16> = 30000..=32767;
/// The start of Linux's default range of ephemeral ports.
const FIRST_EPHEMERAL_PORT: u16 = 32768;

/// The non-loopback ports that K3s' own processes have open, and the information that explains why a port is open.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub struct Ports {
    pub open: BTreeSet<OpenPort>,
    /// The ports that every K3s in this role opens. A K3s that has just started may not have opened them yet.
    pub usual: BTreeSet<u16>,
    /// The ports that the user's configuration asks for.
    pub configured: BTreeSet<u16>,
    /// The first and the last port of the kernel's ephemeral range.
    pub random: (u16, u16),
    /// Whether the ports of Services and the addresses of pods were taken out of `open`.
    pub sifted: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct OpenPort {
    pub protocol: Protocol,
    pub port: u16,
    pub address: IpAddr,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Protocol {
    Tcp,
    Udp,
}

type Port = (Protocol, u16);

impl Ports {
    /// Removes the ports that depend on workloads: those that kube-proxy holds for Services, and sockets on addresses in the node's pod
    /// networks, such as `10.42.0.0/24`.
    pub fn sift(&mut self, of_services: &BTreeSet<u16>, pod_networks: &[String]) {
        self.open.retain(|open| {
            !of_services.contains(&open.port) && !pod_networks.iter().any(|network| is_within(open.address, network))
        });
        self.sifted = true;
    }

    /// Describes the addresses on which each port is open.
    fn addresses_by_port(&self) -> BTreeMap<Port, String> {
        let mut addresses: BTreeMap<Port, Vec<IpAddr>> = BTreeMap::new();
        for open in self.open.iter().filter(|open| !NODE_PORTS.contains(&open.port)) {
            addresses.entry((open.protocol, open.port)).or_default().push(open.address);
        }
        let describe = |all: Vec<IpAddr>| match all.iter().any(IpAddr::is_unspecified) {
            true => "all addresses".to_owned(),
            false => all.iter().map(IpAddr::to_string).collect::<Vec<_>>().join(", "),
        };
        addresses.into_iter().map(|(port, all)| (port, describe(all))).collect()
    }

    fn may_be_ephemeral(&self, (_, port): Port) -> bool {
        (self.random.0..=self.random.1).contains(&port)
    }
}

pub(crate) fn is_within(address: IpAddr, network: &str) -> bool {
    let Some((first, length)) = network.split_once('/') else { return false };
    let (Ok(first), Ok(length)) = (first.parse::<IpAddr>(), length.parse::<u32>()) else { return false };
    match (address, first) {
        (IpAddr::V4(one), IpAddr::V4(other)) => (one.to_bits() ^ other.to_bits()).leading_zeros() >= length,
        (IpAddr::V6(one), IpAddr::V6(other)) => (one.to_bits() ^ other.to_bits()).leading_zeros() >= length,
        _ => false,
    }
}

/// Adds the ports that were opened, closed or moved.
pub(crate) fn compare_ports(before: &Reading, now: &Reading, accepted: &[String], comparison: &mut Comparison) {
    let (Some(old), Some(new)) = (&before.ports, &now.ports) else {
        return comparison.unknown.push(ALL_PORTS.to_owned());
    };
    let old_addresses = old.addresses_by_port();
    let new_addresses = new.addresses_by_port();
    if old_addresses == new_addresses {
        comparison.same += 1;
    }
    let mut closed: Vec<Port> =
        old_addresses.keys().copied().filter(|port| !new_addresses.contains_key(port)).collect();
    // If the old kubelet had not opened its read-only port yet, it was about to.
    let read_only = before.values.get(key::READ_ONLY_PORT).and_then(|port| port.parse::<u16>().ok());
    // Start with the highest port, because fixed ports are low and must not be mistaken for an ephemeral port that has moved.
    for (&port, addresses) in new_addresses.iter().rev() {
        let (protocol, number) = port;
        let opened = format!("port {} is open on {addresses}", format_port(port));
        let closed_ephemeral_index = closed.iter().rposition(|&(closed_protocol, closed_number)| {
            closed_protocol == protocol && old.may_be_ephemeral((closed_protocol, closed_number))
        });
        if let Some(earlier) = old_addresses.get(&port) {
            if earlier != addresses {
                comparison.different.push(change(number, format!("{opened}, previously on {earlier}")));
            }
        } else if new.usual.contains(&number) || read_only == Some(number) {
            comparison.different.push(change(number, format!("{opened}, which is normal for this K3s version")));
        } else if new.configured.contains(&number) {
            comparison.worse.push(Change { effect: Effect::Configured, ..change(number, opened) });
        } else if new.may_be_ephemeral(port)
            && let Some(at) = closed_ephemeral_index
        {
            let says = format!("{opened}, in place of {}, which the kernel chose", format_port(closed.remove(at)));
            comparison.different.push(change(number, says));
        } else if new.sifted {
            comparison.worse.push(new_port(number, opened, accepted));
        } else {
            comparison.worse.push(change(
                number,
                format!("{opened}; Belay could not determine from the API whether a workload needs it"),
            ));
        }
    }
    for port in closed {
        let (_, number) = port;
        let change = change(number, format!("port {} is closed", format_port(port)));
        // A standard port may still open a moment later, and a port in an unfiltered reading may have belonged to a workload.
        let is_better = old.sifted && !old.usual.contains(&number);
        if is_better {
            comparison.better.push(change);
        } else {
            comparison.different.push(change);
        }
    }
}

/// Describes a port that nothing explains. It triggers a rollback unless the user has accepted this port, or all new ports.
fn new_port(number: u16, says: String, accepted: &[String]) -> Change {
    let this_port_name = format!("{ACCEPT_PREFIX}port-{number}");
    let all_ports_name = format!("{ACCEPT_PREFIX}{ALL_PORTS}");
    // An ephemeral port has a different number after the next start.
    let by_number =
        accepted.contains(&this_port_name) || number < FIRST_EPHEMERAL_PORT && !accepted.contains(&all_ports_name);
    change(number, says).for_gate(if by_number { this_port_name } else { all_ports_name }, accepted)
}

fn change(number: u16, says: String) -> Change {
    Change::shown(format!("port-{number}"), None, says)
}

fn format_port((protocol, port): Port) -> String {
    match protocol {
        Protocol::Tcp => format!("{port}/tcp"),
        Protocol::Udp => format!("{port}/udp"),
    }
}
