//! `stage`: only a verified artifact becomes the other binary, and the live version is not touched.

use std::fs;

use belay_facts::Digest;
use belay_steps::{Cleanup, Stage};
use belay_wire::{ArtifactSpec, FaultKind, Op, StepMode};

use super::node::{NEW, Node, OLD, Quiet, hash_of, k3s, listing, proven};
use crate::files::digests::DigestCache;
use crate::mutate::mutate;

/// Offers `content` as the artifact. The plan names its true digest only if `honest`.
fn offer(node: &mut Node, content: &str, honest: bool) -> Op {
    fs::write(&node.artifact, content).unwrap();
    if honest {
        node.target.new = Digest::of(content.as_bytes());
    }
    node.stage()
}

fn assert_nothing_left(node: &Node) {
    let names = listing(node.root.path()).join("\n");
    assert!(!names.contains(".k3s.belay-") && !names.contains(".belay-extract"), "{names}");
    assert!(!node.path("k3s/data").join(hash_of(NEW)).exists());
    assert_eq!(node.version(), OLD);
}

#[test]
fn a_verified_artifact_becomes_the_other_binary_and_live_files_stay() {
    let node = Node::new();
    node.act(node.fence());
    let links = crate::facts::links::data_links(&node.path("k3s"));
    let proof = proven::<Stage>(node.act(node.stage()));
    assert_eq!((proof.version.tag(), proof.data_hash.clone()), (NEW.to_owned(), hash_of(NEW)));
    assert_eq!(proof.inner, Digest::of(format!("inner {NEW}").as_bytes()));
    assert!(!proof.extracted_before);
    assert_eq!(crate::facts::links::data_links(&node.path("k3s")), links);
    let mode = |path: &str| std::os::unix::fs::MetadataExt::mode(&fs::metadata(node.path(path)).unwrap());
    assert_eq!(mode(&format!("bin/.k3s.belay-{}", node.run)), mode("bin/k3s"));
    assert!(!node.path(&format!("k3s/.belay-extract-{}", node.run)).exists());
}

#[test]
fn the_cleanup_removes_an_interrupted_extraction_outside_the_data_directory() {
    let mut node = Node::new();
    node.target.program_dir = Some(node.path("programs").to_string_lossy().into_owned());
    node.act(node.fence());
    fs::create_dir_all(node.path(&format!("programs/.belay-extract-{}/data", node.run))).unwrap();
    node.act(Op::Cleanup(Cleanup { keep_way_back: false }));
    assert_nothing_left(&node);
}

#[test]
fn an_extracted_version_is_verified_before_it_is_used() {
    let node = Node::new();
    node.act(node.fence());
    let bin = node.path("k3s/data").join(hash_of(NEW)).join("bin");
    fs::create_dir_all(&bin).unwrap();
    fs::write(bin.join("k3s"), "inner tampered").unwrap();
    fs::write(bin.join(".sha256sums"), format!("{}  k3s\n", Digest::of(format!("inner {NEW}").as_bytes()).hex()))
        .unwrap();
    fs::write(bin.join(".links"), "").unwrap();
    let proof = proven::<Stage>(node.act(node.stage()));
    assert!(proof.extracted_before);
    assert_eq!(fs::read_to_string(bin.join("k3s")).unwrap(), format!("inner {NEW}"));
}

#[test]
fn an_artifact_that_is_not_what_the_plan_names_is_never_executed() {
    let mut node = Node::new();
    node.act(node.fence());
    let ran = node.path("ran");
    let evil = format!("#!/bin/sh\ntouch {}\n{}", ran.display(), k3s(NEW));
    let op = offer(&mut node, &evil, false);
    assert!(node.fault(op, FaultKind::Failed).contains("sha256"));
    assert_nothing_left(&node);
    assert!(!ran.exists(), "an unverified artifact must never run");
}

#[test]
fn truncated_endless_and_mislabelled_artifacts_are_refused_and_leave_nothing() {
    // Another release with correct digests. Only the version that it prints gives it away.
    let mut node = Node::new();
    node.act(node.fence());
    let op = offer(&mut node, &k3s("v1.36.3+k3s2"), true);
    assert!(node.fault(op, FaultKind::Failed).contains("v1.36.3+k3s2"));
    assert_nothing_left(&node);
    // An HTML page that was served with status 200, with its own correct digest.
    let op = offer(&mut node, "<html>not found</html>", true);
    node.fault(op, FaultKind::Failed);
    assert_nothing_left(&node);
    // Truncated and endless artifacts, judged by the size in the plan.
    for size in [10, 1_000_000] {
        let op = offer(&mut node, &k3s(NEW), true);
        let Op::Stage(Stage { artifact, have }) = op else { panic!() };
        let op = Op::Stage(Stage { artifact: ArtifactSpec { size, ..artifact }, have });
        node.fault(op, FaultKind::Failed);
        assert_nothing_left(&node);
    }
    // This one extracts files that differ from its own list.
    let op = offer(&mut node, &format!("{}printf x >> k3s\n", k3s(NEW)), true);
    assert!(node.fault(op, FaultKind::Failed).contains("sha256sums"));
    assert_nothing_left(&node);
}

#[test]
fn an_artifact_can_be_sent_over_the_channel() {
    let node = Node::new();
    node.act(node.fence());
    let Op::Stage(Stage { artifact, .. }) = node.stage() else { panic!() };
    let bytes = fs::read(&node.artifact).unwrap();
    let pieces = bytes.chunks(100).map(<[u8]>::to_vec).chain([Vec::new()]).collect();
    let mutation = node.mutation(Op::Stage(Stage { artifact, have: None }), StepMode::Do);
    let reply = mutate(&node.places, &mutation, &mut Quiet(pieces), &DigestCache::default()).unwrap();
    assert_eq!(proven::<Stage>(reply).digest, node.target.new);
}
