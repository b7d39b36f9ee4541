//! Compares the configuration of a node with what a release understands, and proposes changes.

pub(crate) mod arguments;
pub(crate) mod diff;
pub(crate) mod fix;
pub(crate) mod patch;
pub(crate) mod shared_settings;
