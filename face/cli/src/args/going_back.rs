use std::path::PathBuf;

use belay_facts::Span;

use super::{BackupTo, NodesArgs};

/// Options of the commands that replace the present data with earlier data.
#[derive(Clone, Debug, clap::Args)]
pub struct DiscardArgs {
    /// Confirm that you lose later writes, by typing the time of the commit (rollback) or of the backup (restore).
    /// Without this option, Belay lists the writes that you would lose, names the time to type, and changes nothing
    #[arg(long, value_name = "TIME", value_parser = parse_discard_time)]
    pub discard_writes_since: Option<jiff::Timestamp>,
    /// Only make the plan and show it; change nothing
    #[arg(long)]
    pub dry_run: bool,
    /// Do not ask for confirmation; for scripts. It does not replace --discard-writes-since
    #[arg(short = 'y', long)]
    pub yes: bool,
    /// How long all health checks (gates) must keep saying yes to the earlier version before the run commits
    #[arg(long, value_name = "TIME", default_value = "20s")]
    pub soak: Span,
}

/// Accepts only an exact time. `yesterday` would not say which writes the user agrees to lose.
fn parse_discard_time(text: &str) -> Result<jiff::Timestamp, String> {
    text.parse().map_err(|_| {
        "it is a time such as 2026-11-23T16:40:02Z; the same command without it lists what would be lost, and names the time to type"
            .to_owned()
    })
}

#[derive(Clone, Debug, clap::Args)]
pub struct RollbackArgs {
    /// The run, such as 2026-11-23-3fa9 [default: the last one]
    pub run: Option<String>,
    #[command(flatten)]
    pub discard: DiscardArgs,
    #[command(flatten)]
    pub nodes: NodesArgs,
}

#[derive(Clone, Debug, clap::Args)]
pub struct RestoreArgs {
    /// The run whose backup to restore, such as 2026-11-23-3fa9
    pub run: Option<String>,
    /// Restore a copy that `--backup-to` made: the newest one in this directory, or that of RUN. The machine does not
    /// need K3s. Belay first copies the backup to the node, also with --dry-run
    #[arg(long, value_name = "DIR")]
    pub from: Option<PathBuf>,
    #[command(flatten)]
    pub discard: DiscardArgs,
    #[command(flatten)]
    pub backup: BackupTo,
    #[command(flatten)]
    pub nodes: NodesArgs,
}
