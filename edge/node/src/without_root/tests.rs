use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use belay_facts::{EncryptionFacts, Facts};

use super::*;

/// The facts of a healthy server, reported by a helper that runs as `uid`.
fn node_read_by(uid: u32) -> NodeFacts {
    let base = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../core/checks/fixtures/base.json");
    let base: serde_json::Value = serde_json::from_str(&fs::read_to_string(base).unwrap()).unwrap();
    let mut node = Facts::from_json(&base["facts"].to_string()).unwrap().nodes.remove(0);
    node.helper.uid = uid;
    node.data_dir = "/none/k3s".to_owned();
    node
}

fn names(unread: &[Unread]) -> Vec<&str> {
    unread.iter().map(|unread| unread.fact.as_str()).collect()
}

#[test]
fn facts_read_by_root_stay_as_they_are() {
    let mut node = node_read_by(0);
    assert_eq!(remove_facts_that_need_root(&mut node, &|_| true), []);
    assert_eq!(node, node_read_by(0));
}

/// By default only root may read the directory `server` of K3s, and the environment file that install.sh writes.
#[test]
fn facts_from_denied_directories_are_unread_instead_of_empty() {
    let mut node = node_read_by(1000);
    node.certificates = Some(Vec::new());
    node.encryption = Some(EncryptionFacts { providers: Vec::new(), stage: String::new() });
    let unread = remove_facts_that_need_root(&mut node, &|path| path.starts_with("/none/k3s/server"));
    let named = names(&unread);
    for fact in [
        "node.datastore",
        "node.certificates",
        "node.around.manifests",
        "node.encryption",
        "node.disks.data.exchange",
        "node.helper.open_run",
    ] {
        assert!(named.contains(&fact), "{fact}: {named:?}");
    }
    for fact in
        ["node.config", "node.binary", "node.disks.data", "node.around.image_archives", "node.around.disk_errors"]
    {
        assert!(!named.contains(&fact), "{fact}: {named:?}");
    }
    assert!(
        node.encryption.is_none()
            && node.datastore.is_none()
            && node.certificates.is_none()
            && node.around.unwrap().manifests.is_none()
    );
    assert!(node.binary.is_some() && node.disks.contains_key("data"));
    let why = &unread.iter().find(|unread| unread.fact == "node.datastore").unwrap().why;
    assert_eq!(why, "needs root: user 1000 may not read /none/k3s/server/db");
    assert!(unread.iter().all(|unread| unread.why.starts_with("needs root") && unread.fix.as_deref() == Some(FIX)));
}

#[test]
fn without_the_whole_configuration_the_data_directory_is_unknown() {
    let environment = "/etc/systemd/system/k3s.service.env";
    let mut node = node_read_by(1000);
    node.config.unreadable.push(format!("{environment}: Permission denied (os error 13)"));
    let unread = remove_facts_that_need_root(&mut node, &|path| path == Path::new(environment));
    let named = names(&unread);
    assert!(["node.config", "node.datastore", "node.disks.data"].iter().all(|fact| named.contains(fact)), "{named:?}");
    assert!(node.datastore.is_none() && !node.disks.contains_key("data") && node.disks.contains_key("binary"));
    assert_eq!(unread.iter().filter(|unread| unread.fact == "node.datastore").count(), 1);
    // `belay config diff` reports unreadable files from this list, so the file must not be listed twice.
    assert_eq!(node.config.unreadable.len(), 1);

    // For a helper without root, a denied directory of drop-ins looks like a missing one.
    let mut node = node_read_by(1000);
    let unread = remove_facts_that_need_root(&mut node, &|path| path == Path::new("/etc/rancher/k3s/config.yaml.d"));
    assert!(names(&unread).contains(&"node.config"), "{unread:?}");
    assert_eq!(node.config.unreadable, ["/etc/rancher/k3s/config.yaml.d: needs root"]);
}

#[test]
fn nothing_is_unread_on_a_machine_without_k3s() {
    let mut node = node_read_by(1000);
    node.role = NodeRole::None;
    assert_eq!(remove_facts_that_need_root(&mut node, &|_| true), []);
}

#[test]
fn one_denied_certificate_is_found() {
    let data = tempfile::tempdir().unwrap();
    let tls = data.path().join("server/tls/etcd");
    fs::create_dir_all(&tls).unwrap();
    fs::create_dir_all(data.path().join("agent")).unwrap();
    let client = tls.join("client.crt");
    fs::write(&client, "").unwrap();
    fs::set_permissions(&client, fs::Permissions::from_mode(0o600)).unwrap();
    assert_eq!(denied_certificate(data.path(), &|_| false), None);
    assert_eq!(denied_certificate(data.path(), &|path| path == client), Some(client));
}

#[test]
fn missing_paths_are_not_denied() {
    assert!(!is_denied(Path::new("/none/such")));
    assert!(!is_denied(Path::new("/")) && !is_denied(Path::new("/proc/self/exe")));
}
