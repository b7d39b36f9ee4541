//! Tracks unresolved alerts. A heartbeat monitor such as Healthchecks keeps one state for all of Belay, and any success
//! ping clears its alert. Belay therefore remembers what is still failing, so that a nightly backup does not clear the
//! alert for a blocked policy.

use std::collections::BTreeMap;
use std::path::Path;

use serde::{Deserialize, Serialize};

use super::message::{Level, Message};
use crate::state_file;

/// What a message is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Topic {
    /// An upgrade, a rollback or a restore. Its success shows that backup and rollback work too, so it clears all alerts.
    Run,
    Backup,
    /// A scheduled backup. It is a separate topic because a manual backup does not show that the policy's network share
    /// is available again.
    RegularBackup,
    Drill,
    FollowUp,
    Policy,
}

/// Updates the unresolved alerts with this message, and returns the message to send to heartbeat monitors.
pub(crate) fn with_unresolved_alerts(state: &Path, topic: Topic, message: &Message) -> Message {
    let path = state.join("alarms.json");
    let before: BTreeMap<Topic, String> = state_file::read(&path);
    let mut alarms = before.clone();
    match (message.level, topic) {
        (Level::Began, _) => {}
        (Level::Bad, _) => drop(alarms.insert(topic, message.text.clone())),
        (Level::Good, Topic::Run) => alarms.clear(),
        (Level::Good | Level::Routine, _) => drop(alarms.remove(&topic)),
    }
    if alarms != before {
        // The message is sent even if the file cannot be written.
        let _ = state_file::write(&path, &alarms);
    }
    if alarms.is_empty() || matches!(message.level, Level::Began | Level::Bad) {
        return message.clone();
    }
    let text = alarms.values().fold(message.text.clone(), |text, alarm| format!("{text}\nUnresolved: {alarm}"));
    Message { text, next: vec!["to clear the alert: belay notify".to_owned()], level: Level::Bad, ..message.clone() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_alarm_stands_until_its_own_cause_is_gone() {
        let dir = tempfile::tempdir().unwrap();
        let state = dir.path();
        let heard = |topic, level, text: &str| {
            let (run, state_name, next) = (String::new(), String::new(), Vec::new());
            let message =
                Message { event: "ended", run, state: state_name, code: None, text: text.to_owned(), next, level };
            let heard = with_unresolved_alerts(state, topic, &message);
            (heard.level, heard.text)
        };
        assert_eq!(heard(Topic::Policy, Level::Bad, "blocked").0, Level::Bad);
        assert_eq!(
            heard(Topic::Backup, Level::Routine, "saved"),
            (Level::Bad, "saved\nUnresolved: blocked".to_owned())
        );
        assert_eq!(heard(Topic::Policy, Level::Routine, "waits").0, Level::Routine);
        heard(Topic::Backup, Level::Bad, "no room");
        assert_eq!(heard(Topic::Policy, Level::Good, "waits").0, Level::Bad);
        assert_eq!(heard(Topic::Run, Level::Good, "upgraded"), (Level::Good, "upgraded".to_owned()));
    }
}
