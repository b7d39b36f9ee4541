//! Phase 1: validates the options of a request, and reads the files that they name. It contacts no node, but
//! `admission.rs` has already asked the server for an open run.

use std::path::Path;

use belay_checks::{AcceptedRisks, Baseline, Knowledge};
use belay_facts::{ErrorCode, K3sVersion, ManifestFolder};
use belay_runner::{Kubeconfig, has_k3s_service, trace_of_k3s};

use crate::context::Context;
use crate::defaults::read_defaults;
use crate::error::Error;
use crate::given_file::{ensure_plan_directory, read_baseline};
use crate::logins::options::NodeOptions;
use crate::plan_inputs::accepted::accepted_risks;
use crate::plan_inputs::application_checks::{ApplicationChecks, read_wanted_checks};
use crate::plan_inputs::backup_place::backup_directory;
use crate::plan_inputs::target::target_release;
use crate::readers::manifest_folder::manifest_folders;
use crate::request::{Check, Checks, Nodes, Reboot, RehearsalOptions, Upgrade};

/// The options that an upgrade and a reboot have in common.
pub struct RunOptions {
    /// The risks that the user accepts.
    pub accepted: AcceptedRisks,
    pub backup_to: Option<String>,
    pub nodes: NodeOptions,
    pub own_checks: ApplicationChecks,
}

pub struct ResolvedUpgrade {
    /// The release of the last hop.
    pub target: K3sVersion,
    pub options: RunOptions,
}

pub struct ResolvedRehearsal<'a> {
    pub asked: &'a RehearsalOptions,
    pub target: K3sVersion,
    pub own_checks: ApplicationChecks,
}

pub struct ResolvedCheck {
    pub target: Option<K3sVersion>,
    pub accepted: AcceptedRisks,
    pub baseline: Option<Baseline>,
    pub folders: Vec<ManifestFolder>,
    pub nodes: NodeOptions,
    pub source: FactSource,
}

/// Where a check gets its facts.
pub enum FactSource {
    SavedFacts(std::path::PathBuf),
    OnlyApi(Kubeconfig),
    OnlyManifests,
    /// With a kubeconfig, the API is read as its user.
    Node(Option<Kubeconfig>),
}

pub async fn resolve_upgrade(context: &Context, asked: &Upgrade) -> Result<ResolvedUpgrade, Error> {
    let knowledge = &context.known()?.knowledge;
    let accepted = read_accepted(&asked.accept, knowledge)?;
    let target = target_release(&asked.to, &asked.source.channels, knowledge).await?;
    let backup_to = backup_directory(asked.backup_to.as_deref())?;
    asked.plan_file.as_deref().map_or(Ok(()), ensure_plan_directory)?;
    Ok(ResolvedUpgrade { target, options: run_options(context, accepted, backup_to, &asked.nodes, &asked.checks)? })
}

pub fn resolve_reboot(context: &Context, asked: &Reboot) -> Result<RunOptions, Error> {
    let accepted = read_accepted(&asked.accept, &context.known()?.knowledge)?;
    let backup_to = backup_directory(asked.backup_to.as_deref())?;
    run_options(context, accepted, backup_to, &asked.nodes, &asked.checks)
}

pub async fn resolve_rehearsal<'a>(
    context: &Context,
    asked: &'a RehearsalOptions,
) -> Result<ResolvedRehearsal<'a>, Error> {
    let source = &asked.source;
    let target = target_release(&asked.to, &source.channels, &context.known()?.knowledge).await?;
    let own_checks = read_wanted_checks(&asked.checks)?;
    source.mirror.ensure_trustworthy(source.is_pinned_or_signed(), source.allow_plain_http)?;
    Ok(ResolvedRehearsal { asked, target, own_checks })
}

pub async fn resolve_check(context: &Context, asked: &Check) -> Result<ResolvedCheck, Error> {
    let knowledge = &context.known()?.knowledge;
    let accepted = accepted_risks(&asked.accept, knowledge)?;
    let baseline = asked.baseline.as_deref().map(read_baseline).transpose()?;
    let target = match &asked.to {
        Some(to) => Some(target_release(to, &asked.channels, knowledge).await?),
        None => None,
    };
    let folders = manifest_folders(&asked.manifests)?;
    let nodes = NodeOptions::with_enrolment(context, &asked.nodes)?;
    Ok(ResolvedCheck { target, accepted, baseline, folders, nodes, source: fact_source(context, asked)? })
}

/// An error in the defaults file would also make the options invalid, so it is reported first.
fn read_accepted(accept: &[String], knowledge: &Knowledge) -> Result<AcceptedRisks, Error> {
    read_defaults()?;
    accepted_risks(accept, knowledge)
}

fn run_options(
    context: &Context,
    accepted: AcceptedRisks,
    backup_to: Option<String>,
    nodes: &Nodes,
    checks: &Checks,
) -> Result<RunOptions, Error> {
    let nodes = NodeOptions::with_enrolment(context, nodes)?;
    Ok(RunOptions { accepted, backup_to, nodes, own_checks: read_wanted_checks(checks)? })
}

fn fact_source(context: &Context, asked: &Check) -> Result<FactSource, Error> {
    if let Some(file) = &asked.facts {
        return Ok(FactSource::SavedFacts(file.clone()));
    }
    let names_node = context.node().is_some() || asked.nodes != Nodes::default();
    let lacks_node = !names_node && !has_k3s_service();
    let has_manifests = !asked.manifests.is_empty();
    let needs_node = names_node || asked.objects.is_some() || asked.deep;
    // A check of manifests must not reach a cluster that the user has not named.
    let by_default = lacks_node && !has_manifests;
    Ok(match read_kubeconfig(asked.kubeconfig.as_deref(), asked.kube_context.as_deref(), by_default)? {
        Some(file) if lacks_node => FactSource::OnlyApi(file),
        None if has_manifests && !needs_node && trace_of_k3s().is_none() => FactSource::OnlyManifests,
        file => FactSource::Node(file),
    })
}

/// The kubeconfig that the options name. With `by_default`, falls back to kubectl's default kubeconfig, if there is one.
fn read_kubeconfig(file: Option<&Path>, context: Option<&str>, by_default: bool) -> Result<Option<Kubeconfig>, Error> {
    const NO_KUBECONFIG: &str = "there is no kubeconfig in KUBECONFIG or at ~/.kube/config";
    let files = match file {
        Some(file) => vec![file.to_owned()],
        None if by_default || context.is_some() => Kubeconfig::default_files(),
        None => Vec::new(),
    };
    match (files.is_empty(), context) {
        // The proxy variables of a node are for downloads, and its own API must not depend on them.
        (false, _) if has_k3s_service() => Ok(Some(Kubeconfig::merged(&files, context)?)),
        (false, _) => {
            Ok(Some(Kubeconfig::merged(&files, context)?.with_proxy_of_environment(&|name| std::env::var(name).ok())?))
        }
        (true, Some(_)) => Err(Error::refused(ErrorCode::NotFound, NO_KUBECONFIG).with_hint("specify one: --kubeconfig FILE")),
        (true, None) if !by_default || trace_of_k3s().is_some() => Ok(None),
        (true, None) => Err(Error::refused(ErrorCode::NotFound, format!("no K3s was found on this machine, and {NO_KUBECONFIG}")).with_hint(
            "specify a kubeconfig: --kubeconfig FILE. Or run belay on the K3s server, or specify the server: --node root@SERVER",
        )),
    }
}
