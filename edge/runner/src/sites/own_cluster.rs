use std::net::IpAddr;

use belay_cluster::{Exposure, Published};
use belay_facts::{ClusterFacts, Destination, KubeNode};
use url::Host;

use crate::facts::admin_api::{api_behind, open_api};

/// Returns those of the hosts that this cluster itself serves. The list is empty if there is no K3s server or its API
/// does not respond.
pub async fn hosts_served_by_cluster(node: Option<&Destination>, hosts: &[String]) -> Vec<String> {
    let Ok((_link, api)) = open_api("the server", node).await else { return Vec::new() };
    let Ok(published) = api.published().await else { return Vec::new() };
    let mut inside = Vec::new();
    for host in hosts {
        let addresses: Vec<IpAddr> = match tokio::net::lookup_host((host.trim_matches(['[', ']']), 0)).await {
            Ok(found) => found.map(|address| address.ip()).collect(),
            Err(_) => Vec::new(),
        };
        if is_inside(host, &addresses, &published) && !inside.contains(host) {
            inside.push(host.clone());
        }
    }
    inside
}

/// Adds to the cluster facts what the health check `routes` cannot monitor. `node` is the cluster's server.
pub async fn add_unwatched(node: Option<&Destination>, cluster: &mut ClusterFacts) {
    let read = async {
        let mut link = belay_node::Link::open("the server", node).await?;
        if link.has_plan_only_key() {
            return Ok(None);
        }
        Ok::<_, crate::records::error::RunError>(Some(api_behind(&mut link).await?.published().await?))
    };
    let of_nodes = cluster.nodes.iter().flat_map(KubeNode::addresses).cloned().collect();
    cluster.unwatched = match read.await {
        Ok(Some(published)) => published.unwatched(&of_nodes),
        // For a planner, the node has added this to the facts.
        Ok(None) => return,
        Err(why) => vec![format!("unknown, because the Ingress routes could not be listed: {why}")],
    };
}

fn is_inside(host: &str, addresses: &[IpAddr], published: &Published) -> bool {
    let is_service = [".svc", ".cluster.local"].iter().any(|end| host.ends_with(end));
    let is_name = matches!(Host::parse(host), Ok(Host::Domain(_)));
    let is_site = is_name && published.places.iter().any(|place| place.host.eq_ignore_ascii_case(host));
    let is_endpoint = published.endpoints.iter().any(|endpoint| match &endpoint.exposure {
        Exposure::Addresses(own) | Exposure::Inside(own) => own.iter().any(|address| addresses.contains(address)),
        Exposure::Named(name) => name.eq_ignore_ascii_case(host),
        Exposure::EveryNode => false,
    });
    is_service || is_site || is_endpoint
}

#[cfg(test)]
mod tests {
    use belay_cluster::{IngressEndpoint, Place};

    use super::*;

    #[test]
    fn sites_and_load_balancers_of_the_cluster_are_inside() {
        let mut published = Published::default();
        published.places = vec![Place { host: "ntfy.home".into(), path: "/".into() }];
        let exposure = Exposure::Addresses(vec!["192.0.2.10".parse().unwrap()]);
        published.endpoints =
            vec![IngressEndpoint { exposure, port: 443, is_controller: true, service: String::new() }];
        let inside = |host: &str, address: &str| is_inside(host, &[address.parse().unwrap()], &published);
        assert!(inside("ntfy.home", "192.0.2.99") && inside("mail.home", "192.0.2.10"));
        assert!(inside("ntfy.tools.svc", "192.0.2.99") && !inside("ntfy.sh", "192.0.2.99"));
    }
}
