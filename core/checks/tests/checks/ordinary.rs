//! Tests common setups of real servers, each with the finding that it should or should not get.

use belay_checks::{Finding, Verdict};
use serde_json::{Value as Json, json};

use crate::fixture::Fixture;

fn finding(rule: &str, patch: Json) -> Option<Finding> {
    Fixture::patched(patch).finding(rule)
}

fn key(key: &str, value: &str) -> Json {
    json!({ "keys": [{ "key": key, "values": [value], "source": "/etc/rancher/k3s/config.yaml", "line": 2, "append": false }] })
}

#[test]
fn a_mode_without_quotes_is_shown_as_the_mode_that_the_file_gets() {
    let config = key("write-kubeconfig-mode", "416");
    let found = finding("belay-kubeconfig-mode-unquoted", json!({ "node": { "config": config } })).unwrap();
    assert_eq!(found.evidence, ["/etc/rancher/k3s/config.yaml:2: the file has mode 0416"]);
}

#[test]
fn a_setting_in_a_file_of_a_component_is_found_at_its_line() {
    let setting = |component: &str, name: &str, value: &str| {
        json!({ "node": { "config": { "components": [{ "component": component, "name": name, "value": value,
            "source": "/etc/rancher/k3s/own.yaml", "line": 7 }] } } })
    };
    let mut gate = setting("kubelet", "featureGates.SidecarContainers", "true");
    gate["edge"] = json!({ "from": "v1.36.5+k3s1", "to": "v1.37.1+k3s1" });
    let found = finding("belay-gates-gone-1-37", gate).unwrap();
    assert!(found.evidence[0].starts_with("/etc/rancher/k3s/own.yaml:7: kubelet SidecarContainers"), "{found:?}");
    let mut scheduler = setting("kube-scheduler", "apiVersion", "kubescheduler.config.k8s.io/v1beta3");
    scheduler["edge"] = json!({ "from": "v1.28.15+k3s1", "to": "v1.29.15+k3s1" });
    let found = finding("belay-scheduler-config-gone", scheduler).unwrap();
    assert!(found.evidence[0].starts_with("/etc/rancher/k3s/own.yaml:7: "), "{found:?}");
}

/// There must be one finding with the real cause, and none that advises to move the binary.
#[test]
fn users_of_a_read_only_system_were_told_to_move_to_another_file_system() {
    let disk = json!({ "read_only": true, "exchange": false });
    let patch = json!({ "node": { "disks": { "binary": disk }, "binary": { "resolved": "/usr/bin/k3s" } } });
    assert_eq!(finding("belay-exchange-impossible", patch.clone()), None);
    assert!(finding("belay-binary-on-read-only-system", patch).is_some());
}

#[test]
fn values_that_the_chart_of_the_target_ignores_are_found() {
    let values = |key: &str| {
        json!({ "cluster": { "chart_values": [{ "chart": "traefik", "keys": [key] }] },
            "edge": { "from": "v1.35.1+k3s1", "to": "v1.35.9+k3s1" } })
    };
    for old in ["ports.web.redirections", "providers.kubernetesIngressNginx"] {
        let found = finding("belay-traefik-values-moved", values(old)).unwrap();
        assert!(found.evidence[0].contains(old), "{found:?}");
    }
    assert_eq!(finding("belay-traefik-values-moved", values("ports.web.http.redirections")), None);
}

#[test]
fn servers_with_their_own_gateway_api_get_no_warning() {
    let patch = json!({ "node": { "config": key("disable", "gateway-api-crd") }, "cluster": { "gateway_api": "experimental" },
        "edge": { "from": "v1.36.5+k3s1", "to": "v1.37.1+k3s1" } });
    for rule in ["belay-gateway-api-taken-over", "belay-disable-item-unknown"] {
        assert_eq!(finding(rule, patch.clone()), None, "{rule}");
    }
}

/// The provisioner creates a volume only if its path begins with `namespace/claim/`, including the last slash.
#[test]
fn a_path_pattern_must_lead_below_namespace_and_claim() {
    let class = |pattern: &str| {
        let class = json!({ "name": "own", "provisioner": "rancher.io/local-path", "path_pattern": pattern, "any_pattern": false });
        json!({ "cluster": { "storage_classes": [class] } })
    };
    let rule = "belay-local-path-pattern";
    assert!(finding(rule, class("{{ .PVC.Namespace }}/{{ .PVC.Name }}")).is_some());
    assert_eq!(finding(rule, class("{{ .PVC.Namespace }}/{{ .PVC.Name }}/data")), None);
}

#[test]
fn a_missing_one_of_two_node_addresses_is_found() {
    let node = |addresses: Json| json!({ "node": { "config": key("node-ip", "10.77.0.11,2001:db8::7"), "around": { "addresses": addresses } } });
    assert!(finding("belay-node-ip-gone", node(json!(["10.77.0.11"]))).is_some());
    assert_eq!(finding("belay-node-ip-gone", node(json!(["10.77.0.11", "2001:db8::7"]))), None);
}

