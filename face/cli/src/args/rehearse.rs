use std::path::PathBuf;

use belay_facts::Span;
use belay_operations::request::RehearsalOptions;
use belay_operations::{Error, Mode, Request};

use super::shared::{ApplicationCheckArgs, ApprovalArgs, IdentityArgs, SourceArgs, TargetArgs};

#[derive(Clone, Debug, clap::Args)]
pub struct RehearseArgs {
    #[command(flatten)]
    target: TargetArgs,
    /// How long the new version must stay healthy on the clone
    #[arg(long, value_name = "TIME", default_value = "20s")]
    pub soak: Span,
    /// Keep the clone running on the new version until Ctrl-C, for at most 8 hours, and print a KUBECONFIG for it
    #[arg(long)]
    pub stay: bool,
    #[command(flatten)]
    approval: ApprovalArgs,
    #[command(flatten)]
    pub clone: CloneArgs,
    #[command(flatten)]
    pub own_checks: ApplicationCheckArgs,
    #[command(flatten)]
    pub source: SourceArgs,
}

impl RehearseArgs {
    pub fn request(self) -> Result<(Request, Mode), Error> {
        let Self { target, soak, stay, approval, clone, own_checks, source } = self;
        let release = RehearsalOptions {
            to: target.required()?,
            allows_hops: true,
            soak,
            stays: stay,
            checks: own_checks.into(),
            source: source.into(),
            approval: approval.approval,
        };
        Ok(clone.request(Some(Box::new(release))))
    }
}

#[derive(Clone, Debug, clap::Args)]
pub struct DrillArgs {
    /// Run a drill now, and schedule one every week
    #[arg(long, conflicts_with_all = ["backup", "dry_run"])]
    pub weekly: bool,
    /// Disable the weekly drills, without running one now
    #[arg(long, conflicts_with_all = ["weekly", "backup", "dry_run"])]
    pub no_weekly: bool,
    #[command(flatten)]
    pub clone: CloneArgs,
}

/// Options of every run on a clone.
#[derive(Clone, Debug, Default, clap::Args)]
pub struct CloneArgs {
    /// Create the clone from the last good backup copy that `--backup-to` wrote to this directory. K3s does not need to
    /// be installed
    #[arg(long, value_name = "DIR|FILE")]
    pub backup: Option<PathBuf>,
    #[command(flatten)]
    identity: IdentityArgs,
    /// Only show the plan; do not start a clone
    #[arg(long)]
    pub dry_run: bool,
}

impl CloneArgs {
    pub fn request(self, release: Option<Box<RehearsalOptions>>) -> (Request, Mode) {
        (
            Request::Rehearse { release, from: self.identity.opening(self.backup) },
            if self.dry_run { Mode::DryRun } else { Mode::Yes },
        )
    }
}
