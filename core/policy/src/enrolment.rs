//! Tracks which nodes accept Belay's own SSH key from this server, and when a reconciliation checks them again (ADR 0047).
//!
//! To enrol a node, Belay runs an *enrolment pod* on it, which adds one line with that key to `authorized_keys` and reports the node's
//! host keys.

mod ssh_server;
mod trouble;

use std::collections::{BTreeMap, BTreeSet};
use std::mem::discriminant;
use std::net::IpAddr;

use belay_facts::{ErrorCode, KubeNode};
use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

pub use self::ssh_server::SshServer;
pub use self::trouble::Trouble;
use crate::{PolicyStatus, State};

const CHECK_AGAIN: SignedDuration = SignedDuration::from_hours(24);
const TRY_AGAIN: SignedDuration = SignedDuration::from_hours(1);

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Enrolment {
    /// Whether root has enabled enrolment. A removal clears this first, so that no reconciliation undoes the removal.
    pub is_on: bool,
    /// This server's name in the cluster.
    pub server: String,
    /// A node that has left the cluster stays listed, because its `authorized_keys` still contains Belay's line.
    pub nodes: BTreeMap<String, EnrolledNode>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct EnrolledNode {
    pub uid: String,
    pub address: Option<IpAddr>,
    /// What the enrolment pod reported. If `None`, root's own `known_hosts` applies.
    pub sshd: Option<SshServer>,
    /// The `authorized_keys` line that Belay may have added. It is recorded here before it is sent to the node.
    pub line: Option<String>,
    /// Whether a login has verified the node's name. From then on, its host key is pinned.
    pub is_proven: bool,
    pub checked_at: Option<Timestamp>,
    /// The `authorized_keys` line that was expected at the time of that check.
    pub checked_line: String,
    pub trouble: Option<Trouble>,
}

/// The line for `authorized_keys`. It has no expiry, which would lock `belay resume` out after a long pause.
#[must_use]
pub fn authorized_line(public_key: &str, from: &BTreeSet<IpAddr>) -> String {
    let from: Vec<String> = from.iter().map(IpAddr::to_string).collect();
    format!("restrict,port-forwarding,from=\"{}\" {public_key}", from.join(","))
}

impl EnrolledNode {
    /// Allows the next enrolment pod to report a different host key.
    pub fn forget_host_key(&mut self) {
        self.sshd = None;
        self.is_proven = false;
        self.checked_at = None;
        self.trouble = None;
    }

    /// Records the result of a login. `is_ready` is whether the Node is Ready; if it is not, that explains most failures.
    pub fn note_login(&mut self, login: Result<(), Trouble>, is_ready: bool) {
        self.is_proven |= login.is_ok();
        self.trouble = login.err().map(|trouble| match trouble {
            Trouble::HostKeyChanged if self.is_proven => trouble,
            _ if !is_ready => Trouble::NotReady,
            Trouble::HostKeyChanged => Trouble::OtherServer,
            Trouble::Denied(_) => Trouble::Denied(self.sshd.iter().flat_map(|sshd| sshd.limits.clone()).collect()),
            _ => trouble,
        });
    }

    /// An enrolment pod can fix a missing line, a changed address of this server, and a changed port.
    #[must_use]
    pub const fn wants_pod(&self) -> bool {
        !matches!(self.trouble, None | Some(Trouble::HostKeyChanged | Trouble::NotReady | Trouble::NoAddress))
    }

    /// Records that a pod has added the line. This never replaces a host key that Belay has pinned and verified.
    pub fn note_line(&mut self, line: &str, reported: SshServer) {
        self.line = Some(line.to_owned());
        self.sshd = match self.sshd.take() {
            Some(pinned) if self.is_proven => Some(SshServer { host_keys: pinned.host_keys, ..reported }),
            _ => Some(reported),
        };
    }

    /// Whether the login must be checked again, because the expected `authorized_keys` line has changed or the last check is old.
    #[must_use]
    pub fn is_due(&self, line: &str, now: Timestamp) -> bool {
        let interval = if self.trouble.is_some() { TRY_AGAIN } else { CHECK_AGAIN };
        self.checked_line != line || self.checked_at.is_none_or(|at| now.duration_since(at).abs() >= interval)
    }
}

impl Enrolment {
    /// The addresses on which the nodes' sshd listens, where they differ from the address of the Node.
    pub fn other_addresses(&self) -> impl Iterator<Item = IpAddr> {
        self.nodes.values().filter_map(|node| node.sshd.as_ref()?.address)
    }

    /// Updates the list from the cluster's relevant nodes. Only a new Node object may have a new host key.
    pub fn follow(&mut self, nodes: &[KubeNode]) {
        let current_names: BTreeSet<&String> = nodes.iter().map(|node| &node.name).collect();
        self.nodes.retain(|name, known| current_names.contains(name) || known.is_proven || known.line.is_some());
        for (_, removed_node) in self.nodes.iter_mut().filter(|(name, _)| !current_names.contains(name)) {
            removed_node.trouble = None;
            removed_node.checked_at = None;
        }
        for node in nodes {
            let known = self.nodes.entry(node.name.clone()).or_default();
            if known.uid != node.uid {
                known.uid.clone_from(&node.uid);
                known.forget_host_key();
            }
            // Any attempt fails while a node is going down, so the error from that attempt must not persist.
            if !node.ready && known.trouble.as_ref().is_some_and(|it| *it != Trouble::HostKeyChanged) {
                known.trouble = Some(Trouble::NotReady);
                known.checked_at = None;
            }
            let address = node.addresses().find_map(|address| address.parse().ok()).or(known.address);
            if known.address != address {
                known.address = address;
                known.checked_at = None;
            }
        }
    }

    /// Whether a login to this node has succeeded with the host key that is pinned now.
    #[must_use]
    pub fn reaches(&self, node: &str) -> bool {
        self.nodes.get(node).is_some_and(|known| known.is_proven)
    }

    /// Returns the OpenSSH configuration. Plans refer to a node by its entry here, so they stay valid if its address changes.
    #[must_use]
    pub fn ssh_config(&self, key: &str, known_hosts: &str) -> String {
        let quoted = |path: &str| format!("\"{}\"", path.replace('%', "%%").replace('\\', r"\\").replace('"', "\\\""));
        let mut text = format!(
            "# Written by `belay auto enrol`.\nIdentityFile {}\nIdentitiesOnly yes\nIdentityAgent none\nUpdateHostKeys no\nCheckHostIP no\n",
            quoted(key)
        );
        for (name, node) in &self.nodes {
            let Some(address) = node.sshd.as_ref().and_then(|sshd| sshd.address).or(node.address) else { continue };
            text.push_str(&format!("\nHost {name}\n  HostName {address}\n"));
            if let Some(sshd) = &node.sshd {
                text.push_str(&format!(
                    "  Port {}\n  HostKeyAlias {name}\n  UserKnownHostsFile {}\n  GlobalKnownHostsFile /dev/null\n",
                    sshd.port,
                    quoted(known_hosts)
                ));
            }
        }
        text
    }

    #[must_use]
    pub fn known_hosts(&self) -> String {
        let pinned = self.nodes.iter().filter_map(|(name, node)| Some((name, &node.sshd.as_ref()?.host_keys)));
        pinned.flat_map(|(name, keys)| keys.iter().map(move |key| format!("{name} {key}\n"))).collect()
    }

    fn lasting_troubles(&self) -> impl Iterator<Item = (&String, &Trouble)> {
        let troubles = self.nodes.iter().filter_map(|(name, node)| Some((name, node.trouble.as_ref()?)));
        troubles.filter(|(_, trouble)| self.is_on && !trouble.is_transient())
    }

    /// Whether a node has a different kind of problem than before. That warrants a notification even if the policy is already blocked.
    #[must_use]
    pub fn has_new_trouble(&self, before: &Self) -> bool {
        let kind_before = |name| before.nodes.get::<String>(name)?.trouble.as_ref().map(discriminant);
        self.lasting_troubles().any(|(name, trouble)| kind_before(name) != Some(discriminant(trouble)))
    }

    /// Adds persistently unreachable nodes to the status, so that users are notified now and not only in the window of the next
    /// release.
    #[must_use]
    pub fn add_troubles(&self, status: PolicyStatus) -> PolicyStatus {
        let (causes, fixes): (Vec<_>, Vec<_>) = self
            .lasting_troubles()
            .map(|(name, trouble)| {
                (format!("Belay cannot log in to {name} with its key: {trouble}"), trouble.cure(name))
            })
            .unzip();
        if causes.is_empty() {
            return status;
        }
        let was_fine = matches!(status.state, State::UpToDate | State::Waiting);
        PolicyStatus {
            state: if was_fine { State::Blocked } else { status.state },
            code: if was_fine { Some(ErrorCode::LoginFailed) } else { status.code },
            says: format!("{}. Also: {}", causes.join("; "), status.says),
            next: [fixes, status.next].concat(),
            ..status
        }
    }
}
