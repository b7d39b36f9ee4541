use serde::Serialize;

/// What the target does with a setting, worst last.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, derive_more::Display)]
#[serde(rename_all = "kebab-case")]
#[display(rename_all = "lowercase")]
pub enum Fate {
    Unchanged,
    /// The target reads it, but its effect or its default differs.
    #[display("changed default")]
    ChangedDefault,
    /// Neither the running version nor the target reads it.
    Ignored,
    /// Belay does not know whether the target reads it.
    Unknown,
    /// The running version reads it, but the target does not.
    Gone,
    /// The target does not start with it.
    Fatal,
}
