use std::collections::BTreeMap;

/// The lists that K3s gives to the API server. The user can add to them with `name+=value` and `name-=value`.
const LISTS_OF_K3S: [(&str, &str); 2] =
    [("authorization-mode", "Node,RBAC"), ("enable-admission-plugins", "NodeRestriction")];

/// The flags of one component. They may contain secrets, so this type can be neither printed nor serialized.
#[derive(Clone, Default)]
pub struct Flags(BTreeMap<String, Vec<String>>);

impl Flags {
    /// Reads the line that K3s logs when it starts a component: `time="…" level=info msg="Running kubelet --a=b --c=d"`.
    #[must_use]
    pub fn of_log_line(line: &str) -> Option<(&str, Self)> {
        // Other messages quote what users wrote, so only the first `msg` of a line counts.
        let (head, message) = line.split_once(" msg=\"")?;
        if !head.starts_with("time=\"") || !head.ends_with(" level=info") {
            return None;
        }
        // A truncated line would look as if its last flags were not set.
        let message = message.trim_end().strip_suffix('"')?;
        let (component, flags) = message.strip_prefix("Running ")?.split_once(" --")?;
        Some((component, Self::of_arguments(flags.split(" --"))))
    }

    /// Reads arguments as the user writes them in `kube-apiserver-arg`, with or without dashes.
    pub fn of_arguments<'a>(arguments: impl IntoIterator<Item = &'a str>) -> Self {
        let mut flags = Self::default();
        for argument in arguments {
            let argument = argument.trim_start_matches('-');
            let (written, value) = argument.split_once('=').unwrap_or((argument, "true"));
            let name = written.trim_end_matches(['+', '-']).replace('_', "-");
            let k3s_default = LISTS_OF_K3S.iter().find(|(list, _)| *list == name && written.ends_with(['+', '-']));
            let values = flags.0.entry(name).or_default();
            if values.is_empty() {
                values.extend(k3s_default.map(|(_, k3s_default)| (*k3s_default).to_owned()));
            }
            values.push(value.to_owned());
        }
        flags
    }

    /// The value of a flag that takes one. The last one wins.
    #[must_use]
    pub fn last(&self, name: &str) -> Option<&str> {
        self.0.get(name)?.last().map(String::as_str)
    }

    /// The file that a flag names; `None` if it is empty or not set.
    #[must_use]
    pub fn file(&self, name: &str) -> Option<&str> {
        self.last(name).filter(|path| !path.is_empty())
    }

    /// The value of a flag that takes a list. The values of repeated flags are combined.
    pub(crate) fn list(&self, name: &str) -> Option<String> {
        Some(self.0.get(name)?.join(","))
    }
}
