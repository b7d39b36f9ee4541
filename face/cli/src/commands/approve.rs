//! `belay approve`: lets the plan run that a policy has written.

use std::path::PathBuf;

use belay_policy::Approval;
use belay_runner::Clock;

use crate::args::{ApproveArgs, OutputFormat};
use crate::context::Context;
use crate::error::CommandError;
use crate::given_file::read_plan;
use crate::output;
use crate::root::ensure_root_on_server;

pub fn approve(context: &Context, args: &ApproveArgs) -> Result<u8, CommandError> {
    ensure_root_on_server(context.node())?;
    let auto = context.state.auto();
    let waiting = auto
        .memory()
        .proposal
        .ok_or_else(|| CommandError::refused("no plan waits for an approval").with_hint("belay auto status"))?;
    let own_file = auto.plan_path(&waiting.id);
    let file = if args.plan.eq_ignore_ascii_case(&waiting.id) { own_file.clone() } else { PathBuf::from(&args.plan) };
    let plan =
        file.exists().then(|| read_plan(&file)).transpose()?.filter(|plan| plan.digest == waiting.digest).ok_or_else(
            || {
                CommandError::refused(format!("{} is not the plan that waits, which is {}", args.plan, waiting.id))
                    .with_hint(format!("read that one: belay plan show {}", own_file.display()))
            },
        )?;
    let approval =
        Approval { plan: plan.digest, by: belay_journal::this_process().user, at: Clock::of_this_machine().wall() };
    auto.keep_approval(&approval)?;
    match context.format {
        OutputFormat::Json => output::json(&approval)?,
        OutputFormat::Text => output::print(&format!(
            "The upgrade to {} is approved. To see when it starts: belay auto status\n",
            plan.to
        )),
    }
    Ok(0)
}
