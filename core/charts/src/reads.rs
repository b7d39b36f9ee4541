use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

/// The name of a value, split into its segments.
pub(crate) type Path = Vec<String>;
/// A segment that matches any name, such as the name of a port.
pub(crate) const ANY: &str = "*";

/// The values that a chart's templates may read, in any of their branches.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reads {
    /// Values that a template refers to by name.
    pub(crate) named: BTreeSet<Path>,
    /// Values that a template uses together with everything nested in them.
    pub(crate) whole: BTreeSet<Path>,
}

impl Reads {
    /// `None` if there is no template, or if Belay cannot analyse one of them.
    #[must_use]
    pub fn of_templates(templates: &[String]) -> Option<Self> {
        if templates.is_empty() { None } else { crate::trace::trace(templates) }
    }

    /// Whether the chart reads this value, such as `service.type`.
    #[must_use]
    pub fn has(&self, key: &str) -> bool {
        let key: Vec<&str> = key.split('.').collect();
        let matches_key = |path: &Path| path.iter().zip(&key).all(|(level, name)| level == ANY || level == name);
        self.whole.iter().any(matches_key) || self.named.iter().any(|path| path.len() >= key.len() && matches_key(path))
    }

    /// Returns the name that equals `key` with one additional segment, if the templates refer to exactly one such name.
    pub(crate) fn one_level_deeper(&self, key: &str) -> Option<String> {
        let key: Vec<&str> = key.split('.').collect();
        let with_level = |path: &Path| {
            let at = path.iter().zip(&key).position(|(level, name)| level != ANY && level != name)?;
            let (above, below) = key.split_at(at);
            let (level, rest) = path.get(at..)?.split_first()?;
            (at > 0 && rest == below).then(|| [above, &[level], below].concat().join("."))
        };
        let mut found: BTreeSet<String> = self.named.iter().filter_map(with_level).collect();
        if found.len() == 1 { found.pop_first() } else { None }
    }
}
