use std::fmt;

use belay_facts::Secret;
use url::Url;

/// A recipient of notifications. The address is a secret, because anyone who has it can send or read messages.
#[derive(Clone, Debug)]
pub struct Recipient {
    pub(crate) kind: Kind,
    pub(crate) address: Secret,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case", const_into_str)]
pub(crate) enum Kind {
    Ntfy,
    Slack,
    Mail,
    Healthchecks,
    Webhook,
    Command,
}

impl Kind {
    const fn name(self) -> &'static str {
        self.into_str()
    }
}

impl Recipient {
    /// The name of the server that gets the message. `None` for a command.
    #[must_use]
    pub fn host(&self) -> Option<String> {
        Some(self.url()?.host_str()?.to_owned())
    }

    /// Whether this is a heartbeat monitor, which raises an alert when Belay stops pinging it.
    #[must_use]
    pub fn is_heartbeat_monitor(&self) -> bool {
        self.kind == Kind::Healthchecks
    }

    pub(crate) fn url(&self) -> Option<Url> {
        if self.kind == Kind::Command { None } else { Url::parse(self.address.expose()).ok() }
    }

    /// Splits a command into its executable and arguments.
    pub(crate) fn words(&self) -> Vec<String> {
        shlex::split(self.address.expose()).unwrap_or_default()
    }
}

/// Names the recipient without its secrets.
impl fmt::Display for Recipient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.host() {
            Some(host) => write!(f, "{} at {host}", self.kind.name()),
            None => write!(f, "command {}", self.words().first().map_or("", String::as_str)),
        }
    }
}
