//! Reads the facts of a cluster through its API alone, with a kubeconfig.

use std::time::Duration;

use belay_checks::{Knowledge, ending_kinds};
use belay_facts::{ErrorCode, Facts, K3sVersion, ensure_few_nodes};
use belay_runner::{Api, Clock, ClusterError, Kubeconfig};

use crate::error::Error;

/// How long the API may take to identify itself.
const FIRST_ANSWER: Duration = Duration::from_secs(10);

/// Returns the facts, and a note for each read that failed.
pub async fn read_through_api(
    file: &Kubeconfig,
    to: Option<&K3sVersion>,
    knowledge: &Knowledge,
) -> Result<(Facts, Vec<String>), Error> {
    let connection = async {
        let api = Api::connect_with(file.server(), file).await?;
        Ok((api.git_version().await?, api))
    };
    let timeout_error =
        || ClusterError::Timeout { asking: "connecting to the API".to_owned(), within: FIRST_ANSWER.into() };
    let answer = tokio::time::timeout(FIRST_ANSWER, connection).await.unwrap_or_else(|_| Err(timeout_error()));
    let (version, api) = answer.map_err(|error| explain_error(&error, file))?;
    let from: K3sVersion = version.parse().map_err(|_| not_k3s(&version, file))?;

    let kinds = to.map(|to| ending_kinds(&from, to, knowledge)).unwrap_or_default();
    let kinds: Vec<(String, String)> = kinds.into_iter().map(|it| (it.group, it.kind)).collect();
    let read = Box::pin(api.facts_without_node(file, &kinds, Clock::of_this_machine().wall())).await;
    if file.skips_verification() {
        log::warn!(
            "the identity of {} was not verified (insecure-skip-tls-verify). Add its CA to the kubeconfig, with a \
             tls-server-name from its certificate, or add the address to `tls-san` on the server",
            file.server()
        );
    }
    let (facts, notes) = read.map_err(|error| explain_error(&error, file))?;
    ensure_few_nodes(facts.cluster.as_ref().map_or(0, |cluster| cluster.nodes.len()))
        .map_err(|error| Error::refused(ErrorCode::Unsupported, error))?;
    Ok((facts, notes))
}

fn cluster_name(file: &Kubeconfig) -> String {
    let proxy = file.proxy().map(|proxy| format!(" (through the proxy {proxy})")).unwrap_or_default();
    format!("the cluster of context `{}` at {}{proxy}", file.context(), file.server())
}

fn not_k3s(version: &str, file: &Kubeconfig) -> Error {
    let version = belay_facts::shorten(version);
    Error::refused(ErrorCode::Unsupported, format!("{} is not K3s: its version is {version}", cluster_name(file)))
        .with_hint("list the contexts: kubectl config get-contexts. Choose another one with --context NAME")
}

fn explain_error(error: &ClusterError, file: &Kubeconfig) -> Error {
    let name = cluster_name(file);
    let (why, next) = match error {
        ClusterError::Denied { status: 401, .. } => (
            format!(
                "{name} rejected the login (HTTP 401): the token or client certificate has expired or is not valid"
            ),
            "log in again, or renew the credentials in the kubeconfig. K3s keeps a current one in /etc/rancher/k3s/k3s.yaml",
        ),
        ClusterError::Untrusted { why, .. } => (
            format!("the certificate of {name} could not be verified: {why}"),
            "verify the CA in the kubeconfig and this machine's clock. If the certificate lacks this address, add it to `tls-san` \
             on the server, or set `tls-server-name: kubernetes` in the kubeconfig",
        ),
        ClusterError::Unreachable { why, .. } => (format!("{name} is unreachable: {why}"), how_to_reach(file)),
        ClusterError::Timeout { within, .. } => (format!("{name} did not respond within {within}"), how_to_reach(file)),
        other => (format!("{name} could not be read: {other}"), "verify the address and the login: kubectl version"),
    };
    Error::refused(error.code(), why).with_hint(next)
}

fn how_to_reach(file: &Kubeconfig) -> &'static str {
    if file.proxy().is_some() {
        "verify the proxy, or add the server to NO_PROXY: kubectl version"
    } else if file.is_on_loopback() {
        "if the kubeconfig was copied from the server, replace 127.0.0.1 in it with the server's address"
    } else {
        "verify that K3s is running and reachable from here: kubectl version"
    }
}
