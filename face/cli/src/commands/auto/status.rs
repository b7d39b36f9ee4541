//! `belay auto status`: the policy, the last pass, and what a pass would do now.

use belay_policy::{Switch, write_policy_file};
use belay_report::date_and_time;
use belay_runner::Clock;

use crate::args::OutputFormat;
use crate::context::Context;
use crate::error::CommandError;
use crate::output;
use crate::unattended::outlook_text;
use crate::unattended::pass::foresee_pass;
use crate::unattended::source::Source;

pub async fn show_status(context: &Context, switch: &Switch) -> Result<u8, CommandError> {
    // The outlook says why, if the policy cannot be read.
    let source = Source::read().await.ok();
    let last_pass = context.state.auto().memory().last_pass;
    let (now, code) = foresee_pass(context, false).await;
    if context.format == OutputFormat::Json {
        output::json(&serde_json::json!({
            "enabled": switch.enabled,
            "paused-until": switch.paused_until,
            "source": source.as_ref().map(Source::name),
            "spec": source.map(|source| source.spec),
            "last-pass": last_pass,
            "now": now,
        }))?;
        return Ok(code);
    }
    show_switch(context, switch)?;
    let section = |title: &str, text: &str| output::print(&format!("\n{}\n{text}", output::style().bold(title)));
    if let Some(source) = source {
        let text = write_policy_file(&source.spec);
        section(&format!("Policy, from {}", source.name()), text.split_once("spec:\n").map_or("", |(_, spec)| spec));
    }
    match last_pass {
        Some(pass) => {
            section(&format!("Last pass, {}", date_and_time(pass.at)), &format!("  {}", outlook_text(&pass.outlook)))
        }
        None => section("Last pass", "  none yet\n"),
    }
    section(if switch.enabled { "Now" } else { "What a pass would find now" }, &format!("  {}", outlook_text(&now)));
    Ok(code)
}

pub fn show_switch(context: &Context, switch: &Switch) -> Result<u8, CommandError> {
    let pause = switch.paused_until.filter(|until| *until > Clock::of_this_machine().wall());
    match (context.format, switch.enabled, pause) {
        (OutputFormat::Json, ..) => output::json(switch)?,
        (_, false, _) => output::print("Automatic upgrades are off. To switch them on: belay auto enable\n"),
        (_, true, None) => output::print("Automatic upgrades are on.\n"),
        (_, true, Some(until)) => output::print(&format!(
            "Automatic upgrades are paused until {}. To end the pause: belay auto resume\n",
            date_and_time(until)
        )),
    }
    Ok(0)
}
