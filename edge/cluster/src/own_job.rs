//! Runs a Job that a user wrote to test an application.

use std::time::{Duration, Instant};

use belay_facts::{ChartJob, Span};
use k8s_openapi::api::batch::v1::Job;
use kube::ResourceExt as _;
use kube::api::{DeleteParams, PostParams};
use serde_json::{Value, json};

use crate::Api;

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// After this many seconds Kubernetes itself deletes a finished Job that Belay could not delete.
const TTL_SECONDS: u64 = 60;

impl Api {
    /// Creates the Job, waits until it completes, and deletes it.
    ///
    /// # Errors
    /// Why it did not complete, with the last line of its log.
    pub async fn run_job(&self, check: &str, manifest: &str, within: Span) -> Result<String, String> {
        let job = job_of(check, manifest, within)?;
        let namespace = job.namespace().unwrap_or_else(|| "default".to_owned());
        let jobs = kube::Api::<Job>::namespaced(self.client.clone(), &namespace);
        let created = self.ask("creating the Job", jobs.create(&PostParams::default(), &job)).await;
        let name = created.map_err(|error| error.to_string())?.name_any();
        let began = Instant::now();
        let verdict = loop {
            if let Ok(job) = self.ask("reading the Job", jobs.get(&name)).await
                && let Some(verdict) = verdict(&job)
            {
                break verdict;
            }
            if began.elapsed() >= within.duration() {
                break Err(format!("the Job did not complete within {within}"));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        };
        let verdict = match verdict {
            Ok(()) => Ok("the Job completed".to_owned()),
            Err(why) => {
                let job =
                    ChartJob { name: format!("{namespace}/{name}"), failures: 0, given_up: true, waits: String::new() };
                match self.last_log_line(&job).await {
                    line if line.is_empty() => Err(why),
                    line => Err(format!("{why}: {line}")),
                }
            }
        };
        let _ = self.ask("deleting the Job", jobs.delete(&name, &DeleteParams::background())).await;
        verdict
    }
}

/// Tests whether the text is the manifest of a Job.
///
/// # Errors
/// What is wrong with it.
pub fn ensure_job(check: &str, manifest: &str) -> Result<(), String> {
    job_of(check, manifest, Span::seconds(1)).map(drop)
}

/// The user's Job with a unique name, so that it can run again. It has a deadline, and is deleted even if Belay dies.
fn job_of(check: &str, manifest: &str, within: Span) -> Result<Job, String> {
    let mut job: Value = belay_user_yaml::read_foreign_yaml(manifest)
        .map_err(|error| format!("the manifest cannot be read: {error}"))?;
    let is_job = job.get("kind").is_some_and(|kind| kind == "Job");
    let parts = match job.as_object_mut() {
        Some(parts) if is_job => parts,
        _ => return Err("the manifest is not a Job".to_owned()),
    };
    let metadata = parts.entry("metadata").or_insert_with(|| json!({}));
    if let Some(metadata) = metadata.as_object_mut() {
        for field in ["name", "uid", "resourceVersion", "creationTimestamp"] {
            metadata.remove(field);
        }
        metadata.insert("generateName".to_owned(), json!(format!("belay-{}-", name_part(check))));
        if let Some(labels) = metadata.entry("labels").or_insert_with(|| json!({})).as_object_mut() {
            labels.insert("app.kubernetes.io/managed-by".to_owned(), json!("belay"));
        }
    }
    if let Some(spec) = parts.get_mut("spec").and_then(Value::as_object_mut) {
        spec.insert("ttlSecondsAfterFinished".to_owned(), json!(TTL_SECONDS));
        spec.insert("activeDeadlineSeconds".to_owned(), json!(within.as_seconds().max(1)));
        // Belay does the retries itself, until the check times out.
        spec.entry("backoffLimit").or_insert_with(|| json!(0));
    }
    serde_json::from_value(job).map_err(|error| format!("the manifest is not a valid Job: {error}"))
}

/// Converts the name of a check to a form that is valid in Kubernetes names.
fn name_part(check: &str) -> String {
    let allowed = |c: char| if c.is_ascii_alphanumeric() { c.to_ascii_lowercase() } else { '-' };
    let name: String = check.chars().map(allowed).take(30).collect();
    name.trim_matches('-').to_owned()
}

/// Whether the Job has completed or failed; `None` while it runs.
fn verdict(job: &Job) -> Option<Result<(), String>> {
    let conditions = job.status.as_ref()?.conditions.as_ref()?;
    let true_condition = |kind: &str| conditions.iter().find(|found| found.type_ == kind && found.status == "True");
    if true_condition("Complete").is_some() {
        return Some(Ok(()));
    }
    let failed = true_condition("Failed")?;
    let reason = failed.message.clone().or_else(|| failed.reason.clone()).unwrap_or_default();
    Some(Err(format!("the Job failed ({reason})")))
}

#[cfg(test)]
mod tests {
    use super::*;

    const ORDER: &str = "apiVersion: batch/v1
kind: Job
metadata: {name: order, namespace: shop, labels: {app: order}}
spec:
  ttlSecondsAfterFinished: 86400
  template: {spec: {restartPolicy: Never, containers: [{name: order, image: order}]}}
";

    #[test]
    fn the_job_can_run_again_and_always_ends() {
        let job = job_of("Order №1", ORDER, Span::seconds(90)).unwrap();
        assert_eq!(
            (job.metadata.name.as_ref(), job.metadata.generate_name.as_deref()),
            (None, Some("belay-order--1-"))
        );
        assert_eq!(job.metadata.namespace.as_deref(), Some("shop"));
        assert_eq!(job.labels()["app"], "order");
        assert_eq!(job.labels()["app.kubernetes.io/managed-by"], "belay");
        let spec = job.spec.unwrap();
        assert_eq!((spec.ttl_seconds_after_finished, spec.active_deadline_seconds), (Some(60), Some(90)));
        assert_eq!(spec.backoff_limit, Some(0));
        assert!(job_of("a", "kind: Pod", Span::seconds(1)).unwrap_err().contains("not a Job"));
        assert!(job_of("a", "kind: [", Span::seconds(1)).unwrap_err().contains("cannot be read"));
    }

    #[test]
    fn the_conditions_of_a_job_are_its_verdict() {
        let job = |conditions: Value| -> Job {
            serde_json::from_value(json!({ "status": { "conditions": conditions } })).unwrap()
        };
        assert_eq!(verdict(&job(json!([]))), None);
        assert_eq!(verdict(&job(json!([{ "type": "Complete", "status": "True" }]))), Some(Ok(())));
        let failed = json!([{ "type": "Failed", "status": "True", "reason": "BackoffLimitExceeded" }]);
        assert_eq!(verdict(&job(failed)), Some(Err("the Job failed (BackoffLimitExceeded)".into())));
    }
}
