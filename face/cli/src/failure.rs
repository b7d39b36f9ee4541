//! Prints why a command failed, and what to run next.

use belay_facts::Author;
use belay_operations::{Detail, Error, Exit, Kind, LostWrites};
use belay_report::{Mark, Tally, findings_text};
use belay_steps::Change;
use serde_json::json;

use crate::output::{self, print, print_note};

/// How many lost objects the screen lists. JSON output has all of them.
const MAX_SHOWN: usize = 20;

pub fn show_error(error: &Error, as_json: bool) -> Exit {
    let style = output::style();
    let hints = if output::is_text() { error.hints.clone() } else { error.hints_with_evidence() };
    let mut model = json!({ "error": {
        "code": error.code, "retryable": error.is_retryable(), "message": error.message, "next": hints,
        "findings": error.blockers(),
    } });
    match error.detail.as_deref() {
        Some(Detail::Blocked { findings, notes, .. }) if output::is_text() => {
            let tally = Tally::of(findings).with_warnings(output::warnings_printed());
            print(&(style.paragraph(Mark::No, &format!("Preflight checks failed: {tally}.")) + "\n"));
            print(&(findings_text(findings, !style.brief, style) + &unread_text(notes)));
        }
        Some(Detail::LostWrites(loss)) if output::is_text() => {
            print_preview(error, loss);
            return error.exit();
        }
        Some(Detail::LostWrites(loss)) => {
            let LostWrites { earlier, since, lost, volumes } = &**loss;
            model = json!({
                "error": model.get("error"), "earlier": earlier, "discard-writes-since": since,
                "lost": loss.objects(), "present-lost": lost.present_lost,
                "lost-complete": lost.complete, "uncounted": lost.uncounted,
                "reverted-files": lost.reverted_files, "volumes": volumes,
            });
        }
        _ => {}
    }
    if as_json {
        print(&format!("{model:#}\n"));
    }
    let red = anstyle::Style::new().bold().fg_color(Some(anstyle::AnsiColor::Red.into()));
    let is_preview = matches!(error.detail.as_deref(), Some(Detail::LostWrites(_)));
    let label = if error.kind == Kind::Reboots || is_preview { String::new() } else { format!("{red}error:{red:#} ") };
    print_note(&format!("{label}{}", error.message));
    hints.iter().for_each(|hint| print_note(&format!("  next: {hint}")));
    if hints.iter().any(|hint| hint.contains("docs/")) {
        print_note("  docs/ is in /usr/share/doc/belay if you have installed the package, and else in Belay's source.");
    }
    error.exit()
}

/// Lists what Belay could not read.
pub fn unread_text(notes: &[String]) -> String {
    let style = output::style();
    notes
        .iter()
        .enumerate()
        .map(|(index, note)| style.row(if index == 0 { "not read" } else { "" }, 10, note))
        .collect()
}

/// Previews the writes that a rollback or restore would discard. This is its normal first response; the exit code says nothing was done.
fn print_preview(error: &Error, loss: &LostWrites) {
    let style = output::style();
    print(&(style.paragraph(Mark::Unsure, &error.message) + "\n"));
    print_lost_objects(loss);
    error.hints.iter().for_each(|hint| print_note(&format!("  next: {hint}")));
}

fn print_lost_objects(loss: &LostWrites) {
    let lost = &loss.lost;
    let style = output::style();
    let mut objects = loss.objects();
    objects.retain(|object| object.author() == Author::User && object.change != Change::CameAndWent);
    // List lost objects first.
    objects.sort_by_key(|object| !object.can_be_applied());
    for object in objects.iter().take(MAX_SHOWN) {
        print(
            &style
                .paragraph(Mark::Plain, &format!("to be {}: {}", object.change.effect_of_restore(), object.display())),
        );
    }
    let more = objects.len().saturating_sub(MAX_SHOWN) as u64 + lost.unlisted;
    if more > 0 {
        print(&style.paragraph(Mark::Plain, &format!("and {more} more; --output json lists all")));
    }
}
