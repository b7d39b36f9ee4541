//! Finds the deprecated APIs that are in use, from the API server's metrics.

use std::collections::BTreeSet;

use belay_facts::DeprecatedApi;
use belay_vitals::{Sample, samples};

const METRIC: &str = "apiserver_requested_deprecated_apis";

/// Finds the deprecated APIs that clients have requested since the API server started, in the text of `/metrics`. The
/// list is sorted and has each API once, whatever subresources were requested.
pub(crate) fn parse(metrics: &str) -> Vec<DeprecatedApi> {
    let found: BTreeSet<DeprecatedApi> =
        samples(metrics).filter(|it| it.name == METRIC && it.value >= 1.0).filter_map(api_of).collect();
    found.into_iter().collect()
}

fn api_of(sample: Sample<'_>) -> Option<DeprecatedApi> {
    let removed_release = sample.label("removed_release").unwrap_or_default();
    let removed_minor = removed_release.strip_prefix("1.").and_then(|minor| minor.parse().ok()).unwrap_or(0);
    Some(DeprecatedApi {
        group: sample.label("group").unwrap_or_default(),
        version: sample.label("version")?,
        resource: sample.label("resource")?,
        removed_release,
        removed_minor,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_requested_api_is_read() {
        let text = "# TYPE apiserver_requested_deprecated_apis gauge\n\
            apiserver_requested_deprecated_apis{group=\"\",removed_release=\"\",resource=\"endpoints\",subresource=\"\",version=\"v1\"} 1\n\
            apiserver_storage_objects{resource=\"leases.coordination.k8s.io\"} 2\n";
        let endpoints = DeprecatedApi {
            group: String::new(),
            version: "v1".into(),
            resource: "endpoints".into(),
            removed_release: String::new(),
            removed_minor: 0,
        };
        assert_eq!(parse(text), vec![endpoints]);
    }

    #[test]
    fn each_api_is_listed_once_with_the_minor_that_removes_it() {
        let one = "apiserver_requested_deprecated_apis{group=\"policy\",removed_release=\"1.25\",resource=\"poddisruptionbudgets\",subresource=\"\",version=\"v1beta1\"} 1\n";
        let sub = one.replace("subresource=\"\"", "subresource=\"status\"");
        let found = parse(&format!("{one}{sub}"));
        assert_eq!(found.len(), 1);
        assert_eq!((found[0].removed_minor, found[0].removed_release.as_str()), (25, "1.25"));
    }

    #[test]
    fn lines_with_zero_and_incomplete_lines_are_ignored() {
        let zero = "apiserver_requested_deprecated_apis{group=\"\",resource=\"endpoints\",version=\"v1\"} 0\n";
        let cut = "apiserver_requested_deprecated_apis{group=\"\",resource=\"endp";
        assert!(parse(&format!("{zero}{cut}")).is_empty());
    }
}
