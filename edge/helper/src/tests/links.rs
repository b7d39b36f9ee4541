//! Links in `data/` that cannot be read fail an upgrade, but not a rollback.

use std::fs;
use std::os::unix::fs::symlink;

use belay_facts::RollbackMode;
use belay_steps::{PutBack, Start, Stop, Swap, SwapBack};
use belay_wire::{FaultKind, Op, StepProbe};

use super::node::{NEW, Node, OLD, hash_of};
use crate::facts::links::data_links;

/// Unlike a missing permission, a link to itself also stops root.
fn make_unreadable(node: &Node, dir: &str) {
    let dir = node.path(dir);
    fs::remove_dir_all(&dir).unwrap();
    symlink(&dir, &dir).unwrap();
}

fn new_bin() -> String {
    format!("k3s/data/{}/bin", hash_of(NEW))
}

#[test]
fn an_unreadable_directory_fails_the_upgrade_before_the_binary_is_replaced() {
    for dir in [new_bin(), "k3s/data/cni".to_owned()] {
        let node = Node::new();
        node.forward(6);
        make_unreadable(&node, &dir);
        let message = node.fault(Op::Swap(Swap), FaultKind::Failed);
        assert!(message.contains(&dir), "{message}");
        assert_eq!(node.version(), OLD);
    }
}

#[test]
fn a_swap_whose_links_cannot_be_verified_is_not_done_and_can_be_rolled_back() {
    let node = Node::new();
    node.forward(6);
    let links = data_links(&node.path("k3s"));
    node.act(Op::Swap(Swap));
    make_unreadable(&node, &new_bin());
    assert!(matches!(node.probe(Op::Swap(Swap)), StepProbe::Partial { .. }));
    node.act(Op::Turn { seen: 0, class: RollbackMode::Keep, why: "test".into() });
    node.act(Op::SwapBack(SwapBack));
    assert_eq!((node.version(), data_links(&node.path("k3s"))), (OLD, links));
}

#[test]
fn a_manual_rollback_continues_with_the_links_that_it_can_read() {
    let mut node = Node::new();
    node.forward(6);
    make_unreadable(&node, &new_bin());
    std::mem::swap(&mut node.target.old_version, &mut node.target.new_version);
    node.act(Op::Swap(Swap));
    assert_eq!(fs::read_link(node.path("k3s/data/cni/cni")).unwrap(), node.path(&new_bin()).join("cni"));
}

#[test]
fn a_rollback_restores_the_links_of_plugins_after_their_directory_was_lost() {
    let node = Node::new();
    node.forward(6);
    let links = data_links(&node.path("k3s"));
    node.act(Op::Swap(Swap));
    fs::remove_dir_all(node.path("k3s/data/cni")).unwrap();
    node.act(Op::Turn { seen: 0, class: RollbackMode::Keep, why: "test".into() });
    node.act(Op::SwapBack(SwapBack));
    assert_eq!(data_links(&node.path("k3s")), links);
}

#[test]
fn a_rollback_finishes_although_the_directory_of_plugins_is_unreadable() {
    for has_started in [false, true] {
        let node = Node::new();
        let current = node.current();
        node.forward(7);
        if has_started {
            node.act(Op::Start(Start));
        }
        make_unreadable(&node, "k3s/data/cni");
        node.act(Op::Turn { seen: 0, class: RollbackMode::Keep, why: "test".into() });
        node.act(Op::Stop(Stop));
        let undo = if has_started { Op::PutBack(PutBack { seen: 0 }) } else { Op::SwapBack(SwapBack) };
        node.act(undo.clone());
        assert!(matches!(node.probe(undo), StepProbe::Done { .. }));
        node.act(Op::Start(Start));
        assert_eq!((node.version(), node.current()), (OLD, current));
    }
}
