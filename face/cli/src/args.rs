//! The command line of `belay`: its commands, their options, and the help texts.
//!
//! clap makes the help, the man pages and the shell completions from these declarations. The files in `args/` also turn the
//! options into the requests of `belay-operations`, so that nothing below the command line sees these types.

use std::path::PathBuf;

use belay_facts::Destination;
use clap::{Parser, Subcommand};
use clap_complete::Shell;

mod auto;
mod check;
mod config;
mod explain;
mod help;
mod knowledge;
mod logs;
mod output;
mod past_runs;
mod reboot;
mod recovery;
mod rehearse;
mod shared;
mod upgrade;
mod versions;

pub use auto::{ApproveArgs, AutoArgs, AutoCommand, EnrolArgs, ImportArgs};
pub use check::{CheckArgs, FailOn};
pub use config::{ConfigArgs, ConfigCommand, ConfigDiffArgs, ConfigExportArgs, ConfigFixArgs};
pub use explain::ExplainArgs;
pub use help::{command_with_help, read_command_line};
pub use knowledge::{KnowledgeArgs, KnowledgeCommand, KnowledgeUpdateArgs};
pub use logs::LogsArgs;
pub use output::{Output, OutputFormat};
pub use past_runs::{JournalArgs, JournalCommand, JournalSource, ReportArgs, RunArgs};
pub use reboot::RebootArgs;
pub use recovery::{BackupArgs, HaltArgs, OpenRunArgs, RestoreArgs, RollbackArgs};
pub use rehearse::{DrillArgs, RehearseArgs};
pub use shared::ConsentArgs;
pub use upgrade::{ApplyArgs, PlanCommand, PlanVerb, UpgradeArgs};
pub use versions::VersionsArgs;

/// Upgrades K3s clusters with health checks and automatic rollback
#[derive(Debug, Parser)]
#[command(name = "belay", version, max_term_width = 100, next_help_heading = "Global options")]
pub struct Args {
    #[command(subcommand)]
    pub command: Command,
    /// Operate on this server over SSH instead of on the local machine; aliases from ~/.ssh/config work too
    #[arg(long, global = true, value_name = "[USER@]HOST[:PORT]", env = "BELAY_NODE")]
    pub node: Option<Destination>,
    /// With --node, use this OpenSSH configuration instead of ~/.ssh/config
    #[arg(long, global = true, value_name = "FILE", env = "BELAY_SSH_CONFIG")]
    pub ssh_config: Option<PathBuf>,
    /// The directory for runs and downloaded releases [default: /var/lib/belay as root, else $XDG_STATE_HOME/belay]
    #[arg(long, global = true, value_name = "DIR", env = "BELAY_STATE")]
    pub state: Option<PathBuf>,
    /// The output format: text or json. `belay check` also supports junit, sarif and markdown; `belay report` also
    /// supports junit, markdown and html
    #[arg(long, global = true, value_enum, value_name = "FORMAT", default_value_t = Output::Text)]
    pub output: Output,
    /// Show the full check, plan, run or status, even if it does not fit on one screen
    #[arg(long, global = true)]
    pub details: bool,
    /// Write a debug log to standard error, and show all details
    #[arg(long, short, global = true)]
    pub verbose: bool,
}

