//! Approves a plan: with an SSH signature for nodes that have approvers, and for the policy that created the plan.

use std::collections::BTreeSet;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use belay_facts::{Digest, ErrorCode};
use belay_node::{APPROVAL_NAMESPACE, APPROVERS, ApprovalTerms};
use belay_plan::Plan;
use belay_policy::Approval;
use belay_releases::Witnessed;
use belay_runner::Clock;
use jiff::{SignedDuration, Timestamp};
use serde::Serialize;

use crate::admission::approval::{approval_beside, read_approval};
use crate::context::Context;
use crate::error::Error;
use crate::given_file::read_plan;
use crate::logins::link::open_link;
use crate::plan_inputs::trust::ask_witness_again;
use crate::request::Witness;
use crate::root::ensure_root_on_server;
pub use crate::runs::history::Accepted;
use crate::runs::history::{ACCEPTED, read_history};

/// How long an approval is valid by default. This is long enough to include the next weekly maintenance window.
const DEFAULT_VALIDITY: SignedDuration = SignedDuration::from_hours(8 * 24);

/// The fields are the options of `belay approve`.
pub struct Approve {
    /// A file, or the ID of the policy's plan that awaits approval.
    pub plan: String,
    pub key: Option<PathBuf>,
    pub until: Option<Timestamp>,
    pub witness: Witness,
    pub dry_run: bool,
}

#[derive(Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct Approved {
    #[serde(flatten)]
    pub approval: Approval,
    pub terms: ApprovalTerms,
    /// The file with the signature, if there is one.
    pub file: Option<PathBuf>,
    /// Whether the policy of this server was waiting for this approval.
    pub for_policy: bool,
    #[serde(skip)]
    pub plan: Plan,
}

/// Accepts what the follow-ups of a run have found so far. Returns `None` unless `options` names a run with a regression.
pub fn accept_follow_ups(context: &Context, options: &Approve) -> Result<Option<Accepted>, Error> {
    let history = read_history(context).unwrap_or_default();
    if options.key.is_some() {
        return Ok(None);
    }
    let run = history.0.iter().find(|run| run.id.eq_ignore_ascii_case(&options.plan));
    let Some(run) = run.filter(|run| run.worse().chain(run.changed()).next().is_some()) else { return Ok(None) };
    ensure_root_on_server(context.node())?;
    let mut worse: Vec<String> =
        run.worse().chain(run.changed()).map(str::to_owned).chain(run.aftermath.accepted.clone()).collect();
    worse.sort();
    worse.dedup();
    let mut ids = run.aftermath.accepted_regressions().to_vec();
    ids.extend(run.regressions().map(|found| found.id.to_owned()));
    let run = run.id.clone();
    let accepted =
        Accepted { run, worse, ids, by: belay_journal::this_process().user, at: Clock::of_this_machine().wall() };
    if !options.dry_run {
        context.state.run(&accepted.run).keep(ACCEPTED, &accepted)?;
    }
    Ok(Some(accepted))
}

/// Approves a plan. With a key, signs any plan file. Without one, approves only the plan that this server's policy has proposed.
pub async fn approve(context: &Context, options: &Approve) -> Result<Approved, Error> {
    if options.key.is_none() {
        ensure_root_on_server(context.node()).map_err(|error| error.with_hint(SIGN))?;
    }
    let auto = context.state.auto();
    let proposal = auto.memory().proposal;
    let by_id = proposal.as_ref().filter(|proposal| options.plan.eq_ignore_ascii_case(&proposal.id));
    let file = by_id.map_or_else(|| PathBuf::from(&options.plan), |proposal| auto.plan_path(&proposal.id));
    let plan = if file.exists() || options.key.is_some() { Some(read_plan(&file)?) } else { None };
    let for_policy =
        plan.as_ref().zip(proposal.as_ref()).is_some_and(|(plan, proposal)| plan.digest == proposal.digest);
    let plan = plan.filter(|_| for_policy || options.key.is_some()).ok_or_else(|| match &proposal {
        None => Error::refused(ErrorCode::NotFound, "no plan is waiting for approval")
            .with_hint("belay auto status")
            .with_hint(SIGN),
        Some(proposal) => Error::refused(
            ErrorCode::NotFound,
            format!("{} is not the plan that is waiting for approval; that plan is {}", options.plan, proposal.id),
        )
        .with_hint(format!("review the waiting plan: belay plan show {}", auto.plan_path(&proposal.id).display())),
    })?;
    let now = Clock::of_this_machine().wall();
    let approval_file = approval_beside(&file);
    let mut terms = terms_of(&plan, now, options.until)?;
    let signed = match &options.key {
        Some(key) => {
            log_trust_source(&plan, &options.witness).await?;
            if options.dry_run { None } else { Some(sign(&terms, key, &approval_file)?) }
        }
        // An approver on another machine has signed it.
        None if approval_file.exists() => Some(read_approval(&approval_file)?),
        None if Path::new(APPROVERS).exists() => {
            let hint =
                format!("sign it with a key that is listed in that file: belay approve {} --key KEY", options.plan);
            return Err(Error::refused(
                ErrorCode::ApprovalRequired,
                format!("this node has {APPROVERS}, so an approval needs a signature"),
            )
            .with_hint(hint));
        }
        None => None,
    };
    if let Some(read) = signed.as_deref().and_then(|text| belay_node::SignedApproval::read(text).ok()) {
        if read.terms.binaries != terms.binaries || read.terms.until <= now {
            let why = format!("{} has expired, or is for another plan", approval_file.display());
            return Err(Error::refused(ErrorCode::ApprovalRequired, why)
                .with_hint(format!("sign again: belay approve {} --key KEY", options.plan)));
        }
        terms = read.terms;
    }
    let file = (signed.is_some() || options.key.is_some()).then_some(approval_file);
    let approval = Approval { plan: plan.digest, by: belay_journal::this_process().user, at: now, signed };
    if for_policy && !options.dry_run {
        ensure_server_accepts(&plan, approval.signed.as_ref()).await?;
        auto.keep_approval(&approval)?;
    }
    Ok(Approved { approval, terms, file, for_policy, plan })
}

