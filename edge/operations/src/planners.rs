//! Creates the plan for each kind of request. These modules read nodes and releases, and `belay-plan` makes the decisions.

use crate::context::{Context, today};
use crate::error::Error;
use crate::given_file::write_plan;
use crate::plan_inputs::encryption::ensure_encrypted_to;
use crate::prepared::{Begin, Prepared};
use crate::request::{Mode, Request};
use crate::runs::closing::last_with_pending_tasks;

mod apply;
mod backup;
mod clone;
mod committed_rollback;
mod joined_agents;
mod loss;
mod reboot;
pub mod restore;
pub mod rollback;
mod several_servers;
mod split_brain;
mod upgrade;
mod volumes;

/// Fills in the default run, if the request names none.
pub fn with_default_run(context: &Context, request: &Request) -> Request {
    match request {
        Request::Rollback { run: None, back } => {
            Request::Rollback { run: rollback::last_to_roll_back(context), back: back.clone() }
        }
        Request::Resume { run: None } => Request::Resume { run: last_with_pending_tasks(context).map(|run| run.id()) },
        other => other.clone(),
    }
}

pub async fn plan_request(context: &Context, request: &Request, mode: Mode) -> Result<Prepared, Error> {
    match request {
        Request::Upgrade(asked) => upgrade::prepare(context, asked).await,
        Request::Apply { file, mirror, trust_sources, follow_ups, .. } => {
            let prepared = apply::prepare(context, file, mirror.as_ref(), trust_sources).await?;
            Ok(Prepared { follow_ups: follow_ups.clone(), ..prepared })
        }
        Request::Reboot(asked) => reboot::prepare(context, asked).await,
        Request::Backup { boots, reason, backup_to, .. } => {
            backup::prepare(context, *boots, *reason, backup_to.as_deref()).await
        }
        Request::Resume { run } => rollback::prepare_open_run(context, run.as_deref(), false),
        Request::Rollback { run, back } => rollback::prepare(context, run.as_deref(), back, mode).await,
        Request::Restore { run, from, backup_to, back } => {
            let run = restore::find_backup(context, run.as_deref(), from.as_ref()).await?;
            restore::prepare(context, &run, backup_to.as_deref(), back, mode).await
        }
        Request::Rehearse { release: Some(asked), from } => {
            clone::prepare_rehearsal(context, asked, from.as_ref()).await
        }
        Request::Rehearse { release: None, from } => clone::prepare_drill(context, from.as_ref()).await,
    }
}

/// Adds the encryption keys to a new plan, and writes it to the file that the user has named. A reviewed plan must have
/// the keys already.
pub fn finish_plan(request: &Request, prepared: Prepared, keys: &[String]) -> Result<Prepared, Error> {
    let plan = match (request, &prepared.begin) {
        (Request::Apply { .. }, _) => ensure_encrypted_to(&prepared.plan, keys).map(|()| prepared.plan)?,
        (_, Begin::New(_)) => prepared.plan.encrypted_to(keys, today()),
        _ => prepared.plan,
    };
    log::debug!("created plan {}", plan.id);
    if let Request::Upgrade(asked) = request
        && let Some(file) = &asked.plan_file
    {
        write_plan(file, &plan)?;
    }
    Ok(Prepared { plan, ..prepared })
}
