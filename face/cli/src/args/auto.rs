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
    ///
    /// With the id of a run, this accepts what its follow-ups have found worse, so that the policy goes on.
    Approve(ApproveArgs),
    /// Print the policy that the Plans of the system-upgrade-controller amount to
    Import(ImportArgs),
    /// Let this server log in to all other nodes, with a key of Belay's own
    ///
    /// A privileged pod on each node adds the public key to root's authorized_keys, and returns the host key. From then on, passes
    /// enrol the nodes that join, and all commands of root on this server use the key.
    #[command(alias = "enroll")]
    Enrol(EnrolArgs),
    /// Print the definition of the object UpgradePolicy, for `kubectl apply` or for Git
    Crd,
}

#[derive(Clone, Debug, clap::Args)]
pub struct EnrolArgs {
    /// Accept that this node has another host key now
    #[arg(long, value_name = "NODE", group = "task")]
    pub new_host_key: Vec<String>,
    /// Only make the key, and print its line for Ansible or cloud-init
    #[arg(long, group = "task")]
    pub print: bool,
    /// Remove the line from every node, and then the key
    #[arg(long, group = "task")]
    pub remove: bool,
    /// Do not ask; for scripts
    #[arg(short = 'y', long)]
    pub yes: bool,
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
    /// The file that `belay plan -o` wrote, or the id that `belay auto status` names
    pub plan: String,
    /// Sign with this SSH key, and write the approval beside the plan. Nodes with /etc/belay/approvers need that
    #[arg(long, value_name = "FILE")]
    pub key: Option<PathBuf>,
    /// The last day (UTC) or the time at which a node may begin to stage the binary [default: in 8 days]
    #[arg(long, value_name = "DATE|TIME", requires = "key", value_parser = read_end)]
    pub until: Option<jiff::Timestamp>,
    #[command(flatten)]
    pub witness: super::shared::WitnessArgs,
}

fn read_end(text: &str) -> Result<jiff::Timestamp, &'static str> {
    let text = text.trim();
    let end = text.parse().or_else(|_| format!("{text}T23:59:59Z").parse());
    end.map_err(|_| "it is a day such as 2026-12-31, or a time such as 2026-12-31T06:00:00+01:00")
}
