//! K3s is stopped for an upgrade only if it can start again.

use std::fs;
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt as _;

use belay_facts::RollbackMode;
use belay_steps::Stop;
use belay_wire::{FaultKind, Op};

use super::agent::agent;
use super::node::Node;
use crate::requests::inspect::inspect;

const ENV: &str = "etc/systemd/system/k3s-agent.service.env";

fn configure(node: &Node, text: &str) {
    fs::write(node.path("etc/rancher/k3s/config.yaml"), text.replace("ROOT", node.root.path().to_str().unwrap()))
        .unwrap();
}

fn missing(node: &Node) -> Vec<String> {
    let missing = inspect(&node.places).unwrap().node.around.unwrap().missing_inputs.unwrap();
    missing.iter().map(|why| why.replace(node.root.path().to_str().unwrap(), "ROOT")).collect()
}

fn staged_agent() -> Node {
    let node = agent();
    node.act(node.fence());
    node.act(node.stage());
    node
}

#[track_caller]
fn assert_not_stopped(node: &Node, why: &str) {
    let said = node.fault(Op::Stop(Stop), FaultKind::Refused);
    assert!(said.contains(why), "{said}");
    assert_eq!((node.active(), node.jobs()), (true, String::new()));
}

/// Regression: Belay stopped a healthy agent, and neither version could start.
#[test]
fn an_agent_whose_token_file_is_gone_is_not_stopped() {
    let node = staged_agent();
    configure(&node, "token-file: ROOT/token\n");
    fs::write(node.path("token"), "s3cret\n").unwrap();
    assert_eq!(missing(&node), [""; 0]);
    fs::write(node.path("token"), "\n").unwrap();
    assert_eq!(missing(&node), ["ROOT/token, which `token-file` names, is empty"]);
    fs::remove_file(node.path("token")).unwrap();
    assert_eq!(missing(&node), ["ROOT/token, which `token-file` names, is missing"]);
    assert_not_stopped(&node, "`token-file` names, is missing");
}

#[test]
fn an_agent_needs_a_token_and_a_server_unless_a_script_may_set_them() {
    let node = staged_agent();
    fs::write(node.path(ENV), "").unwrap();
    assert_not_stopped(&node, "no token is set (`token`, `token-file` or K3S_TOKEN); no server is set");
    let systemctl = fs::read_to_string(node.path("bin/systemctl")).unwrap();
    fs::write(node.path("bin/systemctl"), systemctl.replace("argv[]=", "argv[]=/usr/bin/env ")).unwrap();
    assert_eq!(missing(&node), [""; 0]);
}

#[test]
fn a_lost_password_stops_the_upgrade_unless_the_check_has_judged_it() {
    let mut node = staged_agent();
    fs::remove_file(node.path("etc/rancher/node/password")).unwrap();
    assert_not_stopped(&node, "password is missing");
    let facts = inspect(&node.places).unwrap().node;
    node.target.lacked = facts.around.unwrap().start_blockers(facts.role, &facts.config);
    node.act(Op::Stop(Stop));
}

#[test]
fn nothing_that_is_missing_holds_up_a_way_back_or_a_rollback() {
    for is_rollback in [false, true] {
        let mut node = staged_agent();
        configure(&node, "token-file: ROOT/token\n");
        if is_rollback {
            node.target.old_version = "v1.37.0+k3s1".parse().unwrap();
        } else {
            node.act(Op::Turn { seen: 0, class: RollbackMode::Swap, why: "a1.gate: kubelet".into() });
        }
        node.act(Op::Stop(Stop));
        assert!(!node.active());
    }
}

