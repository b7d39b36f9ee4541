//! Plans a restore. Also contains the code that rollbacks share with it.

use std::path::Path;

use belay_facts::{CopyKind, Destination, ErrorCode};
use belay_node::{Link, Restorable};
use belay_plan::{EarlierState, Refusal, RollbackPlanner};
use belay_report_model::size;

use super::loss::ensure_loss_is_confirmed;
use super::several_servers::plan_servers;
use crate::context::{Context, today};
use crate::error::Error;
use crate::logins::link::open_link;
use crate::logins::options::NodeOptions;
use crate::plan_inputs::backup_place::backup_directory;
use crate::prepared::Prepared;
use crate::readers::facts::gather_facts;
use crate::readers::stored_copy::find_copy;
use crate::request::{Copies, Mode, RollbackOptions};

/// The run whose backup to restore. A backup in `from` is first sent to the node, because only a node can read and verify it.
pub async fn find_backup(context: &Context, run: Option<&str>, from: Option<&Copies>) -> Result<String, Error> {
    let Some(copies) = from else {
        return run.map(str::to_owned).ok_or_else(|| Error::usage("specify the run whose backup to restore"));
    };
    let copy = find_copy(context, copies, run)?;
    log::info!("Copying the backup of run {} to the node, from {}", copy.run, copy.path.display());
    let mut last_percent = 0;
    let show_progress = |done: u64, total: u64| {
        let percent = done.saturating_mul(100) / total.max(1);
        if percent >= last_percent + 20 || done == total {
            last_percent = percent;
            log::info!("  {} of {}", size(done), size(total));
        }
    };
    copy.send(&mut open_link(context.node()).await?, show_progress)
        .await
        // Another attempt would send the whole backup again.
        .map_err(|error| Error::refused(error.code(), &error).with_hints(error.hint()).with_file(&copy.path))?;
    Ok(copy.run)
}

pub async fn prepare(
    context: &Context,
    run: &str,
    backup_to: Option<&Path>,
    options: &RollbackOptions,
    mode: Mode,
) -> Result<Prepared, Error> {
    let backup_to = backup_to.filter(|to| {
        let warn = |error: &_| log::warn!("{error}, so the backup of the current state stays on the node");
        belay_system::share::ensure_answers(to).inspect_err(warn).is_ok()
    });
    let mut planner = read_cluster(context.node(), options, backup_directory(backup_to)?).await?;
    if let Some(node) = planner.facts.asked_node().filter(|node| node.has_only_control_plane()) {
        return Err(Refusal::no_data(&planner.facts, node).into());
    }
    let mut link = open_link(context.node()).await?;
    let earlier = read_earlier(context, &mut link, CopyKind::Backup, run).await?;
    planner.ensure_database_takes(&earlier)?;
    let plan = if planner.has_several_servers(&earlier) {
        plan_servers(&mut planner, &earlier, NodeOptions::with_enrolment(context, &options.nodes)?, context.node())
            .await?
    } else {
        planner.plan_server(&earlier)?
    };
    ensure_loss_is_confirmed(context, &planner, (&earlier.copy, earlier.copy.taken_at()), options, mode).await?;
    Ok(Prepared::new(plan, planner.facts))
}

pub async fn read_cluster(
    server: Option<&Destination>,
    options: &RollbackOptions,
    backup_to: Option<String>,
) -> Result<RollbackPlanner, Error> {
    let mut facts = gather_facts(server).await?.facts;
    // Finish the integrity check first. Damaged data is only moved out of the way, while intact data is backed up, and that
    // backup would fail on undetected damage.
    for node in &mut facts.nodes {
        open_link(server).await?.finish_integrity_check(node).await;
    }
    let ssh = facts.asked_node().zip(server).map(|(node, to)| (node.name.clone(), to.clone())).into_iter().collect();
    let (binaries, warnings) = Default::default();
    Ok(RollbackPlanner { facts, ssh, binaries, backup_to, soak: options.soak, date: today(), warnings })
}

pub async fn read_earlier(
    context: &Context,
    link: &mut Link,
    what: CopyKind,
    run: &str,
) -> Result<EarlierState, Error> {
    let copies = link.restorables().await?;
    let copy = copies.iter().find(|copy| copy.what == what && copy.run == run).cloned();
    let copy = copy.ok_or_else(|| missing_copy(what, run, &copies))?;
    let facts = context.state.find(Some(run)).ok().and_then(|dir| dir.facts("facts.json"));
    let server = link.earlier(what, run).await.map_err(|error| {
        Error::from(error).with_hint(match what {
            CopyKind::Kept => {
                format!("if the rollback copy is damaged, restore the backup of that run: belay restore {run}")
            }
            CopyKind::Backup => "if the backup is damaged, list the others: belay restore".to_owned(),
        })
    })?;
    Ok(EarlierState { copy, server, facts })
}

/// The error if the node no longer has the copy. It lists the other ways to return to an earlier state.
fn missing_copy(what: CopyKind, run: &str, copies: &[Restorable]) -> Error {
    match what {
        CopyKind::Kept => {
            let why = format!(
                "the node no longer has the rollback copy of run {}: the next committed run removes it, and so does \
                 `belay prune`",
                run
            );
            let other = hint_for_other_rollback(copies, run);
            Error::refused(ErrorCode::NotFound, why)
                .with_hints(other)
                .with_hint("list the backups, which may include one of this run: belay restore")
        }
        CopyKind::Backup => {
            Error::refused(ErrorCode::NotFound, format!("the node has no verified backup of run {run}"))
                .with_hint("list the backups: belay restore")
        }
    }
}

/// The command for the newest other run that can still be rolled back.
pub fn hint_for_other_rollback(copies: &[Restorable], run: &str) -> Option<String> {
    let other = copies.iter().rfind(|one| one.what == CopyKind::Kept && one.run != run)?;
    Some(format!("run {0} can still be rolled back, to {1}: belay rollback {0}", other.run, other.version))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_hint_names_the_newest_other_run_with_a_way_back() {
        let copy = |what, run: &str| Restorable {
            about: Default::default(),
            what,
            run: run.to_owned(),
            version: "v1.35.4+k3s1".parse().unwrap(),
            datastore: belay_facts::DatastoreKind::Sqlite,
            taken_at_unix: 0,
            revision: 1,
            path: String::new(),
            binary: String::new(),
            binary_digest: belay_facts::Digest::of(b""),
            binary_size: 0,
            of: None,
        };
        let copies = [copy(CopyKind::Backup, "r1"), copy(CopyKind::Kept, "r1"), copy(CopyKind::Backup, "r2")];
        let hint = hint_for_other_rollback(&copies, "r2").unwrap();
        assert!(hint.contains("v1.35.4+k3s1") && hint.ends_with("belay rollback r1"), "{hint}");
        assert_eq!(hint_for_other_rollback(&copies, "r1"), None);
        assert_eq!(hint_for_other_rollback(&copies[2..], "r1"), None);
    }
}
