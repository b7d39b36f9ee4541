//! `quorum`

use belay_facts::Span;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{Applies, Declaration, Idempotence, Run};

/// Checks on every other server, locally, whether etcd and the API stay available without this one. This is the last check before the
/// stop, so K3s is still untouched if it fails.
pub(crate) const DECLARATION: Declaration = Declaration {
    title: "Check the other servers",
    done: "The other servers are healthy",
    applies: Applies {
        runs: &[Run::Member, Run::Reboot],
        is_added: false,
        is_optional: |mode| !mode.has_shared_datastore(),
    },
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
    /// The status that each etcd member reported. It is used only for display.
    #[serde(flatten)]
    pub members: Value,
}
