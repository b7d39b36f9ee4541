use belay_checks::{ConfigEdit, ConfigFix, Fate};
use belay_facts::K3sVersion;

use crate::{Mark, Style};

/// The proposed changes of one node's configuration: a drop-in, edits for the user, and settings for which Belay has no
/// proposal. `complete` says whether the whole configuration could be read.
#[must_use]
pub fn config_fix_text(fix: &ConfigFix, to: &K3sVersion, complete: bool, style: Style) -> String {
    if fix.is_empty() && !complete {
        let text = format!("{}: nothing to change in the part of its configuration that could be read.", fix.node);
        return style.paragraph(Mark::Unsure, &text);
    }
    if fix.is_empty() {
        let text = format!("{}: nothing to change. Belay knows no setting that {to} would ignore or refuse.", fix.node);
        return style.paragraph(Mark::Yes, &text);
    }
    let mut out = String::new();
    if let Some(drop_in) = &fix.drop_in {
        let text = format!("{}: a drop-in, {}", fix.node, drop_in.path);
        out.push_str(&style.paragraph(Mark::Known, &text));
        for line in drop_in.text.lines() {
            out.push_str(&format!("    {}\n", style.plain(line)));
        }
    }
    for edit in &fix.edits {
        let mut text = format!("{}: {}", fix.node, edit_text(edit));
        for reason in &edit.reasons {
            text.push_str(&format!("; {}: {}", reason.what, reason.why));
        }
        out.push_str(&style.paragraph(Mark::Unsure, &text));
    }
    for need in &fix.needs_you {
        let place = place(&need.source, need.line);
        let reason = &need.reason;
        let mut text = format!("{}: fix by hand  {}: {} ({place}) {}", fix.node, reason.what, need.value, reason.why);
        if let Some(rule) = &reason.rule {
            text.push_str(&format!(" (belay explain {rule})"));
        }
        let mark = if need.fate == Fate::Fatal { Mark::No } else { Mark::Unsure };
        out.push_str(&style.paragraph(mark, &text));
    }
    out
}

/// Describes the edit of one entry.
fn edit_text(edit: &ConfigEdit) -> String {
    let (key, place) = (&edit.key, place(&edit.source, edit.line));
    let flags = |values: &[String]| {
        let flag = |value: &String| format!("`--{key}={value}`");
        values.iter().map(flag).collect::<Vec<_>>().join(" ")
    };
    match (edit.source.as_str(), edit.keep.as_slice()) {
        ("unit", []) => format!("remove {} from ExecStart", flags(&edit.remove)),
        ("unit", keep) => format!("remove {} from ExecStart, but keep {}", flags(&edit.remove), flags(keep)),
        ("environment", _) => format!("remove the variable of `{key}` from the unit's environment"),
        (_, []) => format!("remove `{key}` from {place}"),
        (_, keep) => format!("remove {} from `{key}` ({place}), but keep {}", quoted(&edit.remove), quoted(keep)),
    }
}

fn quoted(values: &[String]) -> String {
    values.iter().map(|value| format!("`{value}`")).collect::<Vec<_>>().join(", ")
}

fn place(source: &str, line: u32) -> String {
    if line > 0 { format!("{source}:{line}") } else { source.to_owned() }
}
