//! Belay's probes do no harm, and the release is not blamed for what Belay has broken.

use belay_facts::Span;
use belay_operations::{Exit, Request};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;

use crate::applications::DOMAIN;
use crate::cluster::{Cluster, NEW, Shared};
use crate::objects::key_of;
use crate::operations::{Operation, World, upgrade, upgrade_with_restarts};
use crate::replica_sets::Start;
use crate::sandbox::in_sandbox;

/// The status with which the application behind the load balancer responds.
pub type Site = fn(&Cluster) -> u16;

pub async fn serve_site(cluster: Shared, site: Site) {
    let listener = TcpListener::bind("127.0.0.11:80").await.unwrap();
    while let Ok((mut stream, _)) = listener.accept().await {
        let mut request = [0; 4096];
        if stream.read(&mut request).await.is_ok() && request.starts_with(b"GET") {
            cluster.lock().site_requests += 1;
            let request = String::from_utf8_lossy(&request);
            let host = request.lines().find_map(|line| line.strip_prefix("host: ")).filter(|it| it.ends_with(DOMAIN));
            let status = host.map_or_else(|| site(&cluster.lock()), |host| cluster.lock().route(host));
            let response = format!("HTTP/1.1 {status} -\r\ncontent-length: 0\r\nconnection: close\r\n\r\n");
            let _ = stream.write_all(response.as_bytes()).await;
        }
    }
}

fn world(objects: &[(&str, Value)]) -> World {
    World::new(Cluster::of_servers(1))
        .with(|it| it.objects.extend(objects.iter().map(|(resource, it)| (key_of(resource, it), it.clone()))))
}

fn world_with_site(site: Site) -> World {
    let service = json!({
        "metadata": { "namespace": "shop", "name": "front" }, "spec": { "type": "LoadBalancer", "ports": [{ "port": 80 }] },
        "status": { "loadBalancer": { "ingress": [{ "ip": "127.0.0.11" }] } },
    });
    world(&[("services", service)]).with(|it| it.site = Some(site))
}

fn upgrade_with_soak() -> Operation {
    let Operation::Request(Request::Upgrade(mut asked), mode) = upgrade() else { panic!("no upgrade") };
    asked.soak = Span::seconds(10);
    Operation::Request(Request::Upgrade(asked), mode)
}

#[test]
fn an_external_database_gets_three_connections() {
    in_sandbox(|| {
        let metadata = json!({ "namespace": "shop", "name": "db", "labels": { "kubernetes.io/service-name": "db" } });
        let slice = json!({ "metadata": metadata, "addressType": "IPv4", "ports": [{ "port": 3306 }], "endpoints": [{ "addresses": ["192.0.2.7"] }] });
        let ending = world(&[("services", json!({ "metadata": metadata, "spec": {} })), ("endpointslices", slice)])
            .run(&upgrade_with_soak());
        let connections = ending.world.cluster.connections.iter().filter(|it| *it == "192.0.2.7:3306").count();
        assert_eq!((ending.exit, connections), (Some(Exit::Done), 3), "{}", ending.output);
    });
}

#[test]
fn a_protected_route_gets_two_requests_and_still_causes_a_rollback_if_it_opens() {
    in_sandbox(|| {
        let ending = world_with_site(|_| 401).run(&upgrade_with_soak());
        assert_eq!((ending.exit, ending.world.cluster.site_requests), (Some(Exit::Done), 2), "{}", ending.output);
        let ending = world_with_site(|it| if it.nodes[0].version == NEW { 200 } else { 401 }).run(&upgrade());
        assert_eq!(ending.exit, Some(Exit::WentBack), "{}", ending.output);
    });
}

#[test]
fn a_route_that_a_restart_has_broken_ends_the_run_before_the_stop() {
    in_sandbox(|| {
        let world = world_with_site(|it| if it.restarts.writes == 0 { 200 } else { 404 });
        let ending = world.with(|it| it.add_operator("front", Start::Works)).run(&upgrade_with_restarts());
        assert!(!ending.world.cluster.was_disrupted(), "{}", ending.output);
        assert!(ending.output.contains("returned 200 before, and now returns 404"), "{}", ending.output);
    });
}
