//! Shows an operation at the terminal, and gets the user's consent.

use std::io::IsTerminal as _;
use std::time::Duration;

use belay_checks::{Finding, Severity};
use belay_facts::{ErrorCode, K3sVersion};
use belay_operations::{Begin, Ended, Error, Exit, Outcome, Prepared, Screen};
use belay_plan::{Plan, StepKind};
use belay_report::{Mark, Report, cluster_plan_text, count, past_rehearsals_text, preview_text};
use belay_runner::Sink;

use crate::display::Display;
use crate::display::meter::Meter;
use crate::output;

/// The length of the countdown, in seconds.
const COUNTDOWN: u64 = 5;
/// How many warnings a brief plan names.
const MAX_WARNINGS: usize = 3;

const RELEASE_HAZARD: &str = "belay-release-hazard";

pub struct Terminal;

impl Screen for Terminal {
    fn meter(&self, release: &K3sVersion) -> belay_operations::Meter {
        let mut meter = Meter::new(release);
        Box::new(move |name, state| meter.show(name, state))
    }

    fn show_plan(&self, prepared: &Prepared) {
        if output::is_text() {
            output::print(&plan_text(prepared));
        }
    }

    fn announce(&self, prepared: &Prepared) {
        let style = output::style();
        if !style.brief || !output::is_text() || prepared.plan.goal() != belay_plan::Goal::Upgrade {
            return self.show_plan(prepared);
        }
        let caveats = belay_report::caveats_text(&prepared.plan, style);
        output::print(&(verdict_text(prepared) + &caveats + &series_text(prepared)));
    }

    fn ask(&self, question: &str) -> Result<(), Error> {
        if !std::io::stdin().is_terminal() {
            return Err(Error::refused(
                ErrorCode::ConfirmationRequired,
                "Belay cannot ask for confirmation: the input is not a terminal",
            )
            .with_hint("add --yes, or add --dry-run to see the plan first"));
        }
        output::print_note(&format!("\n{question} Enter yes to continue: "));
        match std::io::stdin().lines().next().and_then(Result::ok).map(|answer| answer.trim().to_ascii_lowercase()) {
            Some(answer) if answer == "yes" || answer == "y" => Ok(()),
            _ => Err(Error::refused(ErrorCode::ConfirmationRequired, "not confirmed; nothing was changed")),
        }
    }

    fn count_down(&self, prepared: &Prepared) {
        if std::io::stdin().is_terminal() && std::io::stderr().is_terminal() {
            output::print_note(&plan_text(prepared));
            output::print_note("This stops K3s. Press Ctrl-C to cancel; --yes skips the countdown.");
            for left in (1..=COUNTDOWN).rev() {
                output::print_note(&format!("{left} …"));
                std::thread::sleep(Duration::from_secs(1));
            }
        }
    }

    fn sinks(&self, plan: &Plan) -> Vec<Box<dyn Sink>> {
        // Only the display shows the kubeconfig of a clone that is kept running.
        let keeps_clone_running = plan.nodes.iter().any(|node| node.steps().any(|step| step.kind == StepKind::Stay));
        if output::is_text() || keeps_clone_running { vec![Box::new(Display::new(plan))] } else { Vec::new() }
    }

    fn show_end(&self, ended: &Ended) {
        if let Some(report) = &ended.report
            && output::is_text()
        {
            let text = if output::style().brief { belay_report::outcome_text } else { belay_report::text };
            if !std::io::stderr().is_terminal() {
                // The live display ends with a blank line of its own.
                output::print_note("");
            }
            output::print(&text(report, output::style(), ended.page.as_ref().and_then(|page| page.to_str())));
        }
    }

    fn render_html(&self, report: &Report) -> String {
        belay_report::html(report)
    }
}

/// Prints what the screen has not shown yet. JSON output is one document, so it has only the last run.
pub fn show_outcome(outcome: Outcome) -> Result<Exit, Error> {
    match outcome {
        Outcome::NothingToDo(says) => {
            output::show(&serde_json::json!({ "nothing-to-do": says }), || format!("{says}\n"))
        }
        Outcome::Planned(prepared) => {
            output::show(&prepared.plan, || plan_text(&prepared) + "\nNothing was changed (--dry-run).\n")
        }
        Outcome::Ran(ended) => {
            if let Some(report) = &ended.report {
                // `show_end` has already printed the text.
                output::show(report, String::new)?;
            }
            Ok(ended.exit)
        }
    }
}

