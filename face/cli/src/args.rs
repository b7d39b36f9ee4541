//! The command line of `belay`: its commands, their options, and the help texts.
//!
//! clap makes the help, the man pages and the shell completions from these declarations. Commands with many options of
//! their own have a file each in `args/`. What an option does is decided in `commands/`.

use std::path::PathBuf;

use belay_facts::{Destination, Digest, Span, WayClass};
use belay_runner::vault::{CHANNELS, GITHUB, Origin};
use clap::{Parser, Subcommand, ValueEnum};
use clap_complete::Shell;

mod auto;
mod check;
mod config;
mod explain;
mod follow_ups;
mod going_back;
mod help;
mod knowledge;
mod logs;
mod nodes;
mod output;
mod own_checks;
mod past_runs;
mod rehearse;
mod versions;

pub use auto::{ApproveArgs, AutoArgs, AutoCommand, ImportArgs, TendArgs};
pub use check::{CheckArgs, FailOn, Objects};
pub use config::{ConfigArgs, ConfigCommand, ConfigDiffArgs, ConfigFixArgs};
pub use explain::ExplainArgs;
pub use follow_ups::FollowUpArgs;
pub use going_back::{DiscardArgs, RestoreArgs, RollbackArgs};
pub use help::read_command_line;
pub use knowledge::{KnowledgeArgs, KnowledgeCommand, KnowledgeUpdateArgs};
pub use logs::LogsArgs;
pub use nodes::NodesArgs;
pub use output::{Output, OutputFormat};
pub use own_checks::OwnCheckArgs;
pub use past_runs::{JournalArgs, JournalCommand, JournalSource, ReportArgs, ReportFormat};
pub use rehearse::{CloneArgs, DrillArgs, RehearseArgs};
pub use versions::VersionsArgs;

/// Upgrades a K3s server and never leaves it worse than it found it.
///
/// Before the first change, Belay proves that the new version fits and that the way back works. After each step it
/// checks the result. If the new version is not well, Belay puts the old version and its data back by itself, even
/// after a crash or a power cut.
///
/// Exit codes: 0 done · 1 refused, or a check found something · 2 wrong command line · 3 the run was halted or went
/// back by itself; nodes that had their turn before keep the new version · 4 needs a human: see `belay report` · 130 left in the middle: type
/// `belay resume`.
#[derive(Debug, Parser)]
#[command(
    name = "belay",
    version,
    max_term_width = 100,
    after_help = "Run belay as root on the K3s server, or on another machine with --node root@SERVER. Begin with: belay check --to stable"
)]
pub struct Args {
    #[command(subcommand)]
    pub command: Command,
    /// The output format. Only `belay check` can print junit, sarif and markdown
    #[arg(long, global = true, value_enum, default_value_t = Output::Text)]
    pub output: Output,
    /// Work on this server over SSH instead of on this machine; names from ~/.ssh/config work too
    #[arg(long, global = true, value_name = "[USER@]HOST[:PORT]", env = "BELAY_NODE")]
    pub node: Option<Destination>,
    /// With --node, use this OpenSSH configuration instead of ~/.ssh/config
    #[arg(long, global = true, value_name = "FILE", env = "BELAY_SSH_CONFIG")]
    pub ssh_config: Option<PathBuf>,
    /// The directory for runs and downloaded releases [default: /var/lib/belay as root, else $XDG_STATE_HOME/belay]
    #[arg(long, global = true, value_name = "DIR", env = "BELAY_STATE")]
    pub state: Option<PathBuf>,
}

impl Args {
    #[must_use]
    pub fn wants_json(&self) -> bool {
        self.output == Output::Json
    }
}

