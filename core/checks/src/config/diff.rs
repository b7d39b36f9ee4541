//! Evaluates each setting of a node: whether the target still reads it, and whether it has the same effect.

use belay_facts::{ConfigKey, K3sVersion, NodeFacts, NodeRole};
use serde::Serialize;

use crate::config::arguments::component_of;
use crate::knowledge::known::Knowledge;
use crate::tables::flags::K3sFlags;

mod fate;
pub use fate::Fate;

/// What the target does with one key, flag or feature gate of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct ConfigLine {
    pub node: String,
    /// `kubelet-arg: fail-cgroupv1`, `kubelet-arg: feature-gates: KMSv2`, or the plain key.
    pub name: String,
    /// As written. The facts already have secrets masked.
    pub value: String,
    /// A file, `environment` or `unit` (ExecStart).
    pub source: String,
    /// 1-based; 0 if the source has no lines.
    pub line: u32,
    pub fate: Fate,
    /// The reason in one sentence. Empty if the fate is `Unchanged`.
    pub why: String,
}

/// Determines what `to` does with the configuration of `node`, which runs `from`. The order is that of the node's facts, in
/// which K3s merges the settings.
#[must_use]
pub fn config_diff(node: &NodeFacts, from: &K3sVersion, to: &K3sVersion, knowledge: &Knowledge) -> Vec<ConfigLine> {
    let diff = Diff { node, from, to, knowledge };
    (0..).zip(&node.config.keys).flat_map(|(at, entry)| diff.lines(at, entry)).collect()
}

/// Whether the entry is from a file, and not from the environment or the unit.
pub(crate) fn is_in_file(entry: &ConfigKey) -> bool {
    !matches!(entry.source.as_str(), "environment" | "unit")
}

/// Splits an argument into name and value. The name has no leading dashes and no trailing `+` or `-`, as in K3s.
pub(crate) fn name_and_value(argument: &str) -> (&str, &str) {
    let argument = argument.trim_start_matches('-');
    let (name, value) = argument.split_once('=').unwrap_or((argument, "true"));
    (name.trim_end_matches(['-', '+']), value)
}

/// Kubernetes reads the value of a feature gate with Go's `strconv.ParseBool`.
pub(crate) fn is_on(value: &str) -> bool {
    matches!(value.trim(), "1" | "t" | "T" | "true" | "True" | "TRUE")
}

/// The upgrade of one node from one version to another.
pub(crate) struct Diff<'a> {
    pub(crate) node: &'a NodeFacts,
    pub(crate) from: &'a K3sVersion,
    pub(crate) to: &'a K3sVersion,
    pub(crate) knowledge: &'a Knowledge,
}

