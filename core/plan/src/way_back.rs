use belay_facts::{K3sVersion, Span, WayClass};
use serde::{Deserialize, Serialize};

use crate::{Part, Refusal};

/// How a run of this plan goes back. The planner decides it before the first change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct WayBack {
    pub class: WayClass,
    /// How long going back will take, including the gates.
    pub estimate: Span,
    /// The step after which the run cannot go back; `None` for the classes `keep` and `binary`.
    pub point_of_no_return: Option<String>,
    /// Why the plan has this class.
    pub why: String,
    /// What is lost if the run goes back.
    pub loses: String,
}

/// The parts of K3s that write to disk, besides Kubernetes itself. Class `binary` requires that both releases have the
/// same minor version of each.
const PARTS: [&str; 3] = ["etcd", "kine", "containerd"];

impl WayBack {
    /// The way back of class `binary`. Refuses it if the new version may write data that the old one cannot read, also
    /// if a version is unknown.
    pub(crate) fn binary(from: &K3sVersion, to: &K3sVersion, parts: &[Part], estimate: Span) -> Result<Self, Refusal> {
        let mut against = Vec::new();
        let kubernetes = (from.minor_name(), to.minor_name());
        if kubernetes.0 != kubernetes.1 {
            against.push(format!("Kubernetes changes from {} to {}", kubernetes.0, kubernetes.1));
        }
        let mut same = vec![format!("Kubernetes {}", kubernetes.1)];
        for name in PARTS {
            let part = parts.iter().find(|part| part.name == name);
            match part.map_or((None, None), |part| (part.from.as_ref(), part.to.as_ref())) {
                (Some(old), Some(new)) if old == new => same.push(format!("{name} {new}")),
                (Some(old), Some(new)) => against.push(format!("{name} changes from {old} to {new}")),
                (None, Some(_)) => against.push(format!("the {name} version in {from} is unknown")),
                (Some(_), None) => against.push(format!("the {name} version in {to} is unknown")),
                (None, None) => against.push(format!("the {name} versions in {from} and {to} are unknown")),
            }
        }
        if !against.is_empty() {
            return Err(Refusal::Binary { from: from.clone(), to: to.clone(), against });
        }
        Ok(Self {
            class: WayClass::Binary,
            estimate,
            point_of_no_return: None,
            why: format!(
                "requested; both releases have {}, so a rollback keeps the data. A rollback copy is still taken, and \
                 is restored if a health check fails after the binary was rolled back",
                same.join(", ")
            ),
            loses: "nothing, unless the rollback copy has to be restored: then all writes since the binary was \
                replaced, which the report lists"
                .to_owned(),
        })
    }
}
