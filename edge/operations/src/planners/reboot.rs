//! Plans a reboot: reads the facts of all nodes, and judges whether K3s would come back well.

use belay_checks::{Edge, Operation, check_for};
use belay_plan::{RebootRequest, RebootSurvey, Refusal, plan_reboot};
use belay_runner::{add_unwatched, kured_hindrances, survey_for_drain, survey_for_reboot, timer};

use crate::context::{Context, today};
use crate::defaults::read_defaults;
use crate::error::Error;
use crate::logins::facts::{add_other_nodes, without_left_out};
use crate::logins::options::NodeOptions;
use crate::plan_inputs::accepted::accepted_risks;
use crate::plan_inputs::backup_place::backup_directory;
use crate::plan_inputs::judge::{blocked_error, describe_open_run, running_version};
use crate::plan_inputs::own_checks::{ensure_checks_say_yes, read_wanted_checks};
use crate::plan_inputs::storage::read_storage;
use crate::prepared::Prepared;
use crate::readers::facts::gather_facts_with;
use crate::request::Reboot;

pub async fn prepare(context: &Context, asked: &Reboot) -> Result<Prepared, Error> {
    let knowledge = &context.known()?.knowledge;
    read_defaults()?;
    let policy = accepted_risks(&asked.accept, knowledge)?;
    let backup_to = backup_directory(asked.backup_to.as_deref())?;
    let (options, own_checks) =
        (NodeOptions::with_enrolment(context, &asked.nodes)?, read_wanted_checks(&asked.checks)?);
    let gathered = gather_facts_with(context.node(), None, true).await?.ensure_up()?;
    let mut facts = gathered.facts;
    let ssh = add_other_nodes(&options, &mut facts, context.node()).await?;
    let edge = Edge { from: running_version(&without_left_out(&facts, &options))?, to: None };
    let (&Reboot { all, update, soak, .. }, accepted, without) = (asked, policy.accepted.clone(), options.left_out());
    let mut request = RebootRequest {
        survey: RebootSurvey::default(),
        all,
        update,
        soak,
        ssh,
        without,
        accepted,
        backup_to,
        own_checks,
        date: today(),
    };
    let nodes = request.nodes(&facts);
    if nodes.is_empty() {
        return Err(Refusal::NobodyAsks.into());
    }
    if nodes.iter().any(|node| !request.ssh.contains_key(&node.name)) {
        timer::ensure_lasting(context.state.path())?;
    }
    let mut drain = None;
    // Without a ready API the findings say what is wrong.
    if facts.cluster.as_ref().is_some_and(|cluster| cluster.readiness.as_ref().is_some_and(|it| it.ok)) {
        request.survey = survey_for_reboot(context.node(), &facts).await?;
    }
    if let (Some(within), Some(_)) = (asked.drain, &facts.cluster) {
        drain = Some(survey_for_drain(context.node(), &facts, within).await?);
    }
    let hindrances =
        [request.hindrances(&facts, drain.as_ref()), kured_hindrances(context.node(), &facts).await?].concat();
    if let Some(cluster) = &mut facts.cluster {
        cluster.hindrances = hindrances;
    }
    let mut findings = check_for(Operation::Reboot, &without_left_out(&facts, &options), &edge, knowledge, &policy);
    // The next boot of a node that does not reboot is no reason to refuse.
    let reboots = |name: &String| request.nodes(&facts).iter().any(|node| node.name == *name);
    findings.retain(|it| {
        it.node.as_ref().is_none_or(reboots)
            || knowledge.rule(&it.rule).is_none_or(|rule| rule.concerns != [Operation::Reboot])
    });
    describe_open_run(&mut findings, gathered.holding.as_ref());
    if belay_checks::blocks(&findings) {
        let refused = blocked_error(findings, gathered.notes, &facts, knowledge);
        return Err(Error { message: refused.message.replacen("this upgrade", "this reboot", 1), ..refused });
    }
    ensure_checks_say_yes(context, &request.own_checks.0).await?;
    if let Some(cluster) = &mut facts.cluster {
        add_unwatched(context.node(), cluster).await;
        read_storage(context, context.node(), cluster).await?;
    }

    Ok(Prepared { findings, ..Prepared::new(plan_reboot(&facts, &request, drain.as_ref())?, facts) })
}
