//! One probe of the API server: a new connection, a full TLS handshake and one request.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use http::{HeaderValue, Request, StatusCode, header};
use http_body_util::{BodyExt as _, Empty, Limited};
use hyper::body::Bytes;
use hyper::client::conn::http1::{self, SendRequest};
use hyper_util::rt::TokioIo;
use rustls::ClientConfig;
use serde::{Deserialize, Serialize};
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

use crate::address::Address;
use crate::error::{RootCause, root_cause};
use crate::revision;

/// How long a probe may take. After that it counts as unanswered.
const TIMEOUT: Duration = Duration::from_secs(1);
/// The maximum size of an answer to `/readyz`.
const MAX_ANSWER: usize = 64 * 1024;
/// The maximum size of a list with one namespace. Its annotations can have 256 KiB, and it has labels as well.
const MAX_LIST: usize = 512 * 1024;

/// One probe of the API, from the start of its TCP connection to the end of the answer. Times are in microseconds, and
/// `at` counts from the start of the prober.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Probe {
    pub at: u64,
    pub took: u32,
    pub answer: Answer,
}

impl Probe {
    #[must_use]
    pub fn end(&self) -> u64 {
        self.at.saturating_add(u64::from(self.took))
    }

    #[must_use]
    pub fn is_up(&self) -> bool {
        self.answer == Answer::Up
    }
}

/// The result of a probe.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Answer {
    /// HTTP 200 from `/readyz`.
    Up,
    /// Nothing listens on the port.
    Refused,
    /// There is no route to the address, or another error prevented the connection.
    Unreachable,
    /// The port forward over SSH is gone, so nothing is known about the server.
    Severed,
    /// There was no complete answer within a second.
    Timeout,
    /// The server could not be verified as part of this cluster. No credentials were sent.
    Untrusted,
    /// The connection was established, but then broke off.
    Broken,
    /// Another HTTP status than 200: 500 or 503 while the server starts, 401 if it does not accept the client
    /// certificate.
    Status(u16),
}

/// The server to probe, and the TLS settings with the client certificate.
pub(crate) struct Target {
    pub(crate) address: Address,
    pub(crate) tls: Arc<ClientConfig>,
}

/// The connection of a successful probe, which can be used for one more request.
pub(crate) struct Connection {
    sender: SendRequest<Empty<Bytes>>,
    host: HeaderValue,
    /// The task that drives the connection. Dropping it closes the connection.
    _driver: JoinSet<()>,
}

/// Sends one probe: a new TCP connection, a full TLS handshake, and an authenticated GET of `/readyz`.
pub(crate) async fn probe(target: &Target) -> (Answer, Option<Connection>) {
    match timeout(TIMEOUT, connect_and_get(target)).await {
        Ok(Ok((StatusCode::OK, connection))) => (Answer::Up, Some(connection)),
        Ok(Ok((status, _))) => (Answer::Status(status.as_u16()), None),
        Ok(Err(answer)) => (answer, None),
        Err(_) => (Answer::Timeout, None),
    }
}

async fn connect_and_get(target: &Target) -> Result<(StatusCode, Connection), Answer> {
    let host = HeaderValue::from_str(&target.address.text).map_err(|_| Answer::Unreachable)?;
    let tcp = TcpStream::connect(&target.address.text).await.map_err(|e| match e.kind() {
        // The local end of a port forward refuses connections only if the forward is gone. If the server behind it
        // refuses one, the connection breaks off instead.
        _ if target.address.forwarded => Answer::Severed,
        io::ErrorKind::ConnectionRefused => Answer::Refused,
        io::ErrorKind::TimedOut => Answer::Timeout,
        _ => Answer::Unreachable,
    })?;
    let tls = TlsConnector::from(Arc::clone(&target.tls)).connect(target.address.name.clone(), tcp).await;
    let tls = tls.map_err(|e| match root_cause(&e) {
        RootCause::Certificate { .. } => Answer::Untrusted,
        RootCause::TimedOut => Answer::Timeout,
        RootCause::Other { .. } => Answer::Broken,
    })?;
    let (sender, connection) = http1::handshake(TokioIo::new(tls)).await.map_err(|_| Answer::Broken)?;
    let mut driver = JoinSet::new();
    driver.spawn(async move {
        // Ignore the error here: the request on this connection returns it too.
        let _: Result<(), hyper::Error> = connection.await;
    });
    let mut connection = Connection { sender, host, _driver: driver };
    let (status, _) = connection.get("/readyz", MAX_ANSWER).await.ok_or(Answer::Broken)?;
    Ok((status, connection))
}

impl Connection {
    /// Reads the datastore's revision from a list with one item, without a second handshake.
    pub(crate) async fn revision(mut self) -> Option<u64> {
        match timeout(TIMEOUT, self.get(revision::LIST, MAX_LIST)).await {
            Ok(Some((StatusCode::OK, body))) => revision::of_list(&body),
            Ok(_) | Err(_) => None,
        }
    }

    /// Requests a path. `None` if the answer is incomplete or too large.
    async fn get(&mut self, path: &str, max_bytes: usize) -> Option<(StatusCode, Bytes)> {
        let request = Request::get(path)
            .header(header::HOST, self.host.clone())
            .header(header::USER_AGENT, "belay-probe")
            .header(header::ACCEPT, "*/*")
            .body(Empty::new())
            .ok()?;
        let response = self.sender.send_request(request).await.ok()?;
        let status = response.status();
        let body = Limited::new(response.into_body(), max_bytes).collect().await.ok()?;
        Some((status, body.to_bytes()))
    }
}
