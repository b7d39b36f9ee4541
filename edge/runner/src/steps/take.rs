//! Takes one step of the plan, or finds out whether it was taken: through the helper on the node, or in the
//! coordinator.

use std::path::Path;
use std::time::Instant;

use belay_engine::{Fault, FaultKind, ProbeState};
use belay_plan::{GateName, Goal, Step, StepKind};
use belay_steps::{ArtifactSpec, BackupReceipt, Given, Op, Stage, Start};
use belay_wire::{Reply, StepProbe, Way};
use serde_json::Value;

use crate::gates;
use crate::records::book::Book;
use crate::records::error::RunError;
use crate::session::since_start::SinceStart;
use crate::session::{Session, link_fault};
use crate::steps::absence::wait_until_node_can_go;
use crate::steps::baseline::{begin_canary_ahead, take_baseline};
use crate::steps::bring_backup::{bring_backup, has_latest_receipt, renew_receipt};
use crate::steps::copy_backup::copy_backup;
use crate::steps::disturbed::add_disturbed;
use crate::steps::drain::{ensure_still_drained, may_be_cordoned, take_drain};
use crate::steps::gate::{add_sites, expectation, take_gate};
use crate::steps::helm::wait_for_helm;
use crate::steps::hooks::take_hooks;
use crate::steps::images::{ensure_images, take_images, wanted_images};
use crate::steps::kured::take_kured;
use crate::steps::move_dns::move_dns;
use crate::steps::node_events::tell_of_begin;
use crate::steps::quorum::{ensure_fresh_quorum, take_quorum};
use crate::steps::reboot::{skip_if_needless, take_reboot};
use crate::steps::receive_backup::receive_backup;
use crate::steps::spare_pods::take_spare_pods;
use crate::steps::storage::take_storage;
use crate::steps::vitals;

/// Takes one step, whose intent is in the journal already.
pub async fn take_step(
    session: &mut Session,
    step: &Step,
    book: &mut Book,
    artifact: &Path,
) -> Result<Result<Value, Fault>, RunError> {
    // While K3s is down, no time is left for questions.
    if !book.state().may_be_down(book.plan()) {
        session.read_load().await;
    }
    // The only server goes first, so its canary pod can come up during `stage`. Any other node may wait long for its turn.
    if step.kind == StepKind::Stage && !session.lacks_api() && !session.is_member() {
        begin_canary_ahead(session, book.plan()).await;
    }
    let baseline = book.plan().steps().find(|step| step.kind == StepKind::Baseline);
    // A node that has just booted reaches no Service yet, which says nothing of the cluster's DNS.
    let has_just_booted = step.kind == StepKind::Gate && book.plan().goal == Goal::Reboot;
    // A process that resumes the run begins to measure at its first gate.
    if matches!(step.kind, StepKind::ArmGuard | StepKind::Gate | StepKind::Soak)
        && !has_just_booted
        && baseline.is_some_and(|it| it.gates.contains(&GateName::Dns))
    {
        session.watch_dns().await;
    }
    if matches!(step.kind, StepKind::SparePods | StepKind::ArmGuard | StepKind::Stop)
        && let Err(fault) = Box::pin(ensure_still_drained(session, step, book)).await
    {
        return Ok(Err(fault));
    }
    if step.kind == StepKind::ArmGuard {
        tell_of_begin(session, book).await;
    }
    // `baseline` must not see a chart half installed, and a job may begin again between it and the stop.
    if matches!(step.kind, StepKind::Baseline | StepKind::Stop)
        && let Err(fault) = wait_for_helm(session, book).await
    {
        return Ok(Err(fault));
    }
    let taken = match step.kind {
        StepKind::Images => Ok(take_images(session, step, book, artifact).await),
        StepKind::SparePods if book.plan().goal == Goal::Reboot => {
            match skip_if_needless(session, book).await.transpose() {
                Some(skipped) => Ok(skipped),
                // CoreDNS moves only for a reboot that can follow.
                None => match Box::pin(wait_until_node_can_go(session, book)).await {
                    Ok(()) => Box::pin(move_dns(session, step, book)).await.map(Ok),
                    Err(fault) => Ok(Err(fault)),
                },
            }
        }
        StepKind::SparePods => take_spare_pods(session, step, book).await.map(Ok),
        StepKind::Baseline => {
            if let Err(fault) = ensure_images(session, book, artifact).await? {
                return Ok(Err(fault));
            }
            let expected = expectation(session, step, book);
            take_baseline(session, step, &expected, book).await
        }
        StepKind::Storage => Ok(take_storage(session, step, book).await),
        StepKind::Kured => Ok(take_kured(session, step, book).await),
        StepKind::Hooks => take_hooks(session, book.plan().host.hooks.clone(), book).await,
        StepKind::Update => take_hooks(session, book.plan().host.updates.clone(), book).await,
        StepKind::Drain => Ok(match skip_if_needless(session, book).await.transpose() {
            Some(skipped) => skipped,
            None => take_drain(session, step, book).await,
        }),
        StepKind::Reboot => take_reboot(session, step, book).await,
        StepKind::Gate => {
            session.must_lift_cordon = may_be_cordoned(book);
            take_gate(session, step, book).await
        }
        StepKind::Soak => {
            let expected = expectation(session, step, book);
            let (begun, counted) = (Instant::now(), vitals::count(session).await);
            let mut soaked = gates::soak(session, step, &expected, book).await?;
            // After a reboot there is no new version to compare.
            if let Ok(Value::Object(proof)) = &mut soaked
                && book.plan().goal != Goal::Reboot
            {
                let soaked = begun.elapsed().into();
                let log = vitals::keep_log(session, expected.start_begun_since_boot, book).await;
                vitals::add_changes(session, book, (counted, soaked), log.as_deref(), proof).await;
            }
            if let Ok(proof) = &mut soaked {
                add_disturbed(session, book, proof).await;
                add_sites(session, proof);
            }
            Ok(soaked)
        }
        StepKind::Quorum => Ok(take_quorum(session, step.deadline, book).await),
        StepKind::Stop if session.is_member() => match ensure_fresh_quorum(session, step, book).await? {
            Ok(()) => Ok(take_on_node(session, step, book, artifact).await),
            Err(fault) => Ok(Err(fault)),
        },
        StepKind::ReceiveBackup => Ok(receive_backup(session, book).await),
        StepKind::CopyBackup => Ok(copy_backup(session, step, book).await),
        StepKind::Start => Ok(start_k3s(session, step, book).await),
        _ => Ok(take_on_node(session, step, book, artifact).await),
    };
    // The user's checks must not be asked while K3s is down.
    session.own_checks = None;
    taken
}

