//! The ports through which HTTP clients reach the cluster. Belay must not send requests to any other port.

use std::collections::BTreeSet;
use std::net::IpAddr;

use k8s_openapi::api::core::v1::{Service, ServicePort, ServiceSpec};
use kube::ResourceExt as _;

use super::places::{Routes, name_of};

const WEB_NAMES: [&str; 5] = ["web", "websecure", "http", "https", "http2"];
const WEB_NUMBERS: [i32; 4] = [80, 443, 8080, 8443];
/// Ports with these words in their names serve something else, whatever their number.
const OTHER_NAMES: [&str; 7] = ["mqtt", "ssh", "grpc", "vpn", "metrics", "webhook", "admin"];
/// The Service of an ingress controller has one of these words in its name, or in that of its application.
const CONTROLLERS: [&str; 9] =
    ["traefik", "ingress", "gateway", "haproxy", "envoy", "contour", "kong", "caddy", "ambassador"];

/// A web port of a Service.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct IngressEndpoint {
    pub exposure: Exposure,
    pub port: u16,
    /// Whether it belongs to an ingress controller, and so serves all Ingress routes. Any other endpoint leads to one application.
    pub is_controller: bool,
    /// Such as `Service kube-system/traefik`.
    pub service: String,
}

/// How an endpoint is exposed.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Exposure {
    /// All addresses of a load balancer. K3s' own has one for each node.
    Addresses(Vec<IpAddr>),
    /// A load balancer that has only a name.
    Named(String),
    /// A NodePort.
    EveryNode,
    /// The addresses of a Service that is reachable only inside the cluster. Clients connect through a tunnel or a host port.
    Inside(Vec<IpAddr>),
}

pub(super) fn endpoints(services: &[Service], routes: &Routes) -> Vec<IngressEndpoint> {
    let (entry_points, gateway_ports) = (routes.entry_points(), routes.gateway_ports());
    let mut endpoints = BTreeSet::new();
    for service in services {
        let Some(spec) = &service.spec else { continue };
        let is_controller = has_name_of_controller(service, spec) || serves_an_ingress(service, spec, routes);
        let is_named_by_route = |port: &ServicePort| {
            port.name.as_deref().is_some_and(|name| entry_points.contains(name))
                || gateway_ports.contains(&port.port.into())
        };
        let is_tcp = |port: &&ServicePort| port.protocol.as_deref().is_none_or(|protocol| protocol == "TCP");
        let ports = spec.ports.iter().flatten().filter(is_tcp);
        let web = ports.filter(|port| is_web(port) || is_controller && is_named_by_route(port));
        endpoints.extend(web.filter_map(|port| {
            let (exposure, number) = exposure(service, spec, port)?;
            Some(IngressEndpoint {
                exposure,
                port: u16::try_from(number).ok()?,
                is_controller,
                service: name_of("Service", service),
            })
        }));
    }
    let (mut external, mut internal): (Vec<IngressEndpoint>, Vec<IngressEndpoint>) =
        endpoints.into_iter().partition(|endpoint| !matches!(endpoint.exposure, Exposure::Inside(_)));
    internal.retain(|endpoint| endpoint.is_controller);
    let has_routes = !routes.ingresses.is_empty() || !routes.of_traefik.is_empty() || !routes.http_routes.is_empty();
    if has_routes && !external.iter().any(|endpoint| endpoint.is_controller) {
        if internal.is_empty() {
            // Belay does not recognize the controller's name, so any endpoint may belong to it.
            external.iter_mut().for_each(|endpoint| endpoint.is_controller = true);
        }
        external.append(&mut internal);
    }
    external
}

pub(crate) fn has_name_of_controller(service: &Service, spec: &ServiceSpec) -> bool {
    let labels = service.labels();
    let names = [service.metadata.name.as_ref(), labels.get("app.kubernetes.io/name")];
    // Many applications have an `api-gateway` of their own inside the cluster.
    let is_inside = spec.type_.as_deref() == Some("ClusterIP");
    let is_controller_word =
        |word: &str| CONTROLLERS.contains(&word) && !(is_inside && word == "gateway") || word == "ingressgateway";
    labels.contains_key("gateway.networking.k8s.io/gateway-name")
        || names.into_iter().flatten().flat_map(|name| name.split('-')).any(is_controller_word)
}

/// Whether an Ingress names the address of this Service as its own. Services may share an address, but not its ports 80
/// and 443.
fn serves_an_ingress(service: &Service, spec: &ServiceSpec, routes: &Routes) -> bool {
    let service_addresses =
        service.status.iter().filter_map(|status| status.load_balancer.as_ref()?.ingress.as_ref()).flatten();
    let service_addresses: BTreeSet<&String> =
        service_addresses.filter_map(|one| one.ip.as_ref().or(one.hostname.as_ref())).collect();
    let ingress_statuses =
        routes.ingresses.iter().filter_map(|it| it.status.as_ref()?.load_balancer.as_ref()?.ingress.as_ref());
    let has_usual_port =
        !service_addresses.is_empty() && spec.ports.iter().flatten().any(|port| [80, 443].contains(&port.port));
    has_usual_port
        && ingress_statuses
            .flatten()
            .filter_map(|one| one.ip.as_ref().or(one.hostname.as_ref()))
            .any(|it| service_addresses.contains(it))
}

fn is_web(port: &ServicePort) -> bool {
    let name = port.name.as_deref().unwrap_or_default();
    let is_named_web = name.split('-').any(|word| WEB_NAMES.contains(&word));
    let is_declared = port.app_protocol.as_deref().is_some_and(|protocol| WEB_NAMES.contains(&protocol));
    !OTHER_NAMES.iter().any(|other| name.contains(other))
        && (is_named_web || is_declared || WEB_NUMBERS.contains(&port.port))
}

/// The most external way in which a port is exposed, and its port number there.
fn exposure(service: &Service, spec: &ServiceSpec, port: &ServicePort) -> Option<(Exposure, i32)> {
    let balancer = service.status.as_ref().and_then(|status| status.load_balancer.as_ref()?.ingress.as_ref());
    let balancer = || balancer.into_iter().flatten();
    let external_ips = balancer().filter_map(|one| one.ip.as_ref()).chain(spec.external_ips.iter().flatten());
    let external_ips: Vec<IpAddr> = external_ips.filter_map(|address| address.parse().ok()).collect();
    let cluster_ips: Vec<IpAddr> =
        spec.cluster_ips.iter().flatten().filter_map(|address| address.parse().ok()).collect();
    match (balancer().find_map(|one| one.hostname.clone()), port.node_port) {
        _ if !external_ips.is_empty() => Some((Exposure::Addresses(external_ips), port.port)),
        (Some(name), _) => Some((Exposure::Named(name), port.port)),
        (None, Some(number)) => Some((Exposure::EveryNode, number)),
        (None, None) => (!cluster_ips.is_empty()).then_some((Exposure::Inside(cluster_ips), port.port)),
    }
}
