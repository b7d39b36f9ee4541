//! An encrypted copy: a tar archive of the copy's directory, encrypted with age. Both formats are streamed, so no
//! plaintext is written to this machine's disk. `age -d -i KEY FILE | tar x` extracts the directory.

use std::collections::BTreeMap;
use std::fs::{File, OpenOptions};
use std::io::{self, BufReader, Read, Write};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use belay_facts::Digest;
use belay_journal::durable;
use belay_system::digest_of;
use belay_wire::BackupListing;
use sha2::{Digest as _, Sha256};

use super::keys::{Identities, encryptor};

/// Hashes all that passes through it.
struct Hashing<T> {
    inner: T,
    hasher: Sha256,
}

impl<T> Hashing<T> {
    fn new(inner: T) -> Self {
        Self { inner, hasher: Sha256::new() }
    }

    fn finish(self) -> (T, Digest) {
        (self.inner, Digest::from_bytes(self.hasher.finalize().into()))
    }
}

impl<R: Read> Read for Hashing<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.inner.read(buffer)?;
        self.hasher.update(buffer.get(..read).unwrap_or_default());
        Ok(read)
    }
}

impl<W: Write> Write for Hashing<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self.inner.write(bytes)?;
        self.hasher.update(bytes.get(..written).unwrap_or_default());
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.inner.flush()
    }
}

/// Durably writes the output of `fill` to the file `to`, and reads it back. Returns its digest and size. After an error
/// the partial file is removed, so that it does not use up space that the next attempt needs.
fn write_and_verify(to: &Path, fill: impl FnOnce(&mut dyn Write) -> io::Result<()>) -> io::Result<(Digest, u64)> {
    let partial = PathBuf::from(format!("{}.partial", to.display()));
    let write = || {
        to.parent().map_or(Ok(()), |dir| durable::create_dir(dir, 0o700))?;
        durable::remove(&partial)?;
        let mut file = Hashing::new(OpenOptions::new().write(true).create_new(true).mode(0o600).open(&partial)?);
        fill(&mut file)?;
        let (file, written) = file.finish();
        file.sync_all()?;
        // The comparison must read the disk, and not memory.
        crate::linux::drop_from_cache(&file);
        let (found, size) = digest_of(&partial)?;
        if found != written {
            return Err(io::Error::other(format!("Belay wrote {written}, and read back {found}")));
        }
        durable::rename_over(&partial, to).map(|()| (found, size))
    };
    write().inspect_err(|_| drop(durable::remove(&partial)))
}

/// Copies an encrypted copy to another place.
pub(crate) fn duplicate(from: &Path, to: &Path) -> io::Result<(Digest, u64)> {
    write_and_verify(to, |file| io::copy(&mut BufReader::with_capacity(1 << 20, File::open(from)?), file).map(drop))
}

/// The backup that becomes an encrypted copy.
pub(crate) struct Plain<R> {
    pub run: String,
    pub taken_at_unix: u64,
    pub listing: BackupListing,
    /// The bytes of all listed files, one after the other.
    pub content: R,
}

/// Writes the encrypted copy. `accept` gets the digest of each file, and can still refuse the copy.
pub(crate) fn write(
    to: &Path,
    recipients: &[String],
    mut plain: Plain<impl Read>,
    accept: impl FnOnce(&BTreeMap<String, Digest>) -> Result<(), String>,
) -> io::Result<(Digest, u64)> {
    let encryptor = encryptor(recipients).map_err(io::Error::other)?;
    let header = |kind, mode, size| {
        let mut header = tar::Header::new_gnu();
        header.set_entry_type(kind);
        header.set_mode(mode);
        header.set_size(size);
        header.set_mtime(plain.taken_at_unix);
        header.set_uid(0);
        header.set_gid(0);
        header
    };
    let folder = Path::new(&plain.run);
    write_and_verify(to, |file| {
        let (mut archive, mut digests) = (tar::Builder::new(encryptor.wrap_output(file)?), BTreeMap::new());
        archive.append_data(&mut header(tar::EntryType::Directory, 0o700, 0), folder, io::empty())?;
        for (name, size) in &plain.listing.files {
            let mut content = Hashing::new((&mut plain.content).take(*size));
            archive.append_data(&mut header(tar::EntryType::Regular, 0o600, *size), folder.join(name), &mut content)?;
            let (rest, digest) = content.finish();
            if rest.limit() > 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            digests.insert(name.clone(), digest);
        }
        for (name, target) in &plain.listing.links {
            archive.append_link(&mut header(tar::EntryType::Symlink, 0o777, 0), folder.join(name), target)?;
        }
        accept(&digests).map_err(io::Error::other)?;
        archive.into_inner()?.finish().map(drop)
    })
}

