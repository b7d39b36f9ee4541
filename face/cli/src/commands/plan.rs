//! `belay plan`: makes a plan for review, or shows one again (`belay plan show`).

use std::path::Path;

use belay_facts::ErrorCode;
use belay_operations::{Context, Error, Exit, Mode, Outcome, Request, operate, read_plan};

use crate::args::{PlanCommand, PlanVerb};
use crate::output;
use crate::terminal::{details_hint, plan_text, show_outcome};

pub async fn plan(context: &Context, args: PlanVerb) -> Result<Exit, Error> {
    if let Some(PlanCommand::Show { plan }) = args.verb {
        return show_again(context, &plan);
    }
    let file = args.make.out.clone();
    let prepared = match operate(context, &Request::Upgrade(Box::new(args.make.request()?)), Mode::Plan).await? {
        Outcome::Planned(prepared) => prepared,
        other => return show_outcome(other),
    };
    let (summary, yaml) = (plan_text(&prepared), prepared.plan.to_yaml()?);
    output::show(&prepared.plan, || match file {
        Some(file) if prepared.needing_approval().next().is_some() => {
            format!("{summary}\nWritten to {0}. It needs an approval: belay approve {0} --key KEY\n", file.display())
        }
        Some(file) => format!("{summary}\nWritten to {0}. Review it, then: belay apply {0}\n", file.display()),
        None => {
            // Only the plan goes to standard output, so that the user can redirect it to a file.
            output::print_note(&summary);
            yaml
        }
    })
}

/// Shows a plan from a file or a run. Reading it checks its digest, so that the user sees exactly what `belay apply`
/// would do.
fn show_again(context: &Context, name: &str) -> Result<Exit, Error> {
    let file = Path::new(name);
    let plan = if file.is_file() {
        read_plan(file)?
    } else if name.contains(['/', '.']) {
        return Err(Error::refused(ErrorCode::NotFound, format!("there is no plan file {name}"))
            .with_hint("write one with: belay plan --to TAG -o plan.yaml"));
    } else if context.state.auto().plan_path(name).is_file() {
        read_plan(&context.state.auto().plan_path(name))?
    } else {
        let found = context.state.find_to_show(Some(name)).map_err(|error| {
            Error::from(error).with_hint("specify a run ID, or the file that `belay plan -o` wrote")
        })?;
        found.plan()?
    };
    let style = output::style();
    let verdict = style.paragraph(belay_report::Mark::Yes, "The digest matches: the plan has not been edited.");
    output::show(&plan, || format!("{verdict}\n{}{}", belay_report::cluster_plan_text(&plan, style), details_hint()))
}
