use std::collections::HashSet;
use std::hash::{BuildHasherDefault, DefaultHasher, Hasher};

/// Distinguishes the newest row of each key from older rows. The rows must arrive newest first.
///
/// It stores a 128-bit hash of each key instead of the key itself. With a million keys, the probability of a collision is 1 in 10^26.
#[derive(Debug, Default)]
pub struct Newest {
    seen: HashSet<u128, BuildHasherDefault<IdentityHasher>>,
}

impl Newest {
    /// Whether this is the first row with this key.
    pub fn is_first(&mut self, key: &[u8]) -> bool {
        let mut hasher = DefaultHasher::new();
        hasher.write(key);
        let half = hasher.finish();
        hasher.write_u8(0);
        self.seen.insert(u128::from(half) << 64 | u128::from(hasher.finish()))
    }
}

/// A hasher that passes its input through, because the input is already a hash.
#[derive(Debug, Default)]
struct IdentityHasher(u64);

impl Hasher for IdentityHasher {
    fn finish(&self) -> u64 {
        self.0
    }

    fn write(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.0 = self.0.rotate_left(8) ^ u64::from(*byte);
        }
    }

    fn write_u128(&mut self, number: u128) {
        self.0 = (number >> 64) as u64;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_first_once() {
        let mut newest = Newest::default();
        let keys: Vec<String> = (0..5000).map(|n| format!("/registry/configmaps/default/n{n}")).collect();
        assert!(keys.iter().all(|key| newest.is_first(key.as_bytes())));
        assert!(!keys.iter().any(|key| newest.is_first(key.as_bytes())));
        assert!(newest.is_first(b"") && !newest.is_first(b""));
    }
}
