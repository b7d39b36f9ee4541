//! Reads and writes the JSON files beside the journals. A damaged file is an error, so that it is never mistaken for a
//! missing one.

use std::io::ErrorKind;
use std::path::Path;

use belay_journal::durable;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::records::error::RunError;
use crate::records::run_dir::file_error;

/// `None` if there is no such file.
pub(crate) fn read<T: DeserializeOwned>(path: &Path) -> Result<Option<T>, RunError> {
    match std::fs::read(path) {
        Ok(bytes) => serde_json::from_slice(&bytes)
            .map(Some)
            .map_err(|source| RunError::Damaged { path: path.to_owned(), source }),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(file_error("could not read", path)(error)),
    }
}

/// Replaces the file atomically, and makes its directory.
pub(crate) fn write(path: &Path, value: &impl Serialize) -> Result<(), RunError> {
    let dir_created = path.parent().map_or(Ok(()), |dir| durable::create_dir(dir, 0o700));
    let written = dir_created.and_then(|()| durable::replace(path, &serde_json::to_vec_pretty(value)?, 0o600));
    written.map_err(file_error("could not write", path))
}
