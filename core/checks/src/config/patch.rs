use std::fmt::Write;

use crate::config::fix::{ConfigEdit, yaml_key, yaml_string};

mod error;
pub use error::PatchError;

/// Writes the edits of one file as a unified diff for `patch`.
///
/// The diff has no lines of context: a line next to the key may contain a token, and a token must never leave the node.
///
/// # Errors
/// If `text` is not the text that the edits were made for, or if the key is written in an unusual way.
pub fn config_patch(file: &str, text: &str, edits: &[&ConfigEdit]) -> Result<String, PatchError> {
    let lines: Vec<&str> = text.split_inclusive('\n').collect();
    let mut edits: Vec<&&ConfigEdit> = edits.iter().collect();
    edits.sort_by_key(|edit| edit.line);
    let mut out = format!("--- {file}\n+++ {file}\n");
    // How many lines the edits so far have added to the text.
    let mut shift: isize = 0;
    for edit in edits {
        let block = lines_of_key(file, &lines, edit)?;
        let new = lines_after_edit(edit, &block);
        let first = isize::try_from(edit.line).unwrap_or(isize::MAX);
        let (old_length, new_length) = (block.len(), new.len());
        let begin = first.saturating_add(shift);
        // If a hunk has no new lines, its number is that of the line before it.
        let begin = if new.is_empty() { begin.saturating_sub(1) } else { begin };
        let _ = writeln!(out, "@@ -{first},{old_length} +{begin},{new_length} @@");
        block.iter().for_each(|line| hunk_line(&mut out, '-', line));
        new.iter().for_each(|line| hunk_line(&mut out, '+', line));
        let signed = |length: usize| isize::try_from(length).unwrap_or(isize::MAX);
        shift = shift.saturating_add(signed(new_length)).saturating_sub(signed(old_length));
    }
    Ok(out)
}

fn hunk_line(out: &mut String, sign: char, line: &str) {
    out.push(sign);
    out.push_str(line);
    if !line.ends_with('\n') {
        out.push_str("\n\\ No newline at end of file\n");
    }
}

/// Returns the lines of the edited key with its values.
fn lines_of_key<'a>(file: &str, lines: &[&'a str], edit: &ConfigEdit) -> Result<Vec<&'a str>, PatchError> {
    let other_key_error = || PatchError::OtherKey { file: file.to_owned(), line: edit.line, key: edit.key.clone() };
    let unusual_error = || PatchError::Unusual { file: file.to_owned(), key: edit.key.clone() };
    let at = usize::try_from(edit.line).ok().and_then(|line| line.checked_sub(1)).ok_or_else(other_key_error)?;
    let mut rest = lines.iter().skip(at).copied();
    let head = rest.next().ok_or_else(other_key_error)?;
    let value = value_of(head, &edit.key).ok_or_else(other_key_error)?;
    let mut block = vec![head];
    block.extend(rest.take_while(|line| continues_key(line)));
    // Blank lines and comments after the last value belong to the next key.
    let has_content = |line: &&str| !line.trim().is_empty() && !line.trim_start().starts_with('#');
    let length = block.iter().rposition(has_content).map_or(1, |last| last.saturating_add(1));
    block.truncate(length);
    // Reject an unclosed bracket, because the value continues after these lines. Also reject anchors and aliases, because other
    // keys depend on them.
    let value = value.trim_start();
    let text: String = block.concat();
    let is_open = value.starts_with('[') && !text.contains(']');
    let has_anchor = value.starts_with(['&', '*', '!', '{']) || text.contains("- &") || text.contains("- *");
    if is_open || has_anchor { Err(unusual_error()) } else { Ok(block) }
}

/// Returns the rest of a line that begins with `key:` or `key+:`.
fn value_of<'a>(line: &'a str, key: &str) -> Option<&'a str> {
    for quote in ["", "\"", "'"] {
        let rest = line.strip_prefix(quote).and_then(|rest| rest.strip_prefix(key));
        let Some(rest) = rest.map(|rest| rest.strip_prefix('+').unwrap_or(rest)) else { continue };
        let Some(rest) = rest.strip_prefix(quote) else { continue };
        if let Some(value) = rest.trim_start_matches([' ', '\t']).strip_prefix(':') {
            return Some(value);
        }
    }
    None
}

/// Whether a line does not begin a new key: it is indented, a list item, a closing bracket, blank, or a comment.
fn continues_key(line: &str) -> bool {
    let begins_document = line.starts_with("---");
    !begins_document && (line.trim().is_empty() || line.starts_with([' ', '\t', '-', '#', ']']))
}

/// Returns the lines that replace `block`, with the same line ends.
fn lines_after_edit(edit: &ConfigEdit, block: &[&str]) -> Vec<String> {
    if edit.keep.is_empty() {
        return Vec::new();
    }
    let head = block.first().copied().unwrap_or_default();
    let end = if head.ends_with("\r\n") { "\r\n" } else { "\n" };
    let append =
        head.split_once(':').is_some_and(|(key, _)| key.trim_end().trim_end_matches(['"', '\'']).ends_with('+'));
    let key = format!("{}{}", edit.key, if append { "+" } else { "" });
    let mut lines = vec![format!("{}:{end}", yaml_key(&key))];
    lines.extend(edit.keep.iter().map(|value| format!("  - {}{end}", yaml_string(value))));
    lines
}
