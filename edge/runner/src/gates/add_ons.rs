//! Do the add-ons run the release's images, and have their rollouts finished?
//!
//! K3s applies its manifests some time after it is ready, and a Deployment keeps its old pod while the new one cannot start.
//! So the number of ready pods proves nothing about the new add-ons.

use std::time::{Duration, Instant};

use belay_cluster::{ClusterError, Rollout};
use belay_engine::{LeftOpen, OpenKind};
use belay_facts::{AddOn, ImageName, Workload};
use belay_plan::{CHART_JOBS, DNS_DEPLOYMENT, Replaced};
use belay_steps::{Evidence, Unsettled};
use belay_vitals::full_name;
use serde_json::json;

use super::{Answer, Expectation, charts, servers};
use crate::session::Session;

/// How long the gate waits for an add-on that may stay as it is.
const BEGINS_WITHIN: Duration = Duration::from_secs(60);

/// An add-on whose workload does not have the expected image.
struct Missing {
    /// `to` is the expected image.
    add_on: Replaced,
    runs: ImageName,
}

/// For an earlier version it asks this gate and `charts` as one, because each may have to wait for the other.
pub async fn ask(session: &mut Session, expected: &Expectation) -> Answer {
    if !expected.is_earlier {
        return judge(session, expected).await.unwrap_or_else(Answer::not_yet);
    }
    let of_charts = match charts::ask(session, expected).await {
        Answer::Yes { evidence, .. } => Evidence::shown_in(&evidence).left_open,
        waits => return waits,
    };
    match judge(session, expected).await.unwrap_or_else(Answer::not_yet) {
        Answer::Yes { says, evidence } => Answer::yes_except(
            &says,
            &[Evidence::shown_in(&evidence).left_open, of_charts].map(Option::unwrap_or_default).concat(),
        ),
        waits => waits,
    }
}

async fn judge(session: &mut Session, expected: &Expectation) -> Result<Answer, ClusterError> {
    let api = session.cluster.api().await?;
    // The images are read first. A rollout that begins between the two reads is then seen in the second.
    let missing = read_missing(session, expected).await?;
    let (now, rollouts) = (api.workloads().await?, api.rollouts().await?);
    let cluster = session.cluster.before.cluster.as_ref();
    let before = cluster.and_then(|cluster| cluster.workloads.as_deref()).unwrap_or_default();
    let charts = cluster.and_then(|cluster| cluster.charts.as_deref()).unwrap_or_default();
    let is_add_on = |rollout: &&Rollout| {
        let is_of_chart = |release: &String| charts.iter().any(|chart| chart.name.ends_with(&format!("/{release}")));
        rollout.namespace == "kube-system" || rollout.release.as_ref().is_some_and(is_of_chart)
    };
    let unfinished: Vec<String> = (rollouts.iter().filter(is_add_on))
        .filter(|rollout| counts(&rollout.workload, before, &now, &expected.unsettled))
        .map(|it| format!("{} has {} of {} new pods ready", it.workload, it.done, it.wanted))
        .collect();
    if !unfinished.is_empty() {
        return Ok(Answer::NotYet { says: unfinished.join("; "), evidence: json!({ "unfinished": unfinished.len() }) });
    }
    let is_last = servers::all_have_version(session, expected).await?;
    let since_start = &mut session.cluster.since_start;
    // Helm may be about to begin a rollout.
    if let Some(says) = since_start.chart_work.clone() {
        since_start.add_ons_asked = None;
        return Ok(Answer::Working { says, late: false });
    }
    let is_late = since_start.add_ons_asked.get_or_insert_with(Instant::now).elapsed() >= BEGINS_WITHIN;
    let charts_may_fail = session.add_ons.as_ref().is_some_and(|add_ons| add_ons.charts_may_fail);
    let may_stay = |name: &str| expected.lets_stay(name) || charts_may_fail && name == AddOn::TRAEFIK.name;
    Ok(judge_missing(&missing, may_stay, is_last, is_late))
}

/// `is_last`: all servers have the version. `is_late`: K3s has had its time to begin.
fn judge_missing(missing: &[Missing], may_stay: impl Fn(&str) -> bool, is_last: bool, is_late: bool) -> Answer {
    // Each server applies its manifests itself. The other add-ons follow a controller, which may run on any server.
    let due = || missing.iter().filter(|it| is_last || it.add_on.workload == DNS_DEPLOYMENT);
    // A job that has ended runs nothing, whichever image it had.
    let runs = |it: &&Missing| it.add_on.workload != CHART_JOBS;
    // With a third image the add-on was replaced, though not as the release's list says.
    let stays = |it: &&Missing| it.runs.tag() == tag_of(&it.add_on.from) && !may_stay(it.add_on.name());
    if let Some(it) = due().filter(runs).find(stays) {
        let evidence = Evidence { add_on: Some(it.add_on.name().to_owned()), ..Evidence::default() };
        return Answer::NotYet { says: it.left_open().says, evidence: json!(evidence) };
    }
    if let Some(it) = due().next().filter(|_| !is_late) {
        return Answer::Working { says: format!("K3s has not replaced {}", it.add_on.workload), late: false };
    }
    let open: Vec<LeftOpen> = missing.iter().filter(runs).map(Missing::left_open).collect();
    Answer::yes_except("every rollout of an add-on has finished", &open)
}