const SIGN: &str = "to sign a plan for nodes that have approvers: belay approve PLAN --key KEY";

fn terms_of(plan: &Plan, now: Timestamp, until: Option<Timestamp>) -> Result<ApprovalTerms, Error> {
    let cluster = plan
        .nodes
        .first()
        .map(|node| node.cluster.clone())
        .ok_or_else(|| Error::refused(ErrorCode::InvalidInput, "the plan has no node"))?;
    let until =
        until.unwrap_or_else(|| Timestamp::from_second(now.as_second() + DEFAULT_VALIDITY.as_secs()).unwrap_or(now));
    if until <= now {
        return Err(Error::usage(format!("--until {until} is in the past")));
    }
    let binaries: BTreeSet<Digest> = plan.nodes.iter().flat_map(|node| &node.artifacts).map(|it| it.sha256).collect();
    Ok(ApprovalTerms {
        belay: ApprovalTerms::format(),
        cluster: cluster.id,
        ca: cluster.ca,
        nodes: plan.nodes.iter().map(|node| node.node().to_owned()).collect(),
        to: plan.to.clone(),
        binaries: binaries.into_iter().collect(),
        given: now,
        until,
    })
}

/// The approver is responsible for the digests, and the author of a plan can write anything into it. This machine therefore
/// queries the witness again.
async fn log_trust_source(plan: &Plan, witness: &Witness) -> Result<(), Error> {
    let Some(witness) = &witness.0 else { return Ok(()) };
    for (artifact, answer) in ask_witness_again(plan, witness).await {
        let (name, binary) = (witness.name(), format!("the binary for {}, {}", artifact.arch, artifact.sha256));
        match answer? {
            Witnessed::Confirms => log::info!("{name} confirms {binary}."),
            Witnessed::Silent => {
                log::warn!("{name} did not respond, so there is no independent confirmation of {binary}")
            }
        }
    }
    Ok(())
}

/// Verifies the approval now. The policy would first use it in the maintenance window, when nobody is there to replace it.
async fn ensure_server_accepts(plan: &Plan, signed: Option<&String>) -> Result<(), Error> {
    let local_artifact = plan.nodes.iter().find(|node| node.ssh.is_none()).and_then(|node| node.artifacts.first());
    let Some((artifact, signed)) = local_artifact.zip(signed) else { return Ok(()) };
    let (run, signed) = (plan.id.clone(), Some(signed.clone()));
    let options = belay_node::Approve { run, binary: artifact.sha256, restores: false, signed, keep: false };
    Ok(open_link(None).await?.approve(options).await.map(drop)?)
}

/// Signs with OpenSSH, so that SSH agents, passphrases and security keys work as they do for a login. Writes the approval to `to`.
fn sign(terms: &ApprovalTerms, key: &Path, to: &Path) -> Result<String, Error> {
    let text = terms.to_text();
    let run = || {
        let mut command = Command::new("ssh-keygen");
        command.args(["-q", "-Y", "sign", "-n", APPROVAL_NAMESPACE, "-f"]).arg(key);
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
        // If the process exits before it has read its input, its exit code reports the failure.
        let _ = child.stdin.take().map(|mut input| input.write_all(text.as_bytes()));
        child.wait_with_output()
    };
    let output = run().map_err(|error| {
        Error::refused(ErrorCode::PreconditionFailed, format!("ssh-keygen could not be run: {error}"))
            .with_hint("install OpenSSH 8.2 or later")
    })?;
    if !output.status.success() {
        return Err(Error::refused(
            ErrorCode::InvalidInput,
            format!("ssh-keygen could not sign with {}", key.display()),
        )
        .with_hint(
            "specify your private key, or its public key if the private key is in your SSH agent: --key \
             ~/.ssh/id_ed25519",
        ));
    }
    let signed = text + &String::from_utf8_lossy(&output.stdout);
    let written = belay_journal::durable::replace(to, signed.as_bytes(), 0o644);
    written.map_err(|error| {
        Error::refused(ErrorCode::of_io(&error), format!("could not write the approval to {}: {error}", to.display()))
    })?;
    Ok(signed)
}
