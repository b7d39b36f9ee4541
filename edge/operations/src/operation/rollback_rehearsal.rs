//! Tests a rollback to an earlier minor version on a clone of the current data, and requires the user to accept its risks.

use belay_facts::{DatastoreKind, ErrorCode, Facts, Rehearsal, RehearsalOutcome};
use belay_plan::{NodePlan, Plan, StepKind, disabled_features, rollback_rehearsal_plan};

use crate::context::{Context, today};
use crate::error::Error;
use crate::phases::gather::ensure_unit_is_loaded;
use crate::prepared::{Begin, Prepared};
use crate::request::{Mode, Request, RollbackData, RollbackRisk};
use crate::runs::begin::run;

/// The maximum number of objects that a warning lists.
const MAX_NAMED: usize = 20;

/// # Errors
/// If a risk is not accepted.
pub async fn rehearse_rollback(
    context: &Context,
    request: &Request,
    prepared: &Prepared,
    mode: Mode,
) -> Result<(), Error> {
    let (Request::Rollback { back, .. }, Begin::New(facts)) = (request, &prepared.begin) else { return Ok(()) };
    let Some(server) = server_to_clone(&prepared.plan, facts) else { return Ok(()) };
    log::info!("Testing {} on a clone of the current data. The cluster is not changed yet.\n", server.to);
    let result = rehearse(context, server, facts).await;
    if result.as_ref().is_ok_and(|it| it.outcome == RehearsalOutcome::Halted) {
        return Err(Error::refused(ErrorCode::Halted, "the rollback was cancelled; nothing was changed"));
    }
    let mut risks = risks_of(server, &result);
    risks.iter().for_each(|(_, description)| log::warn!("{description}"));
    // Scripts depend on a multi-server rollback working without options, so only a failure on the clone blocks it.
    let keeps_data_implicitly = !server.verifies_data && back.data != RollbackData::Keep;
    let has_failed = result.is_ok_and(|it| it.outcome == RehearsalOutcome::Failed);
    risks.retain(|(risk, _)| {
        let needs_acceptance =
            if keeps_data_implicitly { has_failed && *risk != RollbackRisk::DisabledFeatures } else { true };
        needs_acceptance && !back.accept.contains(risk)
    });
    if risks.is_empty() || mode == Mode::DryRun {
        return Ok(());
    }
    let options: Vec<String> = risks.iter().map(|(risk, _)| format!("--accept {risk}")).collect();
    let hint = format!("to continue, run the same command with: {}", options.join(" "));
    if mode == Mode::Ask {
        return context.screen.ask("Accept these risks?").map_err(|error| Error { hints: vec![hint], ..error });
    }
    let descriptions: Vec<String> = risks.into_iter().map(|(_, description)| description).collect();
    Err(Error::refused(
        ErrorCode::ConfirmationRequired,
        format!("Nothing was changed yet: this rollback needs your acceptance. {}", descriptions.join(". ")),
    )
    .with_hint(hint))
}

/// `None` for a rollback within a minor version, and while a server still serves the data with the earlier minor version.
fn server_to_clone<'a>(plan: &'a Plan, facts: &Facts) -> Option<&'a NodePlan> {
    let leaves_minor =
        |node: &&NodePlan| node.has_api() && node.has_step(StepKind::Swap) && node.to.minor < node.from.minor;
    let server = plan.nodes.iter().filter(leaves_minor).max_by_key(|node| node.backs_up())?;
    let mut nodes = facts.cluster.iter().flat_map(|cluster| &cluster.nodes);
    let is_mixed = nodes.any(|node| node.has_api() && node.name != server.node() && node.kubelet == server.to.tag());
    (!is_mixed).then_some(server)
}

/// The error says why there is no result.
async fn rehearse(context: &Context, server: &NodePlan, facts: &Facts) -> Result<Rehearsal, String> {
    let datastore = server.preconditions.touched.first().map(|node| node.datastore);
    if !server.has_step(StepKind::Baseline) {
        return Err(format!("{} does not run steadily", server.from));
    } else if matches!(datastore, Some(DatastoreKind::External | DatastoreKind::ExternalEtcd)) {
        return Err(format!("the datastore of {} cannot be cloned", server.node()));
    }
    let facts = facts.of_node(server.node()).ok_or("the facts lack the server")?;
    ensure_unit_is_loaded(&facts).map_err(|error| error.message)?;
    let (plan, facts) = rollback_rehearsal_plan(&facts, server, today()).map_err(|refusal| refusal.to_string())?;
    let ended = run(context, &Prepared::new(Plan::of_one(plan), facts)).await.map_err(|error| error.message)?;
    ended.report.and_then(|report| report.rehearsal).ok_or_else(|| "it has no result".to_owned())
}

fn risks_of(server: &NodePlan, result: &Result<Rehearsal, String>) -> Vec<(RollbackRisk, String)> {
    let (earlier, later) = (server.to.minor_name(), server.from.minor_name());
    let clone_risk = match result {
        Ok(result) if !result.objects.unserved.is_empty() => {
            let objects = &result.objects.unserved_objects;
            let mut names: Vec<&str> = objects.iter().take(MAX_NAMED).map(String::as_str).collect();
            if objects.len() > MAX_NAMED {
                names.push("and more");
            }
            let description = format!(
                "Kubernetes {earlier} does not serve these objects. They stay stored, without effect until the next upgrade: {}",
                names.join(", ")
            );
            Some((RollbackRisk::UnservedObjects, description))
        }
        Ok(result) if result.outcome == RehearsalOutcome::Held => {
            log::info!("\n{} serves all {} stored objects.", server.to, result.objects.stored);
            None
        }
        Ok(Rehearsal { outcome: RehearsalOutcome::Failed, why, .. }) => {
            Some((RollbackRisk::FailedRehearsal, format!("{} failed on a clone of the current data: {why}", server.to)))
        }
        Ok(Rehearsal { why, .. }) | Err(why) => {
            Some((RollbackRisk::FailedRehearsal, format!("{} could not be tested on a clone: {why}", server.to)))
        }
    };
    let features = match disabled_features(&server.from, &server.to) {
        Some(features) => format!("These features of Kubernetes {later} are switched off: {}", features.join(", ")),
        None => format!("The features that are new in Kubernetes {later} are switched off"),
    };
    clone_risk.into_iter().chain([(RollbackRisk::DisabledFeatures, features)]).collect()
}