/// The verdict and the warnings.
fn verdict_text(prepared: &Prepared) -> String {
    let Prepared { plan, findings, begin, .. } = prepared;
    let style = output::style();
    let is_warning = |finding: &&Finding| finding.severity == Severity::Warn && finding.accepted.is_none();
    let mut merged = belay_report::merged_across_nodes(findings);
    merged.sort_by_key(|finding| finding.rule != RELEASE_HAZARD);
    let warnings: Vec<&Finding> = merged.iter().filter(is_warning).collect();
    let mut text = match begin {
        Begin::Resume { back: true } => style.paragraph(Mark::Back, "Rolling back the unfinished run of this plan."),
        Begin::Resume { back: false } => {
            style.paragraph(Mark::Known, "Resuming the run of this plan where it was interrupted.")
        }
        Begin::Close(tasks) => {
            let says =
                |task| style.paragraph(Mark::Back, &format!("Run {} has ended. Belay still has to {task}.", plan.id));
            return tasks.iter().map(says).collect();
        }
        Begin::New(facts) => {
            let warning_count = warnings.len() + output::warnings_printed();
            let verdict = format!("The plan is ready, with {}.", count(warning_count, "warning", "warnings"));
            let verdict = style.paragraph(if warning_count == 0 { Mark::Yes } else { Mark::Unsure }, &verdict);
            verdict + &past_rehearsals_text(facts, Some(&plan.to), false, style)
        }
    };
    if style.brief {
        let line = |it: &&Finding| {
            // Only the evidence identifies the affected workload, or the problem of a release.
            let evidence = it.evidence.iter().take(if it.rule == RELEASE_HAZARD { usize::MAX } else { 1 });
            let evidence: String = evidence.map(|problem| style.row("-", 2, without_source(problem))).collect();
            style.paragraph(Mark::Unsure, &belay_report::statement(it)) + &evidence
        };
        // Show all warnings for a reboot: `belay check` does not list them, and a reboot cannot be rolled back.
        let max_shown = if plan.goal() == belay_plan::Goal::Reboot { warnings.len() } else { MAX_WARNINGS };
        text.extend(warnings.iter().take(max_shown).map(line));
        let rest: Vec<String> = warnings.iter().skip(max_shown).map(|it| it.rule.to_string()).collect();
        if !rest.is_empty() {
            text += &style.paragraph(Mark::Unsure, &format!("also: {}", belay_report::names(&rest)));
        }
    } else if !findings.is_empty() {
        text += &belay_report::findings_text(findings, true, style);
    }
    text
}

/// Removes the link and the releases with the fix, which `--details` shows.
fn without_source(problem: &str) -> &str {
    problem.split_once(" (http").map_or(problem, |(what, _)| what)
}

fn series_text(Prepared { plan, later, .. }: &Prepared) -> String {
    if later.is_empty() {
        return String::new();
    }
    let all: Vec<String> = std::iter::once(&plan.to).chain(later).map(ToString::to_string).collect();
    let says = format!("{} upgrades, one after another: {}.", all.len(), all.join(", "));
    let each =
        "Each has its own backup, health checks and soak. If one is rolled back, Belay stops. This is the first:";
    output::style().paragraph(Mark::Known, &format!("{says} {each}"))
}

/// The verdict, the plan, and what it does to workloads.
pub fn plan_text(prepared: &Prepared) -> String {
    let Prepared { plan, preview, .. } = prepared;
    let style = output::style();
    let mut text = verdict_text(prepared);
    if matches!(prepared.begin, Begin::Close(_)) {
        return text;
    }
    text.extend(prepared.advisories.iter().map(|balance| belay_report::advisories_text(balance, style)));
    text.extend(prepared.software.iter().map(|software| belay_report::software_text(software, style)));
    text += &series_text(prepared);
    let gap = if style.brief { "" } else { "\n" };
    let preview = preview.as_ref().map(|preview| format!("{gap}{}", preview_text(preview, style))).unwrap_or_default();
    format!("{text}\n{}{preview}{}", cluster_plan_text(plan, style), details_hint())
}

pub fn details_hint() -> String {
    let style = output::style();
    if style.brief { style.dim("  For more, add --details") + "\n" } else { String::new() }
}
