//! Reads which Go modules a K3s binary was built from. This file uses no network, so that the fuzz targets can include it alone.
//!
//! The binary wraps a tar.zst (`scripts/package-cli` of K3s), and `bin/k3s` in that is the actual executable. Go's
//! package `debug/buildinfo` describes the build record in that executable.

use std::io::{BufReader, Read, Seek, SeekFrom};
use std::path::Path;

use belay_checks::Components;
use ruzstd::decoding::StreamingDecoder;

/// The actual K3s executable in the archive.
pub(crate) const K3S: &str = "bin/k3s";
const ZSTD_MAGIC: &[u8] = b"\x28\xb5\x2f\xfd";
const GO_MAGIC: &[u8] = b"\xff Go buildinf:";
/// The build record of K3s is about 50 KiB, and its largest chart is 180 KiB.
const MAX_RECORD: usize = 512 * 1024;
/// The archive of K3s unpacks to about 250 MiB.
const MAX_UNPACKED: u64 = 2 * 1024 * 1024 * 1024;
/// The zstd magic number is so short that it also occurs a few times in the wrapper's own code.
const MAX_FRAMES: usize = 64;

/// `None` if the file is not built like K3s.
pub(crate) fn read<R: Read + Seek>(open: impl Fn() -> Option<R>) -> Option<Components> {
    let (mut k3s, mut runc) = (None, None);
    read_programs(open, &[K3S, "bin/runc"], |name, program| {
        let module_list = find_map(program, GO_MAGIC, |_, record| modules(record));
        if name == K3S {
            k3s = module_list;
        } else {
            runc = module_list;
        }
    });
    Some(Components { runc: runc.and_then(|text| runc_version(&text)), ..components(&k3s?)? })
}

/// Calls `read` for each of the named files that the binary's embedded archive contains.
pub(crate) fn read_programs<R: Read + Seek>(
    open: impl Fn() -> Option<R>,
    names: &[&str],
    mut read: impl FnMut(&str, &mut dyn Read),
) {
    let mut read_archive = |offset| {
        let mut file = open()?;
        file.seek(SeekFrom::Start(offset)).ok()?;
        let mut archive = tar::Archive::new(StreamingDecoder::new(BufReader::new(file)).ok()?.take(MAX_UNPACKED));
        // Raw entries keep the library from reading a long name, of any length, into memory.
        let wanted = archive.entries().ok()?.raw(true).map_while(Result::ok).filter_map(|entry| {
            let path = entry.path().ok()?.into_owned();
            Some((names.iter().find(|name| path.strip_prefix(".").unwrap_or(&path) == Path::new(name))?, entry))
        });
        wanted.take(names.len()).map(|(name, mut entry)| read(name, &mut entry)).last()
    };
    let Some(mut file) = open() else { return };
    let mut frames = 0;
    // Try each possible start of the archive. Returning `Some` ends the search.
    find_map(&mut file, ZSTD_MAGIC, |offset, _| {
        frames += 1;
        if frames > MAX_FRAMES { Some(()) } else { read_archive(offset) }
    });
}

/// runc is built separately, from a tag of its own repository. Go 1.24 and later record that tag; earlier versions
/// record `(devel)`.
fn runc_version(modules: &str) -> Option<String> {
    let main = modules.lines().find_map(|line| line.strip_prefix("mod\tgithub.com/opencontainers/runc\t"))?;
    main.split('\t').next().filter(|version| version.starts_with('v')).map(str::to_owned)
}

/// Calls `parse` with the offset of each occurrence of `magic` and the bytes from there on, until it returns `Some`. At
/// most twice [`MAX_RECORD`] bytes are held in memory.
pub(crate) fn find_map<T>(
    from: &mut dyn Read,
    magic: &[u8],
    mut parse: impl FnMut(u64, &[u8]) -> Option<T>,
) -> Option<T> {
    let (mut window, mut offset) = (Vec::new(), 0);
    loop {
        let bytes_to_read = 2 * MAX_RECORD - window.len();
        let is_end = (&mut *from).take(bytes_to_read as u64).read_to_end(&mut window).ok()? < bytes_to_read;
        let mut positions = memchr::memmem::find_iter(&window, magic).take_while(|at| is_end || *at < MAX_RECORD);
        let found = positions.find_map(|at| parse(offset + at as u64, window.get(at..)?));
        if found.is_some() || is_end {
            return found;
        }
        window.drain(..MAX_RECORD);
        offset += MAX_RECORD as u64;
    }
}

/// Extracts the module list from a build record. A 32-byte header is followed by the Go version, and then by the list
/// between two 16-byte markers.
pub(crate) fn modules(record: &[u8]) -> Option<String> {
    let has_inline_strings = record.get(15)? & 2 != 0;
    if !has_inline_strings {
        return None;
    }
    let (go_version, rest) = split_string(record.get(32..)?)?;
    if !go_version.starts_with(b"go") {
        return None;
    }
    let (marked, _) = split_string(rest)?;
    String::from_utf8(marked.get(16..marked.len().checked_sub(16)?)?.to_vec()).ok()
}

/// Splits off a string that is prefixed with its length as a varint. Returns the string and the remaining bytes.
fn split_string(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let last = bytes.iter().take(4).position(|byte| *byte < 0x80)?;
    let (length, rest) = bytes.split_at_checked(last + 1)?;
    rest.split_at_checked(length.iter().rev().fold(0, |sum, byte| (sum << 7) | usize::from(byte & 0x7f)))
}

/// Returns `None` unless the binary links both Kubernetes and kine. Only then is it K3s, which runs the etcd that it links.
pub(crate) fn components(modules: &str) -> Option<Components> {
    let lines: Vec<Vec<&str>> = modules.lines().map(|line| line.split('\t').collect()).collect();
    let version_of = |module: &str| {
        // From major version 2 on, the module path ends with that version.
        let major = |path: &str| match path.strip_prefix(module)? {
            "" => Some(1),
            rest => rest.strip_prefix("/v")?.parse::<u32>().ok(),
        };
        let found = lines.iter().enumerate().filter_map(|(index, line)| match line.as_slice() {
            ["dep", path, ..] => Some((major(path)?, index)),
            _ => None,
        });
        let (_, index) = found.max()?;
        let replacement = lines.get(index + 1).filter(|next| next.first() == Some(&"=>"));
        Some(replacement.or(lines.get(index))?.get(2).and_then(|version| Components::plain_version(version)))
    };
    Some(Components {
        kubernetes: version_of("k8s.io/kubernetes")?,
        kine: version_of("github.com/k3s-io/kine")?,
        etcd: version_of("go.etcd.io/etcd/server").flatten(),
        containerd: version_of("github.com/containerd/containerd").flatten(),
        flannel: version_of("github.com/flannel-io/flannel").flatten(),
        runc: None,
    })
}
