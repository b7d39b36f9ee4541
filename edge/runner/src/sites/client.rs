use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use belay_engine::{Site, SiteAnswer};
use reqwest::Response;
use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use reqwest::header::{HOST, LOCATION};
use reqwest::redirect::Policy;
use reqwest::tls::TlsInfo;
use rustls::client::verify_server_name;
use rustls::crypto::aws_lc_rs;
use rustls::server::ParsedCertificate;
use rustls_pki_types::{CertificateDer, ServerName};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio::time::Instant;
use url::Url;

/// The timeout for one request. An application that takes longer is effectively down for its users.
const TIMEOUT: Duration = Duration::from_secs(5);
/// The number of concurrent requests. A small server must also keep serving its users.
const AT_ONCE: usize = 4;
/// The placeholder host in the URL of a route without a host name. The `Host` header then contains the load balancer's address.
const NAMELESS: &str = "site.invalid";

/// Sends requests to the load balancers of a cluster, whatever the DNS on this machine says.
pub struct SiteClient {
    endpoints: BTreeMap<String, EndpointClient>,
}

/// How this machine reaches a port of a load balancer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reached {
    pub at: SocketAddr,
    /// `at` is the local end of a port forward. If the connection is refused there, the forward is gone, which says
    /// nothing about the route.
    pub forwarded: bool,
}

struct EndpointClient {
    http: reqwest::Client,
    forwarded: bool,
}

/// Resolves every name to one address.
struct FixedResolver(SocketAddr);

impl Resolve for FixedResolver {
    fn resolve(&self, _: Name) -> Resolving {
        let addresses: Addrs = Box::new(std::iter::once(self.0));
        Box::pin(std::future::ready(Ok(addresses)))
    }
}

impl SiteClient {
    /// `endpoints` has the addresses of load balancers, as in [`Site::endpoint`], and how to reach each.
    ///
    /// # Errors
    /// If the TLS library cannot be set up.
    pub fn new(endpoints: &BTreeMap<String, Reached>) -> Result<Self, reqwest::Error> {
        // `reqwest` asks for the provider of the process. An error means that it was set before.
        let _ = aws_lc_rs::default_provider().install_default();
        let open = |(endpoint, reached): (&String, &Reached)| {
            let http = reqwest::Client::builder()
                .dns_resolver(FixedResolver(reached.at))
                .no_proxy()
                .redirect(Policy::none())
                // Many small servers use self-signed certificates. Belay sends no secret, and checks only the names in
                // the certificate.
                .tls_info(true)
                .tls_danger_accept_invalid_certs(true)
                .http1_only()
                // Opening a new connection each time also tests the network path to the load balancer.
                .pool_max_idle_per_host(0)
                .timeout(TIMEOUT)
                .user_agent(concat!("belay/", env!("CARGO_PKG_VERSION")))
                .build()?;
            Ok((endpoint.clone(), EndpointClient { http, forwarded: reached.forwarded }))
        };
        Ok(Self { endpoints: endpoints.iter().map(open).collect::<Result<_, reqwest::Error>>()? })
    }

    /// Requests a route once. `None` if the request never left this machine.
    pub async fn ask(&self, site: &Site) -> Option<SiteAnswer> {
        let Some(endpoint) = self.endpoints.get(&site.endpoint) else {
            return Some(SiteAnswer { why: format!("{} does not resolve", site.endpoint), ..SiteAnswer::default() });
        };
        let (url, host) = request_of(site)?;
        let began = Instant::now();
        let answer = endpoint.http.get(url).header(HOST, host).send().await;
        let took = began.elapsed().into();
        match answer {
            Ok(answer) => Some(SiteAnswer {
                status: Some(answer.status().as_u16()),
                took,
                why: String::new(),
                certificate_fits: certificate_fits(&answer),
                leads_away: leads_away(site, &answer).unwrap_or(false),
            }),
            Err(error) if endpoint.forwarded && is_refused(&error) => None,
            Err(error) => Some(SiteAnswer { took, why: cause(&error), ..SiteAnswer::default() }),
        }
    }

