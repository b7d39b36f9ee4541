//! Reads the channel file that another cluster has published.

use belay_policy::ChannelFile;

use super::origin::{Location, Origin};
use super::read::read_location;

/// Why no release could be read from a channel file.
#[derive(Debug, thiserror::Error)]
pub enum ChannelFileError {
    /// The network or the server is unavailable, possibly only temporarily.
    #[error("the channel file could not be read: {0}")]
    Unanswered(String),
    #[error("the channel file cannot be used: {0}")]
    Wrong(String),
}

/// `place` is a path or an https address. No error repeats the address, because it may hold a token.
///
/// # Errors
/// If it is missing or cannot be read.
pub async fn read_channel_file(place: &str) -> Result<ChannelFile, ChannelFileError> {
    let wrong = |why: &str| ChannelFileError::Wrong(why.to_owned());
    let at = match place.trim().parse::<Origin>() {
        Ok(Origin::Web(url)) if url.scheme() == "https" => Location::Url(url.into()),
        Ok(Origin::Directory(path)) if path.is_absolute() => Location::Path(path),
        _ => return Err(wrong("BELAY_CHANNEL_FILE must be an absolute path or an https URL")),
    };
    let bytes = read_location(&at, ChannelFile::LONGEST + 1).await.map_err(|error| {
        let why = match &at {
            Location::Url(url) => error.to_string().replace(url, "its server"),
            Location::Path(_) => error.to_string(),
        };
        if error.is_transient() { ChannelFileError::Unanswered(why) } else { ChannelFileError::Wrong(why) }
    })?;
    if bytes.len() > ChannelFile::LONGEST {
        return Err(wrong(&format!("it is longer than {} bytes", ChannelFile::LONGEST)));
    }
    let text = belay_config::decoded(&bytes).ok_or_else(|| wrong("it is not UTF-8"))?;
    ChannelFile::read(&text).map_err(ChannelFileError::Wrong)
}
