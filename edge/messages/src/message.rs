use belay_facts::ErrorCode;
use serde::Serialize;

/// A notification. Webhooks receive it as JSON.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct Message {
    /// `began`, `ended`, `left`, `alone`, `worse`, `as-before`, `drilled`, `policy`, `misconfigured` or `test`.
    pub event: &'static str,
    pub run: String,
    /// How the run has ended, such as `committed`; empty while it has not.
    pub state: String,
    /// The cause, if the message reports a failure.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub code: Option<ErrorCode>,
    /// What happened, in one or two sentences.
    pub text: String,
    /// The suggested next steps for the user.
    pub next: Vec<String>,
    #[serde(skip)]
    pub level: Level,
}

/// Determines which recipients get a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Level {
    /// Something has started. Only heartbeat monitors are notified.
    Began,
    /// A routine success that nobody is waiting for. Only heartbeat monitors are notified.
    Routine,
    Good,
    Bad,
}

impl Message {
    pub(crate) fn title(&self) -> String {
        let what = match (self.event, self.state.as_str()) {
            ("ended", "committed") => "run succeeded",
            ("ended", "restored") => "rolled back",
            ("ended", "unchanged") => "run stopped, K3s unchanged",
            ("ended", "halted") => "run halted, mixed versions",
            ("ended", "abandoned") => "run abandoned",
            ("ended" | "policy", "needs-human") => "needs manual intervention",
            ("policy", "up-to-date") => "up to date",
            ("policy", "needs-approval") => "needs approval",
            ("policy", "went-back") => "upgrade rolled back",
            ("policy", "invalid") => "invalid policy",
            ("policy", "no-answer") => "cannot reconcile",
            ("ended" | "policy", state) => state,
            ("left", _) => "run interrupted",
            ("alone", _) => "the rollback watchdog took over",
            ("worse", _) => "regressions since the upgrade",
            ("drilled", "did-not-hold") => "weekly drill failed",
            ("backup", "failing") => "backups are failing",
            ("backup", "working") => "backups recovered",
            (event, _) => event,
        };
        format!("Belay: {what}")
    }

    /// The text, followed by the suggested next steps.
    pub(crate) fn whole_text(&self) -> String {
        self.next.iter().fold(self.text.clone(), |text, next| format!("{text}\nNext: {next}"))
    }
}
