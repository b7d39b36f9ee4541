//! The hosts and paths of Ingresses, of Traefik's IngressRoutes and of HTTPRoutes.

use std::collections::{BTreeMap, BTreeSet};

use belay_vitals::{RouteObjects, object_name};
use k8s_openapi::api::networking::v1::{Ingress, IngressBackend};
use kube::ResourceExt as _;
use kube::core::DynamicObject;
use serde_json::Value;

use super::traefik_rule::alternatives;

/// A host with a path.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, derive_more::Display)]
#[display("{}{}", self.host, self.path)]
pub struct Place {
    /// Empty if the route matches every host.
    pub host: String,
    /// Begins with `/`.
    pub path: String,
}

impl Place {
    /// A host and path that can be requested: a wildcard is replaced with a name, and a pattern is cut to its literal prefix.
    fn new(host: &str, path: &str) -> Self {
        let path = path.trim_start_matches('^');
        let literal = path.split(['(', '[', '{', '*', '?', '^', '$', '|', '\\', '#', ' ']).next().unwrap_or_default();
        let literal = if literal.len() < path.len() { literal.trim_end_matches('.') } else { literal };
        Self {
            host: host.strip_prefix("*.").map_or_else(|| host.to_owned(), |domain| format!("belay.{domain}")),
            path: format!("/{}", literal.trim_start_matches('/')),
        }
    }

    pub(super) fn root() -> Self {
        Self::new("", "/")
    }
}

/// The objects that define Ingress routes.
#[derive(Default)]
pub(super) struct Routes {
    pub ingresses: Vec<Ingress>,
    pub of_traefik: Vec<DynamicObject>,
    pub http_routes: Vec<DynamicObject>,
    pub gateways: Vec<DynamicObject>,
}

impl Routes {
    /// All hosts and paths with the objects behind them, and the names of the IngressRoutes that have a pattern for a host.
    pub fn places(&self) -> (BTreeMap<Place, RouteObjects>, Vec<String>) {
        let mut places: BTreeMap<Place, RouteObjects> = BTreeMap::new();
        let mut add = |route: String, (place, backends): (Place, Vec<String>)| {
            let objects = places.entry(place).or_default();
            objects.publishers.insert(route);
            objects.backends.extend(backends);
        };
        for ingress in &self.ingresses {
            for place in places_of_ingress(ingress) {
                add(name_of("Ingress", ingress), place);
            }
        }
        for route in &self.http_routes {
            for place in self.places_of_http_route(route) {
                add(name_of("HTTPRoute", route), place);
            }
        }
        let mut patterns = BTreeSet::new();
        for route in &self.of_traefik {
            for rule in items(&route.data, "/spec/routes") {
                for one in rule.get("match").and_then(Value::as_str).into_iter().flat_map(alternatives) {
                    if one.has_host_pattern && one.host.is_none() {
                        patterns.insert(name_of("IngressRoute", route));
                    } else {
                        let place = Place::new(one.host.unwrap_or_default(), one.path.unwrap_or_default());
                        add(name_of("IngressRoute", route), (place, backends(route, rule, "/services")));
                    }
                }
            }
        }
        (places, patterns.into_iter().collect())
    }

    /// A route without hosts has those of its Gateways.
    fn places_of_http_route(&self, route: &DynamicObject) -> Vec<(Place, Vec<String>)> {
        let mut hosts: Vec<&str> = items(&route.data, "/spec/hostnames").filter_map(Value::as_str).collect();
        if hosts.is_empty() {
            let is_parent = |gateway: &&DynamicObject| {
                items(&route.data, "/spec/parentRefs").any(|parent| text(parent, "/name") == gateway.name_any())
            };
            let listeners = self.gateways.iter().filter(is_parent).flat_map(web_listeners);
            hosts.extend(listeners.map(|listener| text(listener, "/hostname")));
        }
        let mut paths = Vec::new();
        for rule in items(&route.data, "/spec/rules") {
            let before = paths.len();
            paths.extend(items(rule, "/matches").map(|one| (text(one, "/path/value"), rule)));
            if paths.len() == before {
                paths.push(("/", rule));
            }
        }
        hosts
            .iter()
            .flat_map(|host| {
                paths.iter().map(|(path, rule)| (Place::new(host, path), backends(route, rule, "/backendRefs")))
            })
            .collect()
    }

    /// The names of the Traefik entry points that a route uses.
    pub fn entry_points(&self) -> BTreeSet<&str> {
        let annotated = self
            .ingresses
            .iter()
            .filter_map(|ingress| ingress.annotations().get("traefik.ingress.kubernetes.io/router.entrypoints"));
        let named = self.of_traefik.iter().flat_map(|route| items(&route.data, "/spec/entryPoints"));
        annotated.flat_map(|names| names.split(',')).map(str::trim).chain(named.filter_map(Value::as_str)).collect()
    }

    /// The ports at which Gateways serve HTTP or HTTPS.
    pub fn gateway_ports(&self) -> BTreeSet<i64> {
        self.gateways.iter().flat_map(web_listeners).filter_map(|listener| listener.get("port")?.as_i64()).collect()
    }
}

/// Each host and path with its Service.
fn places_of_ingress(ingress: &Ingress) -> Vec<(Place, Vec<String>)> {
    let Some(spec) = &ingress.spec else { return Vec::new() };
    let namespace = ingress.namespace().unwrap_or_default();
    let service = |backend: &IngressBackend| {
        Vec::from_iter(backend.service.iter().map(|it| object_name("Service", &namespace, &it.name)))
    };
    let mut places = Vec::from_iter(spec.default_backend.iter().map(|backend| (Place::root(), service(backend))));
    for rule in spec.rules.iter().flatten() {
        for path in rule.http.iter().flat_map(|http| &http.paths) {
            let place = Place::new(rule.host.as_deref().unwrap_or_default(), path.path.as_deref().unwrap_or_default());
            places.push((place, service(&path.backend)));
        }
    }
    places
}

/// The Services in this list of a rule.
fn backends(route: &DynamicObject, rule: &Value, list: &str) -> Vec<String> {
    let route_namespace = route.namespace().unwrap_or_default();
    let name = |it: &Value| {
        object_name(
            "Service",
            it.get("namespace").and_then(Value::as_str).unwrap_or(&route_namespace),
            text(it, "/name"),
        )
    };
    items(rule, list).map(name).collect()
}

pub(super) fn name_of(kind: &str, object: &impl kube::ResourceExt) -> String {
    object_name(kind, &object.namespace().unwrap_or_default(), &object.name_any())
}

fn web_listeners(gateway: &DynamicObject) -> impl Iterator<Item = &Value> {
    items(&gateway.data, "/spec/listeners").filter(|listener| matches!(text(listener, "/protocol"), "HTTP" | "HTTPS"))
}

fn items<'a>(value: &'a Value, pointer: &str) -> impl Iterator<Item = &'a Value> + use<'a> {
    value.pointer(pointer).and_then(Value::as_array).into_iter().flatten()
}

fn text<'a>(value: &'a Value, pointer: &str) -> &'a str {
    value.pointer(pointer).and_then(Value::as_str).unwrap_or_default()
}
