use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// How a node is reached over SSH: `[user@]host[:port]`, and the OpenSSH configuration and the private key to use
/// instead of the user's own.
///
/// A plan contains it, so that `apply`, `resume` and `rollback` all reach the same node. It contains no secrets.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "Written", try_from = "Written")]
pub struct Destination {
    user: Option<String>,
    /// A name, an address, or an alias from the OpenSSH configuration.
    host: String,
    port: Option<u16>,
    config: Option<String>,
    /// The path of the private key. The key itself is never stored here.
    key: Option<String>,
    /// The hosts through which the node is reached, as OpenSSH's `ProxyJump` names them.
    jump: Option<String>,
}

/// The serialised form, as it is stored in a plan.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
struct Written {
    node: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    config: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    key: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    jump: Option<String>,
}

/// Why a string is not a valid destination.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("`{text}` is not the address of a node: {why}; expected [user@]host[:port]")]
pub struct DestinationError {
    text: String,
    why: &'static str,
}

impl Destination {
    /// The same destination with another OpenSSH configuration file.
    #[must_use]
    pub fn with_config(self, config: Option<String>) -> Self {
        Self { config, ..self }
    }

    /// The same destination with the path of the private key for the login.
    #[must_use]
    pub fn with_key(self, key: Option<String>) -> Self {
        Self { key, ..self }
    }

    /// Returns the same destination, reached through these comma-separated jump hosts.
    ///
    /// # Errors
    /// If one of them is not a valid address. They are validated because OpenSSH passes them to a shell.
    pub fn with_jump(self, jump: Option<String>) -> Result<Self, DestinationError> {
        for host in jump.iter().flat_map(|jump| jump.split(',')) {
            host.parse::<Self>()?;
        }
        Ok(Self { jump, ..self })
    }

    #[must_use]
    pub fn with_port(self, port: Option<u16>) -> Self {
        Self { port, ..self }
    }

    /// Returns the same destination with this user, unless it already specifies one.
    ///
    /// # Errors
    /// If the user name is not valid.
    pub fn or_user(self, user: Option<&str>) -> Result<Self, DestinationError> {
        if self.user.is_some() {
            return Ok(self);
        }
        let Some(user) = user else { return Ok(self) };
        Ok(Self { user: format!("{user}@{self}").parse::<Self>()?.user, ..self })
    }

    #[must_use]
    pub fn jump(&self) -> Option<&str> {
        self.jump.as_deref()
    }

    #[must_use]
    pub fn user(&self) -> Option<&str> {
        self.user.as_deref()
    }

    #[must_use]
    pub fn host(&self) -> &str {
        &self.host
    }

    #[must_use]
    pub const fn port(&self) -> Option<u16> {
        self.port
    }

    #[must_use]
    pub fn config(&self) -> Option<&str> {
        self.config.as_deref()
    }

    #[must_use]
    pub fn key(&self) -> Option<&str> {
        self.key.as_deref()
    }
}

impl FromStr for Destination {
    type Err = DestinationError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let fail = |why| DestinationError { text: text.to_owned(), why };
        let (user, rest) = match text.rsplit_once('@') {
            Some((user, rest)) => (Some(user), rest),
            None => (None, text),
        };
        let (host, port) = match (rest.strip_prefix('[').and_then(|rest| rest.split_once(']')), rest.split_once(':')) {
            (Some((host, "")), _) => (host, None),
            (Some((host, port)), _) => {
                (host, Some(port.strip_prefix(':').ok_or_else(|| fail("only `:PORT` can follow `]`"))?))
            }
            // A bare IPv6 address has no port.
            (None, Some((_, port))) if port.contains(':') => (rest, None),
            (None, Some((host, port))) => (host, Some(port)),
            (None, None) => (rest, None),
        };
        let port = port.map(|port| {
            port.parse::<u16>()
                .ok()
                .filter(|port| *port > 0)
                .ok_or_else(|| fail("the port is not a number from 1 to 65535"))
        });
        // OpenSSH would read a word with a leading dash as an option, and another person may have written the plan.
        let is_safe = |word: &str| {
            !word.is_empty()
                && !word.starts_with('-')
                && word.chars().all(|c| c.is_ascii_graphic() && !"'\"\\`$;|&<>/".contains(c))
        };
        // Only an IPv6 address belongs in brackets. `[n1:22]` would be printed as `n1:22` and then read back as host
        // and port.
        if !is_safe(host) || host.matches(':').count() == 1 || user.is_some_and(|user| !is_safe(user)) {
            return Err(fail("the user or the host is empty or has characters that are not allowed"));
        }
        Ok(Self {
            user: user.map(str::to_owned),
            host: host.to_owned(),
            port: port.transpose()?,
            config: None,
            key: None,
            jump: None,
        })
    }
}

