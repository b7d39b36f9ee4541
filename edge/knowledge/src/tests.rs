//! Installs, reads and removes bundles that are signed with keys of the test, from files and from a web server on this
//! machine.

use std::path::{Path, PathBuf};

use belay_checks::{Clash, Knowledge, Severity, Signer};
use jiff::ToSpan as _;
use jiff::civil::Date;
use minisign::KeyPair;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::{BundleError, Installed, KnowledgeStore, Known, SignedBundle, TrustedKey};
use belay_releases::Origin;

/// A date for bundles that are no older than this build.
fn bundle_date() -> Date {
    Knowledge::embedded().unwrap().build_as_of
}

fn today() -> Date {
    bundle_date() + 4.days()
}

/// The tables may be older than the newest rule.
fn notes_on_bundles(known: &Known) -> Vec<&str> {
    known.notes.iter().map(String::as_str).collect()
}

/// A store with keys of its own for the project and for a user, and a directory for bundles.
struct Scene {
    dir: tempfile::TempDir,
    project: KeyPair,
    user: KeyPair,
}

fn new_keys() -> KeyPair {
    KeyPair::generate_unencrypted_keypair().unwrap()
}

fn trusted(keys: &KeyPair) -> TrustedKey {
    keys.pk.to_base64().parse().unwrap()
}

/// The text of a bundle with one rule.
fn bundle_text(serial: u32, rule: &str, severity: &str) -> String {
    let date = bundle_date();
    format!(
        "belay = \"knowledge/v1\"\nserial = {serial}\ndate = {date}\n[[rule]]\nid = {rule:?}\ntitle = \"t\"\n\
         severity = {severity:?}\nscope = \"cluster\"\nwhen = \"true\"\nmeans = \"m\"\nfix = \"f\"\n\
         sources = [\"https://example.com/\"]\nas_of = {date}\n"
    )
}

impl Scene {
    fn new() -> Self {
        Self { dir: tempfile::tempdir().unwrap(), project: new_keys(), user: new_keys() }
    }

    fn store(&self) -> KnowledgeStore {
        KnowledgeStore::with_project(self.dir.path().join("state/knowledge"), Some(trusted(&self.project)))
    }

    fn write_signed(&self, text: &str, by: &KeyPair) -> PathBuf {
        let path = self.dir.path().join("bundle.toml");
        std::fs::write(&path, text).unwrap();
        let signature = minisign::sign(None, &by.sk, text.as_bytes(), Some("knowledge"), None).unwrap();
        std::fs::write(signature_path(&path), signature.into_string()).unwrap();
        path
    }

    async fn try_install(&self, path: &Path, allow_older: bool) -> Result<Installed, BundleError> {
        let signed = SignedBundle::fetch(&Origin::Directory(path.to_owned())).await?;
        let build = Knowledge::embedded().unwrap();
        self.store().install(&signed, Some(&trusted(&self.user)), allow_older, build, today())
    }

    async fn install(&self, text: &str, by: &KeyPair) -> Result<Installed, BundleError> {
        self.try_install(&self.write_signed(text, by), false).await
    }

    fn known(&self) -> Known {
        Known::with_bundles(&self.store(), Knowledge::embedded().unwrap(), today())
    }

    fn installed_file(&self, name: &str) -> PathBuf {
        self.dir.path().join("state/knowledge").join(name)
    }
}

fn signature_path(path: &Path) -> PathBuf {
    PathBuf::from(format!("{}.minisig", path.display()))
}

#[test]
fn the_key_of_the_project_is_the_one_in_release_conf() {
    let read = |text: &str| TrustedKey::from_release_conf(text).map(|key| key.map(|key| key.as_text().to_owned()));
    let key = new_keys().pk.to_base64();
    for line in [format!("public_key={key}\n"), format!("public_key = \"{key}\"\r\n")] {
        assert_eq!(read(&format!("# public_key=old\nrepository=\n{line}")).unwrap(), Some(key.clone()));
    }
    assert_eq!(read("repository=\npublic_key=\n").unwrap(), None);
    assert!(read("public_key=RWshort\n").is_err());
    TrustedKey::project().unwrap();
}

#[tokio::test]
async fn after_a_change_of_the_project_key_its_bundle_gets_a_note_and_the_users_bundle_still_works() {
    let scene = Scene::new();
    scene.install(&bundle_text(1, "belay-new", "block"), &scene.project).await.unwrap();
    scene.install(&bundle_text(1, "ours", "block"), &scene.user).await.unwrap();
    for project in [None, Some(trusted(&new_keys()))] {
        let store = KnowledgeStore::with_project(scene.dir.path().join("state/knowledge"), project);
        let known = Known::with_bundles(&store, Knowledge::embedded().unwrap(), today());
        assert!(known.knowledge.rule("belay-new").is_none() && known.knowledge.rule("ours").is_some());
        let [note] = known.notes.as_slice() else { panic!("{:?}", known.notes) };
        assert!(note.contains("project.json is not signed by this build's project key"), "{note}");
        assert!(note.contains("belay knowledge update") && note.contains("belay knowledge remove"), "{note}");
    }
}

