//! Plans an upgrade.

use belay_checks::{Finding, InstalledSoftware, VersionChange, add_later_hops};
use belay_facts::NodeRole;
use belay_plan::{ClusterRequest, Plan, PlanRequest, RollbackMode, default_rollback_mode, plan_cluster};

use crate::context::{Context, today};
use crate::error::Error;
use crate::phases::download::{DownloadedUpgrade, download_upgrade};
use crate::phases::gather::gather_upgrade;
use crate::phases::preflight::preflight_upgrade;
use crate::phases::resolve::resolve_upgrade;
use crate::plan_inputs::add_ons::add_ons_of_nodes;
use crate::plan_inputs::advisories::count_advisories;
use crate::plan_inputs::components::component_minors;
use crate::plan_inputs::download::artifact;
use crate::plan_inputs::preview::make_preview;
use crate::prepared::Prepared;
use crate::request::Upgrade;

/// Refuses wrong options before it gathers facts, and blockers before it downloads anything.
pub async fn prepare(context: &Context, request: &Upgrade) -> Result<Prepared, Error> {
    let resolved = resolve_upgrade(context, request).await?;
    let gathered = gather_upgrade(context, request, resolved).await?;
    let checked = preflight_upgrade(context, request, gathered).await?;
    let downloaded = download_upgrade(context, request, checked).await?;
    plan_upgrade(context, request, downloaded).await
}

async fn plan_upgrade(context: &Context, request: &Upgrade, mut upgrade: DownloadedUpgrade) -> Result<Prepared, Error> {
    // The planner may refuse too, and must do so before the datastore is copied.
    let mut plan = make_plan(request, &upgrade)?;
    if upgrade.add_remaining_objects(context).await? {
        // Plan again, because a plan includes the digest of its facts.
        plan = make_plan(request, &upgrade)?;
    }
    let facts = upgrade.cluster.facts();
    if let Some(risk) = plan.unguarded_chart_risk(facts) {
        log::warn!("{risk}");
    }
    Ok(Prepared {
        preview: make_preview(context, facts, &upgrade.findings, &plan.to, plan.nodes.first())?,
        advisories: count_advisories(&upgrade.cluster.participants(), Some(&plan.to), &upgrade.knowledge),
        software: InstalledSoftware::of(facts, &upgrade.knowledge),
        findings: findings_of_all_hops(&upgrade),
        later: upgrade.path.later,
        follow_ups: request.follow_ups.clone(),
        ..Prepared::new(plan, upgrade.cluster.into_facts())
    })
}

fn make_plan(request: &Upgrade, upgrade: &DownloadedUpgrade) -> Result<Plan, Error> {
    let facts = upgrade.cluster.facts();
    let plan = plan_cluster(facts, &upgrade.findings, &cluster_request(request, upgrade))?
        .with_host_work(facts, upgrade.drain.as_ref(), today())?
        .with_chart_guard(facts, today())
        .with_canary_volume(facts, today())
        .with_restarts(facts, &request.restart, today())?;
    Ok(plan)
}

fn cluster_request(request: &Upgrade, upgrade: &DownloadedUpgrade) -> ClusterRequest {
    let DownloadedUpgrade { options, path, cluster, releases, knowledge, .. } = upgrade;
    let accepted = options.accepted.accepted.clone();
    let mut each = PlanRequest {
        charts_may_fail: accepted.iter().any(|risk| knowledge.rule(&risk.rule).is_some_and(|rule| rule.fails_charts)),
        parts: component_minors(cluster.facts(), &path.first, knowledge),
        class: RollbackMode::Keep,
        to: path.first.clone(),
        artifacts: releases.iter().map(artifact).collect(),
        add_ons: add_ons_of_nodes(cluster.facts(), releases),
        soak: request.soak,
        accepted,
        backup_to: options.backup_to.clone(),
        own_checks: options.own_checks.clone(),
        ssh: None,
        date: today(),
    };
    each.class = request.way_back.unwrap_or_else(|| default_rollback_mode(cluster.facts(), &each));
    let agents = cluster.participants().nodes.iter().filter(|node| node.role == NodeRole::Agent).count();
    ClusterRequest {
        each,
        ssh: cluster.ssh.clone(),
        canaries: upgrade.canaries.clone(),
        at_once: request.at_once.of(agents),
        without: options.nodes.left_out(),
    }
}

/// The findings of this hop, and warnings about the installed software that blocks a later one.
fn findings_of_all_hops(upgrade: &DownloadedUpgrade) -> Vec<Finding> {
    let (mut findings, facts) = (upgrade.findings.clone(), upgrade.cluster.participants());
    if let (Some(from), Some(last)) = (facts.oldest_version(), upgrade.path.later.last()) {
        let path = VersionChange { from, to: Some(last.clone()) };
        add_later_hops(&mut findings, &facts, &path, &upgrade.knowledge, &upgrade.options.accepted);
    }
    findings
}
