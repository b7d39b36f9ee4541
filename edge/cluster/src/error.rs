use std::error::Error;
use std::fmt::Display;
use std::io;

use belay_facts::{ErrorCode, Span};
use http::StatusCode;

use crate::api::CONNECT;

const FORBIDDEN: u16 = 403;

/// Why a request to the API failed. `asking` says what was attempted on which object, such as "listing the nodes".
#[derive(Debug, thiserror::Error)]
pub enum ClusterError {
    #[error("reading the {what} for the API: {why}")]
    Credentials { what: &'static str, why: String },
    #[error("`{address}` is not the address of an API server: {why}")]
    Address { address: String, why: String },
    #[error("{asking}: cannot connect to the API at {address}: {why}")]
    Unreachable { asking: String, address: String, why: String },
    /// The server's certificate does not belong to the cluster, so no credentials were sent. `clock` is set if the
    /// certificate has expired or is not valid yet. The reason may then also be a wrong clock.
    #[error("{asking}: the server at {address} could not be verified as part of this cluster: {why}")]
    Untrusted { asking: String, address: String, why: String, clock: bool },
    #[error("{asking}: no response from the API within {within}")]
    Timeout { asking: String, within: Span },
    /// Status 401: the server does not accept the credentials. Status 403: the user lacks a permission for this request. `right`
    /// names it in the form that `kubectl auth can-i` takes.
    #[error("{asking}: {}", denied(*status, right.as_deref(), message))]
    Denied { asking: String, status: u16, message: String, right: Option<String> },
    #[error("{asking}: not found")]
    Absent { asking: String },
    #[error("{asking}: HTTP {status}: {message}")]
    Status { asking: String, status: u16, message: String },
    #[error("{asking}: the response cannot be read: {why}")]
    Unreadable { asking: String, why: String },
}

impl ClusterError {
    #[must_use]
    pub fn code(&self) -> ErrorCode {
        match self {
            Self::Credentials { .. } | Self::Address { .. } => ErrorCode::InvalidInput,
            Self::Denied { status: FORBIDDEN, .. } => ErrorCode::PermissionDenied,
            Self::Denied { .. } | Self::Untrusted { .. } => ErrorCode::LoginFailed,
            Self::Absent { .. } => ErrorCode::NotFound,
            Self::Status { .. } if !self.is_transient() => ErrorCode::PreconditionFailed,
            Self::Unreachable { .. } | Self::Timeout { .. } | Self::Unreadable { .. } | Self::Status { .. } => {
                ErrorCode::ApiUnavailable
            }
        }
    }

    /// What to do next, if there is an obvious step.
    #[must_use]
    pub fn hint(&self) -> Option<String> {
        let hint = match self {
            Self::Credentials { .. } => "run `k3s certificate check` on the node",
            Self::Unreachable { .. } => "run `systemctl status k3s` on the node",
            Self::Untrusted { clock: true, .. } => {
                "compare `date` on the node with the actual time, then run `k3s certificate check`"
            }
            Self::Untrusted { .. } => "compare server/tls/server-ca.crt with `curl -k https://ADDRESS/cacerts`",
            Self::Denied { status: FORBIDDEN, .. } => {
                "grant the permissions that `belay check` needs: `kubectl apply -f belay-check.yaml`, see \
                 docs/manual/rbac.md"
            }
            Self::Denied { .. } => "run `k3s certificate check`; the client certificate may have expired",
            Self::Address { .. } => "check https-listen-port and bind-address in /etc/rancher/k3s/config.yaml",
            Self::Timeout { .. } | Self::Absent { .. } | Self::Status { .. } | Self::Unreadable { .. } => return None,
        };
        Some(hint.to_owned())
    }

    /// Whether the API said that the object does not exist. After any other error it may exist.
    #[must_use]
    pub const fn is_absent(&self) -> bool {
        matches!(self, Self::Absent { .. })
    }

    /// Whether the same request may succeed a moment later.
    #[must_use]
    pub const fn is_transient(&self) -> bool {
        matches!(
            self,
            Self::Unreachable { .. }
                | Self::Timeout { .. }
                | Self::Unreadable { .. }
                | Self::Status { status: 429 | 500.., .. }
        )
    }

    /// Adds the missing permission, if the request was denied with status 403.
    pub(crate) fn with_missing_right(mut self, missing: &impl Display) -> Self {
        if let Self::Denied { status: FORBIDDEN, right, .. } = &mut self {
            *right = Some(missing.to_string());
        }
        self
    }

    /// Whether the API answered, but refused the request.
    #[must_use]
    pub const fn is_denied(&self) -> bool {
        matches!(self, Self::Denied { .. })
    }

    pub(crate) fn of_status(asking: &str, status: u16, message: &str) -> Self {
        let asking = asking.to_owned();
        let message = shortened(&status_message(message));
        match StatusCode::from_u16(status) {
            Ok(StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN) => {
                Self::Denied { asking, status, message, right: None }
            }
            Ok(StatusCode::NOT_FOUND) => Self::Absent { asking },
            _ => Self::Status { asking, status, message },
        }
    }