impl Args {
    /// With any format other than text, all other messages are printed as they are with JSON.
    pub fn format(&self) -> OutputFormat {
        if self.output == Output::Text { OutputFormat::Text } else { OutputFormat::Json }
    }
}

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Show the current state and what to run next
    ///
    /// Shows each node, the unfinished or last run, the last backup and drill, and the policy. Works while K3s is down.
    Status,
    /// Run the preflight checks for an upgrade; changes nothing
    Check(CheckArgs),
    /// Test an upgrade and its rollback on a clone; K3s keeps running
    ///
    /// The clone has the server's data and configuration, but no network and no pods. It needs as much free memory as
    /// K3s uses. If the upgrade fails on the clone, `belay upgrade` refuses it for 7 days. Exit codes: 0 the rehearsal
    /// passed · 1 it failed or could not be run.
    Rehearse(RehearseArgs),
    /// Test the rollback on an isolated clone of this server; K3s keeps running
    ///
    /// Belay kills K3s on the clone during startup, then restores the clone's datastore from the rollback copy. Exit
    /// codes: 0 the drill passed · 1 it failed or could not be run.
    Drill(DrillArgs),
    /// Create an upgrade plan for review; does not change K3s
    ///
    /// The plan lists each step, the expected downtime, and the rollback steps. With -o, Belay writes the plan to a
    /// file and prints a summary. Without -o, it prints the plan as YAML. Belay also downloads and verifies the
    /// release, and caches it in --state for the upgrade. `belay prune` removes it.
    Plan(PlanVerb),
    /// Apply a reviewed plan. Does not ask for confirmation; on a terminal, it shows a countdown first
    Apply(ApplyArgs),
    /// Check, plan and upgrade; asks for confirmation first
    Upgrade(UpgradeArgs),
    /// Reboot the nodes that require it, one at a time, with the same health checks as an upgrade
    ///
    /// Belay backs up the servers first. A reboot cannot be rolled back. If a node is unhealthy after its reboot, no
    /// further node is rebooted. The local machine reboots last: the command exits, and the run continues automatically
    /// after the boot.
    Reboot(RebootArgs),
    /// Manage automatic upgrades, controlled by a policy
    ///
    /// Without a subcommand, shows the status of the policy.
    ///
    /// The policy is read from /etc/belay/policy.yaml, or else from the UpgradePolicy/default object. It specifies a
    /// channel or version, the minimum age of a release, and the maintenance windows. See docs/manual/policy.md for all
    /// keys.
    Auto(AutoArgs),
    /// Approve a plan: sign it with your SSH key, or allow the policy to run it
    ///
    /// A node that has /etc/belay/approvers accepts only binaries approved by a key in that file. An approval specifies
    /// the cluster, the nodes, the digests of the binaries and an expiry time, and is valid for one run. A rollback
    /// needs no approval.
    Approve {
        #[command(flatten)]
        args: ApproveArgs,
        /// Only show what would be approved
        #[arg(long)]
        dry_run: bool,
    },
    /// Write this server's facts for the helper that serves a planner's SSH key
    #[command(hide = true)]
    FactsForPlanner {
        /// The file to write the facts to
        file: PathBuf,
    },
    /// Back up the server and verify the backup; K3s keeps running
    Backup(BackupArgs),
    /// Roll back to the version that was installed before a run
    ///
    /// If the run has committed, --rollback-mode binary-only keeps the data. Before Belay discards writes, it lists them.
    Rollback(RollbackArgs),
    /// Restore a backup, with the K3s version that created it
    ///
    /// Without RUN or --backup, lists the backups.
    Restore(RestoreArgs),
    /// Continue an interrupted run, such as after a crash or power loss
    Resume(OpenRunArgs),
    /// Stop a run that is in progress in another process, and roll back
    ///
    /// The run finishes or undoes its current step, then rolls back. `belay halt` waits until the run ends. Exit codes:
    /// 0 the server was rolled back or is unchanged · 1 the run had already started to commit · 4 the run needs manual
    /// intervention.
    Halt(HaltArgs),
    /// Permanently end a run that neither resume nor rollback can finish
    ///
    /// Belay lists the files that the run leaves on the node, and asks for confirmation. After that, the run no longer
    /// changes the node or prevents K3s from starting, and a new run can start. The backups, the rollback copy and the
    /// staged or previous binary are kept until you run `belay prune`.
    Abandon(OpenRunArgs),
    /// Follow a run from another terminal; exits with the run's exit code
    Watch(RunArgs),
    /// Show what happened in a run, or list all runs
    Report(ReportArgs),
    /// Print the K3s logs of a run, from the start of the new version. With -f, follow them
    Logs(LogsArgs),
    /// Show the journal of a run, or verify its integrity
    Journal(JournalArgs),
    /// List the channels and the latest release of each minor version, with its end of support and known issues
    Versions(VersionsArgs),
    /// Explain a rule of `belay check`: what it means, how to fix it, and its sources. Without RULE, list all rules
    Explain(ExplainArgs),
    /// Check this node's K3s settings against a release, propose changes, or export the settings of all nodes for Git
    Config(ConfigArgs),
    /// Show, update or remove the knowledge bundles: the rules and release data that the preflight checks use
    Knowledge(KnowledgeArgs),
    /// Send a test notification to all configured recipients
    Notify,
    /// Run the scheduled upgrade, follow-up or weekly drill that is due. `belay.timer` runs this every 15 minutes
    Tend(ConsentArgs),
    /// Remove files left by old runs: binaries, datastore copies, older backups and downloaded releases. Lists them and
    /// asks for confirmation first
    Prune(ConsentArgs),
    /// Print the completion script for a shell
    Completion {
        /// The shell for which to print the script
        shell: Shell,
    },
    /// Write the man pages into a directory
    Man {
        /// The directory for the pages, one for each command. Belay creates it if it is missing
        directory: PathBuf,
    },
}

#[cfg(test)]
mod tests;
