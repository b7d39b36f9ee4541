//! Makes the state of the policy known: to people, in the status of its object, and on the terminal.

use belay_policy::{Memory, Outlook, PolicyStatus, State};
use belay_runner::messages::{Message, Mood, deliver};
use belay_runner::{Clock, open_api};

use crate::output;
use crate::running::telling::{recipients, show_failures};

/// Tells people if the state has changed. Returns whether anybody got the message.
pub async fn tell_news(memory: &Memory) -> bool {
    let (Some(outlook), Ok(recipients)) = (memory.news(), recipients()) else { return false };
    let release = outlook.release.as_ref().map(|release| format!(" for {release}")).unwrap_or_default();
    let message = Message {
        event: "policy",
        run: outlook.run.clone().unwrap_or_default(),
        state: serde_json::json!(outlook.state).as_str().unwrap_or_default().to_owned(),
        text: format!("Policy of {}{release}: {}", belay_journal::this_process().host, outlook.says),
        next: outlook.next.clone(),
        mood: if outlook.state.is_stalled() { Mood::Bad } else { Mood::Good },
    };
    let deliveries = deliver(&recipients, &message).await;
    show_failures(&deliveries);
    deliveries.iter().any(|delivery| delivery.error.is_none())
}

/// Writes the last pass into the status, if the policy is an object. If that fails, the next pass tries again.
pub async fn write_status(memory: &Memory, generation: Option<i64>) {
    let (Some(pass), Some(generation)) = (&memory.last_pass, generation) else { return };
    let write = async {
        let (_link, api) = open_api("this node", None).await?;
        let before = api.policy_object().await.map_err(|error| error.to_string())?.and_then(|object| object.status);
        let status = PolicyStatus::new(&pass.outlook, generation, before.as_ref(), Clock::of_this_machine().wall());
        if before.is_some_and(|before| {
            before == status || before.observed_generation == generation && memory.is_in_short_outage()
        }) {
            return Ok(());
        }
        api.write_policy_status(&status).await.map_err(|error| error.to_string())
    };
    if let Err(why) = write.await {
        output::print_note(&format!("warning: the status of the policy is out of date: {why}"));
    }
}

/// One line for the state, so that a search in the system's log finds it whole, and one for each thing to type.
pub fn outlook_text(outlook: &Outlook) -> String {
    let error = if outlook.state == State::Invalid { "error: " } else { "" };
    outlook.next.iter().fold(format!("{error}{}\n", outlook.says), |text, next| format!("{text}  next: {next}\n"))
}
