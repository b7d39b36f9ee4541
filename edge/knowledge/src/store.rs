//! The installed knowledge bundles, as files in the state directory.
//!
//! [`KnowledgeStore`] decides whether a bundle may be installed over the current ones. `signed_bundle.rs` verifies
//! signatures, and `core/checks` defines what a signer may change.

use std::io::{ErrorKind, Read as _};
use std::path::{Path, PathBuf};

use belay_checks::{Clash, Knowledge, Signer};
use belay_journal::durable;
use jiff::civil::Date;
use serde::{Deserialize, Serialize};

use super::{BundleError, Installed, SignedBundle, TrustedKey};

/// The format of an installed bundle. It is the value of `belay`, its first field.
const FORMAT: &str = "installed-knowledge/v1";

/// In bytes. In a JSON string, a bundle has at most twice its size in practice.
const MAX_FILE_SIZE: u64 = 16 * 1024 * 1024;

/// The installed bundles: at most one of the project, and one of another key. Each is one file, so that a bundle and
/// its signature are always replaced together.
#[derive(Clone, Debug)]
pub struct KnowledgeStore {
    directory: PathBuf,
    project: Option<TrustedKey>,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
struct InstalledFile {
    belay: String,
    from: String,
    installed_on: Date,
    /// The user's key that signed the bundle, or `None` if the project's key signed it.
    key: Option<String>,
    signature: String,
    bundle: String,
}

/// The two bundles that a store can have.
#[derive(Clone, Copy)]
enum BundleKind {
    Project,
    Other,
}

impl BundleKind {
    const fn file(self) -> &'static str {
        match self {
            Self::Project => "project.json",
            Self::Other => "other.json",
        }
    }
}

impl KnowledgeStore {
    /// The store in a state directory.
    ///
    /// # Errors
    /// If the project's key in this build is broken, which a test rules out.
    pub fn in_state_dir(state: &Path) -> Result<Self, BundleError> {
        Ok(Self { directory: state.join("knowledge"), project: TrustedKey::project()? })
    }

    #[cfg(test)]
    pub(crate) const fn with_project(directory: PathBuf, project: Option<TrustedKey>) -> Self {
        Self { directory, project }
    }

    /// Reads and verifies the installed bundles, the project's first. If one is unusable, the other is still returned.
    #[must_use]
    pub fn installed(&self) -> Vec<Result<Installed, BundleError>> {
        [BundleKind::Project, BundleKind::Other].into_iter().filter_map(|kind| self.read(kind).transpose()).collect()
    }

    /// Installs a bundle. `key` is a key that the user trusts besides the project's.
    ///
    /// # Errors
    /// If no trusted key has signed the bundle, it is broken, its date is in the future, it changes what its signer may
    /// not change, or it is older than the installed one without `allow_older`. Nothing has changed then.
    pub fn install(
        &self,
        signed: &SignedBundle,
        key: Option<&TrustedKey>,
        allow_older: bool,
        build: Knowledge,
        today: Date,
    ) -> Result<Installed, BundleError> {
        let (bundle, signer) = signed.open(self.project.as_ref(), key)?;
        let from = || signed.from.clone();
        // Allow one day for time zones and inexact clocks.
        if today.tomorrow().is_ok_and(|tomorrow| bundle.date > tomorrow) {
            return Err(BundleError::Ahead { from: from(), date: bundle.date });
        }
        let kind = if signer == Signer::Project { BundleKind::Project } else { BundleKind::Other };
        // An installed bundle that cannot be used may be replaced.
        if let Ok(Some(current)) = self.read(kind) {
            ensure_newer(&bundle, &signer, &current, allow_older, &signed.from)?;
        }
        let project = if signer == Signer::Project { None } else { self.read(BundleKind::Project).ok().flatten() };
        let base =
            project.map_or_else(|| build.clone(), |project| build.clone().with(&project.bundle, Signer::Project).0);
        let (_, clashes) = base.with(&bundle, signer.clone());
        if !clashes.is_empty() {
            return Err(BundleError::Refused { from: from(), clashes });
        }
        let content = InstalledFile {
            belay: FORMAT.to_owned(),
            from: from(),
            installed_on: today,
            key: match &signer {
                Signer::Project => None,
                Signer::Other(signer_key) => Some(signer_key.clone()),
            },
            signature: signed.signature.clone(),
            bundle: signed.text.clone(),
        };
        let path = self.directory.join(kind.file());
        let json = serde_json::to_vec_pretty(&content)
            .map_err(|error| BundleError::Damaged { path: path.display().to_string(), why: error.to_string() })?;
        durable::create_dir(&self.directory, 0o700).map_err(file_error("could not create", &self.directory))?;
        durable::replace(&path, &json, 0o600).map_err(file_error("could not write", &path))?;
        Ok(Installed { bundle, signer, from: from(), installed_on: today })
    }

