use std::path::PathBuf;

use clap::Subcommand;

use super::Output;

#[derive(Clone, Debug, clap::Args)]
pub struct RunArgs {
    /// The run, such as 2026-11-23-3fa9 [default: the last one]
    pub run: Option<String>,
}

#[derive(Clone, Debug, clap::Args)]
pub struct ReportArgs {
    /// The run, such as 2026-11-23-3fa9 [default: the last one]
    pub run: Option<String>,
    /// List all runs instead, oldest first, with their time, operation and result
    #[arg(long, conflicts_with_all = ["run", "format", "out"])]
    pub list: bool,
    /// The released spelling of --output
    #[arg(long, value_enum, hide = true)]
    pub format: Option<Output>,
    /// Also write the report to this file, as one self-contained HTML page
    #[arg(short = 'o', long, alias = "html", value_name = "FILE")]
    pub out: Option<PathBuf>,
}

#[derive(Clone, Debug, clap::Args)]
pub struct JournalArgs {
    #[command(subcommand)]
    pub verb: JournalCommand,
}

#[derive(Clone, Debug, Subcommand)]
pub enum JournalCommand {
    /// Print every record with its time
    Show(JournalSource),
    /// Verify that the records are complete and unaltered, and report the first one that is not
    ///
    /// Belay checks the format, checksum and sequence number of each record, the hash chain, and whether each record is
    /// valid after the previous one. For a run, Belay also verifies the node's own journal and compares the two. Exit
    /// code 1 if a record is damaged, or if the journals contradict each other or the audit trail.
    Verify {
        #[command(flatten)]
        source: JournalSource,
        /// Compare with the `belay-audit` lines in this export from your log server, instead of those in journald
        #[arg(long, value_name = "FILE")]
        audit: Option<PathBuf>,
    },
}

#[derive(Clone, Debug, clap::Args)]
pub struct JournalSource {
    /// The run, such as 2026-11-23-3fa9, or a journal file written by Belay or by its helper on the node [default: the
    /// last run]
    #[arg(value_name = "RUN|FILE")]
    pub run: Option<String>,
    /// Read only the node's own journal of the run
    #[arg(long)]
    pub node_side: bool,
}
