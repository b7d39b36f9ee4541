//! Finds the writes that a rollback or restore discards, by comparing the abandoned datastore with the kept one, key by key.

use std::collections::BTreeMap;

use belay_facts::Author;
use belay_wire::{Change, LostObject, LostValues};
use serde::{Deserialize, Serialize};

use crate::datastore::{Datastore, DatastoreError};

mod content;

pub(crate) use content::{MAX_VALUES, read_lost_values, save_lost_values};

/// The writes that the `put-back` step discarded. They are stored in `lost.json`, next to the node's journal.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Lost {
    /// False if the abandoned datastore could not be read completely, or some of its writes were compacted.
    pub complete: bool,
    pub objects: Vec<LostObject>,
    pub uncounted: BTreeMap<String, u64>,
    /// The datastore that a restore replaces belongs to another cluster, so it does not contain the writes made after the backup.
    #[serde(default)]
    pub is_of_another: bool,
    #[serde(skip)]
    pub values: LostValues,
}

/// The point at which the abandoned datastore diverged from the kept one.
#[derive(Clone, Copy)]
pub(crate) struct Since {
    revision: u64,
    /// True if it started as a copy of the kept datastore, false if it was restored from an older state.
    forked: bool,
    /// Whether a user requested the return to the kept datastore, and so needs to know every object that reappears.
    is_asked: bool,
}

impl Since {
    /// The abandoned datastore began as the kept one, at this revision.
    pub(crate) const fn forked(revision: u64) -> Self {
        Self { revision, forked: true, is_asked: false }
    }

    /// A restore or a rollback returns to a copy with this revision.
    pub(crate) const fn copied(revision: u64) -> Self {
        Self { revision, forked: true, is_asked: true }
    }

    /// The abandoned datastore was restored from an older state and continued after this revision. Only later revisions are its own writes.
    pub(crate) const fn restored(revision: u64) -> Self {
        Self { revision, forked: false, is_asked: false }
    }
}

/// Lists the writes in the abandoned datastore, by comparing each key with the kept datastore.
pub(crate) fn compare(kept: &Datastore, since: Since, abandoned: &Datastore) -> Result<Lost, DatastoreError> {
    let Since { revision: since, forked, is_asked } = since;
    let mut kept_keys = BTreeMap::new();
    kept.latest(|name, revision, live| {
        kept_keys.insert(name, (revision, live));
    })?;
    let mut lost = Lost { complete: abandoned.is_complete() && abandoned.compacted()? <= since, ..Lost::default() };
    let mut was_recreated = false;
    abandoned.latest(|name, revision, live| {
        let kept_state = kept_keys.remove(&name);
        if !forked && revision <= since {
            return;
        }
        // With a shared history, every difference was written after `since`. An older difference means that the datastore was recreated.
        was_recreated |=
            revision <= since && kept_state.is_none_or(|(old, _)| old != revision) && !matches!(kind(&name), Kind::Own);
        let change = match (kept_state, live) {
            (Some((old, true)), true) if old != revision => Change::Changed,
            (Some((_, true)), false) => Change::Deleted,
            (None | Some((_, false)), true) => Change::Created,
            (None | Some((_, false)), false) if revision > since => Change::CameAndWent,
            _ => return,
        };
        lost.add(&name, change);
    })?;
    // Compaction removes the last record of a deleted key. A recreated datastore never had the key.
    for (name, (_, live)) in kept_keys {
        if live && forked && (is_asked || !was_recreated) {
            lost.add(&name, Change::Deleted);
        }
    }
    lost.is_of_another = is_asked && kept.cluster_id()? != abandoned.cluster_id()?;
    lost.complete &= !lost.is_of_another;
    lost.objects.sort_unstable();
    // The list is correct without the values, so an unreadable value is not an error.
    let _ = content::add_content(&mut lost, kept, abandoned);
    Ok(lost)
}

impl Lost {
    /// Whether there is no record of what was written after the copy.
    pub(crate) fn is_present_lost(&self) -> bool {
        self.is_of_another || *self == Self::default()
    }

    fn add(&mut self, key: &str, change: Change) {
        match kind(key) {
            Kind::Own => {}
            Kind::Counted(what) => *self.uncounted.entry(what.to_owned()).or_default() += 1,
            Kind::Object { resource, namespace, name } => {
                // Neither datastore has the content of such a volume. Its claim is also listed, and distinguishes a user's volume from
                // Belay's canary.
                let is_provisioned =
                    change == Change::CameAndWent && resource == "persistentvolumes" && name.starts_with("pvc-");
                let by = is_provisioned.then_some(Author::System);
                self.objects.push(LostObject {
                    resource,
                    namespace,
                    name,
                    change,
                    key: key.to_owned(),
                    by,
                    consequence: None,
                });
            }
        }
    }
}

