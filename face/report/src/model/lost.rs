//! The objects that are no longer in the cluster after a way back or a restore.

use std::collections::BTreeMap;

use belay_plan::StepKind;
use serde::{Deserialize, Serialize};

use super::StepReport;

/// The objects that the abandoned version had written, from the proof of `put-back`. For a successful restore, the
/// objects that it gave up.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Lost {
    /// The path of the abandoned directory, or the table of an external database.
    pub abandoned: String,
    /// A restore gave the objects up, as the user wanted.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub given_up: bool,
    /// `false` if the abandoned datastore could not be read completely.
    #[serde(rename(deserialize = "lost-complete"))]
    pub complete: bool,
    #[serde(rename(deserialize = "lost"))]
    pub objects: Vec<LostObject>,
    /// The number of further objects, which only `lost.json` on the node names.
    #[serde(default, rename(deserialize = "lost-unlisted"))]
    pub unlisted: u64,
    /// The number of heartbeats by resource. These are leases and events.
    #[serde(default)]
    pub uncounted: BTreeMap<String, u64>,
    /// Files of the user that were copied to the restored directory, relative to `server/`.
    #[serde(default)]
    pub carried: Vec<String>,
    /// New revisions are higher than this one.
    pub revision: u64,
    pub kept_revision: u64,
    pub abandoned_revision: Option<u64>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct LostObject {
    pub resource: String,
    /// Empty for objects without a namespace.
    pub namespace: String,
    pub name: String,
    /// `created`, `changed`, `deleted` or `came-and-went`.
    pub change: String,
    pub key: String,
}

/// Kinds that Kubernetes and K3s write, and users hardly ever.
const SYSTEM_KINDS: [&str; 12] = [
    "nodes",
    "csinodes",
    "endpoints",
    "endpointslices",
    "addons",
    "etcdsnapshotfiles",
    "apiservices",
    "flowschemas",
    "prioritylevelconfigurations",
    "ipaddresses",
    "servicecidrs",
    "leasecandidates",
];
/// The default roles of Kubernetes whose names do not begin with `system:`.
const SYSTEM_ROLES: [&str; 4] = ["admin", "cluster-admin", "edit", "view"];

impl LostObject {
    /// Whether K3s, a controller or Belay probably wrote the object, and not a user. This is the case for objects in
    /// their own namespaces, for kinds that users hardly ever write, and for roles that K3s updates at every start.
    fn is_written_by_system(&self) -> bool {
        let kind = self.resource.rsplit('/').next().unwrap_or_default();
        let has_prefix = |prefixes: &[&str]| prefixes.iter().any(|prefix| self.name.starts_with(prefix));
        let is_system_role =
            SYSTEM_ROLES.contains(&self.name.as_str()) || has_prefix(&["system:", "k3s-", "local-path-provisioner-"]);
        self.namespace.starts_with("kube-")
            || self.namespace.starts_with("belay-")
            || has_prefix(&["belay-"])
            || SYSTEM_KINDS.contains(&kind)
            || self.namespace.is_empty() && is_system_role
    }

    /// Such as `configmaps default/settings`; the key in the datastore if the object has no name.
    #[must_use]
    pub fn display(&self) -> String {
        match (self.name.is_empty(), self.namespace.is_empty()) {
            (true, _) => self.key.clone(),
            (false, true) => format!("{} {}", self.resource, self.name),
            (false, false) => format!("{} {}/{}", self.resource, self.namespace, self.name),
        }
    }
}

impl Lost {
    /// Says where the objects are that a restore gave up.
    pub(crate) fn given_up_sentence(&self) -> Option<String> {
        let n = self.objects.len().saturating_add(usize::try_from(self.unlisted).unwrap_or(usize::MAX));
        let (objects, place) = (crate::count(n, "object", "objects"), &self.abandoned);
        self.given_up.then(|| match n {
            0 => format!("If the server had data before the restore, they are kept in {place}."),
            _ => format!(
                "{objects} written since then are no longer in the cluster (listed in the report), but kept in {place}."
            ),
        })
    }

