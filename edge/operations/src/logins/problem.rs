//! Why a node cannot take part in an upgrade, and which command fixes that.

use std::collections::BTreeMap;

use belay_facts::{Digest, ErrorCode, NodeRole};
use belay_node::{Away, Inspected, LinkError, SshError};

use super::link::node_name;
use super::own_key::is_by_own_key;
use super::route::Route;
use crate::error::Error;
use crate::root::is_root;

const OFFER: &str = "or let Belay install its own SSH key; as root on a server, run: belay auto enrol";

/// A reason why a node cannot take part.
#[derive(Debug, PartialEq, Eq)]
pub struct Problem {
    pub node: String,
    pub code: ErrorCode,
    pub why: String,
    pub next: Option<String>,
    /// Whether enrolling the node would fix the problem.
    pub lacks_key: bool,
    /// Nothing answers at its address, not even with a refusal.
    pub is_unreachable: bool,
}

impl Problem {
    /// The problem if no helper answers on the node.
    pub fn of_link(route: &Route, error: &LinkError) -> Self {
        let node = &route.node;
        let is_key_error = matches!(
            error,
            LinkError::Ssh(SshError::Denied { .. } | SshError::HostKeyUnknown { .. } | SshError::HostKeyChanged { .. })
        );
        let is_enrolled = route.to.as_ref().is_some_and(is_by_own_key);
        let next = match error.away() {
            Some(Away::Refuses) => {
                Some(format!("start sshd on {node}, or specify its port: --host {node}=[USER@]HOST:PORT"))
            }
            // The node has reported in the last minute, so probably only this address is unreachable.
            Some(Away::Silent) if route.ready => {
                let without = match route.role {
                    NodeRole::Agent => format!(" If it is down: --without {node}"),
                    _ => String::new(),
                };
                Some(format!("specify a reachable address: --host {node}=[USER@]HOST.{without}"))
            }
            Some(Away::Silent) if route.role == NodeRole::Agent => Some(format!(
                "start {node}, or keep it at {} with --without {node} (version skew limit: 3 minors)",
                route.version
            )),
            Some(Away::Silent) => Some(format!("start {node}")),
            None if is_key_error && is_enrolled => Some("diagnose and fix it: belay auto enrol".to_owned()),
            None => error.hint(),
        };
        let is_unreachable = error.away() == Some(Away::Silent);
        Self {
            node: node.clone(),
            code: error.code(),
            why: error.to_string(),
            next,
            lacks_key: is_key_error && !is_enrolled,
            is_unreachable,
        }
    }

    /// The problem if the machine that answers is not the expected node.
    pub fn of_identity(route: &Route, found: &Inspected, ca: Option<Digest>) -> Option<Self> {
        let (node, at) = (&route.node, node_name(route.to.as_ref()));
        let other_address = || Some(format!("specify the address of {node}: --host {node}=[USER@]HOST"));
        let problem = |why: String, next| {
            Some(Self {
                node: node.clone(),
                code: ErrorCode::LoginFailed,
                why,
                next,
                lacks_key: false,
                is_unreachable: false,
            })
        };
        if found.node.role == NodeRole::None {
            return problem(format!("{at} is a machine without K3s, named {}", found.node.name), other_address());
        }
        if !found.node.name.eq_ignore_ascii_case(node) {
            return problem(format!("{at} is the node {}", found.node.name), other_address());
        }
        if found.node.role != route.role {
            let (actual_role, expected_role) = (role_name(found.node.role), role_name(route.role));
            return problem(
                format!("{at} runs K3s as {actual_role}, but is {expected_role} in this cluster"),
                other_address(),
            );
        }
        let node_ca = found.server_ca.as_ref().map(|ca| Digest::of(ca.as_bytes()));
        if ca.is_some() && node_ca.is_none() {
            let why = format!("cannot verify that {at} belongs to this cluster: it has no copy of the cluster CA");
            return problem(why, Some(format!("restart K3s on {node}, which downloads the CA certificate")));
        }
        if ca.is_some() && ca != node_ca {
            let next = format!(
                "specify the address of {node}: --host {node}=[USER@]HOST; or restart K3s there, if you have changed \
                 the cluster's CA since it started"
            );
            return problem(format!("{at} belongs to another cluster: its CA is different"), Some(next));
        }
        None
    }

    /// The notes of a check that continues without these nodes. Each note is printed on one line, so a cause and its
    /// hint are separate notes.
    pub fn describe_unjudged(problems: &[Self]) -> Vec<String> {
        let mut notes = Vec::new();
        for Self { node, why, next, .. } in problems {
            notes.push(format!("{node}: {}", why.trim_end_matches('.')));
            notes.extend(next.iter().map(|next| format!("{node}: next: {next}")));
        }
        if problems.iter().any(|problem| problem.lacks_key) {
            notes.push(OFFER.to_owned());
        }
        notes
    }
}

pub const fn role_name(role: NodeRole) -> &'static str {
    match role {
        NodeRole::Server => "a server",
        NodeRole::Agent => "an agent",
        NodeRole::None => "no node",
    }
}

/// Combines all problems into one error. A fix that applies to several nodes is listed once.
pub fn refusal(mut problems: Vec<Problem>, nodes: usize) -> Error {
    problems.sort_by(|a, b| a.node.cmp(&b.node));
    let mut message = format!("{} of {nodes} nodes are unreachable or failed verification:", problems.len());
    let mut hints: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for problem in &problems {
        message.push_str(&format!("\n  {}: {}", problem.node, problem.why));
        if let Some(next) = &problem.next {
            hints.entry(next).or_default().push(&problem.node);
        }
    }
    let mut hints: Vec<(Vec<&str>, &str)> = hints.into_iter().map(|(next, nodes)| (nodes, next)).collect();
    hints.sort_unstable();
    // A retry helps only if it can solve every problem.
    let code = problems
        .iter()
        .map(|problem| problem.code)
        .min_by_key(|code| code.is_retryable())
        .unwrap_or(ErrorCode::NodeUnreachable);
    let error = hints.into_iter().fold(Error::refused(code, message), |error, (nodes, next)| {
        error.with_hint(format!("{}: {next}", nodes.join(", ")))
    });
    let error = error.with_hints(problems.iter().any(|problem| problem.lacks_key).then_some(OFFER));
    // Under `sudo`, Belay cannot use the SSH keys of the user who ran it.
    if is_root() && std::env::var_os("SUDO_USER").is_some() {
        return error.with_hint(
            "Belay runs as root here and uses root's SSH keys, so run these commands in a root shell: sudo -i",
        );
    }
    error
}

#[cfg(test)]
mod tests;
