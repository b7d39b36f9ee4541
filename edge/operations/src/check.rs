//! Lists the risks of an upgrade, or the regressions since one. It changes nothing.

use belay_checks::{AdvisoryBalance, ApiUser, Baseline, Finding, api_users, blocks};
use belay_facts::{ErrorCode, Facts, K3sVersion};
use belay_plan::Preview;
use belay_runner::Gathered;
use serde::Serialize;

use crate::context::Context;
use crate::error::Error;
use crate::given_file::write_json;
pub use crate::phases::gather::Reached;
use crate::phases::gather::{CheckFacts, gather_check};
use crate::phases::resolve::{ResolvedCheck, resolve_check};
use crate::plan_inputs::accepted::accepted_risks;
use crate::plan_inputs::advisories::{count_advisories, learn_cached_contents};
use crate::plan_inputs::components::learn_from_cache;
use crate::plan_inputs::judge::{RUN_UNFINISHED, judge, upgrade_path_hints};
use crate::plan_inputs::preview::make_preview;
pub use crate::request::Check;
use crate::root::ensure_root;
use crate::runs::since::{JudgedSince, has_committed, judge_since, last_committed};

const DURING_A_RUN: &str = "the state of the cluster: a run is changing it, so check again when that has ended";

#[derive(Serialize)]
pub struct Checked {
    pub to: Option<K3sVersion>,
    pub findings: Vec<Finding>,
    /// The findings that are in the baseline.
    pub known: Vec<Finding>,
    /// What Belay could not read.
    pub notes: Vec<String>,
    /// The commands to run if the target needs more than one upgrade.
    pub next: Vec<String>,
    pub users: Vec<ApiUser>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub reached: Vec<Reached>,
    /// The nodes whose facts could not be read. `notes` has the causes.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unjudged: Vec<String>,
    /// `None` if there is no K3s, and in a check for regressions since a run.
    pub advisories: Option<AdvisoryBalance>,
    pub preview: Option<Preview>,
    pub facts: Facts,
}

pub async fn check(context: &Context, request: &Check) -> Result<Checked, Error> {
    let resolved = resolve_check(context, request).await?;
    let gathered = gather_check(context, request, &resolved).await?;
    evaluate(context, request, resolved, gathered)
}

fn evaluate(
    context: &Context,
    request: &Check,
    resolved: ResolvedCheck,
    gathered: CheckFacts,
) -> Result<Checked, Error> {
    let ResolvedCheck { target: to, accepted, baseline, .. } = resolved;
    let CheckFacts { mut cluster, reached, unjudged } = gathered;
    let (facts, participants) = (cluster.facts(), cluster.participants());
    let knowledge = &mut context.known()?.knowledge.clone();
    if let Some(to) = &to {
        learn_from_cache(context, facts, to, knowledge);
    }
    learn_cached_contents(context, facts, to.as_ref(), knowledge);
    let mut all_findings = judge(&participants, to.clone(), &accepted, knowledge)?;
    cluster.describe_open_run(&mut all_findings);
    // A run stops K3s and mixes versions on purpose, so any other finding could be a false alarm.
    let is_in_run = cluster.has_active_run() && all_findings.iter().any(|finding| finding.rule == RUN_UNFINISHED);
    if is_in_run {
        all_findings.retain(|finding| finding.rule == RUN_UNFINISHED);
    }
    let preview = match &to {
        Some(to) if !is_in_run => make_preview(context, facts, &all_findings, to, None)?,
        _ => None,
    };
    if let Some(file) = &request.write_baseline {
        write_json(file, "the baseline", &Baseline::from_findings(&all_findings, facts))?;
    }
    let is_known = |finding: &Finding| baseline.as_ref().is_some_and(|baseline| baseline.knows(finding, facts));
    let (known, findings): (Vec<Finding>, Vec<Finding>) = all_findings.into_iter().partition(is_known);
    let next = match &to {
        Some(to) if blocks(&findings) => upgrade_path_hints(facts, to, knowledge),
        _ => None,
    };
    Ok(Checked {
        users: to.as_ref().map(|to| api_users(facts, to, knowledge)).unwrap_or_default(),
        advisories: count_advisories(&participants, to.as_ref(), knowledge),
        next: next.unwrap_or_default(),
        to,
        findings,
        known,
        reached,
        unjudged,
        preview,
        notes: if is_in_run { vec![DURING_A_RUN.to_owned()] } else { std::mem::take(&mut cluster.notes) },
        facts: cluster.into_facts(),
    })
}

/// Lists the regressions since a run. If `run` is `None`, uses the last run that committed.
pub async fn check_since(context: &Context, run: Option<&str>, accept: &[String]) -> Result<Checked, Error> {
    let run =
        if run.is_some() { Some(context.state.find(run)?) } else { last_committed(context)? }.ok_or_else(|| {
            Error::refused(
                ErrorCode::NotFound,
                "no run has been committed on this machine, so there is nothing to compare with",
            )
            .with_hint("list the runs of this machine: belay report --list")
        })?;
    ensure_root(context.node_for(run.first_node_plan().ok().as_ref()).as_ref())?;
    if !has_committed(&run) {
        let why = format!("run {} was not committed, so there is nothing to compare", run.id());
        return Err(Error::refused(ErrorCode::PreconditionFailed, why)
            .with_hint(format!("see how it ended: belay report {}", run.id())));
    }
    let risks = accepted_risks(accept, &context.known()?.knowledge)?;
    let JudgedSince { gathered: Gathered { facts, notes, .. }, findings, .. } =
        judge_since(context, &run, &risks).await?;
    Ok(Checked {
        to: None,
        findings,
        known: Vec::new(),
        notes,
        next: Vec::new(),
        users: Vec::new(),
        reached: Vec::new(),
        unjudged: Vec::new(),
        advisories: None,
        preview: None,
        facts,
    })
}
