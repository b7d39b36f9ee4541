//! Reads a kubeconfig as kubectl does (docs/manual/rbac.md). One that trusts any server, uses a proxy or impersonates
//! another user is refused with an explanation.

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
mod plugin;

pub use error::KubeconfigError;

/// The maximum size of each file that is read.
const MAX_FILE: u64 = 16 * 1024 * 1024;

/// One context of a kubeconfig: the server, and the login that replaces the administrator's credentials.
#[derive(Clone, Debug)]
pub struct Kubeconfig {
    /// The file that defines the context.
    path: PathBuf,
    context: String,
    server: String,
    /// The path below which a proxy such as Rancher serves the API.
    pub(crate) base_path: String,
    pub(crate) tls_name: Option<String>,
    /// Empty if the machine's own trusted CAs verify the server.
    server_ca: String,
    login: Login,
}

impl Kubeconfig {
    /// The files that kubectl reads by default, and that exist: those in `KUBECONFIG`, or else `~/.kube/config`.
    #[must_use]
    pub fn default_files() -> Vec<PathBuf> {
        let listed = std::env::var_os("KUBECONFIG").filter(|list| !list.is_empty());
        let files: Vec<PathBuf> = match listed {
            Some(list) => std::env::split_paths(&list).collect(),
            None => std::env::var_os("HOME").map(|home| Path::new(&home).join(".kube/config")).into_iter().collect(),
        };
        files.into_iter().filter(|file| file.try_exists().unwrap_or(true)).collect()
    }

    /// Reads the current context of one file.
    ///
    /// # Errors
    /// As for `merged`.
    pub fn read(path: &Path) -> Result<Self, KubeconfigError> {
        Self::merged(&[path.to_path_buf()], None)
    }

