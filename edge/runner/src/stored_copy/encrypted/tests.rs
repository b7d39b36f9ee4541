use std::process::Command;

use age::secrecy::ExposeSecret as _;

use super::*;
use crate::stored_copy::StoredCopy;
use crate::stored_copy::keys::read_recipients;

const RUN: &str = "2026-12-01-aaaa";

fn output(dir: &Path, script: &str) -> String {
    let output = Command::new("sh").args(["-ec", script]).current_dir(dir).output().unwrap();
    assert!(output.status.success(), "{script}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

/// The text of a key file in the layout of age-keygen, and the public key.
fn new_key() -> (String, Vec<String>) {
    #[expect(deprecated, reason = "age-keygen creates such keys by default")]
    let key = age::x25519::Identity::generate();
    let public = key.to_public().to_string();
    let file =
        format!("# created: 2026-12-01T00:00:00Z\n# public key: {public}\n{}\n", key.to_string().expose_secret());
    (file, read_recipients(&public).unwrap())
}

/// One file has a name of more than 100 letters, and one is longer than two blocks of age.
fn files() -> Vec<(String, Vec<u8>)> {
    vec![
        (format!("files/{}/token", "long/".repeat(30).trim_end_matches('/')), b"marker-in-the-token".to_vec()),
        ("datastore/state.db".to_owned(), b"marker-in-a-secret".repeat(9000)),
    ]
}

fn write_copy(to: &Path, recipients: &[String], taken_at_unix: u64, short_by: usize) -> io::Result<(Digest, u64)> {
    let listing = BackupListing {
        files: files().into_iter().map(|(name, content)| (name, content.len() as u64)).collect(),
        links: vec![("files/node-token".into(), "token".into())],
    };
    let content: Vec<u8> = files().into_iter().flat_map(|(_, content)| content).collect();
    let plain = Plain { run: RUN.into(), taken_at_unix, listing, content: &content[..content.len() - short_by] };
    write(to, recipients, plain, |digests| {
        assert_eq!(*digests, files().into_iter().map(|(name, content)| (name, Digest::of(&content))).collect());
        Ok(())
    })
}

fn read_copy(path: &Path, keys: &Identities) -> Result<Vec<(String, Vec<u8>)>, Unopened> {
    let mut found = Vec::new();
    read_files(path, (RUN, keys), |name, _, content| {
        let mut bytes = Vec::new();
        content.read_to_end(&mut bytes).map(|_| found.push((name, bytes)))
    })?;
    Ok(found)
}

#[test]
fn age_and_tar_open_a_copy_that_has_no_plain_word() {
    if Command::new("age").arg("--version").output().is_err() && std::env::var_os("BELAY_SKIP_NOTHING").is_none() {
        // `eprintln!` would be hidden, because the test passes.
        return writeln!(std::io::stderr(), "skipped age_and_tar_open_a_copy_that_has_no_plain_word: it needs `age`")
            .unwrap();
    }
    let dir = tempfile::tempdir().unwrap();
    let public = read_recipients(&output(dir.path(), "age-keygen -o key; age-keygen -y key")).unwrap();
    let key = std::fs::read_to_string(dir.path().join("key")).unwrap();
    let copy = dir.path().join("nas/copy.tar.age");
    let written = write_copy(&copy, &public, 7, 0).unwrap();
    assert_eq!(written, digest_of(&copy).unwrap());
    let bytes = std::fs::read(&copy).unwrap();
    for word in ["marker", "state.db", RUN] {
        assert_eq!(memchr::memmem::find(&bytes, word.as_bytes()), None, "{word}");
    }
    output(dir.path(), "age -d -i key nas/copy.tar.age | tar x --no-same-owner");
    for (name, content) in files() {
        assert_eq!(std::fs::read(dir.path().join(RUN).join(name)).unwrap(), content);
    }
    let keys = Identities::read(&key.to_lowercase().replace('\n', " \r\n")).unwrap();
    assert_eq!(read_head(&copy, &keys).unwrap(), (RUN.to_owned(), 7));
    assert_eq!(read_copy(&copy, &keys).unwrap(), files());
    assert_eq!(duplicate(&copy, &dir.path().join("second")).unwrap(), written);
}

#[test]
fn a_wrong_key_and_a_cut_or_changed_file_are_told_apart() {
    let dir = tempfile::tempdir().unwrap();
    let ((key, public), copy) = (new_key(), dir.path().join("copy.tar.age"));
    write_copy(&copy, &public, 7, 0).unwrap();
    assert!(matches!(read_copy(&copy, &Identities::default()), Err(Unopened::NoKey)));
    assert!(matches!(read_copy(&copy, &Identities::read(&new_key().0).unwrap()), Err(Unopened::WrongKey)));
    let (whole, keys) = (std::fs::read(&copy).unwrap(), Identities::read(&key).unwrap());
    let payload = memchr::memmem::find(&whole, b"\n--- ").unwrap() + 49 + 16;
    let mut changed = whole.clone();
    changed[100_000] ^= 1;
    let cuts = [0, 30, payload, payload + 65_552, payload + 2 * 65_552, whole.len() - 1].map(|at| whole[..at].to_vec());
    for bytes in cuts.into_iter().chain([changed]) {
        std::fs::write(&copy, &bytes).unwrap();
        assert!(matches!(read_copy(&copy, &keys), Err(Unopened::Damaged(_))), "{} bytes", bytes.len());
    }
}

#[test]
fn a_copy_that_fails_leaves_the_earlier_one_and_nothing_else() {
    let dir = tempfile::tempdir().unwrap();
    let ((_, public), copy) = (new_key(), dir.path().join("nas/copy.tar.age"));
    let earlier = write_copy(&copy, &public, 7, 0).unwrap();
    write_copy(&copy, &public, 8, 1).unwrap_err();
    write_and_verify(&copy, |file| file.write_all(b"half").and(Err(io::ErrorKind::StorageFull.into()))).unwrap_err();
    assert_eq!(digest_of(&copy).unwrap(), earlier);
    assert_eq!(std::fs::read_dir(dir.path().join("nas")).unwrap().count(), 1);
}

#[test]
fn the_newest_copy_is_found_by_what_is_inside() {
    let dir = tempfile::tempdir().unwrap();
    let (key, public) = new_key();
    write_copy(&dir.path().join("c1/newer.tar.age"), &public, 20, 0).unwrap();
    write_copy(&dir.path().join("c1/OLDER.TAR.AGE"), &public, 10, 0).unwrap();
    std::fs::write(dir.path().join("c1/next.tar.age.partial"), "").unwrap();
    let found = |path: &Path| StoredCopy::find_in(path, &Identities::read(&key).unwrap()).unwrap();
    let times = |path: &Path| found(path).iter().map(|copy| (copy.run.clone(), copy.taken_at_unix)).collect::<Vec<_>>();
    assert_eq!(times(dir.path()), [(RUN.to_owned(), 10), (RUN.to_owned(), 20)]);
    assert_eq!(times(&dir.path().join("c1/newer.tar.age")), [(RUN.to_owned(), 20)]);
}

#[test]
fn a_secret_key_is_refused_as_a_recipient_and_not_quoted() {
    let (key, public) = new_key();
    assert_eq!(read_recipients(&format!("# Anna\r\n\r\n {} \r\n", public[0].to_uppercase())).unwrap(), public);
    assert!(matches!(read_recipients(&key), Err((3, why)) if why.contains("secret key")));
    assert!(Identities::read(&public[0]).unwrap_err().contains("public key"));
    let mixed = [public[0].clone(), age::pq::Identity::generate().to_public().to_string()];
    assert!(encryptor(&mixed[1..]).is_ok() && encryptor(&mixed).is_err_and(|why| why.contains("does not mix")));
}
