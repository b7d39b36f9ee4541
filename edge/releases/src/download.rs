//! Downloads one file of a release into the cache. An interrupted download is resumed, even by a later command.

use std::fs::{File, TryLockError};
use std::io::{Read, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use belay_facts::{Digest, K3sVersion};
use belay_journal::durable;
use belay_system::web::error_with_causes;
use reqwest::StatusCode;
use reqwest::header::{CONTENT_RANGE, RANGE};

use super::origin::Location;
use super::{ReleaseError, digest_of, web};

/// The number of consecutive times that a download may be interrupted without making progress.
const MAX_INTERRUPTIONS: u32 = 4;

/// The status of a download.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Download {
    /// `total` is 0 if the server does not report the size.
    Arrived { bytes: u64, total: u64 },
    /// The download was interrupted for this reason, and is being retried.
    Broke(String),
    /// Another Belay process is currently downloading this release.
    Waits,
}

/// A file of a release, and its place in the cache.
pub(crate) struct WantedFile<'a> {
    pub tag: &'a K3sVersion,
    pub from: Location,
    pub to: PathBuf,
    pub digest: Digest,
    pub max_size: u64,
}

/// What an origin has sent.
pub(crate) enum Arrival {
    /// The expected file, with its size.
    Verified(u64),
    /// A file with a different digest. Some servers return a web page for every URL that does not exist.
    Wrong { error: ReleaseError, is_web_page: bool },
}

impl WantedFile<'_> {
    /// The size of the file in the cache, if it is the right one.
    pub fn cached_size(&self) -> Option<u64> {
        digest_of(&self.to).ok().filter(|(digest, _)| *digest == self.digest).map(|(_, size)| size)
    }

    /// Downloads the file. It gets its final name in the cache only if its digest matches.
    pub async fn download(&self, progress: &mut impl FnMut(&str, Download)) -> Result<Arrival, ReleaseError> {
        let name = self.to.file_name().unwrap_or_default().to_string_lossy();
        let mut progress = |state: Download| progress(&name, state);
        let directory = self.to.parent().unwrap_or(&self.to);
        durable::create_dir(directory, 0o700).map_err(ReleaseError::of_file("could not create", directory))?;
        let _lock = lock(directory, &mut progress).await?;
        if let Some(size) = self.cached_size() {
            return Ok(Arrival::Verified(size));
        }
        let arrival = self.fill_and_verify(&mut progress).await;
        if !arrival.as_ref().is_err_and(ReleaseError::is_transient) {
            let _ = durable::remove(&self.part());
        }
        arrival
    }

    fn part(&self) -> PathBuf {
        let mut name = self.to.clone().into_os_string();
        name.push(".part");
        name.into()
    }

    fn part_size(&self) -> u64 {
        self.part().metadata().map_or(0, |meta| meta.len())
    }

    fn discard_part(&self) -> Result<(), ReleaseError> {
        let part = self.part();
        durable::remove(&part).map_err(ReleaseError::of_file("could not replace", &part))
    }

    async fn fill_and_verify(&self, progress: &mut impl FnMut(Download)) -> Result<Arrival, ReleaseError> {
        let part = self.part();
        let read = || digest_of(&part).map_err(ReleaseError::of_file("could not read back", &part));
        let was_resumed = self.fill(progress).await?;
        let (mut got, mut bytes) = read()?;
        // The part from an earlier attempt may belong to a different file, or a power failure may have corrupted it.
        if got != self.digest && was_resumed {
            self.discard_part()?;
            self.fill(progress).await?;
            (got, bytes) = read()?;
        }
        if got != self.digest {
            let (origin, tag) = (self.from.to_string(), self.tag.clone());
            let mut beginning = Vec::new();
            let is_web_page = File::open(&part).and_then(|file| file.take(512).read_to_end(&mut beginning)).is_ok()
                && web::is_page(&String::from_utf8_lossy(&beginning));
            let error = ReleaseError::WrongDigest { origin, tag, expected: self.digest, got, bytes };
            return Ok(Arrival::Wrong { error, is_web_page });
        }
        File::open(&part).and_then(|file| file.sync_all()).map_err(ReleaseError::of_file("could not write", &part))?;
        durable::rename_over(&part, &self.to).map_err(ReleaseError::of_file("could not write", &self.to))?;
        Ok(Arrival::Verified(bytes))
    }

    /// Fetches the file, and returns whether it may have been assembled from several attempts.
    async fn fill(&self, progress: &mut impl FnMut(Download)) -> Result<bool, ReleaseError> {
        let url = match &self.from {
            Location::Path(path) => {
                let copied = belay_system::share::guard(path, self.copy(path, progress)).await;
                return copied.map_err(ReleaseError::of_file("could not read", path))?.map(|()| false);
            }
            Location::Url(url) => url,
        };
        let (mut furthest, mut interruptions) = (self.part_size(), 0);
        loop {
            let error = match self.request_rest(url, progress).await {
                Err(error) if error.is_transient() => error,
                ended => return ended,
            };
            if self.part_size() > furthest {
                (furthest, interruptions) = (self.part_size(), 0);
            }
            if interruptions == MAX_INTERRUPTIONS {
                return Err(error);
            }
            progress(Download::Broke(error.to_string()));
            web::pause(interruptions).await;
            interruptions += 1;
        }
    }

    /// Requests the rest of the file, and returns whether the part that was already downloaded was kept.
    async fn request_rest(&self, url: &str, progress: &mut impl FnMut(Download)) -> Result<bool, ReleaseError> {
        let (client, mut bytes) = (web::client(true)?, self.part_size());
        let mut rest = None;
        if bytes > 0 {
            match web::send(client.get(url).header(RANGE, format!("bytes={bytes}-")), url).await {
                // Nothing is left to download. The digest determines whether the file is complete.
                Err(ReleaseError::Status { status: 416, .. }) => return Ok(true),
                answer => rest = Some(answer?),
            }
        }
        let is_partial = |response: &reqwest::Response| response.status() == StatusCode::PARTIAL_CONTENT;
        let mut response = match rest.filter(|response| !is_partial(response) || first_byte(response) == Some(bytes)) {
            Some(response) => response,
            None => web::get(&client, url).await?,
        };
        // A server that ignores `Range` sends the whole file.
        let is_resumed = bytes > 0 && is_partial(&response);
        if !is_resumed {
            self.discard_part()?;
            bytes = 0;
        }
        let total = size_of_whole(&response).or_else(|| Some(response.content_length()?.saturating_add(bytes)));
        let mut file = self.open_part()?;
        loop {
            match (response.chunk().await, total) {
                (Ok(Some(chunk)), _) => self.append(&mut file, &chunk, &mut bytes)?,
                (Ok(None), _) if total.is_none_or(|total| total == bytes) => return Ok(is_resumed),
                (Err(error), None) => return Err(ReleaseError::Unreachable(url.to_owned(), error_with_causes(&error))),
                _ => {
                    return Err(ReleaseError::Truncated {
                        origin: url.to_owned(),
                        expected: total.unwrap_or(0),
                        got: bytes,
                    });
                }
            }
            progress(Download::Arrived { bytes, total: total.unwrap_or(0) });
        }
    }

    async fn copy(&self, path: &Path, progress: &mut impl FnMut(Download)) -> Result<(), ReleaseError> {
        let failed = |source| ReleaseError::of_file("could not read", path)(source);
        let mut source = tokio::fs::File::open(path).await.map_err(failed)?;
        let total = source.metadata().await.map_err(failed)?.len();
        self.discard_part()?;
        let (mut file, mut bytes, mut buffer) = (self.open_part()?, 0, vec![0u8; 1024 * 1024]);
        loop {
            let read = tokio::io::AsyncReadExt::read(&mut source, &mut buffer).await.map_err(failed)?;
            let Some(chunk) = buffer.get(..read).filter(|chunk| !chunk.is_empty()) else { return Ok(()) };
            self.append(&mut file, chunk, &mut bytes)?;
            progress(Download::Arrived { bytes, total });
        }
    }

    fn open_part(&self) -> Result<File, ReleaseError> {
        let part = self.part();
        let opened = std::fs::OpenOptions::new().append(true).create(true).mode(0o600).open(&part);
        opened.map_err(ReleaseError::of_file("could not create", &part))
    }

    fn append(&self, file: &mut File, chunk: &[u8], bytes: &mut u64) -> Result<(), ReleaseError> {
        *bytes += chunk.len() as u64;
        if *bytes > self.max_size {
            return Err(ReleaseError::TooLarge { origin: self.from.to_string(), limit: self.max_size });
        }
        file.write_all(chunk).map_err(|source| ReleaseError::of_file("could not write", &self.part())(source))
    }
}

