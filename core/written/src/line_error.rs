use serde_saphyr::Error;

/// What is wrong with a file that users write, and where.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {why}")]
pub struct LineError {
    pub line: u64,
    pub why: String,
}

const TOO_LARGE: &str =
    "the file is too large: Belay reads 250,000 values in 64 levels, and counts each use of an alias";

impl LineError {
    /// Says the parser's error in the user's words.
    pub(crate) fn of_yaml(text: &str, error: &Error) -> Self {
        let line = error.location().map_or(1, |location| location.line()).max(1);
        // The parser stumbles over such a space only in a later line.
        let with_odd_space = (1..).zip(text.lines()).find(|(_, typed)| typed.contains(":\u{a0}"));
        let line = with_odd_space.map_or(line, |(number, _)| number);
        let typed = (1..).zip(text.lines()).find_map(|(number, typed)| (number == line).then_some(typed));
        let typed = typed.unwrap_or_default();
        let why = if typed.contains('\u{a0}') {
            "the line has a no-break space; type its spaces again".to_owned()
        } else if typed.starts_with("```") {
            "this line is Markdown, and no part of the file; remove it".to_owned()
        } else if typed.trim_start_matches(' ').starts_with('\t') {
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
            // Without a space behind its colon, a key and its value are one word.
            let key: String = field.chars().take_while(|c| *c != ':').take(40).collect();
            let cure = if field.contains(':') { "put a space behind the colon, and " } else { "" };
            format!("Belay does not know the key `{key}` here; {cure}write one of: {}", expected.join(", "))
        }
        Error::SerdeMissingField { field, .. } => format!("the key `{field}` is missing; add it"),
        Error::DuplicateMappingKey { key, .. } => {
            format!("the key `{}` stands twice; remove one", key.as_deref().unwrap_or_default())
        }
        Error::NullIntoString { .. } => "this entry needs a value; write one, or remove it".to_owned(),
        Error::InvalidScalar { ty, .. } if ty.contains("bool") => "write true or false here".to_owned(),
        Error::InvalidScalar { .. } => "write a whole number here, such as 200".to_owned(),
        Error::SerdeInvalidType { expected, .. } if !expected.starts_with("struct") => format!("write {expected} here"),
        Error::Unexpected { expected, .. } if expected.contains("sequence") => {
            "write a list here: in [brackets], or each entry behind a `- `".to_owned()
        }
        Error::Unexpected { expected, .. } if !expected.contains("mapping") => {
            "write one value here, in quotes if it has `: ` or begins with a bracket".to_owned()
        }
        Error::Unexpected { .. } | Error::SerdeInvalidType { .. } => {
            "write keys with their values here, as `key: value`".to_owned()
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
