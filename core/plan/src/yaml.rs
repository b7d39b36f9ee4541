use serde::de::DeserializeOwned;

/// Reads the YAML of a plan. The parser's own limits end at a few hundred nodes.
pub(crate) fn read_plan_yaml<T: DeserializeOwned>(text: &str) -> Result<T, serde_saphyr::Error> {
    let mut options = serde_saphyr::Options::default();
    if let Some(budget) = &mut options.budget {
        // Without aliases, each value takes at least one byte of the text.
        budget.max_nodes = budget.max_nodes.max(text.len());
        budget.max_events = budget.max_events.max(text.len());
    }
    serde_saphyr::from_str_with_options(text, options)
}