#[test]
fn a_server_that_the_agent_remembers_counts_until_another_one_is_configured() {
    let node = staged_agent();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let open = listener.local_addr().unwrap();
    // The resolver of this node knows one name.
    fs::write(node.path("bin/getent"), "#!/bin/sh\n[ $2 = s1 ] || exit 2\necho '127.0.0.1 STREAM s1'\n").unwrap();
    fs::set_permissions(node.path("bin/getent"), fs::Permissions::from_mode(0o755)).unwrap();
    configure(&node, &format!("server: https://s1:{}\n", open.port()));
    assert_eq!(missing(&node), [""; 0]);
    configure(&node, "server: https://gone:6443\n");
    assert_not_stopped(&node, "no server answers this agent at gone:6443");
    fs::create_dir_all(node.path("k3s/agent/etc")).unwrap();
    let remembered = format!(r#"{{"ServerURL": "https://gone:6443", "ServerAddresses": ["{open}"]}}"#);
    fs::write(node.path("k3s/agent/etc/k3s-agent-load-balancer.json"), remembered).unwrap();
    assert_eq!(missing(&node), [""; 0]);
    configure(&node, "server: https://other:6443\n");
    assert_eq!(missing(&node), ["no server answers this agent at other:6443"]);
}

#[test]
fn a_server_needs_the_files_that_it_reads_and_no_others() {
    let node = Node::new();
    node.forward(4);
    configure(
        &node,
        "server: https://gone:6443\nwrite-kubeconfig: ROOT/a\nlog: ROOT/b\nprivate-registry: ROOT/c\n\
         flannel-backend: none\nflannel-conf: ROOT/d\nkubelet-arg: [lock-file=ROOT/e]\n\
         kube-apiserver-arg: [audit-log-path=ROOT/f, encryption-provider-config=ROOT/k3s/server/cred/g,\n  \
         oidc-ca-file=ROOT/h, oidc-ca-file=ROOT/artifact]\n",
    );
    assert_eq!(missing(&node), [""; 0]);
    configure(&node, "agent-token-file: ROOT/a\nkube-apiserver-arg: [--admission-control-config-file=ROOT/b]\n");
    let expected =
        ["ROOT/a, which `agent-token-file` names, is missing", "ROOT/b, which `kube-apiserver-arg` names, is missing"];
    assert_eq!(missing(&node), expected);
    assert_not_stopped(&node, "`agent-token-file` names");
}

#[test]
fn with_node_id_adds_the_id_to_the_name() {
    let node = Node::new();
    let name = || crate::facts::discovery::Installation::find(&node.places).unwrap().unwrap().node_name(&node.places);
    fs::write(node.path("etc/rancher/node/id"), "0a1b2c3d\n").unwrap();
    for (setting, expected) in [("true", "shop-0a1b2c3d"), ("false", "shop")] {
        fs::write(node.path("etc/rancher/k3s/config.yaml"), format!("node-name: Shop\nwith-node-id: {setting}\n"))
            .unwrap();
        assert_eq!(name(), expected);
    }
}

#[test]
fn a_database_that_only_its_own_client_would_reach_is_refused() {
    let node = Node::new();
    fs::write(node.path("ca.der"), [0x30, 0x82]).unwrap();
    fs::write(node.path("ca.pem"), "-----BEGIN CERTIFICATE-----").unwrap();
    for (endpoint, more, why) in [
        ("postgres://k:s3^cret@db/k", "", "%XX"),
        ("postgres://k:s3 crät@db/k", "", "%XX"),
        ("postgres://k@db/k?password=s3;cret", "", "%XX"),
        ("postgres://db/k?connect_timeout=5s", "", "without a unit"),
        ("postgres://db/k?ssl=true", "", "no parameter `ssl`"),
        (
            "postgres://db/k?sslmode=require",
            "datastore-cafile: ROOT/gone.pem",
            "gone.pem, the CA for the database, is missing",
        ),
        ("postgres://db/k?sslmode=disable&sslrootcert=ROOT/ca.der", "", "is not in PEM"),
        ("postgres://db/k", "datastore-certfile: ROOT/ca.pem", "needs both"),
        ("mysql://k:s3cret@tcp(db)/k?tls=skip-verify", "datastore-cafile: ROOT/gone.pem", "is missing"),
        ("mysql://k:s3cret@tcp(db)/k?tls=required", "", "`tls` must be"),
        ("mysql://k:s3cret@tcp(db)/k?timeout=5", "", "`timeout` must be"),
        ("postgres://k:s3%5Ec@r=t!@db/k?connect_timeout=5", "datastore-cafile: ROOT/ca.pem", ""),
        ("postgres:///k?host=/run/postgresql", "datastore-cafile: ROOT/gone.pem", ""),
        ("mysql://k:s3^c?tls=x/t@tcp(db)/k?parseTime=True&timeout=5s", "", ""),
    ] {
        configure(&node, &format!("datastore-endpoint: '{endpoint}'\n{more}\n"));
        let said =
            inspect(&node.places).unwrap().node.config.refused.concat().replace(node.root.path().to_str().unwrap(), "");
        assert!(said.contains(why) && said.is_empty() == why.is_empty() && !said.contains("s3"), "{endpoint}: {said}");
    }
}

#[test]
fn registries_that_were_spoiled_after_the_check_keep_k3s_running() {
    let node = staged_agent();
    fs::write(node.path("etc/rancher/k3s/registries.yaml"), "mirrors: {quay.io: {endpoint: box}}").unwrap();
    assert_not_stopped(&node, "`mirrors.quay.io.endpoint` must be a list");
}

#[test]
fn a_drop_in_of_the_kubelet_counts_as_its_configuration() {
    let node = Node::new();
    let dir = node.path("k3s/agent/etc/kubelet.conf.d");
    fs::create_dir_all(&dir).unwrap();
    fs::write(dir.join("00-k3s-defaults.conf"), "featureGates: {OfThisRelease: true}\n").unwrap();
    fs::write(dir.join("50-own.conf"), "failCgroupV1: false\n").unwrap();
    let settings = inspect(&node.places).unwrap().node.config.components;
    assert_eq!(
        settings.iter().map(|it| format!("{}={}", it.name, it.value)).collect::<Vec<_>>(),
        ["failCgroupV1=false"]
    );
}
