//! Parses a YAML file of K3s into its top-level keys, with their line numbers. It imitates K3s' YAML library, so that it rejects
//! the files with which K3s does not start.

use std::collections::BTreeMap;

use granit_parser::{Event, Options, Parser, ScalarStyle, StrInput};

use crate::value::{Value, resolved};

/// The maximum nesting depth of lists and maps. No real configuration comes close to it.
const DEPTH: usize = 50;
/// The maximum number of values in a file. An alias counts with all the values that it expands to, so that a small file cannot exhaust
/// memory.
const VALUES: usize = 100_000;

/// One key of a file, in the file's order.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Entry {
    pub key: Value,
    pub value: Value,
    /// 1-based.
    pub line: u32,
}

/// Why K3s does not start with a file. The messages never quote the file, because the text may be a token.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Unreadable {
    #[error("line {0} is not valid YAML")]
    NotYaml(usize),
    #[error("line {0} is not of the form `key: value`")]
    NoKeys(usize),
    #[error("a value in line {0} does not match its YAML tag")]
    Tag(usize),
    #[error("`<<` in line {0} does not refer to a map")]
    Merge(usize),
    #[error("line {0} is nested too deeply")]
    TooDeep(usize),
    #[error("it has more than {VALUES} values")]
    TooLarge,
}

/// The keys of the first document of a file. K3s ignores all others.
///
/// # Errors
/// If K3s would not start with this file.
pub(crate) fn entries(text: &str) -> Result<Vec<Entry>, Unreadable> {
    read(text, false)
}

/// Like [`entries`], but for a file that K3s decodes into Go types. In such a file, `<<` merges keys, and the document cannot be a
/// list.
pub(crate) fn merged_entries(text: &str) -> Result<Vec<Entry>, Unreadable> {
    read(text, true)
}

fn read(text: &str, is_typed: bool) -> Result<Vec<Entry>, Unreadable> {
    let mut options = Options::default();
    options.emit_comments = false;
    let events = Parser::new_from_str_with_options(text, options);
    let mut reader = Reader { events, anchors: BTreeMap::new(), values: 0, is_typed };
    loop {
        match reader.next()? {
            (Event::StreamStart | Event::DocumentStart(..), _) => {}
            (Event::StreamEnd | Event::DocumentEnd, _) => return Ok(Vec::new()),
            (Event::MappingStart(..), _) => return reader.entries(0),
            // If the document is a list, K3s reads each element as a key without a name.
            (Event::SequenceStart(..), line) if !is_typed => {
                return reader.list(line, 0)?.into_iter().map(|element| entry_without_name(&element, line)).collect();
            }
            (Event::Scalar(text, ScalarStyle::Plain, _, None), _)
                if resolved(&text, ScalarStyle::Plain, None) == Some(Value::Null) =>
            {
                return Ok(Vec::new());
            }
            (_, line) => return Err(Unreadable::NoKeys(line)),
        }
    }
}

fn entry_without_name(element: &Value, line: usize) -> Result<Entry, Unreadable> {
    match element {
        Value::Map(_) | Value::Null => Ok(Entry { key: Value::Null, value: Value::Null, line: number(line) }),
        _ => Err(Unreadable::NoKeys(line)),
    }
}

fn number(line: usize) -> u32 {
    u32::try_from(line).unwrap_or_default()
}

struct Reader<'a> {
    events: Parser<'a, StrInput<'a>>,
    anchors: BTreeMap<usize, Value>,
    values: usize,
    is_typed: bool,
}

impl<'a> Reader<'a> {
    fn next(&mut self) -> Result<(Event<'a>, usize), Unreadable> {
        match self.events.next() {
            Some(Ok((event, span))) => Ok((event, span.start.line())),
            Some(Err(error)) => Err(Unreadable::NotYaml(error.marker().line())),
            None => Ok((Event::StreamEnd, 0)),
        }
    }

    /// Reads a map whose start has been read.
    fn entries(&mut self, depth: usize) -> Result<Vec<Entry>, Unreadable> {
        let mut entries = Vec::new();
        loop {
            let (event, line) = self.next()?;
            if event == Event::MappingEnd {
                return Ok(entries);
            }
            let is_merge = matches!(&event, Event::Scalar(text, ScalarStyle::Plain, _, None) if text == "<<");
            let key = self.value(event, line, depth)?;
            let (event, value_line) = self.next()?;
            let value = self.value(event, value_line, depth)?;
            if !is_merge {
                entries.push(Entry { key, value, line: number(line) });
            // K3s' library checks that `<<` refers to a map, but then drops the merged keys.
            } else if !is_map(&value) {
                return Err(Unreadable::Merge(line));
            } else if self.is_typed {
                let maps = if let Value::List(maps) = value { maps } else { vec![value] };
                for map in maps {
                    let Value::Map(merged) = map else { continue };
                    entries.extend(merged.into_iter().map(|(key, value)| Entry { key, value, line: number(line) }));
                }
            }
        }
    }