/// Why an encrypted copy cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum Unopened {
    #[error("it is encrypted, and no key was specified")]
    NoKey,
    #[error("it is encrypted to a different key than the one specified")]
    WrongKey,
    #[error("it is truncated or damaged: {0}")]
    Damaged(String),
    #[error("it could not be read: {0}")]
    Unreadable(io::Error),
}

impl Unopened {
    #[must_use]
    pub const fn hint(&self) -> &'static str {
        match self {
            Self::NoKey | Self::WrongKey => {
                "specify the file with the secret key that matches --encrypt-to: --identity FILE"
            }
            Self::Damaged(_) => "K3s and its data are unchanged. Fetch the file again, or specify another copy",
            Self::Unreadable(_) => "mount the disk or share, and check the file's permissions",
        }
    }
}

impl From<io::Error> for Unopened {
    fn from(error: io::Error) -> Self {
        if error.raw_os_error().is_some() { Self::Unreadable(error) } else { Self::Damaged(error.to_string()) }
    }
}

fn open(path: &Path, keys: &Identities) -> Result<tar::Archive<impl Read + use<>>, Unopened> {
    let unopened = |error| match error {
        age::DecryptError::NoMatchingKeys if keys.is_empty() => Unopened::NoKey,
        age::DecryptError::NoMatchingKeys => Unopened::WrongKey,
        age::DecryptError::Io(error) => error.into(),
        other => Unopened::Damaged(other.to_string()),
    };
    let decryptor = age::Decryptor::new_buffered(BufReader::new(File::open(path)?)).map_err(unopened)?;
    Ok(tar::Archive::new(decryptor.decrypt(keys.iter()).map_err(unopened)?))
}

/// The run of a copy, and the time of its backup. This decrypts only the first block.
pub(super) fn read_head(path: &Path, keys: &Identities) -> Result<(String, u64), Unopened> {
    let mut archive = open(path, keys)?;
    let first = archive.entries()?.next().ok_or_else(|| Unopened::Damaged("it is empty".to_owned()))??;
    let run = first.path()?.iter().next().map(|run| run.to_string_lossy().into_owned()).unwrap_or_default();
    Ok((run, first.header().mtime()?))
}

/// The receipt, if it is the first file. Earlier versions wrote it last.
pub(super) fn read_receipt(path: &Path, keys: &Identities) -> Option<super::Receipt> {
    const MAX_RECEIPT: u64 = 16 * 1024 * 1024;
    let mut archive = open(path, keys).ok()?;
    let first = archive.entries().ok()?.map_while(Result::ok).find(|entry| entry.header().entry_type().is_file())?;
    first.path().ok().filter(|name| name.ends_with(super::RECEIPT))?;
    serde_json::from_reader(first.take(MAX_RECEIPT)).ok()
}

/// Calls `take` with the name, size and content of each regular file of the run. age can confirm that the encrypted
/// file is intact only after reading it to the end.
pub(super) fn read_files(
    path: &Path,
    (run, keys): (&str, &Identities),
    mut take: impl FnMut(String, u64, &mut dyn Read) -> io::Result<()>,
) -> Result<(), Unopened> {
    let mut archive = open(path, keys)?;
    for entry in archive.entries()? {
        let mut entry = entry?;
        let name = entry.path()?.strip_prefix(run).map(|name| name.to_string_lossy().into_owned());
        if let (Ok(name), true) = (name, entry.header().entry_type().is_file()) {
            take(name, entry.size(), &mut entry)?;
        }
    }
    Ok(io::copy(&mut archive.into_inner(), &mut io::sink()).map(drop)?)
}

#[cfg(test)]
mod tests;
