//! The kinds of storage that must recover before the next node is stopped. They are defined in `storage.yaml`.

use std::collections::BTreeMap;

use belay_checks::ObjectCondition;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// A kind of storage object, and the condition under which such an object is healthy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct StorageKind {
    pub name: String,
    /// The display name.
    pub what: String,
    pub api_version: String,
    pub kind: String,
    /// A CEL expression that is true for a healthy object.
    pub healthy: String,
    /// A CEL expression for another state that does not delay the run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub harmless: Option<String>,
    /// Whether the run waits for an object that is gone.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub must_exist: bool,
}

impl StorageKind {
    /// The kinds that this version knows.
    #[must_use]
    pub fn all() -> Vec<Self> {
        serde_saphyr::from_str(include_str!("../storage.yaml")).unwrap_or_default()
    }

    /// The names of the healthy ones among these objects.
    #[must_use]
    pub fn healthy_among(&self, objects: &BTreeMap<String, Value>) -> Vec<String> {
        let is_healthy = compile_predicate(Some(&self.healthy));
        objects.iter().filter(|(_, object)| is_healthy(object)).map(|(name, _)| name.clone()).collect()
    }

    /// Those of the objects named in `before` that have not recovered, such as `Volume longhorn-system/pvc-1`.
    #[must_use]
    pub fn unwell(&self, before: &[String], now: &BTreeMap<String, Value>) -> Vec<String> {
        let is_healthy = compile_predicate(Some(&self.healthy));
        let is_harmless = compile_predicate(self.harmless.as_deref());
        let is_unhealthy = |name: &&String| {
            now.get(*name).map_or(self.must_exist, |object| !is_healthy(object) && !is_harmless(object))
        };
        before.iter().filter(is_unhealthy).map(|name| format!("{} {name}", self.kind)).collect()
    }
}

fn compile_predicate(expression: Option<&str>) -> impl Fn(&Value) -> bool + use<> {
    let condition = expression.and_then(|expression| ObjectCondition::compile(expression).ok());
    move |object| condition.as_ref().is_some_and(|condition| condition.holds(object).is_ok())
}
