//! Fetches a knowledge bundle, which is a file with newer rules and release data, and verifies its minisign signature.

use std::ffi::OsString;
use std::io::ErrorKind;

use belay_checks::{Bundle, Signer};
use belay_releases::{Location, Origin, ReleaseError, read_location};
use minisign_verify::Signature;

use super::{BundleError, TrustedKey};

/// In bytes. The built-in knowledge is about 200 KiB.
const MAX_BUNDLE_SIZE: usize = 4 * 1024 * 1024;
const MAX_SIGNATURE_SIZE: usize = 4 * 1024;

/// A bundle with its signature, as fetched. Neither can be trusted before [`SignedBundle::open`] has verified them.
#[derive(Clone, Debug)]
pub struct SignedBundle {
    pub(crate) text: String,
    pub(crate) signature: String,
    /// The bundle's source, for display.
    pub(crate) from: String,
}

impl SignedBundle {
    /// Fetches the bundle, and its signature from beside it (`FILE.minisig`).
    ///
    /// # Errors
    /// If one of them cannot be read or is too large.
    pub async fn fetch(from: &Origin) -> Result<Self, BundleError> {
        from.ensure_trustworthy(false, false).map_err(|_| BundleError::PlainHttp(shown_origin(from)))?;
        let (bundle_at, signature_at) = match from {
            Origin::Directory(path) => {
                let mut signature: OsString = path.clone().into();
                signature.push(".minisig");
                (Location::Path(path.clone()), Location::Path(signature.into()))
            }
            Origin::Web(url) => {
                let mut signature = url.clone();
                signature.set_path(&format!("{}.minisig", url.path()));
                (Location::Url(url.to_string()), Location::Url(signature.to_string()))
            }
        };
        let from = shown_origin(from);
        let text = read_text(&bundle_at, MAX_BUNDLE_SIZE, &from).await?;
        let signature = match read_text(&signature_at, MAX_SIGNATURE_SIZE, &format!("{from}.minisig")).await {
            Err(BundleError::Fetch(error)) if is_missing(&error) => return Err(BundleError::Unsigned { from }),
            signature => signature?,
        };
        Ok(Self { text, signature, from })
    }

    /// Verifies the signature with the project's key, or else with the user's. Only then parses the bundle.
    ///
    /// # Errors
    /// If neither key has signed the bundle, or it cannot be parsed.
    pub(crate) fn open(
        &self,
        project: Option<&TrustedKey>,
        user_key: Option<&TrustedKey>,
    ) -> Result<(Bundle, Signer), BundleError> {
        let from = || self.from.clone();
        let signature = Signature::decode(&self.signature).map_err(|error| BundleError::NoSignature {
            from: format!("{}.minisig", self.from),
            why: error.to_string(),
        })?;
        let by_project = match project {
            Some(key) => key.verify(&self.text, &signature),
            None => Err("this build of Belay has no such key".to_owned()),
        };
        let signer = match (by_project, user_key) {
            (Ok(()), _) => Signer::Project,
            (Err(why), None) => {
                return Err(BundleError::WrongSignature { from: from(), keys: "the project's key", why });
            }
            (Err(_), Some(key)) => match key.verify(&self.text, &signature) {
                Ok(()) => Signer::Other(key.as_text().to_owned()),
                Err(why) => {
                    let keys = "the given key, nor by the project's";
                    return Err(BundleError::WrongSignature { from: from(), keys, why });
                }
            },
        };
        let bundle = Bundle::parse(&self.text).map_err(|source| BundleError::Broken { from: from(), source })?;
        Ok((bundle, signer))
    }
}

async fn read_text(at: &Location, limit: usize, name: &str) -> Result<String, BundleError> {
    let bytes = read_location(at, limit.saturating_add(1)).await.map_err(BundleError::Fetch)?;
    if bytes.len() > limit {
        return Err(BundleError::TooLarge { from: name.to_owned(), limit });
    }
    String::from_utf8(bytes).map_err(|_| BundleError::NoText { from: name.to_owned() })
}

fn is_missing(error: &ReleaseError) -> bool {
    match error {
        ReleaseError::Status { status, .. } => *status == 404,
        ReleaseError::File { source, .. } => source.kind() == ErrorKind::NotFound,
        _ => false,
    }
}

/// The origin for messages and for the state directory, without anything that may be secret: a password, or a token in
/// the query.
fn shown_origin(from: &Origin) -> String {
    match from {
        Origin::Directory(path) => path.display().to_string(),
        Origin::Web(url) => {
            let mut url = url.clone();
            url.set_query(None);
            // These fail only for addresses that cannot have a user or a password.
            let _ = url.set_username("").and_then(|()| url.set_password(None));
            url.to_string()
        }
    }
}
