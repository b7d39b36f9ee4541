//! Compares the security settings of a node before and after an upgrade, and decides which regressions trigger a rollback. A
//! "control" is one expectation from `controls.toml`, such as that anonymous authentication is off.

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::ports::compare_ports;
use crate::{ACCEPT_PREFIX, Control, Reading, compare_services, controls};

const ADMINS: &str = "cluster-admins";
const CIS_OF_ADMINS: &str = "5.1.1";

/// How the posture of a node differs after an upgrade.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Comparison {
    pub worse: Vec<Change>,
    pub better: Vec<Change>,
    /// Neither better nor worse.
    pub different: Vec<Change>,
    /// How many controls have the same result as before. The ports count as one, and so do the administrators.
    pub same: usize,
    /// The controls that could not be read at one of the two times.
    pub unknown: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Change {
    pub control: String,
    /// Its number in K3s' CIS benchmark.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cis: Option<String>,
    pub says: String,
    #[serde(default)]
    pub effect: Effect,
    /// The name for `--accept`, if this change can fail the health check.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub accept: Option<String>,
}

/// What a change means for the run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Effect {
    /// The change fails the health check, and so triggers a rollback.
    GoesBack,
    Accepted,
    /// The user's configuration requests it. The old version would start with the same configuration, so a rollback would not help.
    Configured,
    /// The change is only reported.
    #[default]
    #[serde(other)]
    Shown,
}

/// Compares two readings of one node. `accepted` contains the names that the user has accepted. A value that is unknown in either
/// reading never counts as a change.
#[must_use]
pub fn compare(before: &Reading, now: &Reading, accepted: &[String]) -> Comparison {
    let mut comparison = compare_services(before, now.services.as_ref(), accepted);
    let mut reported_keys = BTreeSet::new();
    let mut neutral_changes = Vec::new();
    for control in controls().iter().filter(|control| !before.lacks(&control.reads) && !now.lacks(&control.reads)) {
        let (Some(old), Some(new)) = (before.values.get(&control.reads), now.values.get(&control.reads)) else {
            comparison.unknown.push(control.name.clone());
            continue;
        };
        let values = format!("{}: {} → {}", control.reads, or_none(old), or_none(new));
        let change = |says| Change::shown(control.name.clone(), control.cis.clone(), says);
        if control.is_worse(old, new) {
            comparison.worse.push(with_effect(change(format!("{} ({values})", control.fails)), control, now, accepted));
            reported_keys.insert(&control.reads);
        } else if control.is_met_by(new) && !control.is_met_by(old) {
            comparison.better.push(change(format!("{} ({values})", control.holds)));
            reported_keys.insert(&control.reads);
        } else {
            comparison.same += 1;
            if old != new {
                neutral_changes.push((&control.reads, Change { cis: None, ..change(values) }));
            }
        }
    }
    // Several controls may read the same value. Its change is reported only once.
    for (key, change) in neutral_changes {
        if reported_keys.insert(key) {
            comparison.different.push(change);
        }
    }
    compare_ports(before, now, accepted, &mut comparison);
    if !now.without.contains("kube-apiserver") {
        compare_admins(before, now, &mut comparison);
    }
    comparison.worse.sort_by_key(|change| change.effect != Effect::GoesBack);
    comparison
}

/// Sets the effect of a regression. It triggers a rollback only if the control is part of the health check (`gate`), and the user
/// has neither configured nor accepted it.
fn with_effect(change: Change, control: &Control, now: &Reading, accepted: &[String]) -> Change {
    if now.configured.get(&control.reads).is_some_and(|configured_value| !control.is_met_by(configured_value)) {
        Change { effect: Effect::Configured, ..change }
    } else if control.gate {
        change.for_gate(format!("{ACCEPT_PREFIX}{}", control.name), accepted)
    } else {
        change
    }
}

/// Anyone may bind a role during the run, so a change of administrators never triggers a rollback.
fn compare_admins(before: &Reading, now: &Reading, comparison: &mut Comparison) {
    let (Some(old), Some(new)) = (&before.admins, &now.admins) else {
        return comparison.unknown.push(ADMINS.to_owned());
    };
    let change = |says| Change::shown(ADMINS.to_owned(), Some(CIS_OF_ADMINS.to_owned()), says);
    comparison.worse.extend(new.difference(old).map(|who| change(format!("{who} has become cluster-admin"))));
    comparison.better.extend(old.difference(new).map(|who| change(format!("{who} is no longer cluster-admin"))));
    comparison.same += usize::from(old == new);
}

fn or_none(value: &str) -> &str {
    if value.is_empty() { "none" } else { value }
}

impl Change {
    pub(crate) const fn shown(control: String, cis: Option<String>, says: String) -> Self {
        Self { control, cis, says, effect: Effect::Shown, accept: None }
    }

    /// Makes this change trigger a rollback, unless `name` is among the names that the user has accepted.
    pub(crate) fn for_gate(self, name: String, accepted: &[String]) -> Self {
        let effect = if accepted.contains(&name) { Effect::Accepted } else { Effect::GoesBack };
        Self { effect, accept: Some(name), ..self }
    }
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.says)?;
        if let Some(cis) = &self.cis {
            write!(f, ", CIS {cis}")?;
        }
        match self.effect {
            Effect::Accepted => f.write_str("; accepted"),
            Effect::Configured => f.write_str("; set by your configuration"),
            Effect::GoesBack | Effect::Shown => Ok(()),
        }
    }
}

impl Comparison {
    /// The changes that trigger a rollback.
    pub fn going_back(&self) -> impl Iterator<Item = &Change> {
        self.worse.iter().filter(|change| change.effect == Effect::GoesBack)
    }

    /// Avoids a rollback if a Service was exposed by its owner. `cause` receives its name, such as `Service kube-system/traefik`.
    pub fn excuse_services(&mut self, cause: impl Fn(&str) -> Option<String>) {
        for change in self.worse.iter_mut().filter(|change| change.effect == Effect::GoesBack) {
            let service = change.control.strip_prefix(crate::services::SERVICE);
            if let Some(cause) = service.and_then(|name| cause(&format!("Service kube-system/{name}"))) {
                change.effect = Effect::Shown;
                change.says = format!("{} after {cause}", change.says);
            }
        }
    }

    /// Why the release must be rolled back, or `None` if it can stay.
    #[must_use]
    pub fn cause(&self) -> Option<String> {
        let causes: Vec<&str> = self.going_back().map(|change| change.says.as_str()).collect();
        (!causes.is_empty()).then(|| causes.join("; "))
    }

    /// The `--accept` options that would avoid the rollback.
    #[must_use]
    pub fn accept_options(&self) -> String {
        let names: BTreeSet<&String> = self.going_back().filter_map(|change| change.accept.as_ref()).collect();
        names.into_iter().map(|name| format!("--accept '{name}=REASON@DATE'")).collect::<Vec<_>>().join(" ")
    }

    /// Such as `1 worse, 2 better, 41 unchanged`.
    #[must_use]
    pub fn summary(&self) -> String {
        let counts = [
            (self.worse.len(), "worse"),
            (self.better.len(), "better"),
            (self.different.len(), "changed"),
            (self.same, "unchanged"),
            (self.unknown.len(), "not read"),
        ];
        let parts = counts.into_iter().filter(|(count, _)| *count > 0).map(|(count, what)| format!("{count} {what}"));
        parts.collect::<Vec<_>>().join(", ")
    }
}
