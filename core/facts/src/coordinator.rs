use serde::{Deserialize, Serialize};

/// Identifies the process that drives a run. The system reuses process ids, so the boot id and the start time are part
/// of the identity.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, derive_more::Display)]
#[serde(rename_all = "kebab-case")]
#[display("{} on {} (process {})", self.user, self.host, self.pid)]
pub struct Coordinator {
    /// The user who started it: `root`, or `root for anna` with sudo.
    pub user: String,
    pub host: String,
    pub pid: u32,
    /// When the process started, in clock ticks since its machine booted.
    pub started: u64,
    /// The boot id of its machine.
    pub boot: String,
    /// When it took over the run or the node, in milliseconds since 1970. Only shown to users, never compared.
    pub since: u64,
}

impl Coordinator {
    /// Whether both describe the same process.
    #[must_use]
    pub fn is_same(&self, other: &Self) -> bool {
        (self.pid, self.started, &self.boot) == (other.pid, other.started, &other.boot)
    }

    /// The field `since` as a timestamp.
    #[must_use]
    pub fn since(&self) -> jiff::Timestamp {
        let millis = i64::try_from(self.since).unwrap_or(0);
        jiff::Timestamp::from_second(millis / 1000).unwrap_or_default()
    }
}

/// Whether a coordinator is still running, as far as the machine that looked for its process can tell.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Life {
    Lives,
    /// It was stopped (SIGSTOP, Ctrl-Z) and can be continued.
    Paused,
    Gone,
    /// It was started on another machine.
    Elsewhere,
    /// Its identity was not recorded.
    Unknown,
}

impl Life {
    /// A relative clause that follows the name of the coordinator in a message.
    #[must_use]
    pub const fn clause(self) -> &'static str {
        match self {
            Self::Lives => "which is still running",
            Self::Paused => "which is paused (SIGSTOP or Ctrl-Z) and can continue",
            Self::Gone => "which has exited",
            Self::Elsewhere => "which was started on another machine and may still be running there",
            Self::Unknown => "whose state is unknown",
        }
    }
}
