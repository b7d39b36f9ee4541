//! Checks that the add-ons run the release's images and that their rollouts have finished.
//!
//! K3s applies its manifests some time after it is ready, and a Deployment keeps its old pod while the new one cannot start. So the
//! number of ready pods says nothing about the new add-ons.

use std::time::Duration;

use belay_facts::{AddOn, Chart, Facts, ImageName, Workload};
use belay_plan::{AddOns, CHART_JOBS, DNS_DEPLOYMENT, Replaced};
use belay_steps::{Evidence, LeftOpen, OpenKind, Unsettled};
use belay_vitals::{Blame, Rollout, full_name};
use serde_json::json;

use crate::{Expectation, GateResult};

/// How long the health check waits for K3s to update an add-on that is allowed to keep its version.
const UPDATE_START_TIMEOUT: Duration = Duration::from_secs(60);

/// The cluster state that the health check has read.
pub struct AddOnReading {
    pub workloads: Vec<Workload>,
    pub charts: Vec<Chart>,
    pub rollouts: Vec<Rollout>,
    pub blame: Blame,
    /// Whether all servers have the expected version.
    pub is_last_server: bool,
}

/// The state that the health check has accumulated since K3s was last started.
#[derive(Default)]
pub struct AddOnGate {
    /// What the `charts` health check was waiting for when it last ran.
    pub chart_work: Option<String>,
    /// When the health check started to wait only for K3s, and no longer for Helm.
    waits_since: Option<Duration>,
}

/// An add-on whose workload does not have the expected image.
struct Missing {
    /// `to` is the expected image.
    add_on: Replaced,
    /// The image that it has instead.
    runs: ImageName,
}

impl AddOnGate {
    /// Evaluates one reading. `before` holds the facts from before the run, and `now` is the time since boot.
    pub fn judge(
        &mut self,
        reading: &AddOnReading,
        before: &Facts,
        planned: Option<&AddOns>,
        expected: &Expectation,
        now: Duration,
    ) -> GateResult {
        let cluster = before.cluster.as_ref();
        let before = cluster.and_then(|cluster| cluster.workloads.as_deref()).unwrap_or_default();
        let charts = cluster.and_then(|cluster| cluster.charts.as_deref()).unwrap_or_default();
        let is_add_on = |rollout: &&Rollout| {
            let is_of_chart =
                |release: &String| charts.iter().any(|chart| chart.name.ends_with(&format!("/{release}")));
            rollout.namespace == "kube-system" || rollout.release.as_ref().is_some_and(is_of_chart)
        };
        let unfinished: Vec<&Rollout> = (reading.rollouts.iter().filter(is_add_on))
            .filter(|rollout| !has_only_grown(rollout, before) && reading.blame.excuse(&rollout.workload).is_none())
            .filter(|rollout| must_finish_rollout(&rollout.workload, before, &reading.workloads, &expected.unsettled))
            .collect();
        if !unfinished.is_empty() {
            let states = unfinished.iter().map(|rollout| {
                format!(
                    "{} has not finished its rollout ({} of {} new pods ready)",
                    rollout.workload, rollout.done, rollout.wanted
                )
            });
            let subjects = unfinished.iter().map(|rollout| rollout.workload.clone()).collect();
            let evidence =
                Evidence { subjects, details: json!({ "unfinished": unfinished.len() }), ..Evidence::default() };
            return GateResult::NotYet { says: states.collect::<Vec<_>>().join("; "), evidence: json!(evidence) };
        }
        // Helm may be about to begin a rollout.
        if let Some(says) = self.chart_work.clone() {
            self.waits_since = None;
            return GateResult::Working { says };
        }
        let is_late = now.saturating_sub(*self.waits_since.get_or_insert(now)) >= UPDATE_START_TIMEOUT;
        let charts_may_fail = planned.is_some_and(|add_ons| add_ons.charts_may_fail);
        let may_stay = |name: &str| expected.lets_stay(name) || charts_may_fail && name == AddOn::TRAEFIK.name;
        judge_missing(
            &find_missing(reading, planned, expected.is_rolling_back),
            may_stay,
            reading.is_last_server,
            is_late,
        )
    }
}

