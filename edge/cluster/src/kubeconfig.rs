//! Reads a kubeconfig for a check with few rights (docs/manual/rbac.md).
//!
//! Belay accepts only what a check needs and what is safe: an https server with its CA, and a token or a client
//! certificate. A kubeconfig that runs a program, trusts any server or impersonates another user is refused with an
//! explanation.

use std::fs::File;
use std::io::Read as _;
use std::net::IpAddr;
use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use belay_facts::Secret;
use http::Uri;
use kube::config::{AuthInfo, Cluster, Kubeconfig as Contents};
use secrecy::ExposeSecret as _;

use crate::{ClusterError, Login, tls};

mod error;

pub use error::KubeconfigError;

/// The maximum size of each file that is read.
const MAX_FILE: u64 = 1024 * 1024;

/// The current context of a kubeconfig: the server, and the login that replaces the administrator's credentials.
#[derive(Clone, Debug)]
pub struct Kubeconfig {
    path: PathBuf,
    server: String,
    server_ca: String,
    login: Login,
}

impl Kubeconfig {
    /// Reads a kubeconfig and the files to which it refers.
    ///
    /// # Errors
    /// The error names the file and the problem. It never quotes the content, which may be secret.
    pub fn read(path: &Path) -> Result<Self, KubeconfigError> {
        let reader = Reader { path };
        let text = reader.read_file(path)?;
        let contents: Contents = belay_written::read_foreign_yaml(&text).map_err(|error| {
            reader.error(
                format!("it is not valid YAML, or does not have the form of a kubeconfig: {error}"),
                "inspect it: kubectl config view --kubeconfig FILE",
            )
        })?;
        let (cluster, user) = reader.current_context(&contents)?;
        let server_ca = reader.server_ca(cluster)?;
        let login = reader.login(user)?;
        tls::roots(&server_ca).map_err(|error| reader.credentials_error(error))?;
        if let Login::Certificate { certificate, key } = &login {
            tls::client_config(&server_ca, certificate, key).map_err(|error| reader.credentials_error(error))?;
        }
        Ok(Self { path: path.to_path_buf(), server: reader.server(cluster)?, server_ca, login })
    }

    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The host and port of the server.
    #[must_use]
    pub fn server(&self) -> &str {
        &self.server
    }

    /// Whether the address of the server is a loopback address, which is only valid on the server's own machine.
    #[must_use]
    pub fn is_on_loopback(&self) -> bool {
        let host = self.server.rsplit_once(':').map_or(self.server.as_str(), |(host, _)| host);
        let host = host.trim_start_matches('[').trim_end_matches(']');
        host == "localhost" || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
    }

    #[must_use]
    pub fn server_ca(&self) -> &str {
        &self.server_ca
    }

    #[must_use]
    pub const fn login(&self) -> &Login {
        &self.login
    }

    /// Whether the kubeconfig and `server_ca` (PEM) have a CA in common, and so belong to the same cluster.
    ///
    /// # Errors
    /// If `server_ca` contains no certificate.
    pub fn shares_a_ca_with(&self, server_ca: &str) -> Result<bool, ClusterError> {
        let theirs = tls::roots(server_ca)?;
        Ok(tls::roots(&self.server_ca)?.iter().any(|root| theirs.contains(root)))
    }
}

/// Reads the parts of one kubeconfig. All its errors name that file.
struct Reader<'a> {
    path: &'a Path,
}

