//! The polling loop that steps use to wait for the cluster. It reports what it is waiting for, and ends at the deadline
//! or on a halt.

use std::time::Duration;

use belay_engine::{Fault, Halt};
use belay_facts::{ErrorCode, Span};
use tokio::time::Instant;

use crate::records::recorder::Recorder;

pub(super) struct Wait {
    begun: Instant,
    within: Span,
    every: Duration,
    halt: fn(&Recorder) -> Option<Halt>,
}

#[derive(derive_more::Display)]
pub(super) enum GaveUp {
    #[display("timed out after {_0}")]
    Late(Span),
    Halted(Halt),
}

impl GaveUp {
    /// The fault of a step whose wait has ended for this reason. `unfinished` says what the step did not do.
    pub fn fault(&self, unfinished: &str) -> Fault {
        let fault = Fault::refused(format!("{unfinished}; {self}"));
        match self {
            Self::Late(_) => fault.with_code(ErrorCode::TimedOut),
            Self::Halted(halt) => halt.as_cause_of(fault),
        }
    }
}

impl Wait {
    /// A halt ends this wait only while the run can still roll back.
    pub fn begin(within: Span, every: Duration) -> Self {
        Self { begun: Instant::now(), within, every, halt: Recorder::forward_halt_reason }
    }

    /// For a wait in the step `reboot`, whose intent already counts as the point of no return.
    pub fn until_any_halt(self) -> Self {
        Self { halt: Recorder::halt_reason, ..self }
    }

    /// Sleeps until the next poll is due.
    pub async fn pause(&self, recorder: &Recorder, doing: &str) -> Result<(), GaveUp> {
        if let Some(why) = (self.halt)(recorder) {
            return Err(GaveUp::Halted(why));
        } else if self.begun.elapsed() >= self.within.duration() {
            return Err(GaveUp::Late(self.within));
        }
        recorder.set_activity(doing);
        tokio::time::sleep(self.every).await;
        Ok(())
    }
}

/// Lists the first three names, and the number of remaining ones.
pub(super) fn a_few(names: &[String]) -> String {
    match names.split_at_checked(3) {
        Some((first, rest)) if !rest.is_empty() => format!("{}; and {} more", first.join("; "), rest.len()),
        _ => names.join("; "),
    }
}
