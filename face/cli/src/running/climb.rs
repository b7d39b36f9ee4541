//! Reaches a release that needs several upgrades, such as one over two minor versions.
//!
//! Each upgrade is a run of its own, with its own plan, gates, soak and commit. The next one is planned from what the
//! last one left.

use belay_facts::K3sVersion;
use belay_plan::{ClusterPlan, ensure_room_for_backups};

use crate::args::{OutputFormat, PlanArgs, UpgradeArgs};
use crate::context::Context;
use crate::error::CommandError;
use crate::output;
use crate::planning::make::{Planned, Start, make_plan, make_plan_from, print_plan_json};
use crate::planning::preview::show_preview;
use crate::running::confirm::{confirm, longest_gap};
use crate::running::run::{Prepared, run_one_of_several};

/// Runs the upgrades one after another, and stops after one that did not commit. Asks once.
pub async fn climb(
    context: &Context,
    args: &UpgradeArgs,
    plan_args: &PlanArgs,
    (start, upgrades): (Start, Vec<K3sVersion>),
) -> Result<u8, CommandError> {
    let (Some(first), count) = (upgrades.first().cloned(), upgrades.len()) else { return Ok(0) };
    if plan_args.out.is_some() {
        return Err(CommandError::usage(format!("{} needs {count} upgrades, and a plan file has one", start.to))
            .with_hint(format!("write the plan of the first one: belay plan --to {first} -o plan.yaml")));
    }
    if !plan_args.source.sha256.is_empty() {
        return Err(CommandError::usage(format!(
            "{} needs {count} upgrades, and --sha256 is for one release",
            start.to
        ))
        .with_hint(format!("go one step, with the checksum of that release: belay upgrade --to {first}")));
    }
    if let Some(node) = start.gathered.facts.nodes.first() {
        ensure_room_for_backups(node, count).map_err(|room| {
            CommandError::refused(room).with_hint(format!(
                "free space there, for example with belay prune, or go one step: belay upgrade --to {first}"
            ))
        })?;
    }
    let to = start.to.clone();
    let planned = make_plan_from(context, plan_args, Start { to: first, ..start }).await?;
    if context.format == OutputFormat::Text {
        output::print(&describe(&upgrades));
        output::print(&belay_report::cluster_plan_text(&planned.plan, output::style()));
        show_preview(planned.preview.as_ref());
    }
    if args.dry_run {
        match context.format {
            OutputFormat::Json => print_plan_json(&planned.plan)?,
            OutputFormat::Text => output::print("\nNothing was changed (--dry-run).\n"),
        }
        return Ok(0);
    }
    if !args.yes {
        confirm(&question(&to, count, &planned.plan))?;
    }
    let mut next = Some(planned);
    for (done, upgrade) in upgrades.iter().enumerate() {
        let Planned { plan, facts, findings, preview } = match next.take() {
            Some(planned) => planned,
            None => {
                let step = PlanArgs { to: Some(upgrade.tag()), ..plan_args.clone() };
                make_plan(context, &step).await.map_err(|error| stopped_before(error, &upgrades, done))?
            }
        };
        let prepared =
            Prepared { plan, facts, findings, preview, follow_ups: args.follow_ups.times(), allowance: None };
        let code = run_one_of_several(context, prepared, done + 1 < count).await?;
        if code != 0 {
            return Ok(code);
        }
    }
    Ok(0)
}

/// The upgrades as people read them, before the plan of the first one.
fn describe(upgrades: &[K3sVersion]) -> String {
    let style = output::style();
    let mut text = style.bold(&format!("{} upgrades, one after another", upgrades.len())) + "\n\n";
    for (number, upgrade) in upgrades.iter().enumerate() {
        text.push_str(&format!("  {}. {upgrade}\n", number + 1));
    }
    text + "\n  Each has its own backup, gates and soak. If one goes back, Belay stops there.\n  This is the first one:\n\n"
}

fn question(to: &K3sVersion, count: usize, first: &ClusterPlan) -> String {
    format!("Upgrade to {to} in {count} steps? In each, the API will be away for about {}.", longest_gap(first))
}

/// The error if an upgrade cannot begin, although the ones before it went well.
fn stopped_before(error: CommandError, upgrades: &[K3sVersion], done: usize) -> CommandError {
    let reached = done.checked_sub(1).and_then(|last| upgrades.get(last)).map(K3sVersion::tag).unwrap_or_default();
    let message = format!("K3s runs {reached} now, and the next upgrade cannot begin: {}", error.message);
    CommandError { message, ..error }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_upgrade_that_cannot_begin_names_the_version_that_was_reached() {
        let upgrades = ["v1.35.9+k3s1", "v1.36.5+k3s1"].map(|tag| tag.parse().unwrap());
        let error = stopped_before(CommandError::refused("a finding").with_hint("fix it"), &upgrades, 1);
        assert_eq!(error.message, "K3s runs v1.35.9+k3s1 now, and the next upgrade cannot begin: a finding");
        assert_eq!((error.hints.as_slice(), error.exit_code()), (["fix it".to_owned()].as_slice(), 1));
    }
}
