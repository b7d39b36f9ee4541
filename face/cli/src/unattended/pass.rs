//! One pass of the policy: it finishes an open run, then upgrades or says why not.

use std::ops::ControlFlow;

use belay_facts::K3sVersion;
use belay_plan::ClusterPlan;
use belay_policy::{Allowance, EarlyDownload, Memory, Outlook, Proposal, Refusal, State};
use belay_runner::{AutoDir, Clock, StateDir};

use super::announce::{tell_of_pass, with_fault_of_notify_file, write_metrics, write_status};
use super::look::{Found, Go, Work, look, outlook_of_error};
use super::open_run::finish_open_run;
use super::start::{download_next_rung, outlook_of_refusal, prepare_next_rung};
use crate::args::OutputFormat;
use crate::context::Context;
use crate::error::{CommandError, Kind};
use crate::gathering::report::is_end_told;
use crate::output;
use crate::running::run::{Prepared, run_plan};

const NEEDS_HUMAN: u8 = 4;
const WITHOUT_DISK: &str = "/run/belay-policy";

struct Pass<'a> {
    context: &'a Context,
    memory: Memory,
    /// The generation of the object at the last look.
    generation: Option<i64>,
    /// The exit code of the run that this pass has worked on.
    code: Option<u8>,
}

/// Returns where the cluster stands afterwards, and the exit code.
pub async fn make_pass(context: &Context) -> Result<(Outlook, u8), CommandError> {
    let auto = context.state.auto();
    let Some(_lock) = auto.lock_for_pass()? else {
        return Ok((Outlook::new(State::Running, "another pass is at work".to_owned()), 0));
    };
    let mut pass = Pass { context: &context.for_pass(), memory: auto.memory(), generation: None, code: None };
    let (outlook, code) = match pass.work().await {
        Ok(outlook) => {
            pass.note_what_its_run_told(&outlook);
            let code = pass.code.unwrap_or_else(|| exit_code_of(&outlook));
            (outlook, code)
        }
        Err(error) if error.kind == Kind::Left => return Err(error),
        Err(error) => {
            // The object must hear of it too.
            pass.look().await;
            (outlook_of_error(State::NeedsHuman, error), NEEDS_HUMAN)
        }
    };
    let outlook = with_fault_of_notify_file(outlook);
    let Err(error) = pass.announce(&outlook, &auto).await else {
        // So that people hear of the next failure of the disk too.
        let _ = belay_journal::durable::remove_tree(WITHOUT_DISK.as_ref());
        return Ok((outlook, code));
    };
    // The disk is full or read-only. People must hear of that, and only once.
    let (outlook, in_memory) = (outlook_of_error(State::NeedsHuman, error), StateDir::new(WITHOUT_DISK).auto());
    pass.memory = in_memory.memory();
    pass.announce(&outlook, &in_memory).await?;
    Ok((outlook, NEEDS_HUMAN))
}

/// What a pass would do now. `with_plan`: if an upgrade is due, also make its plan and show it.
pub async fn foresee_pass(context: &Context, with_plan: bool) -> (Outlook, u8) {
    let context = &context.for_pass();
    let mut memory = context.state.auto().memory();
    let outlook = match look(context, &mut memory).await.0 {
        Found::Work(work) if with_plan => match prepare_next_rung(context, &work).await {
            ControlFlow::Break(outlook) => outlook,
            ControlFlow::Continue(prepared) => {
                show_plan(context, &prepared.plan);
                memory.refusal = None;
                memory.proposal.take_if(|proposal| !proposal.covers(&prepared.plan));
                outlook_of(look(context, &mut memory).await.0, &memory)
            }
        },
        found => outlook_of(found, &memory),
    };
    let code = exit_code_of(&outlook);
    (with_fault_of_notify_file(outlook), code)
}

