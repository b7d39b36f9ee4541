//! Plans the reboot that the policy requires, and explains why a reboot failed.

use belay_policy::{PolicyStatus, Situation, State};

use super::request::upgrade_of_policy;
use crate::context::Context;
use crate::error::Error;
use crate::operation::prepare;
use crate::prepared::Prepared;
use crate::request::{Mode, Reboot, Request, Upgrade};
use crate::runs::history::read_history;

pub async fn prepare_reboot(context: &Context, situation: &Situation) -> Result<Prepared, Error> {
    let Upgrade { soak, nodes, drain, checks, backup_to, encrypt_to, accept, .. } =
        upgrade_of_policy(&situation.policy, &situation.release)?;
    let asked = Reboot {
        all: false,
        update: situation.policy.update,
        soak,
        nodes,
        drain,
        checks,
        backup_to,
        encrypt_to,
        accept,
    };
    prepare(context, &Request::Reboot(Box::new(asked)), Mode::Yes).await
}

/// A maintenance window that has closed does not count as a failure.
pub fn ensure_reboot_succeeded(context: &Context, id: &str) -> Result<(), Error> {
    match read_history(context)?.0.into_iter().find(|run| run.id == id).and_then(|run| run.code.zip(run.failure)) {
        Some((code, why)) => Err(Error::refused(code, format!("run {id} failed ({why})"))
            .with_hint(format!("see details: belay report {id}"))),
        None => Ok(()),
    }
}

pub fn status_of_failed_reboot(error: Error) -> PolicyStatus {
    let says = format!("the node reboot did not complete and will be retried: {}", error.message);
    let state = if error.only_lacks_facts() { State::NoAnswer } else { State::Blocked };
    PolicyStatus { next: error.hints_with_evidence(), ..PolicyStatus::new(state, says).with_code(error.code) }
}
