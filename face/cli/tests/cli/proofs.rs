//! The report reads the proofs of steps as JSON, since `belay_report` may not use `belay_wire`. These tests fail if a
//! field is renamed in only one of the two crates.

use std::collections::BTreeMap;

use belay_facts::{DatastoreKind, Digest, Span};
use belay_report::{Lost, Receipt};
use belay_wire::{BackupReceipt, Change, LostObject, PutBackProof};
use serde_json::{Value, json};

#[test]
fn the_report_reads_every_field_of_a_receipt() {
    let receipt = BackupReceipt {
        origin: None,
        path: "/backup".into(),
        kind: DatastoreKind::Sqlite,
        taken_at_unix: 1_795_000_000,
        size: 4096,
        digest: Digest::of(b"file"),
        integrity: "ok".into(),
        revision: 7,
        keys: 3,
        root: Digest::of(b"root"),
        files: vec![("token".into(), Digest::of(b"token"))],
        level: "readable".into(),
    };
    let sent = serde_json::to_value(&receipt).unwrap();
    let read: Receipt = serde_json::from_value(sent.clone()).unwrap();
    let mut read = serde_json::to_value(read).unwrap();
    // The report adds the name of the node.
    assert_eq!(read.as_object_mut().unwrap().remove("node"), Some(json!("")));
    assert_eq!(read, sent);
}

#[test]
fn the_report_reads_every_field_about_lost_writes() {
    let object = LostObject {
        by: None,
        consequence: None,
        resource: "configmaps".into(),
        namespace: "default".into(),
        name: "a".into(),
        change: Change::CameAndWent,
        key: "/registry/configmaps/default/a".into(),
    };
    let proof = PutBackProof {
        present_lost: false,
        server_inode: 1,
        abandoned: "/server.belay".into(),
        digest: Digest::of(b"old"),
        revision: 1007,
        kept_revision: 5,
        abandoned_revision: Some(7),
        links: Vec::new(),
        carried: vec!["manifests/mine.yaml".into()],
        history_error: None,
        lost_complete: true,
        lost: vec![object],
        lost_unlisted: 2,
        uncounted: BTreeMap::from([("leases".into(), 4)]),
        took: Span::millis(3),
    };
    let sent = serde_json::to_value(&proof).unwrap();
    let read = serde_json::to_value(serde_json::from_value::<Lost>(sent.clone()).unwrap()).unwrap();
    let pairs = [
        ("abandoned", "abandoned"),
        ("complete", "lost-complete"),
        ("objects", "lost"),
        ("unlisted", "lost-unlisted"),
        ("uncounted", "uncounted"),
        ("carried", "carried"),
        ("revision", "revision"),
        ("kept-revision", "kept-revision"),
        ("abandoned-revision", "abandoned-revision"),
    ];
    for (report_field, wire_field) in pairs {
        let value: Option<&Value> = read.get(report_field);
        assert!(value.is_some(), "{report_field}");
        assert_eq!(value, sent.get(wire_field), "{report_field}");
    }
}
