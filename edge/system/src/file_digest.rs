use std::io::Read;
use std::path::Path;

use belay_facts::Digest;
use sha2::{Digest as _, Sha256};

/// The digest and the size of a file.
pub fn digest_of(path: &Path) -> std::io::Result<(Digest, u64)> {
    let mut file = std::fs::File::open(path)?;
    let (mut hash, mut bytes, mut buffer) = (Sha256::new(), 0u64, vec![0u8; 1024 * 1024]);
    loop {
        let read = file.read(&mut buffer)?;
        let Some(chunk) = buffer.get(..read).filter(|chunk| !chunk.is_empty()) else {
            return Ok((Digest::from_bytes(hash.finalize().into()), bytes));
        };
        hash.update(chunk);
        bytes += read as u64;
    }
}
