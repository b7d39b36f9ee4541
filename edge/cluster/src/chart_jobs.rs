//! The jobs with which K3s' Helm controller installs charts. These are the add-ons of K3s, such as Traefik, and the
//! charts of users.

use belay_facts::ChartJob;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{ContainerStatus, Pod};
use kube::ResourceExt as _;
use kube::api::ListParams;

use crate::{Api, ClusterError, Read};

/// The label with the name of the chart, which the controller puts on a job and its pods.
pub(crate) const CHART: &str = "helmcharts.helm.cattle.io/chart";
/// The names of jobs that install a chart begin with this. Jobs that remove one are called `helm-delete-…`.
pub(crate) const INSTALL_PREFIX: &str = "helm-install-";
const JOB: &str = "batch.kubernetes.io/job-name";
/// Helm prints the reason of a failure at the end of its log.
const LAST_LINES: &str = "tailLines=20&limitBytes=32768";

impl Api {
    /// All jobs that install a chart and have not finished, sorted by name.
    pub async fn chart_jobs(&self) -> Result<Vec<ChartJob>, ClusterError> {
        let mut jobs = self.install_jobs().await?;
        jobs.retain(|job| !has_condition(job, "Complete"));
        if jobs.is_empty() {
            return Ok(Vec::new());
        }
        let pods = self.pods_of_chart_jobs().await?;
        let mut found: Vec<ChartJob> = jobs.iter().map(|job| chart_job(job, &pods)).collect();
        found.sort();
        Ok(found)
    }

    pub(crate) async fn pods_of_chart_jobs(&self) -> Result<Vec<Pod>, ClusterError> {
        let pods = kube::Api::<Pod>::all(self.client.clone());
        self.pages(Read::Pods, &pods, &ListParams::default().match_any().labels(CHART)).await
    }

    /// All jobs that install a chart, or have installed it.
    pub(crate) async fn install_jobs(&self) -> Result<Vec<Job>, ClusterError> {
        let labelled = ListParams::default().match_any().labels(CHART);
        let mut jobs = self.pages(Read::Jobs, &kube::Api::<Job>::all(self.client.clone()), &labelled).await?;
        jobs.retain(|job| job.name_any().starts_with(INSTALL_PREFIX));
        Ok(jobs)
    }

    /// Helm's error in the log of a failing job, or else its last line; empty if the log cannot be read.
    pub async fn last_log_line(&self, job: &ChartJob) -> String {
        let Some((namespace, name)) = job.name.split_once('/') else { return String::new() };
        let of_job = ListParams::default().labels(&format!("{JOB}={name}"));
        let pods = kube::Api::<Pod>::namespaced(self.client.clone(), namespace);
        let pods = self.pages(Read::Pods, &pods, &of_job).await.unwrap_or_default();
        let Some(pod) = pods.iter().max_by_key(|pod| pod.creation_timestamp()) else { return String::new() };
        // If the container is running again, the previous one has logged the reason.
        for previous in ["true", "false"] {
            let name = pod.name_any();
            let path = format!("/api/v1/namespaces/{namespace}/pods/{name}/log?previous={previous}&{LAST_LINES}");
            if let Ok((status, text)) = self.get("reading the log of a job", &path, 64 * 1024).await
                && status.is_success()
                && let Some(line) = error_in(&text)
                // The kubelet answers this with 200 if the container has been removed.
                && !line.starts_with("unable to retrieve container logs")
            {
                return line;
            }
        }
        String::new()
    }
}

pub(crate) fn has_condition(job: &Job, condition: &str) -> bool {
    let conditions = job.status.iter().filter_map(|status| status.conditions.as_ref()).flatten();
    conditions.filter(|found| found.type_ == condition).any(|found| found.status == "True")
}

fn chart_job(job: &Job, pods: &[Pod]) -> ChartJob {
    let (namespace, name) = (job.namespace().unwrap_or_default(), job.name_any());
    let of_job = |pod: &&Pod| pod.namespace().as_ref() == Some(&namespace) && pod.labels().get(JOB) == Some(&name);
    // The job that this one replaced had the same name. Its pod keeps running for 30 s, and exits with an error if it is killed.
    let is_owned_by_job =
        |pod: &&Pod| pod.owner_references().iter().all(|owner| Some(&owner.uid) == job.metadata.uid.as_ref());
    let containers = || {
        let statuses = pods.iter().filter(of_job).filter(is_owned_by_job).filter_map(|pod| pod.status.as_ref());
        statuses.filter_map(|status| status.container_statuses.as_ref()).flatten()
    };
    // The job counts the pods that have failed permanently. The last of them may still exist, and its containers are then counted
    // too, so take the higher number.
    let failed_pods = job.status.as_ref().and_then(|status| status.failed).and_then(|n| u32::try_from(n).ok());
    ChartJob {
        name: format!("{namespace}/{name}"),
        failures: containers().map(failures).fold(0, u32::saturating_add).max(failed_pods.unwrap_or(0)),
        given_up: has_condition(job, "Failed"),
        waits: containers().find_map(waiting_reason).unwrap_or_default(),
    }
}