    /// Requests all routes, a few at a time, and returns the responses in the same order.
    pub async fn ask_all(self: &Arc<Self>, sites: &[Site]) -> Vec<Option<SiteAnswer>> {
        let permits = Arc::new(Semaphore::new(AT_ONCE));
        let mut requests = JoinSet::new();
        for (index, site) in sites.iter().cloned().enumerate() {
            let (client, permits) = (Arc::clone(self), Arc::clone(&permits));
            requests.spawn(async move {
                let _permit = permits.acquire_owned().await;
                (index, client.ask(&site).await)
            });
        }
        let mut answers = requests.join_all().await;
        answers.sort_by_key(|(index, _)| *index);
        answers.into_iter().map(|(_, answer)| answer).collect()
    }
}

/// Returns the URL without its port, which the resolver supplies, and the `Host` header with the port.
fn request_of(site: &Site) -> Option<(Url, String)> {
    let mut url = Url::parse(&site.url).ok()?;
    let host = url.host_str()?.to_owned();
    let header = url.port().map_or_else(|| host.clone(), |port| format!("{host}:{port}"));
    url.set_port(None).ok()?;
    // The client would connect to an address in the URL without asking the resolver.
    if !matches!(url.host()?, url::Host::Domain(_)) {
        url.set_host(Some(NAMELESS)).ok()?;
    }
    Some((url, header))
}

/// Whether the certificate matches the route's host. An ingress controller that has lost a route's certificate serves
/// its default one.
fn certificate_fits(answer: &Response) -> Option<bool> {
    let name = answer.url().domain().filter(|name| *name != NAMELESS)?;
    let certificate = CertificateDer::from(answer.extensions().get::<TlsInfo>()?.peer_certificate()?);
    let certificate = ParsedCertificate::try_from(&certificate).ok()?;
    Some(verify_server_name(&certificate, &ServerName::try_from(name).ok()?).is_ok())
}

/// Whether the response redirects to another host or scheme. `None` if it has no valid `Location` header.
fn leads_away(site: &Site, answer: &Response) -> Option<bool> {
    let from = Url::parse(&site.url).ok()?;
    let to = from.join(answer.headers().get(LOCATION)?.to_str().ok()?).ok()?;
    Some(answer.status().is_redirection() && (to.host(), to.scheme()) != (from.host(), from.scheme()))
}

fn is_refused(error: &reqwest::Error) -> bool {
    let mut source = std::error::Error::source(error);
    while let Some(cause) = source {
        let io = cause.downcast_ref::<std::io::Error>();
        if io.is_some_and(|io| io.kind() == std::io::ErrorKind::ConnectionRefused) {
            return true;
        }
        source = cause.source();
    }
    false
}

