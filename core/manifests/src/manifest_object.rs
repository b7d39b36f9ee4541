//! Reads the objects of a YAML or JSON text from the parser's events. That gives their line numbers and builds no tree
//! of the document. Aliases of mappings and sequences are not expanded, so a small file cannot grow in memory while it
//! is read.

use std::collections::BTreeMap;

use granit_parser::{Event, Options, Parser};

/// Longer strings are dropped. No version, kind or name in Kubernetes is this long.
pub(crate) const MAX_TEXT: usize = 512;

/// What identifies an object of a manifest.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Written {
    /// The line of its `apiVersion`, 1-based.
    pub line: u32,
    pub api_version: String,
    pub kind: String,
    /// `default/web`, or `web` if the manifest names no namespace; empty if it has no name.
    pub name: String,
    /// One of its sources has a `chart`, as in an Argo CD Application or ApplicationSet.
    pub has_chart_source: bool,
    /// The images of the containers in its pod template.
    pub images: Vec<String>,
    /// Its label `app.kubernetes.io/version`.
    pub version_label: Option<String>,
}

/// The line at which a text stops being YAML. The text itself is left out, because it may be part of a Secret.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NotYaml {
    pub line: u32,
}

impl Written {
    /// Whether a controller installs a Helm chart for this object, from a repository that Belay does not read.
    #[must_use]
    pub fn refers_to_chart(&self) -> bool {
        match (self.api_version.split_once('/').map(|(group, _)| group), self.kind.as_str()) {
            (Some("helm.toolkit.fluxcd.io"), "HelmRelease")
            | (Some("helm.cattle.io" | "source.toolkit.fluxcd.io"), "HelmChart") => true,
            (Some("argoproj.io"), "Application" | "ApplicationSet") => self.has_chart_source,
            _ => false,
        }
    }

    /// Whether this is a workload with long-running pods.
    #[must_use]
    pub fn is_workload(&self) -> bool {
        self.api_version.starts_with("apps/")
            && matches!(self.kind.as_str(), "Deployment" | "StatefulSet" | "DaemonSet")
    }

    /// Every object of every document, in the order of their lines. A `List` gives its items, not itself.
    ///
    /// # Errors
    /// If the text is not YAML.
    pub fn all(text: &str) -> Result<Vec<Self>, NotYaml> {
        let mut walk = Walk::default();
        for event in Parser::new_from_str_with_options(text, Options::default()) {
            let (event, span) = event.map_err(|error| NotYaml { line: number(error.marker().line()) })?;
            walk.handle(event, number(span.start.line()));
        }
        walk.found.sort_unstable();
        Ok(walk.found)
    }
}

pub(crate) fn number(line: usize) -> u32 {
    u32::try_from(line).unwrap_or(u32::MAX)
}

/// What a mapping or a sequence means in a manifest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Role {
    Object,
    Metadata,
    Labels,
    /// The list `containers`, or one of its elements.
    Container,
    /// An object's `spec`, or the `template` and `spec` in it.
    Spec,
    /// `source`, the list `sources`, or one of its elements.
    Source,
    /// A list of objects.
    Items,
    Other,
}

/// A mapping or a sequence whose end has not been read yet.
#[derive(Debug)]
struct OpenCollection {
    role: Role,
    is_mapping: bool,
    /// In a mapping, the key whose value comes next.
    key: Option<String>,
    line: u32,
    api_version: String,
    kind: String,
    namespace: String,
    name: String,
    has_items: bool,
    has_chart_source: bool,
    images: Vec<String>,
    version_label: Option<String>,
}

#[derive(Debug, Default)]
struct Walk {
    open: Vec<OpenCollection>,
    /// Texts that have a YAML anchor, for the aliases that refer to them.
    anchors: BTreeMap<usize, String>,
    found: Vec<Written>,
}

