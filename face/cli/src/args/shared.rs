//! Options that several commands have.

use std::path::PathBuf;

use belay_facts::{Destination, Digest, Span};
use belay_operations::request::{self, Checks, Copies, Nodes, Source, TrustSources, Witness};
use belay_operations::{Error, Mode};
use belay_releases::{CHANNELS, GITHUB, Origin};
use clap::ValueEnum;

#[derive(Clone, Debug, clap::Args)]
#[group(id = "target", multiple = false)]
pub struct TargetArgs {
    /// The release: a tag such as v1.36.5+k3s1, a minor version such as 1.36, or a channel such as stable
    pub(super) release: Option<String>,
    /// The same as RELEASE
    #[arg(long, value_name = "RELEASE")]
    to: Option<String>,
}

impl TargetArgs {
    pub fn named(self) -> Option<String> {
        self.release.or(self.to)
    }

    pub fn required(self) -> Result<String, Error> {
        self.named().ok_or_else(|| {
            Error::usage("specify a release, such as: --to stable").with_hint("list the releases: belay versions")
        })
    }
}

#[derive(Clone, Copy, Debug, clap::Args)]
pub struct ConsentArgs {
    /// Show what would happen, without changing K3s. Files downloaded or copied for the plan are kept
    #[arg(long)]
    dry_run: bool,
    /// Skip the confirmation and the countdown; for scripts
    #[arg(short = 'y', long)]
    pub(super) yes: bool,
}

impl ConsentArgs {
    pub const fn mode(self) -> Mode {
        match (self.dry_run, self.yes) {
            (true, _) => Mode::DryRun,
            (false, true) => Mode::Yes,
            (false, false) => Mode::Ask,
        }
    }
}

#[derive(Clone, Debug, clap::Args)]
#[command(next_help_heading = "Release source")]
pub struct SourceArgs {
    /// Where to download releases: a URL or a directory with <tag>/k3s and <tag>/sha256sum-<arch>.txt
    #[arg(long, value_name = "URL|DIR", default_value = GITHUB, env = "BELAY_MIRROR")]
    pub mirror: Origin,
    /// The expected SHA-256 digest of the k3s binary, from a source that you trust; one for each CPU architecture
    #[arg(long, value_name = "HEX", value_delimiter = ',')]
    pub sha256: Vec<Digest>,
    /// Accept checksums over plain HTTP from another machine, although they can be tampered with in transit
    #[arg(long, env = "BELAY_ALLOW_PLAIN_HTTP", value_parser = clap::builder::BoolishValueParser::new())]
    pub allow_plain_http: bool,
    /// The channel server, which resolves a channel such as stable to a release
    #[arg(long, value_name = "URL", default_value = CHANNELS, env = "BELAY_CHANNELS")]
    pub channels: String,
    #[command(flatten)]
    pub trust_sources: TrustSourceArgs,
}

#[derive(Clone, Debug, clap::Args)]
pub struct TrustSourceArgs {
    /// Accept only releases whose checksums are signed with this minisign public key, in
    /// <tag>/sha256sum-<arch>.txt.minisig
    #[arg(long, value_name = "KEY|FILE", env = "BELAY_RELEASE_KEY")]
    release_key: Option<String>,
    #[command(flatten)]
    witness: WitnessArgs,
}

impl From<TrustSourceArgs> for TrustSources {
    fn from(TrustSourceArgs { release_key, witness }: TrustSourceArgs) -> Self {
        Self { release_key, witness: witness.witness }
    }
}

#[derive(Clone, Debug, clap::Args)]
pub struct WitnessArgs {
    /// A second source whose checksums must match the mirror's, if it is reachable. --sha256 and --release-key take
    /// precedence
    #[arg(long, value_name = "URL|DIR|none", default_value = GITHUB, env = "BELAY_WITNESS")]
    pub witness: Witness,
}

#[derive(Clone, Debug, clap::Args)]
pub struct ApprovalArgs {
    /// The file that `belay approve` wrote, for nodes that have /etc/belay/approvers. `belay apply` looks for it next
    /// to the plan
    #[arg(long, value_name = "FILE")]
    pub approval: Option<PathBuf>,
}

