//! The options of `belay upgrade`, `plan` and `apply`.

use std::path::PathBuf;

use belay_facts::{RollbackMode, Span};
use belay_operations::request::{FOLLOW_UPS, SOAK, Upgrade};
use belay_operations::{Error, Mode, Request};
use belay_plan::{AtOnce, RestartChoice};
use belay_releases::Origin;
use clap::{Subcommand, ValueEnum};

use super::shared::{
    AcceptArgs, ApplicationCheckArgs, ApprovalArgs, BackupTo, ConsentArgs, EncryptArgs, NodesArgs, Objects, SourceArgs,
    TargetArgs, TrustSourceArgs, read_drain_time,
};

#[derive(Clone, Debug, clap::Args)]
pub struct UpgradeArgs {
    #[command(flatten)]
    consent: ConsentArgs,
    #[command(flatten)]
    approval: ApprovalArgs,
    #[command(flatten)]
    pub plan: PlanArgs,
    #[command(flatten)]
    follow_ups: FollowUpArgs,
}

impl UpgradeArgs {
    /// A user at a terminal who names no release gets a plan for `stable`, and the question. A script has to name one.
    pub fn request(mut self, is_terminal: bool) -> Result<(Request, Mode), Error> {
        if is_terminal && !self.consent.yes && self.plan.target.clone().named().is_none() {
            log::info!("No release specified; using the latest release in the K3s stable channel.");
            self.plan.target.release = Some("stable".to_owned());
        }
        let upgrade = Upgrade {
            allows_hops: true,
            approval: self.approval.approval,
            follow_ups: self.follow_ups.times(),
            ..self.plan.request()?
        };
        Ok((Request::Upgrade(Box::new(upgrade)), self.consent.mode()))
    }
}

#[derive(Clone, Debug, clap::Args)]
#[command(args_conflicts_with_subcommands = true)]
pub struct PlanVerb {
    #[command(subcommand)]
    pub verb: Option<PlanCommand>,
    #[command(flatten)]
    pub make: PlanArgs,
}

#[derive(Clone, Debug, Subcommand)]
pub enum PlanCommand {
    /// Show a plan from a file or a run, and verify that it has not been edited
    Show {
        /// A plan file, or a run such as 2026-11-23-3fa9
        #[arg(value_name = "FILE|RUN")]
        plan: String,
    },
}

#[derive(Clone, Debug, clap::Args)]
pub struct PlanArgs {
    #[command(flatten)]
    target: TargetArgs,
    /// Write the plan to this file, for review and for `belay apply`. `belay upgrade` writes it before it asks for
    /// confirmation
    #[arg(short = 'o', long = "out", value_name = "FILE")]
    pub out: Option<PathBuf>,
    /// How long all health checks must keep passing before the run commits
    #[arg(long, value_name = "TIME", default_value = SOAK)]
    pub soak: Span,
    /// How to roll back a single server after the new version has run. binary-only restores the previous binary and keeps
    /// the data, unless that is damaged or cannot be served. restore-datastore also restores the datastore: it discards
    /// all writes made since K3s was stopped (the report lists them, and a copy is kept) [default: binary-only where it
    /// is safe; the plan says which]
    #[arg(long, alias = "way-back", value_enum, value_name = "MODE")]
    pub rollback_mode: Option<RollbackModeArg>,
    /// Where to read the cluster's objects. latest: from the newest backup or snapshot of the last 24 hours. Without this
    /// option, and with now: from the live datastore
    #[arg(long, value_enum, value_name = "WHICH", num_args = 0..=1, require_equals = true,
        default_missing_value = "latest")]
    pub objects: Option<Objects>,
    /// Replace a pod of the operators and of these Deployments, to verify that they start on the new version. By default, a
    /// minor upgrade only starts copies of the operators; none skips those too
    #[arg(long, value_name = "none|operators|NAMESPACE/NAME")]
    restart: Vec<String>,
    /// Upgrade this agent, or the agents with this label, before the others; repeatable. Belay picks a canary for each
    /// kind of agent (CPU architecture and OS) that has none
    #[arg(long = "canary", value_name = "NODE|LABEL=VALUE")]
    canaries: Vec<String>,
    /// Upgrade this number or percentage of agents at the same time, after the servers and the canaries
    #[arg(long, value_name = "N|N%", default_value = "1")]
    at_once: AtOnce,
    /// Drain each node before K3s is stopped, respecting PodDisruptionBudgets, with this timeout. Without this option,
    /// pods keep running while K3s restarts
    #[arg(long, value_name = "TIME", num_args = 0..=1, require_equals = true, default_missing_value = "5m",
        value_parser = read_drain_time)]
    drain: Option<Span>,
    #[command(flatten)]
    backup: BackupTo,
    #[command(flatten)]
    encrypt: EncryptArgs,
    #[command(flatten)]
    accept: AcceptArgs,
    #[command(flatten)]
    pub nodes: NodesArgs,
    #[command(flatten)]
    own_checks: ApplicationCheckArgs,
    #[command(flatten)]
    source: SourceArgs,
}

