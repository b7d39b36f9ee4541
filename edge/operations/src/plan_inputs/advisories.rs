//! Finds out which versions the target contains, and has `belay_checks` count the advisories of an upgrade.

use belay_checks::{AdvisoryBalance, Contents, Knowledge, VersionChange, advisory_balance, advisory_balance_after_run};
use belay_facts::{Facts, K3sVersion};
use belay_plan::Goal;
use belay_releases::{Release, cached_contents, cached_path};
use belay_runner::RunDir;

use crate::context::{Context, today};
use crate::plan_inputs::judge::running_version;

/// `None` if the facts have no K3s.
pub fn count_advisories(facts: &Facts, to: Option<&K3sVersion>, knowledge: &Knowledge) -> Option<AdvisoryBalance> {
    let version_change = VersionChange { from: running_version(facts).ok()?, to: to.cloned() };
    Some(advisory_balance(facts, &version_change, knowledge, today()))
}

/// Recounts the advisories after an upgrade. `None` for any other run, and if no API server reported what is running.
pub fn count_advisories_after(context: &Context, run: &RunDir, after: &Facts) -> Option<AdvisoryBalance> {
    let plan = run.first_node_plan().ok().filter(|plan| plan.goal == Goal::Upgrade && after.cluster.is_some())?;
    let (before, knowledge) = (run.facts("facts.json")?, &mut context.known().ok()?.knowledge.clone());
    learn_cached_contents(context, &before, Some(&plan.to), knowledge);
    let version_change = VersionChange { from: running_version(&before).ok()?, to: Some(plan.to) };
    Some(advisory_balance_after_run((&before, after), &version_change, knowledge, today()))
}

/// Loads what earlier plans read from the cached target and running releases. This downloads nothing.
pub fn learn_cached_contents(context: &Context, facts: &Facts, to: Option<&K3sVersion>, knowledge: &mut Knowledge) {
    for tag in facts.oldest_version().iter().chain(to) {
        for binary in facts.nodes.iter().filter_map(|node| cached_path(&context.state.releases(), tag, &node.arch)) {
            knowledge.learn_contents(tag, &cached_contents(&binary));
        }
    }
}

/// Reads the contents of the downloaded target. Unpacking takes seconds, so this happens only if the release tables may not
/// describe it: they lack the release, or the user has pinned or signed a build that may be their own.
pub async fn learn_contents(target: &Release, is_pinned_or_signed: bool, knowledge: &mut Knowledge) {
    let must_unpack = is_pinned_or_signed || !knowledge.releases.contents(&target.tag).is_complete();
    let binary = if must_unpack { target.components().await } else { target.cached_components() };
    let images = target.images.as_deref().unwrap_or_default();
    knowledge.learn_contents(&target.tag, &Contents::of_release(binary.as_ref(), images));
}
