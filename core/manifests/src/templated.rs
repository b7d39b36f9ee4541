use crate::manifest_object::Written;

/// The objects of a template, as far as its lines show them. A template is not YAML until Helm renders it, and the
/// result depends on the chart's values, so this reads lines instead of parsing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Templated {
    /// Every combination of a version and a kind in the same document, because a template may choose between several.
    pub objects: Vec<Written>,
    /// Lines (1-based) whose version or kind the template computes.
    pub computed: Vec<u32>,
}

/// The maximum number of versions, and of kinds, that are kept for one document. No real template chooses between more.
const MAX_CHOICES: usize = 16;

#[derive(Default)]
struct Document {
    versions: Vec<(u32, String)>,
    kinds: Vec<String>,
    name: String,
    in_metadata: bool,
    /// Whether `source` or `sources` has been seen. Before that, a key `chart` is only a label.
    has_source: bool,
    has_chart_source: bool,
    images: Vec<String>,
}

impl Document {
    fn add_nested(&mut self, line: &str) {
        match line.split_once(':') {
            Some(("source" | "sources", _)) => self.has_source = true,
            Some(("chart", _)) => self.has_chart_source |= self.has_source,
            Some(("image", value)) if self.images.len() < MAX_CHOICES => self.images.extend(literal(value)),
            _ => {}
        }
    }
}

impl Templated {
    /// Reads a Helm template, or another template that uses `{{`.
    #[must_use]
    pub fn read(text: &str) -> Self {
        let mut template = Self::default();
        let mut document = Document::default();
        let mut previous_line = "";
        for (number, line) in (1_u32..).zip(text.lines()) {
            if line.starts_with("---") {
                template.add_objects_of(&std::mem::take(&mut document));
                previous_line = "";
                continue;
            }
            let trimmed = line.trim();
            // The object's own keys are not indented, except directly below an action that chooses between them.
            let is_top_level_key = line.trim_start().len() == line.len() || previous_line.starts_with("{{");
            if is_top_level_key && let Some(value) = trimmed.strip_prefix("apiVersion:") {
                match literal(value) {
                    Some(version) if document.versions.len() < MAX_CHOICES => document.versions.push((number, version)),
                    Some(_) => {}
                    None => template.computed.push(number),
                }
            } else if is_top_level_key && let Some(value) = trimmed.strip_prefix("kind:") {
                match literal(value) {
                    Some(kind) if document.kinds.len() < MAX_CHOICES => document.kinds.push(kind),
                    Some(_) => {}
                    None => template.computed.push(number),
                }
            } else if line.starts_with("metadata:") {
                document.in_metadata = true;
            } else if document.in_metadata
                && let Some(value) = line.strip_prefix("  name:")
            {
                document.in_metadata = false;
                document.name = literal(value).unwrap_or_default();
            } else {
                document.add_nested(trimmed.trim_start_matches(['-', ' ']));
            }
            if !trimmed.is_empty() && !trimmed.starts_with('#') {
                previous_line = trimmed;
            }
        }
        template.add_objects_of(&document);
        template.objects.sort_unstable();
        template.objects.dedup();
        template
    }

    fn add_objects_of(&mut self, document: &Document) {
        for (line, api_version) in &document.versions {
            for kind in &document.kinds {
                let (api_version, kind, name) = (api_version.clone(), kind.clone(), document.name.clone());
                self.objects.push(Written {
                    line: *line,
                    api_version,
                    kind,
                    name,
                    has_chart_source: document.has_chart_source,
                    images: document.images.clone(),
                    version_label: None,
                });
            }
        }
    }
}

/// The value without its quotes and its comment; `None` if the template computes it.
fn literal(value: &str) -> Option<String> {
    let value = value.split(" #").next().unwrap_or_default().trim().trim_matches(['"', '\'']);
    (!value.contains("{{") && !value.is_empty() && value.len() < 512).then(|| value.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each object as `LINE VERSION KIND NAME`, and the computed lines.
    fn objects_and_computed_lines(text: &str) -> (Vec<String>, Vec<u32>) {
        let read = Templated::read(text);
        let describe =
            |object: Written| format!("{} {} {} {}", object.line, object.api_version, object.kind, object.name);
        (read.objects.into_iter().map(describe).collect(), read.computed)
    }

    #[test]
    fn every_version_that_a_template_chooses_from_is_found() {
        let text = "{{- if .Values.on }}\n{{- if semverCompare \">=1.21\" .V }}\napiVersion: policy/v1\n{{- else }}\napiVersion: policy/v1beta1\n{{- end }}\nkind: PodDisruptionBudget\nmetadata:\n  name: {{ .Release.Name }}\n{{- end }}\n---\napiVersion: \"batch/v1beta1\"\nkind: CronJob # c\nmetadata:\n  name: nightly\n";
        let (objects, computed) = objects_and_computed_lines(text);
        let expected = [
            "3 policy/v1 PodDisruptionBudget ",
            "5 policy/v1beta1 PodDisruptionBudget ",
            "12 batch/v1beta1 CronJob nightly",
        ];
        assert_eq!(objects, expected);
        assert!(computed.is_empty());
    }

    #[test]
    fn computed_versions_are_reported_and_nested_objects_ignored() {
        let text = "apiVersion: {{ include \"hpa.apiVersion\" . }}\nkind: HorizontalPodAutoscaler\nspec:\n  scaleTargetRef:\n    apiVersion: apps/v1\n    kind: Deployment\n";
        assert_eq!(objects_and_computed_lines(text), (vec![], vec![1]));
        let indented = "{{- if .a }}\n  apiVersion: apps/v1\n{{- end }}\nkind: Deployment\n";
        assert_eq!(objects_and_computed_lines(indented).0, ["2 apps/v1 Deployment "]);
    }

    #[test]
    fn thousands_of_versions_and_kinds_give_few_objects() {
        let text = format!("{}{}", "apiVersion: a/v1\n".repeat(5000), "kind: B\n".repeat(5000));
        assert!(Templated::read(&text).objects.len() <= MAX_CHOICES * MAX_CHOICES);
        assert_eq!(Templated::read(""), Templated::default());
    }
}
