use std::io::Read as _;

use belay_system::web::error_with_causes;

use super::origin::Location;
use super::{ReleaseError, web};

/// Reads the first `limit` bytes of a small file.
///
/// # Errors
/// If the server cannot be reached or the file cannot be read.
pub async fn read_location(at: &Location, limit: usize) -> Result<Vec<u8>, ReleaseError> {
    let mut bytes = Vec::new();
    match at {
        Location::Path(path) => {
            let failed =
                |source| ReleaseError::File { what: "could not read", path: path.display().to_string(), source };
            let read =
                move |path: &_| std::fs::File::open(path)?.take(limit as u64).read_to_end(&mut bytes).map(|_| bytes);
            return belay_system::share::access(path, read).map_err(failed);
        }
        Location::Url(url) => {
            let mut response = web::get(&web::client(true)?, url).await?;
            let broke = |error: reqwest::Error| ReleaseError::Unreachable(url.clone(), error_with_causes(&error));
            while let Some(chunk) = response.chunk().await.map_err(broke)? {
                bytes.extend_from_slice(&chunk);
                if bytes.len() > limit {
                    bytes.truncate(limit);
                    break;
                }
            }
        }
    }
    Ok(bytes)
}
