use std::error::Error as _;
use std::time::Duration;

use belay_system::web::{error_with_causes, innermost_cause, trusting_tls};
use reqwest::redirect::Policy;

use super::ReleaseError;

/// An HTTP client. With `follow` it follows redirects, but never from https to http.
pub(crate) fn client(follow: bool) -> Result<reqwest::Client, ReleaseError> {
    let policy = if follow {
        Policy::custom(|attempt| {
            let secure = attempt.previous().iter().any(|url| url.scheme() == "https");
            if secure && attempt.url().scheme() != "https" {
                attempt.error(InsecureRedirect)
            } else if attempt.previous().len() > 8 {
                attempt.error("too many redirects")
            } else {
                attempt.follow()
            }
        })
    } else {
        Policy::none()
    };
    reqwest::Client::builder()
        .tls_backend_preconfigured(trusting_tls())
        .redirect(policy)
        .connect_timeout(Duration::from_secs(15))
        .read_timeout(Duration::from_secs(60))
        .user_agent(concat!("belay/", env!("CARGO_PKG_VERSION")))
        .build()
        .map_err(|error| ReleaseError::Unreachable("the network".to_owned(), error_with_causes(&error)))
}

#[derive(Debug, thiserror::Error)]
#[error("a redirect from https to plain http")]
struct InsecureRedirect;

pub(crate) async fn get(client: &reqwest::Client, url: &str) -> Result<reqwest::Response, ReleaseError> {
    send(client.get(url), url).await
}

pub(crate) async fn send(request: reqwest::RequestBuilder, url: &str) -> Result<reqwest::Response, ReleaseError> {
    let response = request.send().await.map_err(|error| {
        if std::iter::successors(error.source(), |&cause| cause.source()).any(|cause| cause.is::<InsecureRedirect>()) {
            ReleaseError::Downgrade(url.to_owned())
        } else {
            ReleaseError::Unreachable(url.to_owned(), innermost_cause(&error))
        }
    })?;
    let status = response.status();
    if status.is_success() || status.is_redirection() {
        Ok(response)
    } else {
        Err(ReleaseError::Status { url: url.to_owned(), status: status.as_u16() })
    }
}

/// Waits before the next attempt. The delay doubles with each interruption.
pub(crate) async fn pause(breaks: u32) {
    let first = Duration::from_millis(if cfg!(test) { 1 } else { 1000 });
    tokio::time::sleep(first * 2u32.pow(breaks)).await;
}

/// Whether a file that begins like this is HTML or XML.
pub(crate) fn is_page(beginning: &str) -> bool {
    beginning.trim_start_matches('\u{feff}').trim_start().starts_with('<')
}