pub(crate) enum Kind {
    /// An internal row of kine, or the API server's health probe.
    Own,
    /// Keys that a running cluster writes constantly, and keys that are not API objects. They are only counted.
    Counted(&'static str),
    Object {
        resource: String,
        namespace: String,
        name: String,
    },
}

/// What a key of the datastore is. Kubernetes' form is `/registry/[group/]resource/[namespace/]name`.
pub(crate) fn kind(key: &str) -> Kind {
    if key.starts_with("compact_rev_key") || key.starts_with("gap-") || key == "/registry/health" {
        return Kind::Own;
    }
    // The encrypted certificates and keys of K3s, which are restored with the directory.
    if key.starts_with("/bootstrap/") {
        return Kind::Counted("bootstrap");
    }
    let object = |resource: &str, namespace: &str, name: &str| Kind::Object {
        resource: resource.to_owned(),
        namespace: namespace.to_owned(),
        name: name.to_owned(),
    };
    let parts: Vec<&str> = key.trim_start_matches('/').split('/').skip(1).collect();
    match parts.as_slice() {
        ["events", ..] => Kind::Counted("events"),
        ["leases" | "masterleases" | "peerserverleases", ..] => Kind::Counted("leases"),
        // Allocations of addresses and ports, rebuilt by the apiserver from the Services.
        ["ranges", ..] => Kind::Counted("ranges"),
        ["services", "specs", namespace, name] => object("services", namespace, name),
        ["services", "endpoints", namespace, name] => object("endpoints", namespace, name),
        ["minions", name] => object("nodes", "", name),
        ["controllers", namespace, name] => object("replicationcontrollers", namespace, name),
        ["ingress", namespace, name] => object("ingresses", namespace, name),
        ["podsecuritypolicy", name] => object("podsecuritypolicies", "", name),
        ["apiregistration.k8s.io" | "apiextensions.k8s.io", resource, name] => object(resource, "", name),
        [group, resource, name] if group.contains('.') => object(&format!("{group}/{resource}"), "", name),
        [group, resource, namespace, name] if group.contains('.') => {
            object(&format!("{group}/{resource}"), namespace, name)
        }
        [resource, name] => object(resource, "", name),
        [resource, namespace, name] => object(resource, namespace, name),
        _ => object("", "", key),
    }
}

/// The maximum number of discarded objects in a reply, so that it fits into a journal record. The rest are in `lost.json` on the node.
pub(crate) const LISTED: usize = 20_000;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_told_as_people_know_them() {
        let told = |key: &str| match kind(key) {
            Kind::Own => "own".to_owned(),
            Kind::Counted(what) => format!("counted {what}"),
            Kind::Object { resource, namespace, name } => format!("{resource} {namespace} {name}"),
        };
        for (key, expected) in [
            ("/registry/configmaps/default/a", "configmaps default a"),
            ("/registry/namespaces/default", "namespaces  default"),
            ("/registry/deployments/apps/web", "deployments apps web"),
            ("/registry/services/specs/default/kubernetes", "services default kubernetes"),
            ("/registry/services/endpoints/default/kubernetes", "endpoints default kubernetes"),
            ("/registry/minions/n1", "nodes  n1"),
            ("/registry/clusterroles/system:node", "clusterroles  system:node"),
            ("/registry/k3s.cattle.io/addons/kube-system/ccm", "k3s.cattle.io/addons kube-system ccm"),
            ("/registry/example.com/widgets/w", "example.com/widgets  w"),
            ("/registry/apiextensions.k8s.io/customresourcedefinitions/x.y", "customresourcedefinitions  x.y"),
            ("/registry/leases/kube-node-lease/n1", "counted leases"),
            ("/registry/masterleases/10.0.0.1", "counted leases"),
            ("/registry/events/default/x.1", "counted events"),
            ("/registry/ranges/serviceips", "counted ranges"),
            ("/bootstrap/abc", "counted bootstrap"),
            ("/registry/health", "own"),
            ("compact_rev_key", "own"),
            ("gap-3000", "own"),
            ("odd", "  odd"),
        ] {
            assert_eq!(told(key), expected, "{key}");
        }
    }

    #[test]
    fn the_canary_volume_that_came_and_went_is_not_the_users() {
        let mut lost = Lost::default();
        for key in [
            "persistentvolumes/pvc-1",
            "persistentvolumeclaims/kube-system/belay-volume-r1-data",
            "persistentvolumeclaims/shop/data",
        ] {
            lost.add(&format!("/registry/{key}"), Change::CameAndWent);
        }
        assert_eq!(
            Vec::from_iter(lost.objects.iter().map(LostObject::author)),
            [Author::System, Author::System, Author::User]
        );
    }
}