/// How often a container has exited with an error. Its last exit counts in addition to the restarts, until it is restarted.
fn failures(container: &ContainerStatus) -> u32 {
    let restarts = u32::try_from(container.restart_count).unwrap_or(0);
    let current_state = container.state.as_ref();
    let last_exit = current_state.and_then(|state| state.terminated.as_ref()).or_else(|| {
        let is_waiting = current_state.is_some_and(|state| state.waiting.is_some());
        if is_waiting { container.last_state.as_ref()?.terminated.as_ref() } else { None }
    });
    restarts.saturating_add(u32::from(last_exit.is_some_and(|end| end.exit_code != 0)))
}

fn waiting_reason(container: &ContainerStatus) -> Option<String> {
    let waiting = container.state.as_ref()?.waiting.as_ref()?;
    let words = [waiting.reason.as_deref(), waiting.message.as_deref()];
    Some(words.into_iter().flatten().collect::<Vec<_>>().join(": "))
}

/// Helm's error can span several lines. The lines of the job's own script start with `+`.
fn error_in(log: &str) -> Option<String> {
    let lines: Vec<&str> = log.lines().map(str::trim).filter(|line| !line.is_empty()).collect();
    let Some(first) = lines.iter().rposition(|line| line.starts_with("Error:")) else {
        return lines.last().map(|line| (*line).to_owned());
    };
    Some(lines.into_iter().skip(first).take_while(|line| !line.starts_with('+')).collect::<Vec<_>>().join(" "))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn job(conditions: &Value) -> Job {
        let metadata = json!({ "name": "helm-install-traefik", "namespace": "kube-system" });
        serde_json::from_value(json!({ "metadata": metadata, "status": { "conditions": conditions } })).unwrap()
    }

    fn pod(restarts: i32, state: &Value, last: &Value) -> Pod {
        let container = json!({ "name": "helm", "image": "klipper-helm", "imageID": "", "ready": false,
            "restartCount": restarts, "state": state, "lastState": last });
        serde_json::from_value(json!({ "metadata": { "name": "helm-install-traefik-abcde", "namespace": "kube-system",
            "labels": { JOB: "helm-install-traefik" } }, "status": { "containerStatuses": [container] } }))
        .unwrap()
    }

    #[test]
    fn each_failure_of_a_container_counts_once() {
        let failed = json!({ "terminated": { "exitCode": 1 } });
        let waiting = json!({ "waiting": { "reason": "CrashLoopBackOff", "message": "back-off 20s" } });
        let running = json!({ "running": {} });
        for (pod, failures) in [
            (pod(0, &running, &json!({})), 0),
            (pod(0, &failed, &json!({})), 1),
            (pod(0, &waiting, &failed), 1),
            (pod(1, &running, &failed), 1),
            (pod(2, &waiting, &failed), 3),
            (pod(0, &json!({ "terminated": { "exitCode": 0 } }), &json!({})), 0),
        ] {
            assert_eq!(chart_job(&job(&json!([])), std::slice::from_ref(&pod)).failures, failures, "{pod:?}");
        }
        let job_facts = chart_job(&job(&json!([{ "type": "Failed", "status": "True" }])), &[pod(2, &waiting, &failed)]);
        assert!(job_facts.given_up && job_facts.waits == "CrashLoopBackOff: back-off 20s", "{job_facts:?}");
        assert_eq!(chart_job(&job(&json!([])), &[]).waits, "", "a job whose pod has not been created yet");
    }

    #[test]
    fn helms_error_is_found_also_if_the_script_goes_on() {
        assert_eq!(
            error_in("+ helm upgrade\nError: UPGRADE FAILED:\n  no ports\n+ exit\n").unwrap(),
            "Error: UPGRADE FAILED: no ports"
        );
        assert_eq!(error_in("one\ntwo\n\n").unwrap(), "two");
    }

    #[test]
    fn the_killed_pod_of_a_replaced_job_is_no_failure_of_the_new_one() {
        let mut job = job(&json!([]));
        job.metadata.uid = Some("new".into());
        let pods = ["old", "new"].map(|uid| {
            let mut pod = pod(0, &json!({ "terminated": { "exitCode": 137 } }), &json!({}));
            pod.metadata.owner_references = serde_json::from_value(json!([{ "uid": uid }])).unwrap();
            pod
        });
        assert_eq!(chart_job(&job, &pods).failures, 1);
    }
}
