use serde_saphyr::Error;

/// What is wrong with a file that users write, and where.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {why}")]
pub struct LineError {
    pub line: u64,
    pub why: String,
}

const TOO_LARGE: &str =
    "the file is too large: the limit is 250,000 values and 64 levels of nesting, counting each use of an alias";

impl LineError {
    /// Translates the parser's error into a message for users.
    pub(crate) fn of_yaml(text: &str, error: &Error) -> Self {
        let line = error.location().map_or(1, |location| location.line()).max(1);
        // The parser reports a non-breaking space after a colon only on a later line.
        let with_odd_space = (1..).zip(text.lines()).find(|(_, line_text)| line_text.contains(":\u{a0}"));
        let line = with_odd_space.map_or(line, |(number, _)| number);
        let line_text = (1..).zip(text.lines()).find_map(|(number, line_text)| (number == line).then_some(line_text));
        let line_text = line_text.unwrap_or_default();
        let why = if line_text.contains('\u{a0}') {
            "the line has a no-break space; replace it with a normal space".to_owned()
        } else if line_text.starts_with("```") {
            "this line is Markdown, not YAML; remove it".to_owned()
        } else if line_text.trim_start_matches(' ').starts_with('\t') {
            "the line is indented with a tab; use spaces".to_owned()
        } else {
            cause(error)
        };
        Self { line, why }
    }
}

fn cause(error: &Error) -> String {
    match error.without_snippet() {
        Error::AliasError { error, .. } => cause(error),
        Error::SerdeUnknownField { field, expected, .. } => {
            // Without a space after the colon, a key and its value are parsed as one word.
            let key: String = field.chars().take_while(|c| *c != ':').take(40).collect();
            let hint = if field.contains(':') { "put a space after the colon, and " } else { "" };
            format!("Belay does not know the key `{key}` here; {hint}use one of: {}", expected.join(", "))
        }
        Error::SerdeMissingField { field, .. } => format!("the key `{field}` is missing; add it"),
        Error::DuplicateMappingKey { key, .. } => {
            format!("the key `{}` appears twice; remove one", key.as_deref().unwrap_or_default())
        }
        Error::NullIntoString { .. } => "this entry needs a value; add one, or remove it".to_owned(),
        Error::InvalidScalar { ty, .. } if ty.contains("bool") => "expected true or false".to_owned(),
        Error::InvalidScalar { .. } => "expected an integer, such as 200".to_owned(),
        Error::SerdeInvalidType { expected, .. } if !expected.starts_with("struct") => format!("expected {expected}"),
        Error::Unexpected { expected, .. } if expected.contains("sequence") => {
            "expected a list: in [brackets], or each entry after a `- `".to_owned()
        }
        Error::Unexpected { expected, .. } if !expected.contains("mapping") => {
            "expected a single value, in quotes if it contains `: ` or starts with a bracket".to_owned()
        }
        Error::Unexpected { .. } | Error::SerdeInvalidType { .. } => {
            "expected a mapping of the form `key: value`".to_owned()
        }
        Error::UnknownAnchor { .. } => "no `&name` comes before this `*name`; if it is text, put it in quotes".to_owned(),
        Error::Budget { .. }
        | Error::AliasReplayLimitExceeded { .. }
        | Error::AliasExpansionLimitExceeded { .. }
        | Error::AliasReplayStackDepthExceeded { .. } => TOO_LARGE.to_owned(),
        other if other.to_string().contains("recursion limit") => TOO_LARGE.to_owned(),
        _ => "this is not valid YAML; check the indentation, close brackets and quotes, and put a value with `: ` in quotes"
            .to_owned(),
    }
}
