//! Reads the record of a Helm release: JSON that is gzipped and then base64-encoded, and that contains the applied objects as one YAML
//! string. Apart from that, only the chart's name and versions are read, because the values and the chart's files may contain secrets.

use std::borrow::Cow;
use std::io::Read as _;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use belay_facts::ReleaseChart;
use flate2::bufread::GzDecoder;
use serde::Deserialize;

/// The maximum size of a stored record. etcd accepts at most 1.5 MiB.
const MAX_RECORD_BYTES: usize = 4 * 1024 * 1024;
/// The maximum size of a decompressed record. The largest charts need a quarter of it.
const MAX_DECOMPRESSED_BYTES: usize = 32 * 1024 * 1024;
/// The maximum decompressed size of all records of a cluster, which takes a few seconds on a slow node. Anyone who can write Secrets
/// could store records that grow a thousandfold.
const MAX_TOTAL_DECOMPRESSED_BYTES: usize = 1024 * 1024 * 1024;
/// How many unstable APIs of one release are kept.
const MAX_APIS: usize = 200;
/// How many characters of a chart's name or version are kept.
const MAX_TEXT: usize = 256;

/// The fields of a record that Belay reads.
#[derive(Deserialize)]
struct Record<'a> {
    /// Helm leaves it out if the chart has no objects.
    #[serde(borrow, default)]
    manifest: Cow<'a, str>,
    chart: Option<Chart>,
}

#[derive(Deserialize)]
struct Chart {
    metadata: Option<Metadata>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Metadata {
    name: Option<String>,
    version: Option<String>,
    app_version: Option<String>,
    kube_version: Option<String>,
}

/// What is kept of a record.
#[derive(Debug, Default)]
pub(crate) struct Content {
    /// The APIs in its manifest that are not stable, such as `policy/v1beta1 PodDisruptionBudget`.
    pub apis: Vec<String>,
    /// Without the release's namespace and name, which the record's labels have.
    pub chart: Option<ReleaseChart>,
}

/// `None` if the record cannot be read. `total_decompressed` is the size of all records so far, and this record is added to it.
pub(crate) fn content(record: &[u8], total_decompressed: &mut usize) -> Option<Content> {
    if record.len() > MAX_RECORD_BYTES || *total_decompressed > MAX_TOTAL_DECOMPRESSED_BYTES {
        return None;
    }
    let packed = STANDARD.decode(record.trim_ascii()).ok()?;
    // Records from early versions of Helm 3 are not compressed.
    let json = if packed.starts_with(b"{") { Some(packed) } else { gunzip(&packed, MAX_DECOMPRESSED_BYTES) };
    // A record that could not be decompressed counts with the maximum size.
    *total_decompressed += json.as_ref().map_or(MAX_DECOMPRESSED_BYTES, Vec::len);
    let json = json?;
    let record: Record<'_> = serde_json::from_slice(&json).ok()?;
    let mut apis = named_apis(&record.manifest);
    apis.retain(|api| !is_stable(api.split(' ').next().unwrap_or_default().as_bytes()));
    apis.truncate(MAX_APIS);
    let metadata = record.chart.and_then(|chart| chart.metadata).unwrap_or_default();
    let chart = ReleaseChart {
        chart: bounded(metadata.name),
        version: bounded(metadata.version),
        app_version: bounded(metadata.app_version),
        kube_version: bounded(metadata.kube_version),
        ..ReleaseChart::default()
    };
    Some(Content { apis, chart: Some(chart) })
}

/// Truncates a long string. The ellipsis prevents part of a version range from being mistaken for the whole range.
fn bounded(text: Option<String>) -> String {
    let text = text.unwrap_or_default();
    if text.len() > MAX_TEXT { text.chars().take(MAX_TEXT).chain(['…']).collect() } else { text }
}

/// Unpacks a gzip file. `None` if it is not one, or if its content is larger than `max_bytes`.
fn gunzip(gzip: &[u8], max_bytes: usize) -> Option<Vec<u8>> {
    let mut decompressed = Vec::new();
    GzDecoder::new(gzip).take(max_bytes as u64 + 1).read_to_end(&mut decompressed).ok()?;
    (decompressed.len() <= max_bytes).then_some(decompressed)
}

/// Returns `apiVersion kind` from the top-level keys of every document, sorted and without duplicates.
#[must_use]
pub fn named_apis(text: &str) -> Vec<String> {
    let mut found = Vec::new();
    let (mut version, mut kind) = (None, None);
    for line in text.lines().chain(["---"]) {
        if line.starts_with("---") {
            if let (Some(version), Some(kind)) = (version.take(), kind.take()) {
                found.push(format!("{version} {kind}"));
            }
            (version, kind) = (None, None);
        } else if let Some(value) = line.strip_prefix("apiVersion:") {
            version = Some(plain(value));
        } else if let Some(value) = line.strip_prefix("kind:") {
            kind = Some(plain(value));
        }
    }
    found.sort();
    found.dedup();
    found
}

fn plain(value: &str) -> String {
    value.split(" #").next().unwrap_or_default().trim().trim_matches(['"', '\'']).to_owned()
}

/// Whether the version is stable, such as `v1` or `apps/v2`. Kubernetes does not remove stable versions.
pub(crate) fn is_stable(api_version: &[u8]) -> bool {
    let version = api_version.rsplit(|byte| *byte == b'/').next().unwrap_or_default();
    version.strip_prefix(b"v").is_some_and(|number| number.iter().all(u8::is_ascii_digit))
}

#[cfg(test)]
mod tests;
