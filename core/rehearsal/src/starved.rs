//! Distinguishes a clone that was starved of CPU from a K3s that does not become ready.

use belay_engine::Fault;
use belay_facts::{ErrorCode, Span};

/// Attributes a missed `deadline` to CPU starvation if the clone's threads `waited` for a CPU for at least that long, and more than
/// twice as long as they `ran`. A K3s that hangs needs no CPU, and one that spins on an idle machine gets it.
#[must_use]
pub fn explain_lateness(fault: Fault, deadline: Span, ran: Span, waited: Span) -> Fault {
    if waited < deadline || waited.as_millis() <= ran.as_millis().saturating_mul(2) {
        return fault;
    }
    let (ran, waited) = (ran.as_seconds(), waited.as_seconds());
    let message = format!(
        "the machine is too busy for a clone: it was not ready after {deadline}, and its threads ran for {ran} s and \
         waited {waited} s for a CPU. Rehearse at a quieter time, or with --backup on another machine"
    );
    Fault { code: ErrorCode::ResourcesExhausted, message, ..fault }
}
