use serde::{Deserialize, Serialize};

/// A copy of an earlier state of the server that the node has and can restore.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Serialize,
    Deserialize,
    derive_more::Display,
    strum::IntoStaticStr,
)]
#[serde(rename_all = "kebab-case")]
#[display("{}", self.name())]
#[strum(serialize_all = "kebab-case", const_into_str)]
pub enum CopyKind {
    /// The copy of `server/` that an upgrade made while K3s was stopped. It has every write up to the stop.
    Kept,
    /// A backup made while K3s was running, with the receipt that proves it.
    Backup,
}

impl CopyKind {
    #[must_use]
    pub const fn name(self) -> &'static str {
        self.into_str()
    }
}
