use belay_checks::Finding;
use belay_engine::FollowUp;
use belay_facts::{Facts, Span};

use crate::{Mark, Style, date_and_time, findings_text, planned_duration};

/// What is worse than before a run.
#[must_use]
pub fn since_text(facts: &Facts, findings: &[Finding], style: Style) -> String {
    let Some(since) = &facts.since else { return String::new() };
    let ago = planned_duration(Span::seconds(since.minutes * 60));
    if findings.is_empty() {
        return style
            .paragraph(Mark::Yes, &format!("nothing is worse than before run {}, which ended {ago} ago.", since.run));
    }
    let head = format!("Compared with the time before run {}, which ended {ago} ago:", since.run);
    format!("{head}\n\n{}", findings_text(findings, false, style))
}

/// What the follow-ups of a run have found, one line each.
#[must_use]
pub(crate) fn follow_ups_text(done: &[FollowUp], style: Style) -> String {
    let line = |done: &FollowUp| {
        let when = format!("{} later ({})", planned_duration(done.after), date_and_time(done.at));
        let (mark, worse) = match done.worse.as_slice() {
            [] => (Mark::Yes, "nothing was worse than before".to_owned()),
            worse => (Mark::No, worse.join("; ")),
        };
        style.paragraph(
            mark,
            &done.noticed.iter().fold(format!("{when}: {worse}"), |all, it| format!("{all}. Noticed: {it}")),
        )
    };
    done.iter().map(line).collect()
}
