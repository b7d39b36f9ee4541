use belay_checks::{RuleRow, Scope};

/// Returns the file name of a rule's page in `docs/checks`.
pub fn name(row: &RuleRow) -> String {
    format!("{}.md", row.id.trim_start_matches("belay-"))
}

/// Returns the page of one rule.
pub fn markdown(row: &RuleRow) -> String {
    let scope = match row.scope {
        Scope::Node => "checks each node",
        Scope::Cluster => "checks the cluster",
        Scope::Edge => "checks the upgrade to the target version",
    };
    let target = if row.needs_target { ", only with `--to`" } else { "" };
    let objects = if row.needs_inventory { ", in `belay check` only with SQLite or `--objects`" } else { "" };
    let folders = if row.needs_manifests { ", only with `--manifests DIR`" } else { "" };
    let acceptable =
        if row.acceptable { "can be accepted with a reason and an expiry date" } else { "cannot be accepted" };
    let sources: String = row.sources.iter().map(|source| format!("- {source}\n")).collect();
    format!(
        "# {}\n\n`{}` · {} · {scope}{target}{objects}{folders} · {acceptable}\n\n{}\n\n## What to do\n\n{}\n\n\
         ## Condition\n\n```cel\n{}\n```\n\n\
         Example facts: [with](../../core/checks/{}) and [without](../../core/checks/{}) this finding.\n\n\
         ## Sources\n\nAs of {}.\n\n{sources}",
        row.title,
        row.id,
        row.severity,
        escape_placeholders(&row.means),
        escape_placeholders(&row.fix),
        row.when.trim(),
        row.red,
        row.green,
        row.as_of,
    )
}

/// Escapes placeholders such as `<node>`. Otherwise Markdown would take them for HTML and hide them.
fn escape_placeholders(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    let mut in_code = false;
    for c in text.chars() {
        in_code ^= c == '`';
        if c == '<' && !in_code {
            out.push('\\');
        }
        out.push(c);
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn placeholders_are_escaped_outside_of_code() {
        assert_eq!(
            escape_placeholders("Restart <node>: `systemctl restart <unit>` < 5"),
            "Restart \\<node>: `systemctl restart <unit>` \\< 5"
        );
    }
}
