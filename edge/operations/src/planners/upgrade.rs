//! Plans an upgrade: reads the facts, judges them, and fetches the release.

use std::collections::BTreeSet;
use std::path::Path;

use belay_checks::{Edge, Finding, InstalledSoftware, Knowledge, add_later_hops, findings_before_download};
use belay_facts::{Facts, NodeRole};
use belay_plan::{ClusterRequest, Plan, PlanRequest, plan_cluster};
use belay_runner::{add_restart_candidates, add_unwatched, kured_hindrances, measured_start, survey_for_drain};

use crate::context::{Context, today};
use crate::defaults::read_defaults;
use crate::error::Error;
use crate::logins::facts::{add_other_nodes, without_left_out};
use crate::logins::options::NodeOptions;
use crate::plan_inputs::accepted::accepted_risks;
use crate::plan_inputs::add_ons::{add_dropped_values, add_ons_of_nodes, warn_of_unknown_images};
use crate::plan_inputs::advisories::count_advisories;
use crate::plan_inputs::backup_place::backup_directory;
use crate::plan_inputs::canaries::find_canaries;
use crate::plan_inputs::components::{component_minors, learn_from_binaries};
use crate::plan_inputs::download::{artifact, download_release};
use crate::plan_inputs::judge::{blocked_error, describe_open_run, judge, ladder_hints};
use crate::plan_inputs::ladder::{ensure_can_climb, rungs};
use crate::plan_inputs::own_checks::{ensure_checks_say_yes, read_wanted_checks};
use crate::plan_inputs::preview::make_preview;
use crate::plan_inputs::storage::read_storage;
use crate::plan_inputs::target::target_release;
use crate::prepared::Prepared;
use crate::readers::facts::{add_rehearsals, gather_facts_with};
use crate::readers::objects::add_remaining_objects;
use crate::request::{Objects, Upgrade};

