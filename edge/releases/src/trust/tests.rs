use std::io::Cursor;
use std::path::PathBuf;

use minisign::KeyPair;

use super::*;
use crate::{Release, fetch};

const SUMS: &str = "sha256sum-amd64.txt";

fn tag() -> K3sVersion {
    "v1.36.3+k3s1".parse().unwrap()
}

/// A mirror, K3s' own release, and the cache.
struct Places(tempfile::TempDir);

impl Places {
    fn new(on_mirror: &[u8]) -> Self {
        let places = Self(tempfile::tempdir().unwrap());
        for (origin, binary) in [("mirror", on_mirror), ("k3s", b"real")] {
            std::fs::create_dir_all(places.file(origin, "")).unwrap();
            places.offer(origin, binary);
        }
        places
    }

    fn file(&self, origin: &str, name: &str) -> PathBuf {
        self.0.path().join(origin).join(tag().tag()).join(name)
    }

    fn offer(&self, origin: &str, binary: &[u8]) {
        std::fs::write(self.file(origin, "k3s"), binary).unwrap();
        std::fs::write(self.file(origin, SUMS), format!("{}  k3s\n", Digest::of(binary).hex())).unwrap();
    }

    fn witness(&self) -> Trust {
        Trust { witness: Some(Origin::Directory(self.0.path().join("k3s"))), ..Trust::default() }
    }

    fn sign(&self, pair: &KeyPair) {
        let sums = Cursor::new(std::fs::read(self.file("mirror", SUMS)).unwrap());
        let signature = minisign::sign(Some(&pair.pk), &pair.sk, sums, None, None).unwrap();
        std::fs::write(self.file("mirror", &signature_name("amd64")), signature.into_string()).unwrap();
    }

    async fn fetch(&self, trust: &Trust) -> Result<Release, ReleaseError> {
        let mirror = Origin::Directory(self.0.path().join("mirror"));
        fetch(&tag(), "amd64", &mirror, trust, &self.0.path().join("cache"), |_, _| {}).await
    }

    async fn refusal(&self, trust: &Trust) -> String {
        let error = self.fetch(trust).await.unwrap_err();
        assert!(error.hint().is_some() && !self.0.path().join("cache").exists(), "nothing was downloaded: {error}");
        error.to_string()
    }
}

#[tokio::test]
async fn a_replaced_binary_with_a_matching_sum_is_refused_before_the_download() {
    let places = Places::new(b"replaced");
    let refusal = places.refusal(&places.witness()).await;
    assert!(refusal.contains(&format!("is {}, not {}", Digest::of(b"real"), Digest::of(b"replaced"))), "{refusal}");
    let pinned = Trust { pins: vec![Digest::of(b"replaced")], ..places.witness() };
    assert!(Trust::was_overruled(&places.fetch(&pinned).await.unwrap().trust));
    assert!(places.fetch(&places.witness()).await.is_err(), "the cache vouches for nothing");
    places.offer("mirror", b"real");
    let trust = places.fetch(&places.witness()).await.unwrap().trust;
    assert!(trust.contains("confirmed by") && !Trust::was_overruled(&trust), "{trust}");
}

#[tokio::test]
async fn an_archive_or_a_release_that_the_witness_lacks_is_refused() {
    let places = Places::new(b"real");
    let own = std::fs::read_to_string(places.file("mirror", SUMS)).unwrap();
    let added = format!("{own}{}  k3s-airgap-images-amd64.tar.zst\n", Digest::of(b"images").hex());
    std::fs::write(places.file("mirror", SUMS), added).unwrap();
    assert!(places.refusal(&places.witness()).await.contains("has no `k3s-airgap-images-amd64.tar.zst`"));
    std::fs::remove_dir_all(places.file("k3s", "")).unwrap();
    assert!(places.refusal(&places.witness()).await.contains("there is no release v1.36.3+k3s1"));
}

#[tokio::test]
async fn a_witness_that_does_not_answer_refuses_nothing_and_the_plan_says_so() {
    let places = Places::new(b"real");
    std::fs::write(places.file("k3s", SUMS), "<html>Sign in</html>").unwrap();
    assert!(places.fetch(&places.witness()).await.unwrap().trust.ends_with("did not respond"));
    // This server closes every connection without an answer.
    let server = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let witness = Some(format!("http://{}", server.local_addr().unwrap()).parse().unwrap());
    std::thread::spawn(move || server.incoming().for_each(drop));
    let trust = places.fetch(&Trust { witness, ..Trust::default() }).await.unwrap().trust;
    assert_eq!(trust, "the mirror's checksums only; 127.0.0.1 did not respond");
}

#[tokio::test]
async fn with_a_key_a_missing_or_wrong_signature_is_refused() {
    let (places, new_pair) = (Places::new(b"own build"), || KeyPair::generate_unencrypted_keypair().unwrap());
    let pair = new_pair();
    let trust = Trust { key: Some(pair.pk.to_base64()), ..places.witness() };
    assert!(places.refusal(&trust).await.ends_with("there is no such file"));
    places.sign(&new_pair());
    assert!(places.refusal(&trust).await.ends_with("it was made with another key"));
    places.sign(&pair);
    places.offer("mirror", b"replaced");
    assert!(places.refusal(&trust).await.ends_with("the checksums have changed since they were signed"));
    places.offer("mirror", b"own build");
    assert!(Trust::was_overruled(&places.fetch(&trust).await.unwrap().trust));
}

#[tokio::test]
async fn the_cache_keeps_the_signature_for_an_apply_without_the_mirror() {
    let (places, pair) = (Places::new(b"own build"), KeyPair::generate_unencrypted_keypair().unwrap());
    let trust = Trust { key: Some(pair.pk.to_base64()), ..Trust::pinned(&[Digest::of(b"own build")]) };
    places.sign(&pair);
    places.fetch(&trust).await.unwrap();
    places.offer("mirror", b"other");
    places.fetch(&trust).await.unwrap();
    // A plan names another binary, which is in the cache by now and which the key has not signed.
    let other = Trust::pinned(&[Digest::of(b"other")]);
    places.fetch(&other).await.unwrap();
    std::fs::remove_dir_all(places.file("mirror", "")).unwrap();
    assert!(matches!(places.fetch(&Trust { key: trust.key, ..other }).await, Err(ReleaseError::Unsigned { .. })));
}