impl PlanArgs {
    pub fn request(self) -> Result<Upgrade, Error> {
        Ok(Upgrade {
            to: self.target.required()?,
            allows_hops: false,
            plan_file: self.out,
            soak: self.soak,
            way_back: self.rollback_mode.map(Into::into),
            objects: self.objects.map(Into::into),
            restart: RestartChoice::read(&self.restart).map_err(|why| Error::usage(format!("--restart: {why}")))?,
            nodes: self.nodes.into(),
            canaries: self.canaries,
            at_once: self.at_once,
            drain: self.drain,
            checks: self.own_checks.into(),
            backup_to: self.backup.backup_to,
            encrypt_to: self.encrypt.encrypt_to,
            source: self.source.into(),
            approval: None,
            accept: self.accept.accept,
            follow_ups: Vec::new(),
        })
    }
}

/// The rollback modes that a user can choose; ADR 0009 describes both. The aliases are their released names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum RollbackModeArg {
    #[value(alias = "keep")]
    RestoreDatastore,
    #[value(alias = "binary")]
    BinaryOnly,
}

impl From<RollbackModeArg> for RollbackMode {
    fn from(mode: RollbackModeArg) -> Self {
        match mode {
            RollbackModeArg::RestoreDatastore => Self::Keep,
            RollbackModeArg::BinaryOnly => Self::Binary,
        }
    }
}

#[derive(Clone, Debug, clap::Args)]
pub struct ApplyArgs {
    /// The file that `belay plan -o FILE` wrote
    plan: PathBuf,
    #[command(flatten)]
    consent: ConsentArgs,
    /// Download the release from here instead of from the source in the plan. It must match the digest in the plan
    #[arg(long, value_name = "URL|DIR", env = "BELAY_MIRROR")]
    mirror: Option<Origin>,
    #[command(flatten)]
    trust_sources: TrustSourceArgs,
    /// Refuse the plan unless it encrypts backup copies to exactly these age public keys
    #[arg(long, value_name = "KEY|FILE", value_delimiter = ',', env = "BELAY_ENCRYPT_TO")]
    encrypt_to: Vec<String>,
    #[command(flatten)]
    approval: ApprovalArgs,
    #[command(flatten)]
    follow_ups: FollowUpArgs,
}

impl ApplyArgs {
    pub fn request(self) -> (Request, Mode) {
        (
            Request::Apply {
                file: self.plan,
                mirror: self.mirror,
                trust_sources: self.trust_sources.into(),
                encrypt_to: self.encrypt_to,
                approval: self.approval.approval,
                follow_ups: self.follow_ups.times(),
            },
            self.consent.mode(),
        )
    }
}

#[derive(Clone, Debug, clap::Args)]
#[command(next_help_heading = "After the upgrade")]
pub struct FollowUpArgs {
    /// Check for regressions at these times after the upgrade, as `belay check --since` does
    #[arg(long, value_name = "TIMES", value_delimiter = ',', default_value = FOLLOW_UPS, env = "BELAY_FOLLOW_UP")]
    pub follow_up: Vec<Span>,
    /// Do not run follow-up checks after the upgrade
    #[arg(long, env = "BELAY_NO_FOLLOW_UP", value_parser = clap::builder::BoolishValueParser::new())]
    pub no_follow_up: bool,
}

impl FollowUpArgs {
    /// The times after the upgrade at which follow-up checks run.
    pub fn times(&self) -> Vec<Span> {
        if self.no_follow_up { Vec::new() } else { self.follow_up.clone() }
    }
}
