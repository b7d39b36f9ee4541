//! What a user or the policy asks for.

use std::path::PathBuf;

use belay_facts::{Destination, Digest, Span, WayClass};
use belay_runner::vault::Origin;
use jiff::Timestamp;

/// How long an upgrade soaks, unless somebody names another time.
pub const SOAK: &str = "60s";
/// After which times Belay looks at an upgraded cluster again.
pub const FOLLOW_UPS: &str = "10m,1h,6h,24h";

#[derive(Clone, Debug, PartialEq)]
pub enum Request {
    Upgrade(Box<Upgrade>),
    /// An upgrade by a plan that somebody has reviewed.
    Apply {
        file: PathBuf,
        mirror: Option<Origin>,
        follow_ups: Vec<Span>,
    },
    Backup {
        boots: bool,
        backup_to: Option<PathBuf>,
    },
    /// `None` is the last run.
    Resume {
        run: Option<String>,
    },
    Rollback {
        run: Option<String>,
        back: GoBack,
    },
    /// `from` is a directory of `backup_to`. Without `run`, its newest backup counts.
    Restore {
        run: Option<String>,
        from: Option<PathBuf>,
        backup_to: Option<PathBuf>,
        back: GoBack,
    },
    /// A run on a clone: of the live server, or of the newest backup in `from`. Without a release it is a drill.
    Rehearse {
        release: Option<Box<Rehearsed>>,
        from: Option<PathBuf>,
    },
}

/// How far an operation goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// It only plans, and needs no root for that.
    Plan,
    /// It does everything before the first change.
    DryRun,
    /// It asks before an upgrade, and counts down before anything else that stops K3s.
    Ask,
    Yes,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Upgrade {
    /// A tag, a minor version or a channel.
    pub to: String,
    /// Whether Belay makes several upgrades in a row if one is not enough.
    pub climbs: bool,
    pub plan_file: Option<PathBuf>,
    pub soak: Span,
    pub way_back: WayClass,
    pub objects: Option<Objects>,
    pub nodes: Nodes,
    pub at_once: usize,
    pub checks: Checks,
    pub backup_to: Option<PathBuf>,
    pub source: Source,
    /// Each is `RULE=REASON@DATE`.
    pub accept: Vec<String>,
    pub follow_ups: Vec<Span>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct GoBack {
    /// The time by which the user confirms that later writes are lost.
    pub discard_writes_since: Option<Timestamp>,
    pub soak: Span,
    pub nodes: Nodes,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Rehearsed {
    pub to: String,
    pub soak: Span,
    pub stays: bool,
    pub checks: Checks,
    pub source: Source,
}

/// Where Belay gets releases.
#[derive(Clone, Debug, PartialEq)]
pub struct Source {
    pub mirror: Origin,
    pub sha256: Vec<Digest>,
    pub allow_plain_http: bool,
    pub channels: String,
}

/// How Belay reaches the other nodes of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Nodes {
    pub hosts: Vec<(String, Destination)>,
    pub inventory: Option<PathBuf>,
    pub without: Vec<String>,
}

/// The checks of the user's applications.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Checks {
    /// `None` for the usual file.
    pub file: Option<PathBuf>,
    pub skip: Vec<String>,
}

/// Where Belay reads the objects of a cluster: in the newest backup, or in the live datastore.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Objects {
    Latest,
    Now,
}
