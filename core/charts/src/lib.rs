//! Helm's charts and records, and which values a chart reads.
//!
//! K3s removes the schema from its charts, so Helm ignores a value in silence when a chart has renamed it. Only the templates
//! tell which names count (ADR 0043).

mod archive;
mod dropped;
mod reads;
mod record;
mod syntax;
mod trace;
mod values;

pub use archive::{ChartArchive, GZIP_MAGIC};
pub use dropped::{dropped_by_chart, dropped_by_table};
pub use reads::Reads;
pub use record::HelmRecord;
pub use values::ChartSettings;