impl Reader<'_> {
    fn error(&self, why: impl Into<String>, next: &str) -> KubeconfigError {
        let file = self.path.display().to_string();
        KubeconfigError { next: next.replace("FILE", &file), file, why: why.into() }
    }

    fn credentials_error(&self, error: ClusterError) -> KubeconfigError {
        let why = match error {
            ClusterError::Credentials { what, why } => format!("its {what}: {why}"),
            other => other.to_string(),
        };
        self.error(why, MAKE)
    }

    fn read_file(&self, file: &Path) -> Result<String, KubeconfigError> {
        let read = |file: &Path| -> std::io::Result<String> {
            let mut text = String::new();
            File::open(file)?.take(MAX_FILE).read_to_string(&mut text)?;
            Ok(text)
        };
        read(file).map_err(|error| {
            let what = if file == self.path { "it".to_owned() } else { format!("its file {}", file.display()) };
            self.error(format!("{what} could not be read: {error}"), MAKE)
        })
    }

    fn current_context<'c>(&self, contents: &'c Contents) -> Result<(&'c Cluster, &'c AuthInfo), KubeconfigError> {
        let missing = |why: String| {
            self.error(why, "choose one: kubectl config get-contexts --kubeconfig FILE, then use-context NAME")
        };
        let name = contents.current_context.as_deref().filter(|name| !name.is_empty());
        let name = name.ok_or_else(|| missing("it has no current context".to_owned()))?;
        let context = contents.contexts.iter().find(|context| context.name == name).and_then(|it| it.context.as_ref());
        let context = context.ok_or_else(|| missing(format!("its current context `{name}` is not defined")))?;
        let (cluster_name, user_name) = (&context.cluster, context.user.as_deref().unwrap_or_default());
        let cluster =
            contents.clusters.iter().find(|cluster| cluster.name == *cluster_name).and_then(|it| it.cluster.as_ref());
        let cluster = cluster
            .ok_or_else(|| missing(format!("the cluster `{cluster_name}` of its current context is not defined")))?;
        let user = contents.auth_infos.iter().find(|user| user.name == user_name).and_then(|it| it.auth_info.as_ref());
        let user =
            user.ok_or_else(|| missing(format!("the user `{user_name}` of its current context is not defined")))?;
        Ok((cluster, user))
    }

    fn server(&self, cluster: &Cluster) -> Result<String, KubeconfigError> {
        if cluster.proxy_url.is_some() {
            return Err(self.error("its server is behind a proxy (proxy-url), which belay does not support", DIRECT));
        }
        if cluster.tls_server_name.is_some() {
            let why = "it overrides the name expected in the server's certificate (tls-server-name)";
            return Err(self.error(why, DIRECT));
        }
        let uri: Option<Uri> = cluster.server.as_ref().and_then(|it| it.parse().ok());
        let uri = uri
            .filter(|uri| uri.scheme_str() == Some("https") && matches!(uri.path(), "" | "/") && uri.query().is_none());
        let authority = uri.as_ref().and_then(Uri::authority).filter(|authority| !authority.as_str().contains('@'));
        let authority = authority.ok_or_else(|| {
            self.error("its server is not of the form https://HOST:PORT, with nothing after it", DIRECT)
        })?;
        Ok(format!("{}:{}", authority.host(), authority.port_u16().unwrap_or(443)))
    }

    fn server_ca(&self, cluster: &Cluster) -> Result<String, KubeconfigError> {
        if cluster.insecure_skip_tls_verify == Some(true) {
            let why = "it disables TLS verification (insecure-skip-tls-verify), which belay does not allow";
            return Err(self.error(why, MAKE));
        }
        let found = self.pem(
            "certificate-authority-data",
            cluster.certificate_authority_data.as_deref(),
            cluster.certificate_authority.as_deref(),
        )?;
        found.ok_or_else(|| {
            self.error("it has no certificate-authority-data, so the identity of its server cannot be verified", MAKE)
        })
    }

    fn login(&self, user: &AuthInfo) -> Result<Login, KubeconfigError> {
        let unsupported = [
            (user.exec.is_some(), "uses a credential plugin (exec)"),
            (user.auth_provider.is_some(), "uses an auth-provider"),
            (user.username.is_some(), "has a password (username)"),
            (user.impersonate.is_some(), "impersonates another user (as)"),
        ];
        if let Some((_, what)) = unsupported.iter().find(|(is_used, _)| *is_used) {
            return Err(self.error(format!("its user {what}; belay needs a token or a client certificate"), MAKE));
        }
        let token = match (&user.token, user.token_file.as_deref()) {
            (Some(token), _) => Some(Secret::new(token.expose_secret())),
            (None, Some(file)) => Some(Secret::new(self.read_file(&self.relative_path(file))?)),
            (None, None) => None,
        };
        let token = token.map(|token| Secret::new(token.expose().trim())).filter(|token| !token.expose().is_empty());
        let certificate = self.pem(
            "client-certificate-data",
            user.client_certificate_data.as_deref(),
            user.client_certificate.as_deref(),
        )?;
        let key_data = user.client_key_data.as_ref().map(|it| it.expose_secret());
        let key = self.pem("client-key-data", key_data, user.client_key.as_deref())?.map(Secret::new);
        match (token, certificate, key) {
            (Some(token), None, None) if token.expose().bytes().all(|byte| byte.is_ascii_graphic()) => {
                Ok(Login::Token(token))
            }
            (Some(_), None, None) => Err(self.error("its token has characters that are not allowed in a token", MAKE)),
            (None, Some(certificate), Some(key)) => Ok(Login::Certificate { certificate, key }),
            (Some(_), _, _) => {
                Err(self
                    .error("its user has both a token and a certificate, so it is not clear which one to use", MAKE))
            }
            (None, None, None) => Err(self.error("its user has neither a token nor a client certificate", MAKE)),
            (None, _, _) => Err(self.error("its user has only one of client certificate and key", MAKE)),
        }
    }

    /// Reads PEM that the kubeconfig contains as base64, or else the PEM file to which it refers.
    fn pem(&self, what: &str, data: Option<&str>, file: Option<&str>) -> Result<Option<String>, KubeconfigError> {
        if let Some(data) = data.filter(|data| !data.is_empty()) {
            let bytes = STANDARD.decode(data.trim()).ok().and_then(|bytes| String::from_utf8(bytes).ok());
            return match bytes {
                Some(text) => Ok(Some(text)),
                None => Err(self.error(format!("its {what} is not PEM in base64"), MAKE)),
            };
        }
        file.filter(|file| !file.is_empty()).map(|file| self.read_file(&self.relative_path(file))).transpose()
    }

    /// The path of a file that the kubeconfig names. Relative paths start from the directory of the kubeconfig.
    fn relative_path(&self, file: &str) -> PathBuf {
        self.path.parent().map_or_else(|| PathBuf::from(file), |dir| dir.join(file))
    }
}

/// The hint for a kubeconfig that has to be written anew.
const MAKE: &str = "see docs/manual/rbac.md for how to write one, with server, certificate-authority-data and a token";
/// The hint for a wrong server address.
const DIRECT: &str = "use a name or address from the K3s server's certificate: \
                      kubectl config set-cluster NAME --server https://HOST:6443 --kubeconfig FILE";
