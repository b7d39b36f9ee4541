//! One reconciliation of the policy: finishes an interrupted run, takes a backup, enrols nodes, then upgrades or reboots (or
//! reports why not), and cleans up.

use std::ops::ControlFlow;

use belay_facts::K3sVersion;
use belay_plan::Goal;
use belay_policy::{
    Allowance, Decision, EarlyDownload, Memory, Permission, PolicyStatus, Proposal, RebootAttempt, Refusal, Situation,
    State, Work,
};
use belay_runner::{AutoDir, Clock, StateDir};

use super::announce::{notify_of_reconciliation, with_fault_of_notify_file, write_metrics, write_status};
use super::backups::{back_up_if_due, clean_up_if_due, notify_of_backups};
use super::hop::{download_next_hop, prepare_next_hop, prepare_rehearsed_hop, status_of_refusal};
use super::newer_plan::with_newer_plan;
use super::observe::{Observation, observe, status_of_error};
use super::open_run::finish_open_run;
use super::publish::publish;
use super::reboot::{ensure_reboot_succeeded, prepare_reboot, status_of_failed_reboot};
use super::stall::report_stuck_pass;
use crate::admission::approval::ensure_approved;
use crate::context::Context;
use crate::enrolment::{keep_enrolled, with_troubles_of_enrolment};
use crate::error::{Error, Kind};
use crate::exit::Exit;
use crate::operation::carry_out;
use crate::prepared::Prepared;
use crate::readers::report::is_end_notified;
use crate::request::Mode;

const FALLBACK_STATE_DIR: &str = "/run/belay-policy";

/// One reconciliation in progress.
struct Pass<'a> {
    context: &'a Context,
    mode: Mode,
    /// The state that is saved from one reconciliation to the next.
    memory: Memory,
    /// The `metadata.generation` of the UpgradePolicy object when it was last read.
    generation: Option<i64>,
    situation: Option<Situation>,
    backed_up: Option<jiff::Timestamp>,
    /// The exit code of the run that this reconciliation executed.
    exit: Option<Exit>,
}

/// Reconciles the policy once. Returns the resulting status and the exit code.
pub async fn make_pass(context: &Context, mode: Mode) -> Result<(PolicyStatus, Exit), Error> {
    let auto = context.state.auto();
    let Some(_lock) = auto.lock_for_scheduled_run()? else {
        let running =
            (PolicyStatus::new(State::Running, "another reconciliation is in progress".to_owned()), Exit::Done);
        return Ok(report_stuck_pass(&context.state).await.map_or(running, |stuck| (stuck, Exit::NeedsHuman)));
    };
    let mut pass = Pass {
        context: &context.for_reconciliation(),
        mode,
        memory: auto.memory(),
        generation: None,
        situation: None,
        backed_up: None,
        exit: None,
    };
    let (status, exit) = match Box::pin(pass.work()).await {
        Ok(status) => {
            pass.skip_duplicate_notification(&status);
            let exit = pass.exit.unwrap_or_else(|| exit_of(&status));
            (status, exit)
        }
        Err(error) if error.exit() == Exit::Left => return Err(error),
        Err(error) => {
            // Read the policy again, so that the error also reaches the status of its object.
            pass.observe().await;
            (status_of_error(State::NeedsHuman, error), Exit::NeedsHuman)
        }
    };
    let status = with_fault_of_notify_file(pass.publish(status).await);
    let Err(error) = pass.announce(&status, &auto).await else {
        // Clear the fallback state, so that the next disk failure also triggers a notification.
        let _ = belay_journal::durable::remove_tree(FALLBACK_STATE_DIR.as_ref());
        return Ok((with_trouble_of_backups(status, &pass.memory), exit));
    };
    // The disk is full or read-only. Keep the state in `/run`, so that users are notified exactly once.
    let status = status_of_error(State::NeedsHuman, error);
    let in_memory = StateDir::new(FALLBACK_STATE_DIR).auto();
    pass.memory = in_memory.memory();
    pass.announce(&status, &in_memory).await?;
    Ok((status, Exit::NeedsHuman))
}

