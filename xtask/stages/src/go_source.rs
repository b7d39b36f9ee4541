//! Finds the part of a Go package that one test can reach, so that a change to another test leaves it green.
//!
//! It goes by names alone, and relies on gofmt's layout. So it may count too much, such as two methods of one name.

use std::collections::{BTreeMap, BTreeSet};

/// Go calls these without their name in the source. So it may do with every other exported method.
const UNNAMED_CALLS: [&str; 2] = ["TestMain", "init"];

#[derive(Debug, Default)]
pub struct Package {
    /// Functions, and the constants and variables that are declared alone.
    named: BTreeMap<String, String>,
    /// All else, such as types. Every test counts as reaching it.
    common: String,
}

impl Package {
    /// Returns the names of the tests in this file.
    pub fn add_file(&mut self, text: &str) -> Vec<String> {
        let (mut tests, mut function, mut is_in_string, mut is_in_imports) = (Vec::new(), None, false, false);
        for line in text.split_inclusive('\n') {
            if !is_in_string {
                is_in_imports = line == "import (\n" || (is_in_imports && line != ")\n");
                if is_in_imports || line.trim().is_empty() || line.trim_start().starts_with("// ") {
                    continue;
                }
                if let Some(head) = line.strip_prefix("func ") {
                    function = name_of(head);
                    tests.extend(function.filter(|name| name.starts_with("Test")).map(str::to_owned));
                } else if ["const", "var", "type", "//go:"].iter().any(|word| line.starts_with(word)) {
                    function = name_of_value(line);
                }
            }
            function.map_or(&mut self.common, |name| self.named.entry(name.to_owned()).or_default()).push_str(line);
            is_in_string = ends_in_raw_string(line, is_in_string);
        }
        tests
    }

    /// For each test, the source of all that it can reach.
    pub fn reach_of_tests(&self) -> BTreeMap<&str, Vec<&str>> {
        let names_in = |text| words(text).filter(|word| self.named.contains_key(*word)).collect::<BTreeSet<_>>();
        let uses: BTreeMap<_, _> =
            self.named.iter().map(|(name, text)| (name.as_str(), names_in(text.as_str()))).collect();
        let always_used = names_in(&self.common);
        let of_test = |test| {
            let mut reached = BTreeSet::new();
            let mut names: Vec<&str> = always_used.iter().copied().chain([test]).collect();
            while let Some(name) = names.pop() {
                if reached.insert(name) {
                    names.extend(uses.get(name).into_iter().flatten());
                }
            }
            (test, reached.into_iter().map(|name| self.source_of(name)).chain([self.common.as_str()]).collect())
        };
        uses.keys().copied().filter(|name| name.starts_with("Test")).map(of_test).collect()
    }

    pub fn source_of(&self, function: &str) -> &str {
        self.named.get(function).map_or("", String::as_str)
    }
}

/// `None` for a function that may run although no test names it.
fn name_of(head: &str) -> Option<&str> {
    let method = head.strip_prefix('(').and_then(|rest| rest.split_once(") ")).map(|(_, rest)| rest);
    let is_exported_method = method.is_some_and(|it| it.starts_with(char::is_uppercase));
    words(method.unwrap_or(head)).next().filter(|name| !is_exported_method && !UNNAMED_CALLS.contains(name))
}

/// `None` for a group, a type, and a variable that exists only for its side effect.
fn name_of_value(line: &str) -> Option<&str> {
    let (name, _) = line.strip_prefix("var ").or(line.strip_prefix("const "))?.split_once(" = ")?;
    (name != "_" && words(name).eq([name])).then_some(name)
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|it: char| !it.is_alphanumeric() && it != '_').filter(|word| !word.is_empty())
}

fn ends_in_raw_string(line: &str, begins_in_one: bool) -> bool {
    let (mut quote, mut letters) = (begins_in_one.then_some('`'), line.chars());
    while let Some(letter) = letters.next() {
        match (quote, letter) {
            (None, '/') if letters.as_str().starts_with('/') => break,
            (None, '`' | '"' | '\'') => quote = Some(letter),
            (Some('"' | '\''), '\\') => _ = letters.next(),
            (Some(open), _) if open == letter => quote = None,
            _ => {}
        }
    }
    quote == Some('`')
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: &str = "package tests\n\nimport (\n\t\"IMPORT\"\n)\n\n// COMMENT\nvar rows = []func(){row}\n\n\
        func TestA(t *testing.T) {\n\tx.helps(\"`\", `\nfunc TestInAString() {\n// STRING\n`) // a `\n}\n\n\
        func TestB(t *testing.T) { OWN; rows }\n\nfunc (x *box) helps() { deep() }\n\nfunc deep[T any]() { DEEP; deep() }\n\n\
        const c, d = 1, CONSTANT\n\nfunc row() { ROW }\n\nfunc (x *box) String() { METHOD }\n\nfunc TestMain() { MAIN }\n";

    #[test]
    fn a_change_reaches_the_tests_that_can_run_it() {
        let mut before = Package::default();
        assert_eq!(before.add_file(FILE), ["TestA", "TestB"]);
        for (changes, stale) in [
            ("IMPORT COMMENT", ""),
            ("STRING DEEP", "TestA"),
            ("OWN ROW", "TestB"),
            ("CONSTANT METHOD MAIN", "TestA TestB"),
        ] {
            for word in changes.split(' ') {
                let mut after = Package::default();
                let mut tests = after.add_file(&FILE.replace(word, "other"));
                tests.retain(|test| before.reach_of_tests()[test.as_str()] != after.reach_of_tests()[test.as_str()]);
                assert_eq!(tests.join(" "), stale, "{word}");
            }
        }
    }
}