/// Regression: one unreadable file led to sixty unknown findings without its name, most of them about versions that the server
/// had left long ago.
#[test]
fn findings_about_an_unreadable_file_name_it_and_ignore_old_versions() {
    let why = "/etc/rancher/k3s/config.yaml: line 8 is not valid YAML";
    let patch = |newer: Json| {
        json!({ "node": { "config": { "unreadable": [why] }, "process": { "newer_files": newer } },
            "edge": { "from": "v1.35.4+k3s1", "to": "v1.36.3+k3s1" } })
    };
    let findings = Fixture::patched(patch(json!([]))).check();
    let unknown = || findings.iter().filter(|finding| finding.verdict == Verdict::Unknown);
    let without_cause: Vec<&str> = unknown()
        .filter(|finding| !finding.evidence.iter().any(|seen| seen.contains(why)))
        .map(|finding| finding.rule.as_str())
        .collect();
    assert!(without_cause.is_empty(), "{without_cause:?}");
    let about_the_past: Vec<&str> = unknown()
        .map(|finding| finding.rule.as_str())
        .filter(|rule| {
            rule.contains("-gone") && !["belay-node-ip-gone", "belay-gates-gone"].contains(rule) || rule.contains("psp")
        })
        .collect();
    assert!(about_the_past.is_empty(), "{about_the_past:?}");
}

/// K3s goes on running, but its next start fails, whatever its version.
#[test]
fn a_flag_removed_long_ago_blocks_if_it_was_added_to_the_unit_since_the_start() {
    let with = |since: bool| {
        let key =
            json!({ "key": "flannel-backend", "values": ["wireguard"], "source": "unit", "line": 0, "append": false });
        json!({ "node": { "config": { "keys": [key] }, "unit": { "written_since": since } } })
    };
    assert!(finding("belay-flannel-wireguard-gone", with(true)).is_some());
    assert_eq!(finding("belay-flannel-wireguard-gone", with(false)), None);
}

#[test]
fn servers_are_compared_by_their_values() {
    let config = |key: &str, values: &[&str]| json!({ "keys": [{ "key": key, "values": values, "source": "unit", "line": 0, "append": false }] });
    let differ = |key: &str, first: &[&str], second: &[&str]| {
        let patch = json!({ "node": { "config": config(key, first) }, "second": { "name": "n2", "config": config(key, second) } });
        finding("belay-critical-config-mismatch", patch).map(|found| found.evidence)
    };
    assert_eq!(
        differ("cluster-cidr", &["10.42.0.0/16", "2001:DB8:42:0::/56"], &["10.42.0.0/16, 2001:db8:42::/56"]),
        None
    );
    assert_eq!(differ("flannel-backend", &["vxlan"], &[]), None);
    assert_eq!(differ("cluster-dns", &[], &["10.43.0.10"]), None);
    assert_eq!(differ("secrets-encryption", &["True"], &["1"]), None);
    assert_eq!(differ("secrets-encryption", &["false"], &[]), None);
    assert_eq!(differ("flannel-backend", &["vxlan"], &["host-gw"]).unwrap(), ["n2 has flannel-backend: host-gw"]);
    // The first range is that of the main address family.
    assert!(differ("cluster-cidr", &["10.42.0.0/16,fd00::/56"], &["fd00::/56,10.42.0.0/16"]).is_some());
}

#[test]
fn only_the_address_of_one_node_is_a_bad_address_to_join() {
    let warns = |url: &str| {
        let mut nodes = Fixture::base().facts["cluster"]["nodes"].clone();
        nodes[0]["address"] = json!("192.0.2.1");
        nodes[0]["other_addresses"] = json!(["2001:db8::1"]);
        let patch = json!({ "node": { "config": key("server", url) }, "cluster": { "nodes": nodes } });
        finding("belay-join-url-on-server", patch).is_some()
    };
    assert!(["https://192.0.2.1:6443", "https://[2001:db8::1]:6443", "https://n1:6443"].into_iter().all(warns));
    assert!(!["https://192.0.2.100:6443", "https://n10:6443", "https://k3s.example.org"].into_iter().any(warns));
}

#[test]
fn a_certificate_is_valid_in_the_second_of_its_issue() {
    let mut fixture = Fixture::base();
    fixture.facts["taken_at"] = json!("2026-04-28T09:12:44.5Z");
    assert_eq!(fixture.finding("belay-certificate-invalid"), None);
    fixture.facts["taken_at"] = json!("2026-04-28T09:12:43.9Z");
    assert!(fixture.finding("belay-certificate-invalid").is_some());
}

#[test]
fn facts_from_before_the_kernels_log_was_read_do_not_block() {
    assert_eq!(finding("belay-kernel-log-missing", json!({ "node": { "around": { "kernel_log": null } } })), None);
}

#[test]
fn an_unknown_finding_claims_nothing() {
    let patch = json!({ "node": { "config": { "unreadable": ["line 8 is not valid YAML"] } } });
    let found = finding("belay-agentless-server", patch).unwrap();
    assert_eq!(found.evidence, ["not known: node.config", "line 8 is not valid YAML"]);
}
