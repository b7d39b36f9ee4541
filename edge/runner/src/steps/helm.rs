//! Lets Helm finish before a server stops. A release that Helm could not finish is uninstalled by its next job, and with the
//! chart of some definitions go all objects of their kinds.

use std::time::Duration;

use belay_engine::Fault;
use belay_facts::Span;
use belay_plan::{Goal, WayClass};

use crate::records::recorder::Recorder;
use crate::session::Session;
use crate::steps::wait::{GaveUp, Wait};

const LONGEST: Span = Span::seconds(10 * 60);
/// A version that a gate or a user has refused must not stay long.
const LONGEST_GOING_BACK: Span = Span::seconds(30);
/// Helm can do nothing with an API that takes longer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);
const POLL: Duration = Duration::from_millis(500);

/// Only an upgrade or a reboot fails if Helm goes on working. An API that does not answer holds nothing up.
pub async fn wait_for_helm(session: &mut Session, recorder: &Recorder) -> Result<(), Fault> {
    let (plan, cluster) = (recorder.plan(), session.cluster.before.cluster.as_ref());
    let goes_back = recorder.state().turn().is_some() || plan.goal == Goal::Restore;
    let drops_data = goes_back && matches!(plan.way_back.class, WayClass::Keep | WayClass::Aside);
    if session.lacks_api() || drops_data || cluster.and_then(|it| it.charts.as_ref()).is_none_or(Vec::is_empty) {
        return Ok(());
    }
    let wait = Wait::begin(if goes_back { LONGEST_GOING_BACK } else { LONGEST }, POLL);
    loop {
        let now = session.clock.wall();
        let asked = tokio::time::timeout(ANSWER_TIMEOUT, async { session.cluster.api().await?.helm_work(now).await });
        let Ok(Ok(Some(work))) = asked.await else { return Ok(()) };
        let why = match wait.pause(recorder, &format!("waiting: {work}")).await {
            Ok(()) => {
                session.renew_lease().await?;
                continue;
            }
            Err(GaveUp::Late(_)) if goes_back => return Ok(()),
            Err(GaveUp::Late(_)) => work,
            Err(halt) => format!("{work}; {halt}"),
        };
        let hint = "let Helm finish, then type the same command again. See: k3s kubectl get jobs -A";
        return Err(Fault::refused(format!("{} was not stopped: {why}", session.node())).with_hint(hint));
    }
}
