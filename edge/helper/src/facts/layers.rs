use std::fs;
use std::path::Path;

use belay_wire::Work;

/// What containerd is writing into its store: layers of an archive, or of an image that it pulls.
pub(crate) fn layers_being_stored(data_dir: &Path) -> Vec<Work> {
    let store = data_dir.join("agent/containerd/io.containerd.content.v1.content/ingest");
    let begun = fs::read_dir(store).into_iter().flatten().flatten();
    let layers = begun.filter_map(|entry| {
        let done = fs::metadata(entry.path().join("data")).ok()?.len();
        let text = |name: &str| fs::read_to_string(entry.path().join(name)).ok();
        // `k8s.io/12/layer-sha256:3f2a…`
        let what = text("ref").unwrap_or_else(|| entry.file_name().to_string_lossy().into_owned());
        let what = what.rsplit('/').next().unwrap_or_default().chars().take(32).collect::<String>();
        let total = text("total").and_then(|total| total.trim().parse().ok()).unwrap_or(0);
        Some(Work { doing: format!("storing {what}"), done, total })
    });
    let mut layers: Vec<Work> = layers.collect();
    layers.sort_by(|a, b| a.doing.cmp(&b.doing));
    layers
}
