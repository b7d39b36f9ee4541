//! The directory `data/<hash>`, to which K3s extracts its bundled binaries, and from which it runs.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use belay_facts::Digest;
use belay_wire::Fault;

use crate::facts::process::is_hash;
use crate::files::digests::{DigestCache, digest_file};
use crate::files::fault::{Attempt as _, failed};

/// The number of hex digits in a hash.
const LENGTH: usize = 64;
const CHUNK: u64 = 64 * 1024;

/// Checks every file against `.sha256sums` and every link against `.links`. K3s itself does this only when it extracts (`extract` in
/// `cmd/k3s/main.go` of K3s). Returns the digest of `bin/k3s`, the binary that will run.
pub(crate) fn verify(dir: &Path, digests: &DigestCache) -> Result<Digest, Fault> {
    let bin = dir.join("bin");
    let sums = read_pairs(&bin.join(".sha256sums"))?;
    let mut inner = None;
    for (digest, name) in &sums {
        let path = path_inside(&bin, name)?;
        let expected: Digest = digest.parse().attempt(|| format!("{} lists no digest", path.display()))?;
        // A health check verifies this binary again, so its digest is cached.
        let actual = if name == "k3s" { digests.digest(&path) } else { digest_file(&path).map(|(digest, _)| digest) };
        let actual = actual.attempt(|| format!("{} could not be read", path.display()))?;
        if actual != expected {
            return Err(failed(format!(
                "{} has the digest {actual}, but .sha256sums lists {expected}",
                path.display()
            )));
        }
        if name == "k3s" {
            inner = Some(actual);
        }
    }
    for (name, target) in read_pairs(&bin.join(".links"))? {
        let path = path_inside(&bin, &name)?;
        if !is_link_to(&path, Path::new(&target)) {
            return Err(failed(format!("{} is not a link to {target}", path.display())));
        }
    }
    inner.ok_or_else(|| failed(format!("{} lists no k3s", bin.join(".sha256sums").display())))
}

/// Counts the files and links in the two lists, and names those that are damaged.
pub(crate) fn damaged(dir: &Path) -> Result<(u64, Vec<String>), Fault> {
    let bin = dir.join("bin");
    let (sums, links) = (read_pairs(&bin.join(".sha256sums"))?, read_pairs(&bin.join(".links"))?);
    let mut damaged = Vec::new();
    for (digest, name) in &sums {
        match digest_file(&path_inside(&bin, name)?) {
            Ok((actual, _)) if actual.hex() == *digest => {}
            Ok((actual, _)) => damaged.push(format!("{name}: {actual}")),
            Err(error) => damaged.push(format!("{name}: {error}")),
        }
    }
    for (name, target) in &links {
        if !is_link_to(&path_inside(&bin, name)?, Path::new(target)) {
            damaged.push(format!("{name}: not a link to {target}"));
        }
    }
    Ok(((sums.len() + links.len()) as u64, damaged))
}

/// Whether a link has the target that the release lists, or one that K3s gives it later.
///
/// On a host without its own iptables, K3s runs `bin/aux/iptables-detect.sh` from k3s-root. At its first call, that script
/// points the six iptables links to the backend that it has chosen. Nothing else in K3s or k3s-root changes an extracted file.
pub(crate) fn is_link_to(link: &Path, listed: &Path) -> bool {
    let is_backend = |found: &Path| ["xtables-nft-multi", "xtables-legacy-multi"].map(Path::new).contains(&found);
    fs::read_link(link)
        .is_ok_and(|found| found == listed || listed == Path::new("iptables-detect.sh") && is_backend(&found))
}

/// Reads a file with two words on each line.
fn read_pairs(path: &Path) -> Result<Vec<(String, String)>, Fault> {
    let text = fs::read_to_string(path).attempt(|| format!("{} could not be read", path.display()))?;
    let pair = |line: &str| {
        let (first, second) = line.split_once(char::is_whitespace)?;
        Some((first.to_owned(), second.trim_start_matches([' ', '*']).trim_end().to_owned()))
    };
    let lines = text.lines().filter(|line| !line.trim().is_empty());
    let pairs: Option<Vec<_>> = lines.map(pair).collect();
    pairs.ok_or_else(|| failed(format!("{} has a line that is not two words", path.display())))
}

fn path_inside(bin: &Path, name: &str) -> Result<PathBuf, Fault> {
    let plain = !name.is_empty() && !name.starts_with('/') && name.split('/').all(|part| part != "..");
    if plain { Ok(bin.join(name)) } else { Err(failed(format!("`{name}` points outside {}", bin.display()))) }
}

