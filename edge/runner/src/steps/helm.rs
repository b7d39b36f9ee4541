//! Lets Helm finish before a server stops. If Helm cannot finish a release, its next job uninstalls it, and
//! uninstalling a chart that contains CRDs deletes all objects of those kinds.

use std::time::Duration;

use belay_cluster::{ClusterError, Reinstall};
use belay_engine::Fault;
use belay_facts::Span;
use belay_plan::Goal;
use tokio::time::Instant;

use crate::records::recorder::Recorder;
use crate::session::Session;
use crate::session::short_deadlines::shortened_in_tests;
use crate::steps::drain::is_going_down;
use crate::steps::guard_charts::keeps_data_in_rollback;
use crate::steps::wait::{GaveUp, Wait};

const MAX_WAIT: Span = Span::seconds(10 * 60);
/// A version that failed a health check, or that a user rejected, must not keep running for long.
const MAX_WAIT_IN_ROLLBACK: Span = Span::seconds(30);
/// As long as a health check waits for an API that is starting.
const MAX_WAIT_FOR_API: Span = Span::seconds(180);
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);
const POLL: Duration = Duration::from_millis(500);

/// An upgrade or a reboot fails if Helm continues to work, or if Belay cannot find out. An upgrade also fails if
/// the jobs that it starts would uninstall a release. A rollback proceeds in all these cases.
pub async fn wait_for_helm(session: &mut Session, recorder: &Recorder) -> Result<(), Fault> {
    let plan = recorder.plan();
    let cluster = session.cluster.before.cluster.as_ref();
    let is_rollback = recorder.is_rolling_back() || plan.goal == Goal::Restore;
    let drops_data = is_rollback && !keeps_data_in_rollback(recorder);
    if session.lacks_api() || drops_data || cluster.and_then(|it| it.charts.as_ref()).is_none_or(Vec::is_empty) {
        return Ok(());
    }
    let wait = Wait::begin(if is_rollback { MAX_WAIT_IN_ROLLBACK } else { MAX_WAIT }, POLL);
    let reruns_jobs = plan.goal == Goal::Upgrade && !is_rollback;
    let mut last_response_at = Instant::now();
    loop {
        let now = session.clock.wall();
        let request = tokio::time::timeout(ANSWER_TIMEOUT, async {
            let api = session.cluster.api().await?;
            let work = api.helm_work(now).await?;
            let reinstalls = if reruns_jobs && work.is_none() { api.reinstalls().await? } else { Vec::new() };
            Ok::<_, ClusterError>((work, reinstalls))
        });
        let response = match request.await {
            Ok(response) => response.map_err(|error| error.to_string()),
            Err(_) => Err("the API did not respond".to_owned()),
        };
        let work = match response {
            Ok((None, reinstalls)) => return refuse_reinstalls(session.node(), &reinstalls),
            Ok((Some(work), _)) => {
                last_response_at = Instant::now();
                work
            }
            // If K3s is stopping already, as after a resume, waiting protects nothing.
            Err(_) if is_rollback || is_going_down(session).await => return Ok(()),
            Err(error) => format!("Belay could not determine whether Helm is running: {error}"),
        };
        let not_stopped = format!("{} was not stopped: {work}", session.node());
        let fault = match wait.pause(recorder, &format!("waiting: {work}")).await {
            Ok(()) if last_response_at.elapsed() < shortened_in_tests(MAX_WAIT_FOR_API).duration() => {
                session.renew_lease().await?;
                continue;
            }
            Err(GaveUp::Late(_)) if is_rollback => return Ok(()),
            Ok(()) | Err(GaveUp::Late(_)) => Fault::refused(not_stopped).with_code(belay_facts::ErrorCode::TimedOut),
            Err(halt) => halt.fault(&not_stopped),
        };
        let hint = "let Helm finish, then run the same command again. See: k3s kubectl get jobs -A";
        return Err(fault.with_hint(hint));
    }
}

fn refuse_reinstalls(node: &str, reinstalls: &[Reinstall]) -> Result<(), Fault> {
    if reinstalls.is_empty() {
        return Ok(());
    }
    let releases: Vec<String> = reinstalls.iter().map(|it| format!("{} (status {})", it.release, it.status)).collect();
    let why = format!("K3s would uninstall the Helm release {}, with its CRDs and claims", releases.join(", "));
    Err(Fault::refused(format!("{node} was not upgraded: {why}"))
        .with_hint("for a fix that keeps the data, run: belay check"))
}
