//! `belay resume`: continues an interrupted run from the last record of its journal.

use crate::args::RunArgs;
use crate::context::Context;
use crate::error::CommandError;
use crate::running::run::{find_run, resume_run};
use crate::running::signals::listen_for_signals;

pub async fn resume(context: &Context, args: &RunArgs) -> Result<u8, CommandError> {
    let (dir, _, _) = find_run(context, args.run.as_deref())?;
    resume_run(context, &dir, listen_for_signals()).await
}
