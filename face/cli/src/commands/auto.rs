//! `belay auto`: enables, disables and shows the policy of this server. `belay tend` reconciles the policy.
//!
//! The `Switch` is the stored state of the policy: whether it is enabled, and until when it is paused.

mod approve;
mod enrol;
mod import;
mod status;

use belay_checks::Wanted;
use belay_facts::Span;
use belay_operations::{
    Context, Error, Exit, defaults::read_defaults, disable_timer_if_idle, ensure_root_on_server, open_run, recipients,
    unattended::Source, unattended::remove_metrics,
};
use belay_policy::{Switch, UpgradePolicy};
use belay_runner::{Clock, policy_definition, timer};

pub use self::approve::approve;
use self::status::{show_status, show_switch};
use crate::args::{AutoArgs, AutoCommand, OutputFormat};
use crate::output;

pub async fn auto(context: &Context, args: &AutoArgs) -> Result<Exit, Error> {
    let verb = args.verb.as_ref().unwrap_or(&AutoCommand::Status);
    if !matches!(verb, AutoCommand::Crd | AutoCommand::Import(_)) {
        ensure_root_on_server(context.node())?;
    }
    let current = context.state.auto().switch().unwrap_or_default();
    if args.dry_run {
        output::print_note("Nothing is changed (--dry-run). The result would be:\n");
    }
    match verb {
        AutoCommand::Enable => enable(context, &Switch { enabled: true, ..current }, args.dry_run).await,
        AutoCommand::Disable => set_switch(context, &Switch { enabled: false, ..current }, args.dry_run).await,
        AutoCommand::Pause { time } => {
            set_switch(context, &Switch { paused_until: Some(from_now(*time)?), ..current }, args.dry_run).await
        }
        AutoCommand::Approve(plan) => approve(context, plan, args.dry_run).await,
        AutoCommand::Unpause => set_switch(context, &Switch { paused_until: None, ..current }, args.dry_run).await,
        AutoCommand::Status => {
            if current.enabled && !timer::is_on() {
                output::print_note(
                    "warning: belay.timer is not active, so the policy is not reconciled\n  next: belay auto enable",
                );
            }
            show_status(context, &current).await
        }
        AutoCommand::Import(import) => import::import(context, import, args.dry_run).await,
        AutoCommand::Enrol(enrol) => Box::pin(enrol::enrol(context, enrol, args.dry_run)).await,
        AutoCommand::Crd => print_definition(),
    }
}

async fn enable(context: &Context, switch: &Switch, dry_run: bool) -> Result<Exit, Error> {
    warn_of_endless_wait(context, &Source::read().await?.valid_policy(context)?)?;
    warn_of_variables_of_this_shell(&read_defaults()?);
    if recipients()?.is_empty() {
        output::print_note(
            "warning: no notifications are configured for these upgrades\n  next: create /etc/belay/notify.yaml; see \
             docs/manual/notifications.md (installed under /usr/share/doc/belay)",
        );
    }
    if !dry_run {
        context.state.auto().keep_switch(switch)?;
        if !timer::switch_on(context.state.path(), timer::PERIOD)? {
            output::print_note("warning: this machine has no systemd, so Belay cannot install its timer");
        }
    }
    show_status(context, switch).await
}

fn warn_of_endless_wait(context: &Context, policy: &UpgradePolicy) -> Result<(), Error> {
    const THREE_WEEKS: Span = Span::seconds(21 * 24 * 60 * 60);
    let Some(wanted) = &policy.wanted else { return Ok(()) };
    match wanted {
        Wanted::Channel(_) if policy.schedule.minimum_age > THREE_WEEKS => {
            output::print_note(
                "warning: channels change about once a month, so their release might never reach minimumAge",
            );
        }
        Wanted::Release(tag) | Wanted::Patch(tag) if !context.known()?.knowledge.releases.exists(tag) => {
            output::print_note(&format!(
                "warning: {tag} is mistyped, or newer than this version of Belay\n  next: belay versions"
            ));
        }
        _ => {}
    }
    Ok(())
}

fn warn_of_variables_of_this_shell(defaults: &str) {
    let belay_names = ["POLICY", "MIRROR", "ALLOW_PLAIN_HTTP", "CHANNELS", "INVENTORY", "CHECKS", "NOTIFY"];
    let proxies = ["HTTPS_PROXY", "HTTP_PROXY", "ALL_PROXY", "NO_PROXY"];
    let names = belay_names.map(|name| format!("BELAY_{name}")).into_iter().chain(["SSL_CERT_FILE".to_owned()]);
    for name in names.chain(proxies.into_iter().flat_map(|name| [name.to_owned(), name.to_lowercase()])) {
        let mut timer_variables = dotenvy::from_read_iter(defaults.as_bytes()).flatten();
        if std::env::var(&name)
            .is_ok_and(|value| !timer_variables.any(|(other, timer_value)| other == name && timer_value == value))
        {
            output::print_note(&format!(
                "warning: {name} is set in this shell, but not for belay.timer\n  next: add it to /etc/default/belay"
            ));
        }
    }
}

async fn set_switch(context: &Context, switch: &Switch, dry_run: bool) -> Result<Exit, Error> {
    if !dry_run {
        let had_cleaned = context.state.auto().memory().cleaned.is_some();
        context.state.auto().keep_switch(switch)?;
        disable_timer_if_idle(context);
        if !switch.enabled {
            remove_metrics();
            if had_cleaned {
                belay_operations::unattended::forget_retention().await;
            }
        }
    }
    if let Some(run) = open_run(context)?.filter(|run| run.is_held()) {
        output::print_note(&format!("Run {} is still in progress. To roll it back: belay halt", run.id()));
    }
    show_switch(switch)
}

fn from_now(time: Span) -> Result<jiff::Timestamp, Error> {
    Clock::of_this_machine().wall().checked_add(time.duration()).map_err(Error::internal)
}

fn print_definition() -> Result<Exit, Error> {
    match output::format() {
        OutputFormat::Json => output::json(&policy_definition())?,
        OutputFormat::Text => output::print(&definition_text()?),
    }
    Ok(Exit::Done)
}

fn definition_text() -> Result<String, Error> {
    let yaml = serde_saphyr::to_string(&policy_definition()).map_err(Error::internal)?;
    Ok(format!("# Written by `belay auto crd`.\n{yaml}"))
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_definition_in_the_manual_is_that_of_the_type() {
        let kept = include_str!("../../../../docs/auto/crd.yaml");
        assert_eq!(super::definition_text().unwrap(), kept, "run: belay auto crd > docs/auto/crd.yaml");
    }
}
