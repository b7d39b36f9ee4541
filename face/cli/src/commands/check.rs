//! `belay check`: prints the risks of an upgrade, in the format that the user chose.

use std::path::Path;

use belay_checks::{BundleMark, InstalledSoftware, Severity, reaches_limit, table};
use belay_knowledge::Known;
use belay_operations::check::{Checked, check_since};
use belay_operations::{Context, Error, Exit, read_check_file};
use belay_report::{CheckReport, CheckVerdict, Mark, check_junit, check_markdown, check_sarif};
use serde::Serialize;

use crate::args::{CheckArgs, FailOn, Output};
use crate::failure::unread_text;
use crate::output;
use crate::terminal::details_hint;

pub async fn check(context: &Context, args: CheckArgs, format: Output) -> Result<Exit, Error> {
    if let Some(file) = &args.checks {
        return check_applications(context, file, format).await;
    }
    let limit = match args.fail_on.unwrap_or(if args.since.is_some() { FailOn::Warn } else { FailOn::Block }) {
        FailOn::Info => Some(Severity::Info),
        FailOn::Warn => Some(Severity::Warn),
        FailOn::Block => Some(Severity::Block),
        FailOn::Never => None,
    };
    let has_verdict = format == Output::Text && args.since.is_none();
    let known = if has_verdict { context.known_without_logging_age()? } else { context.known()? };
    let checked = match args.since.as_deref() {
        Some(run) => check_since(context, Some(run).filter(|run| !run.is_empty()), &args.accept.accept).await?,
        None => belay_operations::check::check(context, &args.request()).await?,
    };
    let software = InstalledSoftware::of(&checked.facts, &known.knowledge);
    match format {
        Output::Text => output::print(&text(&checked, software.as_ref(), known.age.as_deref())),
        Output::Json => {
            let (build_as_of, bundles) = (known.knowledge.build_as_of, &known.knowledge.bundles);
            output::json(&Judged {
                checked: &checked,
                software,
                knowledge: JudgedBy { build_as_of, bundles, notes: known.notes.iter().chain(&known.age).collect() },
            })?;
        }
        _ => print_for_ci(&checked, known, limit, format)?,
    }
    Ok(Exit::no_if(limit.is_some_and(|limit| reaches_limit(&checked.findings, limit))))
}

#[derive(Serialize)]
struct Judged<'a> {
    #[serde(flatten)]
    checked: &'a Checked,
    software: Option<InstalledSoftware>,
    knowledge: JudgedBy<'a>,
}

/// Identifies the knowledge that was used, because other knowledge may give different findings for the same facts.
#[derive(Serialize)]
#[serde(rename_all = "kebab-case")]
struct JudgedBy<'a> {
    build_as_of: jiff::civil::Date,
    bundles: &'a [BundleMark],
    notes: Vec<&'a String>,
}

fn text(checked: &Checked, software: Option<&InstalledSoftware>, age: Option<&str>) -> String {
    let Checked { to, findings, known, notes, next, users, reached, unjudged, advisories, preview, facts } = checked;
    let style = output::style();
    if facts.since.is_some() {
        return belay_report::since_text(facts, findings, style) + &unread_text(notes);
    }
    let other_warnings = output::warnings_printed();
    let verdict = CheckVerdict { to: to.as_ref(), facts, findings, known, unreached: unjudged, other_warnings, age };
    let mut text = verdict.text(style) + "\n" + &belay_report::findings_text(findings, !style.brief, style);
    text.extend(next.iter().map(|hint| style.paragraph(Mark::Known, hint)));
    text += &belay_report::known_text(known, style);
    text.extend(advisories.iter().map(|balance| belay_report::advisories_text(balance, style)));
    text.extend(software.map(|software| belay_report::software_text(software, style)));
    if !style.brief {
        text.extend(reached.iter().map(|it| style.paragraph(Mark::Yes, &it.to_string())));
    }
    // Only root can read the run records, so other users cannot tell whether there was a drill.
    let knows_drills = facts.cluster.is_some() && facts.nodes.iter().any(|node| node.helper.uid == 0);
    text += &belay_report::past_rehearsals_text(facts, to.as_ref(), knows_drills, style);
    text.extend(facts.objects.iter().map(|objects| belay_report::objects_text(objects, facts.taken_at, style)));
    text.extend(facts.manifests.iter().flatten().map(|folder| belay_report::folder_text(folder, style)));
    text += &unread_text(notes);
    text += &belay_report::api_users_text(users, style);
    let gap = if style.brief { "" } else { "\n" };
    text.extend(preview.iter().map(|preview| format!("{gap}{}", belay_report::preview_text(preview, style))));
    text += &belay_report::needs_node_text(facts, to.as_ref(), style);
    if to.is_none() {
        text += &style.paragraph(Mark::Known, "To see the risks of an upgrade, give a release: `belay check stable`");
    }
    text + &details_hint()
}

