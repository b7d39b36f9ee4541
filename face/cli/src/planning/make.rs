//! Makes the plan of an upgrade for `plan` and `upgrade`: reads the facts, judges them, and fetches the release.

use std::collections::BTreeSet;
use std::path::Path;

use belay_checks::{Finding, Knowledge, ReleaseGraph, Releases, Standing};
use belay_facts::{Facts, K3sVersion};
use belay_plan::{Artifact, ClusterPlan, ClusterRequest, PlanRequest, Preview, Refusal, plan_cluster};
use belay_runner::vault::Release;
use belay_runner::{Gathered, add_unwatched, measured_start};

use crate::args::{AcceptArgs, OutputFormat, PlanArgs};
use crate::context::{Context, today};
use crate::defaults::read_defaults;
use crate::error::CommandError;
use crate::gathering::facts::{add_rehearsals, gather_facts_with};
use crate::output;
use crate::planning::accepted::accepted_risks;
use crate::planning::add_ons::{add_ons_of_nodes, warn_of_unknown_images};
use crate::planning::backup_place::backup_directory;
use crate::planning::components::{component_minors, learn_from_binaries, learn_from_cache, learn_rungs};
use crate::planning::download::download_release;
use crate::planning::findings::show_findings;
use crate::planning::judge::{describe_open_run, judge, ladder_hints, root_hint};
use crate::planning::own_checks::{ensure_checks_say_yes, read_wanted_checks};
use crate::planning::preview::make_preview;
use crate::planning::target::target_release;
use crate::reaching::facts::{add_other_nodes, without_left_out};
use crate::reaching::options::NodeOptions;

/// A plan, and everything from which it was made.
pub struct Planned {
    pub plan: ClusterPlan,
    pub facts: Facts,
    pub findings: Vec<Finding>,
    /// What the upgrade does to workloads. Not part of the plan.
    pub preview: Option<Preview>,
}

/// The release to reach, and the server as it is now.
pub struct Start {
    pub to: K3sVersion,
    pub gathered: Gathered,
    /// The tables, with what Belay has learned about newer releases on the way to `to`.
    pub releases: Releases,
}

/// Finds the release that the user wants, and reads the facts of the server. Refuses wrong options before that.
pub async fn read_start(context: &Context, args: &PlanArgs) -> Result<Start, CommandError> {
    let knowledge = &context.known()?.knowledge;
    read_defaults()?;
    accepted_risks(&args.accept.accept, knowledge)?;
    let to = args.to.as_deref().ok_or_else(|| CommandError::usage("name the release to upgrade to: --to TAG"))?;
    let to = target_release(to, &args.source.channels, knowledge).await?;
    backup_directory(&args.backup)?;
    ensure_plan_directory(args)?;
    NodeOptions::read(&args.nodes)?;
    read_wanted_checks(&args.own_checks)?;
    let gathered = gather_facts_with(context.node(), args.objects, true).await?.ensure_up()?;
    let mut knowledge = knowledge.clone();
    learn_from_cache(context, &gathered.facts, &to, &mut knowledge);
    if let Some(standing) = Standing::from_facts(&gathered.facts) {
        learn_rungs(&standing, &to, &args.source.channels, &mut knowledge).await;
    }
    Ok(Start { to, gathered, releases: knowledge.releases })
}

/// The upgrades that lead to the target, in order, if a single one is blocked and would not be enough.
pub fn several_upgrades(
    start: &Start,
    accept: &AcceptArgs,
    knowledge: &Knowledge,
) -> Result<Option<Vec<K3sVersion>>, CommandError> {
    let Start { to, gathered, releases } = start;
    let facts = &gathered.facts;
    let Some(standing) = Standing::from_facts(facts) else { return Ok(None) };
    let route = ReleaseGraph::new(releases, &standing).route(to).map(|route| route.rungs);
    let upgrades: Vec<K3sVersion> = route.into_iter().flatten().map(|rung| rung.tag).collect();
    if upgrades.len() < 2 {
        return Ok(None);
    }
    // The user may have accepted the risk of a direct upgrade.
    let policy = accepted_risks(&accept.accept, knowledge)?;
    let mut knowledge = knowledge.clone();
    knowledge.releases = releases.clone();
    let findings = judge(facts, Some(to.clone()), &policy, &knowledge)?;
    Ok(belay_checks::blocks(&findings).then_some(upgrades))
}

/// Makes the plan. If findings block the upgrade, prints them and returns an error.
pub async fn make_plan(context: &Context, args: &PlanArgs) -> Result<Planned, CommandError> {
    make_plan_from(context, args, read_start(context, args).await?).await
}

