//! Joins all sources that show who uses an API that Kubernetes removes: folders of manifests, manifests on the nodes, Helm
//! releases, field managers of stored objects, and requests that the API server counted.

use std::collections::{BTreeMap, BTreeSet};

use belay_facts::{Facts, Inventory, K3sVersion, ManifestFolder, NodeFacts, ObjectFacts, ReleaseApis};

use crate::apis::api_user::{ApiFate, ApiSource, ApiUser};
use crate::knowledge::known::Knowledge;
use crate::tables::removed::EndingApi;
use crate::tables::replacements::Replacements;

/// `kubectl apply` leaves both of these names on an object. They identify the same user.
const LAST_APPLIED: &str = "last-applied-configuration";
const CLIENT_SIDE: &str = "kubectl-client-side-apply";

/// Parts of Kubernetes and K3s. They move to the new API version with the upgrade, so nobody has to change them.
const BUILT_IN: [&str; 6] =
    ["k3s", "kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubelet", "cloud-controller-manager"];
const BUILT_IN_PREFIX: &str = "api-priority-and-fairness-config-";

/// Lists all users of APIs that `to` no longer serves or has deprecated, worst first. The same input gives the same output.
#[must_use]
pub fn api_users(facts: &Facts, to: &K3sVersion, knowledge: &Knowledge) -> Vec<ApiUser> {
    let ending = EndingApis::for_target(to, knowledge);
    let mut users: Vec<ApiUser> = ending.users_in_folders(facts.manifests.as_deref().unwrap_or_default());
    for node in &facts.nodes {
        users.extend(ending.users_on_node(node));
    }
    users.extend(facts.objects.as_ref().and_then(|objects| ending.helm_releases(objects)).unwrap_or_default());
    if let Some(ObjectFacts::Read(inventory)) = &facts.objects {
        users.extend(ending.field_managers(inventory));
    }
    let requests = facts.cluster.iter().flat_map(|cluster| cluster.deprecated_apis.iter().flatten());
    users.extend(requests.filter_map(|api| ending.requesting_client(api)));
    users.sort();
    users.dedup();
    users
}

/// A kind that clients may still use in a version that is removed or deprecated.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct EndingKind {
    pub group: String,
    pub kind: String,
}

/// The kinds with a version that `from` still serves, and that `to` removes or deprecates.
#[must_use]
pub fn ending_kinds(from: &K3sVersion, to: &K3sVersion, knowledge: &Knowledge) -> Vec<EndingKind> {
    let kind_of = |api: EndingApi| {
        let (version, kind) = api.name.split_once(' ')?;
        let (group, _) = version.split_once('/')?;
        Some(EndingKind { group: group.to_owned(), kind: kind.to_owned() })
    };
    let ending = knowledge.removed.ending_apis(to.minor).into_values().filter(|api| api.minor > from.minor);
    ending.filter_map(kind_of).collect::<BTreeSet<_>>().into_iter().collect()
}

/// The APIs that a target no longer serves or has deprecated.
pub(crate) struct EndingApis<'a> {
    apis: BTreeMap<&'a str, EndingApi>,
    replacements: &'a Replacements,
    minor: u32,
}

impl<'a> EndingApis<'a> {
    pub fn for_target(to: &K3sVersion, knowledge: &'a Knowledge) -> Self {
        let minor = to.minor;
        Self { apis: knowledge.removed.ending_apis(minor), replacements: &knowledge.replacements, minor }
    }

    fn fate(&self, gone: u32) -> ApiFate {
        if gone <= self.minor { ApiFate::Gone } else { ApiFate::Deprecated }
    }

    /// Describes a user of `api`. Returns `None` if the target continues to serve this API.
    fn api_user(
        &self,
        api: &str,
        source: ApiSource,
        user: String,
        line: u32,
        objects: Vec<String>,
        count: u64,
    ) -> Option<ApiUser> {
        let ending_api = self.apis.get(api)?;
        let successor = self.replacements.successor_of_api(api);
        let subject = match (objects.as_slice(), count) {
            ([], ..=1) => api.to_owned(),
            ([], _) => format!("{count} {api}"),
            ([one], ..=1) => format!("{api} {one}"),
            ([first, ..], _) => format!("{count} {api}, such as {first}"),
        };
        let successor_note = successor.map_or_else(String::new, |successor| format!(", now {successor}"));
        let location = if line > 0 { format!("{user}:{line}") } else { user.clone() };
        let seen = format!("{subject}, gone in 1.{}{successor_note} ({location})", ending_api.minor);
        Some(ApiUser {
            fate: self.fate(ending_api.minor),
            gone: ending_api.minor,
            source,
            api: api.to_owned(),
            successor: successor.map(str::to_owned),
            user,
            line,
            objects,
            count,
            seen,
        })
    }

    pub fn users_in_folders(&self, folders: &[ManifestFolder]) -> Vec<ApiUser> {
        let mut users = Vec::new();
        for api in folders.iter().flat_map(|folder| &folder.apis) {
            let name = format!("{} {}", api.api_version, api.kind);
            users.extend(api.places.iter().filter_map(|place| {
                let source = if place.template { ApiSource::Template } else { ApiSource::File };
                let objects = if place.name.is_empty() { Vec::new() } else { vec![place.name.clone()] };
                self.api_user(&name, source, place.file.clone(), place.line, objects, 1)
            }));
        }
        users
    }