#[derive(Clone, Debug, clap::Args)]
pub struct EncryptArgs {
    /// Encrypt every backup copy that leaves the node, to this age public key or to the keys in this file; repeatable
    #[arg(long, value_name = "KEY|FILE", value_delimiter = ',', env = "BELAY_ENCRYPT_TO")]
    pub encrypt_to: Vec<String>,
}

#[derive(Clone, Debug, Default, clap::Args)]
pub struct IdentityArgs {
    /// The file with the age private key that decrypts an encrypted backup copy
    #[arg(long, value_name = "FILE", env = "BELAY_IDENTITY")]
    identity: Option<PathBuf>,
}

impl IdentityArgs {
    /// The backup copies at `path`, with the key that decrypts them. `None` without a path.
    pub fn opening(self, path: Option<PathBuf>) -> Option<Copies> {
        Some(Copies { path: path?, identity: self.identity })
    }
}

#[derive(Clone, Debug, clap::Args)]
pub struct AcceptArgs {
    /// Accept a finding: its rule, your reason, and the last day on which this applies, such as `belay-disk-space=known
    /// small box@2026-12-31`; repeatable
    #[arg(long = "accept", value_name = "RULE=REASON@DATE")]
    pub accept: Vec<String>,
}

impl From<SourceArgs> for Source {
    fn from(SourceArgs { mirror, sha256, allow_plain_http, channels, trust_sources }: SourceArgs) -> Self {
        Self { mirror, sha256, allow_plain_http, channels, trust_sources: trust_sources.into() }
    }
}

#[derive(Clone, Debug, Default, clap::Args)]
#[command(next_help_heading = "Cluster nodes")]
pub struct NodesArgs {
    /// The SSH address of a cluster node, such as `agent-1=pi@192.0.2.7`; repeatable. Other nodes are reached at the
    /// address that the cluster reports, or as configured in ~/.ssh/config
    #[arg(long = "host", value_name = "NODE=[USER@]HOST[:PORT]", value_parser = read_host)]
    pub hosts: Vec<(String, Destination)>,
    /// Read the addresses, users, ports and keys of the nodes from this Ansible inventory (YAML, INI or a directory),
    /// such as a k3s-ansible inventory
    #[arg(long, value_name = "FILE")]
    pub inventory: Option<PathBuf>,
    /// Exclude this node; repeatable
    #[arg(long, value_name = "NODE")]
    pub without: Vec<String>,
}

impl From<NodesArgs> for Nodes {
    fn from(NodesArgs { hosts, inventory, without }: NodesArgs) -> Self {
        Self { hosts, inventory, without }
    }
}

pub(super) fn read_drain_time(text: &str) -> Result<Span, String> {
    let time: Span = text.parse()?;
    if time == Span::ZERO { Err("the drain timeout must be above 0, such as 5m".to_owned()) } else { Ok(time) }
}

fn read_host(text: &str) -> Result<(String, Destination), Box<dyn std::error::Error + Send + Sync>> {
    let parts = text.split_once('=').map(|(node, to)| (node.trim(), to.trim())).filter(|(node, _)| !node.is_empty());
    let (node, to) = parts.ok_or("specify the node and its address, such as agent-1=pi@192.0.2.7")?;
    Ok((node.to_owned(), to.parse()?))
}

#[derive(Clone, Debug, Default, clap::Args)]
#[command(next_help_heading = "Application checks")]
pub struct ApplicationCheckArgs {
    /// Also run the application checks in this file, before and after the change [default: /etc/belay/checks.yaml, if
    /// it exists]
    #[arg(long, value_name = "FILE", env = "BELAY_CHECKS")]
    pub checks: Option<PathBuf>,
    /// Skip the application check with this name; repeatable
    #[arg(long = "skip-check", value_name = "NAME")]
    pub skip: Vec<String>,
}

impl From<ApplicationCheckArgs> for Checks {
    fn from(ApplicationCheckArgs { checks, skip }: ApplicationCheckArgs) -> Self {
        Self { file: checks, skip }
    }
}

#[derive(Clone, Debug, clap::Args)]
pub struct BackupTo {
    /// Also copy the backup to this directory, on a network share or another disk, so that it survives the loss of the
    /// node
    #[arg(long, value_name = "DIR")]
    pub backup_to: Option<PathBuf>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Objects {
    Latest,
    Now,
}

impl From<Objects> for request::Objects {
    fn from(objects: Objects) -> Self {
        if objects == Objects::Now { Self::Now } else { Self::Latest }
    }
}
