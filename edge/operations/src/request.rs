//! What a user or the policy asks for.

use std::path::PathBuf;

use belay_facts::{Destination, Digest, RollbackMode, Span};
use belay_plan::{AtOnce, RestartChoice};
use belay_releases::Origin;
use jiff::Timestamp;

/// The default soak time of an upgrade.
pub const SOAK: &str = "60s";
/// The default delays after an upgrade at which follow-ups run.
pub const FOLLOW_UPS: &str = "10m,1h,6h,24h";

#[derive(Clone, Debug, PartialEq)]
pub enum Request {
    Upgrade(Box<Upgrade>),
    /// An upgrade that applies a reviewed plan.
    Apply {
        file: PathBuf,
        mirror: Option<Origin>,
        trust_sources: TrustSources,
        approval: Option<PathBuf>,
        /// The keys that the plan must have.
        encrypt_to: Vec<String>,
        follow_ups: Vec<Span>,
    },
    Reboot(Box<Reboot>),
    Backup {
        boots: bool,
        /// `None` for a plain `belay backup`.
        reason: Option<belay_facts::BackupReason>,
        backup_to: Option<PathBuf>,
        encrypt_to: Vec<String>,
    },
    /// If `run` is `None`, resumes the last run.
    Resume {
        run: Option<String>,
    },
    Rollback {
        run: Option<String>,
        back: RollbackOptions,
    },
    /// Without `run`, restores the newest backup in `from`.
    Restore {
        run: Option<String>,
        from: Option<Copies>,
        backup_to: Option<PathBuf>,
        back: RollbackOptions,
    },
    /// A run on a clone: of the live server, or of the newest backup in `from`. Without a release it is a drill.
    Rehearse {
        release: Option<Box<RehearsalOptions>>,
        from: Option<Copies>,
    },
}

impl Request {
    /// The public keys for copies of the backup, or files with them.
    pub(crate) fn encrypt_to(&self) -> &[String] {
        match self {
            Self::Upgrade(asked) => &asked.encrypt_to,
            Self::Reboot(asked) => &asked.encrypt_to,
            Self::Backup { encrypt_to, .. } | Self::Apply { encrypt_to, .. } => encrypt_to,
            Self::Rollback { back, .. } | Self::Restore { back, .. } => &back.encrypt_to,
            Self::Resume { .. } | Self::Rehearse { .. } => &[],
        }
    }
}

/// Copies that `backup_to` has made.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Copies {
    /// The directory of the copies, or a single copy.
    pub path: PathBuf,
    /// The file with the private key, for encrypted copies.
    pub identity: Option<PathBuf>,
}

