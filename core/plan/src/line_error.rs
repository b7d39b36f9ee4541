/// What is wrong with a file that users write, and where.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {why}")]
pub struct LineError {
    pub line: u64,
    pub why: String,
}

impl LineError {
    /// The parser's message without its excerpt, or the cause where that message would hide it.
    #[must_use]
    pub fn of_yaml(text: &str, error: &serde_saphyr::Error) -> Self {
        let line = error.location().map_or(1, |location| location.line());
        let message = error.without_snippet().to_string();
        let first = message.lines().next().unwrap_or_default();
        let message = first.strip_prefix("error: ").unwrap_or(first);
        let has_hard_space = (1..).zip(text.lines()).any(|(number, text)| number == line && text.contains('\u{a0}'));
        let why = match message.split(" at line ").next().unwrap_or(message) {
            _ if text.trim().is_empty() => "the file is empty".to_owned(),
            why if has_hard_space => format!("{why}; the line has a no-break space, so type its spaces again"),
            why if why.starts_with("cannot deserialize null") => "this key needs a value".to_owned(),
            why => why.to_owned(),
        };
        Self { line, why }
    }
}
