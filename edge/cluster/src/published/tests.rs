use proptest::prelude::*;
use serde_json::{Value, json};

use super::*;

fn object(spec: Value) -> DynamicObject {
    serde_json::from_value(json!({ "metadata": { "name": "r", "namespace": "shop" }, "spec": spec })).unwrap()
}

fn traefik(rule: &str) -> Routes {
    let route = object(json!({ "entryPoints": ["staff"], "routes": [{ "match": rule }] }));
    Routes { of_traefik: vec![route], ..Routes::default() }
}

fn places(routes: &Routes) -> Vec<String> {
    routes.places().0.keys().map(Place::to_string).collect()
}

fn service(name: &str, ports: Value, balancer: Value) -> Service {
    serde_json::from_value(
        json!({ "metadata": { "name": name }, "spec": { "ports": ports, "clusterIPs": ["10.43.0.9"] },
        "status": { "loadBalancer": { "ingress": balancer } } }),
    )
    .unwrap()
}

fn shop(services: &[Service]) -> Published {
    Published::new(services, &traefik("Host(`shop.example`)"))
}

#[test]
fn the_hosts_and_paths_of_an_ingress_are_found() {
    let backend = json!({ "service": { "name": "web", "port": { "number": 80 } } });
    let path = |path: &str| json!({ "path": path, "pathType": "Prefix", "backend": backend });
    let ingress = json!({ "spec": { "defaultBackend": backend, "rules": [
        { "host": "shop.example", "http": { "paths": [path("/"), path("/api(/|$)(.*)")] } },
        { "host": "*.farm.example", "http": { "paths": [path("")] } },
        { "http": { "paths": [path("/status")] } },
        { "host": "bare.example" },
    ] } });
    let routes = Routes { ingresses: vec![serde_json::from_value(ingress).unwrap()], ..Routes::default() };
    assert_eq!(places(&routes), ["/", "/status", "belay.farm.example/", "shop.example/", "shop.example/api"]);
}

#[test]
fn every_host_and_path_of_a_rule_is_found() {
    for (rule, expected) in [
        ("Host(`shop.example`)", &["shop.example/"][..]),
        ("Host(`a`) && PathPrefix(`/api`)", &["a/api"]),
        ("Host(`a`) && (PathPrefix(`/x`) || PathPrefix(`/y`))", &["a/x", "a/y"]),
        ("(Host(`a`) || Host(`b`)) && Path(`/x`)", &["a/x", "b/x"]),
        ("PathPrefix(`/x`) && Host(`a`, `b`)", &["a/x", "b/x"]),
        ("Host(`a`) || Host(`b`) && Path(`/x`)", &["a/", "b/x"]),
        ("Host(\"a\") && !PathPrefix(`/x`) && Method(`GET`)", &["a/"]),
        ("Host(`a`) && PathRegexp(`^/v1/.*(x||y)`)", &["a/v1/"]),
        ("HostRegexp(`.+`)", &[]),
        ("PathPrefix(`/dashboard`)", &["/dashboard"]),
    ] {
        assert_eq!(places(&traefik(rule)), expected, "{rule}");
    }
}

#[test]
fn an_http_route_has_its_own_hosts_or_those_of_its_gateway() {
    let rules = json!([{ "matches": [{ "path": { "value": "/a" } }, { "path": { "value": "/b" } }] }, {}]);
    let listeners = json!([{ "protocol": "HTTPS", "hostname": "farm" }, { "protocol": "TCP", "hostname": "db" }]);
    let routes = Routes {
        http_routes: vec![
            object(json!({ "hostnames": ["shop"], "rules": rules })),
            object(json!({ "parentRefs": [{ "name": "r" }], "rules": [{}] })),
        ],
        gateways: vec![object(json!({ "listeners": listeners }))],
        ..Routes::default()
    };
    assert_eq!(places(&routes), ["farm/", "shop/", "shop/a", "shop/b"]);
}

#[test]
fn only_web_ports_get_requests_and_an_application_only_its_own() {
    let at = || json!([{ "ip": "192.0.2.1" }]);
    let ports = json!([{ "name": "web", "port": 80 }, { "name": "staff", "port": 9443 }, { "name": "mqtt", "port": 1883 },
        { "name": "ssh", "port": 22 }, { "name": "websecure", "port": 443, "protocol": "UDP" }]);
    let published = shop(&[
        service("traefik", ports, at()),
        service("pihole", json!([{ "port": 8080 }]), at()),
        service("postgres", json!([{ "port": 5432 }]), at()),
        service("broker", json!([{ "name": "mqtts", "port": 443 }]), at()),
        service("backend", json!([{ "name": "http", "port": 80 }]), json!([])),
    ]);
    let asked: Vec<String> = published
        .endpoints
        .iter()
        .map(|endpoint| format!("{} {}", endpoint.port, published.places_at(endpoint)[0]))
        .collect();
    assert_eq!(asked, ["80 shop.example/", "8080 /", "9443 shop.example/"]);
}

