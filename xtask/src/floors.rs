//! Fails where a folder of a crate uses one that lies above it.
//!
//! Owns the order of the folders inside of the large crates; `layers` owns that of the crates. The order is one list a crate, so a
//! new folder needs a place in it before anything builds on it.

use std::collections::BTreeSet;
use std::path::Path;

use syn::visit::{self, Visit};

use crate::sources;

/// The folders and files right below `src`, from top to bottom: each may use what comes after it.
struct House {
    /// Where the crate lies.
    at: &'static str,
    floors: &'static [&'static str],
    /// Folders whose files do not know each other.
    strangers: &'static [&'static str],
}

const HOUSES: [House; 5] = [
    House {
        at: "edge/helper",
        floors: &[
            "serve",
            "relay",
            "mutate",
            "requests",
            "watchdog",
            "steps",
            "clone",
            "exchange",
            "mutants",
            "backups",
            "node",
            "datastore",
            "facts",
            "files",
        ],
        // A step that knew another could not be changed alone: what they share lies in `exchange`.
        strangers: &["steps"],
    },
    House {
        at: "edge/runner",
        floors: &[
            "run",
            "steps",
            "gates",
            "since",
            "vanished",
            "changed",
            "leftover_pods",
            "session",
            "restarts",
            "application_checks",
            "sites",
            "facts",
            "stored_copy",
            "linux",
            "left_run",
            "timer",
            "records",
        ],
        strangers: &[],
    },
    House {
        at: "core/checks",
        floors: &[
            "schedule",
            "check",
            "config",
            "apis",
            "software",
            "knowledge",
            "releases",
            "tables",
            "rules",
            "findings",
        ],
        strangers: &[],
    },
    House {
        at: "edge/operations",
        floors: &[
            "tend",
            "unattended",
            "enrolment",
            "weekly",
            "status",
            "check",
            "config_export",
            "prune",
            "abandon",
            "approve",
            "audit",
            "operation",
            "admission",
            "planners",
            "phases",
            "runs",
            "plan_inputs",
            "readers",
            "logins",
            "context",
            "prepared",
            "request",
            "defaults",
            "root",
            "given_file",
            "error",
            "exit",
        ],
        strangers: &[],
    },
    House {
        at: "face/cli",
        floors: &["commands", "terminal", "failure", "display", "output", "args"],
        // What two commands share is no command.
        strangers: &["commands"],
    },
];

/// What the command line must not name, because only `belay-operations` plans and begins runs.
const NOT_IN_CLI: [&str; 7] =
    ["Runner", "plan_cluster", "backup_plan", "rehearsal_plan", "restore_plan", "RollbackPlanner", "decide"];

/// Files that may use everything: they are the door of the crate, or are not in the product.
const ENTRY_FILES: [&str; 5] = ["lib", "main", "tests", "fuzzing", "story"];

/// Reads every source of these crates and holds what it uses against the order of its folders.
///
/// # Errors
/// With one line for each use that leads up, or that names what has no place in the order.
pub fn run() -> Result<String, String> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().ok_or("xtask lies nowhere")?;
    let (mut wrong, mut files) = (Vec::new(), 0);
    for house in &HOUSES {
        let src = root.join(house.at).join("src");
        for path in sources::rust_files(&src)? {
            let text = std::fs::read_to_string(&path).map_err(|error| format!("{}: {error}", path.display()))?;
            let name = path.strip_prefix(&src).unwrap_or(&path).with_extension("");
            let module: Vec<&str> = name.iter().filter_map(|part| part.to_str()).collect();
            wrong.extend(house.uses_upward(&module, &text)?);
            if house.at == "face/cli" {
                wrong.extend(operations_in(&text).map(|name| format!("{} must not use {name}", path.display())));
            }
            files += 1;
        }
    }
    if wrong.is_empty() {
        Ok(format!("{files} sources in {} crates, every use leads down", HOUSES.len()))
    } else {
        Err(format!(
            "{}\nThe order of the folders is that of xtask/src/floors.rs (ARCHITECTURE.md says why).",
            wrong.join("\n")
        ))
    }
}

fn operations_in(text: &str) -> impl Iterator<Item = &str> {
    let code = text.lines().filter(|line| !line.trim_start().starts_with("//"));
    code.flat_map(|line| line.split(|c: char| !c.is_alphanumeric() && c != '_'))
        .filter(|word| NOT_IN_CLI.contains(word))
}

impl House {
    /// One sentence for each path in a file that leads up, or to a stranger. `module`: the file's own path below `src`.
    fn uses_upward(&self, module: &[&str], text: &str) -> Result<Vec<String>, String> {
        let [folder, rest @ ..] = module else { return Ok(Vec::new()) };
        if ENTRY_FILES.contains(folder) || module.contains(&"tests") {
            return Ok(Vec::new());
        }
        let place = |name: &str| self.floors.iter().position(|floor| *floor == name);
        let file = format!("{}/src/{}.rs", self.at, module.join("/"));
        let Some(own) = place(folder) else { return Ok(vec![format!("{file}: `{folder}` has no place in the order")]) };
        let parsed = syn::parse_file(text).map_err(|error| format!("{file} is no Rust: {error}"))?;
        let mut seen = Uses { module, found: BTreeSet::new() };
        seen.visit_file(&parsed);
        let is_wrong = |used: &Vec<String>| match used.as_slice() {
            [there, item @ ..] if there == folder => {
                let stranger = item.first().zip(rest.first()).is_some_and(|(item, own)| item != own);
                self.strangers.contains(folder) && stranger
            }
            [there, ..] => place(there).is_none_or(|there| there < own),
            [] => false,
        };
        let wrong = seen.found.iter().filter(|used| is_wrong(used));
        Ok(wrong.map(|used| format!("{file} must not use {}", used.join("::"))).collect())
    }
}

