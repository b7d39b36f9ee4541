//! Reads a file that may be absent. Only "not found" means absent: after any other error its content is unknown.

use std::io;
use std::path::Path;

/// `None` if the thing does not exist.
pub(crate) fn if_exists<T>(read: io::Result<T>) -> io::Result<Option<T>> {
    match read {
        Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => Ok(None),
        read => read.map(Some),
    }
}

/// Empty if there is no such file. A name that is not UTF-8, such as that of a mount, does not hide the other lines.
pub(crate) fn text_or_empty(path: &Path) -> io::Result<String> {
    Ok(String::from_utf8_lossy(&if_exists(std::fs::read(path))?.unwrap_or_default()).into_owned())
}
