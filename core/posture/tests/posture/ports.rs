use std::collections::BTreeSet;
use std::net::SocketAddr;

use belay_posture::{Comparison, OpenPort, Ports, Protocol, Reading, asked_ports, compare};

fn unsifted(open: &[&str]) -> Reading {
    let port = |text: &&str| {
        let at: SocketAddr = text.parse().unwrap();
        OpenPort { protocol: Protocol::Tcp, port: at.port(), address: at.ip() }
    };
    let ports = Ports {
        open: open.iter().map(port).collect(),
        usual: [6443, 10250].into(),
        configured: [2381].into(),
        random: (32768, 60999),
        sifted: false,
    };
    Reading { ports: Some(ports), ..Reading::default() }
}

/// A Service has the node port 8080.
fn with(open: &[&str]) -> Reading {
    let mut reading = unsifted(open);
    reading.ports.as_mut().unwrap().sift(&[8080].into(), &["10.42.1.0/24".to_owned(), "fd42::/64".to_owned()]);
    reading
}

fn between(before: &[&str], now: &[&str]) -> Comparison {
    compare(&with(before), &with(now), &[])
}

#[test]
fn a_new_port_takes_a_release_back_unless_it_is_accepted() {
    let (before, now) = (with(&["[::]:6443"]), with(&["[::]:6443", "[::]:10255"]));
    let comparison = compare(&before, &now, &["belay-posture-port-10256".to_owned()]);
    assert_eq!(comparison.cause().unwrap(), "port 10255/tcp is open on all addresses");
    assert_eq!(comparison.accept_options(), "--accept 'belay-posture-port-10255=REASON@DATE'");
    for name in ["belay-posture-port-10255", "belay-posture-ports"] {
        let accepted = compare(&before, &now, &[name.to_owned()]);
        assert_eq!(accepted.worse[0].to_string(), "port 10255/tcp is open on all addresses; accepted");
    }
    assert_eq!(compare(&now, &before, &[]).better[0].says, "port 10255/tcp is closed");
}

#[test]
fn ports_of_workloads_are_no_change() {
    let comparison = between(&["[::]:31000"], &["[::]:8080", "[::]:32000", "10.42.1.5:80", "[fd42::5]:80"]);
    assert_eq!(comparison.summary().split(", ").next(), Some("1 unchanged"));
    assert!(between(&[], &["10.42.2.5:80"]).cause().is_some());
}

#[test]
fn without_the_services_a_new_port_is_only_shown() {
    let comparison = compare(&with(&[]), &unsifted(&["[::]:8080"]), &[]);
    assert_eq!((comparison.cause(), comparison.worse.len()), (None, 1));
}

#[test]
fn a_port_that_is_usual_or_configured_or_was_about_to_open_takes_nothing_back() {
    let mut before = with(&[]);
    before.values.insert("kubelet.read-only-port".to_owned(), "10255".to_owned());
    let comparison = compare(&before, &with(&["[::]:10250", "[::]:10255", "192.0.2.7:2381"]), &[]);
    assert_eq!((comparison.cause(), comparison.different.len()), (None, 2));
    assert_eq!(comparison.worse[0].to_string(), "port 2381/tcp is open on 192.0.2.7; set by your configuration");
}

#[test]
fn a_port_that_the_kernel_chooses_may_move_but_hides_no_other() {
    let moved = between(&["[::]:40001"], &["[::]:45000"]);
    assert_eq!((moved.worse.len(), moved.better.len(), moved.different.len()), (0, 0, 1));
    assert!(between(&["[::]:40001"], &["[::]:10255"]).cause().is_some());
    assert_eq!(between(&[], &["[::]:45000"]).accept_options(), "--accept 'belay-posture-ports=REASON@DATE'");
}

#[test]
fn another_family_of_addresses_is_no_new_port() {
    assert_eq!(between(&["0.0.0.0:9000"], &["[::]:9000"]).same, 1);
    assert_eq!(between(&["192.0.2.7:9000"], &["[::]:9000"]).different.len(), 1);
}

#[test]
fn settings_ask_for_ports_by_number_or_by_their_meaning() {
    for (carrier, name, value, ports) in [
        ("", "etcd-expose-metrics", "true", &[2381][..]),
        ("", "etcd-expose-metrics", "false", &[]),
        ("", "token", "a:10255", &[]),
        ("kubelet-arg", "read-only-port", "10255", &[10255]),
        ("kubelet-arg", "readOnlyPort", "0", &[]),
        ("kube-scheduler-arg", "bind-address", "0.0.0.0", &[10259]),
        ("kube-scheduler-arg", "bind-address", "::1", &[]),
        ("etcd-arg", "listen-metrics-urls", "http://127.0.0.1:2381,http://0.0.0.0:2391", &[2391]),
    ] {
        assert_eq!(asked_ports(carrier, name, value), BTreeSet::from_iter(ports.iter().copied()), "{name}={value}");
    }
}
