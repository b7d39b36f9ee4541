//! The options of `belay backup`, `rollback`, `restore`, `resume`, `abandon` and `halt`.

use std::path::PathBuf;

use belay_facts::Span;
use belay_operations::request::{RollbackData, RollbackOptions, RollbackRisk};
use belay_operations::{Error, Mode, Request};

use super::shared::{BackupTo, ConsentArgs, EncryptArgs, IdentityArgs, NodesArgs};
use super::upgrade::RollbackModeArg;

#[derive(Clone, Debug, clap::Args)]
pub struct RollbackOptionArgs {
    /// Confirm that later writes are discarded, by specifying the time of the commit (rollback) or of the backup
    /// (restore). Without this option, Belay lists the writes that would be discarded, shows the time to specify, and
    /// changes nothing. --yes does not replace it
    #[arg(long, value_name = "TIME", value_parser = parse_discard_time)]
    discard_writes_since: Option<jiff::Timestamp>,
    #[command(flatten)]
    consent: ConsentArgs,
    /// How long all health checks must keep passing on the earlier version before the run commits
    #[arg(long, value_name = "TIME", default_value = "20s")]
    soak: Span,
    #[command(flatten)]
    encrypt: EncryptArgs,
    #[command(flatten)]
    pub nodes: NodesArgs,
}

impl RollbackOptionArgs {
    fn request(self, request: impl FnOnce(RollbackOptions) -> Request) -> (Request, Mode) {
        let Self { discard_writes_since, consent, soak, encrypt, nodes } = self;
        (
            request(RollbackOptions {
                discard_writes_since,
                data: RollbackData::Unspecified,
                accept: Vec::new(),
                soak,
                nodes: nodes.into(),
                encrypt_to: encrypt.encrypt_to,
            }),
            consent.mode(),
        )
    }
}

/// Accepts only an exact time. `yesterday` would not say which writes the user agrees to lose.
fn parse_discard_time(text: &str) -> Result<jiff::Timestamp, String> {
    text.parse().map_err(|_| {
        "expected a time such as 2026-11-23T16:40:02Z; run the command without this option to see the writes that \
         would be discarded and the time to specify"
            .to_owned()
    })
}

#[derive(Clone, Debug, clap::Args)]
pub struct RollbackArgs {
    /// The run, such as 2026-11-23-3fa9 [default: the last one that can be rolled back]
    run: Option<String>,
    /// How to roll back a single server after the commit. binary-only keeps the data. restore-datastore lists the writes
    /// that it would discard, and needs --discard-writes-since [default: a terminal offers binary-only; a script only
    /// gets that list]
    #[arg(long, value_enum, value_name = "MODE")]
    rollback_mode: Option<RollbackModeArg>,
    /// Accept this risk of keeping the data across a minor version; repeatable
    #[arg(long, value_enum, value_name = "RISK", value_delimiter = ',')]
    accept: Vec<Risk>,
    #[command(flatten)]
    pub back: RollbackOptionArgs,
}

#[derive(Clone, Copy, Debug, clap::ValueEnum)]
enum Risk {
    UnservedObjects,
    DisabledFeatures,
    FailedRehearsal,
}

impl From<Risk> for RollbackRisk {
    fn from(risk: Risk) -> Self {
        match risk {
            Risk::UnservedObjects => Self::UnservedObjects,
            Risk::DisabledFeatures => Self::DisabledFeatures,
            Risk::FailedRehearsal => Self::FailedRehearsal,
        }
    }
}

impl RollbackArgs {
    pub fn request(self, is_terminal: bool) -> Result<(Request, Mode), Error> {
        let discards = self.back.discard_writes_since.is_some();
        let data = match self.rollback_mode {
            Some(RollbackModeArg::BinaryOnly) if discards => {
                return Err(Error::usage(
                    "--rollback-mode binary-only keeps the data, and --discard-writes-since discards it",
                )
                .with_hint("omit one of them"));
            }
            Some(RollbackModeArg::BinaryOnly) => RollbackData::Keep,
            Some(RollbackModeArg::RestoreDatastore) => RollbackData::Restore,
            None if is_terminal && !discards && !self.back.consent.yes => RollbackData::Offer,
            None => RollbackData::Unspecified,
        };
        let accept = self.accept.into_iter().map(Into::into).collect();
        Ok(self
            .back
            .request(|back| Request::Rollback { run: self.run, back: RollbackOptions { data, accept, ..back } }))
    }
}

#[derive(Clone, Debug, clap::Args)]
pub struct RestoreArgs {
    /// The run whose backup to restore, such as 2026-11-23-3fa9
    pub run: Option<String>,
    /// Restore a backup copy created by `--backup-to`: the last good one in this directory, or the one from RUN. K3s
    /// does not need to be installed. Belay first copies the backup to the node, even with --dry-run
    #[arg(long, alias = "from", value_name = "DIR|FILE")]
    pub backup: Option<PathBuf>,
    #[command(flatten)]
    identity: IdentityArgs,
    #[command(flatten)]
    to: BackupTo,
    #[command(flatten)]
    pub back: RollbackOptionArgs,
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
    /// Also verify that K3s starts from the backup, in a clone without network and pods next to the live server. Needs
    /// as much free memory as K3s uses
    #[arg(long)]
    pub boot: bool,
    /// Confirm that K3s was reinstalled on purpose. The last backup of the previous cluster is kept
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
    /// Has no effect: halt never asks for confirmation or counts down
    #[arg(short = 'y', long)]
    pub yes: bool,
}
