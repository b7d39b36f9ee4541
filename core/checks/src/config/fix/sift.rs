//! Decides about the arguments in one entry: which to keep, which to remove, and what replaces them.

use belay_facts::ConfigKey;

use super::{ConfigEdit, FixBuilder, Reason, needs_fix};
use crate::config::arguments::component_of;
use crate::config::diff::{is_in_file, is_on, name_and_value};
use crate::tables::replacements::Replacement;

/// The values of one entry, divided into those to keep and those to remove.
pub(super) struct Sifted {
    pub(super) keep: Vec<String>,
    removed: Vec<String>,
    /// One for each removed flag or gate. Empty if all values stay.
    pub(super) reasons: Vec<Reason>,
}

impl Sifted {
    pub(super) fn into_edit(self, entry: &ConfigKey) -> ConfigEdit {
        let Self { keep, removed: remove, reasons } = self;
        let (source, key) = (entry.source.clone(), entry.key.clone());
        ConfigEdit { source, line: entry.line, key, remove, keep, reasons }
    }
}

impl FixBuilder<'_> {
    pub(super) fn sift_arguments(&mut self, entry: &ConfigKey) -> Sifted {
        let mut sifted = Sifted { keep: Vec::new(), removed: Vec::new(), reasons: Vec::new() };
        let component = component_of(&entry.key).unwrap_or_default();
        for argument in &entry.values {
            let (name, value) = name_and_value(argument);
            if name == "feature-gates" {
                self.sift_gates(entry, argument, value, &mut sifted);
                continue;
            }
            let (fate, why) = self.diff.fate_of_argument(component, name);
            if !needs_fix(fate) {
                sifted.keep.push(argument.clone());
                continue;
            }
            let what = format!("{}: {name}", entry.key);
            let rule = self.rule_of_flag(component, name);
            let reason = |why: String| Reason { what: what.clone(), why, rule: rule.clone() };
            let replacement = self.diff.knowledge.replacements.replacement_for(component, name, value);
            let replaced = match replacement {
                None => Err(why),
                Some(replacement) => {
                    let reason = reason(replacement.why.clone());
                    self.add_successor(replacement, value, reason.clone()).map(|()| reason)
                }
            };
            match replaced {
                Ok(reason) => {
                    sifted.removed.push(argument.clone());
                    sifted.reasons.push(reason);
                }
                Err(why) => {
                    sifted.keep.push(argument.clone());
                    self.leave_to_user(entry, value, fate, reason(why));
                }
            }
        }
        sifted
    }

    /// Decides about each gate in `feature-gates=A=true,B=false`.
    fn sift_gates(&mut self, entry: &ConfigKey, argument: &str, value: &str, sifted: &mut Sifted) {
        let mut keep = Vec::new();
        let reasons_before = sifted.reasons.len();
        for gate in value.split(',').filter(|gate| !gate.trim().is_empty()) {
            let (name, gate_value) = gate.split_once('=').unwrap_or((gate, "true"));
            let (name, gate_value) = (name.trim(), gate_value.trim());
            let (fate, why) = self.diff.fate_of_gate(name, gate_value);
            if !needs_fix(fate) {
                keep.push(gate);
                continue;
            }
            let rule = self.rule_of_gate(name);
            let reason = |why: String| Reason { what: format!("{}: feature-gates: {name}", entry.key), why, rule };
            if is_on(gate_value) {
                let why =
                    "Kubernetes now always has this feature, or has dropped it, so the feature gate is not needed";
                sifted.reasons.push(reason(why.to_owned()));
            } else {
                // The gate turns a feature off. Without it, the running version may turn the feature on.
                keep.push(gate);
                let why = format!("{why}; without this feature gate, the feature that it turns off may be active");
                self.leave_to_user(entry, gate_value, fate, reason(why));
            }
        }
        if sifted.reasons.len() == reasons_before {
            sifted.keep.push(argument.to_owned());
            return;
        }
        sifted.removed.push(argument.to_owned());
        if !keep.is_empty() {
            let head = argument.split_once('=').map_or(argument, |(head, _)| head);
            sifted.keep.push(format!("{head}={}", keep.join(",")));
        }
    }

    /// Adds the successor of a setting to the drop-in, unless it is already in effect.
    ///
    /// If a drop-in cannot set it, the error says what the user should do.
    pub(super) fn add_successor(
        &mut self,
        replacement: &Replacement,
        value: &str,
        reason: Reason,
    ) -> Result<(), String> {
        let Some(key) = &replacement.key else { return Ok(()) };
        let value = replacement.value.as_deref().unwrap_or(value);
        let instruction = format!("write `{key}: {value}` in its place");
        for tag in [self.diff.from, self.diff.to] {
            if !self.diff.has_flag(tag, key) {
                return Err(format!(
                    "`{key}: {value}` would replace it, but {tag} does not read that key on this node"
                ));
            }
        }
        if self.path.is_none() {
            return Err(format!("{instruction} yourself: the configuration is not a local file"));
        }
        let node = self.diff.node;
        let existing_entries: Vec<&ConfigKey> = node.config.keys.iter().filter(|entry| entry.key == *key).collect();
        // If both the files and the unit have a list, it depends on the K3s release which of them wins.
        if let Some(other) = existing_entries.iter().find(|entry| entry.source == "unit") {
            return Err(format!("{instruction}, in the {} itself, which sets that key already", other.source));
        }
        let file_entries: Vec<&&ConfigKey> = existing_entries.iter().filter(|entry| is_in_file(entry)).collect();
        if let Some(later) = file_entries.iter().find(|entry| !self.drop_in_is_read_after(Some(&entry.source))) {
            return Err(format!(
                "{instruction}, in {}, which is read after any drop-in that Belay writes",
                later.source
            ));
        }
        let effective = node.config.effective(key);
        if file_entries.is_empty() || replacement.append {
            if file_entries.is_empty() || !effective.contains(&value) {
                return if replacement.append {
                    self.contents.append(key, value, reason);
                    Ok(())
                } else {
                    self.contents.set(key, value, reason).map_err(|other| {
                        format!("{instruction}, though another removed setting needs `{key}: {other}`")
                    })
                };
            }
            return Ok(());
        }
        match effective.last() {
            Some(other) if *other != value => Err(format!("remove it, or {instruction}: `{key}` is {other} already")),
            _ => Ok(()),
        }
    }

    fn rule_of_flag(&self, component: &str, name: &str) -> Option<String> {
        if component == "etcd" {
            return self.first_rule(&["belay-etcd-arg-experimental-dropped".to_owned()]);
        }
        let minor = self.diff.knowledge.removed.minor_without_flag(component, name)?;
        let rule_id = |component: &str| format!("belay-{component}-flags-gone-1-{minor}");
        let short_name = match component {
            "kube-apiserver" => "apiserver",
            "kube-controller-manager" => "controller",
            other => other,
        };
        self.first_rule(&[rule_id(short_name), rule_id("klog")])
    }

    fn rule_of_gate(&self, name: &str) -> Option<String> {
        match self.diff.knowledge.removed.minor_without_gate(name).filter(|minor| *minor <= self.diff.to.minor) {
            Some(minor) => self.first_rule(&[format!("belay-gates-gone-1-{minor}"), "belay-gates-gone".to_owned()]),
            None => self.first_rule(&["belay-gates-locked".to_owned()]),
        }
    }
}
