//! Finds the objects in manifests: in YAML and JSON exactly, in templates by their lines. Each object comes with its
//! line number.
//!
//! The edge crates find and read the files; `core/checks` knows which APIs a release removes. This is a crate of its
//! own because the helper reads objects from a datastore and never from manifests.

mod chart_file;
mod templated;
mod written;

pub use chart_file::ChartFile;
pub use templated::Templated;
pub use written::{NotYaml, Written};