    /// Describes the first `max` objects, those of users first, and returns how many more there are.
    #[must_use]
    pub fn first(&self, max: usize) -> (Vec<String>, usize) {
        let objects = sorted_by_author(&self.objects);
        let named = objects.iter().take(max);
        let named: Vec<String> = named.map(|o| format!("{} {}", o.change.replace('-', " "), o.display())).collect();
        let all = objects.len().saturating_add(usize::try_from(self.unlisted).unwrap_or(usize::MAX));
        let more = all.saturating_sub(named.len());
        (named, more)
    }
}

/// Sorts the objects of users before those that K3s and Belay write by themselves. The order is otherwise unchanged.
#[must_use]
pub fn sorted_by_author(objects: &[LostObject]) -> Vec<&LostObject> {
    let mut objects: Vec<&LostObject> = objects.iter().collect();
    objects.sort_by_key(|object| object.is_written_by_system());
    objects
}

/// The lost objects of the first node that was put back. If the run restored a state and did not go back, the objects
/// that the restore gave up.
pub(super) fn lost(steps: &[StepReport], turned: bool) -> Option<Lost> {
    let proof_of = |kind| steps.iter().find(|step| step.kind == Some(kind)).and_then(StepReport::proof);
    let (proof, given_up) = match proof_of(StepKind::PutBack) {
        Some(proof) => (proof, false),
        None if !turned => (proof_of(StepKind::Restore)?, true),
        None => return None,
    };
    let lost = serde_json::from_value(proof.clone()).unwrap_or_else(|_| incomplete_list(proof));
    let table = proof_of(StepKind::ExchangeRows).and_then(|proof| proof.get("before")?.as_str());
    let abandoned = table.map_or_else(|| lost.abandoned.clone(), |table| format!("the table {table} of the database"));
    Some(Lost { given_up, abandoned, ..lost })
}

/// The result for a proof that cannot be read, because a helper of another version wrote it. The list is marked as
/// incomplete, so that it does not look as if nothing was lost. The report shows the proof itself with its step.
fn incomplete_list(proof: &serde_json::Value) -> Lost {
    let abandoned = proof.get("abandoned").and_then(serde_json::Value::as_str);
    let revision = |field: &str| proof.get(field).and_then(serde_json::Value::as_u64);
    Lost {
        abandoned: abandoned.unwrap_or("an unknown place").to_owned(),
        given_up: false,
        complete: false,
        objects: Vec::new(),
        unlisted: 0,
        uncounted: BTreeMap::new(),
        carried: Vec::new(),
        revision: revision("revision").unwrap_or(0),
        kept_revision: revision("kept-revision").unwrap_or(0),
        abandoned_revision: revision("abandoned-revision"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Only the first objects are named. The lost objects of users must not be hidden behind those of the system.
    #[test]
    fn objects_of_users_come_before_those_of_the_system() {
        let object = |resource: &str, namespace: &str, name: &str| LostObject {
            resource: resource.into(),
            namespace: namespace.into(),
            name: name.into(),
            change: "changed".into(),
            key: format!("/registry/{resource}/{name}"),
        };
        let mut objects: Vec<LostObject> =
            (0..20).map(|n| object("clusterroles", "", &format!("system:controller:{n}"))).collect();
        objects.extend([
            object("apiregistration.k8s.io/apiservices", "", "v1.apps"),
            object("clusterroles", "", "view"),
            object("deployments", "kube-system", "coredns"),
            object("pods", "belay-x", "canary"),
            object("clusterroles", "", "auditors"),
            object("secrets", "shop", "admin"),
            object("secrets", "shop", "zz-mine"),
        ]);
        let named: Vec<String> = sorted_by_author(&objects).into_iter().take(4).map(LostObject::display).collect();
        let of_users = ["clusterroles auditors", "secrets shop/admin", "secrets shop/zz-mine"];
        assert_eq!(
            (&named[..3], named[3].as_str()),
            (&of_users.map(str::to_owned)[..], "clusterroles system:controller:0")
        );
    }
}
