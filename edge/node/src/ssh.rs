//! Connects to a node with the system's OpenSSH, and so with the user's own configuration, agent, jump hosts and host
//! keys.
//!
//! One master process holds the connection. The channel to the helper and the port forward to the API server go through
//! it. The node's host key must be in `known_hosts`; Belay sends nothing to a host whose key is unknown.

mod error;
mod idle;
mod marker;
mod relay;
mod settings;
mod upload;

use std::num::NonZeroUsize;
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use belay_facts::Destination;
use belay_wire::{HELPER_PATH, PLANNER_GREETING};
use openssh::{Child, ControlPersist, ForwardType, KnownHosts, Session, SessionBuilder, Socket, Stdio};
use tokio::io::AsyncWriteExt as _;
use tokio::sync::OnceCell;

pub use error::SshError;
use error::{printable, with_causes};
pub use idle::end_idle_logins;
use marker::{after_marker, marked, skip_to_marker};
use relay::RelayedPorts;
pub use settings::{SshSettings, ssh_settings};

/// How long the TCP connection and the key exchange may take.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// The interval of keep-alive messages. The connection counts as lost after three of them without an answer.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(5);
/// How long a short command may take after the login.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(20);
/// If the coordinator was killed, its master process ends after this many idle seconds.
const IDLE_SECONDS: usize = 10;
/// How long later links over the same login trust a check of the helper's digest.
const DIGEST_CHECK_VALIDITY: Duration = Duration::from_secs(60);
/// How many local ports to try for a port forward, because another process may take a free port first.
const PORT_ATTEMPTS: usize = 5;

/// A connection to one node, and what is known about the login there.
#[derive(Clone)]
pub(crate) struct Ssh {
    session: Arc<Session>,
    /// A client of the master process, so that the login does not count as idle before the helper runs. On a busy machine,
    /// more than [`IDLE_SECONDS`] can pass between two commands.
    keep_open: Option<Arc<UnixStream>>,
    to: Destination,
    /// The path of the helper on the node.
    helper: String,
    /// Initialized when the first port is needed. Holds `None` if the SSH server allows port forwarding.
    relay: Arc<OnceCell<Option<RelayedPorts>>>,
    /// When the helper's digest was checked. `None` before the first time.
    helper_checked: Option<Instant>,
    /// The login is not root, so commands need `sudo -n`.
    sudo: bool,
    /// The output of `uname -m`.
    machine: String,
    /// The key has a forced command, which starts the helper in planner mode regardless of the command that Belay sends.
    pub(crate) has_plan_only_key: bool,
}

/// The exit code and output of a command on the node.
struct Output {
    code: i32,
    stdout: String,
    stderr: String,
    /// Whether the command ran. If not, `stdout` comes from a forced command or from a shell that refuses logins.
    has_run: bool,
}

impl Output {
    fn new(code: i32, stdout: &str, stderr: &str) -> Self {
        let command_output = after_marker(stdout);
        Self {
            code,
            stdout: command_output.unwrap_or(stdout).to_owned(),
            stderr: stderr.to_owned(),
            has_run: command_output.is_some(),
        }
    }

    /// Older versions of sudo-rs prefix their messages with `sudo-rs:`.
    fn is_refusal_of_sudo(&self) -> bool {
        let is_of_sudo = |line: &str| line.starts_with("sudo: ") || line.starts_with("sudo-rs: ");
        self.code == 127 || self.code != 0 && self.stderr.lines().any(is_of_sudo)
    }
}

