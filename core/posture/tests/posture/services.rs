//! Which changes of a Service take a release back.

use belay_posture::{Exposure, Reading, compare};

/// From `TYPE;PORTS;ADDRESSES;SOURCE RANGES`.
fn reading(text: &str) -> Reading {
    let part = |at| text.split(';').nth(at).unwrap_or_default();
    let set = |at| part(at).split_whitespace().map(str::to_owned).collect();
    let exposure = Exposure { kind: part(0).to_owned(), ports: set(1), addresses: set(2), source_ranges: set(3) };
    Reading { services: Some([("traefik".to_owned(), exposure)].into()), ..Reading::default() }
}

fn goes_back(before: &str, now: &str) -> bool {
    compare(&reading(before), &reading(now), &[]).cause().is_some()
}

#[test]
fn a_wider_service_takes_the_release_back_and_a_narrower_one_does_not() {
    for (narrow, wide) in [
        ("", "NodePort;80"),
        ("ClusterIP;80", "LoadBalancer;80"),
        ("NodePort;80", "LoadBalancer;80"),
        ("ClusterIP;80", "ClusterIP;80;192.0.2.1"),
        ("LoadBalancer;80", "LoadBalancer;80 8080"),
        ("LoadBalancer;80;;10.0.0.0/8", "LoadBalancer;80"),
        ("LoadBalancer;80;;10.0.0.0/16", "LoadBalancer;80;;10.0.0.0/8"),
        ("LoadBalancer;80;;10.0.0.0/8", "LoadBalancer;80;;10.0.0.0/8 fd00::/8"),
    ] {
        assert_eq!((goes_back(narrow, wide), goes_back(wide, narrow)), (true, false), "{narrow} and {wide}");
    }
    assert!(
        !goes_back("ClusterIP;53", "ClusterIP;53 9153") && !goes_back("LoadBalancer;80;;0.0.0.0/0", "LoadBalancer;80")
    );
}

#[test]
fn the_cause_names_what_changed_and_can_be_accepted_and_an_unread_service_is_none() {
    let (before, now) = (reading("LoadBalancer;80;;10.0.0.0/8"), reading("LoadBalancer;80"));
    let says = "the Service kube-system/traefik is exposed more widely (source ranges: 10.0.0.0/8 → any)";
    assert_eq!(compare(&before, &now, &[]).cause().as_deref(), Some(says));
    assert_eq!(compare(&before, &now, &["belay-posture-service-traefik".to_owned()]).cause(), None);
    assert_eq!(compare(&Reading::default(), &now, &[]).cause(), None);
}
