//! Exports a node's configuration as text for Git. The same configuration always produces the same bytes, which contain no secrets.
//!
//! A value appears only if `harmless.rs` lists its setting and the value has the shape that is listed there. Every other value is
//! replaced by a keyed digest, so that a change is visible but nobody can test a guess.

mod harmless;
mod key;
mod registries;
mod shape;
#[cfg(test)]
mod tests;
mod tree;
mod unit_file;

use std::collections::{BTreeMap, BTreeSet};

use belay_facts::ConfigFacts;

use crate::document::entries;
use crate::encoding::decoded;
use crate::flags::{FLAGS, Kind, flag, kind};
use key::Key;
use shape::{Shape, is_name, is_variable_name};

/// Collects the parts of a node's configuration. Each method masks values immediately, so the only secret in this struct is the key.
pub struct Export {
    key: Key,
    /// The values as they are shown, by section and name.
    sections: BTreeMap<String, BTreeMap<String, Vec<String>>>,
}

/// The section and name under which a value is exported.
#[derive(Clone, Copy)]
struct Place<'a> {
    section: &'a str,
    name: &'a str,
    /// Whether the name may be shown. A typing error can put a secret where a name belongs.
    is_plain: bool,
}

impl<'a> Place<'a> {
    const fn plain(section: &'a str, name: &'a str) -> Self {
        Self { section, name, is_plain: true }
    }
}

impl Export {
    /// Returns `None` if the secret is so short that someone could guess it, and then test guesses of the values.
    #[must_use]
    pub fn keyed_by(secret: &[u8]) -> Option<Self> {
        Some(Self { key: Key::derived_from(secret)?, sections: BTreeMap::new() })
    }

    /// Adds the effective settings from all sources, and the command-line arguments that K3s ignores.
    pub fn add_settings(&mut self, config: &ConfigFacts, ignored: &[String]) {
        for name in config.keys.iter().map(|key| key.key.as_str()).collect::<BTreeSet<_>>() {
            let shape = if kind(name) == Kind::Switch { Some(Shape::Switch) } else { harmless::setting(name) };
            // K3s does not start with an unknown flag, so such an argument is more likely the rest of a secret that contains a space.
            let is_in_file = config.keys.iter().any(|key| key.key == name && key.source != "unit");
            let is_plain = shape.is_some() || flag(name).is_some() || is_in_file && is_name(name);
            let mut values = config.effective(name);
            if harmless::UNORDERED.contains(&name) {
                values.sort_by_key(|value| value.split('=').next());
            }
            for value in values {
                match value.trim_start_matches('-').split_once('=') {
                    Some((inner, value)) if is_plain && name.ends_with("-arg") => self.add_argument(name, inner, value),
                    _ => self.add(Place { section: "config", name, is_plain }, shape, value),
                }
            }
        }
        if !ignored.is_empty() {
            self.add(Place::plain("config", "(ignored words)"), None, &ignored.join("\n"));
        }
    }

    fn add_argument(&mut self, component: &str, flag: &str, value: &str) {
        let shape = harmless::argument(flag);
        let (name, is_plain) = (&format!("{component}.{flag}"), shape.is_some() || is_name(flag));
        self.add(Place { section: "config", name, is_plain }, shape, value);
    }

    /// Adds a configuration file if K3s cannot parse it. All other files are represented by their settings.
    pub fn add_config_file(&mut self, path: &str, bytes: &[u8]) {
        if decoded(bytes).is_none_or(|text| entries(&text).is_err()) {
            self.add_digest(Place::plain("not-parsed", path), bytes);
        }
    }

    /// Adds the environment variables that the unit passes to K3s. Later entries take precedence.
    pub fn add_variables(&mut self, variables: &[(String, String)]) {
        for (name, value) in variables.iter().map(|(name, value)| (name, value)).collect::<BTreeMap<_, _>>() {
            let shape = match FLAGS.iter().find(|flag| flag.variable == Some(name)) {
                Some(flag) if flag.kind == Kind::Switch => Some(Shape::Switch),
                Some(flag) => harmless::setting(flag.name),
                None => harmless::variable(name),
            };
            let is_plain = shape.is_some() || is_variable_name(name);
            self.add(Place { section: "environment", name, is_plain }, shape, value);
        }
    }

    /// Adds the lines of an environment file that set no variable. They may be the rest of a value in quotes.
    pub fn add_environment_file(&mut self, path: &str, text: &str) {
        let is_unparsed = |line: &&str| !line.is_empty() && !line.starts_with(['#', ';']) && !line.contains('=');
        let unparsed_lines: Vec<&str> = text.lines().map(str::trim).filter(is_unparsed).collect();
        if !unparsed_lines.is_empty() {
            self.add(Place::plain("not-parsed", path), None, &unparsed_lines.join("\n"));
        }
    }

    /// Adds one digest for a whole manifest. Comments, layout and the order of keys do not change it.
    pub fn add_manifest(&mut self, path: &str, bytes: &[u8]) {
        let content = tree::documents(bytes).map(|documents| serde_json::Value::from(documents).to_string());
        self.add_digest(Place::plain("manifests", path), content.as_ref().map_or(bytes, String::as_bytes));
    }

    /// Adds the value in clear text if its name may be shown and it has the expected shape. Otherwise adds its digest.
    fn add(&mut self, place: Place<'_>, shape: Option<Shape>, value: &str) {
        if shape.is_some_and(|shape| place.is_plain && shape.fits(value)) {
            self.push(place, value.to_owned());
        } else {
            self.add_digest(place, value.as_bytes());
        }
    }

    /// The section and name are part of the digest, so that equal secrets in two places get different digests.
    fn add_digest(&mut self, place: Place<'_>, value: &[u8]) {
        self.push(place, self.key.digest(&[place.section.as_bytes(), place.name.as_bytes(), value]));
    }

    fn push(&mut self, Place { section, name, is_plain }: Place<'_>, shown: String) {
        let name = if is_plain { name.to_owned() } else { self.key.digest(&[section.as_bytes(), name.as_bytes()]) };
        self.sections.entry(section.to_owned()).or_default().entry(name).or_default().push(shown);
    }

    /// Returns the export as YAML. It is written without a library, because a library update could change the output.
    #[must_use]
    pub fn text(&self) -> String {
        let mut text = String::new();
        for (section, names) in &self.sections {
            text += &format!("{}:\n", quoted(section));
            for (name, values) in names {
                let values: String = match values.as_slice() {
                    [value] => format!(" {}", quoted(value)),
                    values => values.iter().map(|value| format!("\n    - {}", quoted(value))).collect(),
                };
                text += &format!("  {}:{values}\n", quoted(name));
            }
        }
        text
    }
}

/// The text, in quotes if YAML needs them.
fn quoted(text: &str) -> String {
    let is_bare = text.starts_with(|c: char| c.is_ascii_alphanumeric() || c == '/')
        && text.chars().all(|c| c.is_ascii_alphanumeric() || " ./:_,=+-".contains(c))
        && !text.ends_with([':', ' '])
        && !text.contains(": ");
    if is_bare { text.to_owned() } else { serde_json::Value::from(text).to_string() }
}
