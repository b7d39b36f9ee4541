//! Turns the result of a step, which the journal calls its `proof`, into one line of text.

use belay_facts::Span;
use belay_steps::{Show, StepKind, stored};
use serde_json::Value;

use crate::quantity::short_digest;
use crate::{count, duration, size};

/// Summarises the result of a step in one line. The result comes from a helper that may have another version, so missing fields are
/// left out.
#[must_use]
pub fn proof_summary(kind: StepKind, proof: &Value, with_details: bool) -> String {
    let parts = kind.declaration().shows.iter().filter(|shown| with_details || !shown.is_detail).map(|shown| {
        let value = stored::shown(shown, proof)?;
        let words = match shown.show {
            Show::Text => value.as_str().map(str::to_owned),
            Show::Number => value.as_u64().map(|number| number.to_string()),
            Show::Digest => value.as_str().map(short_digest),
            Show::Bytes => value.as_u64().map(size),
            Show::SomeBytes => value.as_u64().filter(|bytes| *bytes > 0).map(size),
            Show::Span => value.as_str().and_then(|text| text.parse::<Span>().ok()).map(duration),

            Show::Level => value.as_str().map(|level| level_words(level).to_owned()),
            Show::Objects => value.as_array().map(|objects| count(objects.len(), "object", "objects")),
            Show::Leftovers => value.as_array().and_then(|paths| kept_files(kind, paths)),
        };
        Some(shown.words.replace("{}", &words?))
    });
    let mut line = String::new();
    for part in parts.flatten() {
        // `… in /path` and `… is sha256:…` follow what they are about without a comma.
        let joined = part.starts_with("in ") || part.starts_with("is ") || part.starts_with("after ");
        if !line.is_empty() {
            line.push_str(if joined { " " } else { ", " });
        }
        line.push_str(&part);
    }
    line
}

/// Describes the verification level of a backup.
#[must_use]
pub fn level_words(level: &str) -> &str {
    match level {
        "decrypts" => "decrypts with the cluster's token",
        "boots" => "K3s starts from it",
        other => other,
    }
}

/// Names the kinds of files that stay on the node. Their paths are in the step's result.
fn kept_files(kind: StepKind, paths: &[Value]) -> Option<String> {
    let (binary, data) = match kind {
        StepKind::Commit => ("previous binary", "rollback copy"),
        _ => ("unused binary", "a copy of the discarded data"),
    };
    let name = |path: &str| match path.rsplit('/').next()? {
        name if name.starts_with(".k3s.belay-") => Some(binary),
        name if name.starts_with("server.belay-") => Some(data),
        _ if path.contains("/backups/") => Some("backup"),
        _ => None,
    };
    let names: Vec<&str> = paths.iter().filter_map(Value::as_str).map(|path| name(path).unwrap_or(path)).collect();
    (!names.is_empty()).then(|| names.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_proof_of_an_unknown_form_gives_an_empty_summary() {
        for &kind in StepKind::ALL {
            for proof in [json!(null), json!([1]), json!({"digest": 3, "took": "soon", "lost": "x"})] {
                assert_eq!(proof_summary(kind, &proof, true), "", "{kind}");
            }
        }
    }

    #[test]
    fn kept_files_are_named() {
        let proof = json!({"stays": ["/usr/local/bin/.k3s.belay-r", "/var/lib/rancher/k3s/server.belay-r",
            "/var/lib/belay/node/backups/r"]});
        assert_eq!(proof_summary(StepKind::Commit, &proof, true), "kept previous binary, rollback copy, backup");
        assert_eq!(proof_summary(StepKind::Commit, &json!({"stays": []}), true), "");
    }

    #[test]
    fn the_summary_of_a_stop_has_its_state_and_duration() {
        let proof = json!({"active-state": "inactive", "took": "2100ms", "invocation": "x", "boot-id": "b"});
        assert_eq!(proof_summary(StepKind::Stop, &proof, true), "inactive after 2.1 s");
        assert_eq!(proof_summary(StepKind::Stop, &proof, false), "");
    }
}