/// What a reconciliation would do now. With `with_plan`, also creates and shows the plan of an upgrade that is due.
pub async fn preview_reconciliation(context: &Context, with_plan: bool) -> (PolicyStatus, Exit) {
    let context = &context.for_reconciliation();
    let mut memory = context.state.auto().memory();
    let observation = Box::pin(observe(context, &mut memory)).await;
    let situation = observation.situation.clone();
    let status = match &observation.decision {
        Decision::Work(work) if with_plan => match prepare_next_hop(context, work).await {
            ControlFlow::Break(status) => status,
            ControlFlow::Continue(prepared) => {
                context.screen.show_plan(&prepared);
                memory.refusal = None;
                memory.proposal.take_if(|proposal| !proposal.covers(&prepared.plan));
                Box::pin(observe(context, &mut memory)).await.status(&memory)
            }
        },
        _ => {
            if let Some(situation) = observation.situation.as_ref().filter(|it| with_plan && it.may_reboot().is_some())
            {
                match prepare_reboot(context, situation).await {
                    Ok(prepared) => context.screen.show_plan(&prepared),
                    Err(error) => log::info!("{}", error.message),
                }
            }
            observation.status(&memory)
        }
    };
    let status = with_newer_plan(with_troubles_of_enrolment(context, status), situation.as_ref(), &memory).await;
    let exit = exit_of(&status);
    (with_fault_of_notify_file(with_trouble_of_backups(status, &memory)), exit)
}

