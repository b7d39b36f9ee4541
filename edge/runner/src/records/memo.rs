//! Caches parsed files, because a scheduled run reads each run many times.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use belay_facts::Digest;

/// The maximum total size of the files whose results one cache holds.
const MAX_BYTES: usize = 8 * 1024 * 1024;

/// Compares file contents instead of timestamps, so it never returns a stale result.
pub(super) struct Memo<T>(Mutex<Cache<T>>);

struct Cache<T> {
    /// The total size of all contents whose results were stored.
    bytes: usize,
    /// For each file, the digest of its content and the result of parsing it.
    entries: BTreeMap<PathBuf, (Digest, T)>,
}

impl<T: Clone> Memo<T> {
    pub(super) const fn new() -> Self {
        Self(Mutex::new(Cache { bytes: 0, entries: BTreeMap::new() }))
    }

    pub(super) fn get_or_parse<E>(
        &self,
        path: &Path,
        content: &[u8],
        parse: impl FnOnce() -> Result<T, E>,
    ) -> Result<T, E> {
        let digest = Digest::of(content);
        let lock = || self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((_, value)) = lock().entries.get(path).filter(|(known, _)| *known == digest) {
            return Ok(value.clone());
        }
        let value = parse()?;
        let mut cache = lock();
        if cache.bytes + content.len() <= MAX_BYTES {
            cache.bytes += content.len();
            cache.entries.insert(path.to_owned(), (digest, value.clone()));
        }
        Ok(value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_parsed_again_only_if_it_has_changed_or_was_wrong() {
        let memo = Memo::new();
        let asked = [(b"a", Ok(1)), (b"a", Ok(2)), (b"b", Err(())), (b"b", Ok(4))];
        assert_eq!(
            asked.map(|(content, parsed)| memo.get_or_parse(Path::new("f"), content, || parsed)),
            [Ok(1), Ok(1), Err(()), Ok(4)]
        );
    }
}
