//! The API client: how it connects, and the functions through which every request gets its deadline and its error.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use belay_facts::Secret;
use http::{Request, StatusCode, Uri};
use http_body_util::{BodyExt as _, Limited};
use kube::client::Body;
use kube::{Client, Config};
use tokio::sync::Mutex;

use crate::address::Address;
use crate::transport::Transport;
use crate::{ClusterError, Endpoint, Kubeconfig, Login, tls};

/// How long the TCP connection and the TLS handshake may take together.
pub(crate) const CONNECT: Duration = Duration::from_secs(5);

/// A client for the API of a cluster, through one server, with the administrator's credentials or others.
///
/// Create a new client after each restart of K3s, because K3s may have renewed its certificates, and old connections no
/// longer work.
#[derive(Clone)]
pub struct Api {
    pub(crate) client: Client,
    address: String,
    request_time: Duration,
    /// The idle timeout: how long the server may send nothing.
    silence: Option<Duration>,
    /// Caches which Helm records are known to match their HelmCharts. The records are large, and health checks poll every second.
    pub(crate) applied_charts: Arc<Mutex<BTreeSet<String>>>,
    /// Whether to paginate every list. The API server's cache ignores page limits, so a remote check sets this to avoid one huge response.
    pub(crate) pages_all_lists: bool,
}

impl Api {
    /// Connects to the server with a client certificate, and requests `/version`. The certificate is sent only after the server
    /// has been verified against `server_ca`, even through a port forward. All credentials stay in memory.
    ///
    /// A server that answers with a status of 5xx counts as connected. It is not ready yet, which later requests will show.
    ///
    /// # Errors
    /// `Credentials` or `Address` if a parameter is invalid, `Untrusted` for a server of another cluster, `Denied` if the server
    /// does not accept the credentials, `Unreachable` or `Timeout` if it does not answer.
    pub async fn connect(
        endpoint: impl Into<Endpoint>,
        server_ca: &str,
        client_certificate: &str,
        client_key: &Secret,
    ) -> Result<Self, ClusterError> {
        let (certificate, key) = (client_certificate.to_owned(), client_key.clone());
        Self::connect_as(endpoint, server_ca, &Login::Certificate { certificate, key }).await
    }

    /// Like `connect`, with any login. If the server authenticates the user but forbids even `/version`, this succeeds, because
    /// the user may have other permissions.
    ///
    /// # Errors
    /// The same as for `connect`.
    pub async fn connect_as(
        endpoint: impl Into<Endpoint>,
        server_ca: &str,
        login: &Login,
    ) -> Result<Self, ClusterError> {
        let address = Address::of_endpoint(&endpoint.into())?;
        let mut config = config_for(&address, "https", "")?;
        config.root_cert = Some(root_certificates(server_ca)?);
        Self::open(config, address, std::slice::from_ref(login), &Transport::DIRECT).await
    }

    /// Like `connect_as`, with a kubeconfig. `endpoint` is its server, or a port forward to it.
    ///
    /// # Errors
    /// The same as for `connect`.
    pub async fn connect_with(endpoint: impl Into<Endpoint>, file: &Kubeconfig) -> Result<Self, ClusterError> {
        let address = Address::of_endpoint(&endpoint.into())?;
        let mut config = config_for(&address, file.scheme, &file.base_path)?;
        config.root_cert = match file.server_ca() {
            // No CA is needed, and this machine may have none.
            _ if file.skips_verification() || file.scheme == "http" && file.proxy.is_none() => Some(Vec::new()),
            "" => None,
            pem => Some(root_certificates(pem)?),
        };
        config.accept_invalid_certs = file.skips_verification();
        config.tls_server_name = file.tls_name.clone().or(config.tls_server_name);
        config.auth_info = file.impersonation.clone();
        let proxy = if address.forwarded { None } else { file.proxy.clone() };
        let transport = Transport { proxy, compresses: file.compresses, ..Transport::REMOTE };
        Self::open(config, address, file.logins(), &transport).await
    }

