//! Makes the inventory of objects from lists of the API. It keeps one page of each kind in memory at a time.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError};

use belay_facts::{Inventory, InventoryKind, InventorySource};
use belay_objects::Tally;
use jiff::Timestamp;
use k8s_openapi::api::admissionregistration::v1::{MutatingWebhookConfiguration, ValidatingWebhookConfiguration};
use k8s_openapi::api::apps::v1::{DaemonSet, Deployment, StatefulSet};
use k8s_openapi::api::batch::v1::CronJob;
use k8s_openapi::api::core::v1::{Node, PersistentVolume, Pod, Service};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::api::{ApiResource, ListParams};
use kube::client::Body;
use kube::core::{DynamicObject, Request};
use kube::{Discovery, Resource};
use serde::Deserialize;
use serde_json::value::RawValue;
use tokio::task::JoinSet;

use crate::gather::Missing;
use crate::{Api, ClusterError};

const PAGE: u32 = 500;
/// The schema of one CRD can be a megabyte in size.
const PAGE_OF_DEFINITIONS: u32 = 25;
const MAX_PAGE: usize = 128 * 1024 * 1024;
const MANAGERS: &str = "users.managers";

/// A kind, and the names of the facts that are missing if it cannot be listed.
type KindAndFacts = (ApiResource, &'static [&'static str]);

fn built_in_kinds() -> Vec<KindAndFacts> {
    fn of<K: Resource<DynamicType = ()>>(facts: &'static [&'static str]) -> KindAndFacts {
        (ApiResource::erase::<K>(&()), facts)
    }
    const BACKENDS: &[&str] = &["objects.webhooks", "objects.definitions"];
    const REPLICAS: &[&str] = &["objects.single_replicas", "objects.selected_labels"];
    vec![
        of::<Pod>(&["objects.bare_pods", "objects.terminating_pods", "objects.host_paths", "objects.empty_dirs"]),
        of::<Service>(BACKENDS),
        of::<EndpointSlice>(BACKENDS),
        of::<Node>(&["objects.nodes"]),
        of::<PersistentVolume>(&["objects.local_volumes"]),
        of::<Deployment>(REPLICAS),
        of::<StatefulSet>(REPLICAS),
        of::<DaemonSet>(&["objects.selected_labels"]),
        of::<CronJob>(&["objects.selected_labels"]),
        of::<PodDisruptionBudget>(&["objects.blocking_budgets"]),
        of::<ValidatingWebhookConfiguration>(&["objects.webhooks"]),
        of::<MutatingWebhookConfiguration>(&["objects.webhooks"]),
        of::<CustomResourceDefinition>(&["objects.definitions"]),
    ]
}

#[derive(Deserialize)]
struct Page<'a> {
    metadata: PageMetadata,
    #[serde(borrow)]
    items: Option<Vec<&'a RawValue>>,
}

#[derive(Deserialize)]
struct PageMetadata {
    #[serde(default, rename = "continue")]
    next: String,
}

impl Api {
    pub(crate) async fn inventory(
        &self,
        more_kinds: &[(String, String)],
        now: Timestamp,
        missing: &mut Missing,
    ) -> Inventory {
        let (tally, mut lists) = (Arc::new(Mutex::new(Tally::default())), JoinSet::new());
        let mut start_listing = |(kind, facts): KindAndFacts| {
            let (api, tally) = (self.clone(), Arc::clone(&tally));
            lists.spawn(async move { (facts, api.count(&kind, &tally).await) });
        };
        for kind in built_in_kinds() {
            start_listing(kind);
        }
        for kind in missing.or_none(MANAGERS, self.served_kinds(more_kinds).await).unwrap_or_default() {
            start_listing(kind);
        }
        let mut failed: Vec<_> =
            lists.join_all().await.into_iter().filter_map(|(facts, it)| Some((facts, it.err()?))).collect();
        failed.sort_by_key(|(_, error)| error.to_string());
        for (facts, error) in failed {
            facts.iter().for_each(|fact| missing.add(fact, &error));
        }
        let source = InventorySource {
            kind: InventoryKind::Api,
            path: String::new(),
            taken_at_unix: now.as_second().unsigned_abs(),
        };
        std::mem::take(&mut *tally.lock().unwrap_or_else(PoisonError::into_inner)).finish(source)
    }

