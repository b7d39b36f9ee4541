//! The step `gate`, and what the gates of each step compare the node with.

use std::collections::BTreeSet;

use belay_engine::{Event, Fault, ProbeState, Record};
use belay_facts::Workload;
use belay_plan::{GateName, Goal, Step, StepKind};
use belay_posture::Reading;
use belay_steps::{Op, StageProof, StartProof};
use serde_json::Value;

use crate::gates::unsettled::Unsettled;
use crate::gates::{self, Expectation, posture};
use crate::records::book::Book;
use crate::records::error::RunError;
use crate::records::evidence::{evidence_of, part_of};
use crate::session::{Session, link_fault};
use crate::sites::watch::KnownSite;
use crate::steps::disturbed::add_disturbed;
use crate::steps::vitals::{keep_log, may_be_asked, note_new_errors};

pub(crate) async fn take_gate(
    session: &mut Session,
    step: &Step,
    book: &mut Book,
) -> Result<Result<Value, Fault>, RunError> {
    let expected = expectation(session, step, book);
    let mut answered = gates::ask_all(session, step, &expected, book).await?;
    if expected.goes_back
        && let Ok(Value::Object(proof)) = &mut answered
        && let Err(fault) = gates::wait_for_applications(session, (step, &expected), book, proof).await?
    {
        return Ok(Err(fault));
    }
    // Read the log of a refused version only after the old one is back. Nothing may delay the stop of a version that a gate
    // has refused.
    let refused_start = first_intent(book.records(), &format!("{}.{}", session.node(), StepKind::Start));
    if book.state().turn().is_some() && refused_start.is_some() && may_be_asked(&answered) {
        let begun = session.clock.boot_time_of(refused_start);
        if let Some(log) = keep_log(session, begun, book).await {
            note_new_errors(session.node(), book, &log)?;
        }
    }
    if answered.is_ok() && book.state().turn().is_none() {
        // Tell the node that the gates said yes. Otherwise it would take a good version back after a boot.
        if let Err(error) = session.note_on_node(&format!("{}.vouch", session.node()), Op::Vouch).await {
            return Ok(Err(link_fault(&error)));
        }
    }
    if let Ok(proof) = &mut answered {
        add_disturbed(session, book, proof).await;
        add_sites(session, proof);
    }
    Ok(answered)
}

/// Adds to the proof of `gate` or `soak` how the sites answered since `baseline`. This is only for the report.
pub(crate) fn add_sites(session: &Session, proof: &mut Value) {
    if let (Some(watch), Some(map)) = (&session.cluster.sites, proof.as_object_mut()) {
        map.insert("sites".to_owned(), serde_json::json!(watch.report()));
    }
}