/// Refuses wrong options before it reads a node, and findings that block before it downloads anything.
pub async fn prepare(context: &Context, asked: &Upgrade) -> Result<Prepared, Error> {
    // What the cache says about the target does not count here: the mirror may have another binary by now.
    let knowledge = &mut context.known()?.knowledge.clone();
    read_defaults()?;
    let policy = accepted_risks(&asked.accept, knowledge)?;
    let to = target_release(&asked.to, &asked.source.channels, knowledge).await?;
    let backup_to = backup_directory(asked.backup_to.as_deref())?;
    asked.plan_file.as_deref().map_or(Ok(()), ensure_plan_directory)?;
    let options = NodeOptions::with_enrolment(context, &asked.nodes)?;
    let own_checks = read_wanted_checks(&asked.checks)?;
    let objects = asked.objects.unwrap_or(Objects::Quick);
    let gathered = gather_facts_with(context.node(), Some(objects), true).await?.ensure_up()?;
    let mut facts = gathered.facts;
    let (to, later) = if asked.climbs {
        rungs(context, (&asked.source.channels, &asked.accept), &facts, to).await?
    } else {
        (to, Vec::new())
    };
    ensure_can_climb(asked, &facts, &to, &later)?;
    add_rehearsals(&context.state, &mut facts)?;
    let ssh = add_other_nodes(&options, &mut facts, context.node()).await?;
    let cluster = facts.cluster.as_ref().map(|cluster| cluster.id.clone()).unwrap_or_default();
    if let Some(unit) = facts.asked_node_mut().and_then(|node| node.unit.as_mut()) {
        unit.up_after = measured_start(&context.state, &cluster);
    }
    let judged = without_left_out(&facts, &options);
    let canaries = find_canaries(context, &asked.canaries, &judged).await?;
    let refuse_blocked = |mut findings: Vec<Finding>, judged: &Facts, knowledge: &Knowledge| {
        describe_open_run(&mut findings, gathered.holding.as_ref());
        if !belay_checks::blocks(&findings) {
            return Ok(findings);
        }
        let ladder = ladder_hints(judged, &to, knowledge).unwrap_or_default();
        Err(blocked_error(findings, gathered.notes.clone(), judged, knowledge).with_hints(ladder))
    };
    let early =
        findings_before_download(judged.clone(), &to, |facts| judge(facts, Some(to.clone()), &policy, knowledge))?;
    refuse_blocked(early, &judged, knowledge)?;
    ensure_checks_say_yes(context, &own_checks.0).await?;
    if let Some(cluster) = &mut facts.cluster {
        add_unwatched(context.node(), cluster).await;
        read_storage(context, context.node(), cluster).await?;
    }
    let drain = match asked.drain {
        Some(within) => Some(survey_for_drain(context.node(), &facts, within).await?),
        None => None,
    };
    let behind =
        judged.nodes.iter().filter(|node| node.binary.as_ref().is_none_or(|it| it.version.as_ref() != Some(&to)));
    let behind: Vec<&str> = behind.map(|node| node.name.as_str()).collect();
    let mut hindrances = kured_hindrances(context.node(), &facts).await?;
    hindrances.extend(drain.iter().flat_map(|drain| drain.hindrances(&behind)));
    if let Some(cluster) = &mut facts.cluster {
        cluster.hindrances = hindrances;
    }
    let is_minor = facts.oldest_version().is_some_and(|oldest| oldest.minor != to.minor);
    if let Some(cluster) = facts.cluster.as_mut().filter(|_| asked.restart.restarts(is_minor)) {
        add_restart_candidates(context.node(), cluster).await?;
    }
    let mut releases = Vec::new();
    for arch in facts.nodes.iter().map(|node| node.arch.as_str()).collect::<BTreeSet<_>>() {
        releases.push(download_release(context, &to, arch, &asked.source).await?);
    }
    if let Some(release) = releases.first() {
        learn_from_binaries(context, asked, &facts, release, knowledge).await;
    }
    facts.keep_rehearsals_of(&releases.iter().map(|release| release.digest).collect::<Vec<_>>());
    add_dropped_values(&mut facts, releases.first()).await;
    let judged = without_left_out(&facts, &options);
    let mut findings = refuse_blocked(judge(&judged, Some(to.clone()), &policy, knowledge)?, &judged, knowledge)?;
    let advisories = count_advisories(&judged, Some(&to), knowledge);
    warn_of_unknown_images(&releases);
    let fails_charts = |rule: &str| knowledge.rule(rule).is_some_and(|rule| rule.fails_charts);
    let request = PlanRequest {
        charts_may_fail: policy.accepted.iter().any(|accepted| fails_charts(&accepted.rule)),
        parts: component_minors(&facts, &to, knowledge),
        class: asked.way_back,
        to: to.clone(),
        artifacts: releases.iter().map(artifact).collect(),
        add_ons: add_ons_of_nodes(&facts, &releases),
        soak: asked.soak,
        accepted: policy.accepted.clone(),
        backup_to,
        own_checks,
        ssh: None,
        date: today(),
    };
    let at_once = asked.at_once.of(judged.nodes.iter().filter(|node| node.role == NodeRole::Agent).count());
    let request = ClusterRequest { each: request, ssh, canaries, at_once, without: options.left_out() };
    let make_plan = |facts: &Facts, findings: &[Finding]| {
        let plan = plan_cluster(facts, findings, &request)?.with_host_work(facts, drain.as_ref(), today())?;
        Ok::<_, Error>(plan.with_canary_volume(facts, today()).with_restarts(facts, &asked.restart, today())?)
    };
    let mut plan = make_plan(&facts, &findings)?;
    // A policy takes a recent copy if there is one, because something may still keep its run from starting.
    if Box::pin(add_remaining_objects(&request.ssh, !context.is_in_pass, &mut facts)).await? {
        let judged = without_left_out(&facts, &options);
        findings = refuse_blocked(judge(&judged, Some(to.clone()), &policy, knowledge)?, &judged, knowledge)?;
        // A plan has the digest of its facts.
        plan = make_plan(&facts, &findings)?;
    }
    let preview = make_preview(context, &facts, &findings, &plan.to, plan.nodes.first())?;
    if let (Some(from), Some(last)) = (judged.oldest_version(), later.last()) {
        let path = Edge { from, to: Some(last.clone()) };
        add_later_hops(&mut findings, &without_left_out(&facts, &options), &path, knowledge, &policy);
    }
    Ok(Prepared {
        findings,
        advisories,
        software: InstalledSoftware::of(&facts, knowledge),
        preview,
        later,
        follow_ups: asked.follow_ups.clone(),
        ..Prepared::new(plan, facts)
    })
}

/// Writes the plan to the file that the user has named.
pub fn write_plan(asked: &Upgrade, plan: &Plan) -> Result<(), Error> {
    let Some(file) = &asked.plan_file else { return Ok(()) };
    std::fs::write(file, plan.to_yaml()?).map_err(|error| unwritable_plan(file, &error))
}

fn unwritable_plan(file: &Path, why: &dyn std::fmt::Display) -> Error {
    Error::refused(format!("could not write the plan to {}: {why}", file.display()))
        .with_hint("specify a writable file in an existing directory: -o plan.yaml")
}

/// Fails early if the directory of the plan file is missing. Belay writes the plan only after it has downloaded the
/// release.
fn ensure_plan_directory(file: &Path) -> Result<(), Error> {
    match file.parent().filter(|dir| !dir.as_os_str().is_empty() && !dir.is_dir()) {
        Some(dir) => Err(unwritable_plan(file, &format!("there is no directory {}", dir.display()))),
        None => Ok(()),
    }
}
