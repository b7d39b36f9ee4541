//! Starts or continues the run of a plan.

use belay_plan::Goal;

use super::on_clone::run_on_clone;
use super::run::{read_end, resume_run, start_run};
use super::signals::listen_for_signals;
use crate::context::Context;
use crate::error::Error;
use crate::prepared::{Begin, Ended, Prepared};

pub async fn run(context: &Context, prepared: &Prepared) -> Result<Ended, Error> {
    let plan = &prepared.plan;
    match &prepared.begin {
        Begin::New(facts) if prepared.is_on_clone() => run_on_clone(context, prepared, facts).await,
        Begin::New(facts) => start_run(context, prepared, facts).await,
        Begin::Resume { back } => {
            let interrupt = listen_for_signals();
            // The time that a user or the policy chose for the upgrade has passed, so stop no more nodes. The next run is decided anew.
            if context.is_reconciling && plan.goal() != Goal::Restore {
                interrupt.forbid_stops();
            }
            resume_run(context, plan, interrupt, *back).await
        }
        Begin::Close(_) => read_end(context, &context.state.run(&plan.id)).await,
    }
}
