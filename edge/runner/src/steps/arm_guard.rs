//! The step `arm-guard`. It also tells those who watch with kubectl how the upgrade of a node goes. A run never depends on that.

use std::time::Duration;

use belay_cluster::NodeEvent;
use belay_engine::EndState;
use belay_plan::{Goal, Step, StepKind};
use belay_steps::{ArmGuard, ArmProof};

use crate::records::book::Book;
use crate::records::step_error::Taken;
use crate::session::Session;
use crate::steps::Take;
use crate::steps::drain::ensure_still_drained;
use crate::steps::gate::watch_dns;
use crate::steps::on_node::take_on_node;

const WITHIN: Duration = Duration::from_secs(2);

impl Take for ArmGuard {
    async fn take(session: &mut Session, step: &Step, book: &mut Book) -> Taken<ArmProof> {
        // K3s must not stop for gates that could not judge its successor.
        book.proofs_for_gates()?;
        watch_dns(session, book).await;
        ensure_still_drained(session, step, book).await?;
        let plan = book.plan();
        tell(session, book, "UpgradeBegan", false, format!("K3s goes from {} to {}", plan.from, plan.to)).await;
        take_on_node(session, step, book).await
    }

    async fn clean_up(session: &mut Session, book: &Book) -> Vec<String> {
        tell_of_end(session, book).await;
        Vec::new()
    }
}

/// A node whose upgrade has not begun has no end to tell.
async fn tell_of_end(session: &mut Session, book: &Book) {
    let plan = book.plan();
    let Some((state, why)) = book.coming_end().filter(|_| book.has_begun(StepKind::ArmGuard)) else { return };
    let (reason, says) = match state {
        EndState::Committed => ("UpgradeCommitted", format!("K3s runs {}", plan.to)),
        EndState::Restored | EndState::Unchanged => ("UpgradeWentBack", format!("K3s runs {}: {why}", plan.from)),
        EndState::NeedsHuman | EndState::Abandoned => ("UpgradeNeedsHuman", why),
    };
    tell(session, book, reason, state != EndState::Committed, says).await;
}

async fn tell(session: &mut Session, book: &Book, reason: &'static str, is_warning: bool, says: String) {
    let (plan, at) = (book.plan(), session.clock.wall());
    let mut nodes = session.cluster.before.cluster.iter().flat_map(|cluster| &cluster.nodes);
    let Some(node) = nodes.find(|node| node.name == plan.node()).filter(|_| plan.goal == Goal::Upgrade).cloned() else {
        return;
    };
    let event = NodeEvent { node, run: plan.id.clone(), reason, is_warning, says, at };
    let _ = tokio::time::timeout(WITHIN, async { session.cluster.api().await?.post_node_event(&event).await }).await;
}
