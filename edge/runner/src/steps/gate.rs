//! The steps `gate` and `soak`, which judge the version that was started.

use std::time::Instant;

use belay_engine::{Expectation, Fault, FaultKind, Proofs, first_intent};
use belay_plan::{GateName, Goal, Step, StepKind};
use belay_steps::stored::UnreadableProof;
use belay_steps::{Asked, Gate, GateProof, Impact, Op, Soak, SoakProof};

use crate::gates;
use crate::records::book::Book;
use crate::records::step_error::{StepError, Taken};
use crate::session::{Session, link_fault};
use crate::steps::disturbed::add_disturbed;
use crate::steps::drain::may_be_cordoned;
use crate::steps::{Take, vitals};

impl Take for Gate {
    async fn take(session: &mut Session, step: &Step, book: &mut Book) -> Taken<GateProof> {
        // A node that has just booted reaches no Service yet, which says nothing of the cluster's DNS.
        if book.plan().goal != Goal::Reboot {
            watch_dns(session, book).await;
        }
        session.must_lift_cordon = may_be_cordoned(book);
        let expected = match book.proofs_for_gates() {
            Err(unreadable) if book.state().turn().is_some() => {
                return ask_without_proofs(session, step, book, &unreadable).await;
            }
            proofs => expectation(session, step, book, proofs?),
        };
        let answers = gates::ask_all(session, step, &expected, book).await;
        let mut impact = Impact::default();
        match &answers {
            Ok(_) if expected.goes_back => {
                gates::wait_for_applications(session, (step, &expected), book, &mut impact).await?;
                read_refused_log(session, book).await?;
            }
            // Without this, the node would take a good version back after a boot.
            Ok(_) => {
                let id = format!("{}.vouch", session.node());
                session.note_on_node(&id, Op::Vouch).await.map_err(|error| link_fault(&error))?;
            }
            Err(StepError::Failed(Fault { kind: FaultKind::GateNo | FaultKind::Inconclusive, .. }))
                if expected.goes_back =>
            {
                read_refused_log(session, book).await?
            }
            Err(_) => {}
        }
        let answers = answers?;
        add_disturbed(session, book, &mut impact).await?;
        Ok(GateProof { answers, impact })
    }
}

impl Take for Soak {
    async fn take(session: &mut Session, step: &Step, book: &mut Book) -> Taken<SoakProof> {
        watch_dns(session, book).await;
        let expected = expectation(session, step, book, book.proofs_for_gates()?);
        let (begun, counted) = (Instant::now(), vitals::count(session).await);
        let mut proof = gates::soak(session, step, &expected, book).await?;
        // After a reboot there is no new version to compare.
        if book.plan().goal != Goal::Reboot {
            let soaked = begun.elapsed().into();
            let log = vitals::keep_log(session, expected.start_begun_since_boot, book).await;
            vitals::add_changes(session, book, (counted, soaked), log.as_deref(), &mut proof).await?;
        }
        add_disturbed(session, book, &mut proof.impact).await?;
        Ok(proof)
    }
}

/// A no of the other gates may still lead to a second way back. Their yes does not prove that the applications are back.
async fn ask_without_proofs(
    session: &mut Session,
    step: &Step,
    book: &mut Book,
    unreadable: &UnreadableProof,
) -> Taken<GateProof> {
    let mut step = step.clone();
    step.gates.retain(|gate| !gate.is(Asked::AgainstBaseline));
    let expected = expectation(session, &step, book, Proofs::default());
    gates::ask_all(session, &step, &expected, book).await?;
    let message = format!("{} runs again, but Belay cannot compare the applications: {unreadable}", expected.version);
    let hint = format!("look at the applications yourself, then end the run: belay abandon {}", session.run);
    Err(Fault::new(FaultKind::Human, message).with_hint(hint).into())
}

/// This comes only after the old version is back. Nothing may delay the stop of a version that a gate has refused.
async fn read_refused_log(session: &mut Session, book: &mut Book) -> Taken<()> {
    let start = first_intent(book.records(), &format!("{}.{}", session.node(), StepKind::Start));
    let begun = session.clock.boot_time_of(start);
    if start.is_some()
        && let Some(log) = vitals::keep_log(session, begun, book).await
    {
        vitals::note_new_errors(session.node(), book, &log)?;
    }
    Ok(())
}

/// Measures from before the stop. A process that resumes the run begins at its first gate.
pub(super) async fn watch_dns(session: &mut Session, book: &Book) {
    if book.plan().steps().any(|step| step.kind == StepKind::Baseline && step.gates.contains(&GateName::Dns)) {
        session.watch_dns().await;
    }
}

pub(super) fn expectation(session: &Session, step: &Step, book: &Book, proofs: Proofs) -> Expectation {
    let boots = (session.clock.boot_id(), session.helper.link.identity().boot_id.as_str());
    Expectation::new((book.plan(), step.kind), (book.state(), book.records()), proofs, &session.cluster.before, boots)
}
