//! Downloads the K3s binary of a release, verifies it, and keeps it in Belay's cache.
//!
//! This file owns the cache and K3s' names for the files of a release. The formats of what it reads are in `sums.rs`,
//! `image_list.rs` and `origin.rs`, and `download.rs` transfers the files.

use std::path::{Path, PathBuf};
use std::time::Duration;

use belay_facts::{Digest, K3sVersion};
use belay_journal::durable;

use super::download::{Arrival, WantedFile};
use super::origin::Location;
use super::trust::{Listed, Trust, cache_signature};
use super::{Archive, Download, Origin, ReleaseError, image_list, read_location, sums, web};

/// The largest binary that is accepted. Those of the K3s project have up to 80 MiB, and some other builds 110 MiB.
const MAX_BINARY_SIZE: u64 = 1024 * 1024 * 1024;
const MAX_TEXT_SIZE: usize = 64 * 1024;
const IMAGE_LIST: &str = "k3s-images.txt";
/// The timeout for an origin whose response is optional.
pub(crate) const SHORT_WAIT: Duration = Duration::from_secs(5);

/// A verified binary in the cache.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Release {
    pub tag: K3sVersion,
    pub arch: String,
    pub path: PathBuf,
    pub digest: Digest,
    pub size: u64,
    /// The binary's source, for display.
    pub source: String,
    /// Why the binary is trusted, for display.
    pub trust: String,
    /// The images of its add-ons. `None` if its origin has no list of them.
    pub images: Option<Vec<String>>,
    /// Only [`Release::with_archive`] looks for one.
    pub archive: Option<Archive>,
    /// Whether everything was read from the cache, because the binary is pinned and the origin did not respond.
    pub(crate) is_offline: bool,
}

/// Whether an origin has a release for an architecture. This reads only the list of sums, which every release has.
///
/// # Errors
/// If the origin cannot be reached or read. A missing release is no error.
pub async fn holds(origin: &Origin, tag: &K3sVersion, arch: &str) -> Result<bool, ReleaseError> {
    let name = file_name(arch).ok_or_else(|| ReleaseError::Arch(arch.to_owned()))?;
    origin.ensure_exists()?;
    let sums_at = origin.location_of(tag, &sums_name(arch));
    let text = match read_text(&sums_at).await {
        Ok(text) => text,
        Err(ReleaseError::Status { status: 404, .. }) => return Ok(false),
        Err(ReleaseError::File { source, .. }) if source.kind() == std::io::ErrorKind::NotFound => return Ok(false),
        Err(error) => return Err(error),
    };
    Ok(sums::find(&text, name, &sums_at.to_string()).is_ok())
}

/// Downloads the binary of `tag` into `cache/<tag>/` if `trust` accepts the origin's checksum, and verifies it against
/// that checksum. Also reads the release's image list. `progress` receives the name of a file and the status of its
/// download.
///
/// If the cache already has the right binary, it is not downloaded again. With a pinned digest, the origin then does
/// not even have to respond, so a plan can be applied without access to the network that it was created on.
///
/// # Errors
/// Says what could not be read or does not match. The cache has no new binary then.
pub async fn fetch(
    tag: &K3sVersion,
    arch: &str,
    origin: &Origin,
    trust: &Trust,
    cache: &Path,
    mut progress: impl FnMut(&str, Download),
) -> Result<Release, ReleaseError> {
    let name = file_name(arch).ok_or_else(|| ReleaseError::Arch(arch.to_owned()))?;
    let (from, path) = (origin.location_of(tag, name), cache.join(tag.tag()).join(name));
    let binary = |digest| WantedFile { tag, from: from.clone(), to: path.clone(), digest, max_size: MAX_BINARY_SIZE };
    let sums_at = origin.location_of(tag, &sums_name(arch));
    let listed_in = |sums: &str| sums::find(sums, name, &sums_at.to_string());
    let (pins, cached) = (&trust.pins, &cache.join(tag.tag()));
    let cached_pin = pins.iter().find_map(|&pinned| Some((pinned, binary(pinned).cached_size()?)));
    let (digest, size, sums, (trust, signature)) = match cached_pin {
        // The cache has a pinned binary, so the origin's checksums are optional.
        Some((pinned, size)) => {
            let sums = tokio::time::timeout(SHORT_WAIT, read_text(&sums_at)).await.ok().and_then(Result::ok);
            let sums = sums.filter(|sums| listed_in(sums).is_ok_and(|listed| listed == pinned));
            let trust_and_signature =
                trust.judge(&Listed { origin, tag, arch, sums: sums.as_deref(), binary: pinned, cached }).await?;
            (pinned, size, sums, trust_and_signature)
        }
        None => {
            origin.ensure_exists()?;
            let sums = read_text_with_retries(&sums_at).await?;
            let listed = listed_in(&sums)?;
            if let Some(&pinned) = pins.first()
                && !pins.contains(&listed)
            {
                let (origin, name) = (sums_at.to_string(), name.to_owned());
                return Err(ReleaseError::NotPinned { origin, name, listed, pinned });
            }
            let trust_and_signature =
                trust.judge(&Listed { origin, tag, arch, sums: Some(&sums), binary: listed, cached }).await?;
            match binary(listed).download(&mut progress).await? {
                Arrival::Verified(size) => (listed, size, Some(sums), trust_and_signature),
                Arrival::Wrong { error, .. } => return Err(error),
            }
        }
    };
    let list = path.with_file_name(IMAGE_LIST);
    if let Some(sums) = &sums {
        update_cache_file(&path.with_file_name(sums_name(arch)), Some(sums))?;
        cache_signature(&path, arch, signature.as_deref())?;
        match read_image_list(&origin.location_of(tag, IMAGE_LIST)).await {
            Ok(images) => update_cache_file(&list, images.map(|images| images.join("\n") + "\n").as_deref())?,
            Err(error) if error.is_transient() && list.exists() => {}
            Err(error) => return Err(error),
        }
    }
    Ok(Release {
        tag: tag.clone(),
        arch: arch.to_owned(),
        digest,
        size,
        source: from.to_string(),
        trust,
        images: std::fs::read_to_string(&list).ok().and_then(|text| image_list::parse(&text).ok()),
        archive: None,
        is_offline: sums.is_none(),
        path,
    })
}

