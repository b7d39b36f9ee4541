//! Knowledge bundles that are newer than this build: fetches, verifies and installs them, and verifies them again at
//! each use (ADR 0017). Also reads the user's own OSV files.

mod error;
mod installed;
mod known;
mod osv_files;
mod signed_bundle;
mod store;
mod trusted_key;

#[cfg(test)]
mod tests;

pub use error::BundleError;
pub use installed::Installed;
pub use known::Known;
pub use signed_bundle::SignedBundle;
pub use store::KnowledgeStore;
pub use trusted_key::TrustedKey;
