//! `belay plan`: makes a plan for review, or shows one again (`belay plan show`).

use std::path::Path;

use crate::args::{OutputFormat, PlanArgs, PlanCommand, PlanVerb};
use crate::context::Context;
use crate::error::CommandError;
use crate::given_file::read_plan;
use crate::output;
use crate::planning::make::{Planned, make_plan, print_plan_json, write_plan_file};
use crate::planning::preview::show_preview;

pub async fn plan(context: &Context, args: PlanVerb) -> Result<u8, CommandError> {
    match args.verb {
        Some(PlanCommand::Show { plan }) => show_plan(context, &plan),
        None => make_new_plan(context, &args.make).await,
    }
}

/// Shows a plan from a file or a run. Reading it checks its digest, so that the user sees exactly what `belay apply`
/// would do.
fn show_plan(context: &Context, name: &str) -> Result<u8, CommandError> {
    let file = Path::new(name);
    let plan = if file.is_file() {
        read_plan(file)?
    } else if name.contains(['/', '.']) {
        return Err(CommandError::refused(format!("there is no plan file {name}"))
            .with_hint("write one with: belay plan --to TAG -o plan.yaml"));
    } else if context.state.auto().plan_path(name).is_file() {
        read_plan(&context.state.auto().plan_path(name))?
    } else {
        let found = context.state.find_to_show(Some(name)).map_err(|error| {
            CommandError::from(error).with_hint("name the run of the plan, or the file that `belay plan -o` wrote")
        })?;
        found.cluster_plan()?
    };
    match context.format {
        OutputFormat::Json => print_plan_json(&plan)?,
        OutputFormat::Text => {
            let style = output::style();
            output::print(&belay_report::cluster_plan_text(&plan, style));
            output::print(&format!("{}\n", style.dim("  The digest fits the content: nobody edited the plan.")));
        }
    }
    Ok(0)
}

/// Makes a plan, writes it to the file from `-o`, and prints it.
async fn make_new_plan(context: &Context, args: &PlanArgs) -> Result<u8, CommandError> {
    let Planned { plan, preview, .. } = make_plan(context, args).await?;
    let yaml = plan.to_yaml()?;
    write_plan_file(args, &yaml)?;
    match (context.format, &args.out) {
        (OutputFormat::Json, _) => print_plan_json(&plan)?,
        (OutputFormat::Text, Some(file)) => {
            output::print(&belay_report::cluster_plan_text(&plan, output::style()));
            show_preview(preview.as_ref());
            output::print(&format!("\nWritten to {0}. Review it, then: belay apply {0}\n", file.display()));
        }
        (OutputFormat::Text, None) => {
            // Only the plan goes to standard output, so that the user can redirect it to a file.
            if let Some(preview) = &preview {
                output::print_note(&belay_report::preview_text(preview, output::style()));
            }
            output::print(&yaml);
        }
    }
    Ok(0)
}
