//! Lists every object of every kind except Events. That puts a heavy load on an API server, so Belay does it only on a clone.

use std::collections::{BTreeMap, BTreeSet};

use belay_rehearsal::{Census, Kind, Listed, Resource};
use k8s_openapi::api::rbac::v1::{ClusterRole, PolicyRule, Role};
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use k8s_openapi::kube_aggregator::pkg::apis::apiregistration::v1::APIService;
use kube::Discovery;
use kube::api::{ApiResource, DynamicObject, GroupVersionKind, ListParams, ObjectList, ObjectMeta};
use kube::discovery::verbs::LIST;
use tokio::task::JoinSet;

use crate::{Api, ClusterError};

/// How many kinds are listed at the same time. With SQLite, each list may wait a second for the API server's cache.
const MAX_CONCURRENT_LISTS: usize = 12;
const PAGE: u32 = 500;
/// A CRD with its schema can be a megabyte in size.
const SMALL_PAGE: u32 = 20;

/// The version in which each kind is listed, and all in which it is served.
type Kinds = BTreeMap<Resource, (ApiResource, BTreeSet<String>)>;

impl Api {
    /// Reads the metadata of all objects. The API server decodes each full object to answer, but returns no secret data.
    pub async fn census(&self) -> Result<Census, ClusterError> {
        let mut kinds = self.discovered_kinds().await?;
        self.add_custom_kinds(&mut kinds).await?;
        let mut census = Census { rights: self.rights_of_system_roles().await?, ..Census::default() };
        let mut lists = JoinSet::new();
        for (resource, (listed_as, versions)) in kinds {
            if lists.len() >= MAX_CONCURRENT_LISTS {
                census.kinds.extend(lists.join_next().await.and_then(Result::ok).transpose()?);
            }
            let api = self.clone();
            lists.spawn(async move {
                match api.list_metadata(&listed_as).await {
                    // A missing response says nothing about the objects.
                    Err(error @ (ClusterError::Timeout { .. } | ClusterError::Unreachable { .. })) => Err(error),
                    listed => Ok((resource, Kind { versions, objects: listed.map_err(|error| error.to_string()) })),
                }
            });
        }
        census.kinds.extend(lists.join_all().await.into_iter().collect::<Result<Vec<_>, _>>()?);
        Ok(census)
    }

    async fn discovered_kinds(&self) -> Result<Kinds, ClusterError> {
        let discovery =
            self.ask("discovering the API resources", Discovery::new(self.client.clone()).run_aggregated()).await?;
        let mut kinds = Kinds::new();
        // Pods serve these groups, such as that of metrics-server, and a clone has none.
        let services = kube::Api::<APIService>::all(self.client.clone());
        let services = self.ask("listing the API services", services.list(&ListParams::default())).await?;
        let aggregated_groups: Vec<String> =
            services.into_iter().filter_map(|api| api.spec.filter(|spec| spec.service.is_some())?.group).collect();
        for group in discovery.groups().filter(|group| !aggregated_groups.iter().any(|name| name == group.name())) {
            let served = group.versions().flat_map(|version| group.versioned_resources(version));
            // The API server generates ComponentStatus objects on request. They are not stored.
            for (kind, _) in served.filter(|(kind, capabilities)| {
                capabilities.supports_operation(LIST) && kind.plural != "componentstatuses"
            }) {
                let version = kind.version.clone();
                let (_, versions) =
                    kinds.entry(Resource::new(&kind.group, &kind.plural)).or_insert((kind, BTreeSet::new()));
                versions.insert(version);
            }
        }
        Ok(kinds)
    }

    /// Custom objects are listed in the version in which they are stored, because any other may need a webhook.
    async fn add_custom_kinds(&self, kinds: &mut Kinds) -> Result<(), ClusterError> {
        let definitions = &kube::Api::<CustomResourceDefinition>::all(self.client.clone());
        let list = |page| async move { definitions.list(&page).await };
        self.each_object("listing the custom resource definitions", SMALL_PAGE, list, |definition| {
            let spec = definition.spec;
            let served = || spec.versions.iter().filter(|version| version.served);
            let Some(storage_version) = served().max_by_key(|version| version.storage) else { return };
            let kind = GroupVersionKind::gvk(&spec.group, &storage_version.name, &spec.names.kind);
            let listed_as = ApiResource::from_gvk_with_plural(&kind, &spec.names.plural);
            let versions = served().map(|version| version.name.clone()).collect();
            kinds.insert(Resource::new(&spec.group, &spec.names.plural), (listed_as, versions));
        })
        .await
    }

