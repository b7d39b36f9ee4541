//! Trusts a server whose certificate is itself the CA of the kubeconfig, as kubectl does. `openssl req -x509` makes such
//! certificates for reverse proxies, and rustls refuses a CA as a server.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{WebPkiServerVerifier, verify_server_name};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};
use rustls_pki_types::{CertificateDer, ServerName, UnixTime};
use tower::BoxError;

#[derive(Debug)]
pub(crate) struct Verifier {
    roots: Vec<CertificateDer<'static>>,
    standard: Arc<WebPkiServerVerifier>,
}

impl Verifier {
    pub(crate) fn new(roots: &[Vec<u8>]) -> Result<Self, BoxError> {
        let roots: Vec<CertificateDer<'static>> = roots.iter().cloned().map(CertificateDer::from).collect();
        let mut store = RootCertStore::empty();
        store.add_parsable_certificates(roots.clone());
        Ok(Self { roots, standard: WebPkiServerVerifier::builder(Arc::new(store)).build()? })
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        match self.standard.verify_server_cert(certificate, chain, name, ocsp, now) {
            // rustls has no variant for "a CA as a server". It has verified the dates before that, but not the name.
            Err(Error::InvalidCertificate(CertificateError::Other(_)))
                if self.roots.iter().any(|root| root == certificate) =>
            {
                verify_server_name(&ParsedCertificate::try_from(certificate)?, name)
                    .map(|()| ServerCertVerified::assertion())
            }
            result => result,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.standard.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.standard.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.standard.supported_verify_schemes()
    }
}

#[cfg(test)]
mod tests {
    use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair, date_time_ymd};

    use super::*;

    fn self_signed(until: i32) -> CertificateDer<'static> {
        let mut params = CertificateParams::new(["k3s.lan".to_owned()]).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.not_after = date_time_ymd(until, 1, 1);
        params.self_signed(&KeyPair::generate().unwrap()).unwrap().der().clone()
    }

    #[test]
    fn only_the_same_certificate_is_trusted_for_its_names_until_it_expires() {
        let (valid, expired) = (self_signed(2999), self_signed(2002));
        let verifier = Verifier::new(&[valid.to_vec(), expired.to_vec()]).unwrap();
        let trusts = |own: &CertificateDer<'_>, name: &str| {
            verifier.verify_server_cert(own, &[], &name.try_into().unwrap(), &[], UnixTime::now()).is_ok()
        };
        assert!(trusts(&valid, "k3s.lan"));
        assert!(!trusts(&valid, "other.lan") && !trusts(&expired, "k3s.lan") && !trusts(&self_signed(2999), "k3s.lan"));
    }
}
