//! The step `storage`: waits until volumes and databases are as healthy as before the run.

use std::time::Duration;

use belay_cluster::ClusterError;
use belay_plan::{Step, StorageKind};
use belay_steps::{Storage, Summary};

use crate::gates::GateStates;
use crate::records::recorder::Recorder;
use crate::records::step_error::StepResult;
use crate::session::{ClusterAccess, Session};
use crate::steps::Take;
use crate::steps::wait::{Wait, a_few};

const POLL: Duration = Duration::from_secs(2);
const HINT: &str = "let the storage recover first: if you run the command again, Belay does not wait for storage that \
                    is already unhealthy at that point";

/// If this step fails, K3s is unchanged.
impl Take for Storage {
    async fn take(
        session: &mut Session,
        _: &mut GateStates,
        step: &Step,
        recorder: &mut Recorder,
    ) -> StepResult<Summary> {
        let (wait, kinds) = (Wait::begin(step.deadline, POLL), &recorder.plan().host.storage);
        loop {
            session.renew_lease().await?;
            let obstacle = match list_unhealthy(&mut session.cluster, kinds).await {
                Ok(unhealthy) if unhealthy.is_empty() => break,
                Ok(unhealthy) => format!("not as healthy as before the run: {}", a_few(&unhealthy)),
                Err(error) => {
                    // The connection may be from before the upgrade of the server.
                    let _ = session.renew_credentials().await;
                    error.to_string()
                }
            };
            wait.pause(recorder, &obstacle)
                .await
                .map_err(|why| why.fault(&format!("{} was not stopped: {obstacle}", session.node())).with_hint(HINT))?;
        }
        Ok(Summary { says: format!("as healthy as before: {}", recorder.plan().host.storage_names()) })
    }
}

/// Describes the storage objects that were healthy before the run and are not now.
async fn list_unhealthy(cluster: &mut ClusterAccess, kinds: &[StorageKind]) -> Result<Vec<String>, ClusterError> {
    let api = cluster.api().await?;
    let mut unhealthy = Vec::new();
    for kind in kinds {
        let before = cluster.before.cluster.as_ref().and_then(|it| it.healthy_storage.get(&kind.name));
        let Some(before) = before else { continue };
        // A server that has just started may not serve the kind yet, which does not mean that its objects are deleted.
        let absent = || ClusterError::Absent { asking: format!("listing the {} objects", kind.kind) };
        unhealthy
            .extend(kind.unwell(before, &api.objects(&kind.api_version, &kind.kind, "").await?.ok_or_else(absent)?));
    }
    Ok(unhealthy)
}
