//! `drain`

use belay_facts::Span;
use serde::{Deserialize, Serialize};

use crate::{Applies, Declaration, Idempotence, Run, Shown};

/// Runs before `arm-guard`, so a failed drain leaves K3s untouched.
pub(crate) const DECLARATION: Declaration = Declaration {
    title: "Drain the node",
    done: "Drain",
    applies: Applies::if_wanted(&[Run::Upgrade, Run::BinaryOnly, Run::Member, Run::Reboot]),
    precondition: "another node can take pods; otherwise the step does nothing",
    effect: "cordons the node in the name of the run, and evicts the pods that can move, as their budgets allow",
    proof: "these pods are gone, and their successors are ready or have no node",
    undo: "the next `gate`, the end of the run or `belay tend` lifts the cordon",
    idempotence: Idempotence::Repeat,
    deadline: "5 min, or the value of `--drain`",
    lasts: |_| Span::seconds(5 * 60),
    request: |_| None,
    shows: &[Shown::text("says", "{}")],
};

pub struct Drain;

/// The result of `drain` and `spare-pods`, the steps that move pods.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct MoveProof {
    pub says: String,
    /// Whether the step was skipped because the node needs no reboot.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub needless: bool,
    /// Whether a drain has left the node cordoned. Earlier versions did not record this.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cordoned: Option<bool>,
    /// The addresses that the node no longer reaches since the pods have moved.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unreached: Option<Vec<String>>,
    /// The Ingress routes that no longer respond since the pods have moved.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub silent: Option<Vec<String>>,
    /// How many spare pods of CoreDNS are ready.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dns: Option<usize>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub balancers: Option<usize>,
}

impl MoveProof {
    #[must_use]
    pub fn saying(says: &str) -> Self {
        Self { says: says.to_owned(), ..Self::default() }
    }

    #[must_use]
    pub fn leaves_cordon(&self) -> bool {
        !self.needless && self.cordoned.unwrap_or_else(|| !crate::legacy::was_not_drained(&self.says))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_drain_that_was_left_out_has_no_cordon() {
        let proofs = [
            json!({ "says": "0 pods have left the node" }),
            json!({ "says": "not drained, because no other node can take pods; the gates leave out a site" }),
            json!({ "needless": true, "says": "left out" }),
        ];
        assert_eq!(proofs.map(|it| MoveProof::deserialize(it).unwrap().leaves_cordon()), [true, false, false]);
    }

    #[test]
    fn the_cordon_does_not_depend_on_the_wording() {
        assert!(!MoveProof { cordoned: Some(false), ..MoveProof::saying("skipped") }.leaves_cordon());
    }
}
