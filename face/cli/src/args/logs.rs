#[derive(Clone, Debug, clap::Args)]
pub struct LogsArgs {
    /// The run, such as 2026-11-23-3fa9 [default: the last one]
    pub run: Option<String>,
    /// Print only errors that the previous version never logged
    #[arg(long)]
    pub new: bool,
    /// Stream new log lines from the run's nodes until you press Ctrl-C
    #[arg(short, long)]
    pub follow: bool,
}
