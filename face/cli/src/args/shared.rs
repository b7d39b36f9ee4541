//! Options that several commands have.

use std::path::PathBuf;

use belay_facts::{Destination, Digest, Span};
use belay_operations::request::{self, Checks, Copies, Nodes, Source, Vouchers, Witness};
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
            Error::usage("name a release, such as: --to stable").with_hint("list the releases: belay versions")
        })
    }
}

#[derive(Clone, Copy, Debug, clap::Args)]
pub struct ConsentArgs {
    /// Show what would happen, and leave K3s as it is. What Belay has downloaded or copied for the plan stays
    #[arg(long)]
    dry_run: bool,
    /// Neither ask nor count down; for scripts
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
#[command(next_help_heading = "Where releases come from")]
pub struct SourceArgs {
    /// Where to get releases: an address or a directory with <tag>/k3s and <tag>/sha256sum-<arch>.txt
    #[arg(long, value_name = "URL|DIR", default_value = GITHUB, env = "BELAY_MIRROR")]
    pub mirror: Origin,
    /// The SHA-256 digest that the k3s binary must have, from a source that you trust; one for each kind of processor
    #[arg(long, value_name = "HEX", value_delimiter = ',')]
    pub sha256: Vec<Digest>,
    /// Accept checksums over plain http from another machine, although anyone on the way can change them
    #[arg(long, env = "BELAY_ALLOW_PLAIN_HTTP", value_parser = clap::builder::BoolishValueParser::new())]
    pub allow_plain_http: bool,
    /// The server that Belay asks which release a channel such as stable means
    #[arg(long, value_name = "URL", default_value = CHANNELS, env = "BELAY_CHANNELS")]
    pub channels: String,
    #[command(flatten)]
    pub vouchers: VoucherArgs,
}

#[derive(Clone, Debug, clap::Args)]
pub struct VoucherArgs {
    /// Take only a release whose checksums this public key of minisign has signed, in <tag>/sha256sum-<arch>.txt.minisig
    #[arg(long, value_name = "KEY|FILE", env = "BELAY_RELEASE_KEY")]
    release_key: Option<String>,
    #[command(flatten)]
    witness: WitnessArgs,
}

impl From<VoucherArgs> for Vouchers {
    fn from(VoucherArgs { release_key, witness }: VoucherArgs) -> Self {
        Self { release_key, witness: witness.witness }
    }
}

#[derive(Clone, Debug, clap::Args)]
pub struct WitnessArgs {
    /// The second origin that must have the same checksums as a mirror, if it answers. --sha256 and --release-key overrule it
    #[arg(long, value_name = "URL|DIR|none", default_value = GITHUB, env = "BELAY_WITNESS")]
    pub witness: Witness,
}

#[derive(Clone, Debug, clap::Args)]
pub struct ApprovalArgs {
    /// The file that `belay approve` wrote, for nodes that have /etc/belay/approvers. `belay apply` finds it beside the plan
    #[arg(long, value_name = "FILE")]
    pub approval: Option<PathBuf>,
}

#[derive(Clone, Debug, clap::Args)]
pub struct EncryptArgs {
    /// Encrypt every copy of the backup that leaves the node, to this public key of age or to those in this file; repeatable
    #[arg(long, value_name = "KEY|FILE", value_delimiter = ',', env = "BELAY_ENCRYPT_TO")]
    pub encrypt_to: Vec<String>,
}

#[derive(Clone, Debug, Default, clap::Args)]
pub struct IdentityArgs {
    /// The file with the secret key of age that opens an encrypted copy
    #[arg(long, value_name = "FILE", env = "BELAY_IDENTITY")]
    identity: Option<PathBuf>,
}

impl IdentityArgs {
    pub fn opening(self, path: Option<PathBuf>) -> Option<Copies> {
        Some(Copies { path: path?, identity: self.identity })
    }
}

#[derive(Clone, Debug, clap::Args)]
pub struct AcceptArgs {
    /// Accept a risk: its rule, your reason, and the last day, such as `belay-disk-space=known small box@2026-12-31`;
    /// repeatable
    #[arg(long = "accept", value_name = "RULE=REASON@DATE")]
    pub accept: Vec<String>,
}

impl From<SourceArgs> for Source {
    fn from(SourceArgs { mirror, sha256, allow_plain_http, channels, vouchers }: SourceArgs) -> Self {
        Self { mirror, sha256, allow_plain_http, channels, vouchers: vouchers.into() }
    }
}

#[derive(Clone, Debug, Default, clap::Args)]
#[command(next_help_heading = "Other nodes of the cluster")]
pub struct NodesArgs {
    /// Reach this node of the cluster over SSH here, such as `agent-1=pi@192.0.2.7`; repeatable. Belay reaches the others
    /// at the address that the cluster knows, or as ~/.ssh/config says
    #[arg(long = "host", value_name = "NODE=[USER@]HOST[:PORT]", value_parser = read_host)]
    pub hosts: Vec<(String, Destination)>,
    /// Read the addresses, users, ports and keys of the nodes from this Ansible inventory (YAML, INI or a folder), such as
    /// that of k3s-ansible
    #[arg(long, value_name = "FILE")]
    pub inventory: Option<PathBuf>,
    /// Leave out this node of the cluster; repeatable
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
    if time == Span::ZERO { Err("a drain needs time, such as 5m".to_owned()) } else { Ok(time) }
}

fn read_host(text: &str) -> Result<(String, Destination), Box<dyn std::error::Error + Send + Sync>> {
    let parts = text.split_once('=').map(|(node, to)| (node.trim(), to.trim())).filter(|(node, _)| !node.is_empty());
    let (node, to) = parts.ok_or("name the node and its address, such as agent-1=pi@192.0.2.7")?;
    Ok((node.to_owned(), to.parse()?))
}

#[derive(Clone, Debug, Default, clap::Args)]
#[command(next_help_heading = "Your own checks")]
pub struct OwnCheckArgs {
    /// Also ask these checks of your own applications, before and after the change [default: /etc/belay/checks.yaml, if
    /// it exists]
    #[arg(long, value_name = "FILE", env = "BELAY_CHECKS")]
    pub checks: Option<PathBuf>,
    /// Leave out the check with this name; repeatable
    #[arg(long = "skip-check", value_name = "NAME")]
    pub skip: Vec<String>,
}

impl From<OwnCheckArgs> for Checks {
    fn from(OwnCheckArgs { checks, skip }: OwnCheckArgs) -> Self {
        Self { file: checks, skip }
    }
}

#[derive(Clone, Debug, clap::Args)]
pub struct BackupTo {
    /// Copy the backup to this directory as well, on a share or another disk, so that you do not lose it with the node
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
