//! The export of a whole node. `belay-config` has the tests of each place where a secret can hide.

use std::fs;
use std::os::unix::fs::symlink;

use super::node::{Node, k3s};
use crate::requests::config_export::config_export;

const PASSWORD: &str = "etc/rancher/node/password";

/// `§` stands for the secret.
const PLANTED: [(&str, &str); 9] = [
    ("etc/rancher/k3s/config.yaml", "my-key: §\nnode-ip: 10.0.0.1\n"),
    ("etc/rancher/k3s/config.yaml.d/join.yaml", "server: https://me:§@n1:6443\n"),
    ("etc/rancher/k3s/config.yaml.d/broken.yaml", "token: '§\n"),
    ("etc/rancher/k3s/registries.yaml", "mirrors: {docker.io: {endpoint: ['https://me:§@mirror']}}\n"),
    ("etc/systemd/system/k3s.service.env", "HTTPS_PROXY='http://me:§@proxy'\n"),
    ("etc/systemd/system/k3s.service.d/mine.conf", "[Service]\nEnvironment=MY_KEY=§\n"),
    ("k3s/server/manifests/shop/chart.yaml", "kind: HelmChart\nspec:\n  valuesContent: |\n    password: §\n"),
    ("k3s/agent/pod-manifests/pod", "kind: Pod\nargs: [§]\n"),
    (PASSWORD, "§-of-this-very-node\n"),
];

fn write(node: &Node, path: &str, text: &str) {
    fs::create_dir_all(node.path(path).parent().unwrap()).unwrap();
    fs::write(node.path(path), text).unwrap();
}

fn planted() -> Node {
    let node = Node::new();
    PLANTED.iter().for_each(|(path, text)| write(&node, path, &text.replace('§', "marker")));
    node
}

fn export(node: &Node) -> String {
    config_export(&node.places).unwrap()
}

#[test]
fn two_exports_are_equal_hold_no_secret_and_change_with_each_secret() {
    let node = planted();
    let mut earlier = export(&node);
    assert_eq!(earlier, export(&node));
    assert!(earlier.contains("  node-ip: 10.0.0.1\n") && earlier.contains("  my-key: hmac:"), "{earlier}");
    assert!(!earlier.contains("marker"), "{earlier}");
    for (path, text) in PLANTED {
        write(&node, path, &text.replace('§', "another"));
        let now = export(&node);
        assert!(now != earlier && !now.contains("another"), "{path}: {now}");
        earlier = now;
    }
}

#[test]
fn what_k3s_belay_and_editors_write_is_no_drift() {
    let node = planted();
    let before = export(&node);
    write(&node, "bin/k3s", &k3s("v1.37.0+k3s1"));
    for name in ["ccm.yaml", "metrics-server/service.yaml", "gateway-api-crd.yaml", ".mine.yaml", "mine.yaml~"] {
        write(&node, &format!("k3s/server/manifests/{name}"), "new: true");
    }
    write(&node, "etc/systemd/system/k3s.service.d/50-belay-interlock.conf", "[Unit]\nAssertPathExists=!/a\n");
    write(&node, "etc/rancher/k3s/config.yaml.d/note.yaml", "# the old token was marker\n");
    assert_eq!(export(&node), before);
    write(&node, "bin/k3s", &k3s("v1.36.0+k3s1"));
    assert!(export(&node).contains("gateway-api-crd.yaml"), "before 1.37 it is the user's");
}

#[test]
fn linked_manifests_count_once_also_in_a_circle() {
    let node = planted();
    write(&node, "repository/app.yaml", "kind: Pod");
    symlink(node.path("repository"), node.path("k3s/server/manifests/linked")).unwrap();
    symlink(node.path("repository"), node.path("repository/again")).unwrap();
    let text = export(&node);
    assert!(text.contains("server/manifests/linked/app.yaml: hmac:") && !text.contains("again"), "{text}");
}

#[test]
fn there_is_no_export_without_a_good_key_or_with_a_file_that_cannot_be_read() {
    let refuses = |node: &Node, words: &str| {
        let fault = config_export(&node.places).unwrap_err();
        assert!(fault.message.contains(words) && fault.hint.is_some(), "{fault:?}");
    };
    let node = planted();
    symlink("nowhere", node.path("etc/rancher/k3s/config.yaml.d/link.yaml")).unwrap();
    refuses(&node, "link.yaml");
    write(&node, PASSWORD, "short\n");
    refuses(&node, "too short to be a safe key");
    fs::remove_file(node.path(PASSWORD)).unwrap();
    refuses(&node, "too short to be a safe key");
}