/// Every path of a file that begins in its own crate.
struct Uses<'a> {
    module: &'a [&'a str],
    found: BTreeSet<Vec<String>>,
}

impl Uses<'_> {
    /// Takes a path in, from `crate` on: `super` leads from where the file lies.
    fn add(&mut self, path: &[String]) {
        let ups = path.iter().take_while(|part| *part == "super").count();
        let below = match path.first().map(String::as_str) {
            Some("crate") => Vec::new(),
            Some("super") => {
                self.module.iter().take(self.module.len().saturating_sub(ups)).map(|part| (*part).into()).collect()
            }
            _ => return,
        };
        let rest = path.iter().skip(ups.max(1)).cloned();
        self.found.insert(below.into_iter().chain(rest).collect());
    }

    fn add_tree(&mut self, before: &[String], tree: &syn::UseTree) {
        let with = |name: &syn::Ident| [before, &[name.to_string()]].concat();
        match tree {
            syn::UseTree::Path(path) => self.add_tree(&with(&path.ident), &path.tree),
            syn::UseTree::Name(name) => self.add(&with(&name.ident)),
            syn::UseTree::Rename(name) => self.add(&with(&name.ident)),
            syn::UseTree::Glob(_) => self.add(before),
            syn::UseTree::Group(group) => group.items.iter().for_each(|tree| self.add_tree(before, tree)),
        }
    }
}

fn is_for_tests(attributes: &[syn::Attribute]) -> bool {
    let is_cfg_test = |meta: &syn::MetaList| meta.path.is_ident("cfg") && meta.tokens.to_string() == "test";
    attributes.iter().any(|attribute| attribute.meta.require_list().is_ok_and(is_cfg_test))
}

impl<'ast> Visit<'ast> for Uses<'_> {
    fn visit_item_use(&mut self, item: &'ast syn::ItemUse) {
        if !is_for_tests(&item.attrs) {
            self.add_tree(&[], &item.tree);
        }
    }

    fn visit_item_mod(&mut self, item: &'ast syn::ItemMod) {
        if !is_for_tests(&item.attrs) {
            visit::visit_item_mod(self, item);
        }
    }

    fn visit_path(&mut self, path: &'ast syn::Path) {
        self.add(&path.segments.iter().map(|segment| segment.ident.to_string()).collect::<Vec<_>>());
        visit::visit_path(self, path);
    }

    /// The arguments of a macro are no syntax tree yet.
    fn visit_macro(&mut self, call: &'ast syn::Macro) {
        let text = call.tokens.to_string().replace(' ', "");
        for (at, _) in text.match_indices("crate::") {
            let path = text.get(at..).unwrap_or_default();
            let end = path.find(|c: char| !c.is_alphanumeric() && !matches!(c, '_' | ':')).unwrap_or(path.len());
            self.add(&path.get(..end).unwrap_or_default().split("::").map(str::to_owned).collect::<Vec<_>>());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUSE: House = House { at: "edge/x", floors: &["steps", "node", "files"], strangers: &["steps"] };

    fn wrong(module: &[&str], text: &str) -> Vec<String> {
        HOUSE.uses_upward(module, text).unwrap()
    }

    #[test]
    fn a_use_that_leads_down_passes() {
        let text = "use crate::node::{lock, run::Run};\nfn f() { crate::files::g(); }";
        assert_eq!(wrong(&["steps", "stop"], text), [""; 0]);
        assert_eq!(wrong(&["node", "run"], "use super::lock; use std::fs; use other::steps;"), [""; 0]);
    }

    #[test]
    fn a_use_that_leads_up_fails_however_it_is_written() {
        for text in [
            "use crate::steps::stop;",
            "use crate::{files, steps::stop};",
            "fn f() { crate::steps::stop::g() }",
            "fn f(a: crate::steps::stop::A) {}",
            "fn f() { println!(\"{}\", crate::steps::stop::G) }",
            "use super::super::steps::stop;",
        ] {
            let found = wrong(&["node", "run"], text);
            assert!(
                found.len() == 1 && found[0].starts_with("edge/x/src/node/run.rs must not use steps::stop"),
                "{text}: {found:?}"
            );
        }
    }

    #[test]
    fn a_step_that_knows_another_fails_and_its_own_parts_do_not() {
        assert_eq!(wrong(&["steps", "swap"], "use crate::steps::stop::g;").len(), 1);
        assert_eq!(wrong(&["steps", "swap"], "use super::stop;").len(), 1);
        assert_eq!(wrong(&["steps", "put_back"], "use crate::steps::put_back::decide;"), [""; 0]);
        assert_eq!(wrong(&["steps", "put_back", "decide"], "use super::Plan;"), [""; 0]);
    }

    #[test]
    fn a_folder_that_nobody_placed_fails() {
        assert_eq!(wrong(&["attic", "x"], ""), ["edge/x/src/attic/x.rs: `attic` has no place in the order"]);
        assert_eq!(wrong(&["node", "x"], "use crate::attic::y;"), ["edge/x/src/node/x.rs must not use attic::y"]);
    }

    #[test]
    fn tests_may_look_everywhere() {
        assert_eq!(wrong(&["node", "run"], "#[cfg(test)]\nmod tests { use crate::steps::stop; }"), [""; 0]);
        assert_eq!(wrong(&["tests", "run"], "use crate::steps::stop;"), [""; 0]);
    }
}