impl Missing {
    fn left_open(&self) -> LeftOpen {
        let Replaced { workload, to, .. } = &self.add_on;
        let object = workload.to_lowercase().replace(" kube-system", "");
        LeftOpen {
            what: OpenKind::AddOn,
            name: workload.clone(),
            says: format!("{} runs {}, not {}", self.add_on.name(), self.runs.tag(), tag_of(to)),
            next: format!("find out what keeps its image: k3s kubectl -n kube-system describe {object}"),
        }
    }
}

fn tag_of(image: &str) -> &str {
    image.rsplit(':').next().unwrap_or_default()
}

/// Whether the release must finish the rollout of this workload. It need not heal one that lacked pods before the run, or
/// that was stuck before the stop with the images of before the run.
fn counts(workload: &str, before: &[Workload], now: &[Workload], unsettled: &Unsettled) -> bool {
    let find = |all: &[Workload]| all.iter().find(|it| full_name(it) == workload).cloned();
    let (was, is) = (find(before), find(now));
    let has_new_images = was.as_ref().map(|it| &it.images) != is.as_ref().map(|it| &it.images);
    was.is_none_or(|was| was.ready >= was.desired) && (has_new_images || !unsettled.rollouts.contains(workload))
}

async fn read_missing(session: &mut Session, expected: &Expectation) -> Result<Vec<Missing>, ClusterError> {
    let mut replaced: Vec<Replaced> = session.add_ons.iter().flat_map(|add_ons| add_ons.replaced.clone()).collect();
    if expected.goes_back {
        replaced.iter_mut().for_each(|it| std::mem::swap(&mut it.from, &mut it.to));
    }
    let api = session.cluster.api().await?;
    let workloads = api.workloads().await?;
    let has_jobs = replaced.iter().any(|add_on| add_on.workload == CHART_JOBS);
    let charts = if has_jobs { api.charts().await? } else { Vec::new() };
    let of_workloads = workloads.iter().flat_map(|it| it.images.iter().map(|image| (full_name(it), image)));
    let of_jobs = charts.iter().filter_map(|chart| Some((CHART_JOBS.to_owned(), chart.job_image.as_ref()?)));
    let running: Vec<(String, ImageName)> =
        of_workloads.chain(of_jobs).filter_map(|(user, image)| Some((user, ImageName::parse(image)?))).collect();
    let missing = |add_on: Replaced| {
        let wanted = ImageName::parse(&add_on.to)?;
        let images = || {
            running.iter().filter(|(user, it)| *user == add_on.workload && it.short() == wanted.short()).map(|it| &it.1)
        };
        // A user's sidecar may have another version of the same image.
        let has_arrived = add_on.workload != CHART_JOBS && images().any(|it| it.tag() == wanted.tag());
        let runs = images().find(|it| !has_arrived && it.tag() != wanted.tag())?.clone();
        Some(Missing { add_on, runs })
    };
    Ok(replaced.into_iter().filter_map(missing).collect())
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
        assert!(counts(name, &[front(1, "a:1")], &[front(1, "a:1")], &calm), "only its arguments changed");
        assert!(counts(name, &[], &[front(0, "a:2")], &calm), "the release brought it");
        assert!(!counts(name, &[front(1, "a:1")], &[front(1, "a:1")], &stuck));
        assert!(counts(name, &[front(1, "a:1")], &[front(1, "a:2")], &stuck), "it began at the turn of another server");
        assert!(!counts(name, &[front(0, "a:1")], &[front(0, "a:2")], &calm), "it was broken before");
    }

    #[test]
    fn an_add_on_that_stays_is_never_a_plain_yes() {
        let traefik = |runs: &str| {
            let add_on =
                Replaced { workload: "Deployment kube-system/traefik".into(), from: "t:1".into(), to: "t:2".into() };
            [Missing { add_on, runs: ImageName::parse(runs).unwrap() }]
        };
        let open = |answer| match answer {
            Answer::Yes { evidence, .. } => Evidence::shown_in(&evidence).left_open.unwrap().remove(0).says,
            _ => panic!("no yes"),
        };
        assert!(
            matches!(judge_missing(&traefik("t:1"), |_| false, true, true), Answer::NotYet { evidence, .. } if evidence["add-on"] == "traefik")
        );
        assert!(matches!(judge_missing(&traefik("t:1"), |_| true, true, false), Answer::Working { late: false, .. }));
        assert_eq!(open(judge_missing(&traefik("t:1"), |name| name == "traefik", true, true)), "traefik runs 1, not 2");
        assert_eq!(
            open(judge_missing(&traefik("t:1"), |_| false, false, false)),
            "traefik runs 1, not 2",
            "a server is still old"
        );
        assert_eq!(open(judge_missing(&traefik("t:3"), |_| false, true, true)), "traefik runs 3, not 2");
    }
}
