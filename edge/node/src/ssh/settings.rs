use std::process::Stdio;
use std::time::Duration;

use tokio::process::Command;

/// How long `ssh -G` may take. It opens no connection, but the configuration can make it run a command.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(10);

/// The settings that OpenSSH resolves for a host from its configuration.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SshSettings {
    /// The name or address to which it connects.
    pub host: String,
    pub user: String,
    pub port: Option<u16>,
    /// The paths of the private keys that it tries.
    pub keys: Vec<String>,
    pub jump: Option<String>,
    pub proxy_command: Option<String>,
}

/// Asks OpenSSH which machine and user it would use for `host`. `config` is a file to read instead of the user's own configuration; with
/// `none`, it reads no file. Returns `None` if OpenSSH gives no answer.
pub async fn ssh_settings(host: &str, config: Option<&str>) -> Option<SshSettings> {
    let mut command = Command::new("ssh");
    if let Some(config) = config {
        command.args(["-F", config]);
    }
    command.args(["-G", "--", host]).stdin(Stdio::null()).stderr(Stdio::null()).kill_on_drop(true);
    let output = tokio::time::timeout(COMMAND_TIMEOUT, command.output()).await.ok()?.ok()?;
    output.status.success().then(|| read_settings(&String::from_utf8_lossy(&output.stdout)))?
}

fn read_settings(text: &str) -> Option<SshSettings> {
    let values = |name: &'static str| {
        text.lines().filter_map(move |line| Some(line.strip_prefix(name)?.strip_prefix(' ')?.to_owned()))
    };
    Some(SshSettings {
        host: values("hostname").next()?,
        user: values("user").next()?,
        port: values("port").find_map(|port| port.parse().ok()),
        keys: values("identityfile").collect(),
        jump: values("proxyjump").next(),
        proxy_command: values("proxycommand").next(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// With the output of OpenSSH 9.2.
    #[test]
    fn the_settings_of_a_host_are_read() {
        let text = "host agent-1\nuser pi\nhostname 192.0.2.7\nport 22\nuserknownhostsfile ~/.ssh/known_hosts\n";
        let (host, user) = ("192.0.2.7".to_owned(), "pi".to_owned());
        assert_eq!(read_settings(text), Some(SshSettings { host, user, port: Some(22), ..SshSettings::default() }));
        assert_eq!(read_settings("host agent-1\n"), None);
    }
}
