//! `belay notify`: sends a test message to every recipient in `notify.yaml`, and prints each response.

use belay_facts::ErrorCode;
use belay_messages::{Level, Message, Topic, deliver_about};
use belay_operations::{Context, Error, Exit, default_notify_file, notify_file, recipients};
use belay_report::Mark;
use belay_runner::hosts_served_by_cluster;
use serde_json::json;

use crate::args::OutputFormat;
use crate::output;

pub async fn notify(context: &Context) -> Result<Exit, Error> {
    let recipients = recipients()?;
    if recipients.is_empty() {
        let why = match notify_file() {
            Some(file) => format!("{} lists no recipients", file.display()),
            None => format!("there is no {}, so no notifications are sent", default_notify_file().display()),
        };
        return Err(Error::refused(ErrorCode::NotFound, why)
            .with_hint("add a recipient to that file; see docs/manual/notifications.md for an example"));
    }
    let host = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    let message = Message {
        event: "test",
        run: String::new(),
        state: String::new(),
        code: None,
        text: format!("This is a test from {}. Belay will send the results of its runs here.", host.trim()),
        next: Vec::new(),
        level: Level::Good,
    };
    // The user is present, so this message also clears all outstanding alerts.
    let deliveries = deliver_about(context.state.path(), Topic::Run, &recipients, &message).await;
    let hosts: Vec<String> = recipients.iter().filter_map(|recipient| recipient.host()).collect();
    let inside = hosts_served_by_cluster(context.node(), &hosts).await;
    match output::format() {
        OutputFormat::Json => output::json(&json!({ "deliveries": deliveries, "in-this-cluster": inside }))?,
        OutputFormat::Text => {
            for delivery in &deliveries {
                let (mark, text) = match &delivery.error {
                    None => (Mark::Yes, format!("{} accepted the notification", delivery.to)),
                    Some(why) => (Mark::No, format!("{}: {why}", delivery.to)),
                };
                output::print(&output::style().paragraph(mark, &text));
            }
            for host in &inside {
                let text = format!(
                    "{host} is served by this cluster, so it cannot notify you while K3s is down. Add a recipient \
                     outside the cluster."
                );
                output::print(&output::style().paragraph(Mark::Unsure, &text));
            }
        }
    }
    Ok(Exit::no_if(deliveries.iter().any(|delivery| delivery.error.is_some())))
}