#[derive(Debug, Subcommand)]
pub enum Command {
    /// List the risks of an upgrade; changes nothing
    Check(CheckArgs),
    /// Try an upgrade and its way back on an isolated clone of this server; K3s keeps running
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
    /// Apply a reviewed plan without a prompt: passing a plan is the confirmation. --dry-run only tests it
    Apply(ApplyArgs),
    /// Check, plan and upgrade, with one question before the first change
    #[command(after_help = help::UPGRADE_EXAMPLES)]
    Upgrade(UpgradeArgs),
    /// Let a policy upgrade this cluster when nobody is there. Without a command, show the status
    ///
    /// The policy is /etc/belay/policy.yaml, or else the object UpgradePolicy/default. It names a channel or a version, how
    /// old a release must be, and when K3s may be stopped. docs/auto/README.md has all its keys.
    Auto(AutoArgs),
    /// Approve the plan that a policy with `approval: true` has written; it runs when the policy allows it
    Approve(ApproveArgs),
    /// Back up this node and prove that the backup can be read; K3s keeps running
    Backup(BackupArgs),
    /// Go back to the version before a run. If the run has committed, first lists the writes that you would lose
    Rollback(RollbackArgs),
    /// Restore a backup, with the K3s version that wrote it. Without a run, list the backups
    Restore(RestoreArgs),
    /// Continue a run that was interrupted, for example by a kill or a power cut
    Resume(RunArgs),
    /// Stop a run that is active in another terminal, and go back to the old version
    ///
    /// The run finishes or undoes its current step, then goes back. `belay halt` waits for its end. Exit codes: 0 the
    /// server is as it was · 1 the run had already begun to commit · 4 the run needs a human.
    Halt(HaltArgs),
    /// End a run for good if neither resume nor rollback can finish it
    ///
    /// Belay lists the files that the run leaves on the node, and asks for confirmation. From then on the run neither
    /// acts on the node nor keeps K3s down, and another run can begin. The backups, the copy of the stopped data and
    /// the other binary stay until `belay prune`.
    Abandon(AbandonArgs),
    /// Follow a run from another terminal; ends with the run's exit code
    Watch(RunArgs),
    /// Show what happened in a run. With --list, list all runs
    Report(ReportArgs),
    /// Print what K3s has logged in a run since the new version was started. With -f, follow it
    Logs(LogsArgs),
    /// Show every record of a run, or check the records for damage
    Journal(JournalArgs),
    /// List the channels and the newest release of each minor version, with its end of support and known faults
    Versions(VersionsArgs),
    /// Explain a rule of `belay check`: what it means, what to do, and its sources. Without a rule, list all
    Explain(ExplainArgs),
    /// Compare this node's K3s settings with a release, or propose changes
    Config(ConfigArgs),
    /// Show, update or remove the knowledge of risks and releases by which Belay judges
    Knowledge(KnowledgeArgs),
    /// Send a test message to everybody whom Belay tells how runs end
    Notify,
    /// Make the upgrade, the follow-up or the weekly drill that is due. `belay.timer` calls this every 15 minutes
    Tend(TendArgs),
    /// Remove files that old runs left: binaries, copies, older backups, downloaded releases. Lists them and asks first
    Prune(PruneArgs),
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

/// Where Belay gets the target release.
#[derive(Clone, Debug, clap::Args)]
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
}

#[derive(Clone, Debug, clap::Args)]
pub struct AcceptArgs {
    /// Accept a risk: its rule, your reason, and the last day, such as `belay-disk-space=known small box@2026-12-31`;
    /// repeatable
    #[arg(long = "accept", value_name = "RULE=REASON@DATE")]
    pub accept: Vec<String>,
}

#[derive(Clone, Debug, clap::Args)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
pub struct PlanVerb {
    #[command(subcommand)]
    pub verb: Option<PlanCommand>,
    #[command(flatten)]
    pub make: PlanArgs,
}

#[derive(Clone, Debug, Subcommand)]
pub enum PlanCommand {
    /// Show a plan from its file or its run, and check that nobody edited it
    Show {
        /// A plan file, or a run such as 2026-11-23-3fa9
        #[arg(value_name = "FILE|RUN")]
        plan: String,
    },
}

