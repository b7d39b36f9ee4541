//! Reads a kubeconfig as kubectl does (docs/manual/rbac.md). It uses kube's types, but not its loader, whose errors can quote
//! a secret.

use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::Uri;
use kube::config::{AuthInfo, Cluster, Kubeconfig as Contents};

use crate::proxy::{Proxy, is_loopback};
use crate::{ClusterError, Login, tls};

mod error;
mod plugin;
mod user;

pub use error::KubeconfigError;

/// The maximum size of each file that is read.
const MAX_FILE: u64 = 16 * 1024 * 1024;

/// One context of a kubeconfig: the server, and the login that replaces the administrator's credentials.
#[derive(Clone, Debug)]
pub struct Kubeconfig {
    /// The file that defines the context.
    path: PathBuf,
    context: String,
    pub(crate) scheme: &'static str,
    server: String,
    /// The path below which a proxy such as Rancher serves the API.
    pub(crate) base_path: String,
    pub(crate) tls_name: Option<String>,
    /// Empty if the machine's own trusted CAs verify the server.
    server_ca: String,
    skips_verification: bool,
    pub(crate) proxy: Option<Proxy>,
    pub(crate) compresses: bool,
    logins: Vec<Login>,
    /// Only the fields `as`, `as-uid`, `as-groups` and `as-user-extra` are set.
    pub(crate) impersonation: AuthInfo,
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
        let (context_file, context) = found.ok_or_else(|| missing(format!("the context `{name}` is not defined")))?;
        let (cluster_name, user_name) = (&context.cluster, context.user.as_deref().unwrap_or_default());
        let found = all().find_map(|(file, part)| {
            Some((file, part.clusters.iter().find(|it| it.name == *cluster_name)?.cluster.as_ref()?))
        });
        let (cluster_file, cluster) = found
            .ok_or_else(|| missing(format!("the cluster `{cluster_name}` of the context `{name}` is not defined")))?;
        let user = all().find_map(|(file, part)| {
            Some((file, part.auth_infos.iter().find(|it| it.name == user_name)?.auth_info.as_ref()?))
        });