impl Walk {
    fn handle(&mut self, event: Event<'_>, line: u32) {
        match event {
            Event::DocumentStart(..) | Event::DocumentEnd => self.open.clear(),
            Event::Scalar(text, _, anchor, _) => {
                let text: String = if text.len() > MAX_TEXT { String::new() } else { text.into_owned() };
                if anchor > 0 {
                    self.anchors.insert(anchor, text.clone());
                }
                self.add_text(text, line);
            }
            Event::Alias(anchor) => {
                let text = self.anchors.get(&anchor).cloned().unwrap_or_default();
                self.add_text(text, line);
            }
            Event::MappingStart(..) => self.begin(true),
            Event::SequenceStart(..) => self.begin(false),
            Event::MappingEnd | Event::SequenceEnd => self.end(),
            _ => {}
        }
    }

    fn begin(&mut self, is_mapping: bool) {
        let role = match self.open.last_mut() {
            None if is_mapping => Role::Object,
            None => Role::Items,
            Some(parent) => match (parent.role, parent.key.as_deref(), is_mapping) {
                (Role::Object, Some("metadata"), true) => Role::Metadata,
                (Role::Object, Some("items"), false) => {
                    parent.has_items = true;
                    Role::Items
                }
                (Role::Items, None, true) => Role::Object,
                (Role::Object, Some("spec"), true) | (Role::Spec, Some("template" | "spec"), true) => Role::Spec,
                (Role::Spec, Some("source" | "sources"), _) | (Role::Source, None, true) => Role::Source,
                (Role::Spec, Some("containers"), false) | (Role::Container, None, true) => Role::Container,
                (Role::Metadata, Some("labels"), true) => Role::Labels,
                _ => Role::Other,
            },
        };
        self.open.push(OpenCollection {
            role,
            is_mapping,
            key: None,
            line: 0,
            api_version: String::new(),
            kind: String::new(),
            namespace: String::new(),
            name: String::new(),
            has_items: false,
            has_chart_source: false,
            images: Vec::new(),
            version_label: None,
        });
    }

    /// Takes a text as the next key of the innermost mapping, or as the value of its last key.
    fn add_text(&mut self, text: String, line: u32) {
        let Some(mapping) = self.open.last_mut().filter(|open| open.is_mapping) else { return };
        let Some(key) = mapping.key.take() else {
            mapping.key = Some(text);
            return;
        };
        match (mapping.role, key.as_str()) {
            (Role::Object, "apiVersion") => {
                mapping.api_version = text;
                mapping.line = line;
            }
            (Role::Object, "kind") => mapping.kind = text,
            (Role::Metadata, "name") => mapping.name = text,
            (Role::Metadata, "namespace") => mapping.namespace = text,
            (Role::Source, "chart") => mapping.has_chart_source = true,
            (Role::Container, "image") => mapping.images.push(text),
            (Role::Labels, "app.kubernetes.io/version") => mapping.version_label = Some(text),
            _ => {}
        }
    }