    /// Those of `kinds` that the cluster serves, and the Plans of the system-upgrade-controller, which select nodes by role.
    async fn served_kinds(&self, kinds: &[(String, String)]) -> Result<Vec<KindAndFacts>, ClusterError> {
        const PLANS: (&str, &str) = ("upgrade.cattle.io", "Plan");
        let wanted: BTreeSet<(&str, &str)> =
            kinds.iter().map(|(group, kind)| (&**group, &**kind)).chain([PLANS]).collect();
        let groups: Vec<&str> = wanted.iter().map(|(group, _)| *group).collect();
        let discovery = Discovery::new(self.client.clone()).filter(&groups).run();
        let discovery = self.ask("listing the kinds that the cluster serves", discovery).await?;
        let built_in: Vec<ApiResource> = built_in_kinds().into_iter().map(|(kind, _)| kind).collect();
        let served =
            discovery.groups().flat_map(kube::discovery::ApiGroup::resources_by_stability).map(|(kind, _)| kind);
        let served = served.filter(|kind| wanted.contains(&(&*kind.group, &*kind.kind)) && !built_in.contains(kind));
        // The API server would record a request for an alpha or beta version, and the next check would report it.
        let stable = served.filter(|kind| !kind.version.contains("alpha") && !kind.version.contains("beta"));
        let facts_of = |kind: &ApiResource| -> &'static [&'static str] {
            if kind.group == PLANS.0 { &["objects.selected_labels"] } else { &[MANAGERS] }
        };
        Ok(stable.map(|kind| (kind.clone(), facts_of(&kind))).collect())
    }

    /// Adds all objects of a kind to the tally, page by page.
    async fn count(&self, kind: &ApiResource, tally: &Mutex<Tally>) -> Result<(), ClusterError> {
        let name = if kind.group.is_empty() { kind.plural.clone() } else { format!("{}.{}", kind.plural, kind.group) };
        let action = format!("listing {name}");
        let unreadable = |why: String| ClusterError::Unreadable { asking: action.clone(), why };
        let size = if kind.kind == "CustomResourceDefinition" { PAGE_OF_DEFINITIONS } else { PAGE };
        let mut params = ListParams::default().limit(size);
        loop {
            let request = Request::new(DynamicObject::url_path(kind, None)).list(&params);
            let request = request.map_err(|error| unreadable(error.to_string()))?.map(Body::from);
            let (status, bytes) = self.send(&action, Ok(request), MAX_PAGE).await?;
            if !status.is_success() {
                let error = ClusterError::of_status(&action, status.as_u16(), &String::from_utf8_lossy(&bytes));
                return Err(error.with_missing_right(&format!("list {name} -A")));
            }
            let page: Page<'_> = serde_json::from_slice(&bytes).map_err(|error| unreadable(error.to_string()))?;
            add_items(kind, page.items.unwrap_or_default(), &mut tally.lock().unwrap_or_else(PoisonError::into_inner));
            if page.metadata.next.is_empty() {
                return Ok(());
            }
            params = params.continue_token(&page.metadata.next);
        }
    }
}

/// Adds the items of one page. In a list of a built-in kind, items lack their version and kind, so those are inserted first.
fn add_items(kind: &ApiResource, items: Vec<&RawValue>, tally: &mut Tally) {
    let is_typed = items.first().is_some_and(|item| belay_objects::Object::decode(item.get().as_bytes()).is_ok());
    let head = format!("{{\"apiVersion\":{:?},\"kind\":{:?},", kind.api_version, kind.kind);
    let key = format!("/registry/{}", kind.plural);
    for item in items {
        match item.get().strip_prefix('{') {
            Some(members) if !is_typed => tally.add(key.as_bytes(), format!("{head}{members}").as_bytes()),
            _ => tally.add(key.as_bytes(), item.get().as_bytes()),
        }
    }
}
