//! Performs one follow-up: a check for regressions, minutes or hours after an upgrade.

use belay_checks::{AcceptedRisks, Finding, Severity, Verdict};
use belay_engine::FollowUp;
use belay_facts::{ErrorCode, Span, UnhealthyObject};
use belay_runner::{Clock, RunDir, ServerNode, changed_since};

use crate::context::{Context, today};
use crate::runs::history::read_history;
use crate::runs::since::{JudgedSince, has_committed, judge_since};
use crate::runs::tending::followed_run;

/// Adds a follow-up to each run whose changed applications have recovered, and that has no scheduled one left. Its release
/// would otherwise never be published. Until then, and after an error, each reconciliation tries again.
pub async fn recheck_changed(context: &Context) {
    let (Ok(history), Ok(followed)) = (read_history(context), followed_run(context)) else { return };
    let followed = followed.map(|it| it.run.id());
    for past in history.0.iter().filter(|it| it.changed().next().is_some() && Some(&it.id) != followed.as_ref()) {
        let run = context.state.run(&past.id);
        let Some((plan, ended)) = run.plan().ok().zip(past.aftermath.ended) else { continue };
        let server = ServerNode { name: plan.server.name, destination: None };
        if !has_committed(&run) || !Box::pin(changed_since(&run, &server)).await.is_ok_and(|it| it.is_empty()) {
            continue;
        }
        // An application whose change was reverted is no longer listed, even if it is still unhealthy.
        let at = Clock::of_this_machine().wall();
        let result =
            Box::pin(follow_up(context, &run, Span::seconds(at.duration_since(ended).as_secs().unsigned_abs()), at))
                .await;
        if !result.worse.is_empty() {
            continue;
        }
        let mut follow_ups = past.aftermath.follow_ups.clone();
        follow_ups.done.push(result);
        if let Err(error) = run.keep_follow_ups(&follow_ups) {
            log::warn!("the follow-up of run {} could not be saved: {error}", past.id);
        }
    }
}

/// The changed applications that remain listed if a follow-up cannot read the cluster.
fn last_changed(context: &Context, run: &RunDir) -> Vec<UnhealthyObject> {
    let runs = read_history(context).into_iter().flat_map(|history| history.0);
    runs.filter(|past| past.id == run.id()).flat_map(|past| past.last_changed().to_vec()).collect()
}

/// Finds the regressions since the run, and informational findings. A failure to check also counts as a regression.
pub async fn follow_up(context: &Context, run: &RunDir, after: Span, at: jiff::Timestamp) -> FollowUp {
    let no_accepted_risks = AcceptedRisks { accepted: Vec::new(), today: today() };
    let mut result = FollowUp::new(after, at);
    let JudgedSince { gathered, findings, failed_reads } = match judge_since(context, run, &no_accepted_risks).await {
        Ok(judged) => judged,
        Err(error) => {
            // An acceptance of this failure must not cover one with another cause.
            let id = format!("{}/{}", ErrorCode::FactsMissing, error.code);
            result.add_regression(id, format!("Belay could not look: {}", error.message));
            return FollowUp { changed: last_changed(context, run), ..result };
        }
    };
    let facts = gathered.facts;
    if facts.cluster.is_none() {
        result.add_regression(ErrorCode::ApiUnavailable, "the API of K3s does not answer".to_owned());
    } else if let Some(first) = failed_reads.first() {
        // An acceptance must not cover a later follow-up that fails on other parts of the cluster, or for another cause.
        let failures: Vec<&str> = failed_reads.iter().map(|read| read.id.as_str()).collect();
        let id = format!("{}/{}", ErrorCode::FactsMissing, failures.join("+"));
        let others = match failures.len() {
            1 => String::new(),
            count => format!(" ({count} reads failed in all)"),
        };
        result.add_regression(id, format!("Belay could not look: {}{others}", first.why));
    }
    let has_read_cluster = result.worse.is_empty();
    result.changed = match &facts.since {
        Some(since) if has_read_cluster => since.changed.clone(),
        _ => last_changed(context, run),
    };
    for finding in &findings {
        let Some(description) = describe_regression(finding) else { continue };
        if finding.severity == Severity::Info || finding.rule == "belay-since-changed" {
            result.noticed.push(description);
        } else {
            result.add_regression(&finding.rule, description);
        }
    }
    // The timer may lack the SSH keys with which a user upgraded the other nodes, so this is only informational.
    if facts.since.is_none_or(|since| since.k3s_restarts.is_none()) {
        result.noticed.push("Belay could not read the K3s restarts and errors on every node".to_owned());
    }
    result
}

/// A resource shortage during the run is over and is already in its report, so it must not block a policy.
fn describe_regression(finding: &Finding) -> Option<String> {
    (finding.verdict == Verdict::Yes && finding.rule != "belay-since-shortage")
        .then(|| format!("{} ({})", finding.title, finding.evidence.join(", ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shortage_during_the_run_is_not_worse_since() {
        let finding = |rule: &str| Finding {
            rule: rule.to_owned(),
            title: "It is bad".to_owned(),
            severity: belay_checks::Severity::Warn,
            verdict: Verdict::Yes,
            node: None,
            means: String::new(),
            fix: String::new(),
            evidence: vec!["n1".to_owned()],
            cases: Vec::new(),
            sources: Vec::new(),
            accepted: None,
            missing: Vec::new(),
            subjects: Vec::new(),
        };
        assert_eq!(describe_regression(&finding("belay-since-slower")).unwrap(), "It is bad (n1)");
        assert_eq!(describe_regression(&finding("belay-since-shortage")), None);
    }
}