/// `None` if the origin has no list.
async fn read_image_list(at: &Location) -> Result<Option<Vec<String>>, ReleaseError> {
    let text = match read_text_with_retries(at).await {
        Ok(text) if web::is_page(&text) => return Ok(None),
        Err(error) if error.means_no_such_file() => return Ok(None),
        read => read?,
    };
    let wrong = |why| ReleaseError::NoImageList { origin: at.to_string(), why };
    if text.len() >= MAX_TEXT_SIZE {
        return Err(wrong(format!("it has {MAX_TEXT_SIZE} bytes or more")));
    }
    let images = image_list::parse(&text).map_err(|(line, begins)| wrong(format!("line {line} is `{begins}`")))?;
    Ok(Some(images).filter(|images| !images.is_empty()))
}

/// Updates a small file in the cache to match the origin. `None` removes the file.
pub(crate) fn update_cache_file(path: &Path, text: Option<&str>) -> Result<(), ReleaseError> {
    let kept = match text {
        _ if std::fs::read_to_string(path).ok().as_deref() == text => Ok(()),
        Some(text) => durable::replace(path, text.as_bytes(), 0o600),
        None => durable::remove(path),
    };
    kept.map_err(ReleaseError::of_file("could not write", path))
}

pub(crate) fn sums_name(arch: &str) -> String {
    format!("sha256sum-{arch}.txt")
}

/// The path at which [`fetch`] keeps the binary of a tag. The file may not exist.
#[must_use]
pub fn cached_path(cache: &Path, tag: &K3sVersion, arch: &str) -> Option<PathBuf> {
    file_name(arch).map(|name| cache.join(tag.tag()).join(name))
}

/// The name of the binary for each architecture in a release of the K3s project.
#[must_use]
pub fn file_name(arch: &str) -> Option<&'static str> {
    match arch {
        "amd64" => Some("k3s"),
        "arm64" => Some("k3s-arm64"),
        "arm" => Some("k3s-armhf"),
        _ => None,
    }
}

pub(crate) async fn read_text(at: &Location) -> Result<String, ReleaseError> {
    Ok(String::from_utf8_lossy(&read_location(at, MAX_TEXT_SIZE).await?).into_owned())
}

