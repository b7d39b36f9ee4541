//! Runs the credential plugin of a kubeconfig, once. kube would run it several times, without a deadline, and its errors
//! quote the plugin's environment.
//!
//! <https://kubernetes.io/docs/reference/access-authn-authz/authentication/#client-go-credential-plugins>

use std::io::{IsTerminal as _, Read as _};
use std::process::{Command, Stdio};
use std::sync::mpsc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use belay_facts::Secret;
use kube::config::{Cluster, ExecConfig, ExecInteractiveMode};
use serde::Deserialize;
use serde_json::json;

use super::{KubeconfigError, Reader};
use crate::Login;

/// Without a terminal, nobody can complete a login for which the plugin waits.
const TIMEOUT_WITHOUT_TERMINAL: Duration = Duration::from_secs(10);
const TIMEOUT_WITH_TERMINAL: Duration = Duration::from_secs(600);
const MAX_OUTPUT: u64 = 1024 * 1024;
const LOGIN_HINT: &str = "log in again, and verify it: kubectl --kubeconfig FILE auth whoami";

#[derive(Deserialize)]
struct Credential {
    status: Status,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Status {
    token: Option<String>,
    client_certificate_data: Option<String>,
    client_key_data: Option<String>,
}

impl Reader<'_> {
    pub(super) fn run_plugin(
        &self,
        exec: &ExecConfig,
        cluster: &Cluster,
        server_ca: &str,
    ) -> Result<Login, KubeconfigError> {
        let name = exec.command.as_deref().unwrap_or_default();
        let fail = |why: String| self.error(format!("its credential plugin `{name}` {why}"), LOGIN_HINT);
        let has_terminal = std::io::stdin().is_terminal();
        let interactive = has_terminal && exec.interactive_mode != Some(ExecInteractiveMode::Never);
        let cluster = exec.provide_cluster_info.then(|| {
            let extensions = cluster.extensions.iter().flatten();
            let config =
                extensions.filter(|it| it.name == "client.authentication.k8s.io/exec").map(|it| &it.extension).next();
            json!({
                "server": cluster.server,
                "tls-server-name": cluster.tls_server_name,
                "certificate-authority-data": STANDARD.encode(server_ca),
                "config": config,
            })
        });
        let spec = json!({ "interactive": interactive, "cluster": cluster });
        let info = json!({ "apiVersion": exec.api_version, "kind": "ExecCredential", "spec": spec });

        // A bare name is looked up in PATH.
        let plugin = if name.contains('/') { self.relative_path(name) } else { name.into() };
        let mut command = Command::new(plugin);
        let environment = exec.env.iter().flatten().filter_map(|one| Some((one.get("name")?, one.get("value")?)));
        command.args(exec.args.iter().flatten()).envs(environment).env("KUBERNETES_EXEC_INFO", info.to_string());
        command.stdin(if interactive { Stdio::inherit() } else { Stdio::null() }).stdout(Stdio::piped());
        let output =
            output_within(command, if has_terminal { TIMEOUT_WITH_TERMINAL } else { TIMEOUT_WITHOUT_TERMINAL })
                .map_err(fail)?;

        // The parser's message may quote a token.
        let credential = serde_json::from_slice::<Credential>(&output);
        match credential.map(|it| it.status).map_err(|_| fail("did not print an ExecCredential".to_owned()))? {
            Status { client_certificate_data: Some(certificate), client_key_data: Some(key), .. }
                if !key.is_empty() =>
            {
                Ok(Login::Certificate { certificate, key: Secret::new(key) })
            }
            Status { token: Some(token), .. } if !token.is_empty() => Ok(Login::Token(Secret::new(token))),
            Status { .. } => Err(fail("returned neither a token nor a client certificate".to_owned())),
        }
    }
}

/// The error completes a sentence about the plugin, such as "could not be started".
fn output_within(mut command: Command, limit: Duration) -> Result<Vec<u8>, String> {
    let mut child = command.spawn().map_err(|error| format!("could not be started: {error}"))?;
    let (sender, receiver) = mpsc::channel();
    if let Some(stdout) = child.stdout.take() {
        std::thread::spawn(move || {
            let mut output = Vec::new();
            let _ = sender.send(stdout.take(MAX_OUTPUT).read_to_end(&mut output).map(|_| output));
        });
    }
    let Ok(output) = receiver.recv_timeout(limit) else {
        // An error means that the process has just exited.
        let _ = child.kill().and_then(|()| child.wait());
        return Err(format!("did not finish within {} s", limit.as_secs()));
    };
    match child.wait().map_err(|error| format!("failed: {error}"))? {
        status if status.success() => output.map_err(|error| format!("failed: {error}")),
        status => Err(format!("failed ({status})")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plugin_that_waits_is_ended() {
        let mut command = Command::new("tail");
        command.args(["-f", "/dev/null"]).stdout(Stdio::piped());
        assert_eq!(output_within(command, Duration::ZERO), Err("did not finish within 0 s".to_owned()));
    }
}
