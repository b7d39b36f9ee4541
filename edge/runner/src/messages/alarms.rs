//! The alarms that stand. A service that watches for silence has one state for all of Belay, and any good ping ends its
//! alarm. So Belay remembers what is still wrong: a nightly backup must not end the alarm of a blocked policy.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::message::{Message, Mood};
use crate::records::json_file;
use crate::records::state_dir::StateDir;

/// What a message is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Topic {
    /// An upgrade, a rollback or a restore. Its good end shows that backup and way back work too, so it ends all alarms.
    Run,
    Backup,
    /// A backup by hand does not show that the share of the policy is back.
    RegularBackup,
    Drill,
    FollowUp,
    Policy,
}

/// Notes the message, and returns what a service that watches for silence must hear of it.
pub(super) fn with_standing_alarms(state: &StateDir, topic: Topic, message: &Message) -> Message {
    let path = state.path().join("alarms.json");
    let before: BTreeMap<Topic, String> = json_file::read(&path).ok().flatten().unwrap_or_default();
    let mut alarms = before.clone();
    match (message.mood, topic) {
        (Mood::Began, _) => {}
        (Mood::Bad, _) => drop(alarms.insert(topic, message.text.clone())),
        (Mood::Good, Topic::Run) => alarms.clear(),
        (Mood::Good | Mood::Routine, _) => drop(alarms.remove(&topic)),
    }
    if alarms != before {
        // If the disk takes no file, the message still goes out.
        let _ = json_file::write(&path, &alarms);
    }
    if alarms.is_empty() || matches!(message.mood, Mood::Began | Mood::Bad) {
        return message.clone();
    }
    let text = alarms.values().fold(message.text.clone(), |text, alarm| format!("{text}\nStill wrong: {alarm}"));
    Message { text, next: vec!["to end the alarm: belay notify".to_owned()], mood: Mood::Bad, ..message.clone() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_alarm_stands_until_its_own_cause_is_gone() {
        let dir = tempfile::tempdir().unwrap();
        let state = StateDir::new(dir.path());
        let heard = |topic, mood, text: &str| {
            let (run, state_name, next) = (String::new(), String::new(), Vec::new());
            let message = Message { event: "ended", run, state: state_name, text: text.to_owned(), next, mood };
            let heard = with_standing_alarms(&state, topic, &message);
            (heard.mood, heard.text)
        };
        assert_eq!(heard(Topic::Policy, Mood::Bad, "blocked").0, Mood::Bad);
        assert_eq!(heard(Topic::Backup, Mood::Routine, "saved"), (Mood::Bad, "saved\nStill wrong: blocked".to_owned()));
        assert_eq!(heard(Topic::Policy, Mood::Routine, "waits").0, Mood::Routine);
        heard(Topic::Backup, Mood::Bad, "no room");
        assert_eq!(heard(Topic::Policy, Mood::Good, "waits").0, Mood::Bad);
        assert_eq!(heard(Topic::Run, Mood::Good, "upgraded"), (Mood::Good, "upgraded".to_owned()));
    }
}
