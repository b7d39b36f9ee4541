//! Completes Belay's knowledge of K3s releases and of their components, such as etcd, kine and containerd.
//!
//! `Knowledge` has release tables, which are built into Belay or come from an installed bundle. Each `learn_` function adds
//! what those tables lack, from the channel server, the nodes or the K3s binaries.

use belay_checks::{Components, CurrentVersion, Knowledge, ReleaseGraph};
use belay_facts::{DatastoreKind, Facts, K3sVersion};
use belay_plan::Part;
use belay_releases::{Release, cached_components, cached_path, resolve_channel};

use crate::context::Context;
use crate::plan_inputs::advisories::{learn_cached_contents, learn_contents};
use crate::request::Upgrade;

/// Adds the component versions of `to`, if an earlier plan has read them from its binary. This downloads nothing.
pub fn learn_from_cache(context: &Context, facts: &Facts, to: &K3sVersion, knowledge: &mut Knowledge) {
    let binaries = facts.nodes.iter().filter_map(|node| cached_path(&context.state.releases(), to, &node.arch));
    for components in binaries.filter_map(|binary| cached_components(&binary)) {
        knowledge.learn(to, components);
    }
}

/// Adds the intermediate releases of an upgrade path, if `to` may be newer than the release tables and they have no path to it.
/// For each minor version in between, the channel server at `channels` names the newest release.
pub async fn learn_hops(from: &CurrentVersion, to: &K3sVersion, channels: &str, knowledge: &mut Knowledge) {
    let releases = &knowledge.releases;
    if !releases.may_be_newer(to) || ReleaseGraph::new(releases, from).route(to).is_ok() {
        return;
    }
    for minor in from.tag.minor.saturating_add(1)..to.minor {
        let Ok(tag) = resolve_channel(channels, &format!("v{}.{minor}", to.major)).await else { return };
        knowledge.learn(&tag, Components::default());
    }
}

/// Adds the component versions of the target and of the running release. Unpacking the target's binary takes seconds, so this
/// happens only if the release tables may not describe it.
pub async fn learn_from_binaries(
    context: &Context,
    request: &Upgrade,
    facts: &Facts,
    target: &Release,
    knowledge: &mut Knowledge,
) {
    let has_etcd =
        facts.nodes.iter().filter_map(|node| node.datastore.as_ref()).any(|it| it.kind == DatastoreKind::Etcd);
    let is_listed = knowledge.releases.exists(&target.tag) && !knowledge.releases.may_be_newer(&target.tag);
    let needs_unpacking = !is_listed || (has_etcd && is_etcd_version_unknown(knowledge, &target.tag));
    if needs_unpacking && let Some(components) = target.components().await {
        log::info!("The {} binary contains {components}.\n", target.tag);
        knowledge.learn(&target.tag, components);
    }
    learn_cached_contents(context, facts, None, knowledge);
    learn_contents(target, request.source.is_pinned_or_signed(), knowledge).await;
    let Some(from) = facts.oldest_version() else { return };
    knowledge.learn(&from, Components::running(facts, &from));
}

fn is_etcd_version_unknown(knowledge: &Knowledge, tag: &K3sVersion) -> bool {
    let minors = knowledge.releases.look_up(tag).minors();
    minors.iter().any(|(name, minor)| *name == "etcd" && minor.is_none())
}

/// Returns each component that writes to disk, with its minor version in the running release and in `to`. A version that is
/// unknown, or known only as a lower bound, is `None`.
pub fn component_minors(facts: &Facts, to: &K3sVersion, knowledge: &Knowledge) -> Vec<Part> {
    let target_minors = knowledge.releases.look_up(to).minors();
    let running_minors = match facts.oldest_version() {
        Some(running) => knowledge.releases.look_up(&running).minors(),
        None => target_minors.clone().map(|(name, _)| (name, None)),
    };
    // Both arrays list the same components in the same order.
    let mut parts = Vec::new();
    for ((name, running_minor), (_, target_minor)) in running_minors.into_iter().zip(target_minors) {
        parts.push(Part { name: name.to_owned(), from: running_minor, to: target_minor });
    }
    parts
}
