use std::fmt;

use serde::{Deserialize, Serialize};

/// Why this version must not act on a run: a later version of Belay did something in it that this one does not know
/// (ADR 0022).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct LaterVersion {
    /// The later version; empty if the journal does not name it.
    pub belay: String,
    /// What this version does not know, as a clause such as `the step n1.defrag`.
    pub what: String,
}

impl LaterVersion {
    /// Tells the user which command to run next.
    #[must_use]
    pub fn hint(&self, run: &str) -> String {
        let version = self.version();
        format!(
            "use {version} to run `belay resume {run}` or `belay rollback {run}`; `belay --version` shows your version"
        )
    }

    fn version(&self) -> String {
        if self.belay.is_empty() {
            "a newer version of Belay".to_owned()
        } else {
            format!("Belay {} or later", self.belay)
        }
    }
}

/// A clause that follows the name of the run.
impl fmt::Display for LaterVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let this_version = env!("CARGO_PKG_VERSION");
        let by =
            if self.belay.is_empty() { "a newer version of Belay".to_owned() } else { format!("Belay {}", self.belay) };
        write!(
            f,
            "was changed by {by}; this version, {this_version}, does not recognise {} and leaves the run and K3s unchanged",
            self.what
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_message_names_the_later_version_and_the_unknown_step() {
        let later = LaterVersion { belay: "0.9.0".into(), what: "the step n1.defrag".into() };
        let said = format!("run r1 {later}; {}", later.hint("r1"));
        for word in
            ["run r1 was changed by Belay 0.9.0", "the step n1.defrag", "use Belay 0.9.0 or later", "belay resume r1"]
        {
            assert!(said.contains(word), "{word}: {said}");
        }
        let nameless = LaterVersion { belay: String::new(), ..later };
        assert!(
            nameless.to_string().contains("by a newer version of Belay")
                && nameless.hint("r1").contains("use a newer version of Belay")
        );
    }
}
