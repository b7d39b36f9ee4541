//! Tests downloads from a mirror on this machine whose line breaks, and the files beside the binary.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::sync::{Arc, Mutex};

use belay_facts::{Digest, K3sVersion};

use super::{Download, GITHUB, Origin, Release, ReleaseError, Trust, fetch, image_list};

const BINARY: &[u8] = b"0123456789abcdefghij";
const ARCHIVE: &str = "k3s-airgap-images-amd64.tar.gz";
const LIST: &str = "k3s-images.txt";
const PAGE: &[u8] = b"\n<!DOCTYPE html><html>Sign in</html>";

fn tag() -> K3sVersion {
    "v1.36.6+k3s1".parse().unwrap()
}

#[derive(Default)]
struct Server {
    files: BTreeMap<&'static str, Vec<u8>>,
    /// The status and the body for a file that it lacks.
    missing: Option<(u16, &'static [u8])>,
    /// It sends at most this many bytes of the binary in one answer.
    breaks_after: Option<usize>,
    ignores_range: bool,
    /// It answers this many requests with 503.
    busy: usize,
    /// The first byte that each request for the binary has asked for.
    asked: Vec<usize>,
}

impl Server {
    fn answer(&mut self, mut stream: TcpStream) {
        let lines = BufReader::new(&stream).lines().map_while(Result::ok);
        let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
        let name = head[0].split(' ').nth(1).unwrap().rsplit('/').next().unwrap();
        let range = head.iter().find_map(|line| line.strip_prefix("range: bytes=")?.strip_suffix('-')?.parse().ok());
        let mut more = String::new();
        let (status, body): (u16, &[u8]) = match (self.files.get(name), range.filter(|_| !self.ignores_range)) {
            _ if self.busy > 0 => (503, b""),
            (None, _) => self.missing.unwrap_or((404, b"")),
            (Some(file), None) => (200, file),
            (Some(file), Some(first)) if first >= file.len() => (416, b""),
            (Some(file), Some(first)) => {
                more = format!("Content-Range: bytes {first}-{}/{}\r\n", file.len() - 1, file.len());
                (206, &file[first..])
            }
        };
        let sent = self.breaks_after.filter(|_| name == "k3s").unwrap_or(usize::MAX).min(body.len());
        let head = format!("HTTP/1.1 {status} X\r\nConnection: close\r\nContent-Length: {}\r\n{more}\r\n", body.len());
        let _ = stream.write_all(&[head.as_bytes(), &body[..sent]].concat());
        self.busy = self.busy.saturating_sub(1);
        self.asked.extend((name == "k3s").then(|| range.unwrap_or(0)));
    }
}

struct Mirror {
    server: Arc<Mutex<Server>>,
    origin: Origin,
    cache: tempfile::TempDir,
}

impl Mirror {
    /// Its sums list the binary and two archives, as those of K3s do. It has only the binary.
    fn new() -> Self {
        let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
        let listed = [("k3s", BINARY), ("k3s-airgap-images-amd64.tar.zst", &b"zst"[..]), (ARCHIVE, &b"gz"[..])];
        let sums = listed.map(|(name, content)| format!("{}  {name}\n", Digest::of(content).hex())).concat();
        let files = [("k3s", BINARY.to_vec()), ("sha256sum-amd64.txt", sums.into_bytes())].into();
        let server = Arc::new(Mutex::new(Server { files, ..Server::default() }));
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let origin = format!("http://{}", listener.local_addr().unwrap()).parse().unwrap();
        let shared = server.clone();
        std::thread::spawn(move || {
            listener.incoming().flatten().for_each(|stream| shared.lock().unwrap().answer(stream))
        });
        Self { server, origin, cache: tempfile::tempdir().unwrap() }
    }

    fn change(&self, change: impl FnOnce(&mut Server)) {
        change(&mut self.server.lock().unwrap());
    }

    fn put(&self, name: &'static str, content: &[u8]) {
        self.change(|server| drop(server.files.insert(name, content.to_vec())));
    }

    fn asked(&self) -> Vec<usize> {
        std::mem::take(&mut self.server.lock().unwrap().asked)
    }

