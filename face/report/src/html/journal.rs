use belay_report_model::{Direction, NodeReport};
use maud::{Markup, html};

use super::{section, value};
use crate::{clock, count, date_and_time, duration};

/// Notes, resumes, the results of the API probe, and details of the journal.
pub(super) fn journal(report: &NodeReport) -> Markup {
    let journal = &report.journal;
    let content = html! {
        @if !report.notes.is_empty() {
            h3 { "Notes" }
            ul.log { @for note in &report.notes { li { time { (clock(note.at)) } " " (note.says) } } }
        }
        @if !report.resumes.is_empty() {
            h3 { "Resumed" }
            ul.log { @for resume in &report.resumes {
                li { time { (date_and_time(resume.at)) } " by " (resume.by) " with Belay " (resume.belay) ", generation " (resume.generation) }
            } }
        }
        h3 { "API probe" }
        (probe(report))
        h3 { "Journal" }
        dl.pairs {
            @if let Some(by) = &journal.opened_by { div { dt { "opened by" } dd { (by) @if let Some(belay) = &journal.belay { " with Belay " (belay) } } } }
            div { dt { "records" } dd { (journal.records) } }
            @if let (Some(first), Some(last)) = (journal.first, journal.last) { div { dt { "from, to" } dd { (date_and_time(first)) " to " (date_and_time(last)) } } }
            div { dt { "generation" } dd { (journal.generation) } }
            div { dt { "boots" } dd { @for (index, boot) in journal.boots.iter().enumerate() { @if index > 0 { ", " } code { (boot) } } } }
            div { dt { "plan" } dd { code { (report.plan) } @if journal.plan.is_some_and(|plan| plan != report.plan) { ", but the run was started with " code { (journal.plan.map(|plan| plan.to_string()).unwrap_or_default()) } } } }
            div { dt { "cluster" } dd { code { (report.cluster) } } }
            @if let Some(end) = &report.end { div { dt { "end" } dd { (end.state) " at " (date_and_time(end.at)) ": " (end.why) } } }
        }
    };
    section("journal", "Journal", "", Some(content))
}

fn probe(report: &NodeReport) -> Markup {
    let api = &report.api;
    html! {
        @if !api.complete {
            p.quiet { "Incomplete: " @if api.probes == 0 { "nothing was measured." } @else if api.unmeasured.is_empty() { "the connection to the node was lost, or the API was still down when the probe ended, so a part was not measured." } @else { "the run was interrupted and resumed, so a part was not measured." } }
            @for part in &api.unmeasured {
                p.quiet {
                    "Nothing is known from " (date_and_time(part.from)) " to " (date_and_time(part.until))
                    @if part.killed { ": the process was killed before it could write its results" }
                    @if part.down { "; K3s was down at that time" } "."
                }
            }
        }
        @if api.outages.is_empty() {
            @if api.probes > 0 { p { "No outage in " (api.probes) " probes." } }
        } @else {
            div.scroll { table {
                thead { tr { th { "outage" } th { "from last success" } th { "to next success" } th { "API downtime" } th { "failed probes" } } }
                tbody { @for outage in &api.outages {
                    tr {
                        td { @match outage.direction { Direction::Forward => "forward", Direction::Through => "including the rollback", Direction::Back => "back" } }
                        td { (date_and_time(outage.from)) }
                        td { @match outage.to { Some(to) => (date_and_time(to)), None => "still down" } }
                        td { (duration(outage.gap)) }
                        td { @for (index, (cause, n)) in outage.causes.iter().enumerate() { @if index > 0 { ", " } (n) " " (value::text(cause)) } }
                    }
                } }
            } }
            p.quiet { (api.probes) " probes in total; the highest revision was " (api.seen) "." }
        }
        @if let Some(port) = &api.on_node {
            p { (port.sentence()) " The probes above came from the machine that runs Belay, over SSH. On the node, the helper checked "
                (port.looks) " times whether the port is open. K3s opens it before it is ready." }
        }
    }
}

/// The last lines that K3s logged on the node.
pub(super) fn log(report: &NodeReport) -> Markup {
    let content = (!report.log.is_empty()).then(|| {
        html! {
            details.more {
                summary { "The last " (count(report.log.len(), "line", "lines")) }
                pre { @for line in &report.log { (line) "\n" } }
            }
            p.quiet { code { "belay logs " (report.run) } " shows all of it." }
        }
    });
    section("log", "Log of K3s", "", content)
}
