use serde::{Deserialize, Serialize};

/// The rollback mode: how a run restores the earlier state after another version may have written to the datastore.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, derive_more::Display, strum::IntoStaticStr,
)]
#[serde(rename_all = "kebab-case")]
#[display("{}", self.name())]
#[strum(serialize_all = "kebab-case", const_into_str)]
pub enum RollbackMode {
    /// Class K: restore the rollback copy of `server/`, which was made while K3s was stopped. It contains every write that K3s
    /// acknowledged before the stop.
    #[default]
    Keep,
    /// Restore only the binary and keep the data. If the old version cannot serve the data, fall back to `Keep` (ADR 0009).
    Binary,
    /// Restore only the binary. The node's datastore is elsewhere, so it has no data that another version could change. Every
    /// agent uses this mode.
    Swap,
    /// Restore only the binary. The data is kept, because all servers share it and this node holds only one replica. Restoring a
    /// rollback copy would lose the votes and writes that this etcd member has acknowledged to the others.
    Member,
    /// Like `Member`, but possible only until the new version has started. The node is the last server with the old minor version
    /// of etcd. Once it runs the new one, the etcd cluster version rises on all servers, and the old binary refuses to start.
    LastMember,
    /// Restore only the binary. The node is a server whose data is stored elsewhere: in a database, or in the etcd of other
    /// servers (ADR 0042).
    External,
    /// The run does not touch K3s, so there is nothing to restore.
    Untouched,
    /// No rollback is possible, because the current state could not be read. The run discards that state, keeps a copy of its
    /// files, and can only continue forward (ADR 0024).
    Aside,
}

/// One method of rolling back to the old version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Undo {
    /// Restore the old binary and keep the data.
    Binary,
    /// Restore the old binary and the rollback copy, which was made while K3s was stopped.
    Copy,
}

impl RollbackMode {
    /// The rollback methods that are available after another version may have run. A run tries them in this order.
    #[must_use]
    pub const fn undos(self) -> &'static [Undo] {
        match self {
            Self::Keep => &[Undo::Copy],
            Self::Binary => &[Undo::Binary, Undo::Copy],
            Self::Swap | Self::Member | Self::External => &[Undo::Binary],
            Self::Untouched | Self::Aside | Self::LastMember => &[],
        }
    }

    /// Whether the node is a server whose datastore is shared with other servers or is external.
    #[must_use]
    pub const fn has_shared_datastore(self) -> bool {
        matches!(self, Self::Member | Self::LastMember | Self::External)
    }

    /// Whether a rollback copy is saved before another version starts.
    #[must_use]
    pub const fn keeps_copy(self) -> bool {
        matches!(self, Self::Keep | Self::Binary)
    }

    #[must_use]
    pub const fn name(self) -> &'static str {
        self.into_str()
    }
}
