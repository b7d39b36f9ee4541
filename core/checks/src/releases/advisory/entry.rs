use serde::{Deserialize, Serialize};

use super::component::AdvisoryComponent;
use super::range::Range;
use super::rating::Rating;
use super::version::Version;

/// One vulnerability in one component, with all its identifiers.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(try_from = "Written")]
pub struct Advisory {
    /// Its CVE if it has one, such as `CVE-2025-46599`.
    pub id: String,
    pub aliases: Vec<String>,
    pub component: AdvisoryComponent,
    pub severity: Rating,
    /// A summary of the vulnerability. Empty if Belay has no description of it.
    pub problem: String,
    pub(super) affected: Vec<Range>,
    pub sources: Vec<String>,
}

/// An entry of a list or a bundle.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Written {
    id: String,
    #[serde(default)]
    aliases: Vec<String>,
    component: AdvisoryComponent,
    #[serde(default)]
    severity: Rating,
    #[serde(default)]
    problem: String,
    affected: Option<Vec<Range>>,
    /// With `fixed`, the shorter form of `affected`: see [`Range::from_fixes`].
    introduced: Option<String>,
    fixed: Option<Vec<String>>,
    #[serde(default)]
    sources: Vec<String>,
}

impl TryFrom<Written> for Advisory {
    type Error = String;

    fn try_from(written: Written) -> Result<Self, String> {
        let Written { id, aliases, component, severity, problem, affected, introduced, fixed, sources } = written;
        let affected = match (affected, fixed) {
            (Some(ranges), None) if introduced.is_none() => ranges,
            (None, Some(fixed)) => {
                let fixed: Vec<Version> = fixed.iter().map(|text| text.parse()).collect::<Result<_, _>>()?;
                Range::from_fixes(introduced.map(|text| text.parse()).transpose()?.as_ref(), &fixed)
            }
            _ => {
                return Err(format!(
                    "the advisory {id:?} needs either `affected`, or `fixed` and optionally `introduced`"
                ));
            }
        };
        let mut advisory = Self { id, aliases, component, severity, problem, affected, sources };
        advisory.add_default_sources();
        Ok(advisory)
    }
}

impl Advisory {
    pub(super) fn affects(&self, version: &Version) -> bool {
        self.affected.iter().any(|range| range.contains(version))
    }

    pub(crate) fn names(&self) -> impl Iterator<Item = &String> {
        std::iter::once(&self.id).chain(&self.aliases)
    }

    pub(super) fn has_name(&self, name: &str) -> bool {
        self.names().any(|own| own.eq_ignore_ascii_case(name))
    }

    /// Adds aliases. Rules and users refer to the id, so it changes only for a preferred kind of identifier: CVE, then GHSA.
    pub(super) fn take_names(&mut self, names: &[String]) {
        for name in names {
            if !self.has_name(name) {
                self.aliases.push(name.clone());
            }
        }
        let rank = |name: &String| (!name.starts_with("CVE-"), !name.starts_with("GHSA-"));
        for alias in &mut self.aliases {
            if rank(alias) < rank(&self.id) {
                std::mem::swap(alias, &mut self.id);
            }
        }
        self.aliases.sort();
        self.add_default_sources();
    }

    /// Merges what another source reports about the same vulnerability in the same component. Nothing is removed.
    pub(super) fn absorb(&mut self, other: Self) {
        fn extend<T: PartialEq>(own: &mut Vec<T>, more: Vec<T>) {
            for item in more {
                if !own.contains(&item) {
                    own.push(item);
                }
            }
        }
        extend(&mut self.affected, other.affected);
        extend(&mut self.sources, other.sources);
        if self.problem.is_empty() {
            self.problem = other.problem;
        }
    }

    /// If the advisory has no sources, derives links to them from its identifiers.
    fn add_default_sources(&mut self) {
        let page = |name: &String| match name.split_once('-')?.0 {
            "CVE" => Some(format!("https://nvd.nist.gov/vuln/detail/{name}")),
            "GHSA" => Some(format!("https://github.com/advisories/{name}")),
            "GO" => Some(format!("https://pkg.go.dev/vuln/{name}")),
            _ => None,
        };
        if self.sources.is_empty() {
            self.sources = self.names().filter_map(page).collect();
        }
    }
}
