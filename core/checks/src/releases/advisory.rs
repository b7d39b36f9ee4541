//! Security advisories: the list, its sources, and what an upgrade does to it (docs/manual/advisories.md).

pub(crate) mod balance;
pub(crate) mod component;
mod cvss;
pub(crate) mod entry;
mod in_use;
pub(crate) mod list;
pub(crate) mod osv;
mod range;
pub(crate) mod rating;
pub(crate) mod version;
