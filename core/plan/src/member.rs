//! Plans the upgrade of one of several servers: the others have the same data, and go on without it.

use belay_facts::{NodeFacts, NodeRole, Span, WayClass};

use crate::planner::{Measures, USUAL_GATES_TIME, whole_seconds};
use crate::{Expect, Part, WayBack};

/// How many servers share the datastore of this node: the members of etcd. 0 for an agent, 1 for a single server.
pub(crate) fn servers_with(node: &NodeFacts) -> usize {
    let etcd = node.datastore.as_ref().and_then(|datastore| datastore.etcd.as_ref());
    match node.role {
        NodeRole::Server => etcd.map_or(1, |etcd| etcd.members.len().max(1)),
        NodeRole::Agent | NodeRole::None => 0,
    }
}

/// The class of the way back on this node. `asked` counts for a single server, and says whether one of several is the
/// last with its minor version of etcd.
pub(crate) fn way_class(node: &NodeFacts, asked: WayClass) -> WayClass {
    match servers_with(node) {
        0 => WayClass::Swap,
        1 => asked,
        _ if asked == WayClass::LastMember => asked,
        _ => WayClass::Member,
    }
}

impl Measures {
    /// With three servers the API goes on. Two are no majority without each other, so both stop answering.
    pub(crate) fn expect_of_member(&self, servers: usize) -> Expect {
        let restart = Span::seconds(3) + self.last_start();
        let alone = self.expect();
        let api_gap = if servers > 2 { Span::ZERO } else { whole_seconds(restart) };
        Expect { api_gap, ..alone }
    }

    pub(crate) fn way_back_of_member(&self, class: WayClass, servers: usize, parts: &[Part]) -> WayBack {
        let etcd = parts.iter().find(|part| part.name == "etcd").and_then(Part::moved);
        let is_last = class == WayClass::LastMember;
        let why = match etcd.filter(|_| is_last) {
            Some((old, new)) => format!(
                "the last of {servers} servers with etcd {old}: when it starts etcd {new}, the files of all servers move to \
                 {new}, and {old} does not start on them any more. Until then the old binary goes back"
            ),
            None if is_last => format!(
                "the last of {servers} servers, and Belay cannot tell whether the release has a new minor version of etcd. If \
                 it has, the files of all servers move when this one starts, and the old etcd does not start on them any \
                 more. Until then the old binary goes back"
            ),
            None => format!("one of {servers} servers: the others have the same data, so only the binary goes back"),
        };
        WayBack {
            class,
            estimate: whole_seconds(Span::seconds(3) + self.last_start() + USUAL_GATES_TIME),
            point_of_no_return: is_last.then(|| "start".to_owned()),
            why,
            loses: "nothing".to_owned(),
        }
    }
}
