use std::path::PathBuf;

use belay_operations::check::Check;
use belay_releases::CHANNELS;
use clap::ValueEnum;

use super::shared::{AcceptArgs, NodesArgs, Objects, TargetArgs};

#[derive(Clone, Debug, clap::Args)]
pub struct CheckArgs {
    #[command(flatten)]
    target: TargetArgs,
    /// Check the facts in this file, from --save-facts, instead of this node
    #[arg(long, value_name = "FILE", conflicts_with_all = ["hosts", "inventory", "without"])]
    pub facts: Option<PathBuf>,
    /// Read the API with the rights of this kubeconfig instead of as the cluster's administrator. Its current context
    /// needs a token or a client certificate. Facts that it may not read stay unknown. docs/manual/rbac.md shows how to
    /// make one
    #[arg(long, value_name = "FILE", conflicts_with = "facts")]
    pub kubeconfig: Option<PathBuf>,
    /// Also read the cluster's objects, from the datastore and not from the API. latest: from the newest backup or
    /// snapshot of the last 24 hours. now: from the live datastore
    #[arg(long, value_enum, value_name = "WHICH", num_args = 0..=1, require_equals = true,
        default_missing_value = "latest", conflicts_with = "facts")]
    pub objects: Option<Objects>,
    /// Also compare every file that K3s has unpacked with K3s' own list, as `belay plan` does. Takes seconds on a slow
    /// disk
    #[arg(long, conflicts_with = "facts")]
    pub deep: bool,
    /// Also read the manifests in this folder (YAML, JSON and chart templates), and list those that use an API which
    /// the target no longer serves; repeatable. On a machine without K3s, Belay checks only the folders
    #[arg(long, value_name = "DIR", help_heading = "In a CI")]
    pub manifests: Vec<PathBuf>,
    /// Save the facts to this file, to check them on another machine with --facts. Secrets are masked
    #[arg(long, value_name = "FILE", help_heading = "In a CI")]
    pub save_facts: Option<PathBuf>,
    /// The lowest severity of a finding that makes the exit code 1. never: the exit code is 0 whatever Belay finds
    /// [default: block; with --since warn]
    #[arg(long, value_enum, help_heading = "In a CI")]
    pub fail_on: Option<FailOn>,
    /// The server that Belay asks which release a channel such as stable means
    #[arg(long, value_name = "URL", default_value = CHANNELS, env = "BELAY_CHANNELS")]
    pub channels: String,
    /// Show the findings in this file as known; they do not make the exit code 1. An upgrade still heeds them
    #[arg(long, value_name = "FILE", help_heading = "In a CI")]
    pub baseline: Option<PathBuf>,
    /// Write the findings to this file, for --baseline
    #[arg(long, value_name = "FILE", help_heading = "In a CI")]
    pub write_baseline: Option<PathBuf>,
    /// Only list what is worse than before this run: sites, workloads, restarts, errors and latencies [default: the last run
    /// that committed]
    #[arg(long, value_name = "RUN", num_args = 0..=1, default_missing_value = "", conflicts_with_all = ["to", "release", "facts",
        "kubeconfig", "objects", "deep", "manifests", "hosts", "inventory", "without", "checks"])]
    pub since: Option<String>,
    /// Only ask the checks of your own applications in this file, as an upgrade does
    #[arg(long, value_name = "FILE", conflicts_with_all = ["to", "release", "facts", "kubeconfig", "objects", "deep", "manifests",
        "save_facts", "baseline", "write_baseline", "hosts", "inventory", "without", "accept"])]
    pub checks: Option<PathBuf>,
    #[command(flatten)]
    pub accept: AcceptArgs,
    #[command(flatten)]
    pub nodes: NodesArgs,
}

impl CheckArgs {
    pub fn request(self) -> Check {
        let Self { channels, facts, kubeconfig, deep, manifests, save_facts, baseline, write_baseline, .. } = self;
        let (to, objects, nodes, accept) =
            (self.target.named(), self.objects.map(Into::into), self.nodes.into(), self.accept.accept);
        Check {
            to,
            channels,
            facts,
            kubeconfig,
            objects,
            deep,
            manifests,
            save_facts,
            baseline,
            write_baseline,
            nodes,
            accept,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum FailOn {
    Info,
    Warn,
    Block,
    Never,
}
