//! A policy as users write it. The comments of the fields are what `kubectl explain` shows.
//!
//! Kubernetes refuses a schema that forbids unknown fields, because the API server looks for them itself.

use belay_written::ListOrOne;
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize};

/// The name of the only object that Belay reads.
pub const NAME: &str = "default";

/// Which release of K3s the cluster should run, and when Belay may upgrade it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[schemars(!deny_unknown_fields)]
pub struct PolicySpec {
    /// The channel to follow, such as stable or v1.36, or file for what another cluster publishes. Name either this or version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub channel: Option<String>,
    /// The release to run, such as v1.36.5+k3s1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// How long a release waits after the server first saw it. Default: 7d for a channel, 0s for a version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub minimum_age: Option<String>,
    /// When an upgrade may stop K3s. Default: at any time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub window: Option<WindowSpec>,
    /// Days without upgrades, in the time zone of the window.
    #[serde(default, skip_serializing_if = "Vec::is_empty", deserialize_with = "list_or_nothing")]
    pub freeze: Vec<FreezeSpec>,
    /// If true, Belay writes the plan and waits for `belay auto approve`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub approval: Option<bool>,
    /// Risks that do not block an upgrade, each as RULE=REASON@DATE.
    #[serde(default, skip_serializing_if = "Vec::is_empty", deserialize_with = "texts")]
    pub accept: Vec<String>,
    /// Nodes that keep their version, such as one that is switched off at night.
    #[serde(default, skip_serializing_if = "Vec::is_empty", deserialize_with = "texts")]
    pub without: Vec<String>,
    /// How long all gates must keep saying yes before a run commits. Default: 60s.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub soak: Option<String>,
    /// Drains each node before it is stopped, for at most this long, such as 5m. Default: no drain.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub drain: Option<String>,
    /// The agents that go first: names, or label selectors such as site=office. Default: one of each processor and system.
    #[serde(default, skip_serializing_if = "Vec::is_empty", deserialize_with = "texts")]
    pub canary: Vec<String>,
    /// How many agents may be stopped at the same time, such as 3 or 25%. Default: 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at_once: Option<NumberOrText>,
    /// If true, Belay tries the upgrade on a clone before the window, and does not upgrade if that fails.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rehearse: Option<bool>,
    /// Publishes a release to other clusters when it has run here for this long, such as 3d. Default: never.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub publish_after: Option<String>,
    /// If true, Belay also reboots the nodes that ask for it, in a window without an upgrade.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reboot: Option<bool>,
    /// If true, each node first updates its system with its hook for that. It needs `reboot`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub update: Option<bool>,
    /// A directory of the server that gets a second copy of the backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup_to: Option<String>,
    /// Regular backups, at any time of day. With this key, Belay also removes old ones. A policy may have it without a release.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backups: Option<BackupsSpec>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, expecting = "keys such as {every: 1d}")]
#[schemars(!deny_unknown_fields)]
pub struct BackupsSpec {
    /// How often, from 1h to 31d. Default: 1d.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub every: Option<String>,
    /// For how many days the last backup of each stays. Default: 7.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keep_daily: Option<i32>,
    /// The same for weeks. Default: 4.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keep_weekly: Option<i32>,
    /// The same for months. Default: 6.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keep_monthly: Option<i32>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[schemars(!deny_unknown_fields)]
pub struct WindowSpec {
    /// The days on which the window opens, such as sat. Default: every day.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "texts_if_any")]
    pub days: Option<Vec<String>>,
    /// When it opens, such as "02:00".
    pub start_time: String,
    /// When it closes. A time before startTime is on the next day.
    pub end_time: String,
    /// A name such as Europe/Berlin. Default: UTC.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time_zone: Option<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[schemars(!deny_unknown_fields)]
pub struct FreezeSpec {
    /// The first day, such as 2026-12-20.
    pub from: String,
    /// The last day.
    pub to: String,
    /// The reason, for messages.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub why: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, derive_more::Display)]
#[serde(untagged, expecting = "a number such as 3, or a share such as 25%")]
pub enum NumberOrText {
    Number(i64),
    Text(String),
}

impl JsonSchema for NumberOrText {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        "NumberOrText".into()
    }

    fn json_schema(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
        schemars::json_schema!({ "x-kubernetes-int-or-string": true })
    }
}

fn list_or_nothing<'de, D: Deserializer<'de>, T: Deserialize<'de>>(deserializer: D) -> Result<Vec<T>, D::Error> {
    Ok(Option::deserialize(deserializer)?.unwrap_or_default())
}

fn texts_if_any<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Vec<String>>, D::Error> {
    Ok(Option::deserialize(deserializer)?.map(ListOrOne::into_list))
}

fn texts<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<String>, D::Error> {
    Ok(texts_if_any(deserializer)?.unwrap_or_default())
}
