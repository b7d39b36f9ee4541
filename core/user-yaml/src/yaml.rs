use serde::de::DeserializeOwned;
use serde_saphyr::{DuplicateKeyPolicy, Error, NonFiniteFloatPolicy, Options, Spanned};

use crate::{LineError, Tree, Value};

/// Deserializes a file into `T`.
///
/// A key without a value is rejected, because its author has probably commented out its content. `may_be_empty` lists the keys for
/// which an empty value is the same as omitting the key. Nothing under those keys is checked for empty values.
///
/// # Errors
/// The first thing that is wrong.
pub fn read_yaml<T: DeserializeOwned>(text: &str, may_be_empty: &[&str]) -> Result<T, LineError> {
    let tree = read_tree(text)?;
    // An unknown key is wrong with or without a value, so that error takes precedence.
    if let Some((key, line)) = first_empty_key(&tree, may_be_empty)
        && !serde_saphyr::from_multiple_with_options::<T>(text, options()).is_err_and(|error| is_unknown_key(&error))
    {
        return Err(LineError { line, why: format!("`{key}` needs a value; add one, or remove the key") });
    }
    last_document(text)
}

fn is_unknown_key(error: &Error) -> bool {
    match error.without_snippet() {
        Error::AliasError { error, .. } => is_unknown_key(error),
        other => matches!(other, Error::SerdeUnknownField { .. }),
    }
}

/// Reads a file in the format of another tool, such as a manifest. That tool defines what an empty key means.
///
/// # Errors
/// The first thing that is wrong.
pub fn read_foreign_yaml<T: DeserializeOwned>(text: &str) -> Result<T, LineError> {
    read_tree(text)?;
    last_document(text)
}

/// Reads a file of any form. An empty file has the value `Nothing`.
///
/// # Errors
/// If it is not YAML, or has several documents.
pub fn read_tree(text: &str) -> Result<Tree, LineError> {
    only_document(text, options())
}

/// Like [`read_tree`], but if a key appears twice, the last value wins.
///
/// # Errors
/// If the text is not YAML, or has several documents.
pub fn read_tree_like_ansible(text: &str) -> Result<Tree, LineError> {
    let mut options = options();
    options.duplicate_keys = DuplicateKeyPolicy::LastWins;
    only_document(text, options)
}

fn options() -> Options {
    let mut options = serde_saphyr::options! { with_snippet: false };
    if let Some(budget) = &mut options.budget {
        // Hundreds of hosts may share one anchor. The limit on the number of values still prevents unbounded expansion.
        budget.enforce_alias_anchor_ratio = false;
        budget.max_merge_keys = budget.max_aliases;
    }
    options
}

/// The parser skips empty documents, such as the one after a trailing `---`.
fn documents<T: DeserializeOwned>(text: &str, options: Options) -> Result<Vec<T>, LineError> {
    serde_saphyr::from_multiple_with_options(text, options).map_err(|error| LineError::of_yaml(text, &error))
}

fn last_document<T: DeserializeOwned>(text: &str) -> Result<T, LineError> {
    documents(text, options())?.pop().ok_or_else(|| LineError { line: 1, why: "the file is empty".to_owned() })
}

fn only_document(text: &str, mut options: Options) -> Result<Tree, LineError> {
    // A user or a host may look like a number, or be called `no`.
    options.leading_zero_numbers_as_strings = true;
    options.underscored_numbers_as_strings = true;
    options.strict_booleans = true;
    options.non_finite_float_policy = NonFiniteFloatPolicy::AsString;
    let mut all = documents::<Spanned<Value>>(text, options)?.into_iter().map(Tree::from);
    match (all.next(), all.next()) {
        (_, Some(second)) => Err(LineError {
            line: second.line,
            why: "a second document starts here; remove the `---` before it, or move it to another file".to_owned(),
        }),
        (first, None) => Ok(first.unwrap_or_default()),
    }
}

fn first_empty_key<'a>(tree: &'a Tree, may_be_empty: &[&str]) -> Option<(&'a str, u64)> {
    let in_entry = |(key, entry): &'a (String, Tree)| match &entry.value {
        Value::Nothing | Value::Map(_) if may_be_empty.contains(&key.as_str()) => None,
        Value::Nothing => Some((key.as_str(), entry.line)),
        _ => first_empty_key(entry, may_be_empty),
    };
    tree.entries()
        .iter()
        .find_map(in_entry)
        .or_else(|| tree.items().iter().find_map(|item| first_empty_key(item, may_be_empty)))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde::Deserialize;

    use super::*;

    #[derive(Debug, Default, PartialEq, Deserialize)]
    #[serde(default, deny_unknown_fields)]
    struct File {
        name: Option<String>,
        port: Option<u16>,
        on: Option<bool>,
        list: Option<Vec<File>>,
    }

    fn read(text: &str) -> Result<File, LineError> {
        read_yaml(text, &["list"])
    }

    #[test]
    fn marks_of_documents_and_many_aliases_change_nothing() {
        for text in ["name: a\n---\n", "---\nname: a\n...\n", "---\n---\nname: a\nlist:\n---\n# end\n"] {
            assert_eq!(read(text).unwrap().name.as_deref(), Some("a"), "{text}");
        }
        let shared = format!("list:\n- &v {{port: 1}}\n{}", "- <<: *v\n".repeat(20_000));
        assert_eq!(read(&shared).unwrap().list.unwrap()[20_000].port, Some(1));
    }

    #[test]
    fn each_error_has_its_line_and_a_cure_in_plain_words() {
        let bomb: String = (1..9).map(|n| format!("a{n}: &a{n} [{}]\n", format!("*a{},", n - 1).repeat(9))).collect();
        for (text, line, why) in [
            ("name: a\n---\nname: b\n".to_owned(), 3, "a second document starts here"),
            ("name: a\nname: b\n".to_owned(), 2, "the key `name` appears twice"),
            ("name: a\nport:\n# 80\n".to_owned(), 2, "`port` needs a value"),
            ("list:\n- name:\n".to_owned(), 2, "`name` needs a value"),
            ("name: a\nnmae:\n".to_owned(), 2, "does not know the key `nmae` here; use one of: name, port"),
            ("port: 2xx".to_owned(), 1, "expected an integer"),
            ("on: maybe".to_owned(), 1, "expected true or false"),
            ("name: [a]".to_owned(), 1, "expected a single value"),
            ("list: a".to_owned(), 1, "expected a list"),
            ("list: [a]".to_owned(), 1, "expected a mapping"),
            ("list:\n\t- name: a".to_owned(), 2, "indented with a tab"),
            ("name: a: b".to_owned(), 1, "this is not valid YAML"),
            ("# nothing\n".to_owned(), 1, "the file is empty"),
            ("[".repeat(100_000), 1, "the file is too large"),
        ] {
            let error = read(&text).unwrap_err();
            assert!(error.line == line && error.why.contains(why), "{text:.60}: {error}");
        }
        assert!(read(&format!("a0: &a0 x\n{bomb}")).unwrap_err().why.contains("the file is too large"));
    }

    proptest! {
        #[test]
        fn any_text_is_read_or_refused_at_one_of_its_lines(text in r"(name|list|port|: |:|- |\n| |\[|\]|\{|\}|&a|\*a|<<|---|1|é|'|#){0,30}") {
            if let Err(error) = read(&text) {
                prop_assert!(error.line <= text.lines().count() as u64 + 2, "{error}");
            }
        }
    }
}
