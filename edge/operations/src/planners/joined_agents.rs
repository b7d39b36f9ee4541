//! Provides the previous binary for agents that joined after an upgrade, and so never had it.

use std::collections::BTreeMap;
use std::path::Path;

use belay_facts::{CopyKind, ErrorCode, Span};
use belay_node::Restorable;
use belay_plan::{NodePlan, Plan, RollbackPlanner};
use belay_releases::cached_path;

use crate::context::Context;
use crate::error::Error;
use crate::logins::link::open_link;

const FETCH_TIME: Span = Span::seconds(600);

/// The binary comes from the backup of a server, so this needs no mirror. Each agent verifies its digest.
pub async fn add_binaries_of_joined(
    context: &Context,
    planner: &mut RollbackPlanner,
    agents: &[String],
    run: &Plan,
) -> Result<(), Error> {
    let mut by_arch: BTreeMap<String, Restorable> = BTreeMap::new();
    for agent in agents {
        let exclude = format!("install the earlier version there manually, or exclude it: --without {agent}");
        let facts = planner.facts.nodes.iter().find(|node| node.name == *agent);
        if facts.is_some_and(|node| node.helper.needs_approval) {
            let why = format!("{agent} joined after run {}, and accepts only approved binaries", run.id);
            return Err(Error::refused(ErrorCode::ApprovalRequired, why).with_hint(exclude));
        }
        let arch = facts.map_or("", |node| node.arch.as_str());
        let has_binary = |server: &&NodePlan| server.backs_up() && server.artifact(arch).is_some();
        let Some(server) = run.nodes.iter().find(has_binary) else {
            let why = format!("{agent} joined after run {}, and no server has an earlier binary for {arch}", run.id);
            return Err(Error::refused(ErrorCode::Unsupported, why).with_hint(exclude));
        };
        let binary = match by_arch.get(arch) {
            Some(binary) => binary.clone(),
            None => fetch_binary(context, planner, (server, arch), &run.id)
                .await
                .map_err(|error| error.with_hint(exclude))?,
        };
        by_arch.insert(arch.to_owned(), binary.clone());
        planner.binaries.insert(agent.clone(), Restorable { binary: String::new(), ..binary });
    }
    Ok(())
}

async fn fetch_binary(
    context: &Context,
    planner: &RollbackPlanner,
    (server, arch): (&NodePlan, &str),
    run: &str,
) -> Result<Restorable, Error> {
    let mut link = open_link(planner.ssh.get(server.node())).await?;
    let backup = link.restorables().await?.into_iter().find(|it| it.what == CopyKind::Backup && it.run == run);
    let missing =
        || Error::refused(ErrorCode::NotFound, format!("{} no longer has the backup of run {run}", server.node()));
    let backup = backup.ok_or_else(missing)?;
    let cached = cached_path(&context.state.releases(), &backup.version, arch).ok_or_else(missing)?;
    let name =
        Path::new(&backup.binary).strip_prefix(&backup.path).map_err(|_| missing())?.to_string_lossy().into_owned();
    let partial = cached.with_extension("partial");
    let failed = |error: std::io::Error| {
        Error::refused(ErrorCode::of_io(&error), format!("{} could not be written: {error}", cached.display()))
    };
    belay_journal::durable::create_dir(cached.parent().unwrap_or(&cached), 0o700).map_err(failed)?;
    belay_journal::durable::remove(&partial).map_err(failed)?;
    link.fetch(run, &name, &partial, FETCH_TIME).await?;
    belay_journal::durable::rename_over(&partial, &cached).map_err(failed)?;
    Ok(backup)
}
