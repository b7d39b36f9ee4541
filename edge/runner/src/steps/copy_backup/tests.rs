use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use belay_facts::DatastoreKind;

use super::*;

mod share;

const DATASTORE: &str = DatastoreKind::Sqlite.stored_name();

fn backup(dir: &Path) -> BackupReceipt {
    let files = [(DATASTORE, "rows"), ("files/token", "K10abc"), ("manifest.json", "{}"), ("receipt.json", "{}")];
    for (name, text) in files {
        fs::create_dir_all(dir.join(name).parent().unwrap()).unwrap();
        fs::write(dir.join(name), text).unwrap();
    }
    let (path, files) = (dir.display().to_string(), vec![("files/token".to_owned(), Digest::of(b"K10abc"))]);
    BackupReceipt { path, files, digest: Digest::of(b"rows"), ..crate::steps::bring_backup::tests::receipt() }
}

#[test]
fn a_copy_is_complete_and_private_and_stays_as_it_is_at_a_second_attempt() {
    let dir = tempfile::tempdir().unwrap();
    let receipt = backup(&dir.path().join("backup"));
    let to = dir.path().join("elsewhere/deep");
    let proof = copy_and_verify(&receipt, None, &to, Path::new("c1"), "2026-11-23-3fa9").unwrap();
    let copied = to.join("c1/2026-11-23-3fa9");
    assert_eq!(proof.path, copied.to_string_lossy().as_ref());
    let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
    assert_eq!((mode(&copied), mode(&copied.join("files/token"))), (0o700, 0o600));
    assert_eq!(fs::read_to_string(copied.join(DATASTORE)).unwrap(), "rows");
    assert_eq!(copy_and_verify(&receipt, None, &to, Path::new("c1"), "2026-11-23-3fa9").unwrap(), proof);
}

#[test]
fn a_backup_that_was_fetched_from_its_node_is_copied_from_this_machine() {
    let dir = tempfile::tempdir().unwrap();
    let mut receipt = backup(&dir.path().join("brought"));
    receipt.path = "/var/lib/belay/backups/on-the-node".into();
    let to = dir.path().join("to");
    assert!(
        copy_and_verify(&receipt, None, &to, Path::new("c1"), "r1").is_err(),
        "the path in the receipt is one of another machine"
    );
    copy_and_verify(&receipt, Some(&dir.path().join("brought")), &to, Path::new("c1"), "r1").unwrap();
    assert_eq!(fs::read_to_string(to.join("c1/r1/files/token")).unwrap(), "K10abc");
}

#[test]
fn a_copy_that_differs_from_the_receipt_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let receipt = backup(&dir.path().join("backup"));
    fs::write(dir.path().join("backup").join(DATASTORE), "other rows").unwrap();
    let to = dir.path().join("to");
    let refused = copy_and_verify(&receipt, None, &to, Path::new("c1"), "r1").unwrap_err();
    assert!(refused.message.contains("state.db"), "{refused:?}");
    assert!(!to.join("c1/r1").exists(), "an unfinished copy does not have the name of a backup");
    // Once the source is right again, the unfinished copy is made anew.
    fs::write(dir.path().join("backup").join(DATASTORE), "rows").unwrap();
    copy_and_verify(&receipt, None, &to, Path::new("c1"), "r1").unwrap();
    // A file of the complete copy has changed since.
    fs::write(to.join("c1/r1/files/token"), "K10xyz").unwrap();
    assert!(copy_and_verify(&receipt, None, &to, Path::new("c1"), "r1").is_err());
}

#[test]
fn the_error_names_a_directory_that_cannot_be_written() {
    let dir = tempfile::tempdir().unwrap();
    let receipt = backup(&dir.path().join("backup"));
    fs::write(dir.path().join("file"), "").unwrap();
    let refused = copy_and_verify(&receipt, None, &dir.path().join("file"), Path::new("c1"), "r1").unwrap_err();
    assert!(refused.message.contains("/file") && refused.hint.is_some(), "{refused:?}");
}

/// Regression: NFS does not know the flags of renameat2, and SMB cannot sync a directory either, so that the step
/// failed with "Invalid argument" after it had copied everything.
#[test]
#[ignore = "needs root and FUSE; ./dev test runs it"]
fn a_backup_is_copied_to_a_share_without_rename_flags() {
    let dir = tempfile::tempdir().unwrap();
    let receipt = backup(&dir.path().join("backup"));
    let share = share::Share::mount(&dir.path().join("server"), &dir.path().join("mnt"));
    let proof = copy_and_verify(&receipt, None, &share.at, Path::new("c1"), "r1").unwrap();
    assert_eq!(fs::read_to_string(dir.path().join("server/c1/r1").join(DATASTORE)).unwrap(), "rows");
    assert!(!share.at.join("c1/r1.partial").exists());
    assert_eq!(copy_and_verify(&receipt, None, &share.at, Path::new("c1"), "r1").unwrap(), proof);
    // A file of the copy has changed on the server since.
    fs::write(dir.path().join("server/c1/r1/files/token"), "K10xyz").unwrap();
    assert!(copy_and_verify(&receipt, None, &share.at, Path::new("c1"), "r1").is_err());
}

/// The way back needs the atomic exchange: with two renames instead, there would be a moment without `server/`.
#[test]
#[ignore = "needs root and FUSE; ./dev test runs it"]
fn on_a_share_a_rename_replaces_no_file_and_an_exchange_fails_with_the_reason() {
    let dir = tempfile::tempdir().unwrap();
    let share = share::Share::mount(&dir.path().join("server"), &dir.path().join("mnt"));
    let at = |name: &str| share.at.join(name);
    for name in ["a", "b"] {
        durable::replace(&at(name), name.as_bytes(), 0o600).unwrap();
    }
    assert_eq!(durable::rename(&at("a"), &at("b")).unwrap_err().kind(), io::ErrorKind::AlreadyExists);
    let refused = durable::exchange(&at("a"), &at("b")).unwrap_err();
    assert!(refused.to_string().contains("cannot exchange two paths atomically"), "{refused}");
    assert_eq!((fs::read(at("a")).unwrap(), fs::read(at("b")).unwrap()), (b"a".to_vec(), b"b".to_vec()));
    durable::rename(&at("a"), &at("c")).unwrap();
    assert!(!at("a").exists() && at("c").exists());
}