    /// Reads a context, or else the current one, and runs its credential plugin if it has one. The first file that
    /// defines a name wins.
    ///
    /// # Errors
    /// The error names the file and the problem. It never quotes the content, which may be secret.
    pub fn merged(files: &[PathBuf], context: Option<&str>) -> Result<Self, KubeconfigError> {
        let parts = files.iter().map(|path| Reader { path }.contents()).collect::<Result<Vec<_>, _>>()?;
        let all = || files.iter().map(|path| Reader { path }).zip(&parts);
        let first = Reader { path: files.first().map_or_else(|| Path::new("~/.kube/config"), PathBuf::as_path) };
        let missing = |why: String| {
            first.error(
                why,
                "list the contexts: kubectl config get-contexts --kubeconfig FILE. Choose one with --context NAME",
            )
        };
        let current = parts.iter().find_map(|part| part.current_context.as_deref().filter(|name| !name.is_empty()));
        let name = context.or(current).ok_or_else(|| missing("it has no current context".to_owned()))?;
        let found = all()
            .find_map(|(file, part)| Some((file, part.contexts.iter().find(|it| it.name == name)?.context.as_ref()?)));
        let (of_context, context) = found.ok_or_else(|| missing(format!("the context `{name}` is not defined")))?;
        let (cluster_name, user_name) = (&context.cluster, context.user.as_deref().unwrap_or_default());
        let found = all().find_map(|(file, part)| {
            Some((file, part.clusters.iter().find(|it| it.name == *cluster_name)?.cluster.as_ref()?))
        });
        let (of_cluster, cluster) = found
            .ok_or_else(|| missing(format!("the cluster `{cluster_name}` of the context `{name}` is not defined")))?;
        let found = all().find_map(|(file, part)| {
            Some((file, part.auth_infos.iter().find(|it| it.name == user_name)?.auth_info.as_ref()?))
        });
        let (of_user, user) =
            found.ok_or_else(|| missing(format!("the user `{user_name}` of the context `{name}` is not defined")))?;

        let (server, base_path) = of_cluster.server(cluster)?;
        let server_ca = of_cluster.server_ca(cluster)?;
        let login = of_user.login(user, cluster, &server_ca)?;
        if let Login::Certificate { certificate, key } = &login {
            tls::identity(certificate, key).map_err(|error| of_user.credentials_error(error))?;
        }
        let (path, context) = (of_context.path.to_path_buf(), name.to_owned());
        Ok(Self { path, context, server, base_path, tls_name: cluster.tls_server_name.clone(), server_ca, login })
    }

    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    #[must_use]
    pub fn context(&self) -> &str {
        &self.context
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
        Ok(!self.server_ca.is_empty() && tls::roots(&self.server_ca)?.iter().any(|root| theirs.contains(root)))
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
            let mut bytes = Vec::new();
            File::open(file)?.take(MAX_FILE + 1).read_to_end(&mut bytes)?;
            if bytes.len() as u64 > MAX_FILE {
                return Err(std::io::Error::other(format!("it is larger than {} MiB", MAX_FILE >> 20)));
            }
            belay_config::decoded(&bytes).ok_or_else(|| std::io::Error::other("it is neither UTF-8 nor UTF-16"))
        };
        read(file).map_err(|error| {
            let what = if file == self.path { "it".to_owned() } else { format!("its file {}", file.display()) };
            self.error(format!("{what} could not be read: {error}"), MAKE)
        })
    }

    fn contents(&self) -> Result<Contents, KubeconfigError> {
        let text = self.read_file(self.path)?;
        if text.trim().is_empty() {
            return Ok(Contents::default());
        }
        belay_written::read_foreign_yaml(&text).map_err(|error| {
            self.error(
                format!("it is not valid YAML, or does not have the form of a kubeconfig: {error}"),
                "inspect it: kubectl config view --kubeconfig FILE",
            )
        })
    }

    /// The host and port, and the path below them.
    fn server(&self, cluster: &Cluster) -> Result<(String, String), KubeconfigError> {
        if cluster.proxy_url.is_some() {
            return Err(self.error("its server is behind a proxy (proxy-url), which belay does not support", DIRECT));
        }
        let uri: Option<Uri> = cluster.server.as_ref().and_then(|it| it.parse().ok());
        let uri = uri.filter(|uri| uri.scheme_str() == Some("https") && uri.query().is_none());
        let parts = uri.as_ref().and_then(|uri| Some((uri.authority()?, uri.path().trim_end_matches('/'))));
        let (authority, path) = parts
            .filter(|(authority, _)| !authority.as_str().contains('@'))
            .ok_or_else(|| self.error("its server is not of the form https://HOST:PORT", DIRECT))?;
        Ok((format!("{}:{}", authority.host(), authority.port_u16().unwrap_or(443)), path.to_owned()))
    }

    fn server_ca(&self, cluster: &Cluster) -> Result<String, KubeconfigError> {
        if cluster.insecure_skip_tls_verify == Some(true) {
            let why = "it disables TLS verification (insecure-skip-tls-verify), which belay does not allow";
            return Err(self.error(why, MAKE));
        }
        let (data, file) = (cluster.certificate_authority_data.as_deref(), cluster.certificate_authority.as_deref());
        let Some(pem) = self.pem("certificate-authority-data", data, file)? else { return Ok(String::new()) };
        tls::roots(&pem).map_err(|error| self.credentials_error(error))?;
        Ok(pem)
    }

    fn login(&self, user: &AuthInfo, cluster: &Cluster, server_ca: &str) -> Result<Login, KubeconfigError> {
        let unsupported = [
            (user.auth_provider.is_some(), "uses an auth-provider"),
            (user.username.is_some(), "has a password (username)"),
            (user.impersonate.is_some(), "impersonates another user (as)"),
        ];
        if let Some((_, what)) = unsupported.iter().find(|(is_used, _)| *is_used) {
            let why = format!("its user {what}; belay needs a token, a client certificate or a credential plugin");
            return Err(self.error(why, MAKE));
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
        let login = match (token, certificate, key, &user.exec) {
            // An API server tries the certificate first.
            (_, Some(certificate), Some(key), _) => Login::Certificate { certificate, key },
            (Some(token), None, None, _) => Login::Token(token),
            (None, None, None, Some(exec)) => self.run_plugin(exec, cluster, server_ca)?,
            (None, None, None, None) => {
                return Err(self.error("its user has neither a token nor a client certificate", MAKE));
            }
            _ => return Err(self.error("its user has only one of client certificate and key", MAKE)),
        };
        match &login {
            Login::Token(token) if !token.expose().bytes().all(|byte| byte.is_ascii_graphic()) => {
                Err(self.error("its token has characters that are not allowed in a token", MAKE))
            }
            _ => Ok(login),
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
