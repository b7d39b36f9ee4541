//! Writes docs/facts.md: every fact that rules can use, with its type and where Belay reads it.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::Path;

use syn::{Attribute, Expr, Fields, GenericArgument, Item, ItemStruct, Lit, Meta, PathArguments, Type, Visibility};

mod sources;

use sources::SOURCES;

const CRATE: &str = "core/facts/src";

/// The structs with a section of their own, by the name that rules use. Each of their fields has an entry in `SOURCES`.
const SECTIONS: [(&str, &str); 6] = [
    ("cluster", "ClusterFacts"),
    ("cluster.nodes[]", "KubeNode"),
    ("node", "NodeFacts"),
    ("node.around", "Surroundings"),
    ("node.datastore", "DatastoreFacts"),
    ("node.datastore.etcd", "EtcdFacts"),
];

type Structs = BTreeMap<String, ItemStruct>;

/// Returns the text of the page.
pub fn markdown(root: &Path) -> Result<String, String> {
    let structs = structs(&root.join(CRATE))?;
    let mut text = "# Facts\n\nThe facts that Belay reads, with the names that rules use (`when` in \
        `core/checks/knowledge/rules/`, and in bundles). `belay check --save-facts FILE` writes all of them to a file. \
        A type with a `?` is optional: if Belay could not read the fact, the rules that depend on it are unknown. \
        `node` also has variables that are derived from these facts (`core/checks/src/check/variables.rs`).\n\n\
        `cargo xtask docs` generates this page from `core/facts/src/` and `xtask/src/facts/sources.rs`.\n"
        .to_owned();
    for (prefix, name) in SECTIONS {
        let section = structs.get(name).ok_or_else(|| format!("no struct {name} in {CRATE}"))?;
        let _ = write!(
            text,
            "\n## `{prefix}`\n\n{}\n\n| fact | type | description | source |\n|---|---|---|---|\n",
            doc_comment(&section.attrs)
        );
        for (field, shape, what) in public_fields(section) {
            let fact = format!("{prefix}.{field}");
            let source = source_of(&fact)?;
            let (shape, what, source) = (table_cell(&shape), table_cell(&what), table_cell(source));
            let _ = writeln!(text, "| `{fact}` | {shape} | {what} | {source} |");
        }
    }
    text.push_str("\n## Other variables\n\n| fact | source |\n|---|---|\n");
    for fact in ["objects", "manifests", "software", "since", "rehearsed", "drilled"] {
        let _ = writeln!(text, "| `{fact}` | {} |", table_cell(source_of(fact)?));
    }
    text.push_str("\n## Types\n");
    let has_section = |name: &String| SECTIONS.iter().any(|(_, section)| section == name);
    for (name, item) in structs.iter().filter(|(name, _)| !has_section(name)) {
        let fields = public_fields(item);
        if fields.is_empty() {
            continue;
        }
        let about = doc_comment(&item.attrs);
        let _ = write!(text, "\n### {name}\n\n{about}\n\n| field | type | description |\n|---|---|---|\n");
        for (field, shape, what) in fields {
            let _ = writeln!(text, "| `{field}` | {} | {} |", table_cell(&shape), table_cell(&what));
        }
    }
    Ok(text)
}

fn source_of(fact: &str) -> Result<&'static str, String> {
    let entry = SOURCES.iter().find(|(name, _)| *name == fact);
    entry.map(|(_, source)| *source).ok_or_else(|| format!("{fact} is missing in xtask/src/facts/sources.rs"))
}

/// Returns the public structs in the files of `dir`.
fn structs(dir: &Path) -> Result<Structs, String> {
    let failed = |error: &dyn std::fmt::Display| format!("{}: {error}", dir.display());
    let mut found = Structs::new();
    let entries = std::fs::read_dir(dir).map_err(|error| failed(&error))?.flatten();
    for entry in entries.filter(|entry| entry.path().is_file()) {
        let text = std::fs::read_to_string(entry.path()).map_err(|error| failed(&error))?;
        for item in syn::parse_file(&text).map_err(|error| failed(&error))?.items {
            match item {
                Item::Struct(item) if matches!(item.vis, Visibility::Public(_)) => {
                    found.insert(item.ident.to_string(), item);
                }
                _ => {}
            }
        }
    }
    Ok(found)
}