/// Like [`make_plan`], with facts that were read already.
pub async fn make_plan_from(context: &Context, args: &PlanArgs, start: Start) -> Result<Planned, CommandError> {
    // What the cache says about the target does not count here: the mirror may have another binary by now.
    let knowledge = &mut context.known()?.knowledge.clone();
    let policy = accepted_risks(&args.accept.accept, knowledge)?;
    let backup_to = backup_directory(&args.backup)?;
    let options = NodeOptions::read(&args.nodes)?;
    let Start { to, gathered, .. } = start;
    let mut facts = gathered.facts;
    add_rehearsals(&context.state, &mut facts);
    let ssh = add_other_nodes(&options, &mut facts, context.node()).await?;
    let cluster = facts.cluster.as_ref().map(|cluster| cluster.id.clone()).unwrap_or_default();
    if let Some(unit) = facts.nodes.first_mut().and_then(|node| node.unit.as_mut()) {
        unit.up_after = measured_start(&context.state, &cluster);
    }
    let judged = without_left_out(&facts, &options);
    let judge_or_refuse = |knowledge: &Knowledge| {
        let mut findings = judge(&judged, Some(to.clone()), &policy, knowledge)?;
        describe_open_run(&mut findings, gathered.holding.as_ref());
        if !belay_checks::blocks(&findings) {
            return Ok(findings);
        }
        if context.format == OutputFormat::Text {
            show_findings(Some(&to), &findings, &gathered.notes, false);
        }
        // Text has shown the findings. JSON has only this error, so it must say where to look.
        let seen = if context.format == OutputFormat::Text { Vec::new() } else { where_to_look(&findings) };
        Err(seen.into_iter().fold(blocked_error(findings, &judged, &to, knowledge), CommandError::with_hint))
    };
    let before_download = judge_or_refuse(knowledge)?;
    show_warnings(context, &before_download);
    let rehearsed = belay_report::past_rehearsals_text(&facts, Some(&to), false, output::style());
    if context.format == OutputFormat::Text && !rehearsed.is_empty() {
        output::print_note(&rehearsed);
    }
    let own_checks = read_wanted_checks(&args.own_checks)?;
    ensure_checks_say_yes(context, &own_checks.0).await?;
    if let Some(cluster) = &mut facts.cluster {
        add_unwatched(context.node(), cluster).await;
    }
    let mut releases = Vec::new();
    for arch in facts.nodes.iter().map(|node| node.arch.as_str()).collect::<BTreeSet<_>>() {
        releases.push(download_release(context, &to, arch, &args.source).await?);
    }
    if let Some(release) = releases.first() {
        learn_from_binaries(context, args, &facts, release, knowledge).await;
    }
    // So far the rules have had only lower bounds for a release that the tables lack.
    let has_learned_nothing = knowledge.releases.look_up(&to) == context.known()?.knowledge.releases.look_up(&to);
    let findings = if has_learned_nothing { before_download.clone() } else { judge_or_refuse(knowledge)? };
    let is_new = |new: &&Finding| !before_download.iter().any(|old| (&old.rule, &old.node) == (&new.rule, &new.node));
    show_warnings(context, &findings.iter().filter(is_new).cloned().collect::<Vec<_>>());
    warn_of_unknown_images(&releases);
    let fails_charts = |rule: &str| knowledge.rule(rule).is_some_and(|rule| rule.fails_charts);
    let request = PlanRequest {
        charts_may_fail: policy.accepted.iter().any(|accepted| fails_charts(&accepted.rule)),
        parts: component_minors(&facts, &to, knowledge),
        class: args.way_back.into(),
        to,
        artifacts: releases.iter().map(artifact).collect(),
        add_ons: add_ons_of_nodes(&facts, &releases),
        soak: args.soak,
        accepted: policy.accepted,
        backup_to,
        own_checks,
        ssh: None,
        date: today(),
    };
    let request = ClusterRequest { each: request, ssh, at_once: args.at_once, without: options.left_out() };
    let plan = plan_cluster(&facts, &findings, &request)?;
    let preview = match plan.nodes.first().and_then(|first| Some((first, facts.of_node(first.node())?))) {
        Some((first, facts)) => make_preview(context, &facts, &findings, &plan.to, Some(first))?,
        None => None,
    };
    Ok(Planned { plan, facts, findings, preview })
}

/// The evidence of each blocking finding about a node.
fn where_to_look(findings: &[Finding]) -> Vec<String> {
    let blocking =
        findings.iter().filter(|it| belay_checks::blocks(std::slice::from_ref(*it)) && !it.evidence.is_empty());
    blocking.filter_map(|it| Some(format!("look at {}: {}", it.node.as_ref()?, it.evidence.join("; ")))).collect()
}

