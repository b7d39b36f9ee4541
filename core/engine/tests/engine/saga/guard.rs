//! Tests runs in which the node's guard acts, because the coordinator is paused or gone.

use belay_engine::{EndState, Event, RunState};
use belay_plan::StepKind;

use super::model::{Binary, Fate, at, binary, live, made, restoring};

/// The guard acts at each step in turn. Before `stop` it changes nothing, until the gates have said yes it brings the
/// old version back, and from then on it keeps the new version. The node refuses a coordinator that returns too late.
#[test]
fn the_guard_ends_a_run_according_to_how_far_it_has_gone() {
    for plan in [made(), restoring(), binary()] {
        let (stop, gate) = (at(&plan, StepKind::Stop), at(&plan, StepKind::Gate));
        let arm = at(&plan, StepKind::ArmGuard);
        for step in 0..plan.steps().count() {
            for fate in [Fate::Paused, Fate::Gone, Fate::GoneAndPowerCut] {
                let mut fates = vec![Fate::Fine; step];
                fates.push(fate);
                let (world, end, records) = live(&plan, true, &fates);
                let paused = matches!(fate, Fate::Paused);
                let expected = match step {
                    // The coordinator was paused before the node received `stop`.
                    _ if step < arm || step == arm && paused => EndState::Committed,
                    _ if step < stop || step == stop && paused => EndState::Unchanged,
                    // The node knows that the gates said yes only once the coordinator has told it.
                    _ if step <= gate => EndState::Restored,
                    _ => EndState::Committed,
                };
                assert_eq!(end, expected, "{fate:?} at step {step} of {:?}", plan.goal);
                let new = end == EndState::Committed;
                assert_eq!(world.running, Some(if new { Binary::New } else { Binary::Old }), "{fate:?} at {step}");
                assert_eq!(world.acted, u32::from(!new), "{fate:?} at {step}");
                let why = |record: &belay_engine::Record| match &record.event {
                    Event::Turn { cause, .. } => cause.why.contains("guard"),
                    _ => false,
                };
                assert_eq!(records.iter().any(why), !new, "the journal says who went back: {fate:?} at {step}");
            }
        }
    }
}

/// Journals of early versions, whose plans have no guard, can still be replayed.
#[test]
fn a_run_without_a_guard_can_be_replayed() {
    let mut plan = made();
    plan.work.steps.retain(|step| step.kind != StepKind::ArmGuard);
    for good in [true, false] {
        let (world, end, records) = live(&plan, good, &[Fate::Fine, Fate::KilledAfter]);
        assert_eq!(end, if good { EndState::Committed } else { EndState::Restored });
        assert_eq!((world.armed, RunState::replay(&plan, &records).unwrap().end()), (false, Some(end)));
    }
}