    fn users_on_node(&self, node: &NodeFacts) -> Vec<ApiUser> {
        let mut users = Vec::new();
        for manifest in node.around.iter().flat_map(|around| around.manifests.iter().flatten()) {
            let user = format!("{}: server/manifests/{}", node.name, manifest.file);
            let user_of = |api: &String| self.api_user(api, ApiSource::Node, user.clone(), 0, Vec::new(), 1);
            users.extend(manifest.objects.iter().filter_map(user_of));
        }
        users
    }

    /// Returns `None` if no release could be read, or if no user was found but some could not be read.
    pub fn helm_releases(&self, objects: &ObjectFacts) -> Option<Vec<ApiUser>> {
        let releases = objects.helm().releases?;
        let users: Vec<ApiUser> = releases.iter().flat_map(|release| self.helm_release(release)).collect();
        let all_were_read = releases.iter().all(|release| release.apis.is_some());
        (!users.is_empty() || all_were_read).then_some(users)
    }

    fn helm_release(&self, release: &ReleaseApis) -> Vec<ApiUser> {
        let ReleaseApis { namespace, name, revision, apis } = release;
        let user = format!("{namespace}/{name} revision {revision}");
        let user_of = |api: &String| self.api_user(api, ApiSource::Release, user.clone(), 0, Vec::new(), 1);
        apis.iter().flatten().filter_map(user_of).collect()
    }

    pub fn field_managers(&self, inventory: &Inventory) -> Vec<ApiUser> {
        let mut users: Vec<ApiUser> = Vec::new();
        for api in &inventory.named_apis {
            let by = api.by.as_str();
            if BUILT_IN.contains(&by) || by.starts_with(BUILT_IN_PREFIX) {
                continue;
            }
            let (source, user) = match by {
                LAST_APPLIED | CLIENT_SIDE => (ApiSource::Apply, "kubectl apply"),
                other => (ApiSource::Manager, other),
            };
            let name = format!("{} {}", api.api_version, api.kind);
            let user = self.api_user(&name, source, user.to_owned(), 0, api.examples.clone(), api.count);
            let Some(user) = user else { continue };
            // `kubectl apply` leaves both of its traces on the same objects: count them once.
            match users
                .iter_mut()
                .find(|known| (known.source, &known.user, &known.api) == (source, &user.user, &user.api))
            {
                Some(known) if known.count >= user.count => {}
                Some(known) => *known = user,
                None => users.push(user),
            }
        }
        users
    }

    /// Describes the client behind requests that the API server counted. The server names resources instead of kinds, and
    /// it knows about removals that are not in the tables.
    fn requesting_client(&self, request: &belay_facts::DeprecatedApi) -> Option<ApiUser> {
        let version = match request.group.as_str() {
            "" => request.version.clone(),
            group => format!("{group}/{}", request.version),
        };
        let is_requested = |name: &&&str| {
            let kind = name.strip_prefix(&version).and_then(|rest| rest.strip_prefix(' '));
            kind.is_some_and(|kind| resource_of_kind(kind) == request.resource)
        };
        let unknown_client = || "a client, since the API server started".to_owned();
        if let Some(name) = self.apis.keys().find(is_requested) {
            return self.api_user(name, ApiSource::Requests, unknown_client(), 0, Vec::new(), 1);
        }
        // If the server names no minor that removes the API, nobody has to change anything yet.
        let gone = request.removed_minor;
        if gone == 0 {
            return None;
        }
        let api = version;
        let resource = &request.resource;
        let user = ApiUser {
            fate: self.fate(gone),
            gone,
            source: ApiSource::Requests,
            api: format!("{api} {resource}"),
            successor: None,
            user: unknown_client(),
            line: 0,
            objects: Vec::new(),
            count: 1,
            seen: format!("{api} {resource}, gone in 1.{gone} ({})", unknown_client()),
        };
        Some(user)
    }
}

/// Guesses the resource of a kind as Kubernetes does (`meta.UnsafeGuessKindToResource`).
fn resource_of_kind(kind: &str) -> String {
    let kind = kind.to_ascii_lowercase();
    match kind.strip_suffix('y') {
        _ if kind == "endpoints" => kind,
        Some(stem) => format!("{stem}ies"),
        None if kind.ends_with('s') => format!("{kind}es"),
        None => format!("{kind}s"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kinds_are_found_by_their_resource() {
        for (kind, expected) in [
            ("PodDisruptionBudget", "poddisruptionbudgets"),
            ("Ingress", "ingresses"),
            ("IngressClass", "ingressclasses"),
            ("PodSecurityPolicy", "podsecuritypolicies"),
            ("Endpoints", "endpoints"),
            ("IPAddress", "ipaddresses"),
        ] {
            assert_eq!(resource_of_kind(kind), expected);
        }
    }
}