impl Ssh {
    /// Logs in without any prompt, and only to a host whose key is known.
    async fn connect(to: &Destination) -> Result<Self, SshError> {
        let mut builder = SessionBuilder::default();
        builder
            .known_hosts_check(KnownHosts::Strict)
            .connect_timeout(CONNECT_TIMEOUT)
            .server_alive_interval(KEEP_ALIVE_INTERVAL)
            .control_directory(control_directory());
        if let Some(idle) = NonZeroUsize::new(IDLE_SECONDS) {
            builder.control_persist(ControlPersist::IdleFor(idle));
        }
        if let Some(user) = to.user() {
            builder.user(user.to_owned());
        }
        if let Some(port) = to.port() {
            builder.port(port);
        }
        if let Some(config) = to.config() {
            builder.config_file(config);
        }
        if let Some(key) = to.key() {
            builder.keyfile(key);
        }
        builder.jump_hosts(to.jump());
        // `connect_mux` talks to the master process directly. With an `ssh` process for each channel, a Ctrl-C at the
        // terminal would end the channel to the helper in the middle of a step.
        let session = builder.connect_mux(to.host()).await.map_err(|error| SshError::connecting(to, &error))?;
        let mut ssh = Self {
            keep_open: keep_open(&session),
            session: Arc::new(session),
            to: to.clone(),
            helper: HELPER_PATH.to_owned(),
            relay: Arc::default(),
            helper_checked: None,
            sudo: false,
            machine: String::new(),
            has_plan_only_key: false,
        };
        let output = ssh.run("id -u; uname -m", &[], None, COMMAND_TIMEOUT).await?;
        if output.stdout.trim() == PLANNER_GREETING {
            return Ok(Self { has_plan_only_key: true, ..ssh });
        }
        if !output.has_run {
            return Err(SshError::NoShell {
                to: to.clone(),
                says: printable(&format!("{} {}", output.stdout, output.stderr)),
            });
        }
        let mut words = output.stdout.split_whitespace();
        let (0, Some(uid), Some(machine)) = (output.code, words.next(), words.next()) else {
            return Err(ssh.no_answer(format!(
                "`id -u; uname -m` printed `{}` {}",
                printable(&output.stdout),
                printable(&output.stderr)
            )));
        };
        machine.clone_into(&mut ssh.machine);
        ssh.sudo = uid != "0";
        Ok(ssh)
    }

    /// Logs in to a node and ensures that this Belay process's helper is installed there.
    pub(crate) async fn with_helper(to: &Destination) -> Result<Self, SshError> {
        let mut ssh = match Self::take_idle_login(to).await {
            Some(idle) => idle,
            None => Self::connect(to).await?,
        };
        if !ssh.has_plan_only_key && ssh.helper_checked.is_none_or(|at| at.elapsed() >= DIGEST_CHECK_VALIDITY) {
            ssh.helper = ssh.install_helper().await?;
            ssh.helper_checked = Some(Instant::now());
        }
        Ok(ssh)
    }

    pub(crate) async fn start_helper(&mut self) -> Result<Child<Arc<Session>>, SshError> {
        let mut child = self.run_helper("serve", Stdio::piped(), Stdio::piped()).await?;
        self.keep_open = None;
        // Skip what the login printed before the helper started. A forced command prints no marker (see `marker`).
        if !self.has_plan_only_key
            && let Some(output) = child.stdout().as_mut()
        {
            let skipped = tokio::time::timeout(COMMAND_TIMEOUT, skip_to_marker(output)).await;
            let skipped =
                skipped.map_err(|_| self.no_answer(format!("no response within {} s", COMMAND_TIMEOUT.as_secs())))?;
            skipped.map_err(|error| self.no_answer(error.to_string()))?;
        }
        Ok(child)
    }

