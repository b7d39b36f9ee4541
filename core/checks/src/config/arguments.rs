//! Reads the arguments and feature gates that K3s passes on to its components, such as `kubelet-arg`.

use belay_facts::{ComponentSetting, ConfigFacts, ConfigKey};
use serde::Serialize;

/// The components that K3s passes arguments to, and the keys of K3s that hold these arguments.
const ARGUMENT_KEYS: [(&str, &str); 8] = [
    ("kubelet", "kubelet-arg"),
    ("kube-apiserver", "kube-apiserver-arg"),
    ("kube-controller-manager", "kube-controller-manager-arg"),
    ("kube-controller-manager", "kube-controller-arg"),
    ("kube-scheduler", "kube-scheduler-arg"),
    ("kube-proxy", "kube-proxy-arg"),
    ("cloud-controller-manager", "kube-cloud-controller-manager-arg"),
    ("etcd", "etcd-arg"),
];

/// An argument or feature gate that is in effect for one component, and where it is set.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Argument {
    pub component: &'static str,
    /// Without leading dashes, and without a trailing `+` or `-`, which K3s reads as "append" and "prepend".
    pub name: String,
    /// `true` if the argument has no value, as in K3s.
    pub value: String,
    /// `/etc/rancher/k3s/config.yaml:3`, `environment` or `unit`.
    pub place: String,
}

/// Returns the component that gets the arguments in `key`.
pub(crate) fn component_of(key: &str) -> Option<&'static str> {
    ARGUMENT_KEYS.iter().find(|(_, argument_key)| *argument_key == key).map(|(component, _)| *component)
}

/// Returns every argument in effect. The values are read as K3s reads them (`pkg/util/args.go`).
pub(crate) fn arguments(config: &ConfigFacts) -> Vec<Argument> {
    let mut arguments = Vec::new();
    for (component, key) in ARGUMENT_KEYS {
        let values = values_passed_to_component(config, key).into_iter();
        arguments.extend(values.map(|(entry, value)| parse_argument(component, value, entry_location(entry))));
    }
    arguments
}

/// Returns the feature gates of every component: those in `feature-gates=A=true,B=false`, and those in the component's own
/// configuration file.
pub(crate) fn feature_gates(config: &ConfigFacts, arguments: &[Argument]) -> Vec<Argument> {
    let has_gates = |argument: &&Argument| argument.name == "feature-gates";
    let gates_of_argument = |argument: &Argument| {
        let (component, place) = (argument.component, argument.place.clone());
        let parts: Vec<(String, String)> = argument
            .value
            .split(',')
            .filter_map(|part| part.trim().split_once('='))
            .map(|(name, value)| (name.trim().to_owned(), value.trim().to_owned()))
            .collect();
        parts.into_iter().map(move |(name, value)| Argument { component, name, value, place: place.clone() })
    };
    let gate_of_file = |setting: &ComponentSetting| {
        let name = setting.name.strip_prefix("featureGates.")?.to_owned();
        let component = ARGUMENT_KEYS.iter().find(|(component, _)| *component == setting.component)?.0;
        let place = format_location(&setting.source, setting.line);
        Some(Argument { component, name, value: setting.value.clone(), place })
    };
    let from_arguments = arguments.iter().filter(has_gates).flat_map(gates_of_argument);
    from_arguments.chain(config.components.iter().filter_map(gate_of_file)).collect()
}

/// Returns the values of `key` that K3s passes on, with their entries. If an argument of the kubelet has no `=`, K3s 1.32
/// and later takes the next argument for its value and drops that one (`pkg/daemons/agent`).
fn values_passed_to_component<'a>(config: &'a ConfigFacts, key: &str) -> Vec<(&'a ConfigKey, &'a str)> {
    let values = |entry: &'a ConfigKey| entry.values.iter().map(move |value| (entry, value.as_str()));
    let mut passed_values = Vec::new();
    let mut drop_next = false;
    for (entry, argument) in effective_entries(config, key).into_iter().flat_map(values) {
        if drop_next {
            drop_next = false;
            continue;
        }
        drop_next = key == "kubelet-arg" && !argument.contains('=');
        passed_values.push((entry, argument));
    }
    passed_values
}

/// Returns the arguments that the kubelet gets.
pub(crate) fn kubelet_arguments(config: &ConfigFacts) -> Vec<String> {
    let arguments =
        values_passed_to_component(config, "kubelet-arg").into_iter().map(|(_, argument)| argument.to_owned());
    // The kubelet's own configuration file calls the flag `fail-cgroupv1` by another name.
    let is_cgroup_setting =
        |setting: &&ComponentSetting| setting.component == "kubelet" && setting.name == "failCgroupV1";
    let in_file = config.components.iter().filter(is_cgroup_setting);
    in_file.map(|setting| format!("fail-cgroupv1={}", setting.value)).chain(arguments).map(with_plain_false).collect()
}

