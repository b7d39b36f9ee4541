//! `belay backup`: runs the backup steps of an upgrade without the upgrade.

use belay_plan::{BackupRequest, ClusterPlan, backup_plan};

use crate::args::BackupArgs;
use crate::context::{Context, today};
use crate::error::CommandError;
use crate::gathering::facts::gather_facts;
use crate::planning::backup_place::backup_directory;
use crate::planning::judge::running_version;
use crate::root::ensure_root;
use crate::running::held::ensure_no_open_run_on_node;
use crate::running::run::{Prepared, run_plan};

pub async fn backup(context: &Context, args: &BackupArgs) -> Result<u8, CommandError> {
    ensure_root(context.node())?;
    ensure_no_open_run_on_node(context, context.node()).await?;
    let to = backup_directory(&args.to)?;
    let facts = gather_facts(context.node()).await?.ensure_up()?.facts;
    running_version(&facts)?;
    let request = BackupRequest { ssh: context.node().cloned(), backup_to: to, boots: args.boot, date: today() };
    let plan = backup_plan(&facts, request)?;
    let plan = ClusterPlan::of_one(plan);
    run_plan(
        context,
        Prepared { plan, facts, findings: Vec::new(), preview: None, follow_ups: Vec::new(), allowance: None },
    )
    .await
}
