//! Sends notifications about runs, as configured in `notify.yaml`. A notification never affects a run.

use std::path::{Path, PathBuf};

use belay_engine::EndState;
use belay_messages::{
    Delivery, Level, Message, Recipient, Topic, deliver, deliver_about, read_recipients, salvage_recipients,
};
use belay_plan::Goal;
use belay_report_model::Report;
use belay_runner::StateDir;

use crate::error::Error;
use crate::given_file::{ensure_closed, read_given};
use crate::root::is_root;

/// The file for root.
const SYSTEM_FILE: &str = "/etc/belay/notify.yaml";

/// The file that lists the recipients, if there is one.
pub fn notify_file() -> Option<PathBuf> {
    let named = std::env::var_os("BELAY_NOTIFY").filter(|path| !path.is_empty()).map(PathBuf::from);
    named.or_else(|| Some(default_notify_file()).filter(|path| path.exists()))
}

/// Where Belay looks for that file.
pub fn default_notify_file() -> PathBuf {
    if is_root() {
        return PathBuf::from(SYSTEM_FILE);
    }
    let home = || std::env::var_os("HOME").map(|home| PathBuf::from(home).join(".config"));
    let config = std::env::var_os("XDG_CONFIG_HOME").map(PathBuf::from).or_else(home);
    config.unwrap_or_default().join("belay/notify.yaml")
}

/// Reads the recipients. There are none if the file does not exist.
///
/// # Errors
/// If the file is invalid (the error names the line), or if other users can read it.
pub fn recipients() -> Result<Vec<Recipient>, Error> {
    let Some(file) = notify_file() else { return Ok(Vec::new()) };
    let hint = "docs/manual/notifications.md has an example";
    let text = read_given(&file, "the notification settings", hint).map_err(Error::into_usage)?;
    ensure_private(&file)?;
    read_recipients(&text).map_err(|error| Error::usage(format!("{}: {error}", file.display())).with_hint(hint))
}

/// For unattended use, when nobody can correct the file: returns the recipients whose lines are valid, and the error.
pub fn reachable_recipients() -> (Vec<Recipient>, Option<Error>) {
    match recipients() {
        Ok(recipients) => (recipients, None),
        Err(error) => {
            let text = notify_file().and_then(|file| read_given(&file, "the notification settings", "").ok());
            (salvage_recipients(&text.unwrap_or_default()), Some(error))
        }
    }
}

/// Refuses a file that other users can read or change, because it contains secret addresses and commands.
fn ensure_private(file: &Path) -> Result<(), Error> {
    ensure_closed(file, 0o077, "600", "read its addresses, which are secrets")
}

/// Notifies heartbeat monitors that a run is starting. Belay does not wait for their response.
pub fn notify_of_start(recipients: &[Recipient], run: &str) {
    let message = Message {
        event: "began",
        run: run.to_owned(),
        state: String::new(),
        code: None,
        text: format!("run {run} started"),
        next: Vec::new(),
        level: Level::Began,
    };
    let recipients = recipients.to_vec();
    tokio::spawn(async move { deliver(&recipients, &message).await });
}

/// Notifies the recipients of how a run ended. Returns a sentence for each recipient that did not get the message.
pub async fn notify_of_end(state: &StateDir, recipients: &[Recipient], report: &Report) -> Vec<String> {
    let level = match report.state() {
        // Successful backups are routine, because they typically run every night.
        Some(EndState::Committed) if report.goal == Goal::Backup => Level::Routine,
        _ if report.exit_code == Some(0) => Level::Good,
        _ => Level::Bad,
    };
    let message = Message {
        event: "ended",
        run: report.run.clone(),
        state: report.result.unwrap_or_default().to_owned(),
        code: report.code(),
        text: report.verdict.clone(),
        next: report.next.clone(),
        level,
    };
    let topic = if report.goal == Goal::Backup { Topic::Backup } else { Topic::Run };
    complaints(&deliver_about(state.path(), topic, recipients, &message).await)
}

/// Notifies the recipients that `belay` has exited with a run unfinished.
pub async fn notify_of_error(state: &StateDir, recipients: &[Recipient], run: &str, error: &Error) {
    let message = Message {
        event: "left",
        run: run.to_owned(),
        state: String::new(),
        code: Some(error.code),
        text: error.message.clone(),
        next: error.hints.clone(),
        level: Level::Bad,
    };
    deliver_about(state.path(), Topic::Run, recipients, &message).await;
}

fn complaints(deliveries: &[Delivery]) -> Vec<String> {
    let failed = deliveries.iter().filter_map(|delivery| Some((&delivery.to, delivery.error.as_ref()?)));
    failed.map(|(to, why)| format!("{to} was not notified about this run: {why}")).collect()
}

pub fn show_failures(deliveries: &[Delivery]) {
    for Delivery { to, error } in deliveries {
        if let Some(error) = error {
            log::info!("{to} was not notified: {error}");
        }
    }
}

#[cfg(test)]
mod tests {
    use std::fs::Permissions;
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    #[test]
    fn a_file_that_others_can_read_is_refused_with_the_cure() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("notify.yaml");
        std::fs::write(&file, "notify: []").unwrap();
        std::fs::set_permissions(&file, Permissions::from_mode(0o640)).unwrap();
        let error = ensure_private(&file).unwrap_err();
        assert_eq!((error.exit().code(), error.hints), (2, vec![format!("chmod 600 {}", file.display())]));
        std::fs::set_permissions(&file, Permissions::from_mode(0o600)).unwrap();
        assert!(ensure_private(&file).is_ok());
    }
}
