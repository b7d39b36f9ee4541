use belay_facts::Digest;
use hmac::{Hmac, KeyInit as _, Mac as _};
use sha2::Sha256;

/// K3s generates a node password of 32 random hexadecimal digits. A password below this length must have been chosen by a person.
const MIN_SECRET_BYTES: usize = 16;

/// The key of a node's digests.
pub(super) struct Key(Hmac<Sha256>);

impl Key {
    /// The secret has another purpose, so the digests use a derived key that is used for nothing else.
    pub(super) fn derived_from(secret: &[u8]) -> Option<Self> {
        let secret = secret.trim_ascii();
        if secret.len() < MIN_SECRET_BYTES {
            return None;
        }
        let key = Hmac::<Sha256>::new_from_slice(secret).ok()?.chain_update(b"belay config export").finalize();
        Hmac::new_from_slice(&key.into_bytes()).ok().map(Self)
    }

    /// The first 128 bits of the HMAC. Each part is prefixed with its length, so that no two lists produce the same input.
    pub(super) fn digest(&self, parts: &[&[u8]]) -> String {
        let mut mac = self.0.clone();
        for part in parts {
            mac.update(&(part.len() as u64).to_be_bytes());
            mac.update(part);
        }
        format!("hmac:{}", Digest::from_bytes(mac.finalize().into_bytes().into()).short(32))
    }
}