impl Pass<'_> {
    /// The futures are boxed, because each caller would otherwise hold a copy of them on its stack.
    async fn work(&mut self) -> Result<PolicyStatus, Error> {
        self.exit = finish_open_run(self.context).await?;
        let policy = Box::pin(back_up_if_due(self.context, &mut self.memory)).await?;
        notify_of_backups(self.context, &mut self.memory).await;
        let status = with_troubles_of_enrolment(self.context, Box::pin(self.upgrade_or_reboot()).await?);
        if let Some(policy) = policy {
            Box::pin(clean_up_if_due(self.context, &policy, &mut self.memory)).await;
        }
        Ok(with_newer_plan(status, self.situation.as_ref(), &self.memory).await)
    }

    async fn upgrade_or_reboot(&mut self) -> Result<PolicyStatus, Error> {
        let mut observation = self.observe().await;
        if let Some(situation) = &observation.situation {
            let is_due = matches!(&observation.decision, Decision::Work(work) if work.permission.is_some())
                || self.memory.is_reboot_due(situation);
            match Box::pin(keep_enrolled(self.context, &situation.policy.without, is_due)).await {
                // There is a new problem. Forget the last notification, so that the status is sent again.
                Ok(true) => self.memory.told = None,
                Ok(false) => {}
                // The plan names each node that Belay cannot reach for this reason.
                Err(error) => log::warn!("the node enrolment could not be reconciled: {}", error.message),
            }
        }
        if let Decision::Later(_, work) = &observation.decision
            && Box::pin(self.download_early(work)).await
        {
            observation = self.observe().await;
        }
        if let Decision::Later(_, work) = &observation.decision
            && Box::pin(self.rehearse_early(work)).await
        {
            observation = self.observe().await;
        }
        let is_just_refused =
            self.memory.refusal.as_ref().is_some_and(|it| it.is_fresh(Clock::of_this_machine().wall()));
        if let Decision::Work(work) = &observation.decision
            && (work.permission.is_some() || !is_just_refused)
        {
            self.memory.refusal = None;
            if let ControlFlow::Break(status) = Box::pin(self.upgrade_or_propose(work)).await? {
                let (at, options) = (Clock::of_this_machine().wall(), work.options.clone());
                self.memory.refusal = Some(Refusal { at, options, status: status.clone() });
                // A release that is blocked for months must not block operating system updates.
                if !work.situation.policy.reboot {
                    return Ok(status);
                }
            }
            observation = self.observe().await;
        }
        if let Some(situation) = observation.situation.as_ref().filter(|it| self.memory.is_reboot_due(it)) {
            let failure = match Box::pin(self.reboot(situation)).await {
                Err(error) if error.leaves_run_open() => return Err(error),
                Err(error) if error.kind != Kind::NothingToDo => Some(status_of_failed_reboot(error)),
                _ => None,
            };
            self.memory.reboot = Some(RebootAttempt { at: situation.now, failure });
            observation = self.observe().await;
        }
        Ok(observation.status(&self.memory))
    }

    async fn reboot(&mut self, situation: &Situation) -> Result<(), Error> {
        let prepared = prepare_reboot(self.context, situation).await?;
        // Planning takes time. Meanwhile the window may have closed, or a user may have paused or changed the policy.
        let now = self.observe().await.situation.filter(|now| now.policy == situation.policy && now.switch.enabled);
        let Some(permission) = now.and_then(|now| now.may_reboot()) else { return Ok(()) };
        let id = prepared.plan.id.clone();
        // This machine may reboot before the reconciliation ends.
        self.memory.reboot = Some(RebootAttempt { at: situation.now, failure: None });
        self.run(situation, permission, prepared).await?;
        ensure_reboot_succeeded(self.context, &id)
    }

    /// Rehearses before the maintenance window, so that users learn of a failure during the day and the window is not used up.
    /// Returns whether it made an attempt.
    async fn rehearse_early(&mut self, work: &Work) -> bool {
        let Situation { policy, release, running, .. } = &work.situation;
        let attempt = Some((release.clone(), running.clone()));
        let has_release = self.memory.download.as_ref().is_some_and(|it| it.got.is_some());
        if !policy.rehearse || !has_release || self.memory.rehearsed == attempt {
            return false;
        }
        self.memory.rehearsed = attempt;
        if let ControlFlow::Break(status) = prepare_rehearsed_hop(self.context, work, &mut self.memory).await {
            self.memory.refusal =
                Some(Refusal { at: Clock::of_this_machine().wall(), options: work.options.clone(), status });
        }
        true
    }

    /// Publishes the channel file. A failure becomes the status, unless upgrades are already stalled; it is then added as a hint.
    async fn publish(&self, status: PolicyStatus) -> PolicyStatus {
        // Most policies publish nothing, so avoid reading them again.
        let may_publish = self.situation.as_ref().is_none_or(|it| it.policy.publish_after.is_some());
        match if may_publish { publish(self.context).await } else { Ok(()) } {
            Err(error) if !status.state.is_stalled() => status_of_error(State::Blocked, error),
            Err(error) => PolicyStatus { next: [status.next, vec![error.message]].concat(), ..status },
            Ok(()) => status,
        }
    }

    /// Downloads before the maintenance window, which a slow connection would use up. Returns whether it made an attempt, which
    /// may take hours.
    async fn download_early(&mut self, work: &Work) -> bool {
        let now = || Clock::of_this_machine().wall();
        let is_pruned = |hop: &K3sVersion| !self.context.state.releases().join(hop.tag()).exists();
        let last = self.memory.download.as_ref().filter(|last| !last.got.as_ref().is_some_and(is_pruned));
        if last.is_some_and(|last| last.settles(&work.situation.release, &work.situation.running, now())) {
            return false;
        }
        // This failure does not change the policy's state. If it recurs in the window, the policy is blocked and reports why.
        let got = download_next_hop(self.context, work).await.inspect_err(|error| {
            log::warn!("the download ahead of the maintenance window failed: {}", error.message);
        });
        let (release, running) = (work.situation.release.clone(), work.situation.running.clone());
        self.memory.download = Some(EarlyDownload { at: now(), release, running, got: got.ok() });
        true
    }

    /// Returns `Break` with the reason if it can neither upgrade nor propose a plan.
    async fn upgrade_or_propose(&mut self, work: &Work) -> Result<ControlFlow<PolicyStatus>, Error> {
        let prepared = match prepare_rehearsed_hop(self.context, work, &mut self.memory).await {
            ControlFlow::Continue(prepared) => prepared,
            ControlFlow::Break(status) => return Ok(ControlFlow::Break(status)),
        };
        let (auto, plan) = (self.context.state.auto(), &prepared.plan);
        if work.needs_approval && !self.memory.proposal.as_ref().is_some_and(|proposal| proposal.covers(plan)) {
            auto.keep_plan(&plan.id, &plan.to_yaml()?)?;
            self.memory.proposal = Some(Proposal::new(plan, work.situation.running.clone(), work.options.clone()));
            return Ok(ControlFlow::Continue(()));
        }
        // The download may have taken hours. Meanwhile the window may have closed, or a user may have paused or changed the policy.
        let permission = match self.observe().await.decision {
            Decision::Work(now)
                if (&now.options, &now.situation.running) == (&work.options, &work.situation.running)
                    && auto.are_scheduled_runs_enabled() =>
            {
                now.permission
            }
            _ => None,
        };
        let Some(permission) = permission else { return Ok(ControlFlow::Continue(())) };
        match self.run(&work.situation, permission, prepared).await {
            Ok(()) => Ok(ControlFlow::Continue(())),
            Err(error) if error.leaves_run_open() => Err(error),
            Err(error) => Ok(ControlFlow::Break(status_of_refusal(work, error))),
        }
    }

    async fn run(&mut self, situation: &Situation, permission: Permission, prepared: Prepared) -> Result<(), Error> {
        let approval = permission.approval.as_ref().and_then(|approval| approval.signed.clone());
        let prepared = Prepared { approval, ..prepared };
        ensure_approved(self.context, &prepared, false).await?;
        let plan = &prepared.plan;
        let screen = self.context.screen;
        if self.mode == Mode::Ask {
            screen.count_down(&prepared);
        }
        screen.announce(&prepared);
        let activity = if plan.goal() == Goal::Reboot {
            "is rebooting nodes".to_owned()
        } else {
            format!("is upgrading to {}", plan.to)
        };
        let running = PolicyStatus::new(State::Running, format!("run {} {activity}", plan.id));
        let running = PolicyStatus { run: Some(plan.id.clone()), ..running.about(&situation.release) };
        self.announce(&running, &self.context.state.auto()).await?;
        let boot = Clock::of_this_machine().boot_id().to_owned();
        let allowance = Allowance {
            target: situation.release.clone(),
            given: permission.at,
            until: permission.until,
            boot,
            approval: permission.approval,
        };
        self.exit = Some(carry_out(self.context, Prepared { allowance: Some(allowance), ..prepared }).await?.exit);
        Ok(())
    }

    async fn observe(&mut self) -> Observation {
        let observation = Box::pin(observe(self.context, &mut self.memory)).await;
        self.generation = observation.generation;
        self.situation = observation.situation.clone();
        self.backed_up = observation.backed_up;
        observation
    }

    /// A run sends its own notification when it ends. The status needs another one only if it adds information, such as the next
    /// start time, or if the run's notification was lost.
    fn skip_duplicate_notification(&mut self, status: &PolicyStatus) {
        if self.exit.is_some() {
            let follows_from_end = matches!(status.state, State::UpToDate | State::WentBack | State::NeedsHuman);
            let is_notified = follows_from_end
                && status.newer_plan.is_none()
                && self.context.state.find(None).is_ok_and(|run| is_end_notified(&run));
            self.memory.told = is_notified.then(|| status.clone());
        }
    }

    /// Sends no notification unless it can save its state in `dir`, because every reconciliation would otherwise repeat it.
    async fn announce(&mut self, status: &PolicyStatus, dir: &AutoDir) -> Result<(), Error> {
        self.memory.note_pass(status.clone(), Clock::of_this_machine().wall());
        dir.keep_memory(&self.memory)?;
        write_status(&self.memory, self.generation).await;
        write_metrics(
            self.context,
            &self.memory,
            self.situation.as_ref().and_then(|it| it.running.first()),
            self.backed_up,
        );
        if notify_of_reconciliation(&self.context.state, &self.memory).await {
            self.memory.told = Some(status.clone());
            dir.keep_memory(&self.memory)?;
        }
        Ok(())
    }
}

fn exit_of(status: &PolicyStatus) -> Exit {
    if status.state == State::Invalid { Exit::Usage } else { Exit::Done }
}

/// Adds backup problems to the displayed status. They have their own notification.
fn with_trouble_of_backups(mut status: PolicyStatus, memory: &Memory) -> PolicyStatus {
    status.next.extend(memory.backups.as_ref().and_then(|it| it.trouble(Clock::of_this_machine().wall())));
    status
}
