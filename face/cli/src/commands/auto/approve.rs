//! `belay approve`: shows what was approved, and what happens next.

use belay_operations::approve::{self, Approve, Approved};
use belay_operations::{Context, Error, Exit};

use crate::args::ApproveArgs;
use crate::output;

pub async fn approve(context: &Context, args: &ApproveArgs, dry_run: bool) -> Result<Exit, Error> {
    let ApproveArgs { plan, key, until, witness } = args.clone();
    let request = Approve { plan, key, until, witness: witness.witness, dry_run };
    if let Some(accepted) = approve::accept_follow_ups(context, &request)? {
        let is = if dry_run { "would be" } else { "are" };
        let message =
            format!("These regressions {is} accepted for run {}:\n  {}\n", accepted.run, accepted.worse.join("\n  "));
        return output::show(&accepted, || message);
    }
    let approved = approve::approve(context, &request).await?;
    output::show(&approved, || text(&approved, &args.plan, dry_run))
}

fn text(Approved { terms, file, for_policy, plan, .. }: &Approved, named: &str, dry_run: bool) -> String {
    let (is, next) = match (dry_run, for_policy) {
        (true, _) => ("would be", "Nothing was written.".to_owned()),
        (false, true) => ("is", "To see when it starts: belay auto status".to_owned()),
        (false, false) => ("is", format!("Next: belay apply {named}")),
    };
    let Some(file) = file else { return format!("The upgrade to {} {is} approved. {next}\n", terms.to) };
    let binaries: String = terms.binaries.iter().map(|digest| format!("  {digest}\n")).collect();
    let (nodes, to, until) = (belay_report::names(&terms.nodes), &terms.to, terms.until);
    format!(
        "{}\nThe upgrade of {nodes} to {to} {is} approved for one run, until {until:.0}, with these binaries:\n\
         {binaries}The approval {is} in {}. {next}\n",
        belay_report::cluster_plan_text(plan, output::style()),
        file.display()
    )
}
