use belay_engine::EndState;
use belay_facts::Span;
use belay_plan::{Goal, MeasuredRun, MeasuredStep, StepKind};

use crate::{Report, StepOutcome};

/// The measurements of a run, from which the duration of the next one is predicted. `None` unless the run was an
/// upgrade that succeeded without an interruption, with its API probed the whole time.
#[must_use]
pub fn measured_run(report: &Report) -> Option<MeasuredRun> {
    let report = report.nodes.first()?;
    let was_direct = report.goal == Goal::Upgrade && report.turn.is_none() && report.resumes.is_empty();
    let api = &report.api;
    if !was_direct || report.state() != Some(EndState::Committed) || !api.complete {
        return None;
    }
    let steps: Vec<MeasuredStep> = (report.steps.iter())
        .filter(|step| step.state == StepOutcome::Done)
        .filter_map(|step| Some(MeasuredStep { kind: step.kind?, took: step.took? }))
        .collect();
    let soak: Span = steps.iter().filter(|step| step.kind == StepKind::Soak).map(|step| step.took).sum();
    let took = report.took?.as_millis().saturating_sub(soak.as_millis());
    Some(MeasuredRun {
        run: report.run.clone(),
        at: report.started?,
        from: report.from.clone(),
        to: report.to.clone(),
        api_gap: api.forward.unwrap_or(Span::ZERO),
        duration: Span::millis(took),
        steps,
    })
}