    fn put_into_cache(&self, name: &str, content: &[u8]) {
        let folder = self.cache.path().join(tag().tag());
        std::fs::create_dir_all(&folder).unwrap();
        std::fs::write(folder.join(name), content).unwrap();
    }

    async fn fetch(&self) -> Result<Release, ReleaseError> {
        fetch_all(&self.origin, None, self.cache.path()).await
    }
}

async fn fetch_all(origin: &Origin, pin: Option<Digest>, cache: &Path) -> Result<Release, ReleaseError> {
    fetch(&tag(), "amd64", origin, &Trust::pinned(pin.as_slice()), cache, |_, _| {})
        .await?
        .with_archive(origin, |_, _| {})
        .await
}

#[tokio::test]
async fn a_download_that_breaks_again_and_again_goes_on_where_it_broke() {
    let mirror = Mirror::new();
    mirror.change(|server| (server.breaks_after, server.busy) = (Some(3), 2));
    let mut told = Vec::new();
    let release =
        fetch(&tag(), "amd64", &mirror.origin, &Trust::default(), mirror.cache.path(), |_, state| told.push(state))
            .await;
    assert_eq!(std::fs::read(release.unwrap().path).unwrap(), BINARY);
    assert_eq!(mirror.asked(), [0, 3, 6, 9, 12, 15, 18]);
    assert_eq!(told.iter().filter(|state| matches!(state, Download::Broke(_))).count(), 6);
    assert_eq!(told.last(), Some(&Download::Arrived { bytes: 20, total: 20 }));
}

#[tokio::test]
async fn a_download_that_gets_no_further_ends_and_the_next_command_resumes_it() {
    let mirror = Mirror::new();
    mirror.change(|server| (server.breaks_after, server.ignores_range) = (Some(8), true));
    let error = mirror.fetch().await.unwrap_err();
    assert!(matches!(error, ReleaseError::Truncated { expected: 20, got: 8, .. }), "{error}");
    assert_eq!(mirror.asked(), [0, 8, 8, 8, 8]);
    mirror.change(|server| (server.breaks_after, server.ignores_range) = (None, false));
    assert_eq!(std::fs::read(mirror.fetch().await.unwrap().path).unwrap(), BINARY);
    assert_eq!(mirror.asked(), [8]);
}

#[tokio::test]
async fn the_digest_decides_what_an_earlier_piece_is_worth() {
    let too_long = [BINARY, b"more"].concat();
    for (piece, ignores_range, asked) in [
        (&BINARY[..5], true, vec![5]),
        (&b"other"[..], false, vec![5, 0]),
        (BINARY, false, vec![20]),
        (&too_long[..], false, vec![24, 0]),
    ] {
        let mirror = Mirror::new();
        mirror.change(|server| server.ignores_range = ignores_range);
        mirror.put_into_cache("k3s.part", piece);
        let release = mirror.fetch().await.unwrap();
        assert_eq!((std::fs::read(&release.path).unwrap(), mirror.asked()), (BINARY.to_vec(), asked));
        assert!(!release.path.with_file_name("k3s.part").exists());
    }
}

#[tokio::test]
async fn a_second_download_of_a_release_waits_for_the_first() {
    let mirror = Mirror::new();
    mirror.put_into_cache("k3s.part", &BINARY[..5]);
    let mut first = Some(std::fs::File::open(mirror.cache.path().join(tag().tag())).unwrap());
    first.as_ref().unwrap().lock().unwrap();
    let finish_first = |_: &str, state| {
        assert_eq!(state, Download::Waits);
        mirror.put_into_cache("k3s", BINARY);
        first = None;
    };
    fetch(&tag(), "amd64", &mirror.origin, &Trust::default(), mirror.cache.path(), finish_first).await.unwrap();
    assert!(mirror.asked().is_empty());
}

#[tokio::test]
async fn a_mirror_without_list_and_archive_works_however_it_says_so() {
    for missing in [(404, &b""[..]), (403, &b"<Error/>"[..]), (200, PAGE)] {
        let mirror = Mirror::new();
        mirror.change(|server| server.missing = Some(missing));
        let release = mirror.fetch().await.unwrap();
        assert_eq!((release.images, release.archive), (None, None), "{missing:?}");
    }
}

#[tokio::test]
async fn a_release_that_an_older_belay_has_cached_gets_list_and_archive_and_keeps_them_offline() {
    let mirror = Mirror::new();
    mirror.put_into_cache("k3s", BINARY);
    let (pin, cache) = (Some(Digest::of(BINARY)), mirror.cache.path());
    let offline = Origin::Directory(cache.join("not-mounted"));
    assert_eq!(fetch_all(&offline, pin, cache).await.unwrap().images, None);
    mirror.put(LIST, b"\xef\xbb\xbf# add-ons\r\n\r\n docker.io/rancher/a:1 \r\nhost:5000/b@sha256:0f # pinned\r\n");
    mirror.put(ARCHIVE, b"gz");
    for origin in [&mirror.origin, &offline] {
        let release = fetch_all(origin, pin, cache).await.unwrap();
        assert_eq!(release.images.unwrap(), ["docker.io/rancher/a:1", "host:5000/b@sha256:0f"]);
        let archive = release.archive.unwrap();
        assert_eq!((archive.name.as_str(), archive.sha256, archive.size), (ARCHIVE, Digest::of(b"gz"), 2));
        assert_eq!(archive.path, release.path.with_file_name(ARCHIVE));
        assert_eq!(std::fs::read(archive.path).unwrap(), b"gz");
    }
    mirror.change(|server| drop(server.files.remove(LIST)));
    let release = mirror.fetch().await.unwrap();
    assert_eq!(release.images, None);
    assert_eq!(release.with_archive(&GITHUB.parse().unwrap(), |_, _| {}).await.unwrap().archive, None);
}

#[tokio::test]
async fn the_archive_of_another_release_is_refused_and_one_without_a_sum_is_not_used() {
    let mirror = Mirror::new();
    mirror.put("k3s-airgap-images-amd64.tar", b"not listed");
    assert_eq!(mirror.fetch().await.unwrap().archive, None);
    mirror.put(ARCHIVE, b"old");
    let error = mirror.fetch().await.unwrap_err();
    assert!(error.to_string().contains(ARCHIVE) && error.hint().unwrap().contains("replace it"), "{error}");
    let kept = std::fs::read_dir(mirror.cache.path().join(tag().tag())).unwrap().flatten();
    assert_eq!(kept.filter(|file| file.file_name().to_string_lossy().contains("airgap")).count(), 0);
}

#[tokio::test]
async fn a_list_with_something_else_than_images_is_refused() {
    let endless = "a/b:1\n".repeat(20_000);
    for (list, why) in [
        ("a/b:1\n--help/x\n", "line 2 is `--help/x`"),
        ("a/b:1\n<p>x</p>\n", "line 2"),
        ("a/b:1 c/d:2\n", "line 1"),
        ("https://host/a\n", "line 1"),
        ("Forbidden\n", "line 1"),
        (endless.as_str(), "bytes or more"),
    ] {
        let mirror = Mirror::new();
        mirror.put(LIST, list.as_bytes());
        let error = mirror.fetch().await.unwrap_err().to_string();
        assert!(error.contains(LIST) && error.contains(why), "{error}");
    }
}

/// A repeatable series of numbers.
pub(crate) fn numbers(mut state: u64) -> impl FnMut() -> usize {
    move || {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (state >> 33) as usize
    }
}

#[test]
fn no_list_yields_an_option_or_two_words() {
    let pieces = ["a", "a", "b1", "/c", ":1", "@", "-", ".", " ", "#", "\n", "\r\n", "\t", ";", "\0", "é", "\u{feff}"];
    let (mut next, mut seen) = (numbers(1), 0);
    for _ in 0..20_000 {
        let text: String = (0..next() % 8).map(|_| pieces[next() % pieces.len()]).collect();
        let images = image_list::parse(&text).unwrap_or_default();
        for image in &images {
            let is_plain = image.chars().all(|c| c.is_ascii_alphanumeric() || "/:@._-".contains(c));
            assert!(is_plain && !image.starts_with('-') && text.contains(image), "{text:?}");
            seen += 1;
        }
        assert_eq!(image_list::parse(&images.join("\n")), Ok(images));
    }
    assert!(seen > 100, "{seen}");
}