fn print_for_ci(checked: &Checked, judged_by: &Known, limit: Option<Severity>, format: Output) -> Result<(), Error> {
    let Checked { to, findings, known, users, facts, .. } = checked;
    let mut rules = table(&judged_by.knowledge);
    let deep = facts.nodes.iter().any(|node| node.userland.is_some());
    // A rule without a finding is listed as passed. From the API alone, that is certain only if every read succeeded.
    let is_answered = |id: &str| {
        findings.iter().chain(known).any(|finding| finding.rule == id)
            || facts.unread.is_empty() && judged_by.knowledge.rule(id).is_some_and(|rule| !rule.may_need_a_node())
    };
    rules.retain(|rule| {
        (to.is_some() || !rule.needs_target)
            && (facts.objects.is_some() || !rule.needs_objects)
            && (facts.has_tried_inventory() || !rule.needs_inventory)
            && (facts.manifests.is_some() || !rule.needs_manifests)
            && (deep || !rule.needs_deep)
            && rule.needs_since == facts.since.is_some()
            && (rule.needs_manifests || !facts.has_only_manifests())
            && (facts.api.is_none() || is_answered(&rule.id))
    });
    let report = CheckReport {
        to: to.as_ref(),
        findings,
        known,
        limit,
        users,
        advisories: checked.advisories.as_ref(),
        rules: &rules,
    };
    match format {
        Output::Sarif => return output::json(&check_sarif(&report, env!("CARGO_PKG_VERSION"))),
        Output::Markdown => {
            output::print(&(check_markdown(&report) + &belay_report::api_scope_markdown(facts, to.as_ref())))
        }
        _ => output::print(&check_junit(&report).map_err(Error::internal)?),
    }
    Ok(())
}

/// Runs only the application checks in `file`. The exit code is 1 if one fails.
async fn check_applications(context: &Context, file: &Path, format: Output) -> Result<Exit, Error> {
    if !matches!(format, Output::Text | Output::Json) {
        return Err(Error::usage("--checks supports only text and json output")
            .with_hint("omit --output, or use --output json"));
    }
    let checks = read_check_file(file)?;
    let answers = belay_runner::run_application_checks(context.node(), &checks).await?;
    let (mut models, mut text) = (Vec::new(), String::new());
    for (check, answer) in checks.iter().zip(&answers) {
        let (Ok(says) | Err(says)) = answer;
        models.push(serde_json::json!({ "name": check.name, "ok": answer.is_ok(), "says": says }));
        text += &output::style()
            .paragraph(if answer.is_ok() { Mark::Yes } else { Mark::No }, &format!("{}: {says}", check.name));
    }
    output::show(&serde_json::json!({ "checks": models }), || {
        if checks.is_empty() { "The file has no checks.\n".into() } else { text }
    })?;
    Ok(Exit::no_if(answers.iter().any(Result::is_err)))
}