    /// Reads a list whose start has been read.
    fn list(&mut self, line: usize, depth: usize) -> Result<Vec<Value>, Unreadable> {
        let mut elements = Vec::new();
        loop {
            match self.next()? {
                (Event::SequenceEnd, _) => return Ok(elements),
                (Event::StreamEnd, _) => return Err(Unreadable::NotYaml(line)),
                (event, line) => elements.push(self.value(event, line, depth)?),
            }
        }
    }

    fn value(&mut self, event: Event<'a>, line: usize, depth: usize) -> Result<Value, Unreadable> {
        if depth > DEPTH {
            return Err(Unreadable::TooDeep(line));
        }
        self.count(1)?;
        let (value, anchor) = match event {
            Event::Scalar(text, style, anchor, tag) => {
                (resolved(&text, style, tag.as_deref()).ok_or(Unreadable::Tag(line))?, anchor)
            }
            Event::SequenceStart(_, anchor, _) => (Value::List(self.list(line, depth + 1)?), anchor),
            Event::MappingStart(_, anchor, _) => {
                let entries = self.entries(depth + 1)?.into_iter().map(|entry| (entry.key, entry.value));
                (Value::Map(entries.collect()), anchor)
            }
            Event::Alias(anchor) => {
                let value = self.anchors.get(&anchor).cloned().ok_or(Unreadable::NotYaml(line))?;
                self.count(size(&value))?;
                (value, 0)
            }
            _ => return Err(Unreadable::NotYaml(line)),
        };
        if anchor != 0 {
            self.anchors.insert(anchor, value.clone());
        }
        Ok(value)
    }

    fn count(&mut self, values: usize) -> Result<(), Unreadable> {
        self.values = self.values.saturating_add(values);
        if self.values > VALUES { Err(Unreadable::TooLarge) } else { Ok(()) }
    }
}

/// Whether `<<` accepts the value: a map, or a list of maps.
fn is_map(value: &Value) -> bool {
    match value {
        Value::Map(_) => true,
        Value::List(elements) => elements.iter().all(|element| matches!(element, Value::Map(_))),
        _ => false,
    }
}

fn size(value: &Value) -> usize {
    match value {
        Value::List(elements) => elements.iter().map(size).sum::<usize>().saturating_add(1),
        Value::Map(entries) => {
            entries.iter().map(|(key, value)| size(key).saturating_add(size(value))).sum::<usize>().saturating_add(1)
        }
        _ => 1,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_keys_of_the_first_document_are_read_in_order() {
        let text = "---\n# ours\nnode-ip: 10.77.0.11\n\"disable+\": &off [traefik, no]\nno: *off\r\n12: 0640\n<<: {a: b}\n\
            ---\nlost: 1\n";
        let read = entries(text).unwrap();
        let flat: Vec<(u32, String, String)> =
            read.iter().map(|e| (e.line, e.key.as_argument(), e.value.as_arguments().join("|"))).collect();
        let expected = [
            (3, "node-ip", "10.77.0.11"),
            (4, "disable+", "traefik|false"),
            (5, "false", "traefik|false"),
            (6, "12", "416"),
        ];
        assert_eq!(flat, expected.map(|(line, key, value)| (line, key.to_owned(), value.to_owned())));
    }

    #[test]
    fn empty_files_are_accepted_and_files_that_k3s_refuses_are_not() {
        for empty in ["", "---\n# nothing\n", "# nothing\n", "~\n", "---\n...\n", "{}"] {
            assert_eq!(entries(empty), Ok(Vec::new()), "{empty:?}");
        }
        assert_eq!(entries("- disable: traefik\n- debug: true\n").unwrap().len(), 2, "two keys without a name");
        for (bad, why) in [
            ("traefik\n", Unreadable::NoKeys(1)),
            ("- traefik\n", Unreadable::NoKeys(1)),
            ("a: 1\nb: 'x\n", Unreadable::NotYaml(2)),
            ("a: !!int x\n", Unreadable::Tag(1)),
            ("a: 1\n<<: b\n", Unreadable::Merge(2)),
            ("a: *b\n", Unreadable::NotYaml(1)),
        ] {
            assert_eq!(entries(bad), Err(why), "{bad:?}");
        }
    }

    #[test]
    fn nested_aliases_and_deep_nesting_are_refused() {
        let mut text = "a0: &a0 [x, x, x, x, x, x, x, x, x]\n".to_owned();
        for level in 1..20 {
            let below = vec![format!("*a{}", level - 1); 9].join(", ");
            text.push_str(&format!("a{level}: &a{level} [{below}]\n"));
        }
        assert_eq!(entries(&text), Err(Unreadable::TooLarge));
        assert!(matches!(
            entries(&format!("a: {}", "[".repeat(200))),
            Err(Unreadable::TooDeep(1) | Unreadable::NotYaml(1))
        ));
    }
}
