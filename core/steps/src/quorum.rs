//! `quorum`

use belay_facts::Span;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{Applies, Declaration, Idempotence, Run};

/// Asks every other server, on that server itself, whether etcd and the API go on without this one. It is the last question before
/// the stop, and K3s has not been touched when the answer is no.
pub(crate) const DECLARATION: Declaration = Declaration {
    title: "Check the other servers",
    done: "The other servers are healthy",
    applies: Applies { runs: &[Run::Member, Run::Reboot], is_added: false, is_optional: |class| !class.is_of_member() },
    precondition: "none",
    effect: "none",
    proof: "etcd's status on every other server, or that another API is ready, at most 2 s before the stop",
    undo: "none needed",
    idempotence: Idempotence::Repeat,
    deadline: "180 s, in which servers may recover",
    lasts: |_| Span::seconds(180),
    request: |_| None,
    shows: &[],
};

pub struct Quorum;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct QuorumProof {
    pub says: String,
    /// What each member of etcd has said of itself. It is only shown.
    #[serde(flatten)]
    pub members: Value,
}
