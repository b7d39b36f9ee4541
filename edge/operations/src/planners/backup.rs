//! Plans a backup: the backup steps of an upgrade, without the upgrade.

use std::path::Path;

use belay_facts::{BackupReason, ErrorCode, NodeFacts};
use belay_plan::{BackupRequest, Plan, backup_plan};
use belay_report_model::size;

use crate::context::{Context, today};
use crate::error::Error;
use crate::plan_inputs::backup_place::backup_directory;
use crate::plan_inputs::judge::running_version;
use crate::prepared::Prepared;
use crate::readers::facts::gather_facts;

pub async fn prepare(
    context: &Context,
    boots: bool,
    reason: Option<BackupReason>,
    backup_to: Option<&Path>,
) -> Result<Prepared, Error> {
    let backup_to = backup_directory(backup_to)?;
    let facts = gather_facts(context.node()).await?.ensure_up()?.facts;
    running_version(&facts)?;
    if reason == Some(BackupReason::Regular) {
        facts.nodes.iter().try_for_each(ensure_room)?;
    }
    let plan =
        backup_plan(&facts, BackupRequest { ssh: context.node().cloned(), backup_to, boots, reason, date: today() })?;
    Ok(Prepared::new(Plan::of_one(plan), facts))
}

/// A scheduled backup is unattended, and must not make the kubelet evict pods, which happens below 5% free disk space.
fn ensure_room(node: &NodeFacts) -> Result<(), Error> {
    let Some(disk) = node.disks.get("state") else { return Ok(()) };
    let is_of_kubelet = node.disks.get("data").is_some_and(|data| data.device == disk.device);
    // etcd writes its snapshot before Belay copies it, and the first backup of a release stores its binary.
    let written = node.datastore.as_ref().map_or(0, |it| 2 * it.size) + node.binary.as_ref().map_or(0, |it| it.size);
    let needed = written + if is_of_kubelet { disk.total / 20 } else { 0 };
    if disk.free >= needed {
        return Ok(());
    }
    Err(Error::refused(
        ErrorCode::DiskFull,
        format!("the disk of {} has {} free, and needs {} for a backup", disk.path, size(disk.free), size(needed)),
    )
    .with_hint("free up space, or configure the policy to keep fewer backups"))
}
