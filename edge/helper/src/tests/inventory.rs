//! The objects of the cluster: which copy of the datastore they are read from, and that reading leaves no copy behind.

use std::fs;
use std::time::{Duration, SystemTime};

use belay_facts::{Inventory, InventoryKind};
use belay_wire::{Fault, FaultKind};

use super::etcd::node_with;
use super::node::Node;
use crate::datastore::etcd::fixture::{Etcd, snapshot};
use crate::requests::inventory::inventory;

const WEB: &str = r#"{"apiVersion":"example.com/v1","kind":"Widget","metadata":{"name":"web"}}"#;
const KEY: &str = "/registry/example.com/widgets/web";

fn read(node: &Node, fresh: bool) -> Result<Inventory, Fault> {
    inventory(&node.places, fresh, Duration::from_secs(9))
}

fn with_objects() -> Etcd {
    let mut etcd = Etcd::new();
    etcd.put(KEY, "{}");
    etcd.put(KEY, WEB);
    etcd.put("/registry/example.com/widgets/gone", WEB);
    etcd.delete("/registry/example.com/widgets/gone");
    etcd.put("/bootstrap/1ec1c26b50d5", "x");
    etcd
}

fn summary(inventory: &Inventory) -> (InventoryKind, u64, u64, u64) {
    (inventory.source.kind, inventory.objects, inventory.undecoded, inventory.bootstrap_keys)
}

#[test]
fn without_a_copy_the_datastore_in_use_is_read() {
    let node = Node::new();
    node.put(KEY, "{}");
    node.put(KEY, WEB);
    node.put("/registry/example.com/widgets/gone", WEB);
    node.delete("/registry/example.com/widgets/gone");
    // The other keys of this datastore do not contain objects.
    assert_eq!(summary(&read(&node, false).unwrap()), (InventoryKind::Online, 1, 4, 0));
    let node = node_with(&with_objects());
    fs::remove_file(node.path("k3s/server/db/snapshots/first")).unwrap();
    assert_eq!(summary(&read(&node, false).unwrap()), (InventoryKind::Online, 1, 0, 1));
    assert!(!node.places.state.join("objects").exists(), "the snapshot for the check is gone again");
    assert_eq!(fs::read_dir(node.path("k3s/server/db/snapshots")).unwrap().count(), 0);
}

/// Regression: one of two readings removed the copy of the other, which then reported that the objects could not be
/// read.
#[test]
fn two_readings_at_once_shared_one_scratch() {
    let node = node_with(&with_objects());
    fs::remove_file(node.path("k3s/server/db/snapshots/first")).unwrap();
    let copy = node.places.state.join("objects/snapshot.db");
    let first = crate::requests::inventory::lock_scratch_dir(&node.places, Duration::ZERO).unwrap();
    fs::create_dir_all(copy.parent().unwrap()).unwrap();
    fs::write(&copy, "being read").unwrap();
    let fault = crate::requests::inventory::inventory(&node.places, true, Duration::ZERO).unwrap_err();
    assert!(fault.message.contains("is reading the objects of this node"), "{}", fault.message);
    assert_eq!(fs::read_to_string(&copy).unwrap(), "being read");
    drop(first);
    assert_eq!(summary(&read(&node, true).unwrap()), (InventoryKind::Online, 1, 0, 1));
}

#[test]
fn a_backup_of_today_is_read_unless_a_fresh_state_is_requested() {
    let node = Node::new();
    node.put(KEY, WEB);
    node.forward(4);
    node.put("/registry/example.com/widgets/later", WEB);
    let (stored, now) = (read(&node, false).unwrap(), read(&node, true).unwrap());
    assert_eq!((stored.source.kind, stored.objects), (InventoryKind::Backup, 1));
    assert_eq!((now.source.kind, now.objects), (InventoryKind::Online, 2));
    // If the backup cannot be opened any more, the datastore in use is read instead.
    fs::write(&stored.source.path, "no database").unwrap();
    assert_eq!(read(&node, false).unwrap().source.kind, InventoryKind::Online);
}

#[test]
fn a_snapshot_by_k3s_is_read_only_if_it_is_of_today() {
    let node = node_with(&with_objects());
    let path = node.path("k3s/server/db/snapshots/first");
    fs::write(&path, snapshot(&node.path("k3s/server"))).unwrap();
    assert_eq!(summary(&read(&node, false).unwrap()), (InventoryKind::Snapshot, 1, 0, 1));
    let old = SystemTime::now() - Duration::from_secs(25 * 60 * 60);
    fs::File::options().write(true).open(&path).unwrap().set_modified(old).unwrap();
    assert_eq!(read(&node, false).unwrap().source.kind, InventoryKind::Online);
    // A compressed snapshot does not count.
    fs::rename(&path, path.with_extension("zip")).unwrap();
    assert_eq!(read(&node, false).unwrap().source.kind, InventoryKind::Online);
}

#[test]
fn a_node_without_a_datastore_says_so() {
    let node = Node::new();
    fs::write(node.path("etc/rancher/k3s/config.yaml"), "datastore-endpoint: nats://x\n").unwrap();
    let fault = read(&node, false).unwrap_err();
    assert_eq!(fault.kind, FaultKind::Refused);
    assert!(fault.message.contains("external"), "{}", fault.message);
    fs::remove_file(node.path("etc/systemd/system/k3s.service")).unwrap();
    assert!(read(&node, false).unwrap_err().message.contains("runs a K3s server"));
}
