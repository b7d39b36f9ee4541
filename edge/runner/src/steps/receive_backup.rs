//! The step `receive-backup`: copies the backup that several servers restore from the first one to this one.

use std::path::Path;

use belay_engine::Fault;
use belay_node::{Link, LinkError};
use belay_plan::Step;
use belay_steps::{CopyProof, ReceiveBackup};

use crate::gates::GateStates;
use crate::records::recorder::Recorder;
use crate::records::step_error::StepResult;
use crate::session::{Session, link_fault};
use crate::steps::Take;
use crate::steps::bring_backup::FILE_TIMEOUT;

impl Take for ReceiveBackup {
    async fn take(
        session: &mut Session,
        _: &mut GateStates,
        _: &Step,
        recorder: &mut Recorder,
    ) -> StepResult<CopyProof> {
        let source = session.restore.clone().and_then(|source| Some((source.copy_of?, source.run)));
        let ((server, run), local_backup_id) =
            source.ok_or_else(|| Fault::failed("the plan specifies no backup to copy".to_owned()))?;
        // The link to this node is intact, so losing the link to the other server must not be reported as a link fault.
        let source_fault =
            |error: LinkError| Fault::failed(format!("the backup could not be read on {server}: {error}"));
        let mut from = Link::open(&server, session.peers.destination(&server)).await.map_err(source_fault)?;
        let files = from.backup(&run).await.map_err(source_fault)?.files;
        let (mut done, total) = (0, files.iter().map(|(_, size)| size).sum::<u64>());
        for (name, _) in &files {
            recorder.set_progress(&format!("copying the backup from {server}"), done, total);
            // The data is never written to this machine's disk, because it contains all keys of the cluster.
            let (mut fetched, mut to_send) = tokio::io::duplex(1 << 20);
            let (from, run, path) = (&mut from, &run, Path::new(name));
            let fetching = async move {
                from.fetch_into(run, name, (&mut fetched, path), FILE_TIMEOUT).await.map_err(source_fault)
            };
            let (link, local_backup_id) = (&mut session.helper.link, &local_backup_id);
            let sending = async move {
                link.send_backup(local_backup_id, name, (&mut to_send, path)).await.map_err(|error| link_fault(&error))
            };
            // Both futures run to completion, so that the link to this node stays intact if the other server fails.
            let (bytes, sent) = tokio::join!(fetching, sending);
            done += sent.and(bytes)?;
        }
        let copy = session.helper.link.adopt_backup(&local_backup_id, &[]).await.map_err(|error| link_fault(&error))?;
        Ok(CopyProof { path: copy.path, bytes: total, ..CopyProof::default() })
    }
}
