//! `belay upgrade`: checks, plans and applies, with one question before the first change.

use std::io::IsTerminal;

use belay_facts::Span;

use crate::args::{OutputFormat, PlanArgs, UpgradeArgs};
use crate::context::Context;
use crate::error::{CommandError, Kind};
use crate::output;
use crate::planning::make::{Planned, make_plan_from, print_plan_json, read_start, several_upgrades, write_plan_file};
use crate::planning::preview::show_preview;
use crate::root::ensure_root;
use crate::running::climb::climb;
use crate::running::confirm::{confirm, longest_gap};
use crate::running::held::ensure_no_open_run_on_node;
use crate::running::run::{Prepared, run_plan};
use crate::running::telling::recipients;

pub async fn upgrade(context: &Context, args: &UpgradeArgs) -> Result<u8, CommandError> {
    ensure_root(context.node())?;
    ensure_no_open_run_on_node(context, context.node()).await?;
    // A wrong file must be found before anything slow begins.
    recipients()?;
    let plan_args = with_default_target(args);
    let start = read_start(context, &plan_args).await?;
    if let Some(upgrades) = several_upgrades(&start, &args.plan.accept, &context.known()?.knowledge)? {
        return climb(context, args, &plan_args, (start, upgrades)).await;
    }
    let Planned { plan, facts, findings, preview } = match make_plan_from(context, &plan_args, start).await {
        Err(error) if error.kind == Kind::NothingToDo => return nothing_to_do(context, &error),
        made => made?,
    };
    write_plan_file(&args.plan, &plan.to_yaml()?)?;
    if context.format == OutputFormat::Text {
        output::print(&belay_report::cluster_plan_text(&plan, output::style()));
        show_preview(preview.as_ref());
    }
    if args.dry_run {
        match context.format {
            OutputFormat::Json => print_plan_json(&plan)?,
            OutputFormat::Text => output::print("\nNothing was changed (--dry-run).\n"),
        }
        return Ok(0);
    }
    if !args.yes {
        let gap = longest_gap(&plan);
        let outage = if gap == Span::ZERO {
            "The API stays up".to_owned()
        } else {
            format!("The API will be away for about {gap}")
        };
        confirm(&format!("Upgrade to {}? {outage}.", plan.to))?;
    }
    run_plan(context, Prepared { plan, facts, findings, preview, follow_ups: args.follow_ups.times(), allowance: None })
        .await
}

/// If the user names no release on a terminal, Belay proposes K3s' channel `stable`. A script has to name a release.
fn with_default_target(args: &UpgradeArgs) -> PlanArgs {
    let mut plan = args.plan.clone();
    if plan.to.is_none() && !args.yes && std::io::stdin().is_terminal() {
        output::print_note(
            "You named no release (--to TAG), so Belay plans for the latest one in K3s' channel stable.\n",
        );
        plan.to = Some("stable".to_owned());
    }
    plan
}

/// Exit code 0 if the target runs already, so that a script can run twice.
fn nothing_to_do(context: &Context, error: &CommandError) -> Result<u8, CommandError> {
    match context.format {
        OutputFormat::Json => output::json(&serde_json::json!({ "nothing-to-do": error.message }))?,
        OutputFormat::Text => output::print(&format!("{}\n", error.message)),
    }
    Ok(0)
}
