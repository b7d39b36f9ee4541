//! Decides whether a release is trusted. K3s does not sign its releases, and anyone who controls a mirror can replace a
//! binary together with its checksum. So the user pins a digest, the user's key signs the checksums, or a second origin
//! (the witness) confirms them.

use std::path::Path;

use belay_facts::{Digest, K3sVersion};
use minisign_verify::{PublicKey, Signature};

use super::release::{SHORT_WAIT, file_name, read_text, read_text_with_retries, sums_name, update_cache_file};
use super::{Origin, ReleaseError, sums};

/// The prefixes of a plan's trust description when the user has overridden the witness.
const PINNED: &str = "digest pinned by hand";
const SIGNED: &str = "sums signed by the minisign key";

/// The sources of trust for a release, in addition to its origin.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Trust {
    /// The binary must have one of these digests, if there are any.
    pub pins: Vec<Digest>,
    /// The public key of minisign that must have signed the sums: `RW…`
    pub key: Option<String>,
    /// The origin whose checksums must match the mirror's. A pin or a key overrides it.
    pub witness: Option<Origin>,
}

/// The sums of a release at its origin.
pub(crate) struct Listed<'a> {
    pub origin: &'a Origin,
    pub tag: &'a K3sVersion,
    pub arch: &'a str,
    /// `None` if the binary is cached and the origin did not respond.
    pub sums: Option<&'a str>,
    pub binary: Digest,
    /// The folder of the release in the cache.
    pub cached: &'a Path,
}

/// The result of querying a witness that did not contradict the mirror.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Witnessed {
    Confirms,
    Silent,
}

impl Trust {
    #[must_use]
    pub fn pinned(pins: &[Digest]) -> Self {
        Self { pins: pins.to_vec(), ..Self::default() }
    }

    /// Whether a plan's trust description says that a pin or a key overrode the witness.
    #[must_use]
    pub fn was_overruled(line: &str) -> bool {
        line.starts_with(PINNED) || line.starts_with(SIGNED)
    }

    /// Returns a one-line description of why the release is trusted, and the signature to cache.
    pub(crate) async fn judge(&self, listed: &Listed<'_>) -> Result<(String, Option<String>), ReleaseError> {
        let origin = listed.origin;
        if let Some(key) = &self.key {
            let signature = verify_signature(key, listed).await?;
            return Ok((format!("{SIGNED} {}…", key.chars().take(12).collect::<String>()), Some(signature)));
        }
        if !self.pins.is_empty() {
            return Ok((PINNED.to_owned(), None));
        }
        let Some(witness) = self.witness.as_ref().filter(|witness| origin.is_mirror() && *witness != origin) else {
            return Ok((origin.trust().to_owned(), None));
        };
        let archives = format!("k3s-airgap-images-{}.", listed.arch);
        let is_used = |name: &str| Some(name) == file_name(listed.arch) || name.starts_with(&archives);
        let mut files = sums::entries(listed.sums.unwrap_or_default(), "")?;
        files.retain(|(name, _)| is_used(name));
        let line = match ask_witness(witness, listed.tag, listed.arch, &files).await? {
            Witnessed::Confirms => format!("the mirror's checksums, confirmed by {}", witness.name()),
            Witnessed::Silent => format!("{} only; {} did not respond", origin.own_sums(), witness.name()),
        };
        Ok((line, None))
    }
}

/// Compares the digests of these files with the sums at the witness.
///
/// # Errors
/// If the witness has other digests, or no such release.
pub async fn ask_witness(
    witness: &Origin,
    tag: &K3sVersion,
    arch: &str,
    files: &[(&str, Digest)],
) -> Result<Witnessed, ReleaseError> {
    let at = witness.location_of(tag, &sums_name(arch));
    let contradicts = |what: String| ReleaseError::Contradicted { witness: at.to_string(), what };
    let text = match tokio::time::timeout(SHORT_WAIT, read_text(&at)).await {
        Ok(Ok(text)) => text,
        // Only a 404 shows that the release is missing, because a proxy that blocks the URL returns 403.
        Ok(Err(error @ (ReleaseError::Status { status: 404, .. } | ReleaseError::File { .. })))
            if error.means_no_such_file() && witness.ensure_exists().is_ok() =>
        {
            return Err(contradicts(format!("there is no release {tag}")));
        }
        Ok(Err(_)) | Err(_) => return Ok(Witnessed::Silent),
    };
    // A page from a proxy or a captive portal does not count as a response either.
    if !sums::entries(&text, "").is_ok_and(|entries| !entries.is_empty()) {
        return Ok(Witnessed::Silent);
    }
    for (name, digest) in files {
        match sums::find(&text, name, "") {
            Ok(witness_digest) if witness_digest == *digest => {}
            Ok(witness_digest) => {
                return Err(contradicts(format!("`{name}` of {tag} is {witness_digest}, not {digest}")));
            }
            Err(_) => return Err(contradicts(format!("{tag} has no `{name}`"))),
        }
    }
    Ok(Witnessed::Confirms)
}

pub(crate) fn signature_name(arch: &str) -> String {
    format!("{}.minisig", sums_name(arch))
}

/// Caches the signature next to the checksums, so that the binary can be verified offline.
pub(crate) fn cache_signature(binary: &Path, arch: &str, signature: Option<&str>) -> Result<(), ReleaseError> {
    signature.map_or(Ok(()), |text| update_cache_file(&binary.with_file_name(signature_name(arch)), Some(text)))
}

async fn verify_signature(key: &str, listed: &Listed<'_>) -> Result<String, ReleaseError> {
    let Listed { origin, tag, arch, cached, .. } = listed;
    let at = origin.location_of(tag, &signature_name(arch));
    let unsigned =
        |why: &dyn std::fmt::Display| ReleaseError::Unsigned { signature: at.to_string(), why: why.to_string() };
    let from_cache = |name: String| std::fs::read_to_string(cached.join(name));
    let (sums, signature) = match listed.sums {
        Some(sums) => match read_text_with_retries(&at).await {
            Err(error) if error.means_no_such_file() => return Err(unsigned(&"there is no such file")),
            signature => (sums.to_owned(), signature?),
        },
        None => from_cache(sums_name(arch))
            .and_then(|sums| Ok((sums, from_cache(signature_name(arch))?)))
            .map_err(|_| unsigned(&"the mirror does not have this binary, and the cache has no signature"))?,
    };
    let decoded = Signature::decode(&signature.trim_start_matches('\u{feff}').replace("\r\n", "\n"));
    let decoded = decoded.map_err(|_| unsigned(&"it is not a minisign signature"))?;
    let key = PublicKey::from_base64(key).map_err(|error| unsigned(&error))?;
    key.verify(sums.as_bytes(), &decoded, true).map_err(|error| match error {
        minisign_verify::Error::UnexpectedKeyId => unsigned(&"it was made with another key"),
        _ => unsigned(&"the checksums have changed since they were signed"),
    })?;
    match sums::find(&sums, file_name(arch).unwrap_or_default(), "") {
        Ok(signed) if signed == listed.binary => Ok(signature),
        _ => Err(unsigned(&"it is for another binary")),
    }
}

#[cfg(test)]
mod tests;
