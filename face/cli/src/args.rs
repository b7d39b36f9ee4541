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
mod going_back;
mod help;
mod knowledge;
mod logs;
mod output;
mod past_runs;
mod reboot;
mod rehearse;
mod shared;
mod upgrade;
mod versions;

pub use auto::{ApproveArgs, AutoArgs, AutoCommand, EnrolArgs, ImportArgs};
pub use check::{CheckArgs, FailOn};
pub use config::{ConfigArgs, ConfigCommand, ConfigDiffArgs, ConfigExportArgs, ConfigFixArgs};
pub use explain::ExplainArgs;
pub use going_back::{BackupArgs, HaltArgs, OpenRunArgs, RestoreArgs, RollbackArgs};
pub use help::{command_with_help, read_command_line};
pub use knowledge::{KnowledgeArgs, KnowledgeCommand, KnowledgeUpdateArgs};
pub use logs::LogsArgs;
pub use output::{Output, OutputFormat};
pub use past_runs::{JournalArgs, JournalCommand, JournalSource, ReportArgs, RunArgs};
pub use reboot::RebootArgs;
pub use rehearse::{DrillArgs, RehearseArgs};
pub use shared::ConsentArgs;
pub use upgrade::{ApplyArgs, PlanCommand, PlanVerb, UpgradeArgs};
pub use versions::VersionsArgs;

/// Upgrades K3s, and never leaves it worse than it found it
#[derive(Debug, Parser)]
#[command(name = "belay", version, max_term_width = 100, next_help_heading = "Options of every command")]
pub struct Args {
    #[command(subcommand)]
    pub command: Command,
    /// Work on this server over SSH instead of on this machine; names from ~/.ssh/config work too
    #[arg(long, global = true, value_name = "[USER@]HOST[:PORT]", env = "BELAY_NODE")]
    pub node: Option<Destination>,
    /// With --node, use this OpenSSH configuration instead of ~/.ssh/config
    #[arg(long, global = true, value_name = "FILE", env = "BELAY_SSH_CONFIG")]
    pub ssh_config: Option<PathBuf>,
    /// The directory for runs and downloaded releases [default: /var/lib/belay as root, else $XDG_STATE_HOME/belay]
    #[arg(long, global = true, value_name = "DIR", env = "BELAY_STATE")]
    pub state: Option<PathBuf>,
    /// The format. `belay check` also has junit, sarif and markdown, and `belay report` junit, markdown and html
    #[arg(long, global = true, value_enum, value_name = "FORMAT", default_value_t = Output::Text)]
    pub output: Output,
    /// Show a check, a plan, a run or the status in full, also if that does not fit on a screen
    #[arg(long, global = true)]
    pub details: bool,
    /// Write a debug log to standard error, and show all details
    #[arg(long, short, global = true)]
    pub verbose: bool,
}

