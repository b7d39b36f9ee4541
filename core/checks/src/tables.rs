//! Tables of flags, component arguments, APIs and add-ons, and the versions that have them.

pub(crate) mod add_ons;
pub(crate) mod changed;
pub(crate) mod flags;
pub(crate) mod removed;
pub(crate) mod replacements;
pub(crate) mod software_version;
pub(crate) mod tested;
