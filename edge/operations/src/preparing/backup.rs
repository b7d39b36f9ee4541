//! Plans a backup: the backup steps of an upgrade, without the upgrade.

use std::path::Path;

use belay_plan::{BackupRequest, ClusterPlan, backup_plan};

use crate::context::{Context, today};
use crate::error::Error;
use crate::gathering::facts::gather_facts;
use crate::planning::backup_place::backup_directory;
use crate::planning::judge::running_version;
use crate::prepared::Prepared;

pub async fn prepare(context: &Context, boots: bool, backup_to: Option<&Path>) -> Result<Prepared, Error> {
    let backup_to = backup_directory(backup_to)?;
    let facts = gather_facts(context.node()).await?.ensure_up()?.facts;
    running_version(&facts)?;
    let plan = backup_plan(&facts, BackupRequest { ssh: context.node().cloned(), backup_to, boots, date: today() })?;
    Ok(Prepared::new(ClusterPlan::of_one(plan), facts))
}
