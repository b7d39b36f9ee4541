//! Reads and writes the text of `policy.yaml`.

use belay_user_yaml::{LineError, Spanned, read_tree, read_yaml};
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};

use crate::{Field, NAME, PolicySpec};

const API_VERSION: &str = "upgrade.belay/v1alpha1";
const KIND: &str = "UpgradePolicy";

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct PolicyFile {
    api_version: Spanned<String>,
    kind: Spanned<String>,
    #[serde(default, rename = "metadata")]
    _metadata: IgnoredAny,
    spec: PolicySpec,
    /// `kubectl get -o yaml` writes it.
    #[serde(default, rename = "status")]
    _status: IgnoredAny,
}

#[derive(Serialize)]
struct OnlySpec<'a> {
    spec: &'a PolicySpec,
}

/// The keys for which an empty value is the same as omitting the key.
const MAY_BE_EMPTY: [&str; 6] = ["metadata", "status", "freeze", "accept", "without", "why"];

/// # Errors
/// If the text is not a policy or has an unknown key. The error includes the line.
pub fn read_policy_file(text: &str) -> Result<PolicySpec, LineError> {
    let file: PolicyFile = read_yaml(text, &MAY_BE_EMPTY)?;
    for (key, actual, wanted) in [("apiVersion", file.api_version, API_VERSION), ("kind", file.kind, KIND)] {
        if !actual.value.eq_ignore_ascii_case(wanted) {
            let why = format!("`{}` is not supported; use `{key}: {wanted}`", actual.value);
            return Err(LineError { line: actual.referenced.line(), why });
        }
    }
    Ok(file.spec)
}

/// The line of a field in the text of a policy; that of `spec` if the field is missing.
#[must_use]
pub fn line_of(text: &str, field: Field) -> u64 {
    let file = read_tree(text).unwrap_or_default();
    let Some(spec) = file.get("spec") else { return 1 };
    let item = |key, index| spec.get(key).map(|list| list.items().get(index).unwrap_or(list));
    let found = match field {
        Field::Spec(key) => spec.get(key),
        Field::Window(key) => spec.get("window").and_then(|window| window.get(key)),
        Field::Backups(key) => spec.get("backups").and_then(|backups| backups.get(key)),
        Field::Freeze(index) => item("freeze", index),
        Field::Accept(index) => item("accept", index),
    };
    found.unwrap_or(spec).line
}

/// The text of a policy, for `/etc/belay` or for `kubectl apply`.
#[must_use]
pub fn write_policy_file(spec: &PolicySpec) -> String {
    // Serializing strings and lists of strings cannot fail.
    let spec = serde_saphyr::to_string(&OnlySpec { spec }).unwrap_or_default();
    format!("apiVersion: {API_VERSION}\nkind: {KIND}\nmetadata:\n  name: {NAME}\n{spec}")
}