#[derive(Clone, Debug, clap::Args)]
pub struct PlanArgs {
    /// The release to upgrade to: a tag, a minor version such as 1.36, or a channel such as stable
    // An Option, since `plan show` needs no target. clap demands it for every other use.
    #[arg(long, value_name = "TAG|CHANNEL", required = true)]
    pub to: Option<String>,
    /// Write the plan to this file, for review and for `belay apply`. `belay upgrade` writes it before it asks for
    /// confirmation
    #[arg(short = 'o', long = "out", value_name = "FILE")]
    pub out: Option<PathBuf>,
    /// How long all health checks (gates) must keep saying yes before the run commits
    #[arg(long, value_name = "TIME", default_value = "60s")]
    pub soak: Span,
    /// How to go back after the new version has run. keep: put back the copy of the data from the stop; later writes
    /// are set aside. binary: exchange only the program and keep the data; if a gate then says no, put back the copy
    /// after all. binary needs Kubernetes, etcd, kine and containerd to stay on their minor versions
    #[arg(long, value_enum, value_name = "CLASS", default_value_t = WayBack::Keep)]
    pub way_back: WayBack,
    /// Also read the cluster's objects, as `belay check --objects` does, for more risks and a better preview
    #[arg(long, value_enum, value_name = "WHICH", num_args = 0..=1, require_equals = true,
        default_missing_value = "latest")]
    pub objects: Option<Objects>,
    #[command(flatten)]
    pub nodes: NodesArgs,
    /// Stop this many agents at the same time, after the server and the first agent
    #[arg(long, value_name = "N", default_value_t = 1)]
    pub at_once: usize,
    #[command(flatten)]
    pub own_checks: OwnCheckArgs,
    #[command(flatten)]
    pub backup: BackupTo,
    #[command(flatten)]
    pub source: SourceArgs,
    #[command(flatten)]
    pub accept: AcceptArgs,
}

/// The ways back that a user can choose; ADR 0009 describes both.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum WayBack {
    Keep,
    Binary,
}

impl From<WayBack> for WayClass {
    fn from(way_back: WayBack) -> Self {
        match way_back {
            WayBack::Keep => Self::Keep,
            WayBack::Binary => Self::Binary,
        }
    }
}

#[derive(Clone, Debug, clap::Args)]
pub struct BackupTo {
    /// Copy the backup to this directory as well, on a share or another disk, so that you do not lose it with the node
    #[arg(long, value_name = "DIR")]
    pub backup_to: Option<PathBuf>,
}

#[derive(Clone, Debug, clap::Args)]
pub struct BackupArgs {
    /// Also start the K3s in the backup, as a clone without network and pods beside the live one. This proves that the
    /// backup boots, and needs as much free memory as K3s uses
    #[arg(long)]
    pub boot: bool,
    #[command(flatten)]
    pub to: BackupTo,
}

#[derive(Clone, Debug, clap::Args)]
pub struct ApplyArgs {
    /// The file that `belay plan -o` wrote
    pub plan: PathBuf,
    /// Stop before the first change: read the node again, check that the plan still fits, and download and verify the
    /// release. The release stays in --state
    #[arg(long)]
    pub dry_run: bool,
    /// Get the release from here instead of from where the plan found it. It must have the digest in the plan
    #[arg(long, value_name = "URL|DIR", env = "BELAY_MIRROR")]
    pub mirror: Option<Origin>,
    #[command(flatten)]
    pub follow_ups: FollowUpArgs,
}

#[derive(Clone, Debug, clap::Args)]
pub struct UpgradeArgs {
    #[command(flatten)]
    pub plan: PlanArgs,
    /// Do not ask for confirmation; for scripts
    #[arg(short = 'y', long)]
    pub yes: bool,
    /// Stop before the first change. The downloaded release stays in --state
    #[arg(long)]
    pub dry_run: bool,
    #[command(flatten)]
    pub follow_ups: FollowUpArgs,
}

#[derive(Clone, Debug, clap::Args)]
pub struct RunArgs {
    /// The run, such as 2026-11-23-3fa9 [default: the last one]
    pub run: Option<String>,
}

#[derive(Clone, Debug, clap::Args)]
pub struct AbandonArgs {
    /// The run, such as 2026-11-23-3fa9 [default: the unfinished one on the node, else the last one]
    pub run: Option<String>,
    /// Only show which run would end, and which files stay
    #[arg(long)]
    pub dry_run: bool,
    /// Do not ask for confirmation; for scripts
    #[arg(short = 'y', long)]
    pub yes: bool,
}

#[derive(Clone, Debug, clap::Args)]
pub struct HaltArgs {
    /// The run, such as 2026-11-23-3fa9 [default: the active one]
    pub run: Option<String>,
    /// Do not wait until the run has ended
    #[arg(long)]
    pub no_wait: bool,
}

#[derive(Clone, Debug, clap::Args)]
pub struct PruneArgs {
    /// Only list what would be removed
    #[arg(long)]
    pub dry_run: bool,
    /// Do not ask for confirmation; for scripts
    #[arg(short = 'y', long)]
    pub yes: bool,
}

#[cfg(test)]
mod tests;