#[tokio::test]
async fn the_project_may_replace_rules_and_another_key_may_add_some() {
    let scene = Scene::new();
    let by_project = scene.install(&bundle_text(1, "belay-disk-space", "info"), &scene.project).await.unwrap();
    assert_eq!(by_project.signer, Signer::Project);
    scene.install(&bundle_text(1, "ours", "block"), &scene.user).await.unwrap();
    let known = scene.known();
    assert_eq!(notes_on_bundles(&known), [""; 0]);
    assert_eq!(known.knowledge.rule("belay-disk-space").unwrap().severity, Severity::Info);
    assert_eq!(known.knowledge.rule("ours").unwrap().severity, Severity::Block);
    let signers: Vec<Signer> = known.knowledge.bundles.into_iter().map(|mark| mark.signer).collect();
    assert_eq!(signers, [Signer::Project, Signer::Other(scene.user.pk.to_base64())]);
    assert!(scene.store().remove().unwrap() && scene.known().knowledge.bundles.is_empty());
    assert!(!scene.store().remove().unwrap());
}

#[tokio::test]
async fn another_key_may_not_replace_rules() {
    let scene = Scene::new();
    let error = scene.install(&bundle_text(1, "belay-disk-space", "info"), &scene.user).await.unwrap_err();
    let BundleError::Refused { clashes, .. } = &error else { panic!("{error}") };
    assert_eq!(clashes, &[Clash::Replaces("belay-disk-space".to_owned())]);
    assert!(!scene.installed_file("other.json").exists());
    // This also holds for a rule from an installed bundle of the project.
    scene.install(&bundle_text(1, "belay-new", "block"), &scene.project).await.unwrap();
    let error = scene.install(&bundle_text(1, "belay-new", "info"), &scene.user).await.unwrap_err();
    assert!(matches!(error, BundleError::Refused { .. }), "{error}");
}

#[tokio::test]
async fn a_bundle_without_a_valid_signature_of_a_trusted_key_is_refused() {
    let scene = Scene::new();
    let good = bundle_text(1, "ours", "block");
    let error = scene.install(&good, &new_keys()).await.unwrap_err();
    assert!(matches!(error, BundleError::WrongSignature { .. }), "{error}");

    let path = scene.write_signed(&good, &scene.user);
    std::fs::write(&path, good.replace("block", "warn")).unwrap();
    let error = scene.try_install(&path, false).await.unwrap_err();
    assert!(matches!(error, BundleError::WrongSignature { .. }), "{error}");

    let path = scene.write_signed(&good, &scene.user);
    let signature = std::fs::read_to_string(signature_path(&path)).unwrap();
    std::fs::write(signature_path(&path), signature.replace("trusted comment: knowledge", "trusted comment: other"))
        .unwrap();
    let error = scene.try_install(&path, false).await.unwrap_err();
    assert!(matches!(error, BundleError::WrongSignature { .. }), "{error}");

    std::fs::write(signature_path(&path), "no signature").unwrap();
    let error = scene.try_install(&path, false).await.unwrap_err();
    assert!(matches!(error, BundleError::NoSignature { .. }), "{error}");

    std::fs::remove_file(signature_path(&path)).unwrap();
    let error = scene.try_install(&path, false).await.unwrap_err();
    assert!(matches!(error, BundleError::Unsigned { .. }), "{error}");
    assert!(scene.store().installed().is_empty());
}

#[tokio::test]
async fn an_older_bundle_needs_consent_and_one_of_a_third_key_needs_a_removal() {
    let scene = Scene::new();
    scene.install(&bundle_text(5, "ours", "block"), &scene.user).await.unwrap();
    scene.install(&bundle_text(5, "ours", "block"), &scene.user).await.unwrap();
    let error = scene.install(&bundle_text(5, "ours", "warn"), &scene.user).await.unwrap_err();
    assert!(matches!(error, BundleError::Twin { .. }), "{error}");
    let path = scene.write_signed(&bundle_text(4, "ours-too", "block"), &scene.user);
    let error = scene.try_install(&path, false).await.unwrap_err();
    assert!(matches!(error, BundleError::Older { serial: 4, there: 5, .. }), "{error}");
    assert!(scene.known().knowledge.rule("ours").is_some(), "nothing has changed");
    scene.try_install(&path, true).await.unwrap();
    assert!(scene.known().knowledge.rule("ours").is_none());

    let third = Scene { dir: scene.dir, project: scene.project, user: new_keys() };
    let error = third.install(&bundle_text(9, "theirs", "block"), &third.user).await.unwrap_err();
    assert!(matches!(error, BundleError::OtherKey { .. }), "{error}");
}