/// The result for the add-ons that lack their expected image. `may_stay` says whether an add-on may keep its old version.
/// `is_last` means that all servers have the expected version. `is_late` means that K3s has had enough time to start the update.
fn judge_missing(missing: &[Missing], may_stay: impl Fn(&str) -> bool, is_last: bool, is_late: bool) -> GateResult {
    // Each server applies its manifests itself. The other add-ons are updated by a controller, which may run on any server.
    let due_updates = || missing.iter().filter(|it| is_last || it.add_on.workload == DNS_DEPLOYMENT);
    // A finished job no longer runs anything, so its image does not matter.
    let is_running = |it: &&Missing| it.add_on.workload != CHART_JOBS;
    // An image that is neither the old nor the expected one means that the add-on was replaced, though not as the release specifies.
    let is_stuck_on_old_image = |it: &&Missing| it.runs.tag() == tag_of(&it.add_on.from) && !may_stay(it.add_on.name());
    // A server on the other version reapplies its own manifests whenever it starts, so the check can fail only on the last server.
    if is_last && let Some(it) = due_updates().filter(is_running).find(is_stuck_on_old_image) {
        let evidence = Evidence {
            add_on: Some(it.add_on.name().to_owned()),
            subjects: vec![it.add_on.workload.clone()],
            ..Evidence::default()
        };
        let says = format!("K3s did not update an add-on: {}", it.left_open(is_last).says);
        return GateResult::NotYet { says, evidence: json!(evidence) };
    }
    if !is_late && let Some(it) = due_updates().next() {
        return GateResult::Working { says: format!("waiting for K3s to update {}", it.add_on.workload) };
    }
    let open: Vec<LeftOpen> = missing.iter().filter(is_running).map(|it| it.left_open(is_last)).collect();
    GateResult::yes_except("all add-on rollouts have finished", &open)
}

impl Missing {
    fn left_open(&self, is_last_server: bool) -> LeftOpen {
        let Replaced { workload, to, .. } = &self.add_on;
        let object = workload.to_lowercase().replace(" kube-system", "");
        LeftOpen {
            what: OpenKind::AddOn,
            name: workload.clone(),
            says: format!("{} runs version {} instead of {}", self.add_on.name(), self.runs.tag(), tag_of(to)),
            next: if is_last_server {
                format!("find out what pins its image: k3s kubectl -n kube-system describe {object}")
            } else {
                "bring all servers to the same version; K3s may change this add-on only then".to_owned()
            },
        }
    }
}

fn tag_of(image: &str) -> &str {
    image.rsplit(':').next().unwrap_or_default()
}

/// Whether a DaemonSet's rollout is unfinished only because a node has joined. That node may never become ready.
fn has_only_grown(rollout: &Rollout, before: &[Workload]) -> bool {
    let earlier = before.iter().find(|it| it.kind == "DaemonSet" && full_name(it) == rollout.workload);
    earlier.is_some_and(|earlier| {
        earlier.desired > 0
            && i64::from(rollout.wanted) > earlier.desired.into()
            && i64::from(rollout.done) >= earlier.desired.into()
    })
}

/// Whether the rollout of this workload must finish. A workload is exempt if it lacked pods before the run, or if its rollout was
/// already stuck before K3s was stopped and its images have not changed.
fn must_finish_rollout(workload: &str, before: &[Workload], now: &[Workload], unsettled: &Unsettled) -> bool {
    let find = |all: &[Workload]| all.iter().find(|it| full_name(it) == workload).cloned();
    let earlier = find(before);
    let current = find(now);
    let has_new_images = earlier.as_ref().map(|it| &it.images) != current.as_ref().map(|it| &it.images);
    earlier.is_none_or(|earlier| earlier.ready >= earlier.desired)
        && (has_new_images || !unsettled.rollouts.contains(workload))
}

