//! The inventory of installed software: one line with numbers, and with details a line for each entry.

use belay_checks::InstalledSoftware;
use belay_facts::{ReleaseChart, WorkloadImage};

use crate::{Mark, Style, count};

/// The width of the labels in the list.
const COLUMN: usize = 8;

#[must_use]
pub fn software_text(software: &InstalledSoftware, style: Style) -> String {
    let InstalledSoftware { add_ons, other_images, helm_releases, undecoded_releases } = software;
    let images = add_ons.as_ref().zip(other_images.as_ref()).map(|(known, others)| {
        let known = count(known.len(), "known add-on", "known add-ons");
        format!("{known} · {}", count(others.len(), "other image", "other images"))
    });
    let releases =
        helm_releases.as_ref().map(|it| count(it.len() + undecoded_releases.len(), "Helm release", "Helm releases"));
    let images = images.unwrap_or_else(|| "images unknown".to_owned());
    let releases = releases.unwrap_or_else(|| "Helm releases unknown".to_owned());
    let mut text = style.paragraph(Mark::Known, &format!("installed software: {images} · {releases}"));
    if style.brief {
        return text;
    }
    let row = |label: &str, entry: String| style.row(label, COLUMN, &entry);
    text.extend(add_ons.iter().flatten().map(|it| row("add-on", format!("{it} ({})", it.workload))));
    text.extend(helm_releases.iter().flatten().map(|it| row("release", release_entry(it))));
    text.extend(undecoded_releases.iter().map(|it| row("release", format!("{it}: its record could not be decoded"))));
    text.extend(other_images.iter().flatten().map(|it| row("image", image_entry(it))));
    text
}

fn release_entry(release: &ReleaseChart) -> String {
    let ReleaseChart { namespace, name, chart, version, app_version, kube_version } = release;
    let more = [(", appVersion ", app_version), (", kubeVersion ", kube_version)];
    let more = more.into_iter().filter(|(_, value)| !value.is_empty());
    more.fold(format!("{namespace}/{name}: chart {chart} {version}"), |all, (field, value)| {
        all + field + value.as_str()
    })
}

fn image_entry(WorkloadImage { name, tag, workload, .. }: &WorkloadImage) -> String {
    if tag.is_empty() { format!("{name} ({workload})") } else { format!("{name}:{tag} ({workload})") }
}
