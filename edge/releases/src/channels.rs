use std::path::Path;

use belay_checks::Channel;

use super::web::{client, get};
use super::{ReleaseError, answer};

/// Reads the list of all channels. `from` is the address of a channel server or, for machines without a network, a file
/// with its answer.
///
/// # Errors
/// If the server cannot be reached, the file cannot be read, or the content is not a list of channels.
pub async fn channels(from: &str) -> Result<Vec<Channel>, ReleaseError> {
    let text = if from.starts_with("http://") || from.starts_with("https://") {
        let response = get(&client(true)?, from).await?;
        response.text().await.map_err(|error| ReleaseError::Unreachable(from.to_owned(), error.to_string()))?
    } else {
        let path = Path::new(from.strip_prefix("file://").unwrap_or(from));
        let failed =
            |source| ReleaseError::File { what: "could not read the channels in", path: from.to_owned(), source };
        belay_system::share::access(path, |path| std::fs::read_to_string(path)).map_err(failed)?
    };
    answer::channels(&text).map_err(|why| ReleaseError::NoChannels { from: from.to_owned(), why })
}