#[test]
fn a_controller_is_asked_at_its_outermost_entrance() {
    let endpoint = |name, port: Value, balancer| {
        let endpoint = shop(&[service(name, json!([port]), balancer)]).endpoints.remove(0);
        assert!(endpoint.is_controller);
        (endpoint.exposure, endpoint.port)
    };
    let (plain, on_nodes) = (json!({ "port": 80 }), json!({ "port": 80, "nodePort": 30080 }));
    assert_eq!(
        endpoint("traefik", on_nodes.clone(), json!([{ "hostname": "lb" }])),
        (Exposure::Named("lb".into()), 80)
    );
    assert_eq!(endpoint("ingress-nginx", on_nodes.clone(), json!([])), (Exposure::EveryNode, 30080));
    assert_eq!(endpoint("unknown", on_nodes, json!([])), (Exposure::EveryNode, 30080));
    assert_eq!(endpoint("traefik", plain, json!([])), (Exposure::Inside(vec!["10.43.0.9".parse().unwrap()]), 80));
}

#[test]
fn what_belay_cannot_watch_is_named() {
    let unwatched = |published: Published| published.unwatched(&BTreeSet::from(["192.0.2.1".to_owned()])).join("; ");
    let controller = |balancer| [service("traefik", json!([{ "port": 80 }]), balancer)];
    let on_node = || controller(json!([{ "ip": "192.0.2.1" }]));
    assert_eq!(unwatched(shop(&on_node())), "");
    assert_eq!(unwatched(shop(&[])), "shop.example/: no ingress controller Service has an HTTP or HTTPS port");
    assert!(unwatched(shop(&controller(json!([])))).starts_with("shop.example/: the tunnel or host port"));
    assert!(unwatched(shop(&controller(json!([{ "ip": "192.0.2.99" }])))).contains("whether 192.0.2.99 is announced"));
    let of_rule = |rule: &str| unwatched(Published::new(&on_node(), &traefik(rule)));
    assert_eq!(of_rule("HostRegexp(`.+`)"), "IngressRoute shop/r: the host is a pattern");
    let many: Vec<String> = (100..201).map(|number| format!("Host(`h{number}`)")).collect();
    assert_eq!(of_rule(&many.join("||")), "h200/: Belay probes only the first 100 hosts and paths");
}

proptest! {
    #[test]
    fn any_rule_is_read_to_its_end(rule in r"(Host|Path|\(|\)|`|a|,| |&&|\|\||!|é){0,60}") {
        prop_assert!(traefik(&rule).places().0.keys().all(|place| place.path.starts_with('/')));
    }
}

#[test]
fn a_controller_of_any_name_is_found_by_the_address_of_its_ingress() {
    let ingress = json!({ "spec": { "rules": [{ "host": "shop.example", "http": { "paths": [] } }] },
        "status": { "loadBalancer": { "ingress": [{ "ip": "192.0.2.1" }] } } });
    let routes = Routes { ingresses: vec![serde_json::from_value(ingress).unwrap()], ..Routes::default() };
    let at = |name, port: u16, ip: &str| service(name, json!([{ "port": port }]), json!([{ "ip": ip }]));
    let mut inside = service("api-gateway", json!([{ "port": 8443 }]), json!([]));
    inside.spec.as_mut().unwrap().type_ = Some("ClusterIP".to_owned());
    let services =
        [at("pomerium", 80, "192.0.2.1"), at("wiki", 8080, "192.0.2.1"), at("blog", 443, "192.0.2.2"), inside];
    let endpoints: Vec<(u16, bool)> = Published::new(&services, &routes)
        .endpoints
        .iter()
        .map(|endpoint| (endpoint.port, endpoint.is_controller))
        .collect();
    assert_eq!(endpoints, [(80, true), (8080, false), (443, false)]);
}

#[test]
fn a_route_is_found_again_by_its_url() {
    let service: Service = serde_json::from_value(serde_json::json!({
        "metadata": { "name": "traefik" }, "spec": { "externalIPs": ["2001:db8::1"], "ports": [{ "port": 8080 }] },
    }))
    .unwrap();
    let published = Published::new(&[service], &traefik("Host(`shop.example`) || PathPrefix(`/a`)"));
    let then = published.objects_at(&published.endpoints[0], &published.places[0]);
    let publishers = |url| published.objects_now(url, "[2001:db8::1]:8080", &then).publishers.len();
    assert_eq!(
        ["http://shop.example:8080/", "http://[2001:db8::1]:8080/a", "http://farm.example:8080/"].map(publishers),
        [2, 2, 0]
    );
}