impl Pass<'_> {
    async fn work(&mut self) -> Result<Outlook, CommandError> {
        self.code = finish_open_run(self.context).await?;
        let mut found = self.look().await;
        if let Found::Later(_, work) = &found
            && self.download_early(work).await
        {
            found = self.look().await;
        }
        let is_just_refused =
            self.memory.refusal.as_ref().is_some_and(|it| it.is_fresh(Clock::of_this_machine().wall()));
        if let Found::Work(work) = &found
            && (work.go.is_some() || !is_just_refused)
        {
            self.memory.refusal = None;
            if let ControlFlow::Break(outlook) = self.upgrade_or_propose(work).await? {
                let (at, options) = (Clock::of_this_machine().wall(), work.options.clone());
                self.memory.refusal = Some(Refusal { at, options, outlook: outlook.clone() });
                return Ok(outlook);
            }
            found = self.look().await;
        }
        Ok(outlook_of(found, &self.memory))
    }

    /// On a slow line, the download would use up the window. Returns whether it has tried, which may take hours.
    async fn download_early(&mut self, work: &Work) -> bool {
        let now = || Clock::of_this_machine().wall();
        let is_pruned = |rung: &K3sVersion| !self.context.state.releases().join(rung.tag()).exists();
        let last = self.memory.download.as_ref().filter(|last| !last.got.as_ref().is_some_and(is_pruned));
        if last.is_some_and(|last| last.settles(&work.release, &work.running, now())) {
            return false;
        }
        // This is no state of the policy. If it still fails in the window, the policy is blocked, and says why.
        let got = download_next_rung(self.context, work).await.inspect_err(|error| {
            output::print_note(&format!("warning: the download before the window has failed: {}", error.message));
        });
        let (release, running) = (work.release.clone(), work.running.clone());
        self.memory.download = Some(EarlyDownload { at: now(), release, running, got: got.ok() });
        true
    }

    /// Breaks with the reason if it can do neither.
    async fn upgrade_or_propose(&mut self, work: &Work) -> Result<ControlFlow<Outlook>, CommandError> {
        let prepared = match prepare_next_rung(self.context, work).await {
            ControlFlow::Continue(prepared) => prepared,
            ControlFlow::Break(outlook) => return Ok(ControlFlow::Break(outlook)),
        };
        let (auto, plan) = (self.context.state.auto(), &prepared.plan);
        if work.needs_approval && !self.memory.proposal.as_ref().is_some_and(|proposal| proposal.covers(plan)) {
            auto.keep_plan(&plan.id, &plan.to_yaml()?)?;
            self.memory.proposal = Some(Proposal::new(plan, work.running.clone(), work.options.clone()));
            return Ok(ControlFlow::Continue(()));
        }
        // The download may have taken hours. Meanwhile the window may have closed, or a user may have said no.
        let go = match self.look().await {
            Found::Work(now)
                if (&now.options, &now.running) == (&work.options, &work.running) && auto.wants_passes() =>
            {
                now.go
            }
            _ => None,
        };
        let Some(go) = go else { return Ok(ControlFlow::Continue(())) };
        match self.run(work, go, prepared).await {
            Ok(()) => Ok(ControlFlow::Continue(())),
            Err(error) if matches!(error.kind, Kind::Left | Kind::NeedsHuman) => Err(error),
            Err(error) => Ok(ControlFlow::Break(outlook_of_refusal(work, error))),
        }
    }

    async fn run(&mut self, work: &Work, go: Go, prepared: Prepared) -> Result<(), CommandError> {
        let plan = &prepared.plan;
        show_plan(self.context, plan);
        let running = Outlook::new(State::Running, format!("run {} upgrades to {}", plan.id, plan.to));
        let running = Outlook { run: Some(plan.id.clone()), ..running.about(&work.release) };
        self.announce(&running, &self.context.state.auto()).await?;
        let boot = Clock::of_this_machine().boot_id().to_owned();
        let allowance =
            Allowance { target: work.release.clone(), given: go.at, until: go.until, boot, approval: go.approval };
        self.code = Some(run_plan(self.context, Prepared { allowance: Some(allowance), ..prepared }).await?);
        Ok(())
    }

    async fn look(&mut self) -> Found {
        let found;
        (found, self.generation) = look(self.context, &mut self.memory).await;
        found
    }

    /// A run tells people how it ended. The state is news if it says more, such as the next start, or if that message was lost.
    fn note_what_its_run_told(&mut self, outlook: &Outlook) {
        if self.code.is_some() {
            let follows_from_end = matches!(outlook.state, State::UpToDate | State::WentBack | State::NeedsHuman);
            let is_told = follows_from_end && self.context.state.find(None).is_ok_and(|run| is_end_told(&run));
            self.memory.told = is_told.then(|| outlook.clone());
        }
    }

    /// Tells nothing that it cannot remember in `dir`, because every pass would tell that again.
    async fn announce(&mut self, outlook: &Outlook, dir: &AutoDir) -> Result<(), CommandError> {
        self.memory.note_pass(outlook.clone(), Clock::of_this_machine().wall());
        dir.keep_memory(&self.memory)?;
        write_status(&self.memory, self.generation).await;
        write_metrics(&self.memory);
        if tell_of_pass(&self.context.state, &self.memory).await {
            self.memory.told = Some(outlook.clone());
            dir.keep_memory(&self.memory)?;
        }
        Ok(())
    }
}

fn outlook_of(found: Found, memory: &Memory) -> Outlook {
    let work = match (found, &memory.refusal) {
        (Found::Rest(outlook) | Found::Later(outlook, _), _) => return outlook,
        (Found::Work(_), Some(refusal)) => return refusal.outlook.clone(),
        (Found::Work(work), None) => work,
    };
    let says = match work.go {
        Some(_) => format!("the upgrade to {} may start now, so the next pass begins it", work.release),
        None => format!("the next pass writes a plan for {}, for you to approve", work.release),
    };
    Outlook { next_start: work.go.as_ref().map(|go| go.at), ..Outlook::new(State::Due, says).about(&work.release) }
}

fn exit_code_of(outlook: &Outlook) -> u8 {
    if outlook.state == State::Invalid { 2 } else { 0 }
}

fn show_plan(context: &Context, plan: &ClusterPlan) {
    if context.format == OutputFormat::Text {
        output::print(&belay_report::cluster_plan_text(plan, output::style()));
    }
}
