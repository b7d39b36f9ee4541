//! The options of the commands that make backups, end open runs, and go back.

use std::path::PathBuf;

use belay_facts::Span;
use belay_operations::request::GoBack;
use belay_operations::{Mode, Request};

use super::shared::{BackupTo, ConsentArgs, EncryptArgs, IdentityArgs, NodesArgs};

#[derive(Clone, Debug, clap::Args)]
pub struct GoBackArgs {
    /// Confirm that you lose later writes, by typing the time of the commit (rollback) or of the backup (restore). Without it,
    /// Belay lists the writes that you would lose, names the time to type, and changes nothing. --yes does not replace it
    #[arg(long, value_name = "TIME", value_parser = parse_discard_time)]
    discard_writes_since: Option<jiff::Timestamp>,
    #[command(flatten)]
    consent: ConsentArgs,
    /// How long all health checks (gates) must keep saying yes to the earlier version before the run commits
    #[arg(long, value_name = "TIME", default_value = "20s")]
    soak: Span,
    #[command(flatten)]
    encrypt: EncryptArgs,
    #[command(flatten)]
    pub nodes: NodesArgs,
}

impl GoBackArgs {
    fn request(self, request: impl FnOnce(GoBack) -> Request) -> (Request, Mode) {
        let Self { discard_writes_since, consent, soak, encrypt, nodes } = self;
        (
            request(GoBack { discard_writes_since, soak, nodes: nodes.into(), encrypt_to: encrypt.encrypt_to }),
            consent.mode(),
        )
    }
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
    /// The run, such as 2026-11-23-3fa9 [default: the last one that can be rolled back]
    run: Option<String>,
    #[command(flatten)]
    pub back: GoBackArgs,
}

impl RollbackArgs {
    pub fn request(self) -> (Request, Mode) {
        self.back.request(|back| Request::Rollback { run: self.run, back })
    }
}

#[derive(Clone, Debug, clap::Args)]
pub struct RestoreArgs {
    /// The run whose backup to restore, such as 2026-11-23-3fa9
    pub run: Option<String>,
    /// Restore a copy that `--backup-to` made: the last good one in this directory, or that of RUN. The machine does not
    /// need K3s. Belay first copies the backup to the node, also with --dry-run
    #[arg(long, alias = "from", value_name = "DIR|FILE")]
    pub backup: Option<PathBuf>,
    #[command(flatten)]
    identity: IdentityArgs,
    #[command(flatten)]
    to: BackupTo,
    #[command(flatten)]
    pub back: GoBackArgs,
}

impl RestoreArgs {
    pub fn request(self) -> (Request, Mode) {
        self.back.request(|back| Request::Restore {
            run: self.run,
            from: self.identity.opening(self.backup),
            backup_to: self.to.backup_to,
            back,
        })
    }
}

#[derive(Clone, Debug, clap::Args)]
pub struct BackupArgs {
    /// Also start the K3s in the backup, as a clone without network and pods beside the live one. This proves that the
    /// backup boots, and needs as much free memory as K3s uses
    #[arg(long)]
    pub boot: bool,
    /// Confirm that K3s was installed anew on purpose. The last backup of the earlier cluster stays
    #[arg(long)]
    new_cluster: bool,
    #[command(flatten)]
    to: BackupTo,
    #[command(flatten)]
    encrypt: EncryptArgs,
    #[command(flatten)]
    consent: ConsentArgs,
}

impl BackupArgs {
    pub fn request(self) -> (Request, Mode) {
        (
            Request::Backup {
                boots: self.boot,
                reason: self.new_cluster.then_some(belay_facts::BackupReason::NewCluster),
                backup_to: self.to.backup_to,
                encrypt_to: self.encrypt.encrypt_to,
            },
            self.consent.mode(),
        )
    }
}

#[derive(Clone, Debug, clap::Args)]
pub struct OpenRunArgs {
    /// The run, such as 2026-11-23-3fa9 [default: the unfinished one]
    pub run: Option<String>,
    #[command(flatten)]
    pub consent: ConsentArgs,
}

impl OpenRunArgs {
    pub fn request(self) -> (Request, Mode) {
        (Request::Resume { run: self.run }, self.consent.mode())
    }
}

#[derive(Clone, Debug, clap::Args)]
pub struct HaltArgs {
    /// The run, such as 2026-11-23-3fa9 [default: the active one]
    pub run: Option<String>,
    /// Do not wait until the run has ended
    #[arg(long)]
    pub no_wait: bool,
    /// Changes nothing: a halt neither asks nor counts down
    #[arg(short = 'y', long)]
    pub yes: bool,
}
