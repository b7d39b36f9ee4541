//! Proposes changes to the configuration of a node, so that the target understands all of it.

use belay_facts::{ConfigKey, K3sVersion, NodeFacts};
use serde::Serialize;

use crate::config::arguments::component_of;
use crate::config::diff::{Diff, Fate, is_in_file, replaced_text};
use crate::knowledge::known::Knowledge;

mod drop_in;
mod edit;
mod needs_you;
mod reason;
mod sift;
pub use drop_in::DropIn;
pub(crate) use drop_in::{yaml_key, yaml_string};
pub use edit::ConfigEdit;
pub use needs_you::NeedsYou;
pub use reason::Reason;

use drop_in::Contents;

/// The facts have this in place of a secret. Belay never writes it into a proposal.
const MASKED: &str = "(secret)";

/// The default path of K3s' configuration.
const CONFIG: &str = "/etc/rancher/k3s/config.yaml";

/// The proposed changes to one node's configuration. Belay does not apply them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct ConfigFix {
    pub node: String,
    pub drop_in: Option<DropIn>,
    /// Changes that the user must make manually, sorted by location. A drop-in cannot make them, because a later file cannot unset
    /// a key.
    pub edits: Vec<ConfigEdit>,
    pub needs_you: Vec<NeedsYou>,
}

impl ConfigFix {
    /// Whether there is nothing to change.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.drop_in.is_none() && self.edits.is_empty() && self.needs_you.is_empty()
    }
}

/// Proposes changes for every setting that `to` refuses or ignores. If a setting has a successor, or is not needed any
/// more, it gets a drop-in or an edit. The others are listed in `needs_you`.
#[must_use]
pub fn config_fix(node: &NodeFacts, from: &K3sVersion, to: &K3sVersion, knowledge: &Knowledge) -> ConfigFix {
    let diff = Diff { node, from, to, knowledge };
    let mut builder = FixBuilder {
        path: drop_in_path(node, to),
        diff,
        contents: Contents::default(),
        edits: Vec::new(),
        needs_you: Vec::new(),
    };
    let mut keys_with_arguments: Vec<&str> = Vec::new();
    for (at, entry) in (0..).zip(&node.config.keys) {
        if component_of(&entry.key).is_none() || !builder.diff.is_read(entry) {
            builder.fix_key(at, entry);
        } else if !keys_with_arguments.contains(&entry.key.as_str()) {
            keys_with_arguments.push(&entry.key);
        }
    }
    for key in keys_with_arguments {
        builder.fix_arguments(key);
    }
    let FixBuilder { path, contents, mut edits, needs_you, .. } = builder;
    edits.sort_by(|a, b| (&a.source, a.line).cmp(&(&b.source, b.line)));
    let drop_in = path.and_then(|path| contents.into_drop_in(&path, to));
    ConfigFix { node: node.name.clone(), drop_in, edits, needs_you }
}

/// Chooses a path that no file has yet. Returns `None` if the configuration is not in local files.
fn drop_in_path(node: &NodeFacts, to: &K3sVersion) -> Option<String> {
    let config_path_in = |source: &str| {
        let mut entries = node.config.keys.iter().rev();
        entries.find(|entry| entry.key == "config" && entry.source == source).and_then(|entry| entry.values.last())
    };
    let base = config_path_in("unit").or_else(|| config_path_in("environment")).map_or(CONFIG, String::as_str);
    if !base.starts_with('/') {
        return None;
    }
    let name = |attempt: u32| match attempt {
        0 => format!("{base}.d/90-belay-{to}.yaml"),
        attempt => format!("{base}.d/90-belay-{to}.{attempt}.yaml"),
    };
    (0..100).map(name).find(|path| !node.config.files.contains(path))
}

struct FixBuilder<'a> {
    diff: Diff<'a>,
    path: Option<String>,
    contents: Contents,
    edits: Vec<ConfigEdit>,
    needs_you: Vec<NeedsYou>,
}