impl Args {
    /// Formats that only one command has are for a machine, so all else that it prints is as with JSON.
    pub fn format(&self) -> OutputFormat {
        if self.output == Output::Text { OutputFormat::Text } else { OutputFormat::Json }
    }
}

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Say what is going on, and what to type next
    ///
    /// Shows each node, the open or last run, the last backup and drill, and the policy. It works while K3s is down.
    Status,
    /// List the risks of an upgrade; changes nothing
    Check(CheckArgs),
    /// Try an upgrade and its way back on a clone; K3s keeps running
    ///
    /// The clone has the data and the configuration of the server, but no network and no pods. It needs as much free memory
    /// as K3s uses. If the upgrade fails there, `belay upgrade` refuses it for 7 days. Exit codes: 0 the upgrade would hold
    /// · 1 it would not, or Belay could not try it.
    Rehearse(RehearseArgs),
    /// Test that the way back works, on an isolated clone of this server; K3s keeps running
    ///
    /// Belay kills the clone's K3s while it starts, and puts the copy of its data back. Exit codes: 0 the way back holds · 1 it does not, or Belay could not try it.
    Drill(DrillArgs),
    /// Write the plan of an upgrade for review; does not change K3s
    ///
    /// The plan names each step, the expected outage, and the way back. With -o, Belay writes the plan to a file and
    /// prints a summary. Without -o, it prints the plan as YAML. Belay also downloads and verifies the release and
    /// keeps it in --state for the upgrade. `belay prune` removes it.
    Plan(PlanVerb),
    /// Carry out a reviewed plan. The plan is your consent, so Belay does not ask; on a terminal it counts down
    Apply(ApplyArgs),
    /// Check, plan and upgrade, with one question first
    Upgrade(UpgradeArgs),
    /// Reboot the nodes that ask for it, one at a time, behind the gates of an upgrade
    ///
    /// Belay backs up the servers first, and cannot undo a reboot. If a node does not come back well, no other begins. This
    /// machine reboots last: the command then ends, and the run goes on by itself after the boot.
    Reboot(RebootArgs),
    /// Let a policy upgrade the cluster when nobody is there
    ///
    /// Without a command, this shows the status of the policy.
    ///
    /// The policy is /etc/belay/policy.yaml, or else the object UpgradePolicy/default. It names a channel or a version, how
    /// old a release must be, and when K3s may be stopped. docs/manual/policy.md has all its keys.
    Auto(AutoArgs),
    /// Approve a plan: sign it with your SSH key, or let the policy run it
    ///
    /// A node that has /etc/belay/approvers takes only a binary that a key from that file has approved. An approval names the
    /// cluster, the nodes, the digests of the binaries and an end, and serves one run. A way back needs none.
    Approve {
        #[command(flatten)]
        args: ApproveArgs,
        /// Only say what would be approved
        #[arg(long)]
        dry_run: bool,
    },
    /// Write the facts of this server for the helper behind a planner's key
    #[command(hide = true)]
    FactsForPlanner {
        /// The file for the facts
        file: PathBuf,
    },
    /// Back up the server and prove the backup; K3s keeps running
    Backup(BackupArgs),
    /// Go back to the version before a run
    ///
    /// If the run has committed, Belay first lists the writes that you would lose.
    Rollback(RollbackArgs),
    /// Bring back a backup, with the K3s that wrote it
    ///
    /// Without a run, this lists the backups.
    Restore(RestoreArgs),
    /// Continue a run after a kill or a power cut
    Resume(OpenRunArgs),
    /// Stop a run that is at work elsewhere, and go back
    ///
    /// The run finishes or undoes its current step, then goes back. `belay halt` waits for its end. Exit codes: 0 the
    /// server is as it was · 1 the run had already begun to commit · 4 the run needs a human.
    Halt(HaltArgs),
    /// End a run for good if neither resume nor rollback can finish it
    ///
    /// Belay lists the files that the run leaves on the node, and asks for confirmation. From then on the run neither
    /// acts on the node nor keeps K3s down, and another run can begin. The backups, the copy of the stopped data and
    /// the other binary stay until `belay prune`.
    Abandon(OpenRunArgs),
    /// Follow a run from another terminal; ends with the run's exit code
    Watch(RunArgs),
    /// Show what happened in a run, or list all runs
    Report(ReportArgs),
    /// Print what K3s has logged in a run since the new version was started. With -f, follow it
    Logs(LogsArgs),
    /// Show every record of a run, or check the records for damage
    Journal(JournalArgs),
    /// List the channels and the newest release of each minor version, with its end of support and known faults
    Versions(VersionsArgs),
    /// Explain a rule of `belay check`: what it means, what to do, and its sources. Without a rule, list all
    Explain(ExplainArgs),
    /// Compare this node's K3s settings with a release, propose changes, or export those of all nodes for Git
    Config(ConfigArgs),
    /// Show, update or remove the knowledge of risks and releases by which Belay judges
    Knowledge(KnowledgeArgs),
    /// Send a test message to everybody whom Belay tells how runs end
    Notify,
    /// Make the upgrade, the follow-up or the weekly drill that is due. `belay.timer` calls this every 15 minutes
    Tend(ConsentArgs),
    /// Remove files that old runs left: binaries, copies, older backups, downloaded releases. Lists them and asks first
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
