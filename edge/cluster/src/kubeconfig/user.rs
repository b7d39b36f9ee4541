//! Reads the user of a kubeconfig.

use belay_facts::Secret;
use kube::config::{AuthInfo, Cluster};
use secrecy::ExposeSecret as _;

use super::{KubeconfigError, RECREATE_HINT, Reader};
use crate::{Login, tls};

pub(super) fn has_certificate(user: &AuthInfo) -> bool {
    [&user.client_certificate, &user.client_certificate_data].into_iter().flatten().any(|it| !it.is_empty())
}

pub(super) fn impersonation(user: &AuthInfo) -> AuthInfo {
    AuthInfo {
        impersonate: user.impersonate.clone().filter(|name| !name.is_empty()),
        impersonate_uid: user.impersonate_uid.clone().filter(|uid| !uid.is_empty()),
        impersonate_groups: user.impersonate_groups.clone(),
        impersonate_user_extra: user.impersonate_user_extra.clone(),
        ..AuthInfo::default()
    }
}

impl Reader<'_> {
    /// kubectl sends all credentials that it has, and runs a plugin only if it has no others.
    pub(super) fn logins(
        &self,
        user: &AuthInfo,
        cluster: &Cluster,
        server_ca: &str,
    ) -> Result<Vec<Login>, KubeconfigError> {
        if let Some(provider) = &user.auth_provider {
            return Err(self.auth_provider_error(&provider.name));
        }
        let mut logins = Vec::from_iter(self.certificate(user)?);
        logins.extend(self.token(user)?.or_else(|| password(user)));
        if logins.is_empty() {
            let neither = || self.error("its user has neither a token nor a client certificate", RECREATE_HINT);
            logins.push(self.run_plugin(user.exec.as_ref().ok_or_else(neither)?, cluster, server_ca)?);
        }
        for login in &logins {
            match login {
                Login::Certificate { certificate, key } => {
                    tls::identity(certificate, key).map_err(|error| self.credentials_error(error))?;
                }
                Login::Token(token) if !token.expose().bytes().all(|byte| byte.is_ascii_graphic()) => {
                    return Err(self.error("its token has characters that are not allowed in a token", RECREATE_HINT));
                }
                Login::Token(_) | Login::Password { .. } => {}
            }
        }
        Ok(logins)
    }

    fn auth_provider_error(&self, name: &str) -> KubeconfigError {
        if name == "oidc" {
            let next =
                "replace it with a credential plugin (`exec`), such as kubelogin: https://github.com/int128/kubelogin";
            return self.error("its user has the auth-provider `oidc`, which Belay does not support", next);
        }
        let why = format!("its user has the auth-provider `{}`, which kubectl has removed", belay_facts::shorten(name));
        self.error(why, "replace it with the credential plugin (`exec`) of that provider")
    }

    fn certificate(&self, user: &AuthInfo) -> Result<Option<Login>, KubeconfigError> {
        let data = user.client_certificate_data.as_deref();
        let Some(certificate) = self.pem("client-certificate-data", data, user.client_certificate.as_deref())? else {
            return Ok(None);
        };
        let key_data = user.client_key_data.as_ref().map(|it| it.expose_secret());
        let key = self.pem("client-key-data", key_data, user.client_key.as_deref())?;
        let key = key.ok_or_else(|| self.error("its user has a client certificate, but no key", RECREATE_HINT))?;
        Ok(Some(Login::Certificate { certificate, key: Secret::new(key) }))
    }

    /// The token file takes precedence if it can be read, because it may have been renewed.
    fn token(&self, user: &AuthInfo) -> Result<Option<Login>, KubeconfigError> {
        let inline_token = user.token.as_ref().map(|token| token.expose_secret()).filter(|token| !token.is_empty());
        let file = user.token_file.as_deref().filter(|file| !file.is_empty());
        let token = match (file.map(|file| self.read_file(&self.relative_path(file))), inline_token) {
            (Some(Ok(token)), _) => token,
            (_, Some(token)) => token.to_owned(),
            (Some(Err(error)), None) => return Err(error),
            (None, None) => return Ok(None),
        };
        Ok(Some(token.trim()).filter(|token| !token.is_empty()).map(|token| Login::Token(Secret::new(token))))
    }
}

fn password(user: &AuthInfo) -> Option<Login> {
    let password = Secret::new(user.password.as_ref().map_or("", |it| it.expose_secret()));
    Some(Login::Password { user: user.username.clone().filter(|name| !name.is_empty())?, password })
}
