use std::io::Read as _;

use flate2::bufread::GzDecoder;
use serde::Deserialize;

use crate::Reads;

/// The first bytes of a chart archive.
pub const GZIP_MAGIC: &[u8] = b"\x1f\x8b\x08";
/// Traefik's CRD chart, the largest chart in K3s, unpacks to less than 2 MiB.
const MAX_UNPACKED: u64 = 32 * 1024 * 1024;

/// A chart as `helm package` writes it.
#[derive(Debug, Default, Deserialize)]
pub struct ChartArchive {
    pub name: String,
    pub version: String,
    #[serde(skip)]
    templates: Vec<String>,
}

impl ChartArchive {
    /// Reads the chart at the start of these bytes. `None` if they are not a chart, or if the chart is incomplete.
    #[must_use]
    pub fn read(bytes: &[u8]) -> Option<Self> {
        let mut archive = tar::Archive::new(GzDecoder::new(bytes).take(MAX_UNPACKED));
        let mut chart = None;
        let mut templates = Vec::new();
        for entry in archive.entries().ok()? {
            let mut entry = entry.ok()?;
            let mut content = Vec::new();
            entry.read_to_end(&mut content).ok()?;
            let (path, text) = (entry.path_bytes(), String::from_utf8_lossy(&content));
            match String::from_utf8_lossy(&path).trim_start_matches("./").split_once('/') {
                Some((_, "Chart.yaml")) => chart = serde_saphyr::from_str::<Self>(&text).ok(),
                Some((_, name)) if is_template(name) => templates.push(text.into_owned()),
                _ => {}
            }
        }
        Some(Self { templates, ..chart? })
    }

    /// Returns the values that the chart reads. `None` if Belay cannot analyse its templates.
    #[must_use]
    pub fn reads(&self) -> Option<Reads> {
        Reads::of_templates(&self.templates)
    }
}

/// The notes do not count as a template: Helm only prints them, and they may mention a value to say that it was removed.
pub(crate) fn is_template(name: &str) -> bool {
    name.starts_with("templates/") && !name.ends_with("NOTES.txt")
}
