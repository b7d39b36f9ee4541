//! Phase 3: refuses blockers and failing application checks, and reads what only a plan needs. It downloads nothing.

use belay_checks::{Finding, Knowledge, Operation, VersionChange, check_for, findings_before_download};
use belay_facts::{Blocker, Facts, K3sVersion};
use belay_plan::{DrainRequest, RebootRequest, RebootSurvey, Refusal};
use belay_runner::{add_restart_candidates, add_unwatched, kured_blockers, survey_for_drain, survey_for_reboot, timer};

use super::gather::{GatheredFacts, GatheredUpgrade};
use super::resolve::RunOptions;
use crate::context::{Context, today};
use crate::error::Error;
use crate::plan_inputs::application_checks::ensure_checks_pass;
use crate::plan_inputs::judge::{blocked_error, judge, running_version, upgrade_path_hints};
use crate::plan_inputs::storage::read_storage;
use crate::plan_inputs::upgrade_path::UpgradePath;
use crate::request::{Reboot, Upgrade};

/// An upgrade with no blockers so far. Its facts lack only the information from the release's binary.
pub struct UpgradePreflight {
    pub options: RunOptions,
    pub path: UpgradePath,
    pub cluster: GatheredFacts,
    pub canaries: Vec<String>,
    pub drain: Option<DrainRequest>,
}

/// A reboot that nothing blocks. Its facts are complete.
pub struct RebootPreflight {
    pub request: RebootRequest,
    pub facts: Facts,
    pub findings: Vec<Finding>,
    pub drain: Option<DrainRequest>,
}

pub async fn preflight_upgrade(
    context: &Context,
    asked: &Upgrade,
    gathered: GatheredUpgrade,
) -> Result<UpgradePreflight, Error> {
    let GatheredUpgrade { options, path, mut cluster, canaries } = gathered;
    // Ignore the cached information about the target, because the mirror may serve a different binary by now.
    let (knowledge, to) = (&context.known()?.knowledge, &path.first);
    let judge_facts = |facts: &Facts| judge(facts, Some(to.clone()), &options.accepted, knowledge);
    let findings = findings_before_download(cluster.participants(), to, judge_facts)?;
    refuse_blocked_upgrade(&cluster, findings, to, knowledge)?;
    verify_applications(context, &options, &mut cluster.facts).await?;

    let drain = match asked.drain {
        Some(within) => Some(survey_for_drain(context.node(), &cluster.facts, within).await?),
        None => None,
    };
    let mut obstacles = kured_blockers(context.node(), &cluster.facts).await?;
    obstacles.extend(drain.iter().flat_map(|drain| drain.blockers(&nodes_behind(&cluster.participants(), to))));
    set_blockers(&mut cluster.facts, obstacles);
    let changes_minor = cluster.facts.oldest_version().is_some_and(|oldest| oldest.minor != to.minor);
    if let Some(facts) = cluster.facts.cluster.as_mut()
        && asked.restart.restarts(changes_minor)
    {
        add_restart_candidates(context.node(), facts).await?;
    }
    Ok(UpgradePreflight { options, path, cluster, canaries, drain })
}

pub async fn preflight_reboot(
    context: &Context,
    asked: &Reboot,
    options: RunOptions,
    mut cluster: GatheredFacts,
) -> Result<RebootPreflight, Error> {
    let knowledge = &context.known()?.knowledge;
    let version_change = VersionChange { from: running_version(&cluster.participants())?, to: None };
    let mut request = reboot_request(asked, &options, &cluster);
    ensure_can_reboot(context, &request, &cluster.facts)?;

    // Without a ready API, the findings say what is wrong.
    if cluster.facts.cluster.as_ref().is_some_and(|api| api.readiness.as_ref().is_some_and(|it| it.ok)) {
        request.survey = survey_for_reboot(context.node(), &cluster.facts).await?;
    }
    let drain = match asked.drain {
        Some(within) if cluster.facts.cluster.is_some() => {
            Some(survey_for_drain(context.node(), &cluster.facts, within).await?)
        }
        _ => None,
    };
    let mut obstacles = request.blockers(&cluster.facts, drain.as_ref());
    obstacles.extend(kured_blockers(context.node(), &cluster.facts).await?);
    set_blockers(&mut cluster.facts, obstacles);

    let mut findings =
        check_for(Operation::Reboot, &cluster.participants(), &version_change, knowledge, &options.accepted);
    findings.retain(|finding| !is_about_other_boot(finding, &request, &cluster.facts, knowledge));
    let findings = refuse_blocked(Operation::Reboot, &cluster, findings, knowledge)?;
    verify_applications(context, &options, &mut cluster.facts).await?;
    Ok(RebootPreflight { request, facts: cluster.facts, findings, drain })
}

