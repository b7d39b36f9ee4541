//! The Ingress routes that a cluster publishes, and where Belay can request them.
//!
//! A [`Place`] is the host and path of an Ingress, IngressRoute or HTTPRoute. An [`IngressEndpoint`] is an HTTP port of a Service,
//! to which Belay sends the requests for those hosts and paths.

mod endpoints;
mod places;
mod traefik_rule;

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use belay_vitals::RouteObjects;
use k8s_openapi::api::core::v1::Service;
use k8s_openapi::api::networking::v1::Ingress;
use kube::api::ListParams;
use kube::core::{ApiResource, DynamicObject, GroupVersionKind};

pub(crate) use self::endpoints::has_name_of_controller;
pub use self::endpoints::{Exposure, IngressEndpoint};
pub use self::places::Place;
use self::places::Routes;
use crate::{Api, ClusterError};

/// The maximum number of hosts and paths that Belay requests. A small server must still be able to serve its users.
const MAX_PLACES: usize = 100;
const GATEWAY_API: &str = "gateway.networking.k8s.io";

/// What a cluster publishes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Published {
    /// Sorted, without duplicates.
    pub places: Vec<Place>,
    pub endpoints: Vec<IngressEndpoint>,
    /// The rules without a literal host, which Belay therefore cannot request.
    patterns: Vec<String>,
    objects: BTreeMap<Place, RouteObjects>,
}

impl Published {
    fn new(services: &[Service], routes: &Routes) -> Self {
        let (objects, patterns) = routes.places();
        Self {
            places: objects.keys().cloned().collect(),
            objects,
            endpoints: endpoints::endpoints(services, routes),
            patterns,
        }
    }

    /// The objects that serve a host and path at an endpoint. Empty if none does.
    #[must_use]
    pub fn objects_at(&self, endpoint: &IngressEndpoint, place: &Place) -> RouteObjects {
        let routes =
            if endpoint.is_controller { self.objects.get(place).cloned() } else { Some(RouteObjects::default()) };
        let Some(mut objects) = routes else { return RouteObjects::default() };
        objects.publishers.insert(endpoint.service.clone());
        objects
    }

    /// The hosts and paths to request at an endpoint.
    #[must_use]
    pub fn places_at(&self, endpoint: &IngressEndpoint) -> Vec<Place> {
        if endpoint.is_controller {
            self.places.iter().take(MAX_PLACES).cloned().collect()
        } else {
            vec![Place::root()]
        }
    }

    /// The objects that serve this URL now, at the Service that served it according to `earlier`.
    #[must_use]
    pub fn objects_now(&self, url: &str, address: &str, earlier: &RouteObjects) -> RouteObjects {
        let rest = url.split_once("://").map_or(url, |(_, rest)| rest);
        let (authority, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
        let (ip, port) = address.rsplit_once(':').unwrap_or_default();
        let host = authority.strip_suffix(&format!(":{port}")).unwrap_or(authority);
        let place = Place { host: if host == ip { String::new() } else { host.to_owned() }, path: path.to_owned() };
        let endpoint =
            self.endpoints.iter().find(|it| earlier.publishers.contains(&it.service) && it.port.to_string() == port);
        endpoint.map(|endpoint| self.objects_at(endpoint, &place)).unwrap_or_default()
    }

    /// Describes what Belay cannot monitor from a client's perspective, with a sentence for each cause.
    #[must_use]
    pub fn unwatched(&self, node_addresses: &BTreeSet<String>) -> Vec<String> {
        let listed = |places: &[Place]| abbreviated_list(places.iter().map(Place::to_string).collect());
        let mut sentences = Vec::new();
        let controllers = || self.endpoints.iter().filter(|endpoint| endpoint.is_controller);
        if controllers().next().is_none() && !self.places.is_empty() {
            sentences
                .push(format!("{}: no ingress controller Service has an HTTP or HTTPS port", listed(&self.places)));
        } else if let Some(rest @ [_, ..]) = self.places.get(MAX_PLACES..) {
            sentences.push(format!("{}: Belay probes only the first {MAX_PLACES} hosts and paths", listed(rest)));
        }
        if !self.patterns.is_empty() {
            sentences.push(format!("{}: the host is a pattern", abbreviated_list(self.patterns.clone())));
        }
        if controllers().any(|endpoint| matches!(endpoint.exposure, Exposure::Inside(_))) && !self.places.is_empty() {
            let gap =
                "the tunnel or host port in front of them; Belay probes the ingress controller from inside the cluster";
            sentences.push(format!("{}: {gap}", listed(&self.places)));
        }
        let balancer_addresses = self.endpoints.iter().flat_map(|endpoint| match &endpoint.exposure {
            Exposure::Addresses(addresses) => addresses.as_slice(),
            _ => &[],
        });
        let floating: BTreeSet<String> =
            balancer_addresses.map(ToString::to_string).filter(|it| !node_addresses.contains(it)).collect();
        if !floating.is_empty() {
            let addresses = abbreviated_list(floating.into_iter().collect());
            sentences.push(format!("whether {addresses} is announced in your network: Belay probes from the node"));
        }
        sentences
    }
}

fn abbreviated_list(mut names: Vec<String>) -> String {
    const MAX_NAMES: usize = 10;
    let more = names.len().saturating_sub(MAX_NAMES);
    names.truncate(MAX_NAMES);
    if more == 0 { names.join(", ") } else { format!("{} and {more} more", names.join(", ")) }
}

impl Api {
    /// Reads what the cluster publishes. This needs administrator permissions, so a check does not read it.
    pub async fn published(&self) -> Result<Published, ClusterError> {
        let services = kube::Api::<Service>::all(self.client.clone());
        let ingresses = kube::Api::<Ingress>::all(self.client.clone());
        let (services, ingresses, mut of_traefik, of_traefik_2, http_routes, gateways) = tokio::try_join!(
            self.all_from_cache("listing the Services", &services),
            self.all_from_cache("listing the Ingresses", &ingresses),
            self.custom_objects("traefik.io", "v1alpha1", "IngressRoute"),
            self.custom_objects("traefik.containo.us", "v1alpha1", "IngressRoute"),
            self.custom_objects(GATEWAY_API, "v1", "HTTPRoute"),
            self.custom_objects(GATEWAY_API, "v1", "Gateway"),
        )?;
        of_traefik.extend(of_traefik_2);
        Ok(Published::new(&services, &Routes { ingresses, of_traefik, http_routes, gateways }))
    }

    /// All objects of a kind whose plural ends in a plain `s`; none if the cluster does not know the kind.
    pub(crate) async fn custom_objects(
        &self,
        group: &str,
        version: &str,
        kind: &str,
    ) -> Result<Vec<DynamicObject>, ClusterError> {
        let plural = format!("{}s", kind.to_lowercase());
        let resource = ApiResource::from_gvk_with_plural(&GroupVersionKind::gvk(group, version, kind), &plural);
        let objects = kube::Api::<DynamicObject>::all_with(self.client.clone(), &resource);
        self.all_from_cache(&format!("listing the {kind}s"), &objects).await
    }

    /// All objects of a kind, from the API server's cache; none if the cluster does not know the kind.
    pub(crate) async fn all_from_cache<K>(&self, action: &str, objects: &kube::Api<K>) -> Result<Vec<K>, ClusterError>
    where
        K: Clone + serde::de::DeserializeOwned + std::fmt::Debug,
    {
        let listed = self.ask_for(action, objects.list(&ListParams::default().match_any())).await?;
        Ok(listed.map(|list| list.items).unwrap_or_default())
    }
}
