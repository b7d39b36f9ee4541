//! The checks that every new plan must pass. They apply to all commands, to each hop of an upgrade path, and to the policy.

use belay_facts::{ErrorCode, Facts};
use belay_node::LinkError;
use belay_plan::Goal;

use crate::context::Context;
use crate::error::Error;
use crate::given_file::read_plan;
use crate::logins::link::open_link;
use crate::logins::own_address::prefer_own_address;
use crate::plan_inputs::encryption::warn_of_unencrypted_copies;
use crate::prepared::{Begin, Prepared};
use crate::readers::held::{ensure_no_open_run_here, ensure_no_open_run_on_node};
use crate::request::{Mode, Request};
use crate::root::ensure_root;
use crate::runs::notify::recipients;
use crate::runs::run::{find_run, hosts};
use crate::runs::since::commit_time;

pub mod approval;

/// A request that has passed the admission checks so far.
#[must_use]
pub enum Admission {
    Complete,
    /// The login failed, so the node may have an unfinished run. Report this only after planning: the planner's errors,
    /// such as invalid options or an unreachable node, are more useful.
    NodeNotAsked(LinkError),
}

impl Admission {
    pub fn ensure_complete(self) -> Result<(), Error> {
        match self {
            Self::Complete => Ok(()),
            Self::NodeNotAsked(why) => {
                Err(Error::unread(why.code(), format!("Belay could not check for an unfinished run: {why}")))
            }
        }
    }
}

/// Refuses an inadmissible request before any slow work starts.
pub async fn admit_request(context: &Context, request: &Request, mode: Mode) -> Result<Admission, Error> {
    // If this login fails, the next login reports the error.
    if context.node().is_some()
        && let Ok(link) = open_link(context.node()).await
    {
        prefer_own_address(context, &link).await;
    }
    let server = match request {
        _ if mode == Mode::Plan => return Ok(Admission::Complete),
        Request::Apply { file, .. } => read_plan(file).map_or(context.node().cloned(), |plan| context.server_of(&plan)),
        Request::Resume { run } | Request::Rollback { run, .. } => {
            let (dir, ..) = find_run(context, run.as_deref())?;
            // K3s may be down, so nothing must prevent an unfinished run from finishing.
            if matches!(request, Request::Resume { .. }) || commit_time(&dir)?.is_none() {
                return Ok(Admission::Complete);
            }
            context.server_of(&dir.plan()?)
        }
        _ => context.node().cloned(),
    };
    ensure_root(server.as_ref())?;
    if !context.is_reconciling
        && !matches!(request, Request::Rehearse { .. })
        && let Err(error) = recipients()
    {
        // An invalid notification file must not block an emergency rollback or restore.
        if !matches!(request, Request::Rollback { .. } | Request::Restore { .. }) {
            return Err(error);
        }
        log::warn!("some recipients will not be notified: {}", error.message);
    }
    // A user who considers abandoning a run wants to see first whether a restore would work.
    if mode == Mode::DryRun && matches!(request, Request::Rollback { .. } | Request::Restore { .. }) {
        return Ok(Admission::Complete);
    }
    let mut link = match open_link(server.as_ref()).await {
        Ok(link) => link,
        Err(why) => return Ok(Admission::NodeNotAsked(why)),
    };
    if link.has_plan_only_key() && mode != Mode::DryRun {
        return Err(Error::refused(
            ErrorCode::PermissionDenied,
            format!("your SSH key for {} may only check, plan and show the status", link.node()),
        )
        .with_hint("write a plan for an administrator to apply: belay plan RELEASE -o plan.yaml"));
    }
    ensure_no_open_run_on_node(context, &mut link).await.map(|()| Admission::Complete)
}

/// Refuses a plan that cannot run, before it is shown.
pub async fn admit_plan(context: &Context, prepared: &Prepared, mode: Mode) -> Result<(), Error> {
    ensure_plan_can_run(context, prepared, mode)?;
    // A policy may create a plan only in order to request an approval, so none is required yet.
    if mode != Mode::Plan && !context.is_reconciling {
        approval::ensure_approved(context, prepared, false).await?;
    }
    if matches!(prepared.begin, Begin::New(_)) {
        let hosts = hosts(context, &prepared.plan);
        let is_remote = |node: &str| hosts.get(node).is_some_and(|host| host.destination.is_some());
        warn_of_unencrypted_copies(&prepared.plan, &context.state.path().join("backups"), is_remote);
    }
    Ok(())
}

fn ensure_plan_can_run(context: &Context, prepared: &Prepared, mode: Mode) -> Result<(), Error> {
    let plan = &prepared.plan;
    let is_read_only = |goal| mode == Mode::Plan || mode == Mode::DryRun && goal == Goal::Restore;
    #[cfg(feature = "added-refusal")]
    if std::env::var("BELAY_REFUSE").is_ok_and(|release| release == plan.to.tag()) {
        return Err(Error::refused(ErrorCode::PreconditionFailed, format!("a test refuses {}", plan.to)));
    }
    let (Begin::New(facts), Some(first)) = (&prepared.begin, plan.nodes.first()) else { return Ok(()) };
    let is_planned = |name: &str| prepared.is_on_clone() || plan.nodes.iter().any(|node| node.node() == name);
    if first.goal != Goal::Backup
        && let Some(node) = facts.nodes.iter().find(|node| node.helper.units_read_only && is_planned(&node.name))
    {
        return Err(Error::refused(
            ErrorCode::PreconditionFailed,
            format!(
                "/etc/systemd/system is read-only on {}, so Belay cannot install the systemd units that protect a run",
                node.name
            ),
        )
        .with_hint(
            "change K3s there with the operating system's own tools. Before that, run: belay check && belay backup",
        ));
    }
    if matches!(first.goal, Goal::Upgrade | Goal::Reboot) {
        ensure_health_checks_are_known(facts)?;
    }
    if prepared.is_on_clone() || is_read_only(first.goal) {
        return Ok(());
    }
    ensure_no_open_run_here(context, first)?;
    if context.state.run(&plan.id).plan_path().exists() {
        return Err(Error::refused(
            ErrorCode::PlanStale,
            format!("run {} already exists, and a plan can be applied only once", plan.id),
        )
        .with_hint("create a new plan: belay plan --to TAG -o plan.yaml"));
    }
    Ok(())
}

/// A plan omits the health checks for components that the cluster lacks, such as DNS. A failed read must not be mistaken for a
/// missing component.
fn ensure_health_checks_are_known(facts: &Facts) -> Result<(), Error> {
    const NEEDED: [&str; 5] =
        ["cluster.dns", "cluster.workloads", "cluster.charts", "cluster.chart_jobs", "cluster.pods"];
    let Some(unread) = facts.unread.iter().find(|it| NEEDED.contains(&it.fact.as_str())) else { return Ok(()) };
    Err(Error::refused(
        ErrorCode::FactsMissing,
        format!("cannot plan the health checks, because the cluster could not be read: {}", unread.why),
    )
    .with_hint("run the same command again when the API is available. To list what Belay cannot read: belay check"))
}
