//! Sends one notification about a problem that every scheduled run finds again until someone fixes it.

use belay_messages::{Level, Message, Recipient, SentMessages, deliver};

use crate::context::Context;
use crate::error::Error;

pub struct Problem {
    /// Identifies it among the sent notifications.
    topic: &'static str,
    pub summary: &'static str,
}

pub const TASKS_FAIL: Problem = Problem { topic: "tasks", summary: "Scheduled tasks failed on this cluster" };
pub const RECIPIENTS_INVALID: Problem = Problem { topic: "recipients", summary: "Some recipients cannot be notified" };

impl Problem {
    /// Notifies the recipients, unless they already know of this problem with the same error code.
    pub async fn notify_once(&self, context: &Context, recipients: &[Recipient], error: &Error) {
        let id = format!("{}/{}", self.topic, error.code);
        let mut sent = SentMessages::read(context.state.path());
        if sent.has(&id) {
            return;
        }
        let message = Message {
            event: "misconfigured",
            run: String::new(),
            state: String::new(),
            code: Some(error.code),
            text: format!("{}: {}", self.summary, error.message),
            next: error.hints.clone(),
            level: Level::Bad,
        };
        if deliver(recipients, &message).await.iter().any(|delivery| delivery.error.is_none()) {
            sent.remember(&id);
        }
    }

    /// Records that the problem is fixed.
    pub fn resolve(&self, context: &Context) {
        SentMessages::read(context.state.path()).forget(self.topic);
    }
}

#[cfg(test)]
mod tests {
    use belay_facts::ErrorCode;

    use super::*;

    #[tokio::test]
    async fn a_problem_is_reported_again_after_a_fix_or_with_another_code_but_not_with_another_text() {
        let temp = tempfile::tempdir().unwrap();
        let (context, inbox) = (Context::silent(temp.path()), temp.path().join("inbox"));
        let settings = format!("notify:\n  - command: tee -a {}\n", inbox.display());
        let recipients = belay_messages::read_recipients(&settings).unwrap();
        let count_after = async |code, text: &str| {
            TASKS_FAIL.notify_once(&context, &recipients, &Error::refused(code, text)).await;
            std::fs::read_to_string(&inbox).unwrap().matches(TASKS_FAIL.summary).count()
        };
        assert_eq!(count_after(ErrorCode::StateDamaged, "one wording").await, 1);
        assert_eq!(count_after(ErrorCode::StateDamaged, "another wording").await, 1);
        assert_eq!(count_after(ErrorCode::NotFound, "another wording").await, 2);
        RECIPIENTS_INVALID.resolve(&context);
        assert_eq!(count_after(ErrorCode::StateDamaged, "one wording").await, 2);
        TASKS_FAIL.resolve(&context);
        assert_eq!(count_after(ErrorCode::StateDamaged, "one wording").await, 3);
    }
}