/// The planned image changes that have not happened. In a rollback, each change is expected in reverse.
fn find_missing(
    AddOnReading { workloads, charts, .. }: &AddOnReading,
    planned: Option<&AddOns>,
    is_rollback: bool,
) -> Vec<Missing> {
    let mut replaced: Vec<Replaced> = planned.iter().flat_map(|add_ons| add_ons.replaced.clone()).collect();
    if is_rollback {
        replaced.iter_mut().for_each(|it| std::mem::swap(&mut it.from, &mut it.to));
    }
    let of_workloads = workloads.iter().flat_map(|it| it.images.iter().map(|image| (full_name(it), image)));
    let of_jobs = charts.iter().filter_map(|chart| Some((CHART_JOBS.to_owned(), chart.job_image.as_ref()?)));
    let running: Vec<(String, ImageName)> = of_workloads
        .chain(of_jobs)
        .filter_map(|(workload, image)| Some((workload, ImageName::parse(image)?)))
        .collect();
    let missing = |add_on: Replaced| {
        let wanted = ImageName::parse(&add_on.to)?;
        let images = || {
            running
                .iter()
                .filter(|(workload, it)| *workload == add_on.workload && it.short() == wanted.short())
                .map(|it| &it.1)
        };
        // A user's sidecar may have another version of the same image.
        let has_arrived = add_on.workload != CHART_JOBS && images().any(|it| it.tag() == wanted.tag());
        if has_arrived {
            return None;
        }
        let runs = images().find(|it| it.tag() != wanted.tag())?.clone();
        Some(Missing { add_on, runs })
    };
    replaced.into_iter().filter_map(missing).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_release_must_finish_only_the_rollouts_that_it_began() {
        let front = |ready, image: &str| Workload {
            kind: "Deployment".into(),
            namespace: "kube-system".into(),
            name: "front".into(),
            desired: 1,
            ready,
            images: vec![image.to_owned()],
        };
        let name = "Deployment kube-system/front";
        let (calm, stuck) =
            (Unsettled::default(), Unsettled { rollouts: [name.to_owned()].into(), ..Unsettled::default() });
        assert!(must_finish_rollout(name, &[front(1, "a:1")], &[front(1, "a:1")], &calm), "only its arguments changed");
        assert!(must_finish_rollout(name, &[], &[front(0, "a:2")], &calm), "the release brought it");
        assert!(!must_finish_rollout(name, &[front(1, "a:1")], &[front(1, "a:1")], &stuck));
        assert!(
            must_finish_rollout(name, &[front(1, "a:1")], &[front(1, "a:2")], &stuck),
            "it began at the turn of another server"
        );
        assert!(!must_finish_rollout(name, &[front(0, "a:1")], &[front(0, "a:2")], &calm), "it was broken before");
    }

    #[test]
    fn a_daemon_set_need_not_be_ready_on_a_node_that_joined() {
        let before = [Workload {
            kind: "DaemonSet".into(),
            namespace: "kube-system".into(),
            name: "svclb".into(),
            desired: 1,
            ready: 1,
            images: vec![],
        }];
        let rollout = |done| Rollout {
            workload: full_name(&before[0]),
            namespace: String::new(),
            release: None,
            done,
            wanted: 2,
        };
        assert!(has_only_grown(&rollout(1), &before) && !has_only_grown(&rollout(0), &before));
    }

    #[test]
    fn coredns_that_an_old_server_has_put_back_is_a_no_only_at_the_last_server() {
        let add_on = Replaced { workload: DNS_DEPLOYMENT.into(), from: "coredns:1".into(), to: "coredns:2".into() };
        let old = [Missing { add_on, runs: ImageName::parse("coredns:1").unwrap() }];
        assert!(matches!(judge_missing(&old, |_| false, false, false), GateResult::Working { .. }));
        let GateResult::Yes { evidence, .. } = judge_missing(&old, |_| false, false, true) else { panic!("no yes") };
        assert_eq!(Evidence::shown_in(&evidence).left_open.unwrap()[0].says, "coredns runs version 1 instead of 2");
        assert!(matches!(judge_missing(&old, |_| false, true, true), GateResult::NotYet { .. }));
    }

    #[test]
    fn a_pin_is_suspected_only_after_the_last_server() {
        let next = |is_last| {
            let add_on =
                Replaced { workload: "Deployment kube-system/traefik".into(), from: "t:1".into(), to: "t:2".into() };
            let old = [Missing { add_on, runs: ImageName::parse("t:1").unwrap() }];
            let GateResult::Yes { evidence, .. } = judge_missing(&old, |_| true, is_last, true) else {
                panic!("the health check does not pass")
            };
            Evidence::shown_in(&evidence).left_open.unwrap().remove(0).next
        };
        assert_eq!(next(false), "bring all servers to the same version; K3s may change this add-on only then");
        assert_eq!(next(true), "find out what pins its image: k3s kubectl -n kube-system describe deployment/traefik");
    }

    #[test]
    fn an_add_on_that_stays_is_never_a_plain_yes() {
        let traefik = |runs: &str| {
            let add_on =
                Replaced { workload: "Deployment kube-system/traefik".into(), from: "t:1".into(), to: "t:2".into() };
            [Missing { add_on, runs: ImageName::parse(runs).unwrap() }]
        };
        let open = |answer| match answer {
            GateResult::Yes { evidence, .. } => Evidence::shown_in(&evidence).left_open.unwrap().remove(0).says,
            _ => panic!("no yes"),
        };
        assert!(
            matches!(judge_missing(&traefik("t:1"), |_| false, true, true), GateResult::NotYet { evidence, .. } if evidence["add-on"] == "traefik")
        );
        assert!(matches!(judge_missing(&traefik("t:1"), |_| true, true, false), GateResult::Working { .. }));
        assert_eq!(
            open(judge_missing(&traefik("t:1"), |name| name == "traefik", true, true)),
            "traefik runs version 1 instead of 2"
        );
        assert_eq!(
            open(judge_missing(&traefik("t:1"), |_| false, false, false)),
            "traefik runs version 1 instead of 2",
            "a server is still old"
        );
        assert_eq!(open(judge_missing(&traefik("t:3"), |_| false, true, true)), "traefik runs version 3 instead of 2");
    }
}