/// Finds out whether a step was done whose outcome is unknown. This changes nothing.
pub async fn probe_step(session: &mut Session, step: &Step) -> Result<(ProbeState, Value, String), Fault> {
    let Some(op) = node_request(session, step, 0) else {
        return Ok((ProbeState::NotDone, Value::Null, "asking again is harmless".to_owned()));
    };
    let reply = session.request_step(step, Way::Probe, op, |_| {}).await.map_err(|error| link_fault(&error))?;
    match reply {
        Reply::Probe(StepProbe::Done { .. })
            if step.kind == StepKind::ProveBackup
                && session.backup_copy.as_ref().is_some_and(|copy| !copy.exists()) =>
        {
            Ok((
                ProbeState::Partial,
                Value::Null,
                "the backup is proven on the node, but was not copied off it yet".to_owned(),
            ))
        }
        Reply::Probe(StepProbe::Done { .. })
            if step.kind == StepKind::BootBackup
                && session.backup_copy.as_ref().is_some_and(|copy| !has_latest_receipt(copy)) =>
        {
            Ok((ProbeState::Partial, Value::Null, "the copy of the backup has the receipt of before".to_owned()))
        }
        Reply::Probe(StepProbe::Done { proof }) => Ok((ProbeState::Done, proof, "the effect is there".to_owned())),
        Reply::Probe(StepProbe::NotDone) => Ok((ProbeState::NotDone, Value::Null, "nothing of it is there".to_owned())),
        Reply::Probe(StepProbe::Partial { what }) => Ok((ProbeState::Partial, Value::Null, what)),
        other => Err(unexpected_reply(session, step, &other)),
    }
}

