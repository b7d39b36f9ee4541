use belay_checks::{Clash, KnowledgeError};
use belay_facts::ErrorCode;
use belay_releases::ReleaseError;
use jiff::civil::Date;

/// Why a bundle cannot be used. The installed bundles are unchanged.
#[derive(Debug, thiserror::Error)]
pub enum BundleError {
    #[error("{0}")]
    Fetch(#[source] ReleaseError),
    #[error("{0} is plain http, where an attacker could withhold a newer bundle")]
    PlainHttp(String),
    #[error("{from} has no signature: there is no {from}.minisig")]
    Unsigned { from: String },
    #[error("{from} is larger than {limit} bytes, so it is not a bundle")]
    TooLarge { from: String, limit: usize },
    #[error("{from} is not a text file")]
    NoText { from: String },
    #[error("{from} is not a minisign signature: {why}")]
    NoSignature { from: String, why: String },
    #[error("{0} is not a minisign public key: {1}")]
    NoKey(String, String),
    #[error("{from} is not signed by {keys}: {why}")]
    WrongSignature { from: String, keys: &'static str, why: String },
    #[error("{path} is not signed by this build's project key, so the key or the file has changed: {why}")]
    ProjectKeyChanged { path: String, why: String },
    #[error("{from} cannot be used: {source}")]
    Broken { from: String, source: KnowledgeError },
    #[error("{from} changes knowledge that its signer may not change: {}", .clashes.iter().map(ToString::to_string).collect::<Vec<_>>().join("; "))]
    Refused { from: String, clashes: Vec<Clash> },
    #[error("{from} has the date {date}, which is in the future")]
    Ahead { from: String, date: Date },
    #[error("{from} (serial {serial} of {date}) is older than the installed bundle (serial {there} of {there_date})")]
    Older { from: String, serial: u32, date: Date, there: u32, there_date: Date },
    #[error("{from} differs from the installed bundle, but has the same serial {serial}")]
    Twin { from: String, serial: u32 },
    #[error("a bundle signed by another key ({there}) is installed, and this one would replace it")]
    OtherKey { there: String },
    #[error("{what} {path}: {source}")]
    File { what: &'static str, path: String, source: std::io::Error },
    #[error("{path} was changed since `belay knowledge update` wrote it: {why}")]
    Damaged { path: String, why: String },
}

impl BundleError {
    #[must_use]
    pub fn code(&self) -> ErrorCode {
        match self {
            Self::Fetch(error) => error.code(),
            Self::PlainHttp(..)
            | Self::Unsigned { .. }
            | Self::NoSignature { .. }
            | Self::WrongSignature { .. }
            | Self::ProjectKeyChanged { .. }
            | Self::Refused { .. } => ErrorCode::VerificationFailed,
            Self::TooLarge { .. }
            | Self::NoText { .. }
            | Self::NoKey(..)
            | Self::Broken { .. }
            | Self::Ahead { .. } => ErrorCode::InvalidInput,
            Self::Older { .. } | Self::Twin { .. } | Self::OtherKey { .. } => ErrorCode::PreconditionFailed,
            Self::File { source, .. } => ErrorCode::of_io(source),
            Self::Damaged { .. } => ErrorCode::StateDamaged,
        }
    }

    /// The suggested next step for the user, if there is an obvious one.
    #[must_use]
    pub fn hint(&self) -> Option<&'static str> {
        Some(match self {
            Self::Fetch(ReleaseError::Unreachable(..)) => {
                "offline? copy the bundle and its .minisig to this machine: belay knowledge update --bundle FILE"
            }
            Self::Fetch(ReleaseError::File { .. } | ReleaseError::Status { .. }) => {
                "specify a bundle file with its .minisig next to it, or a URL: belay knowledge update --bundle FILE|URL"
            }
            Self::PlainHttp(_) => "use https, or fetch both files yourself: belay knowledge update --bundle FILE",
            Self::Unsigned { .. } => "put the signature next to the bundle; to sign one yourself: minisign -S -m FILE",
            Self::WrongSignature { .. } => {
                "nothing was changed. If it is signed by a key that you trust, specify that key: --key FILE|RW..."
            }
            Self::ProjectKeyChanged { .. } => {
                "install a current bundle (belay knowledge update --bundle FILE|URL), or: belay knowledge remove"
            }
            Self::NoKey(..) => {
                "a public key is a string that starts with RW, or the file that minisign -G wrote (minisign.pub)"
            }
            Self::Older { .. } | Self::Twin { .. } => "to install it anyway: --allow-older",
            Self::OtherKey { .. } => "to remove all installed bundles first: belay knowledge remove",
            Self::Ahead { .. } => "check the clock of this machine: date",
            Self::Damaged { .. } => {
                "install it again (belay knowledge update --bundle FILE|URL), or: belay knowledge remove"
            }
            _ => return None,
        })
    }
}
