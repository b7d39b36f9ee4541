//! The errors of SSH logins, with a hint for each. `to` is the destination, and `says` the message of OpenSSH or of the node.

use std::io;

use belay_facts::{Destination, ErrorCode};
use belay_wire::PLANNER_GREETING;

/// Why a node could not be reached over SSH, or the helper could not be installed on it.
#[derive(Debug, thiserror::Error)]
pub enum SshError {
    #[error("the host key of {to} has changed, so another machine may be answering; nothing was sent. {says}")]
    HostKeyChanged { to: Destination, says: String },
    #[error("the host key of {to} is revoked in known_hosts; nothing was sent. {says}")]
    HostKeyRevoked { to: Destination, says: String },
    #[error("the host key of {to} is not known, so another machine may be answering; nothing was sent. {says}")]
    HostKeyUnknown { to: Destination, says: String },
    #[error("{to} refused the login: {says}")]
    Denied { to: Destination, says: String },
    #[error("{to} accepts the login, but does not run Belay's commands. Its output: {says}")]
    NoShell { to: Destination, says: String },
    #[error("{to} could not be reached over SSH: {says}")]
    Unreachable { to: Destination, says: String },
    #[error("{to} could not be reached, because `ssh` is not installed on this machine")]
    NoSsh { to: Destination },
    #[error("sudo on {to} did not grant root permissions without a password: {says}")]
    Sudo { to: Destination, says: String },
    #[error("the helper {path} is built for {ours}, but {to} is {theirs}")]
    Arch { to: Destination, path: String, ours: &'static str, theirs: String },
    #[error("the helper could not be installed at {path} on {to}: {says}")]
    Upload { to: Destination, path: String, says: String },
    #[error("no local port could be forwarded to the API server {server} of {to}: {says}")]
    Forward { to: Destination, server: String, says: String },
    #[error("{to} did not respond over SSH: {says}")]
    Silent { to: Destination, says: String },
    #[error("a command on {to} failed: {says}")]
    Script { to: Destination, says: String },
}

impl SshError {
    #[must_use]
    pub fn code(&self) -> ErrorCode {
        match self {
            Self::HostKeyChanged { .. }
            | Self::HostKeyRevoked { .. }
            | Self::HostKeyUnknown { .. }
            | Self::Denied { .. }
            | Self::NoShell { .. } => ErrorCode::LoginFailed,
            Self::Unreachable { .. } | Self::Silent { .. } => ErrorCode::NodeUnreachable,
            Self::Sudo { .. } => ErrorCode::PermissionDenied,
            Self::Arch { .. } => ErrorCode::Unsupported,
            Self::NoSsh { .. } | Self::Upload { .. } | Self::Forward { .. } | Self::Script { .. } => {
                ErrorCode::PreconditionFailed
            }
        }
    }

    /// Recognises why OpenSSH did not connect, by the messages that it printed.
    pub(crate) fn connecting(to: &Destination, error: &openssh::Error) -> Self {
        let to = to.clone();
        let log = match error {
            openssh::Error::Connect(error) if error.kind() == io::ErrorKind::NotFound => return Self::NoSsh { to },
            openssh::Error::Connect(error) | openssh::Error::Master(error) => error.to_string(),
            error => with_causes(error),
        };
        let has = |words: &str| log.contains(words);
        let lines = |wanted: &[&str]| lines_with(&log, wanted);
        if has("REVOKED HOST KEY") {
            Self::HostKeyRevoked { to, says: lines(&["marked as revoked", "key sent by", "SHA256:"]) }
        } else if has("HOST IDENTIFICATION HAS CHANGED") || has("Host key for ") && has("has changed") {
            Self::HostKeyChanged { to, says: lines(&["SHA256:", "Offending"]) }
        } else if has("host key is known for") || has("Host key verification failed") {
            Self::HostKeyUnknown { to, says: lines(&["host key is known for"]) }
        } else if has("Permission denied (") || has("Too many authentication failures") {
            Self::Denied { to, says: lines(&["Permission denied", "Too many authentication"]) }
        } else {
            Self::Unreachable { to, says: printable(log.lines().last().unwrap_or_default()) }
        }
    }

