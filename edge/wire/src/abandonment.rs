use serde::{Deserialize, Serialize};

use crate::Leftover;

/// What remains on a node of a run that is being abandoned.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Abandonment {
    pub run: String,
    /// The last record of the node's journal, as a short clause.
    pub last: String,
    /// The unit of K3s; `None` if the journal does not name it.
    pub unit: Option<String>,
    /// The state of the unit: `active`, `failed`, …
    pub active_state: String,
    /// Set if K3s must not start because `server/` and the binary belong to different versions. Only a restore can then repair the
    /// server.
    pub half: Option<String>,
    /// The files that stay on the node until somebody prunes them.
    pub stays: Vec<Leftover>,
}
