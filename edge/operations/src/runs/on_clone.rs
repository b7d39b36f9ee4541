//! Runs a rehearsal or a drill to completion, evaluates the result, and stores it for later plans.

use std::path::Path;

use belay_checks::{AcceptedRisks, DROPS_ACCESS_LIMIT, Finding, Verdict, VersionChange, check};
use belay_facts::{Facts, Rehearsal, RehearsalOutcome};
use belay_node::NODE_STATE;
use belay_runner::{RunError, Runner};

use crate::context::{Context, today};
use crate::error::Error;
use crate::exit::Exit;
use crate::logins::link::open_link;
use crate::plan_inputs::add_ons::DROPS_VALUES;
use crate::prepared::{Ended, Prepared};
use crate::readers::report::read_report;
use crate::runs::run::{hosts, write_report};
use crate::runs::signals::listen_for_signals_on_clone;

/// The prefix of the IDs of the rules that evaluate a rehearsal.
const RULES: &str = "belay-rehearsal-";

pub async fn run_on_clone(context: &Context, prepared: &Prepared, facts: &Facts) -> Result<Ended, Error> {
    let plan = &prepared.plan;
    context.state.forget_old_rehearsals();
    let dir = context.state.rehearsals().run(&plan.id);
    let (mut hosts, sinks) = (hosts(context, plan), context.screen.sinks(plan));
    hosts.values_mut().for_each(|host| host.copy.clone_from(&prepared.copy));
    let runner = Runner::open(plan.clone(), &hosts, facts, &dir, sinks, listen_for_signals_on_clone()).await?;
    if let Err(error) = runner.run().await {
        dir.clean_up();
        let code = error.code();
        let why = match error {
            RunError::ShutsDown { .. } => "this machine is shutting down".to_owned(),
            error => {
                // Start a new helper, which removes what a killed one left behind.
                drop(open_link(context.node()).await);
                error.to_string()
            }
        };
        return Err(Error::refused(code, why).with_hint("the live K3s was not touched; run the same command again"));
    }
    let mut report = read_report(&dir)?;
    if let Some(result) = report.rehearsal.as_ref().filter(|result| result.outcome != RehearsalOutcome::Halted) {
        dir.keep_rehearsal(result)?;
        report.findings = judge_rehearsal(context, facts.clone(), result)?;
    }
    dir.keep("findings.json", &report.findings)?;
    let page = write_report(context, &dir, &report)?;
    Ok(Ended { exit: report.exit_code.map_or(Exit::No, Exit::of_code), report: Some(report), page: Some(page) })
}

fn judge_rehearsal(context: &Context, facts: Facts, result: &Rehearsal) -> Result<Vec<Finding>, Error> {
    let facts = Facts { rehearsals: vec![result.clone()], ..facts };
    let version_change = VersionChange { from: result.from.clone(), to: Some(result.to.clone()) };
    let mut findings = check(
        &facts,
        &version_change,
        &context.known()?.knowledge,
        &AcceptedRisks { accepted: Vec::new(), today: today() },
    );
    // No Helm job runs on a clone, so these two rules predict what the charts would do.
    let is_of_charts = |it: &Finding| {
        !result.drill && it.verdict == Verdict::Yes && [DROPS_ACCESS_LIMIT, DROPS_VALUES].contains(&it.rule.as_str())
    };
    findings.retain(|finding| finding.rule.starts_with(RULES) || is_of_charts(finding));
    Ok(findings)
}

/// Removes the remains of a clone on this machine after a kill or a power failure. Every helper does that when it starts, but not
/// every command needs a helper.
pub async fn remove_leftover_clone() {
    if Path::new(NODE_STATE).join("clone").exists() {
        drop(open_link(None).await);
    }
}
