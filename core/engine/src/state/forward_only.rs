//! Runs that cannot roll back: because they restore over a server that could not be read, because etcd has been upgraded on all
//! servers, or because the node has rebooted.

use belay_facts::RollbackMode;
use belay_plan::{Goal, NodePlan, Step, StepKind};

use super::RunState;
use crate::{Command, EndState, Fault, FaultKind, MAX_TRIES};

impl RunState {
    /// Decides what follows a failed step: a retry if that can help, otherwise manual intervention. If a health check failed, K3s stays
    /// up, because that is still better than a server that cannot start.
    pub(super) fn after_failure_without_rollback(&self, plan: &NodePlan, step: Step, fault: &Fault) -> Command {
        let is_health_check = matches!(step.kind, StepKind::Gate | StepKind::Soak);
        if fault.kind.is_worth_retrying()
            && fault.kind != FaultKind::GateNo
            && !is_health_check
            && self.tries(&step.id) < MAX_TRIES
        {
            return self.begin_step(plan, step);
        }
        let consequence = match (plan.way_back.class, is_health_check) {
            _ if plan.goal == Goal::Reboot => "Belay cannot undo a reboot, so no further node is rebooted",
            _ if step.kind == StepKind::ExchangeRows => {
                "the database contains either all old rows or all new rows, and all servers stay down"
            }
            (RollbackMode::LastMember, _) => {
                "the other servers keep running; this one cannot be rolled back, because its previous etcd version \
                 no longer starts"
            }
            (_, true) => {
                "the restored server is running, and Belay cannot roll back, because only the previous server's \
                 files remain"
            }
            (_, false) => "Belay cannot roll back, because only the previous server's files remain",
        };
        Command::End { state: EndState::NeedsHuman, why: format!("{}: {}; {consequence}", step.id, fault.message) }
    }
}