/// Has the helper take a step, and returns its proof.
pub async fn take_on_node(session: &mut Session, step: &Step, book: &Book, artifact: &Path) -> Result<Value, Fault> {
    let seen = match step.kind {
        // Only what this server's own API confirms counts: its member of etcd may lag behind the others.
        StepKind::Backup => session.seen_revision().await,
        _ => book.state().seen().max(session.cluster.probed_revision()),
    };
    let op = node_request(session, step, seen).ok_or_else(|| Fault {
        kind: FaultKind::Failed,
        message: format!("{} is no step for a node", step.id),
        hint: None,
    })?;
    let progress = |now: belay_wire::Progress| book.set_progress(&now.doing, now.done, now.total);
    let requested = op.step();
    let reply = if matches!(op, Op::Stage(Stage { have: None, .. })) {
        session.request_step_with_file(step, op, artifact, progress).await
    } else {
        session.request_step(step, Way::Do, op, progress).await
    };
    let reply = reply.map_err(|error| link_fault(&error))?;
    let mut proof = proof_in(requested, &reply).cloned().ok_or_else(|| unexpected_reply(session, step, &reply))?;
    if requested == Some(StepKind::ProveBackup)
        && let Some(to) = session.backup_copy.clone()
    {
        let receipt: BackupReceipt =
            serde_json::from_value(proof.clone()).map_err(|_| unexpected_reply(session, step, &reply))?;
        let copied = bring_backup(session, &receipt, &to, book).await?;
        if let Some(map) = proof.as_object_mut() {
            map.insert("copy".to_owned(), copied);
        }
    }
    if requested == Some(StepKind::BootBackup)
        && let Some(copy) = session.backup_copy.clone()
    {
        renew_receipt(session, &copy).await?;
    }
    Ok(proof)
}

/// The request to the helper for this step. `None` if the coordinator takes the step alone.
fn node_request(session: &Session, step: &Step, seen: u64) -> Option<Op> {
    let (tag, restore) = (session.helper.target.new_version.clone(), session.restore.as_ref());
    let artifact = session.artifact.as_ref();
    let given = Given {
        plan: session.plan,
        reserve: reserved_bytes(session),
        artifact: artifact.map(|artifact| ArtifactSpec { tag, digest: artifact.sha256, size: artifact.size }),
        artifact_on_node: restore.map(|restore| restore.binary.clone()),
        images: wanted_images(session),
        lease: step.lease,
        reason: session.backup_reason,
        clone: session.rehearsing.request.clone(),
        seen,
        earlier: restore.map(|restore| (restore.what, restore.run.clone())),
        together: restore.and_then(|restore| restore.together.clone()),
    };
    (step.kind.declaration().request)(&given)
}

/// How many bytes the node reserves on its disk: for the copy of the datastore that `keep` makes, 20 % more because the
/// datastore may grow until then, and 16 MiB for the journal.
fn reserved_bytes(session: &Session) -> u64 {
    // A plan that stages no binary has no step `keep`.
    if session.artifact.is_none() {
        return 0;
    }
    let size = session
        .cluster
        .before
        .nodes
        .first()
        .and_then(|node| node.datastore.as_ref())
        .map_or(0, |datastore| datastore.size);
    size.saturating_add(size / 5).saturating_add(16 * 1024 * 1024)
}

/// The proof in a reply, if the reply belongs to the requested step.
fn proof_in(requested: Option<StepKind>, reply: &Reply) -> Option<&Value> {
    match reply {
        Reply::Done { step, proof } if Some(*step) == requested => Some(proof),
        _ => None,
    }
}

async fn start_k3s(session: &mut Session, step: &Step, book: &Book) -> Result<Value, Fault> {
    let progress = |now: belay_wire::Progress| book.set_progress(&now.doing, now.done, now.total);
    let reply = session.request_step(step, Way::Do, Op::Start(Start), progress).await;
    let reply = reply.map_err(|error| link_fault(&error))?;
    let proof = proof_in(Some(StepKind::Start), &reply).cloned();
    let proof = proof.ok_or_else(|| unexpected_reply(session, step, &reply))?;
    session.cluster.since_start = SinceStart::default();
    // When a server starts, it renews certificates that expire soon. If the new ones cannot be read now, the gates meet
    // that error. The start of an agent renews none of the server's.
    if !session.lacks_api() {
        let _ = session.renew_credentials().await;
    }
    if session.is_member() || session.is_restored_together() {
        session.note_leases().await;
    }
    Ok(proof)
}

fn unexpected_reply(session: &Session, step: &Step, reply: &Reply) -> Fault {
    let name: String = format!("{reply:?}").chars().take_while(|c| c.is_alphanumeric()).collect();
    let message = format!("{} answered `{name}` when it was asked for {}", session.node(), step.id);
    Fault { kind: FaultKind::Failed, message, hint: None }
}