impl fmt::Display for Destination {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(user) = &self.user {
            write!(f, "{user}@")?;
        }
        match self.port {
            Some(port) if self.host.contains(':') => write!(f, "[{}]:{port}", self.host),
            Some(port) => write!(f, "{}:{port}", self.host),
            None => f.write_str(&self.host),
        }
    }
}

impl From<Destination> for Written {
    fn from(destination: Destination) -> Self {
        let node = destination.to_string();
        Self { node, config: destination.config, key: destination.key, jump: destination.jump }
    }
}

impl TryFrom<Written> for Destination {
    type Error = DestinationError;

    fn try_from(written: Written) -> Result<Self, Self::Error> {
        written.node.parse::<Self>()?.with_config(written.config).with_key(written.key).with_jump(written.jump)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn destinations_read_and_print_alike() {
        for text in ["n1", "root@n1", "anna@10.0.0.1:2222", "root@[fd00::1]:22", "fd00::1", "a.b@host-1.lan"] {
            assert_eq!(text.parse::<Destination>().unwrap().to_string(), text);
        }
        let parsed: Destination = "root@[fd00::1]:22".parse().unwrap();
        assert_eq!((parsed.user(), parsed.host(), parsed.port()), (Some("root"), "fd00::1", Some(22)));
    }

    #[test]
    fn a_name_with_a_port_in_brackets_is_not_read_back_as_another_host() {
        for text in ["[n1:22]", "root@[n1:22]", "[:]:22", "[n1:]"] {
            assert!(text.parse::<Destination>().is_err(), "{text}");
        }
        assert_eq!("[n1]:22".parse::<Destination>().unwrap().to_string(), "n1:22");
    }

    #[test]
    fn words_that_openssh_would_read_as_options_are_refused() {
        for text in
            ["", "root@", "@n1", "-oProxyCommand=x", "-l@n1", "n1:0", "n1:ssh", "n1:99999", "a b", "n1;id", "[n1]x"]
        {
            assert!(text.parse::<Destination>().is_err(), "{text}");
        }
        // Another person may have written the plan.
        assert!(serde_json::from_str::<Destination>(r#"{"node":"-oProxyCommand=x"}"#).is_err());
    }

    #[test]
    fn a_plan_contains_the_ssh_configuration_only_if_one_was_given() {
        let plain: Destination = "root@n1".parse().unwrap();
        assert_eq!(serde_json::to_string(&plain).unwrap(), r#"{"node":"root@n1"}"#);
        let with = plain.with_config(Some("/etc/belay/ssh".to_owned()));
        let text = serde_json::to_string(&with).unwrap();
        assert_eq!(text, r#"{"node":"root@n1","config":"/etc/belay/ssh"}"#);
        assert_eq!(serde_json::from_str::<Destination>(&text).unwrap(), with);
        let with = with.with_key(Some("/home/anna/.ssh/pi".to_owned()));
        assert_eq!(serde_json::from_str::<Destination>(&serde_json::to_string(&with).unwrap()).unwrap(), with);
    }
}
