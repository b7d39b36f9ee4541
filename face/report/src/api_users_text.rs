//! Who must change what because the target no longer serves an API version: as a table on the screen and in Markdown.

use std::fmt::Write as _;

use belay_checks::{ApiFate, ApiSource, ApiUser};
use belay_facts::ManifestFolder;

use crate::markdown::cell;
use crate::{Mark, Style, count};

/// How many rows are shown on the screen. The JSON output has all.
const MAX_ROWS: usize = 12;
/// How many rows are written in Markdown.
const MAX_MARKDOWN_ROWS: usize = 100;
/// How many unread files of a folder are named.
const MAX_UNREAD: usize = 3;
/// On a screen with fewer columns there are paragraphs instead of a table.
const MIN_TABLE_WIDTH: usize = 90;

/// Shows who must change what, worst first, on one screen. Empty if nobody has to change anything.
#[must_use]
pub fn api_users_text(users: &[ApiUser], style: Style) -> String {
    if users.is_empty() {
        return String::new();
    }
    let rows: Vec<[String; 4]> = users.iter().take(MAX_ROWS).map(|user| row(user, true)).collect();
    let marks = users.iter().map(|user| if user.fate == ApiFate::Gone { Mark::No } else { Mark::Unsure });
    let body =
        if style.width < MIN_TABLE_WIDTH { paragraphs(&rows, marks, style) } else { columns(&rows, marks, style) };
    let mut out = format!("\n{}\n{body}", style.bold("Who must change what:"));
    if users.len() > MAX_ROWS {
        let more = format!("and {} more: belay check --output json, or markdown", users.len() - MAX_ROWS);
        // Writing to a String cannot fail.
        let _ = writeln!(out, "  {}", style.dim(&more));
    }
    out
}

fn columns(rows: &[[String; 4]], marks: impl Iterator<Item = Mark>, style: Style) -> String {
    let head = ["who", "what", "from → to", "served"].map(|text| style.plain(text));
    let widest = |column: usize| {
        let cell = |row: &[String; 4]| row.get(column).map_or(0, |text| style.plain(text).chars().count());
        rows.iter().chain([&head]).map(cell).max().unwrap_or(0)
    };
    let served = widest(3);
    // The column with the versions is not cut if there is room. Otherwise it gets at most a third of the screen.
    let spare = style.width.saturating_sub(served + widest(0) + widest(1) + 10);
    let versions = widest(2).min(spare.max(style.width / 3));
    let left = style.width.saturating_sub(versions + served + 10);
    let who = widest(0).min(left.saturating_sub(widest(1)).max(left / 2));
    let what = widest(1).min(left.saturating_sub(who));
    let line = |[a, b, c, d]: &[String; 4]| {
        let (a, b, c) = (cut_start(style, a, who), style.cut(b, what), style.cut(c, versions));
        format!("{a:who$}  {b:what$}  {c:versions$}  {}", style.plain(d))
    };
    let mut out = format!("  {}\n", style.dim(line(&head).trim_end()));
    for (mark, row) in marks.zip(rows) {
        let _ = writeln!(out, "{} {}", style.mark(mark), line(row).trim_end());
    }
    out
}

/// Shows the rows as paragraphs, for screens that are too narrow for a table.
fn paragraphs(rows: &[[String; 4]], marks: impl Iterator<Item = Mark>, style: Style) -> String {
    let paragraph = |(mark, [who, what, versions, served]): (Mark, &[String; 4])| {
        style.paragraph(mark, &format!("{who}: {what}, {versions}, {served}"))
    };
    marks.zip(rows).map(paragraph).collect()
}

/// The same rows as a Markdown table.
#[must_use]
pub(crate) fn api_users_markdown(users: &[ApiUser]) -> String {
    if users.is_empty() {
        return String::new();
    }
    let mut out = String::from("\nWho must change what:\n\n| who | what | from → to | served |\n|---|---|---|---|\n");
    for cells in users.iter().take(MAX_MARKDOWN_ROWS).map(|user| row(user, false)) {
        let _ = writeln!(out, "| {} |", cells.map(|text| cell(&text)).join(" | "));
    }
    if users.len() > MAX_MARKDOWN_ROWS {
        let _ = writeln!(out, "\nand {} more, in the JSON.", users.len() - MAX_MARKDOWN_ROWS);
    }
    out
}

/// The cells of a row: who, what, the old and the new version, and how long the old one is served. With `short`, a
/// group that stays the same is written only once.
fn row(user: &ApiUser, short: bool) -> [String; 4] {
    let who = match user.source {
        ApiSource::File => format!("{}:{}", user.user, user.line),
        ApiSource::Template => format!("{}:{} (template)", user.user, user.line),
        ApiSource::Apply | ApiSource::Requests => user.user.clone(),
        source => format!("{source} {}", user.user),
    };
    let (from, kind) = user.api.split_once(' ').unwrap_or((&user.api, ""));
    let what = match (user.objects.as_slice(), user.count) {
        ([], ..=1) => kind.to_owned(),
        ([], count) => format!("{count} {kind}"),
        ([one], ..=1) => format!("{kind} {one}"),
        ([first, ..], count) => format!("{kind} {first} and {} more", count.saturating_sub(1)),
    };
    let served = match user.fate {
        ApiFate::Gone => format!("removed in 1.{}", user.gone),
        ApiFate::Deprecated => format!("until 1.{}", user.gone.saturating_sub(1)),
    };
    let to = user.successor.as_deref().unwrap_or("none");
    let to = match (from.split_once('/'), to.split_once('/')) {
        (Some((old, _)), Some((new, version))) if short && old == new => version,
        _ => to,
    };
    [who, what, format!("{from} → {to}"), served]
}

/// Cuts the beginning of a path that is too long, because its end says more. Any other text is cut at its end.
fn cut_start(style: Style, text: &str, room: usize) -> String {
    let text = style.plain(text);
    let length = text.chars().count();
    if length <= room || !text.contains('/') {
        return style.cut(&text, room);
    }
    let sign = style.plain("…");
    let skipped = length.saturating_sub(room.saturating_sub(sign.chars().count()));
    format!("{sign}{}", text.chars().skip(skipped).collect::<String>())
}

/// Says how many objects were read from a folder, which files could not be read, and which charts are only named.
#[must_use]
pub fn folder_text(folder: &ManifestFolder, style: Style) -> String {
    let ManifestFolder { dir, files, objects, unread, .. } = folder;
    let mark = if unread.is_empty() { Mark::Known } else { Mark::Unsure };
    let named: Vec<&str> = unread.iter().take(MAX_UNREAD).map(|unread| unread.file.as_str()).collect();
    let unread = match unread.len() {
        0 => String::new(),
        few @ ..=MAX_UNREAD => format!("; {few} could not be read: {}", named.join(", ")),
        many => format!("; {many} could not be read: {} and {} more", named.join(", "), many - MAX_UNREAD),
    };
    let counted = |n: u64, one, many| count(usize::try_from(n).unwrap_or(usize::MAX), one, many);
    let (objects, files) = (counted(*objects, "object", "objects"), counted(*files, "file", "files"));
    let references: Vec<&str> = folder.chart_references.iter().map(|it| it.name.as_str()).collect();
    let charts = match references.is_empty() {
        true => String::new(),
        false => format!("; the charts of these were not checked: {}", crate::names(&references)),
    };
    style.paragraph(mark, &format!("{dir}: {objects} in {files}{unread}{charts}"))
}
