//! Parses PEM certificates and keys, and builds TLS settings from them.

use std::sync::Arc;

use belay_facts::Secret;
use rustls::client::Resumption;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, InconsistentKeys, RootCertStore};
use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, PrivateKeyDer};

use crate::ClusterError;

/// The CA certificates in `server-ca.crt`. The server's certificate must be signed by one of them.
pub(crate) fn roots(server_ca: &str) -> Result<Vec<CertificateDer<'static>>, ClusterError> {
    certificates("server CA", server_ca)
}

/// The TLS settings for connections with a client certificate. The client sends its certificate only after it has verified the
/// server against the cluster's CA. Sessions are not resumed, so that each connection tests a full handshake.
pub(crate) fn client_config(
    server_ca: &str,
    client_certificate: &str,
    client_key: &Secret,
) -> Result<Arc<ClientConfig>, ClusterError> {
    let mut store = RootCertStore::empty();
    for root in roots(server_ca)? {
        store.add(root).map_err(|e| credentials_error("server CA", e))?;
    }
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let mut config = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .map_err(|e| credentials_error("TLS settings", e))?
        .with_root_certificates(store)
        .with_client_cert_resolver(identity(client_certificate, client_key)?);
    config.resumption = Resumption::disabled();
    Ok(Arc::new(config))
}

/// Parses a client certificate and its key, and verifies that they belong together.
/// rustls cannot parse X.509 v1, which `openssl x509 -req` writes and Kubernetes accepts. The server verifies those.
pub(crate) fn identity(certificate: &str, key: &Secret) -> Result<Arc<SingleCertAndKey>, ClusterError> {
    let chain = certificates("client certificate", certificate)?;
    // The message of the parser is left out, because it may quote the key.
    let key = PrivateKeyDer::from_pem_slice(key.expose().as_bytes())
        .map_err(|_| credentials_error("client key", "it is not a private key in PEM"))?;
    let key =
        rustls::crypto::aws_lc_rs::sign::any_supported_type(&key).map_err(|e| credentials_error("client key", e))?;
    let identity = CertifiedKey::new(chain, key);
    match identity.keys_match() {
        Err(error @ rustls::Error::InconsistentKeys(InconsistentKeys::KeyMismatch)) => {
            Err(credentials_error("client certificate and key", error))
        }
        _ => Ok(Arc::new(identity.into())),
    }
}

fn certificates(what: &'static str, pem: &str) -> Result<Vec<CertificateDer<'static>>, ClusterError> {
    let read: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(pem.as_bytes()).collect();
    match read {
        Ok(found) if found.is_empty() => Err(credentials_error(what, "it contains no certificate")),
        Ok(found) => Ok(found),
        Err(e) => Err(credentials_error(what, e)),
    }
}

fn credentials_error(what: &'static str, why: impl ToString) -> ClusterError {
    ClusterError::Credentials { what, why: why.to_string() }
}
