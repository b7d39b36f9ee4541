//! Loads a reviewed plan from its file, reads the facts again, and refuses the plan if it no longer matches them.

use std::collections::BTreeSet;
use std::path::Path;

use belay_checks::{AcceptedRisks, DROPS_ACCESS_LIMIT};
use belay_facts::{ErrorCode, Facts};
use belay_plan::{NodePlan, PlanError};
use belay_releases::{GITHUB, Origin, Release, Trust};

use crate::context::{Context, today};
use crate::error::Error;
use crate::given_file::read_plan;
use crate::logins::facts::{add_other_nodes, without_left_out};
use crate::logins::options::NodeOptions;
use crate::plan_inputs::add_ons::add_dropped_values;
use crate::plan_inputs::advisories::{count_advisories, learn_cached_contents};
use crate::plan_inputs::download::{download_archive, download_with};
use crate::plan_inputs::judge::judge;
use crate::plan_inputs::preview::make_preview;
use crate::plan_inputs::storage::{read_storage, warn_of_unplanned_storage};
use crate::plan_inputs::trust::{ask_witness_again, read_trust};
use crate::prepared::Prepared;
use crate::readers::facts::{add_rehearsals, gather_facts_with};
use crate::readers::objects::add_remaining_objects;
use crate::request::{Objects, TrustSources};

pub async fn prepare(
    context: &Context,
    file: &Path,
    mirror: Option<&Origin>,
    trust_sources: &TrustSources,
) -> Result<Prepared, Error> {
    let plan = read_plan(file)?;
    let node = context.server_of(&plan);
    if plan.nodes.iter().any(|node| node.goal.is_on_clone()) {
        return Err(Error::refused(ErrorCode::InvalidInput, "this plan is for a clone, and cannot be applied")
            .with_hint("run: belay rehearse --to TAG, or: belay drill"));
    }
    // Read as much as `belay plan` did, so that the same rules can be applied again.
    let mut facts = gather_facts_with(node.as_ref(), Some(Objects::Quick), true).await?.ensure_up()?.facts;
    add_rehearsals(&context.state, &mut facts)?;
    facts.keep_rehearsals_of(
        &plan.nodes.iter().flat_map(|node| &node.artifacts).map(|it| it.sha256).collect::<Vec<_>>(),
    );
    let options = NodeOptions::of_plan(&plan);
    let ssh = add_other_nodes(&options, &mut facts, node.as_ref()).await?;
    if let Some(cluster) = &mut facts.cluster {
        read_storage(context, node.as_ref(), cluster).await?;
    }
    warn_of_unplanned_storage(&plan, &facts);
    let first = plan.nodes.first().ok_or_else(|| Error::refused(ErrorCode::InvalidInput, "the plan has no node"))?;
    let accepted_risks = AcceptedRisks { accepted: first.accepted.clone(), today: today() };
    let participants = without_left_out(&facts, &options);
    let knowledge = &mut context.known()?.knowledge.clone();
    learn_cached_contents(context, &facts, Some(&plan.to), knowledge);
    let advisories = count_advisories(&participants, Some(&plan.to), knowledge);
    let judge_or_refuse = |facts: &Facts, knows_charts: bool| {
        let mut findings =
            judge(&without_left_out(facts, &options), Some(plan.to.clone()), &accepted_risks, knowledge)?;
        findings.retain(|finding| knows_charts || finding.rule != DROPS_ACCESS_LIMIT);
        for planned in &plan.nodes {
            planned.ensure_still_valid(&facts.of_node(planned.node()).ok_or(PlanError::Facts)?, &findings)?;
        }
        Ok::<_, Error>(findings)
    };
    // The release is not downloaded yet, so the rule about dropped chart values must wait for the second evaluation.
    let mut findings = judge_or_refuse(&facts, false)?;
    let trust = read_trust(trust_sources, &[])?;
    if trust.key.is_none()
        && let Some(witness) = &trust.witness
    {
        for (artifact, answer) in ask_witness_again(&plan, witness).await {
            match answer {
                Err(error) if Trust::was_overruled(&artifact.trust) => {
                    log::warn!("{}. The plan overrules that: {}", error.message, artifact.trust);
                }
                Err(error) => return Err(error),
                Ok(_) => {}
            }
        }
    }
    let (mut fetched, mut releases) = (BTreeSet::new(), Vec::new());
    for planned in &plan.nodes {
        if fetched.insert(planned.artifacts.first().map(|artifact| (&artifact.arch, artifact.sha256))) {
            releases.push(fetch_again(context, mirror, &trust, planned).await?);
        }
    }
    let knows_charts = add_dropped_values(&mut facts, releases.first()).await;
    if Box::pin(add_remaining_objects(&ssh, true, &mut facts)).await? || knows_charts {
        findings = judge_or_refuse(&facts, knows_charts)?;
    }
    let preview = make_preview(context, &facts, &findings, &plan.to, Some(first))?;
    let software = belay_checks::InstalledSoftware::of(&facts, knowledge);
    Ok(Prepared { findings, advisories, software, preview, ..Prepared::new(plan, facts) })
}

/// Downloads the release of a plan into the cache. Whatever its source, it must match the digest in the reviewed plan.
async fn fetch_again(
    context: &Context,
    mirror: Option<&Origin>,
    trust: &Trust,
    plan: &NodePlan,
) -> Result<Release, Error> {
    let artifact =
        plan.artifacts.first().ok_or_else(|| Error::refused(ErrorCode::InvalidInput, "the plan has no artifact"))?;
    let github = || GITHUB.parse::<Origin>().map_err(Error::internal);
    let origin = match mirror {
        Some(mirror) => mirror.clone(),
        None => mirror_of_source(&artifact.source, plan).map_or_else(github, Ok)?,
    };
    let trust = Trust { pins: vec![artifact.sha256], ..trust.clone() };
    let release = download_with(context, &plan.to, &artifact.arch, &origin, &trust).await?;
    let Some(planned) = plan.add_ons.as_ref().and_then(|add_ons| add_ons.archive.as_ref()) else { return Ok(release) };
    let release = download_archive(context, release, &origin).await?;
    if release.archive.as_ref().is_none_or(|found| (&found.name, found.sha256) != (&planned.name, planned.sha256)) {
        let missing =
            format!("the mirror does not have the {} that the plan requires ({})", planned.name, planned.sha256);
        return Err(Error::refused(ErrorCode::VerificationFailed, missing)
            .with_hint("specify a mirror that has it with --mirror, or create a new plan"));
    }
    Ok(release)
}

/// The mirror from which the plan took the release: the part of the address before `/<tag>/k3s`.
fn mirror_of_source(source: &str, plan: &NodePlan) -> Option<Origin> {
    let tag = plan.to.tag();
    let folders = [format!("/{}/", tag.replace('+', "%2B")), format!("/{tag}/")];
    let base = folders.iter().find_map(|folder| source.rfind(folder.as_str()).and_then(|at| source.get(..at)))?;
    base.parse().ok()
}
