//! Plans, downloads or rehearses the next hop toward the policy's target release.

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use belay_facts::{ErrorCode, Facts, K3sVersion, RehearsalOutcome, Span};
use belay_policy::{Memory, OpenRehearsal, PolicyStatus, State, Work};

use super::request::upgrade_of_policy;
use crate::context::Context;
use crate::error::{Detail, Error, Kind};
use crate::logins::facts::add_other_nodes;
use crate::logins::options::NodeOptions;
use crate::operation::{carry_out, prepare};
use crate::plan_inputs::download::download_release;
use crate::plan_inputs::upgrade_path::find_upgrade_path;
use crate::prepared::{Begin, Prepared};
use crate::readers::facts::gather_facts;
use crate::request::{Mode, RehearsalOptions, Request, Upgrade};

const REHEARSAL_SOAK: Span = Span::seconds(20);

/// Returns `Break` with the reason if there is no plan.
pub async fn prepare_next_hop(context: &Context, work: &Work) -> ControlFlow<PolicyStatus, Prepared> {
    let prepared = async {
        let (hop, request, _) = next_hop(context, work).await?;
        if let Some(status) = work.refuse_hop(&hop, &context.known()?.knowledge.releases) {
            return Ok(ControlFlow::Break(status));
        }
        let prepared = prepare(context, &Request::Upgrade(Box::new(request)), Mode::Yes).await?;
        if let Some(Err(why)) = work.situation.channel.as_ref().map(|channel| channel.ensure_names(&prepared.plan)) {
            return Err(Error::refused(ErrorCode::VerificationFailed, why)
                .with_hint("docs/manual/stages.md explains what to do"));
        }
        match prepared.plan.nodes.iter().find(|node| node.from > node.to) {
            Some(node) => Err(Error::refused(
                ErrorCode::PreconditionFailed,
                format!("{} runs {}, and a policy never downgrades", node.node(), node.from),
            )),
            None => Ok(ControlFlow::Continue(prepared)),
        }
    };
    prepared.await.unwrap_or_else(|error| ControlFlow::Break(status_of_refusal(work, error)))
}

/// Like `prepare_next_hop`, but rehearses first if the policy requires it and no rehearsal covers the plan's binary. A failed
/// rehearsal blocks the plan that is created afterwards, as it would block a user's plan.
pub async fn prepare_rehearsed_hop(
    context: &Context,
    work: &Work,
    memory: &mut Memory,
) -> ControlFlow<PolicyStatus, Prepared> {
    let prepared = prepare_next_hop(context, work).await?;
    if !work.situation.policy.rehearse || !lacks_rehearsal(&prepared) {
        return ControlFlow::Continue(prepared);
    }
    if let Err(error) = rehearse_once(context, work, &prepared.plan.to, memory).await {
        let error = Error { message: format!("the rehearsal has no result: {}", error.message), ..error };
        return ControlFlow::Break(status_of_refusal(
            work,
            error.with_hint(format!("fix that, then run: belay rehearse {}", prepared.plan.to)),
        ));
    }
    match prepare_next_hop(context, work).await? {
        prepared if lacks_rehearsal(&prepared) => {
            ControlFlow::Break(work.blocked("its binary has changed since the rehearsal", Vec::new()))
        }
        prepared => ControlFlow::Continue(prepared),
    }
}

/// Only this server is cloned, so a plan that covers only other nodes needs no rehearsal.
fn lacks_rehearsal(Prepared { plan, begin, .. }: &Prepared) -> bool {
    let Begin::New(facts) = begin else { return false };
    plan.nodes.iter().any(|node| node.ssh.is_none())
        && facts.rehearsal_of(&plan.to).is_none_or(|past| past.binary.is_none())
}

async fn rehearse_once(context: &Context, work: &Work, to: &K3sVersion, memory: &mut Memory) -> Result<(), Error> {
    let at = work.situation.now;
    if let Some(open) = memory.open_rehearsal.as_ref().filter(|open| open.holds_back(to, at)) {
        return Err(Error::refused(open.code.unwrap_or(ErrorCode::Unknown), open.why.clone()));
    }
    let open = |code, why: &str| OpenRehearsal { at, release: to.clone(), code: Some(code), why: why.to_owned() };
    memory.open_rehearsal = Some(open(ErrorCode::Interrupted, "it was interrupted"));
    context.state.auto().keep_memory(memory)?;
    let result = rehearse(context, work, to).await;
    memory.open_rehearsal = result.as_ref().err().map(|error| open(error.code, &error.message));
    result
}

async fn rehearse(context: &Context, work: &Work, to: &K3sVersion) -> Result<(), Error> {
    let Upgrade { to, checks, source, .. } = upgrade_of_policy(&work.situation.policy, to)?;
    let release =
        RehearsalOptions { to, allows_hops: false, soak: REHEARSAL_SOAK, stays: false, checks, source, approval: None };
    let prepared =
        prepare(context, &Request::Rehearse { release: Some(Box::new(release)), from: None }, Mode::Yes).await?;
    let report = carry_out(context, prepared).await?.report;
    let code = report.as_ref().and_then(|report| report.code()).unwrap_or(ErrorCode::RehearsalFailed);
    match report.and_then(|report| report.rehearsal) {
        Some(result) if matches!(result.outcome, RehearsalOutcome::Held | RehearsalOutcome::Failed) => Ok(()),
        result => Err(Error::refused(code, result.map(|result| result.why).unwrap_or_default())),
    }
}

pub fn status_of_refusal(work: &Work, error: Error) -> PolicyStatus {
    if error.kind == Kind::NothingToDo {
        return PolicyStatus::new(State::UpToDate, error.message).about(&work.situation.release);
    }
    if error.only_lacks_facts() {
        return work.waits_for_facts(error.hints_with_evidence()).with_code(error.code);
    }
    let in_policy = match error.detail.as_deref() {
        Some(Detail::Blocked { can_accept: true, .. }) => Some("in the policy, write: accept: ['RULE=REASON@DATE']"),
        Some(Detail::UnknownNode) => Some("--without corresponds to the `without` key of the policy"),
        _ => None,
    };
    let error = error.with_hints(in_policy);
    work.blocked(&error.message, error.hints_with_evidence()).with_code(error.code)
}

/// Downloads the next hop into the cache, for the architectures of all nodes. Returns its release.
pub async fn download_next_hop(context: &Context, work: &Work) -> Result<K3sVersion, Error> {
    let (hop, request, mut facts) = next_hop(context, work).await?;
    // A node that is currently down must not block the download for the server.
    let reached = add_other_nodes(&NodeOptions::with_enrolment(context, &request.nodes)?, &mut facts, None).await;
    for arch in facts.nodes.iter().map(|node| node.arch.as_str()).collect::<BTreeSet<_>>() {
        download_release(context, &hop, arch, &request.source).await?;
    }
    reached.map(|_| hop)
}

async fn next_hop(context: &Context, work: &Work) -> Result<(K3sVersion, Upgrade, Facts), Error> {
    let request = upgrade_of_policy(&work.situation.policy, &work.situation.release)?;
    let facts = gather_facts(None).await?.ensure_up()?.facts;
    let target = work.situation.release.clone();
    let hop = find_upgrade_path(context, &request.source.channels, &request.accept, &facts, target).await?.first;
    Ok((hop.clone(), Upgrade { to: hop.tag(), ..request }, facts))
}