#[tokio::test]
async fn a_bundle_with_a_date_in_the_future_is_refused() {
    let scene = Scene::new();
    let ahead = bundle_date() + 1.year();
    let ahead =
        bundle_text(1, "ours", "block").replace(&format!("date = {}", bundle_date()), &format!("date = {ahead}"));
    let error = scene.install(&ahead, &scene.user).await.unwrap_err();
    assert!(matches!(error, BundleError::Ahead { .. }), "{error}");
}

#[tokio::test]
async fn a_changed_installed_bundle_is_reported_and_not_used() {
    let scene = Scene::new();
    scene.install(&bundle_text(1, "belay-new", "block"), &scene.project).await.unwrap();
    scene.install(&bundle_text(1, "ours", "block"), &scene.user).await.unwrap();
    let unchanged = std::fs::read_to_string(scene.installed_file("other.json")).unwrap();
    for broken in [
        unchanged.replace("severity = \\\"block", "severity = \\\"info"),
        unchanged[..unchanged.len() / 2].to_owned(),
        String::new(),
    ] {
        assert_ne!(broken, unchanged);
        std::fs::write(scene.installed_file("other.json"), broken).unwrap();
        let known = scene.known();
        assert!(known.knowledge.rule("ours").is_none() && known.knowledge.rule("belay-new").is_some());
        assert!(matches!(notes_on_bundles(&known)[..], [note] if note.contains("is not used")), "{:?}", known.notes);
    }
    // Installing it again repairs it.
    scene.install(&bundle_text(1, "ours", "block"), &scene.user).await.unwrap();
    assert!(scene.known().knowledge.rule("ours").is_some());
}

#[tokio::test]
async fn a_bundle_is_not_fetched_from_another_machine_over_plain_http() {
    let from: Origin = "http://mirror.example/bundle.toml".parse().unwrap();
    let error = SignedBundle::fetch(&from).await.unwrap_err();
    assert!(matches!(error, BundleError::PlainHttp(_)), "{error}");
}

#[test]
fn a_key_is_given_as_text_or_as_a_file() {
    let scene = Scene::new();
    let file = scene.dir.path().join("minisign.pub");
    std::fs::write(&file, scene.user.pk.to_box().unwrap().to_string()).unwrap();
    assert_eq!(TrustedKey::named(file.to_str().unwrap()).unwrap().as_text(), scene.user.pk.to_base64());
    assert_eq!(TrustedKey::named(&scene.user.pk.to_base64()).unwrap().as_text(), scene.user.pk.to_base64());
    assert!(TrustedKey::named("RWnonsense").is_err());
}

/// Starts a web server on this machine that has these files, and returns its address.
async fn serve(files: Vec<(&'static str, String)>) -> String {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let mut head = vec![0; 4096];
            let read = stream.read(&mut head).await.unwrap();
            let asked = String::from_utf8_lossy(&head[..read]).split(' ').nth(1).unwrap().to_owned();
            let found = files.iter().find(|(path, _)| *path == asked);
            let status = if found.is_some() { "200 OK" } else { "404 Not Found" };
            let body = found.map_or("", |(_, body)| body.as_str());
            let length = body.len();
            let answer = format!("HTTP/1.1 {status}\r\ncontent-length: {length}\r\nconnection: close\r\n\r\n{body}");
            stream.write_all(answer.as_bytes()).await.unwrap();
        }
    });
    format!("http://{address}")
}

#[tokio::test]
async fn the_signature_is_fetched_from_beside_the_bundle() {
    let scene = Scene::new();
    let bundle = bundle_text(1, "ours", "block");
    let path = scene.write_signed(&bundle, &scene.user);
    let signature = std::fs::read_to_string(signature_path(&path)).unwrap();
    let huge = "#".repeat(4 * 1024 * 1024 + 1);
    let files = vec![
        ("/b.toml?v=1", bundle.clone()),
        ("/b.toml.minisig?v=1", signature),
        ("/alone.toml", bundle),
        ("/huge.toml", huge),
    ];
    let at = serve(files).await;
    let fetch = async |path: &str| SignedBundle::fetch(&format!("{at}/{path}").parse().unwrap()).await;
    let signed = fetch("b.toml?v=1").await.unwrap();
    let build = Knowledge::embedded().unwrap();
    let installed = scene.store().install(&signed, Some(&trusted(&scene.user)), false, build, today()).unwrap();
    assert_eq!(
        (installed.bundle.serial, installed.from),
        (1, format!("{at}/b.toml")),
        "the token in the address is not stored"
    );
    assert!(matches!(fetch("alone.toml").await.unwrap_err(), BundleError::Unsigned { .. }));
    assert!(matches!(fetch("huge.toml").await.unwrap_err(), BundleError::TooLarge { .. }));
    assert!(matches!(fetch("none.toml").await.unwrap_err(), BundleError::Fetch(_)));
}
