//! An entry of `ConfigFacts::unreadable`, which `facts/v1` stores as `PATH: REASON`.

const SEPARATOR: &str = ": ";

#[must_use]
pub fn entry(path: &str, reason: impl std::fmt::Display) -> String {
    format!("{path}{SEPARATOR}{reason}")
}

#[must_use]
pub fn path(entry: &str) -> Option<&str> {
    entry.split_once(SEPARATOR).map(|(path, _)| path)
}
