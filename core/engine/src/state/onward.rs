//! Runs that cannot go back: because they restore over a server that could not be read, because etcd of all servers has
//! moved on, or because the node has rebooted.

use belay_facts::WayClass;
use belay_plan::{Goal, NodePlan, Step, StepKind};

use super::RunState;
use crate::{Command, EndState, Fault, FaultKind, MAX_TRIES};

impl RunState {
    /// What follows a failed step: another attempt if that can help, otherwise a human. If a gate said no, K3s stays
    /// up, because even so it is better than a server that cannot start.
    pub(super) fn failed_onward(&self, plan: &NodePlan, step: Step, fault: &Fault) -> Command {
        let is_gate = matches!(step.kind, StepKind::Gate | StepKind::Soak);
        if fault.kind.is_worth_retrying()
            && fault.kind != FaultKind::GateNo
            && !is_gate
            && self.tries(&step.id) < MAX_TRIES
        {
            return self.begin_step(plan, step);
        }
        let outlook = match (plan.way_back.class, is_gate) {
            _ if plan.goal == Goal::Reboot => "Belay cannot undo a reboot, so no other node begins",
            _ if step.kind == StepKind::ExchangeRows => {
                "the database has all of the old rows or all of the new ones, and every server stays down"
            }
            (WayClass::LastMember, _) => {
                "the other servers go on, and this one cannot go back, because its old etcd does not start any more"
            }
            (_, true) => {
                "the restored server runs, and Belay cannot go back, because only files are left of the previous server"
            }
            (_, false) => "Belay cannot go back, because only files are left of the previous server",
        };
        Command::End { state: EndState::NeedsHuman, why: format!("{}: {}; {outlook}", step.id, fault.message) }
    }
}
