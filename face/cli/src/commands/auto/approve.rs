//! `belay auto approve`: lets the plan run that a policy has written.

use std::path::PathBuf;

use belay_operations::{Context, Error, Exit, ensure_root_on_server, read_plan};
use belay_policy::Approval;
use belay_runner::Clock;

use crate::args::ApproveArgs;
use crate::output;

pub fn approve(context: &Context, args: &ApproveArgs, dry_run: bool) -> Result<Exit, Error> {
    ensure_root_on_server(context.node())?;
    let auto = context.state.auto();
    let waiting = auto
        .memory()
        .proposal
        .ok_or_else(|| Error::refused("no plan waits for an approval").with_hint("belay auto status"))?;
    let own_file = auto.plan_path(&waiting.id);
    let file = if args.plan.eq_ignore_ascii_case(&waiting.id) { own_file.clone() } else { PathBuf::from(&args.plan) };
    let plan =
        file.exists().then(|| read_plan(&file)).transpose()?.filter(|plan| plan.digest == waiting.digest).ok_or_else(
            || {
                Error::refused(format!("{} is not the plan that waits, which is {}", args.plan, waiting.id))
                    .with_hint(format!("read that one: belay plan show {}", own_file.display()))
            },
        )?;
    let approval =
        Approval { plan: plan.digest, by: belay_journal::this_process().user, at: Clock::of_this_machine().wall() };
    if !dry_run {
        auto.keep_approval(&approval)?;
    }
    output::show(&approval, || {
        format!("The upgrade to {} is approved. To see when it starts: belay auto status\n", plan.to)
    })
}
