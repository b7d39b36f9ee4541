use belay_facts::K3sVersion;
use belay_policy::{UpgradePolicy, line_of, read_policy_file};
use jiff::Timestamp;
use jiff::tz::TimeZoneDatabase;

pub const MANUAL: &str = include_str!("../../../../docs/auto/README.md");

pub fn policy_of_manual() -> &'static str {
    MANUAL.split("```").find_map(|block| block.strip_prefix("yaml\n")).unwrap()
}

/// The first key of `spec` is in line 4.
pub fn file_with(spec: &str) -> String {
    format!("apiVersion: upgrade.belay/v1alpha1\nkind: UpgradePolicy\nspec:\n  {}\n", spec.replace('\n', "\n  "))
}

pub fn read(text: &str) -> Result<UpgradePolicy, (u64, String)> {
    let spec = read_policy_file(text).map_err(|error| (error.line, error.why))?;
    UpgradePolicy::of_spec(&spec, &TimeZoneDatabase::bundled()).map_err(|wrong| (line_of(text, wrong.field), wrong.why))
}

pub fn at(text: &str) -> Timestamp {
    text.parse().unwrap()
}

pub fn tag(version: &str) -> K3sVersion {
    format!("v{version}+k3s1").parse().unwrap()
}