/// Makes up to three attempts. More would delay the error too long on an offline machine.
pub(crate) async fn read_text_with_retries(at: &Location) -> Result<String, ReleaseError> {
    for breaks in 0..2 {
        match read_text(at).await {
            Err(error) if error.is_transient() => web::pause(breaks).await,
            read => return read,
        }
    }
    read_text(at).await
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mirror(content: &[u8], sum_of: &[u8]) -> (tempfile::TempDir, Origin, K3sVersion) {
        let dir = tempfile::tempdir().unwrap();
        let tag: K3sVersion = "v1.36.3+k3s1".parse().unwrap();
        let folder = dir.path().join(tag.tag());
        std::fs::create_dir_all(&folder).unwrap();
        std::fs::write(folder.join("k3s"), content).unwrap();
        std::fs::write(folder.join("sha256sum-amd64.txt"), format!("{}  k3s\n", Digest::of(sum_of).hex())).unwrap();
        let origin = Origin::Directory(dir.path().to_owned());
        (dir, origin, tag)
    }

    #[tokio::test]
    async fn a_release_is_verified_into_the_cache_and_used_from_there() {
        let (dir, origin, tag) = mirror(b"binary", b"binary");
        let cache = tempfile::tempdir().unwrap();
        let release = fetch(&tag, "amd64", &origin, &Trust::default(), cache.path(), |_, _| {}).await.unwrap();
        assert_eq!((release.size, release.digest), (6, Digest::of(b"binary")));
        std::fs::remove_file(dir.path().join(tag.tag()).join("k3s")).unwrap();
        let again = fetch(&tag, "amd64", &origin, &Trust::default(), cache.path(), |_, _| {}).await.unwrap();
        assert_eq!(again, release);
    }

    #[tokio::test]
    async fn what_is_not_what_its_sum_says_never_enters_the_cache() {
        for content in [&b"binarx"[..], b"bina", b""] {
            let (_dir, origin, tag) = mirror(content, b"binary");
            let cache = tempfile::tempdir().unwrap();
            let error = fetch(&tag, "amd64", &origin, &Trust::default(), cache.path(), |_, _| {}).await.unwrap_err();
            assert!(matches!(error, ReleaseError::WrongDigest { .. }), "{error}");
            let left: Vec<_> = std::fs::read_dir(cache.path().join(tag.tag())).unwrap().collect();
            assert!(left.is_empty(), "{left:?}");
        }
    }

    #[tokio::test]
    async fn if_the_mirror_lacks_the_tag_the_error_says_what_to_type() {
        let (_dir, origin, _) = mirror(b"binary", b"binary");
        let cache = tempfile::tempdir().unwrap();
        let other: K3sVersion = "v1.36.99+k3s1".parse().unwrap();
        let error = fetch(&other, "amd64", &origin, &Trust::default(), cache.path(), |_, _| {}).await.unwrap_err();
        assert!(error.hint().is_some_and(|hint| hint.contains("belay versions --mirror DIR")), "{error}");
        let error = fetch(&other, "arm64", &origin, &Trust::default(), cache.path(), |_, _| {}).await.unwrap_err();
        assert!(error.to_string().contains("v1.36.99+k3s1") && error.hint().is_some(), "{error}");
        assert_eq!(std::fs::read_dir(cache.path()).unwrap().count(), 0, "nothing was created");
    }

    #[tokio::test]
    async fn a_mirror_that_is_not_mounted_is_not_taken_for_one_without_releases() {
        let cache = tempfile::tempdir().unwrap();
        let origin = Origin::Directory(cache.path().join("usb"));
        let tag = "v1.36.3+k3s1".parse().unwrap();
        let asked = holds(&origin, &tag, "amd64").await.unwrap_err();
        let fetched = fetch(&tag, "amd64", &origin, &Trust::default(), cache.path(), |_, _| {}).await.unwrap_err();
        for error in [asked, fetched] {
            assert!(matches!(error, ReleaseError::NoMirror { .. }) && error.to_string().contains("usb"), "{error}");
            assert!(error.hint().is_some_and(|hint| hint.contains("--mirror DIR")));
        }
    }

    #[tokio::test]
    async fn a_release_with_another_digest_than_the_pinned_one_is_not_downloaded() {
        let (_dir, origin, tag) = mirror(b"binary", b"binary");
        let cache = tempfile::tempdir().unwrap();
        let pin = Some(Digest::of(b"another"));
        let error =
            fetch(&tag, "amd64", &origin, &Trust::pinned(pin.as_slice()), cache.path(), |_, _| {}).await.unwrap_err();
        assert!(matches!(error, ReleaseError::NotPinned { .. }), "{error}");
        assert!(!cache.path().join(tag.tag()).exists());
        // Each kind of processor has a digest of its own.
        let pins = [Digest::of(b"another"), Digest::of(b"binary")];
        assert_eq!(
            fetch(&tag, "amd64", &origin, &Trust::pinned(&pins), cache.path(), |_, _| {}).await.unwrap().digest,
            pins[1]
        );
    }

    /// Regression: `belay plan` had cached the release with a network, and `belay apply` failed without one, because it
    /// asked for the list of sums again.
    #[tokio::test]
    async fn a_pinned_release_that_is_cached_needs_no_origin() {
        let (dir, origin, tag) = mirror(b"binary", b"binary");
        let cache = tempfile::tempdir().unwrap();
        let release = fetch(&tag, "amd64", &origin, &Trust::default(), cache.path(), |_, _| {}).await.unwrap();
        std::fs::remove_dir_all(dir.path()).unwrap();
        let pin = Some(release.digest);
        let again =
            fetch(&tag, "amd64", &origin, &Trust::pinned(pin.as_slice()), cache.path(), |_, _| {}).await.unwrap();
        assert_eq!((again.path, again.digest, again.size), (release.path.clone(), release.digest, 6));
        // If the cached file was changed since, it is not used.
        std::fs::write(&release.path, b"tampered").unwrap();
        let error =
            fetch(&tag, "amd64", &origin, &Trust::pinned(pin.as_slice()), cache.path(), |_, _| {}).await.unwrap_err();
        assert!(matches!(error, ReleaseError::NoMirror { .. }), "{error}");
    }

    #[tokio::test]
    async fn a_changed_file_in_the_cache_is_downloaded_again() {
        let (_dir, origin, tag) = mirror(b"binary", b"binary");
        let cache = tempfile::tempdir().unwrap();
        let release = fetch(&tag, "amd64", &origin, &Trust::default(), cache.path(), |_, _| {}).await.unwrap();
        std::fs::write(&release.path, b"tampered").unwrap();
        fetch(&tag, "amd64", &origin, &Trust::default(), cache.path(), |_, _| {}).await.unwrap();
        assert_eq!(std::fs::read(&release.path).unwrap(), b"binary");
    }
}
