use serde::{Deserialize, Serialize};

/// How a run ended. The engine decides this, except for `Abandoned`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, derive_more::Display, strum::IntoStaticStr)]
#[serde(rename_all = "kebab-case")]
#[display("{}", self.name())]
#[strum(serialize_all = "kebab-case", const_into_str)]
pub enum EndState {
    /// The new version runs, and the gates said yes throughout the soak.
    Committed,
    /// The old version runs again, and the gates said yes.
    Restored,
    /// The run ended before it touched K3s.
    Unchanged,
    /// Belay could reach none of these states, or could not prove it. It tries nothing further.
    NeedsHuman,
    /// A user gave the run up. Belay no longer acts for it, and its files stay on the node.
    Abandoned,
}

impl EndState {
    #[must_use]
    pub const fn name(self) -> &'static str {
        self.into_str()
    }

    /// The exit code of `belay`. `asked`: the user asked to go back, so that going back is a success.
    #[must_use]
    pub const fn exit_code(self, asked: bool) -> u8 {
        match (self, asked) {
            (Self::Committed | Self::Abandoned, _) | (Self::Restored | Self::Unchanged, true) => 0,
            (Self::Restored | Self::Unchanged, false) => 3,
            (Self::NeedsHuman, _) => 4,
        }
    }
}
