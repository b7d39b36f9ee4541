//! Looks up release information that the tables lack, from the channel server, the nodes, and the binaries.

use belay_checks::{Components, CurrentVersion, Knowledge, ReleaseGraph};
use belay_facts::{DatastoreKind, Facts, K3sVersion};
use belay_plan::Part;
use belay_releases::{Release, cached_path, kept_components, resolve_channel};

use crate::context::Context;
use crate::plan_inputs::advisories::{learn_cached_contents, learn_contents};
use crate::request::Upgrade;

/// Loads what an earlier plan read from the target's binary. This downloads nothing.
pub fn learn_from_cache(context: &Context, facts: &Facts, to: &K3sVersion, knowledge: &mut Knowledge) {
    let binaries = facts.nodes.iter().filter_map(|node| cached_path(&context.state.releases(), to, &node.arch));
    for components in binaries.filter_map(|binary| kept_components(&binary)) {
        knowledge.learn(to, components);
    }
}

/// If the target is newer than the tables and they have no upgrade path to it, looks up the newest release of each minor version
/// in between.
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

/// Reads what the plan needs to know about both releases. Unpacking a binary takes seconds, so this happens only where the tables
/// are incomplete.
pub async fn learn_from_binaries(
    context: &Context,
    request: &Upgrade,
    facts: &Facts,
    target: &Release,
    knowledge: &mut Knowledge,
) {
    let has_etcd =
        facts.nodes.iter().filter_map(|node| node.datastore.as_ref()).any(|it| it.kind == DatastoreKind::Etcd);
    let lacks = |knowledge: &Knowledge, tag: &K3sVersion| {
        let minors = knowledge.releases.look_up(tag).minors();
        minors.iter().any(|(name, minor)| minor.is_none() && has_etcd && *name == "etcd")
    };
    if (!knowledge.releases.exists(&target.tag)
        || knowledge.releases.may_be_newer(&target.tag)
        || lacks(knowledge, &target.tag))
        && let Some(components) = target.components().await
    {
        log::info!("The {} binary contains {components}.\n", target.tag);
        knowledge.learn(&target.tag, components);
    }
    learn_cached_contents(context, facts, None, knowledge);
    learn_contents(target, request.source.is_pinned_or_signed(), knowledge).await;
    let Some(from) = facts.oldest_version() else { return };
    knowledge.learn(&from, Components::running(facts, &from));
}

/// The minor versions of the components that write to disk, in the running release and in `to`. A version that is known only as a
/// lower bound is ignored.
pub fn component_minors(facts: &Facts, to: &K3sVersion, knowledge: &Knowledge) -> Vec<Part> {
    let from = facts.oldest_version();
    let minors = |tag: &K3sVersion| knowledge.releases.look_up(tag).minors();
    let new = minors(to);
    let old = from.map_or_else(|| new.clone().map(|(name, _)| (name, None)), |from| minors(&from));
    let part = |((name, from), (_, to)): ((&str, _), (&str, _))| Part { name: name.to_owned(), from, to };
    old.into_iter().zip(new).map(part).collect()
}
