//! The lease: how long the coordinator may be silent before the node's watchdog rolls back.

use belay_facts::{Mutant, Span, mutated};

use crate::{Step, StepKind};

/// Added to the longest expected silence, to allow for a reconnection or a late response from a busy node.
pub(crate) const LEASE_MARGIN: Span = Span::seconds(30);

/// The shortest safe lease for these steps of one node. It is longer than every deadline after `arm-guard`, so that the watchdog never
/// acts while a coordinator is only waiting for a response. The length of a soak does not count, because the health checks have passed
/// by then and the coordinator keeps polling the node.
pub(crate) fn shortest_lease<'a>(steps: impl IntoIterator<Item = &'a Step>) -> Span {
    let watched_steps = steps.into_iter().skip_while(|step| step.kind != StepKind::ArmGuard);
    let silence = |step: &Step| {
        let length = step.length.unwrap_or(Span::ZERO);
        Span::millis(step.deadline.as_millis().saturating_sub(length.as_millis()))
    };
    watched_steps.map(silence).max().unwrap_or(Span::ZERO) + LEASE_MARGIN
}

/// Sets the lease of `arm-guard`.
pub(crate) fn set_lease(steps: &mut [Step]) {
    let shortest = shortest_lease(&*steps);
    let length = if mutated(Mutant::ShortLease) {
        Span::millis(shortest.as_millis() / 2)
    } else {
        crate::measures::whole_seconds(shortest)
    };
    for step in steps.iter_mut().filter(|step| step.kind == StepKind::ArmGuard) {
        step.lease = Some(length);
    }
}