/// Returns the findings unless one blocks. The refusal names a safe upgrade path, if one hop is not enough.
pub(super) fn refuse_blocked_upgrade(
    cluster: &GatheredFacts,
    findings: Vec<Finding>,
    to: &K3sVersion,
    knowledge: &Knowledge,
) -> Result<Vec<Finding>, Error> {
    refuse_blocked(Operation::Upgrade, cluster, findings, knowledge).map_err(|error| {
        error.with_hints(upgrade_path_hints(&cluster.participants(), to, knowledge).unwrap_or_default())
    })
}

fn refuse_blocked(
    operation: Operation,
    cluster: &GatheredFacts,
    mut findings: Vec<Finding>,
    knowledge: &Knowledge,
) -> Result<Vec<Finding>, Error> {
    cluster.describe_open_run(&mut findings);
    if belay_checks::blocks(&findings) {
        return Err(blocked_error(operation, findings, cluster.notes.clone(), &cluster.facts, knowledge));
    }
    Ok(findings)
}

/// Runs the user's application checks, and reads which routes and volumes the health checks can cover.
async fn verify_applications(context: &Context, options: &RunOptions, facts: &mut Facts) -> Result<(), Error> {
    ensure_checks_pass(context, &options.own_checks.0).await?;
    if let Some(cluster) = &mut facts.cluster {
        add_unwatched(context.node(), cluster).await;
        read_storage(context, context.node(), cluster).await?;
    }
    Ok(())
}

fn set_blockers(facts: &mut Facts, blockers: Vec<Blocker>) {
    if let Some(cluster) = &mut facts.cluster {
        cluster.hindrances = blockers;
    }
}

/// The nodes that do not run the target release yet.
fn nodes_behind<'a>(facts: &'a Facts, to: &K3sVersion) -> Vec<&'a str> {
    let behind =
        facts.nodes.iter().filter(|node| node.binary.as_ref().is_none_or(|it| it.version.as_ref() != Some(to)));
    behind.map(|node| node.name.as_str()).collect()
}

fn reboot_request(asked: &Reboot, options: &RunOptions, cluster: &GatheredFacts) -> RebootRequest {
    RebootRequest {
        survey: RebootSurvey::default(),
        all: asked.all,
        update: asked.update,
        soak: asked.soak,
        ssh: cluster.ssh.clone(),
        without: options.nodes.left_out(),
        accepted: options.accepted.accepted.clone(),
        backup_to: options.backup_to.clone(),
        own_checks: options.own_checks.clone(),
        date: today(),
    }
}

fn ensure_can_reboot(context: &Context, request: &RebootRequest, facts: &Facts) -> Result<(), Error> {
    let nodes = request.nodes(facts);
    if nodes.is_empty() {
        return Err(Refusal::NobodyAsks.into());
    }
    // This machine reboots too, and must find the run afterwards.
    if nodes.iter().any(|node| !request.ssh.contains_key(&node.name)) {
        timer::ensure_survives_reboot(context.state.path())?;
    }
    Ok(())
}

/// Whether a finding concerns the next boot of a node that this run does not reboot. Such a finding does not block the run.
fn is_about_other_boot(finding: &Finding, request: &RebootRequest, facts: &Facts, knowledge: &Knowledge) -> bool {
    let stays_up = |name: &String| request.nodes(facts).iter().all(|node| node.name != *name);
    finding.node.as_ref().is_some_and(stays_up)
        && knowledge.rule(&finding.rule).is_some_and(|rule| rule.concerns == [Operation::Reboot])
}
