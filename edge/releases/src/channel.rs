use belay_facts::K3sVersion;

use super::web::{client, get};
use super::{ReleaseError, answer};

/// The channel server of the K3s project, which install.sh asks as well.
pub const CHANNELS: &str = "https://update.k3s.io/v1-release/channels";

/// Asks a channel server for the release that a channel names. The server answers with a redirect whose last part is
/// the tag.
///
/// # Errors
/// If the server does not answer, or the redirect does not end with a K3s version.
pub async fn resolve_channel(server: &str, channel: &str) -> Result<K3sVersion, ReleaseError> {
    let fail = |why: String| ReleaseError::Channel(channel.to_owned(), why);
    if channel.is_empty() || !channel.chars().all(|c| c.is_ascii_alphanumeric() || ".-_".contains(c)) {
        return Err(fail("it is neither a release tag nor the name of a channel".to_owned()));
    }
    let url = format!("{}/{channel}", server.trim_end_matches('/'));
    let response = get(&client(false)?, &url)
        .await
        .map_err(|error| ReleaseError::ChannelRequest(channel.to_owned(), Box::new(error)))?;
    let location = response.headers().get("location").and_then(|value| value.to_str().ok()).unwrap_or_default();
    answer::named_in(location)
        .ok_or_else(|| fail(format!("{url} did not redirect to a release (location: `{location}`)")))
}