/// A scheduled run and a user may download the same release at the same time. Only one of them may append to the file.
async fn lock(directory: &Path, progress: &mut impl FnMut(Download)) -> Result<File, ReleaseError> {
    const LONGEST_WAIT: std::time::Duration = std::time::Duration::from_secs(6 * 60 * 60);
    let lock = File::open(directory).map_err(ReleaseError::of_file("could not open", directory))?;
    // On a file system without locks, the digest still protects the cache.
    let is_taken = || matches!(lock.try_lock(), Err(TryLockError::WouldBlock));
    if is_taken() {
        progress(Download::Waits);
        let started_at = tokio::time::Instant::now();
        while is_taken() {
            if started_at.elapsed() > LONGEST_WAIT {
                let why = std::io::Error::other("another belay process has held it for six hours");
                return Err(ReleaseError::of_file("could not lock", directory)(why));
            }
            web::pause(0).await;
        }
    }
    Ok(lock)
}

/// The `100` of `Content-Range: bytes 100-199/200`.
fn first_byte(response: &reqwest::Response) -> Option<u64> {
    response.headers().get(CONTENT_RANGE)?.to_str().ok()?.strip_prefix("bytes ")?.split_once('-')?.0.parse().ok()
}

/// The `200` of `Content-Range: bytes 100-199/200`.
fn size_of_whole(response: &reqwest::Response) -> Option<u64> {
    response.headers().get(CONTENT_RANGE)?.to_str().ok()?.split_once('/')?.1.parse().ok()
}
