//! `belay auto import`: migrates a cluster from the system-upgrade-controller.

use std::path::Path;

use belay_facts::ErrorCode;
use belay_journal::durable;
use belay_operations::{Context, Error, Exit, ensure_root};
use belay_policy::{Imported, SucPlan, UpgradePolicy, import_plans, write_policy_file};
use belay_runner::{Api, open_api};

use crate::args::{ImportArgs, OutputFormat};
use crate::output;

const BY_HAND: &str = "correct the Plans, or write the policy by hand: docs/manual/policy.md";

pub async fn import(context: &Context, args: &ImportArgs, dry_run: bool) -> Result<Exit, Error> {
    ensure_root(context.node())?;
    let (_link, api) =
        open_api("the server", context.node()).await.map_err(|error| Error::refused(error.code(), error))?;
    let (mut plans, nodes) = api.suc_plans().await.map_err(|error| Error::refused(error.code(), error))?;
    let Imported { spec, mut notes } =
        import_plans(&plans, &nodes).map_err(|why| Error::refused(ErrorCode::InvalidInput, why).with_hint(BY_HAND))?;
    UpgradePolicy::of_spec(&spec, jiff::tz::db()).map_err(|wrong| {
        let why = format!("the Plans do not convert to a valid policy: {wrong}");

        Error::refused(ErrorCode::InvalidInput, why)
            .with_hints(plans.iter().filter_map(SucPlan::idle_note))
            .with_hint(BY_HAND)
    })?;
    plans.retain(SucPlan::upgrades_k3s);
    if args.take_over {
        ensure_none_in_progress(&plans)?;
    }
    let text = write_policy_file(&spec);
    if let Some(file) = &args.out
        && !dry_run
    {
        write_new_file(file, &text)?;
    }
    let names = plans.iter().map(SucPlan::to_string).collect::<Vec<_>>().join(" and ");
    let node_names = nodes.join(", ");
    let takes_over = args.take_over && !dry_run;
    if takes_over {
        disable_plans(&api, &plans, &nodes).await?;
        notes.push(format!(
            "Belay has disabled {names} on {node_names}. You can now remove the Plans from Git; until you do, they still \
             select new nodes."
        ));
        notes.push(
            "K3s is not upgraded until the policy is in /etc/belay/policy.yaml or in the cluster, and you run: \
             belay auto enable"
                .to_owned(),
        );
        if nodes.len() > 1 {
            notes.push("If this server has no SSH access to the other nodes, first run: belay auto enrol".to_owned());
        }
    } else {
        notes.push(format!("--take-over would disable {names} on {node_names}."));
    }
    match output::format() {
        OutputFormat::Json => {
            output::json(&serde_json::json!({ "spec": spec, "notes": notes, "taken-over": takes_over }))?
        }
        OutputFormat::Text => {
            output::print(&text);
            output::print_note(&format!("\n{}", notes.join("\n")));
        }
    }
    Ok(Exit::Done)
}

async fn disable_plans(api: &Api, plans: &[SucPlan], nodes: &[String]) -> Result<(), Error> {
    let failed =
        |error: belay_runner::ClusterError| Error::refused(error.code(), error).with_hint("run the same command again");
    for node in nodes {
        api.disable_plans_on(node, plans).await.map_err(failed)?;
    }
    // A Job that has started in the meantime would overwrite the label when it ends.
    ensure_none_in_progress(&api.suc_plans().await.map_err(failed)?.0)
}

fn ensure_none_in_progress(plans: &[SucPlan]) -> Result<(), Error> {
    let Some(plan) = plans.iter().find(|plan| plan.upgrades_k3s() && !plan.at_work_on().is_empty()) else {
        return Ok(());
    };
    Err(Error::refused(ErrorCode::Busy, format!("{plan} is in progress on {}", plan.at_work_on().join(", ")))
        .with_hint(format!(
            "run the command again when its Job has finished: k3s kubectl -n {} get jobs",
            plan.namespace
        ))
        .with_hint("if the Job has failed permanently: import without --take-over, and delete the Plans"))
}

fn write_new_file(file: &Path, text: &str) -> Result<(), Error> {
    if file.exists() && !(file.is_file() && std::fs::read(file).is_ok_and(|old| old == text.as_bytes())) {
        return Err(Error::refused(
            ErrorCode::PreconditionFailed,
            format!("{} already exists with different content", file.display()),
        )
        .with_hint("remove it, or omit -o"));
    }
    let write = || {
        let file = std::path::absolute(file)?;
        file.parent().map_or(Ok(()), |dir| durable::create_dir(dir, 0o755))?;
        durable::replace(&file, text.as_bytes(), 0o644)
    };
    write().map_err(|error| {
        Error::refused(ErrorCode::of_io(&error), format!("could not write {}: {error}", file.display()))
    })
}
