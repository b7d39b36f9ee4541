//! Prints the table of rules, for people and for `docs/risks.md`.

use std::fmt::Write as _;
use std::path::Path;

use belay_checks::{Knowledge, RuleRow, table};

pub mod construction;
pub mod page;

/// Returns the table of rules in Markdown.
///
/// # Errors
/// If a rule or table is broken, if a rule lacks its red or green fixture, or if a test is missing that proves why a failure
/// needs no rule.
pub fn run() -> Result<String, String> {
    let rows = rows()?;
    Ok(format!("{}\n{}\n{} rules", markdown(&rows)?, construction::markdown()?, rows.len()))
}

/// Returns every rule, worst severity first.
pub fn rows() -> Result<Vec<RuleRow>, String> {
    Ok(table(&Knowledge::embedded().map_err(|error| error.to_string())?))
}

/// Returns only the table of rules in Markdown.
///
/// # Errors
/// If a fixture is missing.
pub fn markdown(rows: &[RuleRow]) -> Result<String, String> {
    let crate_dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("../core/checks");
    let missing = missing_fixtures(rows, |fixture| crate_dir.join(fixture).is_file());
    if missing.is_empty() { Ok(rule_table(rows)) } else { Err(missing.join("\n")) }
}

/// Returns one line for each missing fixture.
fn missing_fixtures(rows: &[RuleRow], exists: impl Fn(&str) -> bool) -> Vec<String> {
    rows.iter()
        .flat_map(|row| [(row, "red", &row.red), (row, "green", &row.green)])
        .filter(|(_, _, fixture)| !exists(fixture))
        .map(|(row, colour, fixture)| format!("{} has no {colour} fixture: core/checks/{fixture} is missing", row.id))
        .collect()
}

fn rule_table(rows: &[RuleRow]) -> String {
    let mut text =
        String::from("| rule | severity | finding | sources | as of | fixtures |\n|---|---|---|---|---|---|\n");
    for row in rows {
        let severity = if row.acceptable { row.severity.to_string() } else { format!("{}, always", row.severity) };
        // Writing to a String cannot fail.
        let _ = writeln!(
            text,
            "| [`{}`](checks/{}) | {severity} | {} | {} | {} | [red](../core/checks/{}) [green](../core/checks/{}) |",
            row.id,
            page::name(row),
            table_cell(&row.title),
            table_cell(&row.sources.join(" · ")),
            row.as_of,
            row.red,
            row.green,
        );
    }
    text
}

fn table_cell(text: &str) -> String {
    text.replace('|', "\\|")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_fixture_is_named() {
        let rows = table(&Knowledge::embedded().unwrap());
        assert_eq!(missing_fixtures(&rows, |_| true), [""; 0]);
        let missing = missing_fixtures(&rows, |fixture| fixture != "fixtures/disk-space-green.json");
        let line = "belay-disk-space has no green fixture: core/checks/fixtures/disk-space-green.json is missing";
        assert_eq!(missing, [line]);
    }

    #[test]
    fn every_rule_has_a_row() {
        let rows = table(&Knowledge::embedded().unwrap());
        let text = rule_table(&rows);
        assert_eq!(text.lines().count(), rows.len() + 2);
        assert!(text.contains(
            "| [`belay-cgroup-v1-kubelet`](checks/cgroup-v1-kubelet.md) | block | The kubelet of 1.35 and later"
        ));
    }
}
