//! Evaluates the APIServices and GitOps objects during the soak. A change in Git can break them too, so the health check fails only if
//! the evidence points to the upgrade. Any other failure is reported as an open issue.

use std::collections::BTreeMap;
use std::time::Duration;

use belay_facts::shorten;
use belay_steps::{LeftOpen, OpenKind};
use belay_vitals::{Blame, Health, HealthBaseline, HealthKind, HealthReading};
use serde_json::json;

use crate::GateResult;

/// What the health check has seen since K3s was started.
#[derive(Debug, Default)]
pub struct ObjectHealthGate {
    /// Exempts an APIService whose backend was changed by its owner.
    pub blame: Blame,
    began: Option<Duration>,
    /// By the name of the object, or of the kind if it cannot be listed.
    failures: BTreeMap<String, Failure>,
}

#[derive(Clone, Debug)]
struct Failure {
    since: Duration,
    says: String,
    blames_upgrade: bool,
}

impl ObjectHealthGate {
    /// Evaluates one reading. A failing object gets the `grace` period to recover, as many do after API downtime.
    pub fn judge(
        &mut self,
        before: &HealthBaseline,
        reading: &HealthReading,
        now: Duration,
        grace: Duration,
    ) -> GateResult {
        let began = *self.began.get_or_insert(now);
        self.observe(before, reading, now);
        let blamed: Vec<&str> =
            self.failures.values().filter(|it| it.blames_upgrade).map(|it| it.says.as_str()).collect();
        if let [first, more @ ..] = blamed.as_slice() {
            let more = if more.is_empty() { String::new() } else { format!(" ({} more objects fail)", more.len()) };
            return GateResult::NotYet { says: format!("{first}{more}"), evidence: json!({ "failures": blamed }) };
        }
        // With a busy repository, some object may always have failed a moment ago.
        let is_recent = |it: &&Failure| now < it.since.min(began + grace) + grace;
        if let Some(recent) = self.failures.values().find(is_recent) {
            return GateResult::Working { says: recent.says.clone() };
        }
        let unknown = before.unread.iter().map(|(kind, why)| left_open(kind, unread(kind, why)));
        let open: Vec<LeftOpen> =
            self.failures.iter().map(|(name, it)| left_open(name, it.says.clone())).chain(unknown).collect();
        if open.is_empty() {
            let says = "APIServices and GitOps objects are as healthy as before".to_owned();
            return GateResult::Yes { says, evidence: json!({ "objects": before.healthy.len() }) };
        }
        GateResult::yes_except("No failure of an APIService or a GitOps object points to the upgrade", &open)
    }

    /// Gives failures that start from now on the full grace period again.
    pub const fn restart_grace(&mut self) {
        self.began = None;
    }

    /// Replaces `failures` with those in this reading. A failure that continues keeps its start time.
    fn observe(&mut self, before: &HealthBaseline, reading: &HealthReading, now: Duration) {
        let earlier = std::mem::take(&mut self.failures);
        let removed_apis = before.removed_apis(reading);
        let failure = |name: &String, says, blames_upgrade| {
            (name.clone(), Failure { since: earlier.get(name).map_or(now, |it| it.since), says, blames_upgrade })
        };
        let unserved = reading.unserved.iter().map(|kind| (kind, "the API no longer serves that kind"));
        let unknown = reading.unread.iter().map(|(kind, why)| (kind, why.as_str())).chain(unserved);
        self.failures.extend(unknown.map(|(kind, why)| failure(kind, unread(kind, why), false)));
        for name in before.healthy.keys() {
            let state = reading.objects.get(name);
            let is_unknown =
                state.is_none() && HealthKind::of(name).is_some_and(|it| reading.unread.contains_key(&it.kind));
            match state.map(|state| (state, &state.health)) {
                Some((state, Health::Unhealthy(why))) => {
                    let says = format!("{name} is no longer healthy: {}", shorten(why));
                    let blames_upgrade =
                        before.blames_upgrade(name, state, &removed_apis) && self.blame.excuse(name).is_none();
                    self.failures.extend([failure(name, says, blames_upgrade)]);
                }
                Some((_, Health::Healthy)) => {}
                // The object was deleted.
                None if !is_unknown => {}
                // Flux reports neither success nor failure while it tries again.
                Some((_, Health::Undecided)) | None => {
                    self.failures.extend(earlier.get(name).map(|it| (name.clone(), it.clone())))
                }
            }
        }
    }
}

