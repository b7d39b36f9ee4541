//! Plans or downloads the next upgrade on the way to the release of the policy.

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use belay_facts::{Facts, K3sVersion};
use belay_policy::{Outlook, State, Work};

use super::request::upgrade_of_policy;
use crate::context::Context;
use crate::error::{Detail, Error, Kind};
use crate::gathering::facts::gather_facts;
use crate::operation::prepare;
use crate::planning::download::download_release;
use crate::planning::ladder::rungs;
use crate::prepared::Prepared;
use crate::reaching::facts::add_other_nodes;
use crate::reaching::options::NodeOptions;
use crate::request::{Mode, Request, Upgrade};

/// Breaks with the reason if there is no plan.
pub async fn prepare_next_rung(context: &Context, work: &Work) -> ControlFlow<Outlook, Prepared> {
    let prepared = async {
        let (rung, request, _) = next_rung(context, work).await?;
        if let Some(outlook) = work.refuse_rung(&rung, &context.known()?.knowledge.releases) {
            return Ok(ControlFlow::Break(outlook));
        }
        let prepared = prepare(context, &Request::Upgrade(Box::new(request)), Mode::Yes).await?;
        match prepared.plan.nodes.iter().find(|node| node.from > node.to) {
            Some(node) => {
                Err(Error::refused(format!("{} runs {}, and a policy never downgrades", node.node(), node.from)))
            }
            None => Ok(ControlFlow::Continue(prepared)),
        }
    };
    prepared.await.unwrap_or_else(|error| ControlFlow::Break(outlook_of_refusal(work, error)))
}

pub fn outlook_of_refusal(work: &Work, error: Error) -> Outlook {
    if error.kind == Kind::NothingToDo {
        return Outlook::new(State::UpToDate, error.message).about(&work.situation.release);
    }
    let in_policy = match error.detail.as_deref() {
        Some(Detail::Blocked { can_accept: true, .. }) => Some("in the policy, that is: accept: ['RULE=REASON@DATE']"),
        Some(Detail::UnknownNode) => Some("--without stands for the key `without` of the policy"),
        _ => None,
    };
    let error = error.with_hints(in_policy);
    work.blocked(&error.message, error.hints_with_evidence())
}

/// Brings the next rung into the cache, for the processors of all nodes. Returns its release.
pub async fn download_next_rung(context: &Context, work: &Work) -> Result<K3sVersion, Error> {
    let (rung, request, mut facts) = next_rung(context, work).await?;
    // A node that is off now must not hold up the download for the server.
    let reached = add_other_nodes(&NodeOptions::read(&request.nodes)?, &mut facts, None).await;
    for arch in facts.nodes.iter().map(|node| node.arch.as_str()).collect::<BTreeSet<_>>() {
        download_release(context, &rung, arch, &request.source).await?;
    }
    reached.map(|_| rung)
}

async fn next_rung(context: &Context, work: &Work) -> Result<(K3sVersion, Upgrade, Facts), Error> {
    let request = upgrade_of_policy(&work.situation.policy, &work.situation.release)?;
    let facts = gather_facts(None).await?.ensure_up()?.facts;
    let (rung, _) = rungs(context, &request, &facts, work.situation.release.clone()).await?;
    Ok((rung.clone(), Upgrade { to: rung.tag(), ..request }, facts))
}
