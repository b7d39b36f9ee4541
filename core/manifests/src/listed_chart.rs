//! Reads the charts that a file only lists: `helmCharts` in a kustomization, or `dependencies` in a `Chart.yaml`.

use granit_parser::{Event, Options, Parser};

use crate::manifest_object::{MAX_TEXT, number};

/// One entry of a list of charts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedChart {
    /// Empty if it is unknown, as for an alias.
    pub name: String,
    /// The line where the entry starts, 1-based.
    pub line: u32,
}

/// What an open YAML collection expects next.
enum Expected {
    Item,
    Key,
    ValueOf(String),
}

impl ListedChart {
    /// The entries of the top-level list `list_key`. If the text is not YAML, one entry without a name stands for the whole list.
    #[must_use]
    pub fn all(text: &str, list_key: &str) -> Vec<Self> {
        Self::parse(text, list_key).unwrap_or_else(|| Self::find_list(text, list_key).into_iter().collect())
    }

    fn unnamed(line: u32) -> Self {
        Self { name: String::new(), line }
    }

    fn find_list(text: &str, list_key: &str) -> Option<Self> {
        let index = text.lines().position(|line| {
            line.split_once(':').is_some_and(|(key, value)| key == list_key && value.trim() != "[]")
        })?;
        Some(Self::unnamed(number(index.saturating_add(1))))
    }

    /// Returns `None` if the text is not YAML.
    fn parse(text: &str, list_key: &str) -> Option<Vec<Self>> {
        let mut charts: Vec<Self> = Vec::new();
        let mut open: Vec<Expected> = Vec::new();
        for event in Parser::new_from_str_with_options(text, Options::default()) {
            let (event, span) = event.ok()?;
            let scalar = match &event {
                Event::Scalar(text, ..) if text.len() <= MAX_TEXT => text.as_ref(),
                Event::Scalar(..) | Event::Alias(..) | Event::MappingStart(..) | Event::SequenceStart(..) => "",
                Event::MappingEnd | Event::SequenceEnd => {
                    open.pop();
                    finish_node(&mut open, "");
                    continue;
                }
                _ => continue,
            };
            let line = number(span.start.line());
            if let [Expected::ValueOf(key), inside @ ..] = open.as_slice()
                && key == list_key
            {
                match inside {
                    [] if !is_list_or_null(&event) => charts.push(Self::unnamed(line)),
                    [Expected::Item] => charts.push(Self::unnamed(line)),
                    [Expected::Item, Expected::ValueOf(field)] if field == "name" => {
                        scalar.clone_into(&mut charts.last_mut()?.name);
                    }
                    _ => {}
                }
            }
            match event {
                Event::MappingStart(..) => open.push(Expected::Key),
                Event::SequenceStart(..) => open.push(Expected::Item),
                _ => finish_node(&mut open, scalar),
            }
        }
        Some(charts)
    }
}

/// Any other value is an alias or a placeholder, behind which there may be charts.
fn is_list_or_null(event: &Event<'_>) -> bool {
    match event {
        Event::Scalar(text, ..) => ["", "~", "null"].contains(&text.as_ref()),
        _ => matches!(event, Event::SequenceStart(..)),
    }
}

/// In a mapping, keys and values alternate.
fn finish_node(open: &mut [Expected], text: &str) {
    if let Some(expected) = open.last_mut() {
        *expected = match expected {
            Expected::Item => Expected::Item,
            Expected::Key => Expected::ValueOf(text.to_owned()),
            Expected::ValueOf(_) => Expected::Key,
        };
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn listed(text: &str) -> Vec<String> {
        ListedChart::all(text, "helmCharts").iter().map(|chart| format!("{}:{}", chart.name, chart.line)).collect()
    }

    #[test]
    fn each_entry_has_its_own_name_and_line() {
        let text = "name: top\nhelmCharts:\n- valuesInline: {name: inner, helmCharts: [x]}\n  name: a\n- repo: name\n- name: b\n";
        assert_eq!(listed(text), ["a:3", ":5", "b:6"]);
        assert_eq!(listed(r#"{"helmCharts": [{"name": "a"}, {"name": "b"}]}"#), ["a:1", "b:1"]);
    }

    #[test]
    fn an_empty_or_nested_list_has_no_entries() {
        for text in ["helmCharts: [] # none\n", "helmCharts:\n# - name: a\n", "other:\n  helmCharts:\n  - name: a\n"] {
            assert!(listed(text).is_empty(), "{text}");
        }
    }

    #[test]
    fn a_list_that_cannot_be_read_is_not_an_empty_one() {
        assert_eq!(listed("all: &all\n- name: a\nhelmCharts: *all\n"), [":3"]);
        assert_eq!(listed("helmCharts: ${CHARTS}\n"), [":1"]);
        assert_eq!(listed("helmCharts: {{ charts }}\n"), [":1"]);
        assert_eq!(listed("{% if x %}\nhelmCharts:\n- name: a\n{% endif %}\n"), [":2"]);
    }

    proptest! {
        #[test]
        fn the_names_are_found_in_any_style(
            names in prop::collection::vec("[a-z][a-z0-9-]{0,8}", 1..6),
            entry in prop::sample::select(vec![
                "- name: NAME\n",
                "  - version: 1\r\n    name: 'NAME' # comment\r\n",
                "- {values: [name, {name: x}], \"name\": \"NAME\"}\n",
            ]),
        ) {
            let entries: String = names.iter().map(|name| entry.replace("NAME", name)).collect();
            let charts = ListedChart::all(&format!("helmCharts:\n{entries}name: other\n"), "helmCharts");
            prop_assert_eq!(Vec::from_iter(charts.into_iter().map(|chart| chart.name)), names);
        }
    }
}
