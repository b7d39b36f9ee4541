//! What `prune` may remove, and what it must not remove.

use std::fs;
use std::os::unix::fs::symlink;
use std::time::Duration;

use belay_steps::{Backup, Cleanup, ProveBackup};
use belay_wire::{FaultKind, LeftoverKind, Op};

use super::node::{NEW, Node, Quiet, hash_of};
use crate::requests::prune::{leftovers, prune};

/// A node with one committed upgrade.
pub fn committed() -> Node {
    let node = Node::new();
    node.put(
        "/registry/namespaces/kube-system",
        r#"{"apiVersion":"v1","kind":"Namespace","metadata":{"uid":"first"}}"#,
    );
    node.forward(8);
    node.act(Op::Vouch);
    node.act(Op::Cleanup(Cleanup { keep_way_back: true }));
    node
}

fn kinds(node: &Node) -> Vec<LeftoverKind> {
    leftovers(&node.places, None).unwrap().into_iter().map(|leftover| leftover.what).collect()
}

#[test]
fn files_of_an_open_run_are_not_removed() {
    let node = Node::new();
    node.forward(8);
    let refused = leftovers(&node.places, None).unwrap_err();
    assert_eq!(refused.kind, FaultKind::Refused);
    assert!(refused.hint.is_some_and(|hint| hint.contains(&format!("belay resume {}", node.run))));
    let keep = node.path(&format!("k3s/server.belay-{}", node.run));
    let asked = [keep.to_string_lossy().into_owned()];
    assert!(prune(&node.places, None, &asked, &mut Quiet(Vec::new())).is_err());
    assert!(keep.is_dir());
}

#[test]
fn the_copies_of_a_committed_run_are_removed_and_its_backup_stays() {
    let node = committed();
    let all: Vec<String> = leftovers(&node.places, None).unwrap().into_iter().map(|leftover| leftover.path).collect();
    assert_eq!(kinds(&node)[..2], [LeftoverKind::Slot, LeftoverKind::Kept]);
    let live = super::node::listing(&node.path("k3s/server"));
    prune(&node.places, None, &all, &mut Quiet(Vec::new())).unwrap();
    assert_eq!(leftovers(&node.places, None).unwrap(), []);
    assert!(!node.path(&format!("k3s/server.belay-{}", node.run)).exists());
    assert!(!node.path(&format!("bin/.k3s.belay-{}", node.run)).exists());
    assert!(node.places.backup_dir(&node.run).join("receipt.json").is_file(), "the latest good backup stays");
    assert_eq!(super::node::listing(&node.path("k3s/server")), live);
    assert_eq!(node.version(), NEW);
}

#[test]
fn an_older_backup_is_a_leftover_only_if_a_newer_one_has_a_receipt() {
    let mut node = committed();
    let first = node.run.clone();
    // A second run ends after its backup, which has no receipt.
    node.run = "2026-11-24-0001".into();
    (node.target.old, node.target.old_version) = (node.target.new, node.target.new_version.clone());
    node.act(node.fence());
    node.act(Op::Backup(Backup::default()));
    node.act(Op::Cleanup(Cleanup { keep_way_back: false }));
    let backups = |node: &Node| -> Vec<String> {
        let found = leftovers(&node.places, None).unwrap().into_iter();
        found.filter(|leftover| leftover.what == LeftoverKind::Backup).map(|leftover| leftover.run).collect()
    };
    assert_eq!(backups(&node), [node.run.clone()], "the unproven one, though it is newer");
    // A third run has a receipt, so its backup is now the latest good one.
    node.run = "2026-11-24-0000".into();
    node.act(node.fence());
    node.act(Op::Backup(Backup::default()));
    node.act(Op::ProveBackup(ProveBackup));
    let receipt = node.places.backup_dir(&node.run).join("receipt.json");
    assert!(receipt.is_file());
    node.act(Op::Cleanup(Cleanup { keep_way_back: true }));
    assert_eq!(node.folded().ended.as_deref(), Some("unchanged"), "a backup alone commits no version");
    assert!(!backups(&node).contains(&node.run) && backups(&node).contains(&first), "{:?}", backups(&node));
    // Without its receipt this backup proves nothing, so the first one is the latest good one again.
    fs::remove_file(receipt).unwrap();
    assert!(!backups(&node).contains(&first), "{:?}", backups(&node));
}

#[test]
fn extracted_data_that_a_process_runs_from_stays() {
    let node = committed();
    // After its first start K3s sets `previous` to the version that ran before, and a later upgrade moves it on.
    fs::remove_file(node.path("k3s/data/previous")).unwrap_or_default();
    fs::remove_dir_all(node.path("k3s/data/cni")).unwrap();
    fs::remove_file(node.path("k3s/data/current")).unwrap();
    symlink(node.path("k3s/data/elsewhere"), node.path("k3s/data/current")).unwrap();
    let staged = node.path("k3s/data").join(hash_of(NEW));
    assert!(leftovers(&node.places, None).unwrap().iter().any(|l| staged.to_string_lossy() == l.path.as_str()));
    let process = node.path("proc/4242");
    fs::create_dir_all(&process).unwrap();
    symlink(staged.join("bin/containerd-shim-runc-v2"), process.join("exe")).unwrap();
    assert!(!leftovers(&node.places, None).unwrap().iter().any(|l| staged.to_string_lossy() == l.path.as_str()));
    fs::remove_file(process.join("exe")).unwrap();
    fs::write(process.join("environ"), format!("PATH={}/bin", staged.display())).unwrap();
    assert!(!leftovers(&node.places, None).unwrap().iter().any(|l| staged.to_string_lossy() == l.path.as_str()));
}

#[test]
fn extracted_data_stays_if_an_unreadable_link_may_name_it() {
    let node = committed();
    let (cni, staged) = (node.path("k3s/data/cni"), node.path("k3s/data").join(hash_of(NEW)));
    fs::remove_file(node.path("k3s/data/current")).unwrap();
    fs::remove_dir_all(&cni).unwrap();
    let is_leftover = || leftovers(&node.places, None).unwrap().iter().any(|it| staged.to_string_lossy() == it.path);
    assert!(is_leftover());
    symlink(&cni, &cni).unwrap();
    assert!(!is_leftover());
}

#[test]
fn only_leftovers_are_removed_whatever_paths_are_requested() {
    let node = committed();
    let server = node.path("k3s/server").to_string_lossy().into_owned();
    let removed = prune(&node.places, None, &[server, "/etc/passwd".into()], &mut Quiet(Vec::new())).unwrap();
    assert_eq!(removed, []);
    assert!(node.path("k3s/server/token").exists());
}

/// This leftover is a complete copy of the cluster with all secrets.
#[test]
fn the_copy_of_a_killed_inventory_is_removed() {
    let node = committed();
    let scratch = node.places.state.join("objects");
    fs::create_dir_all(&scratch).unwrap();
    fs::write(scratch.join("snapshot.db"), "every secret").unwrap();
    let path = scratch.to_string_lossy().into_owned();
    let reading = crate::requests::inventory::lock_scratch_dir(&node.places, Duration::ZERO).unwrap();
    assert!(leftovers(&node.places, None).unwrap().iter().all(|left| left.path != path), "an inventory is reading it");
    drop(reading);
    assert!(leftovers(&node.places, None).unwrap().iter().any(|left| left.path == path && left.bytes > 0));
    prune(&node.places, None, &[path], &mut Quiet(Vec::new())).unwrap();
    assert!(!scratch.exists());
}
