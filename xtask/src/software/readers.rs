//! Finds the tested Kubernetes versions in each project's document. A document in another form gives no range.

use belay_checks::{SoftwareVersion, TestedRange};

pub(super) struct Reader {
    /// As in `core/checks/knowledge/software.toml`.
    pub id: &'static str,
    pub source: &'static str,
    /// Takes the document, and its release if it describes only one.
    pub read: fn(&str, Option<SoftwareVersion>) -> Vec<TestedRange>,
}

pub(super) const READERS: [Reader; 13] = [
    Reader {
        id: "argo-cd",
        source: "https://github.com/argoproj/argo-cd/blob/stable/docs/operator-manual/tested-kubernetes-versions.md",
        read: |text, _| tables(text, "Argo CD version"),
    },
    Reader { id: "calico", source: "https://github.com/tigera/docs/tree/main/calico_versioned_docs", read: calico },
    Reader {
        id: "cert-manager",
        source: "https://github.com/cert-manager/website/blob/master/content/docs/releases/README.md",
        read: |text, _| tables(text, "Release"),
    },
    Reader {
        id: "cilium",
        source: "https://github.com/cilium/cilium/blob/main/Documentation/network/kubernetes/compatibility.rst",
        read: |text, version| first_column(text, "| k8s Version", version),
    },
    Reader {
        id: "cloudnative-pg",
        source: "https://github.com/cloudnative-pg/cloudnative-pg/blob/main/docs/src/supported_releases.md",
        read: |text, _| tables(text, "Version"),
    },
    Reader {
        id: "envoy-gateway",
        source: "https://github.com/envoyproxy/gateway/blob/main/site/content/en/news/releases/matrix.md",
        read: |text, _| tables(text, "Envoy Gateway version"),
    },
    Reader {
        id: "external-secrets",
        source: "https://github.com/external-secrets/external-secrets/blob/main/docs/introduction/stability-support.md",
        read: |text, _| tables(text, "ESO Version"),
    },
    Reader {
        id: "ingress-nginx",
        source: "https://github.com/kubernetes/ingress-nginx/blob/main/README.md",
        read: |text, _| tables(text, "Ingress-NGINX version"),
    },
    Reader { id: "istio", source: "https://endoflife.date/istio", read: |text, _| end_of_life(text) },
    Reader { id: "keda", source: "https://endoflife.date/keda", read: |text, _| end_of_life(text) },
    Reader { id: "kyverno", source: "https://endoflife.date/kyverno", read: |text, _| end_of_life(text) },
    Reader {
        id: "longhorn",
        source: "https://github.com/longhorn/website/tree/master/content/docs",
        read: |text, version| first_column(text, "### Kubernetes Version", version),
    },
    Reader {
        id: "rook",
        source: "https://github.com/rook/rook/blob/master/Documentation/Getting-Started/quickstart.md",
        read: rook,
    },
];

/// From the lowest to the highest Kubernetes minor in the texts.
fn range<'a>(version: Option<SoftwareVersion>, texts: impl IntoIterator<Item = &'a str>) -> Option<TestedRange> {
    let words = texts.into_iter().flat_map(|text| text.split(|c: char| !c.is_ascii_digit() && c != '.'));
    let minors: Vec<u32> = words.filter_map(|word| word.strip_prefix("1.")?.split('.').next()?.parse().ok()).collect();
    Some(TestedRange { version: version?, oldest: *minors.iter().min()?, newest: *minors.iter().max()? })
}

/// Reads the Markdown tables that have the column `release`, except those of releases that are still to come.
fn tables(text: &str, release: &str) -> Vec<TestedRange> {
    let (mut found, mut header, mut is_upcoming) = (Vec::new(), Vec::<&str>::new(), false);
    for line in text.lines() {
        if line.starts_with('#') {
            is_upcoming = line.to_lowercase().contains("upcoming");
        }
        let Some(row) = line.strip_prefix('|').filter(|_| !is_upcoming) else {
            header.clear();
            continue;
        };
        let cells = row.split('|').map(str::trim);
        if header.is_empty() {
            header.extend(cells);
            continue;
        }
        let cells: Vec<(&str, &str)> = header.iter().copied().zip(cells).collect();
        let version = cells.iter().find(|(title, _)| *title == release).and_then(|(_, cell)| release_in(cell));
        let has_minors = |title: &str| ["Kubernetes", "k8s", "Tested"].iter().any(|word| title.contains(word));
        found.extend(range(version, cells.iter().filter(|(title, _)| has_minors(title)).map(|(_, cell)| *cell)));
    }
    found
}

/// Reads `[1.12 LTS][]`, `**v1.15.1**` or `1.30.x`, but no pre-release.
fn release_in(cell: &str) -> Option<SoftwareVersion> {
    let word = cell.split(['[', ']', '*', ' ']).find(|word| !word.is_empty())?;
    SoftwareVersion::parse(word.trim_end_matches(".x")).filter(|_| !word.contains('-'))
}

/// Reads the first column of the table between the line that starts with `start` and the next heading.
fn first_column(text: &str, start: &str, version: Option<SoftwareVersion>) -> Vec<TestedRange> {
    let section = text.lines().skip_while(|line| !line.starts_with(start)).skip(1);
    let section = section.take_while(|line| !line.starts_with(['#', '=']));
    range(version, section.filter_map(|line| line.strip_prefix('|')?.split('|').next())).into_iter().collect()
}

fn calico(text: &str, version: Option<SoftwareVersion>) -> Vec<TestedRange> {
    let after = text.lines().skip_while(|line| !line.contains("against the following Kubernetes versions")).skip(1);
    let list = after.take_while(|line| line.is_empty() || line.starts_with(['-', '*']));
    range(version, list).into_iter().collect()
}

fn rook(text: &str, version: Option<SoftwareVersion>) -> Vec<TestedRange> {
    let sentence = text.lines().find(|line| line.contains("Kubernetes versions") && line.contains(" through "));
    range(version, sentence).into_iter().collect()
}

/// Reads the front matter of a product of endoflife.date.
fn end_of_life(text: &str) -> Vec<TestedRange> {
    let (mut found, mut version) = (Vec::new(), None);
    for (key, value) in text.lines().filter_map(|line| line.trim().split_once(':')) {
        let value = value.split('#').next().unwrap_or_default().trim().trim_matches('"');
        match key {
            "- releaseCycle" => version = SoftwareVersion::parse(value),
            // `1.23+` has no upper bound.
            "supportedKubernetesVersions" | "supportedK8sVersions" if !value.contains('+') => {
                found.extend(range(version, [value]));
            }
            _ => {}
        }
    }
    found
}