/// What the gates of a step compare the node with: from the plan, the facts from before the run, and the proofs so far.
pub(crate) fn expectation(session: &Session, step: &Step, book: &Book) -> Expectation {
    let (state, plan) = (book.state(), book.plan());
    let turned_at = state.turn().map(|(reached, _)| *reached);
    let forward_id = |kind: StepKind| format!("{}.{kind}", step.node);
    let proof_of_step = |id: &str| state.proof(id).cloned().unwrap_or_default();
    // The way back starts K3s with a step of its own.
    let steps: Vec<Step> = match turned_at {
        Some(reached) => plan.inverse(reached),
        None => plan.steps().cloned().collect(),
    };
    let start = steps
        .into_iter()
        .find(|other| matches!(other.kind, StepKind::Start | StepKind::Reboot) && other.node == step.node);
    let start_id = start.map_or_else(|| forward_id(StepKind::Start), |start| start.id);
    let started: Option<StartProof> = serde_json::from_value(proof_of_step(&start_id)).ok();
    let staged: Option<StageProof> = serde_json::from_value(proof_of_step(&forward_id(StepKind::Stage))).ok();
    let baseline = proof_of_step(&forward_id(StepKind::Baseline));
    let workloads: Vec<Workload> =
        baseline.get("workloads").and_then(|list| serde_json::from_value(list.clone()).ok()).unwrap_or_default();
    let moves = [StepKind::Drain, StepKind::SparePods].map(|kind| proof_of_step(&forward_id(kind)));
    let after_moves =
        |part| moves.iter().filter_map(|proof| part_of::<Vec<String>>(proof, part)).flatten().collect::<BTreeSet<_>>();
    let reached: BTreeSet<String> = evidence_of(&baseline, GateName::Network, "reached");
    let mut sites: Vec<KnownSite> = evidence_of(&baseline, GateName::Routes, "sites");
    let silent = after_moves("silent");
    sites.retain(|known| !silent.contains(&known.site.url));
    let process = session.cluster.before.nodes.first().and_then(|node| node.process.clone());
    let before_stop = step.kind == StepKind::Baseline;
    // If the node has booted since the start, systemd has started K3s again, as it should. The gates then judge that
    // start.
    let rebooted = match &started {
        Some(proof) => proof.boot_id != session.helper.link.identity().boot_id,
        // That is the proof of a reboot.
        None => proof_of_step(&start_id).get("boot-id").is_some(),
    };
    let start_intent = first_intent(book.records(), &start_id);
    let start_begun = start_intent.map(|record| record.at);
    let start_begun_since_boot = session.clock.boot_time_of(start_intent);
    let is_new_version = turned_at.is_none() && !before_stop;
    let began = book.records().first().map(|record| record.at.to_zoned(jiff::tz::TimeZone::UTC).date());
    let accepted = plan.accepted.iter().filter(|risk| began.is_none_or(|began| began <= risk.until));
    Expectation {
        version: if is_new_version { plan.to.clone() } else { plan.from.clone() },
        start_begun: if before_stop { None } else { start_begun },
        start_begun_since_boot: if before_stop { None } else { start_begun_since_boot },
        ready: if before_stop { None } else { done_at(book.records(), &start_id) },
        rebooted: !before_stop && rebooted,
        invocation: if before_stop || rebooted { None } else { started.map(|proof| proof.invocation) },
        data_hash: if is_new_version {
            staged.as_ref().map(|proof| proof.data_hash.clone())
        } else {
            process.and_then(|process| process.data_hash)
        },
        executable: if is_new_version { staged.map(|proof| proof.inner) } else { None },
        goes_back: turned_at.is_some(),
        is_earlier: turned_at.is_some() || plan.goal == Goal::Restore,
        workloads,
        // What the release broke at the turn of an earlier server is no excuse at this one.
        unsettled: Unsettled::of_all(
            book.proofs_of_all_nodes(StepKind::Baseline).iter().filter_map(|it| part_of(it, "unsettled")),
        ),
        sites,
        reached: &reached - &after_moves("unreached"),
        own_checks: plan
            .checks
            .iter()
            .filter(|check| !session.rehearsing.failing_checks.contains(&check.name))
            .cloned()
            .collect(),
        posture: (!before_stop).then(|| posture_before(&baseline, book)),
        accepted: accepted.map(|risk| risk.rule.clone()).collect(),
    }
}

/// Helm may change a Service between the turns of two servers, so the Services from before the first one count.
fn posture_before(baseline: &Value, book: &Book) -> Reading {
    let reading = |proof: &Value| evidence_of::<Reading>(proof, GateName::Posture, posture::READING);
    let first = book.proofs_of_all_nodes(StepKind::Baseline).iter().find_map(|proof| reading(proof).services);
    Reading { services: first.filter(|_| book.plan().has_api()), ..reading(baseline) }
}

/// The record that announced a step for the first time.
pub(crate) fn first_intent<'a>(records: &'a [Record], id: &str) -> Option<&'a Record> {
    records.iter().find(|record| matches!(&record.event, Event::Intent { step, .. } if step == id))
}

/// When a step was first known to be done.
fn done_at(records: &[Record], id: &str) -> Option<jiff::Timestamp> {
    let found = records.iter().find(|record| match &record.event {
        Event::Outcome { step, ok, .. } => *ok && step == id,
        Event::Probed { step, state, .. } => *state == ProbeState::Done && step == id,
        _ => false,
    });
    found.map(|record| record.at)
}
