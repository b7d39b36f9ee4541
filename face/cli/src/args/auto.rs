use std::path::PathBuf;

use belay_facts::Span;
use clap::Subcommand;

#[derive(Clone, Debug, clap::Args)]
pub struct AutoArgs {
    #[command(subcommand)]
    pub verb: Option<AutoCommand>,
    /// Only show what would happen
    #[arg(long, global = true)]
    pub dry_run: bool,
}

#[derive(Clone, Debug, Subcommand)]
pub enum AutoCommand {
    /// Validate the policy and enable it on this server
    Enable,
    /// Disable the policy; no new upgrades start
    Disable,
    /// Show the policy, the last reconciliation and when the next upgrade starts
    Status,
    /// Pause automatic upgrades for a period of time
    Pause {
        /// The duration, such as 14d or 36h
        #[arg(value_parser = belay_policy::read_duration)]
        time: Span,
    },
    /// End a pause now
    #[command(alias = "resume")]
    Unpause,
    /// Approve the plan created by a policy with `approval: true`; it runs when the policy allows it
    ///
    /// With a run ID, accepts the regressions that the run's follow-ups found, so that automatic upgrades continue.
    Approve(ApproveArgs),
    /// Convert system-upgrade-controller Plans to a policy, and print it
    Import(ImportArgs),
    /// Set up SSH access from this server to all other nodes, with a dedicated key
    ///
    /// A privileged pod on each node adds the public key to root's authorized_keys, and returns the host key. After
    /// that, nodes that join are enrolled at each reconciliation, and all Belay commands that root runs on this server
    /// use the key.
    #[command(alias = "enroll")]
    Enrol(EnrolArgs),
    /// Print the UpgradePolicy CustomResourceDefinition, for `kubectl apply` or for Git
    Crd,
}

#[derive(Clone, Debug, clap::Args)]
pub struct EnrolArgs {
    /// Accept the changed host key of this node
    #[arg(long, value_name = "NODE", group = "task")]
    pub new_host_key: Vec<String>,
    /// Only generate the key, and print its authorized_keys line for Ansible or cloud-init
    #[arg(long, group = "task")]
    pub print: bool,
    /// Remove the authorized_keys line from every node, then delete the key
    #[arg(long, group = "task")]
    pub remove: bool,
    /// Do not ask for confirmation; for scripts
    #[arg(short = 'y', long)]
    pub yes: bool,
}

#[derive(Clone, Debug, clap::Args)]
pub struct ImportArgs {
    /// Also label all nodes so that these Plans no longer upgrade them
    #[arg(long)]
    pub take_over: bool,
    /// Write the policy to this file, such as /etc/belay/policy.yaml
    #[arg(short = 'o', long = "out", value_name = "FILE")]
    pub out: Option<PathBuf>,
}

#[derive(Clone, Debug, clap::Args)]
pub struct ApproveArgs {
    /// The file that `belay plan -o` wrote, or the ID shown by `belay auto status`
    pub plan: String,
    /// Sign with this SSH key, and write the approval next to the plan. Required for nodes with /etc/belay/approvers
    #[arg(long, value_name = "FILE")]
    pub key: Option<PathBuf>,
    /// When the approval expires: the last day (UTC) or time at which a node may start to stage the binary [default: in
    /// 8 days]
    #[arg(long, value_name = "DATE|TIME", requires = "key", value_parser = read_end)]
    pub until: Option<jiff::Timestamp>,
    #[command(flatten)]
    pub witness: super::shared::WitnessArgs,
}

/// Parses `--until`. A date without a time means the end of that day in UTC.
fn read_end(text: &str) -> Result<jiff::Timestamp, &'static str> {
    let text = text.trim();
    let has_time = text.contains(':');
    let day = if has_time { None } else { belay_policy::read_last_day(text).ok() };
    let end = day.map_or_else(|| text.parse(), |day| format!("{day}T23:59:59Z").parse());
    end.map_err(|_| "expected a date such as 2026-12-31, or a time such as 2026-12-31T06:00:00+01:00")
}
