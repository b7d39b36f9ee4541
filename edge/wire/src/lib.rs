//! The protocol between a coordinator (the Belay process) and the helper on a node.
//!
//! This crate owns the frames, the handshake, the requests and their answers. A frame is a 4-byte big-endian length,
//! one byte for its kind (`J` for JSON, `B` for raw bytes) and the payload. Only one request is in progress at a time,
//! and progress frames may precede its answer. The protocol is the same over a pipe to a local helper and over SSH to a
//! remote one.

mod abandonment;
mod approval;
mod frame;
mod guard;
mod hook;
mod later;
mod leftover;
mod load;
mod port;
mod relay;
mod reply;
mod request;
mod under_way;

pub use abandonment::Abandonment;
pub use approval::{APPROVAL_NAMESPACE, APPROVERS, ApprovalTerms, SignedApproval};
pub use belay_steps::*;
pub use frame::{Frame, FrameError, MAX_FRAME, read_frame, write_frame};
pub use guard::GuardReport;
pub use hook::{HookCall, HookInput, HookState};
pub use later::LaterVersion;
pub use leftover::{Leftover, LeftoverKind};
pub use load::LoadSample;
pub use port::{PortClosed, PortHistory};
pub use relay::Relay;
pub use reply::{
    BackupListing, Difference, Held, Inspection, LostValues, Observation, OwnedObjects, PemFile, Progress, Reply,
    StepProbe, VirtualAddress,
};
pub use request::{Approve, HELLO_VERSION, Mutation, Request, StepMode};
pub use under_way::{StartupWork, Work};

/// The directory on the node that holds all of Belay's state that must survive a power failure.
pub const NODE_STATE: &str = "/var/lib/belay/node";
/// The helper is installed under the first of these that root can write to. K3s' installer chooses between the first two in the same
/// way.
pub const PREFIXES: [&str; 3] = ["/usr/local", "/opt", "/var/lib/belay"];
/// The path at which a package installs the helper.
pub const HELPER_PATH: &str = "/usr/local/lib/belay/belay-helper";
/// What the helper prints if it is run through a planner's key with empty input. The coordinator recognizes such a key by this text.
pub const PLANNER_GREETING: &str = "This key can only run belay check, belay plan and belay status.";
/// The unit that runs the rollback watchdog at boot.
/// Its name does not begin with `k3s`, so that K3s' own `k3s-killall.sh` leaves it alone.
pub const BOOT_UNIT: &str = "belay-guard.service";
/// The watchdog's timer, which checks the coordinator's lease every few seconds,
/// and the unit that it starts for that. This unit is not the boot
/// unit: the boot unit is ordered before K3s, so it would wait for itself.
pub const GUARD_TIMER: &str = "belay-guard.timer";
pub const LEASE_UNIT: &str = "belay-lease.service";
/// The unit that runs `belay tend` on a machine where Belay manages upgrades or sends notifications about them.
pub const TEND_UNIT: &str = "belay.service";
/// The unit of a backup that is started as an isolated clone.
pub const CLONE_UNIT: &str = "belay-clone.service";
/// The systemd drop-in in `<unit>.d/` that keeps K3s from starting while Belay replaces its data or binary.
pub const INTERLOCK: &str = "50-belay-interlock.conf";
/// The start interlock's marker file in the data directory. While it exists, K3s does not start, because `server/` is being replaced.
pub const MARKER: &str = ".belay-put-back";
