use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

use belay_cluster::{Exposure, IngressEndpoint};
use belay_facts::ErrorCode;
use belay_node::{Link, LinkError};
use belay_steps::KnownSite;

use super::client::{Reached, SiteClient};
use crate::facts::read_error::ReadError;

/// The load balancer addresses and ports that serve these routes.
pub fn endpoints_of(known: &[KnownSite]) -> BTreeSet<String> {
    known.iter().map(|known| known.site.endpoint.clone()).collect()
}

/// Creates a client for the routes on these load balancer ports. If the node is another machine, the requests are
/// forwarded through it.
///
/// # Errors
/// If a port cannot be forwarded.
pub(crate) async fn site_client(link: &Link, endpoints: BTreeSet<String>) -> Result<SiteClient, ReadError> {
    let mut reached = BTreeMap::new();
    for endpoint in endpoints {
        let to = reach_endpoint(link, &endpoint).await?;
        reached.extend(to.map(|to| (endpoint, to)));
    }
    SiteClient::new(&reached).map_err(|error| ReadError { code: ErrorCode::Internal, why: error.to_string() })
}

async fn reach_endpoint(link: &Link, endpoint: &str) -> Result<Option<Reached>, LinkError> {
    let forward = link.api_route(endpoint).await?.forward;
    let at = match forward {
        Some(port) => Some(SocketAddr::from(([127, 0, 0, 1], port))),
        None => tokio::net::lookup_host(endpoint).await.ok().and_then(|mut found| found.next()),
    };
    Ok(at.map(|at| Reached { at, forwarded: forward.is_some() }))
}

/// The hosts and ports at which a node with these addresses probes an endpoint, one per address family. The node's own
/// address is preferred, because that node is about to be upgraded.
pub fn nearest_addresses(endpoint: &IngressEndpoint, own: &[IpAddr]) -> Vec<String> {
    let addresses = match &endpoint.exposure {
        Exposure::Named(name) => return vec![format!("{name}:{}", endpoint.port)],
        Exposure::Addresses(addresses) | Exposure::Inside(addresses) => addresses.as_slice(),
        Exposure::EveryNode => own,
    };
    let nearest = |is_ipv6| {
        let of_family = || addresses.iter().filter(move |address| address.is_ipv6() == is_ipv6);
        of_family().find(|address| own.contains(address)).or_else(|| of_family().next())
    };
    [false, true]
        .into_iter()
        .filter_map(nearest)
        .map(|address| SocketAddr::new(*address, endpoint.port).to_string())
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_family_is_asked_at_the_node_s_own_address() {
        let addresses = |texts: &[&str]| texts.iter().map(|text| text.parse().unwrap()).collect::<Vec<IpAddr>>();
        let asked = |exposure| {
            nearest_addresses(
                &IngressEndpoint { exposure, port: 80, is_controller: true, service: String::new() },
                &addresses(&["192.0.2.2"]),
            )
        };
        let all = Exposure::Addresses(addresses(&["2001:db8::1", "192.0.2.1", "192.0.2.2"]));
        assert_eq!(asked(all), ["192.0.2.2:80", "[2001:db8::1]:80"]);
        assert_eq!(asked(Exposure::EveryNode), ["192.0.2.2:80"]);
        assert_eq!(asked(Exposure::Named("lb.example".into())), ["lb.example:80"]);
    }
}
