//! Waits for the add-ons and Ingress routes after an automatic or manual rollback, or a restore. Neither can fail the
//! step, because there is no other version left to try.

use belay_engine::{GateAnswer, LeftOpen, OpenKind, Verdict};
use belay_plan::{GateName, Goal, Step, StepKind};
use belay_posture::Change;
use belay_steps::{Evidence, Impact};

use super::posture::wider_services;
use super::restored_workloads::unstarted_workloads;
use super::servers::all_have_version;
use super::soak::PROGRESS_LIMIT;
use super::waiting::Waiting;
use super::{Expectation, GateStates, ask_until_settled, ended_invocation, record_failed_gate};
use crate::records::recorder::Recorder;
use crate::records::step_error::StepResult;
use crate::session::{ClusterAccess, Session};

/// Adds whatever has not recovered to the result of the step.
pub async fn wait_for_applications(
    session: &mut Session,
    gate_states: &mut GateStates,
    (step, expected): (&Step, &Expectation),
    recorder: &mut Recorder,
    impact: &mut Impact,
) -> StepResult<()> {
    let plan = recorder.plan();
    let is_planned = |gate| plan.steps().any(|step| step.gates.contains(&gate));
    let has_add_ons =
        is_planned(GateName::AddOns) || !plan.guarded_charts.is_empty() || plan.goal == Goal::Restore && plan.has_api();
    let lacks_baseline = !expected.is_rolling_back && plan.has_api() && !plan.has_step(StepKind::Baseline);
    let mut gates = Vec::new();
    if has_add_ons {
        gates.push(GateName::AddOns);
    }
    if expected.is_rolling_back && is_planned(GateName::Routes) {
        gates.push(GateName::Routes);
    }
    let mut waiting = Waiting::begin(&session.clock, PROGRESS_LIMIT);
    let mut unresolved = Vec::new();
    for gate in gates {
        let answer = ask_until_settled(session, gate_states, (step, gate), expected, recorder, &mut waiting).await?;
        if answer.verdict == Verdict::Yes {
            unresolved.extend(Evidence::shown_in(&answer.evidence).left_open.unwrap_or_default());
        } else if let Some(super::GateResult::No { says, evidence }) =
            ended_invocation(&mut session.helper, &mut session.cluster, step, expected).await
        {
            // The previous K3s version has exited in the meantime, so the step fails after all.
            let answer = GateAnswer { name: GateName::Invocation, verdict: Verdict::No, says, evidence, ..answer };
            return Err(record_failed_gate(session, (step, expected), answer, recorder).await?.into());
        } else if gate == GateName::AddOns {
            impact.unfinished = Some(answer.says.clone());
            let next = "check the add-ons: k3s kubectl -n kube-system get pods".to_owned();
            unresolved.push(LeftOpen {
                what: OpenKind::AddOn,
                name: LeftOpen::ROLLOUTS.to_owned(),
                says: answer.says,
                next,
            });
        } else {
            recorder.note(format!("the previous version is running again, but a problem remains: {}", answer.says))?;
            impact.routes_problem = Some(answer.says);
        }
    }
    for entry in &mut unresolved {
        add_guard_advice(entry, &session.info.guarded_charts);
    }
    unresolved.extend(exposed_services(&mut session.cluster, expected).await);
    if lacks_baseline {
        unresolved.extend(
            unstarted_workloads(&mut session.helper, &mut session.cluster, &session.info.name, recorder).await?,
        );
    }
    // A server that still runs the later version may keep its add-ons in place.
    let reports_add_ons =
        unresolved.is_empty() || all_have_version(&mut session.cluster, &session.info, expected).await.unwrap_or(true);
    for LeftOpen { says, .. } in unresolved.iter().filter(|it| reports_add_ons || it.what != OpenKind::AddOn) {
        recorder.note(format!("the previous version is running again, but a problem remains: {says}"))?;
    }
    if has_add_ons {
        impact.left_open = Some(unresolved);
    }
    Ok(())
}

/// The usual reflex, to delete the job or edit the chart, is safe only while Belay's HelmChartConfig exists.
fn add_guard_advice(entry: &mut LeftOpen, guarded: &[String]) {
    let chart = entry.name.replacen("/helm-install-", "/", 1);
    if let Some((namespace, name)) = chart.split_once('/')
        && guarded.contains(&chart)
    {
        entry.next = format!(
            "keep the HelmChartConfig {name}, which stops K3s from uninstalling the chart. Fix the cause, then retry: \
             `k3s kubectl -n {namespace} delete secret -l 'owner=helm,name={name},status!=deployed,status!=superseded'; \
             k3s kubectl -n {namespace} delete job helm-install-{name}`"
        );
    }
}

async fn exposed_services(cluster: &mut ClusterAccess, expected: &Expectation) -> Vec<LeftOpen> {
    let exposed = |Change { control, says, .. }| {
        let next = "restrict that Service: in its chart's HelmChartConfig, also set your values under their new names";
        LeftOpen { what: OpenKind::Control, name: control, says, next: next.to_owned() }
    };
    match wider_services(cluster, expected).await {
        Ok(wider) => wider.into_iter().map(exposed).collect(),
        Err(error) => vec![LeftOpen {
            what: OpenKind::AddOn,
            name: LeftOpen::ROLLOUTS.to_owned(),
            says: format!("Belay could not verify the Services of the add-ons: {error}"),
            next: "check which of them are exposed: k3s kubectl -n kube-system get services".to_owned(),
        }],
    }
}
