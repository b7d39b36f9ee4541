use belay_facts::Author;
use belay_report_model::{Lost, NodeReport, level_words, planned_duration};
use maud::{Markup, html};

use super::{section, value};
use crate::{count, date_and_time, size};

/// The objects that the rolled-back version wrote, or that a restore discarded.
pub(super) fn lost(report: &NodeReport) -> Markup {
    let content = report.lost.as_ref().map(|lost| {
        html! {
            @if lost.is_from_restore {
                p { (lost.restore_sentence().unwrap_or_default()) }
            } @else if !lost.complete {
                p.alarm { "The discarded datastore could not be read completely, so this list is incomplete." }
            }
            @if lost.objects.is_empty() {
                @if lost.complete { p { "Only heartbeats were written " @if lost.is_from_restore { "since then." } @else { "after the restart." } } }
            } @else {
                @if !lost.is_from_restore { p { (lost.counted()) "." } }
                @for says in belay_report_model::describe_consequences(&lost.objects) { p.alarm { (says) } }
                (objects(lost, Author::User))
                @if lost.by(Author::System).next().is_some() {
                    details.more { summary { "Written by K3s, its controllers or Belay" } (objects(lost, Author::System)) }
                }
                @if lost.unlisted > 0 {
                    p { "And " (lost.unlisted) " more, listed in " code { @if lost.is_from_restore { "left.json" } @else { "lost.json" } } " beside the run's journal on the node." }
                }
            }
            (lost_details(lost))
        }
    });
    if report.lost.as_ref().is_some_and(|lost| lost.is_from_restore) {
        return section("lost", "What the restore changed", "", content);
    }
    let lead = "These writes were made while the new version ran. The rollback discarded them, and a copy is kept on the node.";
    section("lost", "Discarded writes", lead, content)
}

fn objects(lost: &Lost, author: Author) -> Markup {
    html! {
        @if lost.by(author).next().is_some() {
            div.scroll { table {
                thead { tr { th { "change" } th { "resource" } th { "namespace" } th { "name" } } }
                tbody { @for object in lost.by(author) { tr {
                    td { span.change.(object.change) { (lost.word_for(object).trim_end_matches(':')) } }
                    td { (object.resource) }
                    td { @if object.namespace.is_empty() { span.none { "cluster" } } @else { (object.namespace) } }
                    td { (object.name) @if !object.key.is_empty() { br; code.quiet { (object.key) } } }
                } } }
            } }
        }
    }
}

fn lost_details(lost: &Lost) -> Markup {
    html! {
        dl.pairs {
            @if let Some(saved) = &lost.saved {
                @if saved.objects > 0 { div { dt { "reapply yours with" } dd { code { (saved.command) } } } }
                @for why in &saved.left_out { div { dt { "not saved" } dd { (why) } } }
            }
            @if !lost.abandoned.is_empty() { div { dt { "copy kept in" } dd { code { (lost.abandoned) } } } }
            @if !lost.uncounted.is_empty() {
                div { dt { "heartbeats, not listed" } dd {
                    @for (index, (resource, n)) in lost.uncounted.iter().enumerate() { @if index > 0 { ", " } (n) " " (resource) }
                } }
            }
            @if !lost.carried.is_empty() {
                div { dt { "carried over" } dd { @for (index, file) in lost.carried.iter().enumerate() { @if index > 0 { ", " } code { (file) } } } }
            }
            div { dt { "revisions" } dd {
                "restored at " (lost.kept_revision) ", discarded at "
                @match lost.abandoned_revision { Some(revision) => (revision), None => "a revision that could not be read" }
                ", continuing above " (lost.revision) ", so that they never decrease for a client"
            } }
        }
    }
}

/// The planned rollback, the backup's verification record, and the files that remain on the node.
pub(super) fn receipt(report: &NodeReport) -> Markup {
    let way = &report.way_back;
    let method = crate::plan_text::rollback_method(way.class).unwrap_or("none");
    let content = html! {
        dl.pairs {
            div { dt { "rollback" } dd { (method) } }
            @if report.fall.is_some() { div { dt { "fallback" } dd { "the binary-only rollback failed, so the datastore was restored" } } }
            div { dt { "why" } dd { (way.why) } }
            div { dt { "discards" } dd { (way.loses) } }
            div { dt { "estimate" } dd { "about " (planned_duration(way.estimate)) } }
            div { dt { "point of no return" } dd { @match &way.point_of_no_return { Some(step) => code { (step) }, None => "none before the commit" } } }
        }
        @if let Some(receipt) = &report.receipt {
            h3 { "Backup on " (receipt.node) }
            dl.pairs {
                @if let Some(level) = &receipt.level { div { dt { "verified" } dd { b { (level_words(level)) } } } }
                @if let Some(path) = &receipt.path { div { dt { "path" } dd { code { (path) } } } }
                @if let Some(at) = receipt.taken_at_unix.and_then(|at| jiff::Timestamp::from_second(at).ok()) {
                    div { dt { "taken" } dd { (date_and_time(at)) } }
                }
                @if let Some(kind) = &receipt.kind { div { dt { "datastore" } dd { (kind) @if let Some(bytes) = receipt.size { ", " (size(bytes)) } } } }
                @if let Some(result) = &receipt.integrity { div { dt { "integrity" } dd { (result) } } }
                @if let Some(revision) = receipt.revision { div { dt { "revision" } dd { (revision) } } }
                @if let Some(keys) = receipt.keys { div { dt { "live keys" } dd { (keys) } } }
                @if let Some(digest) = &receipt.digest { div { dt { "file" } dd { (value::text(digest)) } } }
                @if let Some(root) = &receipt.root { div { dt { "all keys and values" } dd { (value::text(root)) } } }
            }
            @if !receipt.files.is_empty() {
                details.more {
                    summary { (count(receipt.files.len(), "file", "files")) " beside the datastore" }
                    dl.pairs { @for (path, digest) in &receipt.files { div { dt { (path) } dd { (value::text(digest)) } } } }
                }
            }
        }
        @if !report.stays.is_empty() {
            h3 { "Files kept on the node" }
            ul { @for path in &report.stays { li { code { (path) } } } }
        }
    };
    section("way-back", "Rollback and backup", "", Some(content))
}
