//! The steps that change this node, one file for each. No step uses another.

mod arm_guard;
mod backup;
mod boot_backup;
mod crash;
mod exchange_rows;
mod fence;
mod hold;
mod images;
mod keep;
mod load_rows;
mod make_clone;
mod pre_copy;
mod prove_backup;
mod put_back;
mod reboot;
mod rebuild;
mod release;
mod restore;
mod stage;
mod start;
mod stop;
mod swap;
mod swap_back;

use belay_wire::{Fault, Op, Reply, StepMode, StepProbe};

use crate::files::fault::{Attempt as _, refused};
use crate::files::priority::LowPriority;
use crate::node::effect::{Effect, Found, carry_out};
use crate::node::step::Step;

/// Carries out the requested step, or only finds out whether it was carried out before (`StepMode::Probe`).
pub(crate) fn run_or_probe(op: &Op, step: &mut Step<'_>, mode: StepMode) -> Result<Reply, Fault> {
    // `backup` lowers its priority itself, after its transaction on the live datastore.
    let is_bulk_work =
        matches!(op, Op::Stage(_) | Op::ProveBackup(_) | Op::BootBackup(_) | Op::Rebuild(_) | Op::PreCopy(_));
    let _priority = is_bulk_work.then(|| LowPriority::enter(step.places));
    match op {
        Op::Fence(request) => run_or_probe_effect(request, step, mode),
        Op::Stage(request) => run_or_probe_effect(request, step, mode),
        Op::Images(request) => run_or_probe_effect(request, step, mode),
        Op::Backup(request) => run_or_probe_effect(request, step, mode),
        Op::ProveBackup(request) => run_or_probe_effect(request, step, mode),
        Op::BootBackup(request) => run_or_probe_effect(request, step, mode),
        Op::Rebuild(request) => run_or_probe_effect(request, step, mode),
        Op::PreCopy(request) => run_or_probe_effect(request, step, mode),
        Op::ArmGuard(request) => run_or_probe_effect(request, step, mode),
        Op::Stop(request) => run_or_probe_effect(request, step, mode),
        Op::LoadRows(request) => run_or_probe_effect(request, step, mode),
        Op::Hold(request) => run_or_probe_effect(request, step, mode),
        Op::ExchangeRows(request) => run_or_probe_effect(request, step, mode),
        Op::SaveRollbackCopy(request) => run_or_probe_effect(request, step, mode),
        Op::Swap(request) => run_or_probe_effect(request, step, mode),
        Op::Restore(request) => run_or_probe_effect(request, step, mode),
        Op::Start(request) => run_or_probe_effect(request, step, mode),
        Op::Reboot(request) => run_or_probe_effect(request, step, mode),
        Op::SwapBack(request) => run_or_probe_effect(request, step, mode),
        Op::PutBack(request) => run_or_probe_effect(request, step, mode),
        Op::Cleanup(request) => run_or_probe_effect(request, step, mode),
        Op::MakeClone(request) => run_or_probe_effect(request, step, mode),
        Op::Crash(request) => run_or_probe_effect(request, step, mode),
        Op::Vouch | Op::Turn { .. } | Op::StandDown { .. } => {
            Err(refused("this request records a decision; it is not a step"))
        }
    }
}

fn run_or_probe_effect<E: Effect>(request: &E, step: &mut Step<'_>, mode: StepMode) -> Result<Reply, Fault> {
    let proof = |proof: &E::Proof| serde_json::to_value(proof).attempt(|| "a step result could not be encoded as JSON");
    Ok(match mode {
        StepMode::Do => Reply::Done { step: E::KIND, proof: proof(&carry_out(request, step)?)? },
        StepMode::Probe => Reply::Probe(match request.probe(step)? {
            Found::Done(found) => StepProbe::Done { proof: proof(&found)? },
            Found::NotDone => StepProbe::NotDone,
            Found::Partial(what) => StepProbe::Partial { what },
        }),
    })
}