/// The names of the extracted versions in `data`, sorted.
pub(crate) fn hashes(data: &Path) -> Vec<String> {
    let entries = fs::read_dir(data).into_iter().flatten().flatten();
    let mut names: Vec<String> = entries
        .filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()))
        .filter_map(|entry| entry.file_name().into_string().ok())
        .filter(|name| is_hash(name))
        .collect();
    names.sort_unstable();
    names
}

/// Finds the extracted version in `data` that belongs to a binary. The binary contains the hash, because its assets are
/// named after it. This is needed for a binary that extracts nothing, because its version is already there.
pub(crate) fn hash_named_in(binary: &Path, data: &Path) -> Result<Option<String>, Fault> {
    let named = File::open(binary).and_then(|file| named_in(file, hashes(data)));
    let mut found = named.attempt(|| format!("{} could not be read", binary.display()))?.into_iter();
    // If the binary contains several of the hashes, its own is unknown.
    let first = found.next();
    Ok(if found.next().is_none() { first } else { None })
}

/// The `known` hashes that a binary contains. The binary is read in chunks, because a small node cannot spare 100 MB of memory.
fn named_in(mut binary: impl Read, mut known: Vec<String>) -> io::Result<Vec<String>> {
    let (mut bytes, mut found) = (Vec::new(), Vec::new());
    loop {
        let is_last = binary.by_ref().take(CHUNK).read_to_end(&mut bytes)? == 0;
        // Digits at the end may continue in the next chunk.
        let digits = bytes.iter().rev().take_while(|byte| !is_last && byte.is_ascii_hexdigit()).count();
        let named = hashes_in(bytes.get(..bytes.len() - digits).unwrap_or_default());
        found.extend(known.extract_if(.., |hash| named.contains(&hash.as_bytes())));
        if is_last {
            return Ok(found);
        }
        bytes.drain(..bytes.len() - digits.min(LENGTH + 1));
    }
}

/// Every run of exactly 64 hex digits. Each includes an offset that is a multiple of 64, so the search skips most of a 100 MB binary.
fn hashes_in(bytes: &[u8]) -> Vec<&[u8]> {
    let run_at = |offset| {
        let (before, after) =
            bytes.split_at_checked(offset).filter(|it| it.1.first().is_some_and(u8::is_ascii_hexdigit))?;
        let back = before.iter().rev().take(LENGTH).take_while(|byte| byte.is_ascii_hexdigit()).count();
        let ahead = after.iter().take(LENGTH + 1).take_while(|byte| byte.is_ascii_hexdigit()).count();
        bytes.get(offset - back..offset + ahead).filter(|run| run.len() == LENGTH)
    };
    (0..bytes.len()).step_by(LENGTH).filter_map(run_at).collect()
}

/// Makes everything on the file system of `path` durable.
pub(crate) fn sync_file_system(path: &Path) -> Result<(), Fault> {
    let what = || format!("the file system of {} could not be synced", path.display());
    rustix::fs::syncfs(&File::open(path).attempt(what)?).attempt(what)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Regression: the helper needed as much memory as the K3s binary is large.
    #[test]
    fn a_binary_is_not_read_into_memory_at_once() {
        struct Binary(u8);
        impl Read for Binary {
            fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
                assert!(buffer.len() <= 128 * 1024, "a buffer of {} bytes", buffer.len());
                io::repeat(self.0).read(buffer)
            }
        }
        let hash = "a".repeat(64);
        let name = format!("/{hash}.tar.zst");
        for filler in *b"/a" {
            let binary = Binary(filler).take(2_000_000).chain(name.as_bytes());
            assert_eq!(named_in(binary, vec![hash.clone(), "b".repeat(64)]).unwrap(), [hash.as_str()]);
        }
    }

    #[test]
    fn the_end_of_a_chunk_neither_hides_a_hash_nor_makes_one() {
        for (before, length) in (0..=201).flat_map(|before| [63, 64, 65, 129, 200].map(|length| (before, length))) {
            for end in ["", ".tar"] {
                let text = "a".repeat(length) + end;
                let binary = io::repeat(b'/').take(CHUNK - before).chain(text.as_bytes());
                let found = named_in(binary, vec!["a".repeat(64)]).unwrap();
                assert_eq!(found.len(), usize::from(length == 64), "{length} digits, {before} before the end");
            }
        }
    }

    #[test]
    fn a_hash_is_found_at_every_place_and_no_other_run_is() {
        for (place, length) in (0..130).flat_map(|place| [63, 64, 65, 128, 200].map(|length| (place, length))) {
            let run = "a".repeat(length);
            let wanted = if length == 64 { vec![run.as_bytes()] } else { vec![] };
            for end in ["", ".tar"] {
                let text = format!("{}{run}{end}", "/".repeat(place));
                assert_eq!(hashes_in(text.as_bytes()), wanted, "{text}");
            }
        }
    }
}
