//! Writes the generated pages in `docs/`.

use std::path::{Path, PathBuf};

use crate::checks::{self, page};
use crate::facts;

/// The folder with one page for each rule, and no other files.
const CHECKS: &str = "docs/checks";

/// Returns the path and the text of each generated page.
fn pages() -> Result<Vec<(String, String)>, String> {
    let rows = checks::rows()?;
    let steps = format!(
        "# Steps\n\nWhat each step requires, does and verifies, and how it is undone. `cargo xtask docs` generates \
         this page from `core/steps/src/`.\n\n{}",
        belay_steps::markdown()
    );
    let risks = format!(
        "# Risks\n\nThe rules of the preflight checks (`belay check`). Each has its own page. `cargo xtask docs` \
         generates these pages from `core/checks/knowledge/rules/`.\n\n{}\n## Without a rule\n\nSome known failures \
         need no rule, because Belay cannot cause them or refuses such clusters altogether. A test covers each of \
         them.\n\n{}",
        checks::markdown(&rows)?,
        checks::construction::markdown()?
    );
    let tidy = |text: String| format!("{}\n", text.trim_end());
    let mut pages = vec![
        ("docs/steps.md".to_owned(), tidy(steps)),
        ("docs/facts.md".to_owned(), tidy(facts::markdown(&root())?)),
        ("docs/risks.md".to_owned(), tidy(risks)),
    ];
    pages.extend(rows.iter().map(|row| (format!("{CHECKS}/{}", page::name(row)), tidy(page::markdown(row)))));
    Ok(pages)
}

/// Writes all generated pages, and removes those of rules that no longer exist.
pub fn run() -> Result<String, String> {
    let pages = pages()?;
    for (page, text) in &pages {
        std::fs::write(root().join(page), text).map_err(|error| format!("could not write {page}: {error}"))?;
    }
    for stale in stale(&pages)? {
        std::fs::remove_file(root().join(&stale)).map_err(|error| format!("could not remove {stale}: {error}"))?;
    }
    Ok(format!("written: docs/steps.md, docs/facts.md, docs/risks.md and {} pages in {CHECKS}", pages.len() - 3))
}

/// Returns the pages of rules that no longer exist.
fn stale(pages: &[(String, String)]) -> Result<Vec<String>, String> {
    let entries =
        std::fs::read_dir(root().join(CHECKS)).map_err(|error| format!("could not read {CHECKS}: {error}"))?;
    let existing = entries.flatten().map(|entry| format!("{CHECKS}/{}", entry.file_name().display()));
    Ok(existing.filter(|file| !pages.iter().any(|(page, _)| page == file)).collect())
}

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_generated_pages_are_up_to_date() {
        let pages = pages().unwrap();
        assert_eq!(stale(&pages).unwrap(), [""; 0], "run `cargo xtask docs`");
        for (page, text) in pages {
            let written = std::fs::read_to_string(root().join(&page)).unwrap_or_default();
            assert_eq!(written, text, "{page} is stale: run `cargo xtask docs`");
        }
    }
}
