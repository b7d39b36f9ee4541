//! Findings, accepted risks, and errors in knowledge files.

pub(crate) mod accepted;
pub(crate) mod error;
pub(crate) mod finding;
pub(crate) mod subject;
