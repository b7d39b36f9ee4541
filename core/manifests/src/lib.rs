//! Finds the objects in manifests, each with its line number. YAML and JSON are parsed; templates are scanned line by line.
//!
//! The edge crates find and read the files; `core/checks` knows which APIs a release removes. This is a separate crate so that
//! `belay-helper`, which runs on the nodes and never reads manifests, does not link this parser.

mod chart_file;
mod listed_chart;
mod manifest_object;
mod templated;

pub use chart_file::ChartFile;
pub use listed_chart::ListedChart;
pub use manifest_object::{NotYaml, Written};
pub use templated::Templated;
