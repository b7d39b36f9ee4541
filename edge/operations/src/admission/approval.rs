//! Sends the approval of a run to the nodes that have approvers. Each node verifies it, and the `stage` step relies only on that
//! verification. The check here only lets the user learn of a refusal before the run starts.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use belay_facts::ErrorCode;
use belay_node::{Approve, LinkError, SignedApproval};
use belay_plan::Goal;
use tokio::sync::Semaphore;

use crate::context::Context;
use crate::error::Error;
use crate::given_file::read_given;
use crate::logins::link::{LOGINS_AT_ONCE, open_link};
use crate::prepared::Prepared;
use crate::request::Request;
use crate::runs::run::hosts;

/// Where `belay approve` writes the approval of a plan, and where `belay apply` looks for it.
pub fn approval_beside(plan: &Path) -> PathBuf {
    format!("{}.approval", plan.display()).into()
}

pub fn read_approval(file: &Path) -> Result<String, Error> {
    const WRITE: &str = "ask an approver to run: belay approve PLAN --key KEY";
    let text = read_given(file, "the approval", WRITE)?;
    SignedApproval::read(&text).map_err(|why| {
        Error::refused(ErrorCode::InvalidInput, format!("{} is not a valid approval: {why}", file.display()))
            .with_hint(WRITE)
    })?;
    Ok(text)
}

/// The approval that comes with a request.
pub fn approval_of(request: &Request) -> Result<Option<String>, Error> {
    let file = match request {
        Request::Upgrade(options) => options.approval.clone(),
        Request::Apply { file, approval, .. } => {
            approval.clone().or_else(|| Some(approval_beside(file)).filter(|it| it.exists()))
        }
        Request::Rehearse { release, .. } => release.as_ref().and_then(|release| release.approval.clone()),
        _ => None,
    };
    file.as_deref().map(read_approval).transpose()
}

/// Refuses a run that one of its nodes would refuse. With `keep`, the nodes store the approval for the run, and for resuming it.
pub async fn ensure_approved(context: &Context, prepared: &Prepared, keep: bool) -> Result<(), Error> {
    if let Some(last) = prepared.later.last()
        && prepared.needing_approval().next().is_some()
    {
        return Err(Error::refused(
            ErrorCode::ApprovalRequired,
            format!("the upgrade path to {last} has several hops, and each needs its own approval"),
        )
        .with_hint(format!("start with the first hop: belay plan {} -o PLAN", prepared.plan.to)));
    }
    let hosts = hosts(context, &prepared.plan);
    let mut answers = Vec::new();
    let login_permits = Arc::new(Semaphore::new(LOGINS_AT_ONCE));
    for node in prepared.needing_approval() {
        let (Some(host), Some(artifact)) = (hosts.get(node.node()), node.artifacts.first()) else { continue };
        let run = prepared.plan.id.clone();
        let signed = prepared.approval.clone();
        let options = Approve { run, binary: artifact.sha256, restores: node.goal == Goal::Restore, signed, keep };
        let name = node.node().to_owned();
        let to = host.destination.clone();
        let login_permits = Arc::clone(&login_permits);
        let verification = async move {
            let _permit = login_permits.acquire().await;
            let mut link = open_link(to.as_ref()).await?;
            if link.has_plan_only_key() && !keep {
                log::info!(
                    "{name} accepts only approved binaries. Your SSH key is not permitted to check the approval."
                );
                return Ok(Ok(()));
            }
            Ok::<_, LinkError>(link.approve(options).await.map(drop))
        };
        answers.push((node, tokio::spawn(verification)));
    }
    for (node, answer) in answers {
        answer.await.map_err(Error::internal)??.map_err(|error| {
            let error = Error::from(error);
            let hint =
                (node.goal != Goal::Restore && prepared.approval.is_none()).then_some(match context.is_reconciling {
                    true => "to have the policy write a plan for approval, set `approval: true`",
                    false => {
                        "write the plan to approve with `belay plan -o PLAN`. `belay apply PLAN` finds its approval \
                    automatically; other commands take --approval FILE"
                    }
                });
            Error { message: format!("{} refuses the run: {}", node.node(), error.message), ..error }.with_hints(hint)
        })?;
    }
    Ok(())
}
