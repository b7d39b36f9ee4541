//! Finds the causes in records that earlier versions of Belay wrote, which have a sentence but no code.
//!
//! Only this module may decide from the wording of one of Belay's messages. Its texts are copies of what those versions wrote, so they
//! must not change when a message does.

use belay_facts::{ErrorCode, Since};
use serde::Deserialize;

use crate::{Fault, FaultKind};

/// A [`Fault`] as any version has stored it.
#[derive(Deserialize)]
pub(crate) struct StoredFault {
    kind: FaultKind,
    code: Option<ErrorCode>,
    message: String,
    hint: Option<String>,
    halted: Option<String>,
}

impl From<StoredFault> for Fault {
    fn from(StoredFault { kind, code, message, hint, halted }: StoredFault) -> Self {
        let (code, halted) = match code {
            Some(code) => (code, halted),
            None => match halt_in(&message) {
                Some((code, halted)) => (code, Some(halted)),
                None if lacked_resources(&message) => (ErrorCode::ResourcesExhausted, None),
                None => (kind.default_code(), None),
            },
        };
        Self { kind, code, message, hint, halted }
    }
}

fn lacked_resources(message: &str) -> bool {
    message.contains("oom-kill") || message.contains("the machine is too busy for a clone")
}

/// Returns the code and the text of the halt request with which a message ends, as in `the soak was not finished: interrupted by Ctrl-C`.
#[must_use]
pub fn halt_in(message: &str) -> Option<(ErrorCode, String)> {
    const CTRL_C: &str = "interrupted by Ctrl-C";
    const WINDOW_CLOSED: &str = "halted because the policy does not let it stop K3s any more";
    if message.ends_with(CTRL_C) {
        return Some((ErrorCode::Halted, CTRL_C.to_owned()));
    }
    if message.ends_with(WINDOW_CLOSED) {
        return Some((ErrorCode::WindowClosed, WINDOW_CLOSED.to_owned()));
    }
    let (_, user) = message.strip_suffix(" with `belay halt`")?.rsplit_once("halted by ")?;
    Some((ErrorCode::Halted, format!("halted by {user} with `belay halt`")))
}

/// Whether this result of a drain says that the node was uncordoned again.
pub(crate) fn was_not_drained(says: &str) -> bool {
    says.starts_with("not drained, because no other node can take pods")
}

/// How the findings of follow-ups began, and the ID of each.
const REGRESSIONS: [(&str, &str); 12] = [
    ("K3s has ended by itself since the upgrade", "belay-since-k3s-restarts"),
    ("K3s has exited unexpectedly since the upgrade", "belay-since-k3s-restarts"),
    ("A site does not answer any more", "belay-since-lost-sites"),
    ("An Ingress route no longer responds", "belay-since-lost-sites"),
    ("A workload has fewer ready pods than before the upgrade", "belay-since-lost-workloads"),
    ("K3s logs errors that the old version never logged", Since::NEW_ERRORS_RULE),
    ("Containers restart more often than before the upgrade", "belay-since-pod-restarts"),
    ("The API or the datastore has become much slower", "belay-since-slower"),
    ("An APIService or a GitOps object has failed since the upgrade", Since::UNHEALTHY_OBJECTS_RULE),
    ("An add-on is exposed more widely than before", "belay-since-wider-service"),
    ("Something is unhealthy after its owner changed it", "belay-since-changed"),
    ("the API of K3s does not answer", "api-unavailable"),
];

/// Returns the ID of a follow-up's finding, which was stored as `TITLE (DETAILS)`. An unknown title is its own ID.
#[must_use]
pub fn regression_id(finding: &str) -> &str {
    match REGRESSIONS.iter().find(|(title, _)| finding.starts_with(title)) {
        Some((_, id)) => id,
        None => finding.split(" (").next().unwrap_or(finding),
    }
}

/// Whether an acceptance, which is an ID or the text of a finding, covers the regression with this ID and text.
#[must_use]
pub fn is_same_regression(accepted: &str, id: &str, text: &str) -> bool {
    [id, regression_id(text)].contains(&regression_id(accepted))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_acceptance_without_an_id_covers_what_it_covered_before() {
        let restarts = "K3s has ended by itself since the upgrade (2 times)";
        assert!(is_same_regression(restarts, "belay-since-k3s-restarts", "any wording"));
        let damaged = "follow-ups.json is damaged (line 1)";
        assert!(is_same_regression(damaged, "state-damaged", damaged));
        let timeout = "Belay could not look: a timeout";
        assert!(is_same_regression(timeout, "facts-missing/api-unavailable", timeout));
        assert!(!is_same_regression(timeout, "facts-missing", "Belay could not look: access was denied"));
    }

    #[test]
    fn the_message_decides_only_if_a_fault_has_no_code() {
        let by_command = "halted by root for anna on n1 (process 4711) with `belay halt`";
        let by_policy = "halted because the policy does not let it stop K3s any more";
        for (ending, code, halted) in [
            ("interrupted by Ctrl-C", ErrorCode::Halted, Some("interrupted by Ctrl-C")),
            (by_command, ErrorCode::Halted, Some(by_command)),
            (by_policy, ErrorCode::WindowClosed, Some(by_policy)),
            ("interrupted by Ctrl-C, and more", ErrorCode::StepFailed, None),
            ("K3s ran out of memory (oom-kill)", ErrorCode::ResourcesExhausted, None),
            ("the machine is too busy for a clone: it was not ready", ErrorCode::ResourcesExhausted, None),
        ] {
            let message = format!("the soak was not finished: {ending}");
            let old = Fault::deserialize(json!({ "kind": "failed", "message": message })).unwrap();
            assert_eq!((old.code, old.halted.as_deref()), (code, halted), "{message}");

            let new = Fault::failed(message);
            assert_eq!(Fault::deserialize(json!(new)).unwrap(), new);
        }
    }
}
