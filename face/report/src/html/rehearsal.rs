use maud::{Markup, html as markup};

use crate::Report;
use crate::html::section;
use crate::rehearsal_text::{both_starts, rows};

/// Everything that a rehearsal has found. For an upgrade: how it compares with its rehearsal.
pub(super) fn rehearsal(report: &Report) -> Markup {
    let table = report.rehearsal.as_ref().map(|result| {
        markup! {
            table { tbody { @for (label, text) in rows(result, usize::MAX) { tr { th { (label) } td { (text) } } } } }
        }
    });
    section("rehearsal", "On the clone", "", table.or_else(|| both_starts(report).map(|says| markup! { p { (says) } })))
}
