//! `belay rehearse`: tries an upgrade and its way back on an isolated clone.

use belay_plan::RehearsalRequest;

use crate::args::RehearseArgs;
use crate::context::{Context, today};
use crate::error::CommandError;
use crate::planning::download::download_binary;
use crate::planning::make::artifact;
use crate::planning::own_checks::read_wanted_checks;
use crate::planning::target::target_release;
use crate::running::clone_source::{CloneSource, read_clone_source};
use crate::running::on_clone::ClonePlan;

pub async fn rehearse(context: &Context, args: &RehearseArgs) -> Result<u8, CommandError> {
    let from = &args.source;
    let to = target_release(&args.to, &from.channels, &context.known()?.knowledge).await?;
    let own_checks = read_wanted_checks(&args.own_checks)?;
    from.mirror.ensure_trustworthy(!from.sha256.is_empty(), from.allow_plain_http)?;
    let CloneSource { facts, copy } = read_clone_source(context, args.clone.backup.as_deref()).await?;
    let arch = facts.nodes.first().map_or("", |node| node.arch.as_str());
    let release = download_binary(context, &to, arch, &from.mirror, &from.sha256).await?;
    let request = RehearsalRequest {
        target: Some((to, artifact(&release))),
        copy,
        ssh: context.node().cloned(),
        soak: args.soak,
        stays: args.stay,
        own_checks,
        date: today(),
    };
    ClonePlan::new(&facts, request)?.run_and_print(context, &args.clone).await
}
