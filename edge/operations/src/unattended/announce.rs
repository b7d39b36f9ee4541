//! Reports the state of the policy: in notifications, in Prometheus metrics, and in the status of its object.

use std::path::Path;

use belay_engine::ClusterEnd;
use belay_facts::K3sVersion;
use belay_journal::metrics_file;
use belay_messages::{Level, Message, Recipient, Topic, deliver_about};
use belay_policy::{BackupMemory, History, Memory, PolicyStatus, State, UpgradePolicyStatus};
use belay_runner::{Clock, StateDir, open_api};

use crate::context::Context;
use crate::runs::history::read_history;
use crate::runs::notify::{reachable_recipients, show_failures};

const METRICS: &str = "belay-policy.prom";

/// Sends a notification if the state has changed. Heartbeat monitors are pinged at every reconciliation. Returns whether any
/// recipient was notified of a change.
pub async fn notify_of_reconciliation(state: &StateDir, memory: &Memory) -> bool {
    let Some(status) = memory.last_pass.as_ref().map(|pass| &pass.status) else { return false };
    // A run sends its own pings.
    if status.state == State::Running || memory.is_in_short_outage() {
        return false;
    }
    let (mut recipients, _) = reachable_recipients();
    let has_changed = memory.news().is_some();
    recipients.retain(|recipient| has_changed || Recipient::is_heartbeat_monitor(recipient));
    let release = status.release.as_ref().map(|release| format!(", target {release}")).unwrap_or_default();
    let host = belay_journal::this_process().host;
    let message = Message {
        event: "policy",
        run: status.run.clone().unwrap_or_default(),
        state: state_name(status),
        code: status.code,
        text: format!("{} (policy on {host}{release}): {}", verdict(status.state), status.says),
        next: status.next.clone(),
        level: if status.state.is_stalled() { Level::Bad } else { Level::Good },
    };
    let deliveries = deliver_about(state.path(), Topic::Policy, &recipients, &message).await;
    show_failures(&deliveries);
    has_changed && deliveries.iter().any(|delivery| delivery.error.is_none())
}

/// The first words of a notification.
const fn verdict(state: State) -> &'static str {
    match state {
        State::UpToDate => "Up to date",
        State::Waiting => "Waiting",
        State::NeedsApproval => "Approval needed",
        State::Due => "Upgrade due",
        State::Running => "In progress",
        State::WentBack => "Rolled back",
        State::Blocked => "Blocked",
        State::NeedsHuman => "Manual intervention needed",
        State::Invalid => "Invalid configuration",
        State::NoAnswer => "Cannot reconcile",
    }
}

fn state_name(status: &PolicyStatus) -> String {
    serde_json::json!(status.state).as_str().unwrap_or_default().to_owned()
}

/// Adds to the status that `notify.yaml` is invalid. That blocks no upgrade, but users must know that they get no notifications.
pub fn with_fault_of_notify_file(mut status: PolicyStatus) -> PolicyStatus {
    if let (_, Some(fault)) = reachable_recipients() {
        status.next.push(format!("some recipients are not notified until you fix {}", fault.message));
    }
    status
}

/// Writes the last reconciliation as Prometheus metrics. Nothing depends on them, so errors are ignored.
pub fn write_metrics(
    context: &Context,
    memory: &Memory,
    running: Option<&K3sVersion>,
    backed_up: Option<jiff::Timestamp>,
) {
    if let (Some(pass), Some(directory)) = (&memory.last_pass, metrics_file::directory(Path::new("/"))) {
        let of_cluster = cluster_metrics(&pass.status, running, &read_history(context).unwrap_or_default())
            + &backup_metrics(backed_up, memory.backups.as_ref());
        let _ = metrics_file::publish(&directory, METRICS, &(metrics_text(&pass.status, pass.at) + &of_cluster));
    }
}

/// A disabled policy must not trigger alerts.
pub fn remove_metrics() {
    if let Some(directory) = metrics_file::directory(Path::new("/")) {
        let _ = belay_journal::durable::remove(&directory.join(METRICS));
    }
}

