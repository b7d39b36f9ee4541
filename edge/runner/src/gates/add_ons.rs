//! Have the rollouts finished that the release began?
//!
//! K3s applies its manifests some time after it is ready, and a Deployment keeps its old pod while the new one cannot start.
//! So the number of ready pods proves nothing about the new add-ons.

use std::time::{Duration, Instant};

use belay_cluster::{ClusterError, Rollout};
use belay_facts::{ImageName, Workload};
use belay_plan::{CHART_JOBS, DNS_DEPLOYMENT, Replaced};
use belay_vitals::full_name;
use serde_json::json;

use super::unsettled::Unsettled;
use super::{Answer, Expectation, servers};
use crate::session::Session;

/// How long K3s may take to begin with an add-on that the plan expects it to replace. If it never does, the user has taken
/// that add-on over, which is no fault of the release.
const BEGINS_WITHIN: Duration = Duration::from_secs(60);

pub async fn ask(session: &mut Session, expected: &Expectation) -> Answer {
    judge(session, expected).await.unwrap_or_else(Answer::not_yet)
}

async fn judge(session: &mut Session, expected: &Expectation) -> Result<Answer, ClusterError> {
    let api = session.cluster.api().await?;
    // The images are read first. A rollout that begins between the two reads is then seen in the second.
    let awaited = awaited(session, expected).await?;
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
    let waited = session.cluster.since_start.add_ons_asked.get_or_insert_with(Instant::now).elapsed();
    Ok(match awaited {
        Some(add_on) => {
            Answer::Working { says: format!("K3s has not replaced {add_on}"), late: waited >= BEGINS_WITHIN }
        }
        None => Answer::Yes { says: "every rollout of an add-on has finished".to_owned(), evidence: json!({}) },
    })
}

/// Whether the release must finish the rollout of this workload. It need not heal one that lacked pods before the run, or
/// that was stuck before the stop with the images of before the run.
fn counts(workload: &str, before: &[Workload], now: &[Workload], unsettled: &Unsettled) -> bool {
    let find = |all: &[Workload]| all.iter().find(|it| full_name(it) == workload).cloned();
    let (was, is) = (find(before), find(now));
    let has_new_images = was.as_ref().map(|it| &it.images) != is.as_ref().map(|it| &it.images);
    was.is_none_or(|was| was.ready >= was.desired) && (has_new_images || !unsettled.rollouts.contains(workload))
}

/// An add-on that still has the image of the version that has just been stopped.
async fn awaited(session: &mut Session, expected: &Expectation) -> Result<Option<String>, ClusterError> {
    let mut replaced: Vec<Replaced> = session.add_ons.iter().flat_map(|add_ons| add_ons.replaced.clone()).collect();
    // Each server applies its manifests itself. The other add-ons follow a controller, which may run on any server.
    if expected.goes_back || !servers::all_have_version(session, expected).await? {
        replaced.retain(|add_on| add_on.workload == DNS_DEPLOYMENT);
    }
    let api = session.cluster.api().await?;
    let workloads = api.workloads().await?;
    let has_jobs = replaced.iter().any(|add_on| add_on.workload == CHART_JOBS);
    let charts = if has_jobs { api.charts().await? } else { Vec::new() };
    let of_workloads = workloads.iter().flat_map(|it| it.images.iter().map(|image| (full_name(it), image)));
    let of_jobs = charts.iter().filter_map(|chart| Some((CHART_JOBS.to_owned(), chart.job_image.as_ref()?)));
    let is_outgoing = |(workload, image): &(String, &String)| {
        let image = ImageName::parse(image).map(|image| image.to_string());
        replaced.iter().any(|it| {
            it.workload == *workload && image.as_ref() == Some(if expected.goes_back { &it.to } else { &it.from })
        })
    };
    Ok(of_workloads.chain(of_jobs).find(is_outgoing).map(|(workload, _)| workload))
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
}