    /// Removes all installed bundles, so that only the built-in knowledge remains. Returns whether there were any.
    ///
    /// # Errors
    /// If one cannot be removed.
    pub fn remove(&self) -> Result<bool, BundleError> {
        let mut has_removed = false;
        for kind in [BundleKind::Project, BundleKind::Other] {
            let path = self.directory.join(kind.file());
            if path.symlink_metadata().is_ok() {
                durable::remove(&path).map_err(file_error("could not remove", &path))?;
                has_removed = true;
            }
        }
        Ok(has_removed)
    }

    fn read(&self, kind: BundleKind) -> Result<Option<Installed>, BundleError> {
        let path = self.directory.join(kind.file());
        let damaged = |why: String| BundleError::Damaged { path: path.display().to_string(), why };
        let opened = match std::fs::File::open(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            opened => opened.map_err(file_error("could not read", &path))?,
        };
        let mut text = String::new();
        opened.take(MAX_FILE_SIZE).read_to_string(&mut text).map_err(|error| damaged(error.to_string()))?;
        let content: InstalledFile = serde_json::from_str(&text).map_err(|error| damaged(error.to_string()))?;
        if content.belay != FORMAT {
            return Err(damaged(format!("it has the format {:?}, and this build reads `{FORMAT}`", content.belay)));
        }
        let key = content.key.as_deref().map(str::parse::<TrustedKey>).transpose()?;
        let signed =
            SignedBundle { text: content.bundle, signature: content.signature, from: path.display().to_string() };
        let (bundle, signer) = match signed.open(self.project.as_ref(), key.as_ref()) {
            Err(BundleError::WrongSignature { from, why, .. }) if key.is_none() => {
                return Err(BundleError::ProjectKeyChanged { path: from, why });
            }
            opened => opened?,
        };
        Ok(Some(Installed { bundle, signer, from: content.from, installed_on: content.installed_on }))
    }
}

fn ensure_newer(
    bundle: &belay_checks::Bundle,
    signer: &Signer,
    current: &Installed,
    allow_older: bool,
    from: &str,
) -> Result<(), BundleError> {
    if let Signer::Other(current_key) = &current.signer
        && *signer != current.signer
    {
        return Err(BundleError::OtherKey { there: current_key.clone() });
    }
    let new = bundle;
    let old = &current.bundle;
    if allow_older || new.digest == old.digest {
        return Ok(());
    }
    if new.serial < old.serial || new.date < old.date {
        return Err(BundleError::Older {
            from: from.to_owned(),
            serial: new.serial,
            date: new.date,
            there: old.serial,
            there_date: old.date,
        });
    }
    if new.serial == old.serial {
        return Err(BundleError::Twin { from: from.to_owned(), serial: new.serial });
    }
    Ok(())
}

fn file_error(what: &'static str, path: &Path) -> impl FnOnce(std::io::Error) -> BundleError {
    let path = path.display().to_string();
    move |source| BundleError::File { what, path, source }
}

/// A note about one part of an installed bundle that this build does not use.
pub(crate) fn clash_note(clash: &Clash) -> String {
    format!("ignored in the installed knowledge bundle: {clash}")
}