fn metrics_text(status: &PolicyStatus, at: jiff::Timestamp) -> String {
    let release = status.release.as_ref().map(ToString::to_string).unwrap_or_default();
    format!(
        "# HELP belay_policy Whether the upgrade policy is stalled (1) or not (0), labelled with its state.\n\
         # TYPE belay_policy gauge\n\
         belay_policy{{state=\"{}\",release=\"{release}\"}} {}\n\
         # HELP belay_policy_last_pass_timestamp_seconds Unix time of the last policy reconciliation.\n\
         # TYPE belay_policy_last_pass_timestamp_seconds gauge\nbelay_policy_last_pass_timestamp_seconds {}\n",
        state_name(status),
        u8::from(status.state.is_stalled()),
        at.as_second(),
    )
}

/// The metrics for this cluster's row in a fleet overview. `running` is the oldest release on any node.
fn cluster_metrics(status: &PolicyStatus, running: Option<&K3sVersion>, history: &History) -> String {
    // Scheduled backups are frequent, so they are shown only if there is no other run.
    let last = history.0.iter().rfind(|run| !run.is_regular).or(history.0.last());
    let version = running.map(ToString::to_string).unwrap_or_default();
    let (run, result) = last.map_or(("", ""), |run| (&run.id, run.end.map_or("open", ClusterEnd::name)));
    let labels =
        format!("{{version=\"{version}\",policy=\"{}\",run=\"{run}\",result=\"{result}\"}} 1", state_name(status));

    let number = running.map(|it| format!(" {}", u64::from(it.minor) * 1000 + u64::from(it.patch)));
    let gauges = [
        Some(gauge(
            "belay_cluster",
            "Cluster information: the oldest K3s version on any node, the policy state, and the last run.",
            labels,
        )),
        number.map(|it| {
            gauge("belay_cluster_release", "The oldest K3s version on any node, as 1000 * minor + patch.", it)
        }),
    ];
    gauges.into_iter().flatten().collect()
}

fn backup_metrics(last_good: Option<jiff::Timestamp>, scheduled: Option<&BackupMemory>) -> String {
    let gauges = [
        (
            "belay_cluster_last_backup_timestamp_seconds",
            "Unix time of the last good backup.",
            last_good.map(jiff::Timestamp::as_second),
        ),
        (
            "belay_backup_failed",
            "Whether the last scheduled backup or its upload failed (1) or not (0).",
            scheduled.map(|it| (it.failure.is_some() || it.upload_failure.is_some()).into()),
        ),
        (
            "belay_backup_overdue_timestamp_seconds",
            "Unix time after which the next scheduled backup is overdue.",
            scheduled.map(|it| it.overdue_at().as_second()),
        ),
    ];
    gauges.into_iter().filter_map(|(name, help, value)| Some(gauge(name, help, format!(" {}", value?)))).collect()
}

fn gauge(name: &str, help: &str, rest: String) -> String {
    format!("# HELP {name} {help}\n# TYPE {name} gauge\n{name}{rest}\n")
}

/// Writes the last reconciliation to the status, if the policy is an object. If that fails, the next reconciliation retries.
pub async fn write_status(memory: &Memory, generation: Option<i64>) {
    let (Some(pass), Some(generation)) = (&memory.last_pass, generation) else { return };
    let write = async {
        let (_link, api) = open_api("this node", None).await?;
        let before = api.policy_object().await?.and_then(|object| object.status);
        let status =
            UpgradePolicyStatus::new(&pass.status, generation, before.as_ref(), Clock::of_this_machine().wall());
        if before.is_some_and(|before| {
            before == status || before.observed_generation == generation && memory.is_in_short_outage()
        }) {
            return Ok(());
        }
        Ok::<_, belay_runner::RunError>(api.write_policy_status(&status).await?)
    };
    if let Err(why) = write.await {
        log::warn!("the status of the policy is out of date: {why}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_blocked_policy_has_a_metric() {
        let text =
            |state| metrics_text(&PolicyStatus::new(state, String::new()), "2026-01-01T00:00:00Z".parse().unwrap());
        assert!(text(State::Blocked).contains("\nbelay_policy{state=\"blocked\",release=\"\"} 1\n"));
        assert!(text(State::Waiting).contains("\nbelay_policy{state=\"waiting\",release=\"\"} 0\n"));
        assert!(text(State::Waiting).ends_with("_timestamp_seconds 1767225600\n"));
    }
}
