use std::path::PathBuf;

use clap::{Subcommand, ValueEnum};

#[derive(Clone, Debug, clap::Args)]
pub struct ReportArgs {
    /// The run, such as 2026-11-23-3fa9 [default: the last one]
    pub run: Option<String>,
    /// List all runs instead, oldest first, with their time, their task and their result
    #[arg(long, conflicts_with_all = ["run", "format", "html"])]
    pub list: bool,
    /// The format: markdown for a ticket, junit for a CI, html for one self-contained page [default: as --output]
    #[arg(long, value_enum)]
    pub format: Option<ReportFormat>,
    /// Also write the report to this file, as one self-contained HTML page
    #[arg(long, value_name = "FILE")]
    pub html: Option<PathBuf>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum ReportFormat {
    Text,
    Json,
    Markdown,
    Junit,
    Html,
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
    /// Check that the records are complete and unaltered, and name the first that is not
    ///
    /// Belay checks the form, the checksum and the number of each record, the chain of hashes, and whether each record
    /// can follow the one before. For a run, Belay also checks the node's own journal and compares the two. Exit code 1
    /// if a record is damaged or the journals contradict each other.
    Verify(JournalSource),
}

#[derive(Clone, Debug, clap::Args)]
pub struct JournalSource {
    /// The run, such as 2026-11-23-3fa9, or a journal file of Belay or of its helper on the node [default: the last
    /// run]
    #[arg(value_name = "RUN|FILE")]
    pub run: Option<String>,
    /// Read only the journal that the node keeps of the run
    #[arg(long)]
    pub node_side: bool,
}