    async fn list_metadata(&self, kind: &ApiResource) -> Result<BTreeMap<String, Listed>, ClusterError> {
        let objects = &kube::Api::<DynamicObject>::all_with(self.client.clone(), kind);
        let mut found = BTreeMap::new();
        // Events are not compared, and may make up most of a busy datastore. Listing one is enough to show that the kind is served.
        if kind.plural == "events" && ["", "events.k8s.io"].contains(&kind.group.as_str()) {
            return self
                .ask("listing the events", objects.list_metadata(&ListParams::default().limit(1)))
                .await
                .map(|_| found);
        }
        let list = |page| async move { objects.list_metadata(&page).await };
        self.each_object(&format!("listing the {}", kind.plural), PAGE, list, |object| {
            found.insert(full_name(&object.metadata), listed(object.metadata));
        })
        .await?;
        Ok(found)
    }

    async fn rights_of_system_roles(&self) -> Result<BTreeMap<String, BTreeSet<String>>, ClusterError> {
        let mut found = BTreeMap::new();
        let mut add = |role: ObjectMeta, rules: Option<Vec<PolicyRule>>| {
            if role.name.as_ref().is_some_and(|name| name.starts_with("system:")) {
                found.insert(full_name(&role), rules.iter().flatten().flat_map(rights).collect());
            }
        };
        let roles = &kube::Api::<ClusterRole>::all(self.client.clone());
        let list = |page| async move { roles.list(&page).await };
        self.each_object("listing the cluster roles", PAGE, list, |role| add(role.metadata, role.rules)).await?;
        let roles = &kube::Api::<Role>::all(self.client.clone());
        let list = |page| async move { roles.list(&page).await };
        self.each_object("listing the roles", PAGE, list, |role| add(role.metadata, role.rules)).await?;
        Ok(found)
    }

    /// Passes each object of a list to `visit`. Only one page is in memory at a time.
    async fn each_object<K: Clone, Page: Future<Output = kube::Result<ObjectList<K>>>>(
        &self,
        action: &str,
        mut size: u32,
        list: impl Fn(ListParams) -> Page,
        mut visit: impl FnMut(K),
    ) -> Result<(), ClusterError> {
        let mut next = Some(ListParams::default().limit(size));
        while let Some(params) = next {
            let page = match self.ask(action, list(params.clone())).await {
                // Helm's records are so large that a full page may time out.
                Err(ClusterError::Timeout { .. }) if size > SMALL_PAGE => {
                    size = SMALL_PAGE;
                    next = Some(params.limit(SMALL_PAGE));
                    continue;
                }
                page => page?,
            };
            page.items.into_iter().for_each(&mut visit);
            let token = page.metadata.continue_.filter(|token| !token.is_empty());
            next = token.map(|token| ListParams::default().limit(size).continue_token(&token));
        }
        Ok(())
    }
}

fn full_name(object: &ObjectMeta) -> String {
    let name = object.name.as_deref().unwrap_or_default();
    object.namespace.as_ref().map_or_else(|| name.to_owned(), |namespace| format!("{namespace}/{name}"))
}

fn listed(object: ObjectMeta) -> Listed {
    let managers = object.managed_fields.into_iter().flatten();
    Listed {
        revision: object.resource_version.and_then(|version| version.parse().ok()).unwrap_or(0),
        may_go: object.deletion_timestamp.is_some() || object.owner_references.is_some_and(|owners| !owners.is_empty()),
        labels: object.labels.unwrap_or_default(),
        managers: managers
            .filter_map(|entry| Some((entry.manager?, entry.api_version?.rsplit('/').next()?.to_owned())))
            .collect(),
    }
}

/// Each permission in a rule, such as `get deployments.apps`.
fn rights(rule: &PolicyRule) -> Vec<String> {
    let mut targets = rule.non_resource_urls.clone().unwrap_or_default();
    for group in rule.api_groups.iter().flatten() {
        for resource in rule.resources.iter().flatten().map(|plural| Resource::new(group, plural)) {
            match &rule.resource_names {
                Some(names) if !names.is_empty() => {
                    targets.extend(names.iter().map(|name| format!("{resource} {name}")))
                }
                _ => targets.push(resource.to_string()),
            }
        }
    }
    targets.iter().flat_map(|target| rule.verbs.iter().map(move |verb| format!("{verb} {target}"))).collect()
}