/// How far an operation goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// Only creates the plan, which does not need root.
    Plan,
    /// Does everything up to the first change.
    DryRun,
    /// Asks for confirmation before an upgrade or a reboot, and shows a countdown before anything else that stops K3s.
    Ask,
    Yes,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Upgrade {
    /// A tag, a minor version or a channel.
    pub to: String,
    /// Whether Belay makes several upgrades in a row if one is not enough.
    pub allows_hops: bool,
    pub plan_file: Option<PathBuf>,
    pub soak: Span,
    /// `None`: keep the data where that is safe.
    pub way_back: Option<RollbackMode>,
    pub objects: Option<Objects>,
    pub restart: RestartChoice,
    pub nodes: Nodes,
    /// Names of agents, or label selectors.
    pub canaries: Vec<String>,
    pub at_once: AtOnce,
    /// How long the drain of each node may take. `None`: no node is drained.
    pub drain: Option<Span>,
    pub checks: Checks,
    pub backup_to: Option<PathBuf>,
    pub encrypt_to: Vec<String>,
    pub source: Source,
    /// The file that `belay approve` wrote.
    pub approval: Option<PathBuf>,
    /// Each is `RULE=REASON@DATE`.
    pub accept: Vec<String>,
    pub follow_ups: Vec<Span>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Reboot {
    /// Whether to also reboot nodes that do not require it.
    pub all: bool,
    /// Whether each node first updates its operating system.
    pub update: bool,
    pub soak: Span,
    pub nodes: Nodes,
    pub drain: Option<Span>,
    pub checks: Checks,
    pub backup_to: Option<PathBuf>,
    pub encrypt_to: Vec<String>,
    pub accept: Vec<String>,
}

/// The fields are the options of `belay check`.
pub struct Check {
    pub to: Option<String>,
    pub channels: String,
    pub facts: Option<PathBuf>,
    pub kubeconfig: Option<PathBuf>,
    pub kube_context: Option<String>,
    pub objects: Option<Objects>,
    pub deep: bool,
    pub manifests: Vec<PathBuf>,
    pub save_facts: Option<PathBuf>,
    pub baseline: Option<PathBuf>,
    pub write_baseline: Option<PathBuf>,
    pub nodes: Nodes,
    pub accept: Vec<String>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct RollbackOptions {
    /// The timestamp with which the user confirms that later writes are discarded.
    pub discard_writes_since: Option<Timestamp>,
    pub data: RollbackData,
    pub accept: Vec<RollbackRisk>,
    pub soak: Span,
    pub nodes: Nodes,
    pub encrypt_to: Vec<String>,
}

/// What a rollback after the commit does with the data of a single server.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RollbackData {
    /// Belay only lists the writes that it would discard, until the user confirms that.
    #[default]
    Unspecified,
    /// Belay asks whether to keep the data, if that is possible.
    Offer,
    Keep,
    Restore,
}

/// What the user must accept before a rollback to an earlier minor version keeps the data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, derive_more::Display)]
pub enum RollbackRisk {
    #[display("unserved-objects")]
    UnservedObjects,
    #[display("disabled-features")]
    DisabledFeatures,
    #[display("failed-rehearsal")]
    FailedRehearsal,
}

#[derive(Clone, Debug, PartialEq)]
pub struct RehearsalOptions {
    pub to: String,
    /// If `to` needs several upgrades, rehearse the first one. A policy has already selected that hop.
    pub allows_hops: bool,
    pub soak: Span,
    pub stays: bool,
    pub checks: Checks,
    pub source: Source,
    pub approval: Option<PathBuf>,
}

/// Where Belay gets releases.
#[derive(Clone, Debug, PartialEq)]
pub struct Source {
    pub mirror: Origin,
    pub sha256: Vec<Digest>,
    pub allow_plain_http: bool,
    pub channels: String,
    pub trust_sources: TrustSources,
}

impl Source {
    /// Whether the user verifies the binary by its checksum or by a signature.
    pub(crate) const fn is_pinned_or_signed(&self) -> bool {
        !self.sha256.is_empty() || self.trust_sources.release_key.is_some()
    }
}

/// The sources that verify a release, in addition to its mirror.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TrustSources {
    /// A public key of minisign, or its file.
    pub release_key: Option<String>,
    pub witness: Witness,
}

/// The origin whose checksums must match the mirror's, if there is one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Witness(pub Option<Origin>);

impl std::str::FromStr for Witness {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let is_off = ["none", "off", "no", "false"].iter().any(|word| text.trim().eq_ignore_ascii_case(word));
        if is_off { Ok(Self(None)) } else { text.parse().map(|origin| Self(Some(origin))) }
    }
}

/// How Belay reaches the other nodes of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Nodes {
    pub hosts: Vec<(String, Destination)>,
    pub inventory: Option<PathBuf>,
    pub without: Vec<String>,
}

/// The user's application checks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Checks {
    /// `None` for the default file.
    pub file: Option<PathBuf>,
    pub skip: Vec<String>,
}

/// Where Belay reads the objects of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Objects {
    /// Only where no copy is needed: in SQLite, or else just Helm's releases in the API. No other objects can block an upgrade.
    Quick,
    /// In the newest backup or snapshot of the last day.
    Latest,
    /// In the live datastore.
    Now,
}