impl FixBuilder<'_> {
    /// Proposes a change for a key of K3s itself.
    fn fix_key(&mut self, at: usize, entry: &ConfigKey) {
        let (fate, why) = self.diff.fate_of_key(entry);
        if !needs_fix(fate) {
            return;
        }
        let rule = self.rule_of_key(&entry.key, fate);
        let reason = |why: String| Reason { what: entry.key.clone(), why, rule: rule.clone() };
        let mut reasons = Vec::new();
        let mut manual_fix_reason: Option<String> = None;
        if entry.values.iter().any(|value| value.contains(MASKED)) {
            manual_fix_reason = Some(format!("{why}; its value is a secret, so move it yourself"));
        }
        let later = self.diff.replaced_by(at, entry).map(|later| later.source.clone());
        if fate == Fate::Ignored || later.is_some() {
            // This entry currently has no effect. Its successor would have one, so do not propose it.
            reasons.push(reason(match later {
                Some(later) => replaced_text(&later),
                None => {
                    let value = entry.values.first().map_or("", String::as_str);
                    match self.diff.knowledge.replacements.replacement_for("k3s", &entry.key, value) {
                        Some(successor) => format!("{why}; if it is still wanted: {}", successor.why),
                        None => format!("{why}; correct it instead if it is misspelt"),
                    }
                }
            }));
        } else {
            for value in &entry.values {
                if manual_fix_reason.is_some() {
                    break;
                }
                let Some(replacement) = self.diff.knowledge.replacements.replacement_for("k3s", &entry.key, value)
                else {
                    manual_fix_reason = Some(why.clone());
                    break;
                };
                let reason = reason(replacement.why.clone());
                manual_fix_reason = self.add_successor(replacement, value, reason.clone()).err();
                reasons.push(reason);
            }
        }
        if let Some(why) = manual_fix_reason {
            self.leave_to_user(entry, &entry.values.join(", "), fate, reason(why));
            return;
        }
        reasons.dedup();
        self.edits.push(ConfigEdit {
            source: entry.source.clone(),
            line: entry.line,
            key: entry.key.clone(),
            remove: entry.values.clone(),
            keep: Vec::new(),
            reasons,
        });
    }

    /// Proposes changes for a key that holds arguments of a component, in all places that set it.
    fn fix_arguments(&mut self, key: &str) {
        let node = self.diff.node;
        let mut files = Vec::new();
        for (at, entry) in (0..).zip(&node.config.keys) {
            if entry.key != key || self.diff.replaced_by(at, entry).is_some() {
                continue;
            }
            let sifted = self.sift_arguments(entry);
            if is_in_file(entry) {
                files.push((entry, sifted));
            } else if !sifted.reasons.is_empty() {
                self.edits.push(sifted.into_edit(entry));
            }
        }
        if files.iter().all(|(_, sifted)| sifted.reasons.is_empty()) {
            return;
        }
        // K3s uses only the list in the last file. A drop-in before that file has no effect, and one after it must have the
        // complete list.
        let last = files.last().map(|(entry, _)| entry.source.as_str());
        if self.drop_in_is_read_after(last) {
            let mut values = Vec::new();
            let mut reasons = Vec::new();
            for (_, sifted) in files {
                values.extend(sifted.keep);
                reasons.extend(sifted.reasons);
            }
            self.contents.set_list(key, values, reasons);
        } else {
            let changed = files.into_iter().filter(|(_, sifted)| !sifted.reasons.is_empty());
            self.edits.extend(changed.map(|(entry, sifted)| sifted.into_edit(entry)));
        }
    }

    /// Whether K3s reads the drop-in after `file`.
    fn drop_in_is_read_after(&self, file: Option<&str>) -> bool {
        let Some(path) = &self.path else { return false };
        let Some((dir, name)) = path.rsplit_once('/') else { return false };
        match file.and_then(|file| file.rsplit_once('/')) {
            Some((file_dir, file_name)) if file_dir == dir => file_name < name,
            // `file` is `config.yaml` itself, which K3s reads before all drop-ins.
            _ => true,
        }
    }

    fn leave_to_user(&mut self, entry: &ConfigKey, value: &str, fate: Fate, reason: Reason) {
        let (value, source) = (value.to_owned(), entry.source.clone());
        self.needs_you.push(NeedsYou { value, source, line: entry.line, fate, reason });
    }

    fn rule_of_key(&self, key: &str, fate: Fate) -> Option<String> {
        match fate {
            // The key has no effect today, so the rules about removed flags do not explain it.
            Fate::Ignored => self.first_rule(&["belay-config-key-ignored".to_owned()]),
            _ => self.first_rule(&[format!("belay-flag-{key}-gone"), "belay-config-key-unknown-to-target".to_owned()]),
        }
    }

    fn first_rule(&self, ids: &[String]) -> Option<String> {
        ids.iter().find(|id| self.diff.knowledge.rule(id).is_some()).cloned()
    }
}

/// Whether the target refuses or ignores the setting.
const fn needs_fix(fate: Fate) -> bool {
    matches!(fate, Fate::Fatal | Fate::Gone | Fate::Ignored)
}
