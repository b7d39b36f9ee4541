//! Checks right before a reboot whether the cluster can tolerate losing the pods and the replicas on the node.

use std::time::Duration;

use belay_cluster::ClusterError;
use belay_engine::{Expectation, Fault};
use belay_facts::Span;
use belay_plan::{BUDGET_RULE, LAST_REPLICA_RULE, may_leave};

use crate::facts::plan_reads::read_reboot_survey;
use crate::records::recorder::Recorder;
use crate::session::Session;
use crate::session::short_deadlines::shortened_in_tests;
use crate::steps::wait::{Wait, a_few};

const POLL: Duration = Duration::from_secs(3);
const FIX_HINT: &str = "give it healthy replicas on other nodes, as --drain does for pods that can move";
/// How long a run without a drain waits.
const USUAL_WAIT: Span = Span::seconds(5 * 60);

pub fn is_accepted(recorder: &Recorder, rule: &str) -> bool {
    Expectation::accepted_rules(recorder.plan(), recorder.records()).iter().any(|it| it == rule)
}

/// If this fails, the node is unchanged.
pub async fn wait_until_node_can_go(session: &mut Session, recorder: &Recorder) -> Result<(), Fault> {
    let within = recorder.plan().host.drain.as_ref().map_or(shortened_in_tests(USUAL_WAIT), |it| it.within);
    let wait = Wait::begin(within, POLL).until_any_halt();
    loop {
        let (obstacles, rule) = match obstacle(session, recorder, false).await {
            Ok(None) => return Ok(()),
            Ok(Some((obstacles, rule))) => (a_few(&obstacles), Some(rule)),
            Err(error) => (error.to_string(), None),
        };
        wait.pause(recorder, &format!("waiting for {obstacles}")).await.map_err(|why| Fault {
            hint: rule.map(|rule| format!("{FIX_HINT}; or accept the loss: --accept '{rule}=REASON@DATE'")),
            ..why
                .fault(&format!("{} was not rebooted, because Belay was still waiting for {obstacles}", session.node()))
        })?;
    }
}

/// Returns what blocks the node's reboot, and the rule with which a user can accept that. With `before_drain`, pods
/// that can move are ignored.
pub async fn obstacle(
    session: &mut Session,
    recorder: &Recorder,
    before_drain: bool,
) -> Result<Option<(Vec<String>, &'static str)>, ClusterError> {
    if session.cluster.before.cluster.as_ref().is_none_or(|cluster| cluster.nodes.len() < 2) {
        return Ok(None);
    }
    let survey = read_reboot_survey(
        &session.cluster.api().await?,
        &session.cluster.before,
        if before_drain { may_leave } else { |_| false },
    )
    .await?;
    let replicas = survey
        .last_replicas(session.node(), before_drain)
        .iter()
        .map(|it| format!("a second replica in addition to {it}"))
        .collect();
    let found = [
        (replicas, LAST_REPLICA_RULE),
        (Vec::from_iter(survey.refusing_budgets(session.node(), before_drain)), BUDGET_RULE),
    ];
    Ok(found.into_iter().find(|(obstacles, rule)| !obstacles.is_empty() && !is_accepted(recorder, rule)))
}