    /// What to do next.
    #[must_use]
    pub fn hint(&self) -> Option<String> {
        const COMPARE: &str = "`ssh-keygen -lf /etc/ssh/ssh_host_ed25519_key.pub` at the node's own console shows its \
            fingerprint; compare it while you log in once manually: ";
        Some(match self {
            Self::HostKeyUnknown { to, .. } => format!("{COMPARE}{}", login_command(to)),
            Self::HostKeyChanged { to, .. } => format!(
                "if you know why it changed (the node was reinstalled): ssh-keygen -R '{}', then: {COMPARE}{}. If you do \
                 not know, another machine may be intercepting the connection: find out before you continue",
                known_hosts_name(to),
                login_command(to)
            ),
            Self::Denied { to, .. } => format!(
                "copy your key there: ssh-copy-id {}; then this must work without a prompt: {} true",
                login_arguments(to),
                login_command(to)
            ),
            Self::Unreachable { to, .. } | Self::Silent { to, .. } | Self::Forward { to, .. } => {
                format!("try it manually: {} true", login_command(to))
            }
            Self::NoShell { says, .. } if says.contains(PLANNER_GREETING) => {
                "with a plan-only key, the shell must print nothing at login: check its .bashrc".into()
            }
            Self::NoShell { to, says } => format!(
                "log in as {}@{}, with --node for the server and --host for another node. Or run on the server: belay auto enrol",
                advised_user(says).unwrap_or("USER"),
                to.host()
            ),
            Self::NoSsh { .. } => {
                "install OpenSSH's client (`apt install openssh-client`), or run belay on the node".into()
            }
            // The shell on the node fills in the user name, which may come from the OpenSSH configuration.
            Self::Sudo { to, .. } => format!(
                "allow sudo without a password: ssh -t {} 'echo \"$(id -un) ALL=(root) NOPASSWD: ALL\" | sudo tee \
                 /etc/sudoers.d/belay'; then this must work without a prompt: {} sudo -n true; or log in as root",
                login_arguments(to),
                login_command(to)
            ),
            Self::Arch { theirs, .. } => {
                format!("specify a helper for {theirs} with BELAY_HELPER=/path, or run belay on the node")
            }

            Self::HostKeyRevoked { .. } | Self::Upload { .. } | Self::Script { .. } => return None,
        })
    }
}

/// The user that cloud-init's forced command for root recommends instead (`disable_root_opts` in its documentation).
fn advised_user(says: &str) -> Option<&str> {
    let user = says.split_once("as the user \"")?.1.split_once('"')?.0;
    user.chars().all(|it| it.is_ascii_alphanumeric() || "._-".contains(it)).then_some(user)
}

/// The `ssh` command that does the same login by hand.
fn login_command(to: &Destination) -> String {
    format!("ssh {}", login_arguments(to))
}

/// The options and the host, as both `ssh` and `ssh-copy-id` take them.
fn login_arguments(to: &Destination) -> String {
    let config = to.config().map(|config| format!("-F {config} ")).unwrap_or_default();
    let key = to.key().map(|key| format!("-i {key} ")).unwrap_or_default();
    let port = to.port().map(|port| format!("-p {port} ")).unwrap_or_default();
    let user = to.user().map(|user| format!("{user}@")).unwrap_or_default();
    let jump = to.jump().map(|jump| format!("-o ProxyJump={jump} ")).unwrap_or_default();
    format!("{config}{key}{jump}{port}{user}{}", to.host())
}

/// The name of the destination in `known_hosts`.
fn known_hosts_name(to: &Destination) -> String {
    to.port().filter(|port| *port != 22).map_or_else(|| to.host().to_owned(), |port| format!("[{}]:{port}", to.host()))
}

/// The lines that contain one of the texts, or the last line if none does.
fn lines_with(log: &str, wanted: &[&str]) -> String {
    let lines: Vec<&str> = log.lines().filter(|line| wanted.iter().any(|word| line.contains(word))).collect();
    if lines.is_empty() { printable(log.lines().last().unwrap_or_default()) } else { printable(&lines.join(" ")) }
}

/// Makes a text from another program safe to print: without control characters, and at most 400 characters long.
pub(super) fn printable(text: &str) -> String {
    let clean: String = text.trim().chars().map(|c| if c.is_control() { ' ' } else { c }).take(400).collect();
    clean.trim().to_owned()
}

/// The message of an error, followed by those of its causes.
pub(super) fn with_causes(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(error) = cause {
        text = format!("{text}: {error}");
        cause = error.source();
    }
    printable(&text)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn error_for(log: &str) -> SshError {
        let error = openssh::Error::Connect(io::Error::new(io::ErrorKind::ConnectionAborted, log));
        SshError::connecting(&"anna@n1:2222".parse().unwrap(), &error)
    }

    #[test]
    fn the_hint_names_the_user_of_a_cloud_image() {
        let hint = |says: &str| SshError::NoShell { to: "root@n1".parse().unwrap(), says: says.into() }.hint().unwrap();
        assert!(hint(r#"Please login as the user "ec2-user" rather than the user "root"."#).contains("ec2-user@n1"));
        assert!(hint(r#"as the user "a; reboot""#).contains("USER@n1"));
        assert!(hint("This account is currently not available.").contains("USER@n1"));
    }

    /// With messages of OpenSSH 9.2.
    #[test]
    fn the_messages_of_openssh_are_recognised() {
        let changed = error_for(
            "@@@@@@@@@@@\r\n@    WARNING: REMOTE HOST IDENTIFICATION HAS CHANGED!     @\r\n@@@@\r\nIT IS POSSIBLE THAT SOMEONE \
             IS DOING SOMETHING NASTY!\r\nThe fingerprint for the ED25519 key sent by the remote host is\nSHA256:abc.\r\nOffending \
             ED25519 key in /root/.ssh/known_hosts:3\r\nHost key for [n1]:2222 has changed and you have requested strict \
             checking.\r\nHost key verification failed.\r\n",
        );
        let SshError::HostKeyChanged { says, .. } = &changed else { panic!("{changed:?}") };
        assert_eq!(says, "SHA256:abc. Offending ED25519 key in /root/.ssh/known_hosts:3");
        assert!(changed.hint().unwrap().contains("ssh-keygen -R '[n1]:2222'"));
        let unknown = error_for(
            "No ED25519 host key is known for [n1]:2222 and you have requested strict checking.\r\nHost key verification failed.\r\n",
        );
        assert!(matches!(unknown, SshError::HostKeyUnknown { .. }), "{unknown:?}");
        assert!(unknown.hint().unwrap().ends_with("ssh -p 2222 anna@n1"));
        let denied = error_for("anna@n1: Permission denied (publickey).\r\n");
        assert!(matches!(denied, SshError::Denied { .. }), "{denied:?}");
        assert!(denied.hint().unwrap().contains("ssh-copy-id -p 2222 anna@n1;"), "{denied:?}");
        assert!(matches!(
            error_for("connect to host n1 port 22: Connection refused\r\n"),
            SshError::Unreachable { .. }
        ));
        // For a revoked key there must be no hint on how to accept it.
        let revoked = error_for(
            "@       WARNING: REVOKED HOST KEY DETECTED!               @\r\nHost key verification failed.\r\n",
        );
        assert!(matches!(revoked, SshError::HostKeyRevoked { .. }) && revoked.hint().is_none());
    }
}
