use std::path::Path;
use std::str::FromStr;

use minisign_verify::{PublicKey, Signature};

use super::BundleError;

/// Has the public key with which the project signs its releases and knowledge bundles (ADR 0017).
const RELEASE_CONF: &str = include_str!("../../../release.conf");

/// A public key of minisign whose signature on a bundle is accepted.
#[derive(Clone, Debug)]
pub struct TrustedKey {
    key: PublicKey,
    /// The key in text form: `RW…`
    text: String,
}

impl TrustedKey {
    /// The project's key, or `None` if `release.conf` had none when Belay was built.
    ///
    /// # Errors
    /// If the key in this build is broken, which a test rules out.
    pub fn project() -> Result<Option<Self>, BundleError> {
        Self::from_release_conf(RELEASE_CONF)
    }

    /// Ignores the same characters as `xtask/scripts/release`, so that both read the same key.
    pub(crate) fn from_release_conf(text: &str) -> Result<Option<Self>, BundleError> {
        let text = text.replace(['\r', ' ', '"', '\''], "");
        let key = text.lines().find_map(|line| line.strip_prefix("public_key="));
        key.filter(|key| !key.is_empty()).map(str::parse).transpose()
    }

    /// Reads a key from user input: either the key itself (`RW…`) or the path of a key file, such as `minisign.pub`.
    ///
    /// # Errors
    /// If it is neither.
    pub fn named(text: &str) -> Result<Self, BundleError> {
        if let Ok(key) = text.parse() {
            return Ok(key);
        }
        let no_key = |why: String| BundleError::NoKey(text.to_owned(), why);
        let content = std::fs::read_to_string(Path::new(text)).map_err(|error| no_key(error.to_string()))?;
        let words = content.lines().map(str::trim).filter(|line| !line.starts_with("untrusted comment:"));
        words
            .filter(|line| !line.is_empty())
            .find_map(|word| word.parse().ok())
            .ok_or_else(|| no_key("the file has no line with a key".to_owned()))
    }

    /// The key in text form: `RW…`
    #[must_use]
    pub fn as_text(&self) -> &str {
        &self.text
    }

    /// Verifies that this key has signed the text and the trusted comment of the signature. It accepts only signatures
    /// of the text's hash, which minisign makes since version 0.10.
    pub(crate) fn verify(&self, text: &str, signature: &Signature) -> Result<(), String> {
        self.key.verify(text.as_bytes(), signature, false).map_err(|error| error.to_string())
    }
}

impl FromStr for TrustedKey {
    type Err = BundleError;

    fn from_str(text: &str) -> Result<Self, BundleError> {
        let no_key = |error: minisign_verify::Error| BundleError::NoKey(text.to_owned(), error.to_string());
        PublicKey::from_base64(text).map(|key| Self { key, text: text.to_owned() }).map_err(no_key)
    }
}
