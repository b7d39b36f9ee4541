use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use belay_cluster::Api;
use belay_plan::{ApplicationCheck, Question};
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::{ApplicationResult, question};

/// Runs the application checks of a plan repeatedly until it is dropped.
pub struct RepeatedChecks {
    checks: Vec<ApplicationCheck>,
    statuses: Arc<Mutex<Vec<CheckStatus>>>,
    /// The tasks that run the checks. They are aborted when this is dropped.
    _tasks: JoinSet<()>,
}

/// The recent results of one check.
#[derive(Clone, Debug, Default)]
struct CheckStatus {
    last: Option<ApplicationResult>,
    /// When the first attempt in the current series of failures started.
    failing_since: Option<Instant>,
}

/// The combined result of all checks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CombinedResult {
    Yes,
    /// These checks have no result yet, or still have time to pass.
    Waiting(String),
    /// These checks did not pass in time.
    No(String),
}

impl RepeatedChecks {
    /// Starts the checks immediately. Must be called inside a tokio runtime.
    pub fn begin(checks: Vec<ApplicationCheck>, api: &Api, kubeconfig: Option<PathBuf>) -> Self {
        let statuses = Arc::new(Mutex::new(vec![CheckStatus::default(); checks.len()]));
        let mut tasks = JoinSet::new();
        for (index, check) in checks.iter().cloned().enumerate() {
            let (statuses, api, kubeconfig) = (Arc::clone(&statuses), api.clone(), kubeconfig.clone());
            tasks.spawn(async move {
                loop {
                    let began = Instant::now();
                    let answer = question::ask(&check, Some(&api), kubeconfig.as_deref()).await;
                    let pause = pause_after(&check, answer.is_ok());
                    if let Some(status) = lock(&statuses).get_mut(index) {
                        status.add(began, answer);
                    }
                    tokio::time::sleep(pause).await;
                }
            });
        }
        Self { checks, statuses, _tasks: tasks }
    }

    pub fn together(&self) -> CombinedResult {
        judge(&self.checks, &lock(&self.statuses), Instant::now())
    }
}

/// The delay before a check runs again. Commands and jobs may be expensive or have side effects, such as placing an
/// order, so they run less often.
pub fn pause_after(check: &ApplicationCheck, has_passed: bool) -> Duration {
    let is_light = matches!(check.ask, Question::Http { .. } | Question::Object { .. });
    Duration::from_secs(match (is_light, has_passed) {
        (true, true) => 5,
        (true, false) => 1,
        (false, true) => 60,
        (false, false) => 3,
    })
}

impl CheckStatus {
    fn add(&mut self, began: Instant, answer: ApplicationResult) {
        match &answer {
            Ok(_) => self.failing_since = None,
            Err(_) => self.failing_since = self.failing_since.or(Some(began)),
        }
        self.last = Some(answer);
    }
}

fn judge(checks: &[ApplicationCheck], statuses: &[CheckStatus], now: Instant) -> CombinedResult {
    let (mut failed, mut waiting) = (Vec::new(), Vec::new());
    for (check, status) in checks.iter().zip(statuses) {
        match (&status.last, status.failing_since) {
            (Some(Err(why)), Some(since)) if now.duration_since(since) >= check.within.duration() => {
                failed.push(format!("{}: {why}", check.name));
            }
            (Some(Err(why)), _) => waiting.push(format!("{}: {why}", check.name)),
            (None, _) => waiting.push(format!("{} has no result yet", check.name)),
            (Some(Ok(_)), _) => {}
        }
    }
    match (failed.is_empty(), waiting.is_empty()) {
        (false, _) => CombinedResult::No(failed.join("; ")),
        (true, false) => CombinedResult::Waiting(waiting.join("; ")),
        (true, true) => CombinedResult::Yes,
    }
}

fn lock(statuses: &Mutex<Vec<CheckStatus>>) -> MutexGuard<'_, Vec<CheckStatus>> {
    statuses.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use belay_facts::Span;

    use super::*;

    #[test]
    fn a_check_may_say_no_until_its_time_is_up() {
        let check = |name: &str| ApplicationCheck {
            clone: false,
            name: name.to_owned(),
            ask: Question::Command(vec!["true".into()]),
            within: Span::seconds(30),
        };
        let checks = [check("shop"), check("stock")];
        let begin = Instant::now();
        let at = |seconds| begin + Duration::from_secs(seconds);
        let mut statuses = [CheckStatus::default(), CheckStatus::default()];
        statuses[0].add(at(0), Ok("fine".into()));
        assert_eq!(judge(&checks, &statuses, at(1)), CombinedResult::Waiting("stock has no result yet".into()));
        statuses[1].add(at(1), Err("exit code 1".into()));
        assert_eq!(judge(&checks, &statuses, at(2)), CombinedResult::Waiting("stock: exit code 1".into()));
        statuses[1].add(at(20), Err("exit code 2".into()));
        assert_eq!(judge(&checks, &statuses, at(31)), CombinedResult::No("stock: exit code 2".into()));
        statuses[1].add(at(31), Ok("fine".into()));
        assert_eq!(judge(&checks, &statuses, at(100)), CombinedResult::Yes);
        statuses[1].add(at(100), Err("exit code 1".into()));
        assert_eq!(
            judge(&checks, &statuses, at(129)),
            CombinedResult::Waiting("stock: exit code 1".into()),
            "its time begins anew"
        );
    }
}
