//! Runs a rehearsal or a drill to its end, judges what it has found, and keeps that for later plans.

use std::io::IsTerminal as _;
use std::path::Path;

use belay_checks::{Edge, Finding, Policy, check};
use belay_facts::{Facts, Rehearsal, RehearsalOutcome, Span};
use belay_node::NODE_STATE;
use belay_plan::{ClusterPlan, RehearsalRequest, StepKind, rehearsal_plan};
use belay_report::Report;
use belay_runner::{RunError, Runner, Sink};

use crate::args::{CloneArgs, OutputFormat};
use crate::context::{Context, today};
use crate::display::Display;
use crate::error::CommandError;
use crate::gathering::report::read_report;
use crate::output;
use crate::planning::make::print_plan_json;
use crate::reaching::link::open_link;
use crate::running::clone_source::read_clone_source;
use crate::running::run::{hosts, to_json, write_all};
use crate::running::signals::listen_for_signals_on_clone;

/// The beginning of the ids of the rules that judge a rehearsal.
const RULES: &str = "belay-rehearsal-";

/// The plan of a run on a clone, with the facts of that clone.
pub struct ClonePlan {
    plan: ClusterPlan,
    facts: Facts,
}

impl ClonePlan {
    pub fn new(facts: &Facts, request: RehearsalRequest) -> Result<Self, CommandError> {
        let (plan, facts) = rehearsal_plan(facts, request)?;
        Ok(Self { plan: ClusterPlan::of_one(plan), facts })
    }

    pub async fn of_drill(context: &Context, args: &CloneArgs) -> Result<Self, CommandError> {
        let source = read_clone_source(context, args.backup.as_deref()).await?;
        let request = RehearsalRequest {
            target: None,
            copy: source.copy,
            ssh: context.node().cloned(),
            soak: Span::ZERO,
            stays: false,
            own_checks: Default::default(),
            date: today(),
        };
        Self::new(&source.facts, request)
    }

    /// Runs it and prints the report, or only prints the plan. Returns the exit code.
    pub async fn run_and_print(self, context: &Context, args: &CloneArgs) -> Result<u8, CommandError> {
        if args.dry_run {
            match context.format {
                OutputFormat::Json => print_plan_json(&self.plan)?,
                OutputFormat::Text => {
                    output::print(&belay_report::cluster_plan_text(&self.plan, output::style()));
                    output::print("\nNo clone was started (--dry-run).\n");
                }
            }
            return Ok(0);
        }
        let report = self.run(context).await?;
        let page = context.state.rehearsals().run(&report.run).report_path("html");
        match context.format {
            OutputFormat::Json => output::json(&report)?,
            OutputFormat::Text => output::print(&belay_report::text(&report, output::style(), page.to_str())),
        }
        Ok(report.exit_code.unwrap_or(1))
    }

    pub async fn run(self, context: &Context) -> Result<Report, CommandError> {
        let Self { plan, facts } = self;
        context.state.forget_old_rehearsals();
        let dir = context.state.rehearsals().run(&plan.id);
        let mut sinks: Vec<Box<dyn Sink>> = Vec::new();
        // Only the display names the kubeconfig of a clone that stays.
        let stays = plan.nodes.iter().any(|node| node.steps().any(|step| step.kind == StepKind::Stay));
        if context.format == OutputFormat::Text || stays {
            sinks.push(Box::new(Display::new(&plan, std::io::stderr().is_terminal())));
        }
        let hosts = hosts(context, &plan);
        let runner = Runner::open(plan, &hosts, &facts, &dir, sinks, listen_for_signals_on_clone()).await?;
        if let Err(error) = runner.run().await {
            dir.clean_up();
            let why = match error {
                RunError::ShutsDown { .. } => "this machine shuts down".to_owned(),
                error => {
                    // Every new helper removes what a killed one has left.
                    drop(open_link(context.node()).await);
                    error.to_string()
                }
            };
            return Err(
                CommandError::refused(why).with_hint("the live K3s was not touched; type the same command again")
            );
        }
        let mut report = read_report(&dir)?;
        if let Some(result) = report.rehearsal.as_ref().filter(|result| result.outcome != RehearsalOutcome::Halted) {
            dir.keep_rehearsal(result)?;
            report.findings = judge_rehearsal(context, facts, result)?;
        }
        let page = belay_report::html(&report).into_bytes();
        write_all(
            &dir,
            &[("findings.json", to_json(&report.findings)), ("report.json", to_json(&report)), ("report.html", page)],
        )?;
        Ok(report)
    }
}

fn judge_rehearsal(context: &Context, facts: Facts, result: &Rehearsal) -> Result<Vec<Finding>, CommandError> {
    let facts = Facts { rehearsals: vec![result.clone()], ..facts };
    let edge = Edge { from: result.from.clone(), to: Some(result.to.clone()) };
    let mut findings =
        check(&facts, &edge, &context.known()?.knowledge, &Policy { accepted: Vec::new(), today: today() });
    findings.retain(|finding| finding.rule.starts_with(RULES));
    Ok(findings)
}

/// Removes what a kill or a power cut has left of a clone on this machine. Every helper does that when it starts, but not
/// every command needs a helper.
pub async fn remove_left_clone() {
    if Path::new(NODE_STATE).join("clone").exists() {
        drop(open_link(None).await);
    }
}
