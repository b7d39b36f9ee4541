use std::path::PathBuf;

use belay_operations::check::Check;
use belay_releases::CHANNELS;
use clap::ValueEnum;

use super::shared::{AcceptArgs, NodesArgs, Objects, TargetArgs};

#[derive(Clone, Debug, clap::Args)]
pub struct CheckArgs {
    #[command(flatten)]
    target: TargetArgs,
    /// Check the facts in this file, written by --save-facts, instead of this node
    #[arg(long, value_name = "FILE", conflicts_with_all = ["hosts", "inventory", "without"])]
    pub facts: Option<PathBuf>,
    /// Access the API with this kubeconfig. On a machine without K3s, Belay then checks the cluster through the API
    /// alone, and uses KUBECONFIG or ~/.kube/config by default
    #[arg(long, value_name = "FILE", conflicts_with = "facts")]
    pub kubeconfig: Option<PathBuf>,
    /// Use this context of the kubeconfig instead of the current one
    #[arg(long = "context", value_name = "NAME", conflicts_with_all = ["facts", "since", "checks"])]
    pub kube_context: Option<String>,
    /// Read all of the cluster's objects, even if that needs a copy of etcd or of an external database. latest: from the
    /// newest backup or snapshot of the last 24 hours. now: from the live datastore
    #[arg(long, value_enum, value_name = "WHICH", num_args = 0..=1, require_equals = true,
        default_missing_value = "latest", conflicts_with = "facts")]
    pub objects: Option<Objects>,
    /// Also verify every file that K3s has unpacked against K3s' own file list, as `belay plan` does. Takes several
    /// seconds on a slow disk
    #[arg(long, conflicts_with = "facts")]
    pub deep: bool,
    /// Also scan the manifests in this directory (YAML, JSON and chart templates) for APIs that the target release no
    /// longer serves; repeatable. On a machine without K3s, only the directories are checked, unless
    /// you add --kubeconfig or --context
    #[arg(long, value_name = "DIR", help_heading = "CI options")]
    pub manifests: Vec<PathBuf>,
    /// Save the facts to this file, to check them on another machine with --facts. Secrets are masked
    #[arg(long, value_name = "FILE", help_heading = "CI options")]
    pub save_facts: Option<PathBuf>,
    /// Exit with code 1 if a finding has this severity or a higher one. never: exit with code 0 regardless of findings
    /// [default: block; with --since warn]
    #[arg(long, value_enum, help_heading = "CI options")]
    pub fail_on: Option<FailOn>,
    /// The channel server, which resolves a channel such as stable to a release
    #[arg(long, value_name = "URL", default_value = CHANNELS, env = "BELAY_CHANNELS")]
    pub channels: String,
    /// Treat the findings in this file as known, so that they do not cause exit code 1. They still apply to an upgrade
    #[arg(long, value_name = "FILE", help_heading = "CI options")]
    pub baseline: Option<PathBuf>,
    /// Write the findings to this file, for --baseline
    #[arg(long, value_name = "FILE", help_heading = "CI options")]
    pub write_baseline: Option<PathBuf>,
    /// Only list regressions since this run: Ingress routes, workloads, restarts, errors and latencies [default: the
    /// last committed run]
    #[arg(long, value_name = "RUN", num_args = 0..=1, default_missing_value = "", conflicts_with_all = ["to", "release", "facts",
        "kubeconfig", "objects", "deep", "manifests", "hosts", "inventory", "without", "checks"])]
    pub since: Option<String>,
    /// Only run the application checks in this file, as an upgrade does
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
        let to = self.target.named();
        let objects = self.objects.map(Into::into);
        let nodes = self.nodes.into();
        let accept = self.accept.accept;
        Check {
            to,
            channels,
            facts,
            kubeconfig,
            kube_context: self.kube_context,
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
