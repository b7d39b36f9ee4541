use std::path::Path;

use belay_facts::{Digest, K3sVersion};

/// Why a release or a list of releases could not be fetched. Nothing was changed.
#[derive(Debug, thiserror::Error)]
pub enum ReleaseError {
    #[error("{0} could not be reached: {1}")]
    Unreachable(String, String),
    #[error("the mirror {path} could not be read: {source}")]
    NoMirror { path: String, source: std::io::Error },
    #[error("{url} answered {status}")]
    Status { url: String, status: u16 },
    #[error("{0} redirects from https to plain http, where an attacker could change the files")]
    Downgrade(String),
    #[error("{0} is plain http, where an attacker could change both the binary and its sum")]
    PlainHttp(String),
    #[error("{origin} is not a list of SHA-256 sums: it begins with `{begins}`")]
    NoSums { origin: String, begins: String },
    #[error("{origin} has no sum for `{name}`")]
    NotListed { origin: String, name: String },
    #[error("{origin} of {tag} does not match its sum: expected {expected}, got {got} ({bytes} bytes)")]
    WrongDigest { origin: String, tag: K3sVersion, expected: Digest, got: Digest, bytes: u64 },
    #[error("{origin} is not the archive of {tag}: it does not match its sum in {sums}")]
    WrongArchive { origin: String, tag: K3sVersion, sums: String },
    #[error("{origin} is not a list of images: {why}")]
    NoImageList { origin: String, why: String },
    #[error("{origin} is incomplete: {got} of {expected} bytes arrived")]
    Truncated { origin: String, expected: u64, got: u64 },
    #[error("{origin} is larger than {limit} bytes; no such file of K3s is")]
    TooLarge { origin: String, limit: u64 },
    #[error("the sums of {origin} name {listed} for `{name}`, which is not the pinned {pinned}")]
    NotPinned { origin: String, name: String, listed: Digest, pinned: Digest },
    #[error("{witness} contradicts: {what}")]
    Contradicted { witness: String, what: String },
    #[error("your release key must have signed the sums, and {signature} does not show that: {why}")]
    Unsigned { signature: String, why: String },
    #[error("{from} is not a list of channels: {why}")]
    NoChannels { from: String, why: String },
    #[error("channel `{0}` could not be resolved: {1}")]
    Channel(String, String),
    #[error("{what} {path}: {source}")]
    File { what: &'static str, path: String, source: std::io::Error },
    #[error("K3s publishes no binary for architecture `{0}`")]
    Arch(String),
}

impl ReleaseError {
    pub(crate) fn of_file(what: &'static str, path: &Path) -> impl FnOnce(std::io::Error) -> Self + use<> {
        let path = path.display().to_string();
        move |source| Self::File { what, path, source }
    }

    /// Whether another attempt may succeed.
    pub(crate) const fn may_pass(&self) -> bool {
        matches!(self, Self::Unreachable(..) | Self::Truncated { .. } | Self::Status { status: 408 | 429 | 500.., .. })
    }

    /// Whether the origin lacks the file. A bucket of S3 says that with 403.
    pub(crate) fn means_no_such_file(&self) -> bool {
        match self {
            Self::Status { .. } => !self.may_pass(),
            Self::File { what: "could not read", source, .. } => source.kind() == std::io::ErrorKind::NotFound,
            _ => false,
        }
    }

    /// What to type next, if there is one clear answer.
    #[must_use]
    pub fn hint(&self) -> Option<String> {
        let text = match self {
            Self::Unreachable(..) => {
                "offline? give a directory with <tag>/k3s and <tag>/sha256sum-amd64.txt: --mirror /path"
            }
            Self::Status { status: 404, .. } => {
                "is the tag right? `belay versions` lists the newest; K3s' own list is https://github.com/k3s-io/k3s/releases"
            }
            Self::PlainHttp(_) => {
                "use https, or pin the binary by hand with --sha256 HEX, or accept the risk with --allow-plain-http"
            }
            Self::Truncated { .. } | Self::Status { status: 408 | 429 | 500.., .. } => {
                "nothing was changed. Type the command again, and the download goes on where it broke; or use another --mirror"
            }
            Self::WrongArchive { .. } => {
                "the archive has the same name in every release: replace it with that of this release, or remove it from the \
                 mirror if the nodes reach a registry. Nothing was changed"
            }
            Self::NoImageList { .. } => {
                "replace it with the k3s-images.txt of this release, which has one image in each line. Nothing was changed"
            }
            Self::WrongDigest { .. } | Self::NoSums { .. } => {
                "the mirror is broken or was tampered with; nothing was changed. Try again, or use another --mirror"
            }
            Self::Contradicted { .. } => {
                "somebody may have tampered with the release; nothing was changed. If you build K3s yourself, say so: --sha256 HEX, \
                 --release-key KEY or --witness none. A policy has BELAY_RELEASE_KEY and BELAY_WITNESS in /etc/default/belay"
            }
            Self::Unsigned { .. } => {
                "check the sums against a source that you trust, and put their signature beside them: minisign -Sm sha256sum-ARCH.txt"
            }
            Self::NotPinned { .. } => {
                "check the pin against a source that you trust, and give --sha256 once for each kind of processor; nothing was \
                 changed"
            }
            Self::File { what: "could not read", source, .. } if source.kind() == std::io::ErrorKind::NotFound => {
                "is the tag right, and does the mirror have it? A directory holds <tag>/k3s and <tag>/sha256sum-amd64.txt for \
                 each; `belay versions --mirror DIR` says which of the newest are there"
            }
            Self::NotListed { .. } => {
                "the mirror has this release only for other architectures; use another one: --mirror URL|DIR"
            }
            Self::NoMirror { .. } => {
                "name an existing directory, with <tag>/k3s and <tag>/sha256sum-amd64.txt for each release: --mirror DIR"
            }
            Self::Channel(..) => "name the release itself, such as --to v1.36.5+k3s1",
            _ => return None,
        };
        Some(text.to_owned())
    }
}