    fn end(&mut self) {
        let Some(mut closed) = self.open.pop() else { return };
        if let Some(parent) = self.open.last_mut() {
            // The mapping or sequence that ended was the value of the parent's last key. Without such a key it is a key
            // itself, which YAML allows.
            if parent.is_mapping && parent.key.take().is_none() {
                parent.key = Some(String::new());
            }
            if closed.role != Role::Object {
                parent.has_chart_source |= closed.has_chart_source;
                parent.images.append(&mut closed.images);
                parent.version_label = parent.version_label.take().or(closed.version_label.take());
            }
            if closed.role == Role::Metadata {
                parent.name = closed.name;
                parent.namespace = closed.namespace;
                return;
            }
        }
        let is_list = closed.has_items && closed.kind.ends_with("List");
        if closed.role == Role::Object && !is_list && !closed.api_version.is_empty() && !closed.kind.is_empty() {
            let name = match (closed.namespace.as_str(), closed.name.as_str()) {
                ("", name) | (_, name @ "") => name.to_owned(),
                (namespace, name) => format!("{namespace}/{name}"),
            };
            let OpenCollection { line, api_version, kind, has_chart_source, images, version_label, .. } = closed;
            self.found.push(Written { line, api_version, kind, name, has_chart_source, images, version_label });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each object as `LINE VERSION KIND NAME`.
    fn objects(text: &str) -> Vec<String> {
        let describe =
            |object: Written| format!("{} {} {} {}", object.line, object.api_version, object.kind, object.name);
        Written::all(text).unwrap().into_iter().map(describe).collect()
    }

    #[test]
    fn every_document_is_read_with_its_line() {
        let text = "# c\n---\napiVersion: policy/v1beta1\nkind: PodDisruptionBudget\nmetadata:\n  name: web\n  kind: no\nspec:\n  apiVersion: x/v1\n---\nkind: \"Service\"\nmetadata: { namespace: a, name: b }\napiVersion: v1 # core\n---\nvalues: 1\n---\n";
        assert_eq!(objects(text), ["3 policy/v1beta1 PodDisruptionBudget web", "13 v1 Service a/b"]);
        assert!(objects("").is_empty() && objects("just text").is_empty() && objects("- 1\n- [a]\n").is_empty());
    }

    #[test]
    fn an_application_refers_to_a_chart_only_if_one_of_its_sources_does() {
        let refers = |spec: &str| {
            let text = format!("apiVersion: argoproj.io/v1alpha1\nkind: Application\nspec: {spec}\n");
            Written::all(&text).unwrap()[0].refers_to_chart()
        };
        assert!(refers("{source: {chart: web}}") && refers("{sources: [{path: a}, {chart: web}]}"));
        assert!(refers("{template: {spec: {source: {chart: web}}}}"));
        assert!(!refers("{source: {path: a, helm: {valuesObject: {chart: web}}}}"));
    }

    #[test]
    fn only_real_lists_are_replaced_by_their_items() {
        let list = "apiVersion: v1\nkind: List\nitems:\n- apiVersion: batch/v1beta1\n  kind: CronJob\n  metadata: {name: c}\n- kind: Role\n  apiVersion: rbac.authorization.k8s.io/v1beta1\n";
        assert_eq!(objects(list), ["4 batch/v1beta1 CronJob c", "8 rbac.authorization.k8s.io/v1beta1 Role "]);
        let owned = "apiVersion: autoscaling/v2beta2\nkind: HorizontalPodAutoscaler\nspec:\n  scaleTargetRef:\n    apiVersion: apps/v1\n    kind: Deployment\n    items: [{apiVersion: a/v1, kind: B}]\n";
        assert_eq!(objects(owned), ["1 autoscaling/v2beta2 HorizontalPodAutoscaler "]);
        assert_eq!(objects("apiVersion: e/v1\nkind: AllowList\nspec: {}\n"), ["1 e/v1 AllowList "]);
        assert_eq!(objects("[{\"apiVersion\":\"a/v1\",\"kind\":\"B\"}]"), ["1 a/v1 B "]);
    }

    #[test]
    fn aliases_of_texts_are_resolved_and_nested_aliases_do_not_grow() {
        assert_eq!(objects("apiVersion: &v batch/v1beta1\nkind: CronJob\n---\n"), ["1 batch/v1beta1 CronJob "]);
        let pointed = "x: &v batch/v1beta1\napiVersion: *v\nkind: CronJob\n";
        assert_eq!(objects(pointed), ["2 batch/v1beta1 CronJob "]);
        let mut bomb = "a0: &a0 [x]\n".to_owned();
        for n in 1..60 {
            let aliases = vec![format!("*a{}", n - 1); 9].join(", ");
            bomb += &format!("a{n}: &a{n} [{aliases}]\n");
        }
        assert_eq!(objects(&format!("{bomb}apiVersion: v1\nkind: Bomb\n")), ["61 v1 Bomb "]);
    }

    #[test]
    fn mappings_and_sequences_as_keys_do_not_shift_the_other_keys() {
        let odd = "? {a: b}\n: c\n? [apiVersion]\n: kind\napiVersion: v1\nkind: Odd\n";
        assert_eq!(objects(odd), ["5 v1 Odd "]);
    }

    #[test]
    fn invalid_yaml_is_refused_with_its_line() {
        assert_eq!(Written::all("a: b\nc: [d\n").map_err(|error| error.line > 0), Err(true));
        let template = "apiVersion: v1\nkind: A\nmetadata:\n  {{- include \"x\" . | nindent 2 }}\n";
        assert!(Written::all(template).is_err());
        let deep = format!("a: {}", "[".repeat(100_000));
        assert!(Written::all(&deep).is_err());
    }
}
