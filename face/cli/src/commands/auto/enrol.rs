//! `belay auto enrol`: shows the result for each node.

use belay_operations::enrolment::{self, NodeResult};
use belay_operations::unattended::Source;
use belay_operations::{Context, Error, Exit, Mode};
use belay_report::Mark;
use serde_json::json;

use crate::args::EnrolArgs;
use crate::output;

pub async fn enrol(context: &Context, args: &EnrolArgs, dry_run: bool) -> Result<Exit, Error> {
    let mode = match (dry_run, args.yes) {
        (true, _) => Mode::DryRun,
        (false, true) => Mode::Yes,
        (false, false) => Mode::Ask,
    };
    if args.print {
        let line = enrolment::line_for_others(context, mode).await?;
        return output::show(&json!({ "line": line }), || format!("{line}\n"));
    }
    let nodes = match args.remove {
        true => enrolment::remove_enrolment(context, mode).await?,
        false => {
            let policy = Source::read().await.and_then(|source| source.valid_policy(context));
            let without = policy.map(|policy| policy.without).unwrap_or_default();
            enrolment::enrol(context, mode, &without, &args.new_host_key).await?
        }
    };
    let all_succeeded = nodes.iter().all(|node| node.ok);
    let closing_line = match (args.remove, all_succeeded) {
        _ if dry_run => "",
        (true, _) => "The key was removed. New nodes are no longer enrolled automatically.\n",
        (false, false) => "Fix the errors above, then run again: belay auto enrol\n",
        (false, true) if context.state.auto().are_scheduled_runs_enabled() => "Next: belay auto status\n",
        (false, true) => "Next: belay auto enable, or belay upgrade\n",
    };
    output::show(&json!({ "nodes": nodes, "dry-run": dry_run }), || {
        nodes.iter().map(text).collect::<String>() + closing_line
    })?;
    Ok(if all_succeeded { Exit::Done } else { Exit::No })
}

fn text(NodeResult { node, ok, says, next }: &NodeResult) -> String {
    let style = output::style();
    let next = next.as_ref().map(|next| format!("  next: {}\n", style.plain(next))).unwrap_or_default();
    style.paragraph(if *ok { Mark::Yes } else { Mark::No }, &format!("{node}: {says}")) + &next
}
