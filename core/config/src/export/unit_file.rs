//! The file of a unit, or one of its drop-ins, in an export.

use super::shape::is_directive_name;
use super::{Export, Place, harmless};

impl Export {
    /// Adds the directives of a file. Directives with the same name keep their order, because an empty one resets the earlier ones.
    pub fn add_unit_file(&mut self, path: &str, text: &str) {
        let section = &format!("unit {path}");
        let mut header = String::new();
        for line in joined_lines(text) {
            if let Some(name) = line.strip_prefix('[').and_then(|line| line.strip_suffix(']')) {
                name.clone_into(&mut header);
            } else if let Some((directive, value)) = line.split_once('=') {
                let directive = directive.trim();
                let shape = harmless::directive(directive);
                let is_plain = is_directive_name(&header) && (shape.is_some() || is_directive_name(directive));
                self.add(Place { section, name: &format!("{header}.{directive}"), is_plain }, shape, value.trim());
            } else {
                self.add(Place::plain(section, "(ignored lines)"), None, &line);
            }
        }
    }
}

/// The lines without comments. A trailing backslash joins two lines, even across a comment.
fn joined_lines(text: &str) -> Vec<String> {
    let mut lines = vec![String::new()];
    for line in text.trim_start_matches('\u{feff}').lines().map(str::trim).filter(|line| !line.starts_with(['#', ';']))
    {
        let start = line.strip_suffix('\\');
        if let Some(last) = lines.last_mut() {
            *last = format!("{last} {}", start.unwrap_or(line)).trim().to_owned();
        }
        if start.is_none() {
            lines.push(String::new());
        }
    }
    lines.retain(|line| !line.is_empty());
    lines
}