/// Returns name, shape and doc comment of each public field.
fn public_fields(item: &ItemStruct) -> Vec<(String, String, String)> {
    let Fields::Named(named) = &item.fields else { return Vec::new() };
    let public = named.named.iter().filter(|field| matches!(field.vis, Visibility::Public(_)));
    let row =
        |field: &syn::Field| Some((field.ident.as_ref()?.to_string(), shape(&field.ty), doc_comment(&field.attrs)));
    public.filter_map(row).collect()
}

/// Describes a type for authors of rules, such as `[text]?` for `Option<Vec<String>>`.
fn shape(ty: &Type) -> String {
    let Type::Path(path) = ty else { return String::new() };
    let Some(last) = path.path.segments.last() else { return String::new() };
    let inner: Vec<String> = match &last.arguments {
        PathArguments::AngleBracketed(arguments) => arguments
            .args
            .iter()
            .filter_map(|argument| match argument {
                GenericArgument::Type(ty) => Some(shape(ty)),
                _ => None,
            })
            .collect(),
        PathArguments::None | PathArguments::Parenthesized(_) => Vec::new(),
    };
    let first = inner.first().map_or("", String::as_str);
    match last.ident.to_string().as_str() {
        "Option" => format!("{first}?"),
        "Vec" => format!("[{first}]"),
        "Box" => first.to_owned(),
        "BTreeMap" => format!("{{{}}}", inner.join(": ")),
        "String" => "text".to_owned(),
        "bool" => "boolean".to_owned(),
        "u8" | "u16" | "u32" | "u64" | "usize" | "i32" | "i64" => "number".to_owned(),
        "Timestamp" => "time".to_owned(),
        other => other.to_owned(),
    }
}

/// Returns the doc comment of an item on one line.
fn doc_comment(attributes: &[Attribute]) -> String {
    let lines = attributes.iter().filter_map(|attribute| match &attribute.meta {
        Meta::NameValue(pair) if pair.path.is_ident("doc") => match &pair.value {
            Expr::Lit(literal) => match &literal.lit {
                Lit::Str(text) => Some(text.value().trim().to_owned()),
                _ => None,
            },
            _ => None,
        },
        _ => None,
    });
    lines.collect::<Vec<_>>().join(" ").replace("[`", "`").replace("`]", "`").replace("crate::", "")
}

fn table_cell(text: &str) -> String {
    text.replace('|', "\\|")
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn every_fact_has_a_source_and_every_source_a_fact() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
        let structs = structs(&root.join(CRATE)).unwrap();
        let mut facts: BTreeSet<String> =
            ["objects", "manifests", "software", "since", "rehearsed", "drilled"].map(str::to_owned).into();
        for (prefix, name) in SECTIONS {
            facts.extend(public_fields(&structs[name]).into_iter().map(|(field, ..)| format!("{prefix}.{field}")));
        }
        let sources: BTreeSet<String> = SOURCES.iter().map(|(fact, _)| (*fact).to_owned()).collect();
        assert_eq!(sources.len(), SOURCES.len(), "a fact is listed twice");
        assert_eq!(facts, sources);
    }

    #[test]
    fn types_are_described_in_words() {
        for (ty, words) in [
            ("Option<Vec<String>>", "[text]?"),
            ("BTreeMap<String, DiskFacts>", "{text: DiskFacts}"),
            ("jiff::Timestamp", "time"),
            ("Option<Box<Inventory>>", "Inventory?"),
        ] {
            assert_eq!(shape(&syn::parse_str(ty).unwrap()), words);
        }
    }
}