/// Normalises `false`, for which Go and YAML have several spellings.
fn with_plain_false(argument: String) -> String {
    let is_off = |value: &str| ["false", "f", "0", "no", "off"].contains(&value.to_lowercase().as_str());
    if argument.trim_start_matches('-').strip_prefix("fail-cgroupv1=").is_some_and(is_off) {
        "fail-cgroupv1=false".to_owned()
    } else {
        argument
    }
}

fn parse_argument(component: &'static str, text: &str, place: String) -> Argument {
    let text = text.strip_prefix("--").unwrap_or(text);
    let (name, value) = text.split_once('=').unwrap_or((text, "true"));
    let name = name.trim_end_matches(['-', '+']).to_owned();
    Argument { component, name, value: value.to_owned(), place }
}

/// Returns the entries of `key` that no later entry replaces.
fn effective_entries<'a>(config: &'a ConfigFacts, key: &str) -> Vec<&'a ConfigKey> {
    let mut entries: Vec<&ConfigKey> = Vec::new();
    for entry in config.keys.iter().filter(|entry| entry.key == key) {
        if !entry.adds() {
            entries.clear();
        }
        entries.push(entry);
    }
    entries
}

fn entry_location(entry: &ConfigKey) -> String {
    format_location(&entry.source, entry.line)
}

fn format_location(source: &str, line: u32) -> String {
    if line > 0 { format!("{source}:{line}") } else { source.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(key: &str, values: &[&str], line: u32, append: bool) -> ConfigKey {
        let values = values.iter().map(|value| (*value).to_owned()).collect();
        ConfigKey { key: key.into(), values, source: "config.yaml".into(), line, append }
    }

    /// K3s obeys the repeatable flags of the unit and of its files together, so a removed argument in a file still matters.
    #[test]
    fn an_argument_of_the_unit_does_not_hide_that_of_a_file() {
        let unit = ConfigKey { source: "unit".into(), ..entry("kube-apiserver-arg", &["event-ttl=30m"], 0, false) };
        let keys = vec![entry("kube-apiserver-arg", &["insecure-port=0"], 4, false), unit];
        let config = ConfigFacts { keys, ..ConfigFacts::default() };
        let names: Vec<String> = arguments(&config).into_iter().map(|argument| argument.name).collect();
        assert_eq!(names, ["insecure-port", "event-ttl"]);
        assert_eq!(config.effective("kube-apiserver-arg"), ["insecure-port=0", "event-ttl=30m"]);
        // If a flag takes a single value, the last one counts.
        let docker =
            |source: &str, value: &str| ConfigKey { source: source.into(), ..entry("docker", &[value], 0, false) };
        let keys = vec![docker("config.yaml", "true"), docker("unit", "false")];
        let config = ConfigFacts { keys, ..ConfigFacts::default() };
        assert_eq!(config.effective("docker"), ["false"]);
    }

    #[test]
    fn arguments_are_read_as_k3s_reads_them() {
        let keys = vec![
            entry("kubelet-arg", &["lost=1"], 1, false),
            entry("kubelet-arg", &["--max-pods=50"], 2, false),
            entry("kubelet-arg", &["feature-gates+=A=true, B=false", "runonce", "swallowed=1"], 3, true),
            entry("kube-controller-arg", &["x=a=b"], 0, false),
        ];
        let found = arguments(&ConfigFacts { keys, ..ConfigFacts::default() });
        let words: Vec<String> =
            found.iter().map(|a| format!("{} {} {} {}", a.component, a.name, a.value, a.place)).collect();
        assert_eq!(
            words,
            [
                "kubelet max-pods 50 config.yaml:2",
                "kubelet feature-gates A=true, B=false config.yaml:3",
                "kubelet runonce true config.yaml:3",
                "kube-controller-manager x a=b config.yaml",
            ]
        );
        let gates: Vec<String> =
            feature_gates(&ConfigFacts::default(), &found).iter().map(|g| format!("{} {}", g.name, g.value)).collect();
        assert_eq!(gates, ["A true", "B false"]);
    }

    #[test]
    fn the_kubelet_does_not_get_the_argument_after_one_without_a_value() {
        let keys = vec![entry("kubelet-arg", &["enable-debugging-handlers", "fail-cgroupv1=false", "v=2"], 1, false)];
        let config = ConfigFacts { keys, ..ConfigFacts::default() };
        assert_eq!(kubelet_arguments(&config), ["enable-debugging-handlers", "v=2"]);
        let setting = |name: &str, value: &str| ComponentSetting {
            component: "kubelet".into(),
            name: name.into(),
            value: value.into(),
            source: "/etc/kubelet.yaml".into(),
            line: 7,
        };
        let components = vec![setting("failCgroupV1", "false"), setting("featureGates.KMSv2", "true")];
        let config = ConfigFacts { components, ..ConfigFacts::default() };
        assert_eq!(kubelet_arguments(&config), ["fail-cgroupv1=false"]);
        assert_eq!(feature_gates(&config, &[])[0].place, "/etc/kubelet.yaml:7");
    }
}