    async fn open(
        config: Config,
        address: Address,
        logins: &[Login],
        transport: &Transport,
    ) -> Result<Self, ClusterError> {
        let action = "connecting to the API";
        let client = transport.client(config, logins).map_err(|error| match error.downcast::<ClusterError>() {
            Ok(error) => *error,
            Err(error) => ClusterError::of_transport(action, &address.text, error.as_ref()),
        })?;
        let api = Self {
            client,
            address: address.text,
            request_time: transport.request_time,
            silence: transport.silence,
            applied_charts: Arc::default(),
            pages_all_lists: false,
        };
        let (status, text) = api.get(action, "/version", 64 * 1024).await?;
        if status.is_success() || status.is_server_error() || status == StatusCode::FORBIDDEN {
            Ok(api)
        } else {
            Err(ClusterError::of_status(action, status.as_u16(), &text))
        }
    }

    /// Sends one request with a deadline. `action` describes it in errors, such as "listing the nodes".
    pub(crate) async fn ask<T>(
        &self,
        action: &str,
        request: impl Future<Output = kube::Result<T>>,
    ) -> Result<T, ClusterError> {
        let answer = tokio::time::timeout(self.request_time, request).await;
        match answer {
            Ok(answer) => answer.map_err(|e| self.with_idle_timeout(ClusterError::of_kube(action, &self.address, &e))),
            Err(_) => Err(self.timeout_error(action)),
        }
    }

    fn timeout_error(&self, action: &str) -> ClusterError {
        ClusterError::Timeout { asking: action.to_owned(), within: self.request_time.into() }
    }

    /// Reports a timeout with the idle limit, if there is one. A connection error does not say which limit was exceeded.
    fn with_idle_timeout(&self, error: ClusterError) -> ClusterError {
        match (error, self.silence) {
            (ClusterError::Timeout { asking: action, .. }, Some(silence)) => {
                ClusterError::Timeout { asking: action, within: silence.into() }
            }
            (error, _) => error,
        }
    }

    /// Like `ask`, but returns `None` if the object does not exist.
    pub(crate) async fn ask_for<T>(
        &self,
        action: &str,
        request: impl Future<Output = kube::Result<T>>,
    ) -> Result<Option<T>, ClusterError> {
        match self.ask(action, request).await {
            Ok(found) => Ok(Some(found)),
            Err(error) if error.is_absent() => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Requests any path, and returns the status and the text, whatever the status is. An answer of more than `max_bytes`
    /// bytes is an error.
    pub(crate) async fn get(
        &self,
        action: &str,
        path: &str,
        max_bytes: usize,
    ) -> Result<(StatusCode, String), ClusterError> {
        let (status, bytes) = self.send(action, Request::get(path).body(Body::empty()), max_bytes).await?;
        Ok((status, String::from_utf8_lossy(&bytes).into_owned()))
    }

    /// Like `get`, for any request and any answer.
    pub(crate) async fn send(
        &self,
        action: &str,
        request: http::Result<Request<Body>>,
        max_bytes: usize,
    ) -> Result<(StatusCode, Vec<u8>), ClusterError> {
        let request =
            request.map_err(|e| ClusterError::Unreadable { asking: action.to_owned(), why: e.to_string() })?;
        let answer = async {
            let response =
                self.client.send(request).await.map_err(|e| ClusterError::of_kube(action, &self.address, &e))?;
            let status = response.status();
            let body = Limited::new(response.into_body(), max_bytes).collect().await;
            let bytes = body.map_err(|e| ClusterError::of_transport(action, &self.address, e.as_ref()))?.to_bytes();
            Ok((status, bytes.into()))
        };
        match tokio::time::timeout(self.request_time, answer).await {
            Ok(answer) => answer.map_err(|error| self.with_idle_timeout(error)),
            Err(_) => Err(self.timeout_error(action)),
        }
    }
}

fn config_for(address: &Address, scheme: &str, base_path: &str) -> Result<Config, ClusterError> {
    let uri: Uri = format!("{scheme}://{}{base_path}", address.text).parse().map_err(|e: http::uri::InvalidUri| {
        ClusterError::Address { address: address.text.clone(), why: e.to_string() }
    })?;
    let mut config = Config::new(uri);
    config.tls_server_name = address.forwarded.then(|| address.name.to_str().into_owned());
    Ok(config)
}

fn root_certificates(pem: &str) -> Result<Vec<Vec<u8>>, ClusterError> {
    Ok(tls::roots(pem)?.iter().map(|root| root.to_vec()).collect())
}

impl fmt::Debug for Api {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Api").field("address", &self.address).finish_non_exhaustive()
    }
}
