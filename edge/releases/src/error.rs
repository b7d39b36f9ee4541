use std::path::Path;

use belay_facts::{Digest, ErrorCode, K3sVersion};

/// Why a release or a list of releases could not be fetched. Nothing was changed.
#[derive(Debug, thiserror::Error)]
pub enum ReleaseError {
    #[error("{0} could not be reached: {1}")]
    Unreachable(String, String),
    #[error("the mirror {path} could not be read: {source}")]
    NoMirror { path: String, source: std::io::Error },
    #[error("{url} returned HTTP {status}")]
    Status { url: String, status: u16 },
    #[error("{0} redirects from https to plain http, where an attacker could change the files")]
    Downgrade(String),
    #[error("{0} is plain http, where an attacker could change both the binary and its checksum")]
    PlainHttp(String),
    #[error("{origin} is not a list of SHA-256 checksums: it starts with `{begins}`")]
    NoSums { origin: String, begins: String },
    #[error("{origin} has no checksum for `{name}`")]
    NotListed { origin: String, name: String },
    #[error("{origin} of {tag} does not match its checksum: expected {expected}, got {got} ({bytes} bytes)")]
    WrongDigest { origin: String, tag: K3sVersion, expected: Digest, got: Digest, bytes: u64 },
    #[error("{origin} is not the archive of {tag}: it does not match its checksum in {sums}")]
    WrongArchive { origin: String, tag: K3sVersion, sums: String },
    #[error("{origin} is not a list of images: {why}")]
    NoImageList { origin: String, why: String },
    #[error("{origin} is incomplete: {got} of {expected} bytes arrived")]
    Truncated { origin: String, expected: u64, got: u64 },
    #[error("{origin} is larger than {limit} bytes, which is too large for this K3s release file")]
    TooLarge { origin: String, limit: u64 },
    #[error("the checksums in {origin} list {listed} for `{name}`, which is not the pinned {pinned}")]
    NotPinned { origin: String, name: String, listed: Digest, pinned: Digest },
    #[error("{witness} contradicts the checksums: {what}")]
    Contradicted { witness: String, what: String },
    #[error("the checksums must be signed with your release key, but {signature} could not be verified: {why}")]
    Unsigned { signature: String, why: String },
    #[error("{from} is not a list of channels: {why}")]
    NoChannels { from: String, why: String },
    #[error("channel `{0}` could not be resolved: {1}")]
    Channel(String, String),
    #[error("channel `{0}` could not be resolved: {1}")]
    ChannelRequest(String, Box<Self>),
    #[error("{what} {path}: {source}")]
    File { what: &'static str, path: String, source: std::io::Error },
    #[error("K3s publishes no binary for architecture `{0}`")]
    Arch(String),
}

impl ReleaseError {
    #[must_use]
    pub fn code(&self) -> ErrorCode {
        match self {
            Self::Status { status: 408 | 429 | 500.., .. } | Self::Unreachable(..) | Self::Truncated { .. } => {
                ErrorCode::DownloadFailed
            }
            Self::Status { status: 401 | 403 | 407, .. } => ErrorCode::PermissionDenied,
            Self::Status { .. } | Self::NoMirror { .. } | Self::NotListed { .. } | Self::Channel(..) => {
                ErrorCode::NotFound
            }
            Self::NoSums { .. } | Self::NoImageList { .. } | Self::NoChannels { .. } => ErrorCode::InvalidInput,
            Self::Downgrade(..)
            | Self::PlainHttp(..)
            | Self::WrongDigest { .. }
            | Self::WrongArchive { .. }
            | Self::TooLarge { .. }
            | Self::NotPinned { .. }
            | Self::Contradicted { .. }
            | Self::Unsigned { .. } => ErrorCode::VerificationFailed,
            Self::File { source, .. } => ErrorCode::of_io(source),
            Self::ChannelRequest(_, error) => error.code(),
            Self::Arch(_) => ErrorCode::Unsupported,
        }
    }

    pub(crate) fn of_file(what: &'static str, path: &Path) -> impl FnOnce(std::io::Error) -> Self + use<> {
        let path = path.display().to_string();
        move |source| Self::File { what, path, source }
    }

    /// Whether another attempt may succeed.
    pub(crate) const fn is_transient(&self) -> bool {
        matches!(self, Self::Unreachable(..) | Self::Truncated { .. } | Self::Status { status: 408 | 429 | 500.., .. })
    }

    /// Whether the error means that the origin does not have the file. An S3 bucket returns 403 in that case.
    pub(crate) fn means_no_such_file(&self) -> bool {
        match self {
            Self::Status { .. } => !self.is_transient(),
            Self::File { what: "could not read", source, .. } => source.kind() == std::io::ErrorKind::NotFound,
            _ => false,
        }
    }

    /// The suggested next step for the user, if there is an obvious one.
    #[must_use]
    pub fn hint(&self) -> Option<String> {
        let text = match self {
            Self::Unreachable(..) => {
                "offline? specify a directory with <tag>/k3s and <tag>/sha256sum-amd64.txt: --mirror /path"
            }
            Self::Status { status: 404, .. } => {
                "is the tag right? `belay versions` lists the newest; K3s' own list is https://github.com/k3s-io/k3s/releases"
            }
            Self::PlainHttp(_) => {
                "use https, or pin the binary with --sha256 HEX, or accept the risk with --allow-plain-http"
            }
            Self::Truncated { .. } | Self::Status { status: 408 | 429 | 500.., .. } => {
                "nothing was changed. Run the command again to resume the download, or use another --mirror"
            }
            Self::WrongArchive { .. } => {
                "the archive has the same name in every release: replace it with that of this release, or remove it from the \
                 mirror if the nodes reach a registry. Nothing was changed"
            }
            Self::NoImageList { .. } => {
                "replace it with the k3s-images.txt of this release, which has one image per line. Nothing was changed"
            }
            Self::WrongDigest { .. } | Self::NoSums { .. } => {
                "the mirror is broken or was tampered with; nothing was changed. Try again, or use another --mirror"
            }
            Self::Contradicted { .. } => {
                "the release may have been tampered with; nothing was changed. If you build K3s yourself, use --sha256 \
                 HEX, --release-key KEY or --witness none. For a policy, set BELAY_RELEASE_KEY or BELAY_WITNESS in \
                 /etc/default/belay"
            }
            Self::Unsigned { .. } => {
                "verify the checksums against a source that you trust, and put their signature next to them: minisign \
                 -Sm sha256sum-ARCH.txt"
            }
            Self::NotPinned { .. } => {
                "check the pin against a source that you trust, and specify --sha256 once for each architecture; \
                 nothing was changed"
            }
            Self::File { what: "could not read", source, .. } if source.kind() == std::io::ErrorKind::NotFound => {
                "is the tag right, and does the mirror have it? A mirror directory contains <tag>/k3s and \
                 <tag>/sha256sum-amd64.txt for each release; `belay versions --mirror DIR` shows which of the newest \
                 releases it has"
            }
            Self::NotListed { .. } => {
                "the mirror has this release only for other architectures; use another one: --mirror URL|DIR"
            }
            Self::NoMirror { .. } => {
                "specify an existing directory, with <tag>/k3s and <tag>/sha256sum-amd64.txt for each release: \
                 --mirror DIR"
            }
            Self::Channel(..) | Self::ChannelRequest(..) => "specify the release itself, such as --to v1.36.5+k3s1",
            _ => return None,
        };
        Some(text.to_owned())
    }
}
