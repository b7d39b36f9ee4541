//! A *census* lists every object that the API server of a clone serves. A rehearsal takes one under each version, and compares them.

use std::collections::{BTreeMap, BTreeSet};

/// Everything that an API server serves at one time.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Census {
    pub kinds: BTreeMap<Resource, Kind>,
    /// The permissions of each role named `system:…`, such as `get pods`.
    pub rights: BTreeMap<String, BTreeSet<String>>,
}

/// An API resource, as URLs and rules name it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, derive_more::Display)]
#[display("{plural}{}{group}", if group.is_empty() { "" } else { "." })]
pub struct Resource {
    /// Empty for the core group.
    pub group: String,
    pub plural: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Kind {
    /// The versions in which it is served.
    pub versions: BTreeSet<String>,
    /// Its objects by `namespace/name` or `name`, or why they could not be listed.
    pub objects: Result<BTreeMap<String, Listed>, String>,
}

/// The metadata of a listed object.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Listed {
    /// The revision of the datastore at which it was written last.
    pub revision: u64,
    /// Whether a controller may delete it at any time: it has an owner, or it is being deleted.
    pub may_go: bool,
    pub labels: BTreeMap<String, String>,
    /// Its field managers, each with the API version that it used.
    pub managers: Vec<(String, String)>,
}

/// A running cluster creates and deletes objects of these resources on its own, regardless of its version.
const TRANSIENT: [(&str, &str); 12] = [
    ("", "events"),
    ("", "endpoints"),
    ("", "pods"),
    ("batch", "jobs"),
    ("certificates.k8s.io", "certificatesigningrequests"),
    ("coordination.k8s.io", "leases"),
    ("coordination.k8s.io", "leasecandidates"),
    ("discovery.k8s.io", "endpointslices"),
    ("events.k8s.io", "events"),
    // K3s deletes these on a clone, which has no snapshot files.
    ("k3s.cattle.io", "etcdsnapshotfiles"),
    // Belay deletes these on a clone, and K3s reapplies the ones in its manifests.
    ("admissionregistration.k8s.io", "mutatingwebhookconfigurations"),
    ("admissionregistration.k8s.io", "validatingwebhookconfigurations"),
];

impl Resource {
    #[must_use]
    pub fn new(group: &str, plural: &str) -> Self {
        Self { group: group.to_owned(), plural: plural.to_owned() }
    }

    pub(crate) fn is_transient(&self) -> bool {
        TRANSIENT.contains(&(self.group.as_str(), self.plural.as_str()))
    }
}

impl Census {
    /// Every object with its kind and its name.
    pub fn objects(&self) -> impl Iterator<Item = (&Resource, &str, &Listed)> {
        self.kinds.iter().flat_map(|(resource, kind)| {
            kind.objects.iter().flatten().map(move |(name, object)| (resource, name.as_str(), object))
        })
    }

    pub(crate) fn object(&self, resource: &Resource, name: &str) -> Option<&Listed> {
        self.kinds.get(resource)?.objects.as_ref().ok()?.get(name)
    }

    /// The kinds that could not be listed, each with the reason.
    pub fn unlisted(&self) -> impl Iterator<Item = (&Resource, &String)> {
        self.kinds.iter().filter_map(|(resource, kind)| Some((resource, kind.objects.as_ref().err()?)))
    }
}
