//! Reads the files that arguments of components name, such as `kubelet-arg: config=/etc/rancher/k3s/kubelet.yaml`. A
//! setting in such a file counts as much as a flag.

use std::fs;
use std::path::{Path, PathBuf};

use belay_config::decoded;
use belay_facts::{ComponentSetting, ConfigFacts};

use crate::files::yaml::leaves;

/// Each entry has a component, its K3s flag, and the component's argument that names a file or a directory of files.
const NAMED_BY: [(&str, &str, &str); 5] = [
    ("kubelet", "kubelet-arg", "config"),
    ("kubelet", "kubelet-arg", "config-dir"),
    ("kube-scheduler", "kube-scheduler-arg", "config"),
    ("kube-proxy", "kube-proxy-arg", "config"),
    ("kube-apiserver", "kube-apiserver-arg", "audit-policy-file"),
];

/// Whether the facts may contain this setting. Other settings in the file may be secrets.
fn may_be_shown(path: &[String]) -> bool {
    matches!(path, [name] if matches!(name.as_str(), "apiVersion" | "failCgroupV1" | "failSwapOn" | "imageGCHighThresholdPercent"))
        || matches!(path, [gates, _] if gates == "featureGates")
}

/// The component, K3s flag and path of each such file or directory in the configuration.
pub(crate) fn named_files(config: &ConfigFacts) -> impl Iterator<Item = (&'static str, &'static str, PathBuf)> {
    NAMED_BY.into_iter().filter_map(|(component, carrier, argument)| {
        let path = config.effective(carrier).into_iter().rev().find_map(|text| {
            let (name, path) = text.trim_start_matches('-').split_once('=')?;
            (name == argument && !path.is_empty()).then(|| PathBuf::from(path))
        })?;
        Some((component, carrier, path))
    })
}

/// The settings in all of these files. A file that cannot be read is added to `refused`, because its component does not
/// start.
pub(crate) fn component_settings(config: &ConfigFacts, refused: &mut Vec<String>) -> Vec<ComponentSetting> {
    let mut settings = Vec::new();
    for (component, carrier, named) in named_files(config) {
        for path in files(&named) {
            match fs::read(&path) {
                Ok(bytes) => settings.extend(shown_settings(component, &path, &bytes)),
                Err(error) => refused.push(format!("{}, which `{carrier}` names: {error}", path.display())),
            }
        }
    }
    settings
}

/// The settings in the drop-in directory that K3s passes to its kubelet by default.
pub(crate) fn settings_in_drop_ins(data_dir: &Path) -> Vec<ComponentSetting> {
    let settings = |path: PathBuf| shown_settings("kubelet", &path, &fs::read(&path).unwrap_or_default());
    // K3s regenerates these at each start, from its defaults and from `kubelet-arg`.
    let is_of_k3s =
        |path: &PathBuf| ["00-k3s-defaults.conf", "10-cli-config.conf"].iter().any(|name| path.ends_with(name));
    files(&data_dir.join("agent/etc/kubelet.conf.d"))
        .into_iter()
        .filter(|path| !is_of_k3s(path))
        .flat_map(settings)
        .collect()
}

/// The file itself, or the files that the kubelet reads in a directory, in its order.
fn files(named: &Path) -> Vec<PathBuf> {
    let Ok(entries) = fs::read_dir(named) else { return vec![named.to_owned()] };
    let mut files: Vec<PathBuf> = entries.flatten().map(|entry| entry.path()).collect();
    files.retain(|path| path.extension().is_some_and(|suffix| suffix == "conf"));
    files.sort_unstable();
    files
}

fn shown_settings(component: &str, path: &Path, bytes: &[u8]) -> Vec<ComponentSetting> {
    let text = decoded(bytes).unwrap_or_default();
    let shown = leaves(&text).unwrap_or_default().into_iter().filter(|leaf| may_be_shown(&leaf.path));
    let setting = |leaf: crate::files::yaml::Leaf| ComponentSetting {
        component: component.to_owned(),
        name: leaf.path.join("."),
        value: leaf.value,
        source: path.to_string_lossy().into_owned(),
        line: leaf.line,
    };
    shown.map(setting).collect()
}

#[cfg(test)]
mod tests {
    use belay_facts::ConfigKey;

    use super::*;

    #[test]
    fn only_known_settings_of_component_files_are_shown() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("kubelet.yaml");
        let text = "apiVersion: kubelet.config.k8s.io/v1beta1\nkind: KubeletConfiguration\nstaticPodURLHeader:\n  A: [s3cret]\n\
            failCgroupV1: false\nfeatureGates:\n  KMSv2: true\n";
        fs::write(&file, text).unwrap();
        let key = |key: &str, value: String| ConfigKey {
            key: key.into(),
            values: vec!["v=2".into(), value],
            source: "unit".into(),
            line: 0,
            append: false,
        };
        let keys = vec![
            key("kubelet-arg", format!("config={}", file.display())),
            key("kube-scheduler-arg", "--config=/no/such.yaml".into()),
        ];
        let mut refused = Vec::new();
        let settings = component_settings(&ConfigFacts { keys, ..ConfigFacts::default() }, &mut refused);
        let lines: Vec<String> =
            settings.iter().map(|s| format!("{} {} {} {}", s.component, s.line, s.name, s.value)).collect();
        assert_eq!(
            lines,
            [
                "kubelet 1 apiVersion kubelet.config.k8s.io/v1beta1",
                "kubelet 5 failCgroupV1 false",
                "kubelet 7 featureGates.KMSv2 true",
            ]
        );
        assert!(
            refused.len() == 1 && refused[0].starts_with("/no/such.yaml, which `kube-scheduler-arg` names: "),
            "{refused:?}"
        );
    }
}
