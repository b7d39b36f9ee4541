//! `belay auto status`: shows the policy, the last reconciliation, and what a reconciliation would do now.

use belay_operations::{Context, Error, Exit, unattended::Source, unattended::preview_reconciliation};
use belay_policy::{State, Switch, write_policy_file};
use belay_report::date_and_time;
use belay_runner::Clock;

use crate::args::OutputFormat;
use crate::output;

pub async fn show_status(context: &Context, switch: &Switch) -> Result<Exit, Error> {
    // If the policy cannot be read, the status reports the reason.
    let source = Source::read().await.ok();
    let last_pass = context.state.auto().memory().last_pass;
    let (now, exit) = preview_reconciliation(context, false).await;
    if output::format() == OutputFormat::Json {
        output::json(&serde_json::json!({
            "enabled": switch.enabled,
            "paused-until": switch.paused_until,
            "source": source.as_ref().map(Source::name),
            "spec": source.map(|source| source.spec),
            "last-pass": last_pass,
            "now": now,
        }))?;
        return Ok(exit);
    }
    show_switch(switch)?;
    let section = |title: &str, text: &str| output::print(&format!("\n{}\n{text}", output::style().bold(title)));
    section(if switch.enabled { "Now" } else { "Now, if the policy were enabled" }, &format!("  {now}"));
    if switch.enabled && now.state == State::Due {
        output::print("  The policy is reconciled every 15 minutes. To reconcile it now: belay tend\n");
    }
    if let Some(source) = source {
        let text = write_policy_file(&source.spec);
        section(&format!("Policy, from {}", source.name()), text.split_once("spec:\n").map_or("", |(_, spec)| spec));
    }
    match last_pass {
        Some(pass) => {
            section(&format!("Last reconciliation, {}", date_and_time(pass.at)), &format!("  {}", pass.status))
        }
        None => section("Last reconciliation", "  none yet\n"),
    }
    Ok(exit)
}

pub fn show_switch(switch: &Switch) -> Result<Exit, Error> {
    let pause = switch.paused_until.filter(|until| *until > Clock::of_this_machine().wall());
    match (output::format(), switch.enabled, pause) {
        (OutputFormat::Json, ..) => output::json(switch)?,
        (_, false, _) => {
            output::print("Automatic upgrades and scheduled backups are disabled. To enable them: belay auto enable\n")
        }
        (_, true, None) => output::print("The policy is enabled.\n"),
        (_, true, Some(until)) => output::print(&format!(
            "Automatic upgrades are paused until {}. To end the pause: belay auto unpause\n",
            date_and_time(until)
        )),
    }
    Ok(Exit::Done)
}