/// The innermost cause of an error, which is the message that users recognize.
fn cause(error: &reqwest::Error) -> String {
    if error.is_timeout() {
        return format!("no response within {} s", TIMEOUT.as_secs());
    }
    let mut cause: &dyn std::error::Error = error;
    while let Some(source) = cause.source() {
        cause = source;
    }
    cause.to_string()
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    use super::*;

    #[test]
    fn the_header_names_the_host_and_port_that_users_type() {
        let request = |url: &str| {
            let (url, host) = request_of(&Site { url: url.into(), endpoint: String::new() }).unwrap();
            (url.to_string(), host)
        };
        let pair = |url: &str, host: &str| (url.to_owned(), host.to_owned());
        assert_eq!(request("https://Shop.example/a"), pair("https://shop.example/a", "shop.example"));
        assert_eq!(request("http://shop.example:8080/"), pair("http://shop.example/", "shop.example:8080"));
        assert_eq!(request("http://192.0.2.1/"), pair("http://site.invalid/", "192.0.2.1"));
        assert_eq!(request("https://[2001:db8::1]:8443/"), pair("https://site.invalid/", "[2001:db8::1]:8443"));
    }

    /// A web server that answers the n-th request with the n-th text, and returns what it was asked.
    async fn serve(answers: &'static [&'static str]) -> (SocketAddr, tokio::task::JoinHandle<Vec<String>>) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let at = listener.local_addr().unwrap();
        let served = tokio::spawn(async move {
            let mut asked = Vec::new();
            for answer in answers {
                let (mut stream, _) = listener.accept().await.unwrap();
                let mut request = vec![0; 4096];
                let read = stream.read(&mut request).await.unwrap();
                asked.push(String::from_utf8_lossy(&request[..read]).into_owned());
                stream.write_all(answer.as_bytes()).await.unwrap();
            }
            asked
        });
        (at, served)
    }

    #[tokio::test]
    async fn a_site_is_asked_at_its_load_balancer_and_a_redirect_is_not_followed() {
        let (at, served) = serve(&[
            "HTTP/1.1 301 Moved Permanently\r\nLocation: https://shop.example/\r\nContent-Length: 0\r\n\r\n",
            "HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\n\r\n",
            "",
        ])
        .await;
        let endpoint = "192.0.2.10:80".to_owned();
        let endpoints = BTreeMap::from([(endpoint.clone(), Reached { at, forwarded: false })]);
        let client = SiteClient::new(&endpoints).unwrap();
        let site = Site { url: "http://shop.example/api".into(), endpoint };
        let mut answers = Vec::new();
        for _ in 0..3 {
            answers.push(client.ask(&site).await.unwrap());
        }
        assert_eq!(answers.iter().map(|answer| answer.status).collect::<Vec<_>>(), [Some(301), Some(404), None]);
        assert!(answers[0].leads_away && !answers[1].leads_away && !answers[2].why.is_empty());
        let asked = served.await.unwrap();
        assert!(
            asked[0].starts_with("GET /api HTTP/1.1\r\n") && asked[0].contains("host: shop.example\r\n"),
            "{asked:?}"
        );
    }

    #[tokio::test]
    async fn a_certificate_is_compared_with_the_name_of_the_site() {
        let _ = aws_lc_rs::default_provider().install_default();
        let made = rcgen::generate_simple_self_signed(["shop.example".to_owned()]).unwrap();
        let key = rustls_pki_types::PrivateKeyDer::Pkcs8(made.signing_key.serialize_der().into());
        let config = rustls::ServerConfig::builder().with_no_client_auth();
        let config = Arc::new(config.with_single_cert(vec![made.cert.der().clone()], key).unwrap());
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let endpoints =
            BTreeMap::from([("d".to_owned(), Reached { at: listener.local_addr().unwrap(), forwarded: false })]);
        std::thread::spawn(move || {
            use std::io::{Read as _, Write as _};
            for stream in listener.incoming().take(2) {
                let connection = rustls::ServerConnection::new(Arc::clone(&config)).unwrap();
                let mut tls = rustls::StreamOwned::new(connection, stream.unwrap());
                assert!(tls.read(&mut [0; 4096]).unwrap() > 0);
                tls.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n").unwrap();
            }
        });
        let client = SiteClient::new(&endpoints).unwrap();
        for (url, fits) in [("https://shop.example/", true), ("https://farm.example/", false)] {
            let answer = client.ask(&Site { url: url.into(), endpoint: "d".into() }).await.unwrap();
            assert_eq!((answer.status, answer.certificate_fits), (Some(200), Some(fits)), "{url}");
        }
    }

    #[tokio::test]
    async fn a_refused_connection_is_an_answer_unless_the_port_forward_is_gone() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let at = listener.local_addr().unwrap();
        drop(listener);
        let site = Site { url: "https://shop.example/".into(), endpoint: "d".into() };
        let ask = async |forwarded| {
            let endpoints = BTreeMap::from([("d".to_owned(), Reached { at, forwarded })]);
            SiteClient::new(&endpoints).unwrap().ask(&site).await
        };
        let direct = ask(false).await.unwrap();
        assert!(direct.status.is_none() && direct.why.contains("refused"), "{direct:?}");
        assert_eq!(ask(true).await, None);
    }
}
