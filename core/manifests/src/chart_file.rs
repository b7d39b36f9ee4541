//! Reads what Belay needs of a Helm chart's `Chart.yaml`.

use granit_parser::{Event, Options, Parser};

use crate::manifest_object::{MAX_TEXT, NotYaml, number};

/// The name of a chart, and the Kubernetes versions on which Helm installs it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ChartFile {
    pub name: String,
    /// Empty if the chart has no `kubeVersion`.
    pub kube_version: String,
    /// The line of `kubeVersion`, 1-based.
    pub line: u32,
}

impl ChartFile {
    /// # Errors
    /// If the text is not YAML.
    pub fn read(text: &str) -> Result<Self, NotYaml> {
        let mut chart = Self::default();
        let (mut depth, mut key) = (0_usize, None::<String>);
        for event in Parser::new_from_str_with_options(text, Options::default()) {
            let (event, span) = event.map_err(|error| NotYaml { line: number(error.marker().line()) })?;
            let text = match event {
                Event::MappingStart(..) | Event::SequenceStart(..) => {
                    depth = depth.saturating_add(1);
                    key = None;
                    continue;
                }
                Event::MappingEnd | Event::SequenceEnd => {
                    depth = depth.saturating_sub(1);
                    continue;
                }
                Event::Scalar(text, ..) if depth == 1 && text.len() <= MAX_TEXT => text.into_owned(),
                // This is not a valid range, so the chart is reported as not evaluated.
                Event::Scalar(..) | Event::Alias(..) if depth == 1 => "…".to_owned(),
                _ => continue,
            };
            match key.take().as_deref() {
                None => key = Some(text),
                Some("name") => chart.name = text,
                Some("kubeVersion") if !["~", "null"].contains(&text.as_str()) => {
                    chart.kube_version = text;
                    chart.line = number(span.start.line());
                }
                Some(_) => {}
            }
        }
        Ok(chart)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_keys_at_the_top_count() {
        let text = "dependencies:\n- name: db\n  kubeVersion: '<1.0'\nname: web\nkeywords: [name, x]\nkubeVersion: \">= 1.30-0\"\n";
        let expected = ChartFile { name: "web".to_owned(), kube_version: ">= 1.30-0".to_owned(), line: 6 };
        assert_eq!(ChartFile::read(text), Ok(expected));
        for without in ["name: web\n", "kubeVersion:\nname: web\n", "kubeVersion: null\n"] {
            assert_eq!(ChartFile::read(without).unwrap().kube_version, "", "{without}");
        }
        assert!(ChartFile::read("name: [\n").is_err());
    }
}