    async fn run_helper(&self, task: &str, stdin: Stdio, stdout: Stdio) -> Result<Child<Arc<Session>>, SshError> {
        let mut command = Session::to_command(Arc::clone(&self.session), "sh");
        command.args(["-c", &marked(r#"exec "$@""#), "belay"]);
        if self.sudo {
            command.args(["sudo", "-n", "--"]);
        }
        command.args([&self.helper, task]).stdin(stdin).stdout(stdout).stderr(Stdio::null());
        command.spawn().await.map_err(|error| self.no_answer(with_causes(&error)))
    }

    /// Opens a local port that forwards to `server`, an address on the node such as `127.0.0.1:6443`.
    pub(crate) async fn port_to(&self, server: &str) -> Result<u16, SshError> {
        match self.relay.get_or_init(|| Box::pin(self.relay_if_forbidden())).await {
            None => self.forward(server).await,
            Some(relay) => relay.open(server).map_err(|error| SshError::Forward {
                to: self.to.clone(),
                server: server.to_owned(),
                says: error.to_string(),
            }),
        }
    }

    /// A login whose relay has ended cannot reach the API. That must not be mistaken for API downtime.
    fn has_lost_relay(&self) -> bool {
        self.relay.get().and_then(Option::as_ref).is_some_and(RelayedPorts::has_ended)
    }

    async fn forward(&self, server: &str) -> Result<u16, SshError> {
        let fail = |says: String| SshError::Forward { to: self.to.clone(), server: server.to_owned(), says };
        let (host, port) = server
            .rsplit_once(':')
            .and_then(|(host, port)| Some((host.trim_matches(['[', ']']), port.parse::<u16>().ok()?)))
            .ok_or_else(|| fail("expected host:port".to_owned()))?;
        let mut last_error = String::new();
        for _ in 0..PORT_ATTEMPTS {
            let free = std::net::TcpListener::bind(("127.0.0.1", 0)).and_then(|listener| listener.local_addr());
            let local_port = free.map_err(|error| fail(error.to_string()))?.port();
            let (from, to) = (Socket::new("127.0.0.1", local_port), Socket::new(host, port));
            match tokio::time::timeout(COMMAND_TIMEOUT, self.session.request_port_forward(ForwardType::Local, from, to))
                .await
            {
                Ok(Ok(())) => return Ok(local_port),
                Ok(Err(error)) => last_error = with_causes(&error),
                Err(_) => return Err(fail(format!("no response within {} s", COMMAND_TIMEOUT.as_secs()))),
            }
        }
        Err(fail(last_error))
    }

    /// Whether the connection still works. Detecting a silently dropped connection takes a few seconds.
    pub(crate) async fn is_connected(&self) -> bool {
        matches!(tokio::time::timeout(COMMAND_TIMEOUT, self.session.check()).await, Ok(Ok(())))
            && !self.has_lost_relay()
    }

    /// Runs a shell script as root, with `arguments` as `$1` and so on, and `input` as its standard input.
    async fn run_as_root(
        &self,
        script: &str,
        arguments: &[&str],
        input: Option<&[u8]>,
        within: Duration,
    ) -> Result<Output, SshError> {
        let output = self.run(script, arguments, input, within).await?;
        if self.sudo && output.is_refusal_of_sudo() {
            return Err(SshError::Sudo { to: self.to.clone(), says: printable(&output.stderr) });
        }
        Ok(output)
    }

    async fn run(
        &self,
        script: &str,
        arguments: &[&str],
        input: Option<&[u8]>,
        within: Duration,
    ) -> Result<Output, SshError> {
        let mut command = Session::to_command(Arc::clone(&self.session), if self.sudo { "sudo" } else { "sh" });
        if self.sudo {
            command.args(["-n", "--", "sh"]);
        }
        command.args(["-c", &marked(script), "belay"]).args(arguments);
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
        command.stdin(if input.is_some() { Stdio::piped() } else { Stdio::null() });
        let execution = async {
            let mut child = command.spawn().await.map_err(|error| self.no_answer(with_causes(&error)))?;
            if let (Some(input), Some(mut to)) = (input, child.stdin().take()) {
                // Ignore errors: a command that exits before it has read its input reports the reason itself.
                let _ = to.write_all(input).await;
                let _ = to.shutdown().await;
            }
            let ended = child.wait_with_output().await;
            match ended {
                Ok(output) => Ok(Output::new(
                    output.status.code().unwrap_or(-1),
                    &String::from_utf8_lossy(&output.stdout),
                    &String::from_utf8_lossy(&output.stderr),
                )),
                // This is how the crate `openssh` reports exit code 127.
                Err(openssh::Error::Remote(error)) if error.kind() == std::io::ErrorKind::NotFound => {
                    let program = if self.sudo { "sudo" } else { "sh" };
                    Ok(Output::new(127, "", &format!("{program} is not installed")))
                }
                Err(error) => Err(self.no_answer(with_causes(&error))),
            }
        };
        match tokio::time::timeout(within, execution).await {
            Ok(output) => output,
            Err(_) => Err(self.no_answer(format!("no response within {} s", within.as_secs()))),
        }
    }

    fn no_answer(&self, says: String) -> SshError {
        SshError::Silent { to: self.to.clone(), says }
    }
}

/// Runs a short shell script as root on a node, without the helper.
///
/// # Errors
/// If the login or the script fails.
pub async fn run_script(to: &Destination, script: &str, arguments: &[&str]) -> Result<(), SshError> {
    let output = Ssh::connect(to).await?.run_as_root(script, arguments, None, COMMAND_TIMEOUT).await?;
    if output.code == 0 { Ok(()) } else { Err(SshError::Script { to: to.clone(), says: printable(&output.stderr) }) }
}

/// Connects to the master process to keep it alive. `None` if it has exited, which the next command reports.
fn keep_open(session: &Session) -> Option<Arc<UnixStream>> {
    UnixStream::connect(session.control_socket()).ok().map(Arc::new)
}

/// The directory for the master's socket. Its path must be short, because the path of a socket is limited to about 100
/// bytes. The crate `openssh` creates a private directory in it.
fn control_directory() -> PathBuf {
    std::env::var_os("XDG_RUNTIME_DIR").map(PathBuf::from).filter(|dir| dir.is_dir()).unwrap_or_else(std::env::temp_dir)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_sudo_that_wants_a_password_is_recognised() {
        let refuses = |stderr: &str| Output::new(1, "", stderr).is_refusal_of_sudo();
        assert!(refuses("sudo: a password is required") && refuses("sudo-rs: interactive authentication is required"));
        assert!(!refuses("mkdir: Read-only file system"));
    }
}
