//! Runs the application checks that users define.
//!
//! `question` runs a check once, and `repeated` runs the checks continuously while a health check waits. The plan
//! contains the checks, and the health check `checks` evaluates their results.

use std::path::{Path, PathBuf};

use belay_cluster::Api;
use belay_facts::Destination;
use belay_node::Link;
use belay_plan::{ApplicationCheck, Question};
use tokio::time::Instant;

use crate::facts::gather::{connect_as_admin, endpoint_of_route};
use crate::records::error::RunError;

mod question;
pub mod repeated;

/// The latest result of a check: its message if it passed, or the reason why it failed.
pub type ApplicationResult = Result<String, String>;

/// Runs all checks concurrently, each until it passes or times out.
///
/// # Errors
/// If a check needs the Kubernetes API, and Belay cannot access it through the node.
pub async fn run_application_checks(
    node: Option<&Destination>,
    checks: &[ApplicationCheck],
) -> Result<Vec<ApplicationResult>, RunError> {
    // The link must stay open, because the API is reached through it.
    let mut link = None;
    let mut api = None;
    if checks.iter().any(|check| matches!(check.ask, Question::Job(_) | Question::Object { .. })) {
        let opened = link.insert(Link::open("the server", node).await?);
        let credentials = opened.credentials().await?;
        let endpoint = endpoint_of_route(opened.api_route(&credentials.address).await?);
        api = Some(connect_as_admin(&endpoint, &credentials).await?);
    }
    let answers = ask_each_until_yes(checks, api, None).await;
    drop(link);
    Ok(answers)
}

/// Runs the checks with an existing API connection. If `kubeconfig` is set, commands get it in their environment.
pub(crate) async fn ask_each_until_yes(
    checks: &[ApplicationCheck],
    api: Option<Api>,
    kubeconfig: Option<PathBuf>,
) -> Vec<ApplicationResult> {
    let mut tasks = tokio::task::JoinSet::new();
    for (index, check) in checks.iter().cloned().enumerate() {
        let (api, kubeconfig) = (api.clone(), kubeconfig.clone());
        tasks.spawn(async move { (index, ask_until_yes(&check, api.as_ref(), kubeconfig.as_deref()).await) });
    }
    let mut answers = tasks.join_all().await;

    answers.sort_by_key(|(index, _)| *index);
    answers.into_iter().map(|(_, answer)| answer).collect()
}

async fn ask_until_yes(check: &ApplicationCheck, api: Option<&Api>, kubeconfig: Option<&Path>) -> ApplicationResult {
    let began = Instant::now();
    loop {
        let answer = question::ask(check, api, kubeconfig).await;
        let pause = repeated::pause_after(check, false);
        if answer.is_ok() || began.elapsed() + pause >= check.within.duration() {
            return answer;
        }
        tokio::time::sleep(pause).await;
    }
}