fn unread(kind: &str, why: &str) -> String {
    format!("the {kind} objects could not be compared: {why}")
}

fn left_open(name: &str, says: String) -> LeftOpen {
    let resource = HealthKind::of(name).map(|kind| format!("{}.{}", kind.resource, kind.group)).unwrap_or_default();
    let command = match name.split_once(' ').map(|(_, path)| path.split_once('/').ok_or(path)) {
        Some(Ok((namespace, name))) => format!("-n {namespace} describe {resource} {name}"),
        Some(Err(name)) => format!("describe {resource} {name}"),
        None => format!("get {resource} -A"),
    };
    LeftOpen {
        what: OpenKind::Object,
        name: name.to_owned(),
        says,
        next: format!("check {name}: k3s kubectl {command}"),
    }
}

#[cfg(test)]
mod tests {
    use belay_steps::Evidence;

    use super::*;

    const GRACE: Duration = Duration::from_secs(90);

    fn reading(status: &str, message: &str) -> HealthReading {
        let conditions = json!([{ "type": "Ready", "status": status, "message": message }]);
        let object =
            json!({ "metadata": { "namespace": "shop", "name": "till" }, "status": { "conditions": conditions } });
        HealthReading {
            objects: [HealthKind::of("HelmRelease").unwrap().read(&object)].into(),
            ..HealthReading::default()
        }
    }

    /// The result for each reading, which has its second.
    fn results(readings: &[(u64, HealthReading)]) -> Vec<String> {
        let (before, mut gate) = (reading("True", "").into_baseline(), ObjectHealthGate::default());
        let judge = |(at, reading): &(u64, HealthReading)| match gate.judge(
            &before,
            reading,
            Duration::from_secs(*at),
            GRACE,
        ) {
            GateResult::Yes { evidence, .. } => {
                Evidence::shown_in(&evidence).left_open.map_or("passes".to_owned(), |open| open[0].next.clone())
            }
            GateResult::Working { .. } => "waits".to_owned(),
            GateResult::NotYet { says, .. } | GateResult::No { says, .. } => says,
        };
        readings.iter().map(judge).collect()
    }

    #[test]
    fn a_failure_without_a_sign_is_left_open_unless_it_ends() {
        let (failed, retrying) = (reading("False", "no route to host"), reading("Unknown", ""));
        assert_eq!(
            results(&[
                (0, retrying.clone()),
                (10, failed),
                (99, retrying.clone()),
                (100, retrying),
                (101, reading("True", ""))
            ]),
            [
                "passes",
                "waits",
                "waits",
                "check HelmRelease shop/till: k3s kubectl -n shop describe helmreleases.helm.toolkit.fluxcd.io till",
                "passes"
            ]
        );
    }

    #[test]
    fn a_sign_never_passes_until_the_object_is_healthy_or_deleted() {
        let failed = reading("False", "field not declared in schema");
        let unread = HealthReading {
            unread: [("HelmRelease".to_owned(), "HTTP 500".to_owned())].into(),
            ..HealthReading::default()
        };
        let fails = "HelmRelease shop/till is no longer healthy: field not declared in schema";
        assert_eq!(
            results(&[(0, failed), (500, reading("Unknown", "")), (600, unread), (700, HealthReading::default())]),
            [fails, fails, fails, "passes"]
        );
    }

    #[test]
    fn a_kind_that_cannot_be_listed_is_no_pass() {
        let unserved = HealthReading { unserved: ["HelmRelease".to_owned()].into(), ..HealthReading::default() };
        assert_eq!(
            results(&[(0, unserved.clone()), (90, unserved)]),
            ["waits", "check HelmRelease: k3s kubectl get helmreleases.helm.toolkit.fluxcd.io -A"]
        );
    }
}