fn blocked_error(findings: Vec<Finding>, facts: &Facts, to: &K3sVersion, knowledge: &Knowledge) -> CommandError {
    let blocking: Vec<Finding> =
        findings.into_iter().filter(|f| belay_checks::blocks(std::slice::from_ref(f))).collect();
    let hint = hint_for_blocked(&blocking, knowledge);
    let refused = CommandError::refused(Refusal::Blocked(blocking));
    let refused = root_hint(facts).into_iter().fold(refused, CommandError::with_hint).with_hint(hint);
    ladder_hints(facts, to, knowledge).into_iter().flatten().fold(refused, CommandError::with_hint)
}

/// The user should know the findings that do not block before confirming. They go to standard error, since the output
/// may be YAML.
fn show_warnings(context: &Context, findings: &[Finding]) {
    if context.format == OutputFormat::Text && belay_checks::worst(findings).is_some() {
        output::print_note(&belay_report::findings_text(findings, false, output::style()));
    }
}

/// Prints a plan as JSON. That of one node has the same fields as in earlier versions.
pub fn print_plan_json(plan: &ClusterPlan) -> Result<(), CommandError> {
    match plan.nodes.as_slice() {
        [node] if plan.server.is_none() => output::json(node),
        _ => output::json(plan),
    }
}

/// Writes the plan to the file from `-o`, if there is one.
pub fn write_plan_file(args: &PlanArgs, yaml: &str) -> Result<(), CommandError> {
    let Some(file) = &args.out else { return Ok(()) };
    std::fs::write(file, yaml).map_err(|error| unwritable_plan(file, &error))
}

fn unwritable_plan(file: &Path, why: &dyn std::fmt::Display) -> CommandError {
    CommandError::refused(format!("could not write the plan to {}: {why}", file.display()))
        .with_hint("name a file that you may write, in an existing directory: -o plan.yaml")
}

/// Fails early if the directory of the plan file is missing. Belay writes the plan only after it has downloaded the
/// release.
fn ensure_plan_directory(args: &PlanArgs) -> Result<(), CommandError> {
    let Some(file) = &args.out else { return Ok(()) };
    match file.parent().filter(|dir| !dir.as_os_str().is_empty() && !dir.is_dir()) {
        Some(dir) => Err(unwritable_plan(file, &format!("there is no directory {}", dir.display()))),
        None => Ok(()),
    }
}

/// What to do about blocking findings. The user can accept only some of them.
fn hint_for_blocked(blocking: &[Finding], knowledge: &Knowledge) -> &'static str {
    let acceptable = |f: &&Finding| knowledge.rule(&f.rule).is_some_and(|rule| rule.acceptable);
    match blocking.iter().filter(acceptable).count() {
        0 => "fix the findings; none of them can be accepted, and `belay explain RULE` says why",
        n if n < blocking.len() => {
            "fix the findings; `belay explain RULE` says which of them can be accepted by name: --accept 'RULE=REASON@DATE'"
        }
        _ => "fix the findings, or accept a risk by name: --accept 'RULE=REASON@DATE'",
    }
}

/// A release in the form of a plan.
pub fn artifact(release: &Release) -> Artifact {
    Artifact {
        name: "k3s".to_owned(),
        arch: release.arch.clone(),
        sha256: release.digest,
        size: release.size,
        source: release.source.clone(),
        trust: release.trust.clone(),
    }
}

#[cfg(test)]
mod tests {
    use belay_checks::{Policy, check};

    use super::*;
    use crate::planning::judge::running_version;

    #[test]
    fn the_hint_offers_to_accept_only_acceptable_findings() {
        let knowledge = Knowledge::embedded().unwrap();
        let base = include_str!("../../../../core/checks/fixtures/base.json");
        let hint = |change: &dyn Fn(&mut serde_json::Value)| {
            let mut facts = serde_json::from_str::<serde_json::Value>(base).unwrap()["facts"].take();
            change(&mut facts["nodes"][0]);
            let facts = Facts::from_json(&facts.to_string()).unwrap();
            let edge = belay_checks::Edge { from: running_version(&facts).unwrap(), to: "v1.36.3+k3s1".parse().ok() };
            let policy = Policy { accepted: Vec::new(), today: today() };
            let mut found = check(&facts, &edge, &knowledge, &policy);
            found.retain(|finding| belay_checks::blocks(std::slice::from_ref(finding)));
            hint_for_blocked(&found, &knowledge)
        };
        let openrc = |node: &mut serde_json::Value| node["init"] = "openrc-init".into();
        let old_host = |node: &mut serde_json::Value| node["cgroup"] = "v1".into();
        assert!(hint(&openrc).contains("none of them can be accepted"), "{}", hint(&openrc));
        assert!(hint(&old_host).contains("or accept a risk"), "{}", hint(&old_host));
        let both = |node: &mut serde_json::Value| {
            openrc(node);
            old_host(node);
        };
        assert!(hint(&both).contains("which of them"), "{}", hint(&both));
    }
}
