//! Finds source files.

use std::fs;
use std::path::{Path, PathBuf};

/// Returns all Rust files below `dir`, sorted.
///
/// # Errors
/// If a directory cannot be read.
pub fn rust_files(dir: &Path) -> Result<Vec<PathBuf>, String> {
    files_below(dir, &["rs"])
}

/// Returns all files below `dir` that have one of these extensions, sorted.
///
/// # Errors
/// If a directory cannot be read.
pub fn files_below(dir: &Path, extensions: &[&str]) -> Result<Vec<PathBuf>, String> {
    let mut found = Vec::new();
    let mut todo = vec![dir.to_owned()];
    while let Some(dir) = todo.pop() {
        for entry in fs::read_dir(&dir).map_err(|error| format!("{}: {error}", dir.display()))? {
            let path = entry.map_err(|error| format!("{}: {error}", dir.display()))?.path();
            if path.is_dir() {
                todo.push(path);
            } else if path.extension().is_some_and(|extension| extensions.iter().any(|it| extension == *it)) {
                found.push(path);
            }
        }
    }
    found.sort();
    Ok(found)
}
