//! Reads the Helm charts of a release. Go embeds their archives unchanged in the K3s executable (`pkg/static/stage.go` in K3s).

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{Read, Seek};

use belay_charts::{ChartArchive, GZIP_MAGIC, Reads};
use belay_facts::Digest;
use belay_journal::{at_low_priority, durable};
use serde::{Deserialize, Serialize};

use super::Release;
use super::build_info::{K3S, find_map, read_programs};

#[derive(Serialize, Deserialize)]
struct CacheEntry {
    sha256: Digest,
    /// The Belay version that wrote this entry. Another version may analyze templates more accurately.
    belay: String,
    charts: BTreeMap<String, Reads>,
}

impl Release {
    /// Returns the values that each chart reads, by chart name. Unpacking takes seconds, so the result is cached next
    /// to the binary.
    pub async fn charts(&self) -> BTreeMap<String, Reads> {
        let (binary, belay) = (self.path.clone(), env!("CARGO_PKG_VERSION").to_owned());
        let cache_file = binary.with_extension("charts.json");
        let entry = std::fs::read(&cache_file).ok().and_then(|json| serde_json::from_slice::<CacheEntry>(&json).ok());
        if let Some(entry) = entry.filter(|entry| entry.sha256 == self.digest && entry.belay == belay) {
            return entry.charts;
        }
        log::info!("Reading the charts in {} …", self.tag);
        let charts = tokio::task::spawn_blocking(at_low_priority(move || find_charts(|| File::open(&binary).ok())))
            .await
            .unwrap_or_default();
        let entry = CacheEntry { sha256: self.digest, belay, charts };
        // If the result cannot be cached, the next command unpacks the binary again.
        let _ = durable::replace(&cache_file, &serde_json::to_vec(&entry).unwrap_or_default(), 0o600);
        entry.charts
    }
}

fn find_charts<R: Read + Seek>(open: impl Fn() -> Option<R>) -> BTreeMap<String, Reads> {
    let mut found: BTreeMap<String, Option<Reads>> = BTreeMap::new();
    read_programs(open, &[K3S], |_, program| {
        find_map::<()>(program, GZIP_MAGIC, |_, bytes| {
            let chart = ChartArchive::read(bytes)?;
            let reads = chart.reads();
            // If the binary contains two versions of a chart, there is no way to know which one K3s installs.
            found
                .entry(chart.name)
                .and_modify(|other| drop(other.take_if(|it| Some(&*it) != reads.as_ref())))
                .or_insert(reads);
            None
        });
    });
    found.into_iter().filter_map(|(name, reads)| Some((name, reads?))).collect()
}

#[cfg(test)]
mod tests {
    use std::io::{Cursor, Write as _};

    use ruzstd::encoding::{CompressionLevel, compress_to_vec};

    use super::*;

    fn tar_of(files: &[(&str, &[u8])]) -> Vec<u8> {
        let mut archive = tar::Builder::new(Vec::new());
        for (name, content) in files {
            let mut header = tar::Header::new_gnu();
            header.set_size(content.len() as u64);
            archive.append_data(&mut header, name, *content).unwrap();
        }
        archive.into_inner().unwrap()
    }

    fn chart(name: &str, value: &str) -> Vec<u8> {
        let (about, template) = (format!("{{name: {name}, version: 1.0.0}}"), format!("{{{{ .Values.{value} }}}}"));
        let mut packer = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        packer
            .write_all(&tar_of(&[("a/Chart.yaml", about.as_bytes()), ("a/templates/b", template.as_bytes())]))
            .unwrap();
        packer.finish().unwrap()
    }

    #[test]
    fn a_chart_is_found_wherever_it_lies_unless_the_program_has_two_of_its_name() {
        for padding in [0, 512 * 1024 - 30, 1024 * 1024 - 30] {
            let program =
                [GZIP_MAGIC.to_vec(), vec![0; padding], chart("front", "a"), chart("twice", "a"), chart("twice", "b")]
                    .concat();
            let binary = compress_to_vec(tar_of(&[(K3S, &program)]).as_slice(), CompressionLevel::Uncompressed);
            let found = find_charts(|| Some(Cursor::new(&binary)));
            assert_eq!((found.len(), found["front"].has("a"), found["front"].has("b")), (1, true, false));
        }
    }
}
