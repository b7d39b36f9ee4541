use std::path::PathBuf;

use belay_facts::Span;
use clap::Subcommand;

#[derive(Clone, Debug, clap::Args)]
pub struct AutoArgs {
    #[command(subcommand)]
    pub verb: Option<AutoCommand>,
    /// Only say what would happen
    #[arg(long, global = true)]
    pub dry_run: bool,
}

#[derive(Clone, Debug, Subcommand)]
pub enum AutoCommand {
    /// Check the policy, and have this server follow it from now on
    Enable,
    /// Begin no more upgrades
    Disable,
    /// Show the policy, the last pass and the next start
    Status,
    /// Begin no upgrade for a while
    Pause {
        /// For how long, such as 14d or 36h
        #[arg(value_parser = belay_policy::read_duration)]
        time: Span,
    },
    /// End a pause now
    #[command(alias = "resume")]
    Unpause,
    /// Approve the plan that a policy with `approval: true` has written; it runs when the policy allows it
    Approve(ApproveArgs),
    /// Print the policy that the Plans of the system-upgrade-controller amount to
    Import(ImportArgs),
    /// Print the definition of the object UpgradePolicy, for `kubectl apply` or for Git
    Crd,
}

#[derive(Clone, Debug, clap::Args)]
pub struct ImportArgs {
    /// Also label all nodes so that these Plans leave them alone
    #[arg(long)]
    pub take_over: bool,
    /// Write the policy to this file, such as /etc/belay/policy.yaml
    #[arg(short = 'o', long = "out", value_name = "FILE")]
    pub out: Option<PathBuf>,
}

#[derive(Clone, Debug, clap::Args)]
pub struct ApproveArgs {
    /// The file or the id of the plan, as `belay auto status` names it
    pub plan: String,
}
