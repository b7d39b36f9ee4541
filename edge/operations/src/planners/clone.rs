//! Plans a rehearsal or a drill, on a clone of the live server or of a backup.

use belay_checks::CurrentVersion;
use belay_facts::{K3sVersion, Span};
use belay_plan::{Artifact, Plan, Refusal, RehearsalRequest, rehearsal_plan};

use crate::context::{Context, today};
use crate::error::Error;
use crate::phases::download::download_rehearsal;
use crate::phases::gather::{CloneSource, gather_clone_source};
use crate::phases::resolve::{ResolvedRehearsal, resolve_rehearsal};
use crate::plan_inputs::upgrade_path::{find_upgrade_path, route};
use crate::prepared::Prepared;
use crate::request::{Copies, RehearsalOptions};

pub async fn prepare_rehearsal(
    context: &Context,
    asked: &RehearsalOptions,
    from: Option<&Copies>,
) -> Result<Prepared, Error> {
    let resolved = resolve_rehearsal(context, asked).await?;
    let mut source = gather_clone_source(context, from).await?;
    let to = release_to_rehearse(context, &resolved, &source).await?;
    let binary = download_rehearsal(context, &to, &asked.source, &mut source).await?;
    let request = RehearsalRequest {
        soak: asked.soak,
        stays: asked.stays,
        own_checks: resolved.own_checks,
        ..request_for(context, &source, Some((to, binary)))
    };
    plan_clone(source, request)
}

/// A drill tries only the rollback, so it needs no release.
pub async fn prepare_drill(context: &Context, from: Option<&Copies>) -> Result<Prepared, Error> {
    let source = gather_clone_source(context, from).await?;
    let request = request_for(context, &source, None);
    plan_clone(source, request)
}

fn request_for(context: &Context, source: &CloneSource, target: Option<(K3sVersion, Artifact)>) -> RehearsalRequest {
    RehearsalRequest {
        target,
        copy: source
            .backup
            .as_ref()
            .map(|backup| (backup.copy.path.to_string_lossy().into_owned(), backup.node.clone())),
        ssh: context.node().cloned(),
        soak: Span::ZERO,
        stays: false,
        own_checks: Default::default(),
        date: today(),
    }
}

fn plan_clone(source: CloneSource, request: RehearsalRequest) -> Result<Prepared, Error> {
    let (plan, facts) = rehearsal_plan(source.facts(), request)?;
    Ok(Prepared { copy: source.backup.map(|backup| backup.copy), ..Prepared::new(Plan::of_one(plan), facts) })
}

/// The release that `belay upgrade` would install on this server first.
async fn release_to_rehearse(
    context: &Context,
    resolved: &ResolvedRehearsal<'_>,
    source: &CloneSource,
) -> Result<K3sVersion, Error> {
    let (asked, to) = (resolved.asked, &resolved.target);
    if cloned_version(source) == Some(to) {
        let error = Error::from(Refusal::NothingToDo { node: "the server".to_owned(), tag: to.clone() });
        return Err(Error {
            message: format!("{}. To try only the rollback, run: belay drill", error.message),
            ..error
        });
    }
    if !asked.allows_hops {
        return Ok(to.clone());
    }
    let mut hops = hops_of(context, source, to, &asked.source.channels).await?;
    // Other nodes may be behind this server.
    hops.retain(|tag| cloned_version(source) != Some(tag));
    let [first, _, ..] = hops.as_slice() else { return Ok(to.clone()) };
    let needs = format!("{to} needs {} upgrades", hops.len());
    if !asked.source.sha256.is_empty() {
        return Err(Error::usage(format!("{needs}, and --sha256 is for one release"))
            .with_hint(format!("rehearse the first one, with its checksum: belay rehearse {first}")));
    }
    log::warn!("{needs}. This rehearsal tries only the first one, to {first}");
    Ok(first.clone())
}

fn cloned_version(source: &CloneSource) -> Option<&K3sVersion> {
    match &source.backup {
        Some(backup) => Some(&backup.node.version),
        None => source.facts().asked_node()?.binary.as_ref()?.version.as_ref(),
    }
}

async fn hops_of(
    context: &Context,
    source: &CloneSource,
    to: &K3sVersion,
    channels: &str,
) -> Result<Vec<K3sVersion>, Error> {
    let Some(backup) = &source.backup else {
        let path = find_upgrade_path(context, channels, &[], source.facts(), to.clone()).await?;
        return Ok([vec![path.first], path.later].concat());
    };
    let current =
        CurrentVersion { tag: backup.node.version.clone(), datastore: Some(backup.node.datastore), etcd: None };
    Ok(route(&current, to, channels, &mut context.known()?.knowledge.clone()).await)
}
