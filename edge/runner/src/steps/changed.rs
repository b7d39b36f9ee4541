//! Adds to the result of a soak or a rollback the problems that the health checks attributed to users' changes.

use std::sync::Arc;

use belay_engine::{Expectation, LeftOpen};
use belay_facts::UnhealthyObject;
use belay_steps::{Impact, Restart, RestartOutcome};
use belay_vitals::Blame;

use crate::changed::changed_and_unhealthy;
use crate::session::Session;

/// It covers the whole run so far, so the result of a later node replaces that of an earlier one.
pub(super) async fn add_changed(
    session: &mut Session,
    expected: &Expectation,
    restarts: &[Restart],
    impact: &mut Impact,
) {
    let Some(before) = expected.snapshot.clone() else { return };
    // Hundreds of agents must not each list the whole cluster.
    if session.lacks_api() && !session.cluster.has_asked_for_blame() {
        return;
    }
    let is_probed_here = |url: &String| expected.sites.iter().any(|known_here| known_here.site.url == *url);
    let earlier = expected.first_sites.iter().filter(|known| !is_probed_here(&known.site.url));
    let sites: Vec<_> = expected.sites.iter().chain(earlier).cloned().collect();
    let found = async {
        let now = session.cluster.read_snapshot().await.map_err(|error| error.to_string())?;
        let api = session.cluster.api().await.map_err(|error| error.to_string())?;
        let reached = &expected.reached | &expected.first_reached;
        let blame = Blame::new(before, Arc::new(now));
        let mut changed = changed_and_unhealthy(&api, &mut session.helper.link, &blame, &sites, &reached)
            .await
            .map_err(|error| error.why)?;
        // The running pod of such an operator is healthy, so only its test shows the problem.
        for restart in restarts.iter().filter(|it| matches!(it.outcome, RestartOutcome::Untested(_))) {
            if changed.iter().all(|it| it.name != restart.workload) {
                let excuse = blame.excuse(&restart.workload);
                changed.extend(excuse.and_then(|it| it.left_open(&restart.workload, "was not shown to start")));
            }
        }
        Ok::<_, String>(changed)
    };
    impact.changed = Some(Box::pin(found).await.unwrap_or_else(|why| {
        let says = format!("that were changed during the run could not be checked: {why}");
        vec![UnhealthyObject { name: LeftOpen::ALL_WORKLOADS.to_owned(), says }]
    }));
}