        let server_ca = cluster_file.server_ca(cluster)?;
        let skips_verification = cluster.insecure_skip_tls_verify == Some(true);
        let has_certificate = user.as_ref().is_some_and(|(_, user)| user::has_certificate(user));
        let url = cluster_file.server(cluster, !server_ca.is_empty() || skips_verification || has_certificate)?;
        let scheme = if url.scheme_str() == Some("http") { "http" } else { "https" };
        let logins = match &user {
            // kubectl sends no credentials over plain HTTP, such as to `kubectl proxy`.
            _ if scheme == "http" => Vec::new(),
            Some((user_file, user)) => user_file.logins(user, cluster, &server_ca)?,
            None => return Err(missing(format!("the user `{user_name}` of the context `{name}` is not defined"))),
        };
        Ok(Self {
            path: context_file.path.to_path_buf(),
            context: name.to_owned(),
            scheme,
            server: url.authority().map(ToString::to_string).unwrap_or_default(),
            base_path: url.path().trim_end_matches('/').to_owned(),
            tls_name: cluster.tls_server_name.clone().filter(|name| !name.is_empty()),
            server_ca,
            skips_verification,
            proxy: cluster_file.proxy(cluster)?,
            compresses: cluster.disable_compression != Some(true),
            logins,
            impersonation: user.map(|(_, user)| user::impersonation(user)).unwrap_or_default(),
        })
    }

    /// Uses the proxy that the environment has for the server, unless the kubeconfig has its own.
    ///
    /// # Errors
    /// If that variable is not the URL of a proxy.
    pub fn with_proxy_of_environment(
        mut self,
        variable: &dyn Fn(&str) -> Option<String>,
    ) -> Result<Self, KubeconfigError> {
        if let (None, Ok(server)) = (&self.proxy, format!("{}://{}", self.scheme, self.server).parse()) {
            self.proxy = Proxy::of_environment(&server, variable).map_err(|error| {
                Reader { path: &self.path }.error(error.to_string(), "correct or unset that variable")
            })?;
        }
        Ok(self)
    }

    /// The host and port of its proxy.
    #[must_use]
    pub fn proxy(&self) -> Option<String> {
        self.proxy.as_ref().map(Proxy::address)
    }

    /// Whether it has `insecure-skip-tls-verify`.
    #[must_use]
    pub const fn skips_verification(&self) -> bool {
        self.skips_verification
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
        self.server.rsplit_once(':').is_some_and(|(host, _)| is_loopback(host))
    }

    #[must_use]
    pub fn server_ca(&self) -> &str {
        &self.server_ca
    }

    #[must_use]
    pub fn logins(&self) -> &[Login] {
        &self.logins
    }

    /// Whether the kubeconfig and `server_ca` (PEM) have a CA in common, and so belong to the same cluster.
    ///
    /// # Errors
    /// If `server_ca` contains no certificate.
    pub fn shares_a_ca_with(&self, server_ca: &str) -> Result<bool, ClusterError> {
        let server_roots = tls::roots(server_ca)?;
        Ok(!self.server_ca.is_empty() && tls::roots(&self.server_ca)?.iter().any(|root| server_roots.contains(root)))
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
        self.error(why, RECREATE_HINT)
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
            self.error(format!("{what} could not be read: {error}"), RECREATE_HINT)
        })
    }

    fn contents(&self) -> Result<Contents, KubeconfigError> {
        let text = self.read_file(self.path)?;
        if text.trim().is_empty() {
            return Ok(Contents::default());
        }
        belay_user_yaml::read_foreign_yaml(&text).map_err(|error| {
            self.error(
                format!("it is not valid YAML, or does not have the form of a kubeconfig: {error}"),
                "inspect it: kubectl config view --kubeconfig FILE",
            )
        })
    }

    /// Without a scheme, kubectl uses HTTPS if the kubeconfig has any setting for TLS.
    fn server(&self, cluster: &Cluster, has_tls_settings: bool) -> Result<Uri, KubeconfigError> {
        let configured = cluster.server.as_deref().unwrap_or_default().trim();
        let scheme = match (configured.contains("://"), has_tls_settings) {
            (true, _) => "",
            (false, true) => "https://",
            (false, false) => "http://",
        };
        let with_port = |uri: Uri| {
            let authority = uri.authority().filter(|it| !it.as_str().contains('@') && uri.query().is_none())?;
            let default_port = match uri.scheme_str()? {
                "https" => 443,
                "http" => 80,
                _ => return None,
            };
            let port = authority.port_u16().unwrap_or(default_port);
            format!("{}://{}:{port}{}", uri.scheme_str()?, authority.host(), uri.path()).parse().ok()
        };
        let uri = format!("{scheme}{configured}").parse().ok().and_then(with_port);
        uri.ok_or_else(|| self.error("its server is not of the form https://HOST:PORT", ADDRESS_HINT))
    }

    fn server_ca(&self, cluster: &Cluster) -> Result<String, KubeconfigError> {
        let (data, file) = (cluster.certificate_authority_data.as_deref(), cluster.certificate_authority.as_deref());
        let Some(pem) = self.pem("certificate-authority-data", data, file)? else { return Ok(String::new()) };
        if cluster.insecure_skip_tls_verify == Some(true) {
            let why = "it has both a CA and insecure-skip-tls-verify, which kubectl does not allow either";
            return Err(self.error(why, "remove insecure-skip-tls-verify from FILE"));
        }
        tls::roots(&pem).map_err(|error| self.credentials_error(error))?;
        Ok(pem)
    }

    fn proxy(&self, cluster: &Cluster) -> Result<Option<Proxy>, KubeconfigError> {
        let url = cluster.proxy_url.as_deref().filter(|url| !url.is_empty());
        let proxy = url.map(|url| Proxy::parse(url, "its proxy-url")).transpose();
        proxy.map_err(|error| self.error(error.to_string(), "correct proxy-url in FILE"))
    }

    /// Reads PEM that the kubeconfig contains as base64, or else the PEM file to which it refers.
    fn pem(&self, what: &str, data: Option<&str>, file: Option<&str>) -> Result<Option<String>, KubeconfigError> {
        if let Some(data) = data.filter(|data| !data.is_empty()) {
            let bytes = STANDARD
                .decode(data.split_whitespace().collect::<String>())
                .ok()
                .and_then(|bytes| String::from_utf8(bytes).ok());
            return match bytes {
                Some(text) => Ok(Some(text)),
                None => Err(self.error(format!("its {what} is not PEM in base64"), RECREATE_HINT)),
            };
        }
        file.filter(|file| !file.is_empty()).map(|file| self.read_file(&self.relative_path(file))).transpose()
    }

    /// The path of a file that the kubeconfig names. Relative paths start from the directory of the kubeconfig.
    fn relative_path(&self, file: &str) -> PathBuf {
        self.path.parent().map_or_else(|| PathBuf::from(file), |dir| dir.join(file))
    }
}

/// The hint for a kubeconfig that must be recreated.
const RECREATE_HINT: &str =
    "see docs/manual/rbac.md for how to write one, with server, certificate-authority-data and a token";
/// The hint for a wrong server address.
const ADDRESS_HINT: &str = "use a name or address from the K3s server's certificate: \
                      kubectl config set-cluster NAME --server https://HOST:6443 --kubeconfig FILE";