impl Diff<'_> {
    /// Whether the target reads this key, so that the arguments in it reach their component. Also true if that is unknown.
    pub(crate) fn is_read(&self, entry: &ConfigKey) -> bool {
        let (fate, _) = self.fate_of_key(entry);
        matches!(fate, Fate::Unchanged | Fate::ChangedDefault | Fate::Unknown)
    }

    /// Returns the entry of a later file that replaces the entry at `at`. Among files, K3s uses only the last one that sets
    /// a key without `+`. Values in the unit do not replace those of files, but are added to them
    /// (`pkg/configfilearg/parser.go` of K3s).
    pub(crate) fn replaced_by(&self, at: usize, entry: &ConfigKey) -> Option<&ConfigKey> {
        if !is_in_file(entry) {
            return None;
        }
        let is_replacement = |later: &&ConfigKey| later.key == entry.key && is_in_file(later) && !later.append;
        self.node.config.keys.iter().skip(at.saturating_add(1)).find(is_replacement)
    }

    /// Evaluates the entry at index `at`. Returns one line for a key of K3s itself, or one for each argument and feature gate
    /// that the entry passes to a component.
    fn lines(&self, at: usize, entry: &ConfigKey) -> Vec<ConfigLine> {
        let line = |name: String, value: String, (fate, why): (Fate, String)| ConfigLine {
            node: self.node.name.clone(),
            name,
            value,
            source: entry.source.clone(),
            line: entry.line,
            fate,
            why,
        };
        let key_fate = self.fate_of_key(entry);
        let component = match component_of(&entry.key) {
            Some(component) if self.is_read(entry) => component,
            _ => return vec![line(entry.key.clone(), entry.values.join(", "), key_fate)],
        };
        if let Some(later) = self.replaced_by(at, entry) {
            let why = replaced_text(&later.source);
            return vec![line(entry.key.clone(), entry.values.join(", "), (Fate::Ignored, why))];
        }
        let mut lines = Vec::new();
        for argument in &entry.values {
            let (name, value) = name_and_value(argument);
            if name == "feature-gates" {
                lines.extend(value.split(',').filter(|gate| !gate.trim().is_empty()).map(|gate| {
                    let (gate, on) = gate.split_once('=').unwrap_or((gate, "true"));
                    let gate = gate.trim();
                    line(format!("{}: feature-gates: {gate}", entry.key), on.to_owned(), self.fate_of_gate(gate, on))
                }));
            } else {
                let fate = self.fate_of_argument(component, name);
                lines.push(line(format!("{}: {name}", entry.key), value.to_owned(), fate));
            }
        }
        lines
    }

    /// Whether the release `tag` is known to read the key on this node.
    pub(crate) fn has_flag(&self, tag: &K3sVersion, key: &str) -> bool {
        self.flag_table().and_then(|table| table.flags_of(tag)).is_some_and(|flags| flags.contains(key))
    }

    /// Returns the flags of `k3s server` or `k3s agent`, whichever runs on the node.
    fn flag_table(&self) -> Option<&K3sFlags> {
        match self.node.role {
            NodeRole::Server => Some(&self.knowledge.flags),
            NodeRole::Agent => Some(&self.knowledge.agent_flags),
            NodeRole::None => None,
        }
    }

    /// Evaluates a key of K3s itself.
    pub(crate) fn fate_of_key(&self, entry: &ConfigKey) -> (Fate, String) {
        let key = entry.key.as_str();
        let (to, from) = (self.to, self.from);
        let Some(table) = self.flag_table() else {
            return (Fate::Unknown, "this node runs neither a server nor an agent".to_owned());
        };
        let (Some(flags_before), Some(flags_after)) = (table.flags_of(from), table.flags_of(to)) else {
            return (Fate::Unknown, format!("Belay does not know which flags {from} and {to} have"));
        };
        if let Some(tag) = [to, from].into_iter().find(|tag| table.is_unsure(tag, key)) {
            return (Fate::Unknown, format!("Belay does not know whether {tag} has this flag"));
        }
        let is_agent = self.node.role == NodeRole::Agent;
        let target_has_flag = flags_after.contains(key);
        let running_has_flag = flags_before.contains(key);
        match (target_has_flag, running_has_flag, entry.source.as_str()) {
            (true, false, "environment" | "unit") => (Fate::Unchanged, String::new()),
            // An agent does not start with an unknown key. This agent is running, so its current version accepts the key.
            (true, false, _) if is_agent => (Fate::Unchanged, String::new()),
            (true, false, _) => (Fate::ChangedDefault, format!("{from} ignores it, but {to} applies it")),
            (true, true, _) => self.fate_of_known_flag("k3s", key),
            (false, _, "environment") => (Fate::Ignored, "K3s has no flag that reads this variable".to_owned()),
            (false, _, "unit") => (Fate::Fatal, format!("{to} does not recognise it and refuses to start")),
            // A server removes unknown keys of its files before it parses them. An agent does not.
            (false, _, _) if is_agent => {
                (Fate::Fatal, format!("the agent of {to} does not recognise it and refuses to start"))
            }
            (false, true, _) => {
                (Fate::Gone, format!("{to} does not recognise it and ignores it, so it no longer has any effect"))
            }
            (false, false, _) => (Fate::Ignored, format!("{from} ignores it, and so does {to}")),
        }
    }

    /// Evaluates a component's flag against the tables of removed and changed flags.
    pub(crate) fn fate_of_argument(&self, component: &str, name: &str) -> (Fate, String) {
        let minor = self.to.minor_name();
        if component == "etcd" {
            let etcd = self.knowledge.releases.look_up(self.to).etcd_minor;
            return match etcd {
                Some(7..) if name.starts_with("experimental-") => {
                    (Fate::Ignored, "etcd 3.7 has no experimental flags and ignores unknown ones".to_owned())
                }
                None if name.starts_with("experimental-") => {
                    (Fate::Unknown, format!("Belay does not know which etcd {} contains", self.to))
                }
                _ => (Fate::Unchanged, String::new()),
            };
        }
        match self.knowledge.removed.minor_without_flag(component, name) {
            Some(until) if self.to.minor >= until => (
                Fate::Fatal,
                format!("the {component} of {minor} does not recognise it and exits, and K3s exits with it"),
            ),
            _ => self.fate_of_known_flag(component, name),
        }
    }

    pub(crate) fn fate_of_gate(&self, name: &str, value: &str) -> (Fate, String) {
        let locked = self.knowledge.removed.locked_value(name, self.to.minor);
        match self.knowledge.removed.minor_without_gate(name) {
            Some(until) if self.to.minor >= until => {
                let minor = self.to.minor_name();
                (
                    Fate::Fatal,
                    format!("{minor} does not recognise this feature gate: the component exits, and K3s exits with it"),
                )
            }
            _ if locked.is_some_and(|locked| locked != is_on(value)) => {
                let (minor, only) = (self.to.minor_name(), !is_on(value));
                (
                    Fate::Fatal,
                    format!("{minor} locks this feature gate to {only}: the component exits, and K3s exits with it"),
                )
            }
            _ => (Fate::Unchanged, String::new()),
        }
    }

    /// Evaluates a flag that both versions have, because its effect may have changed.
    fn fate_of_known_flag(&self, component: &str, name: &str) -> (Fate, String) {
        match self.knowledge.changed.change(component, name) {
            Some((since, how)) if self.from.minor < since && since <= self.to.minor => {
                (Fate::ChangedDefault, format!("from 1.{since} on: {how}"))
            }
            _ => (Fate::Unchanged, String::new()),
        }
    }
}

/// Explains that the file `later` replaces a setting.
pub(crate) fn replaced_text(later: &str) -> String {
    format!("{later} sets this key too and replaces it")
}
