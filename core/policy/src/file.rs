//! Reads and writes the text of `policy.yaml`.

use std::collections::BTreeMap;

use belay_plan::LineError;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use serde_saphyr::Spanned;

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

#[derive(Serialize, Deserialize)]
struct OnlySpec<T> {
    spec: T,
}

type Lines = BTreeMap<String, Spanned<IgnoredAny>>;

#[derive(Default, Deserialize)]
#[serde(default)]
struct InnerLines {
    window: Lines,
    freeze: Vec<Spanned<IgnoredAny>>,
    accept: Vec<Spanned<IgnoredAny>>,
}

/// # Errors
/// With the line, if the text is no policy or has an unknown key.
pub fn read_policy_file(text: &str) -> Result<PolicySpec, LineError> {
    let file: PolicyFile = serde_saphyr::from_str(text).map_err(|error| LineError::of_yaml(text, &error))?;
    for (key, is, wanted) in [("apiVersion", file.api_version, API_VERSION), ("kind", file.kind, KIND)] {
        if !is.value.eq_ignore_ascii_case(wanted) {
            let why = format!("Belay does not know `{}`; write `{key}: {wanted}`", is.value);
            return Err(LineError { line: is.referenced.line(), why });
        }
    }
    Ok(file.spec)
}

/// The line of a field in the text of a policy; that of `spec` if the field is missing.
#[must_use]
pub fn line_of(text: &str, field: Field) -> u64 {
    let Ok(OnlySpec { spec }) = serde_saphyr::from_str::<OnlySpec<Spanned<Lines>>>(text) else { return 1 };
    let inner = serde_saphyr::from_str::<OnlySpec<InnerLines>>(text).map(|file| file.spec).unwrap_or_default();
    let found = match field {
        Field::Spec(key) => spec.value.get(key),
        Field::Window(key) => inner.window.get(key),
        Field::Freeze(index) => inner.freeze.get(index),
        Field::Accept(index) => inner.accept.get(index),
    };
    found.map_or(spec.referenced.line(), |value| value.referenced.line())
}

/// The text of a policy, for `/etc/belay` or for `kubectl apply`.
#[must_use]
pub fn write_policy_file(spec: &PolicySpec) -> String {
    // Texts and lists of texts can always be written.
    let spec = serde_saphyr::to_string(&OnlySpec { spec }).unwrap_or_default();
    format!("apiVersion: {API_VERSION}\nkind: {KIND}\nmetadata:\n  name: {NAME}\n{spec}")
}