    pub(crate) fn of_kube(asking: &str, address: &str, error: &kube::Error) -> Self {
        match error {
            kube::Error::Api(status) => Self::of_status(asking, status.code, &status.message),
            kube::Error::SerdeError(_) | kube::Error::FromUtf8(_) => {
                Self::Unreadable { asking: asking.to_owned(), why: error.to_string() }
            }
            other => Self::of_transport(asking, address, other),
        }
    }

    pub(crate) fn of_transport(asking: &str, address: &str, error: &(dyn Error + 'static)) -> Self {
        let (asking, address) = (asking.to_owned(), address.to_owned());
        match root_cause(error) {
            RootCause::Certificate { why, clock } => Self::Untrusted { asking, address, why, clock },
            RootCause::TimedOut => Self::Timeout { asking, within: CONNECT.into() },
            RootCause::Other { why } => Self::Unreachable { asking, address, why },
        }
    }
}

fn denied(status: u16, right: Option<&str>, message: &str) -> String {
    match (status, right) {
        (FORBIDDEN, Some(right)) => format!("the permission `{right}` is missing (HTTP {status}): {message}"),
        (FORBIDDEN, None) => format!("the request is forbidden (HTTP {status}): {message}"),
        _ => format!("the API rejected the credentials (HTTP {status}): {message}"),
    }
}

/// The original cause of a transport error.
pub(crate) enum RootCause {
    Certificate {
        why: String,
        clock: bool,
    },
    /// The connection (TCP and TLS) was not established in time, or the server of a kubeconfig has stopped responding.
    TimedOut,
    Other {
        why: String,
    },
}

/// Follows the chain of causes to its end. `io::Error::source` skips the error that it wraps, so that one is taken with
/// `get_ref`.
pub(crate) fn root_cause(error: &(dyn Error + 'static)) -> RootCause {
    let mut at = Some(error);
    let mut last = error;
    while let Some(error) = at {
        last = error;
        if let Some(rustls::Error::InvalidCertificate(why)) = error.downcast_ref::<rustls::Error>() {
            return RootCause::Certificate { why: why.to_string(), clock: may_be_wrong_clock(why) };
        }
        at = match error.downcast_ref::<io::Error>() {
            Some(io) if io.kind() == io::ErrorKind::TimedOut => return RootCause::TimedOut,
            Some(io) => io.get_ref().map(|inner| inner as &(dyn Error + 'static)),
            None => error.source(),
        };
    }
    RootCause::Other { why: last.to_string() }
}

/// Whether a wrong clock could also explain the error.
const fn may_be_wrong_clock(why: &rustls::CertificateError) -> bool {
    use rustls::CertificateError as E;
    matches!(why, E::Expired | E::ExpiredContext { .. } | E::NotValidYet | E::NotValidYetContext { .. })
}

/// The message of an answer that is a `Status` in JSON; the unchanged answer if it is not.
fn status_message(answer: &str) -> String {
    #[derive(serde::Deserialize)]
    struct Status {
        message: String,
    }
    serde_json::from_str::<Status>(answer).map_or_else(|_| answer.to_owned(), |status| status.message)
}

/// Cuts a message to one short line. A server that is not a Kubernetes API may answer with a whole page of HTML.
fn shortened(message: &str) -> String {
    let line = message.split_whitespace().collect::<Vec<_>>().join(" ");
    match line.char_indices().nth(300) {
        Some((at, _)) => format!("{}…", line.get(..at).unwrap_or_default()),
        None => line,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_certificate_error_is_found_below_io_errors() {
        let tls = rustls::Error::InvalidCertificate(rustls::CertificateError::UnknownIssuer);
        let wrapped = io::Error::other(io::Error::new(io::ErrorKind::InvalidData, tls));
        let error = ClusterError::of_transport("asking", "127.0.0.1:1", &wrapped);
        assert!(matches!(error, ClusterError::Untrusted { clock: false, .. }), "{error}");
    }

    #[test]
    fn a_certificate_that_is_not_valid_yet_may_mean_a_wrong_clock() {
        let tls = rustls::Error::InvalidCertificate(rustls::CertificateError::NotValidYet);
        let error = ClusterError::of_transport("asking", "127.0.0.1:1", &io::Error::other(tls));
        assert!(matches!(error, ClusterError::Untrusted { clock: true, .. }), "{error}");
    }

    #[test]
    fn each_status_gives_its_own_error() {
        assert!(matches!(ClusterError::of_status("a", 401, ""), ClusterError::Denied { status: 401, .. }));
        assert!(ClusterError::of_status("a", 404, "").is_absent());
        assert!(matches!(ClusterError::of_status("a", 503, ""), ClusterError::Status { status: 503, .. }));
    }

    #[test]
    fn the_message_of_a_status_in_json_is_shown() {
        let error = ClusterError::of_status("a", 500, r#"{"kind":"Status","message":"no preferred addresses found"}"#);
        assert_eq!(error.to_string(), "a: HTTP 500: no preferred addresses found");
    }

    #[test]
    fn a_long_message_becomes_one_short_line() {
        let ClusterError::Status { message, .. } = ClusterError::of_status("a", 500, &"<p>ä\n".repeat(500)) else {
            panic!("not a status");
        };
        assert_eq!(message.chars().count(), 301);
        assert!(!message.contains('\n'));
    }
}
