//! Checks that every write to the file system goes through `edge/journal/src/durable.rs`, which makes it survive a power cut.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use syn::visit::{self, Visit};

mod allowed;

use crate::sources::rust_files;
use allowed::{ALLOWED, Allowed};

/// The crates that write files which must survive a power cut.
const CRATES: [&str; 10] = [
    "edge/helper",
    "edge/releases",
    "edge/knowledge",
    "edge/messages",
    "edge/system",
    "edge/runner",
    "edge/operations",
    "edge/journal",
    "edge/node",
    "face/cli",
];

/// Functions of `std::fs` and similar modules that write.
const FUNCTIONS: [&str; 19] = [
    "write",
    "rename",
    "copy",
    "hard_link",
    "symlink",
    "soft_link",
    "remove_file",
    "remove_dir",
    "remove_dir_all",
    "create_dir",
    "create_dir_all",
    "set_permissions",
    "renameat",
    "renameat_with",
    "linkat",
    "symlinkat",
    "unlinkat",
    "mkdirat",
    "truncate",
];

/// The module of these functions. Without it, a call such as `write` may be anything.
const MODULE: &str = "fs";

/// Associated functions that open a file for writing, such as `File::create`.
const OPENERS: [(&str, &str); 4] =
    [("File", "create"), ("File", "create_new"), ("File", "options"), ("DirBuilder", "new")];

/// The method of `File` that changes its length.
const SET_LEN: &str = "set_len";
/// The methods of `OpenOptions` that open a file for writing.
const WRITE_OPTIONS: [&str; 4] = ["write", "append", "create", "create_new"];

/// One call that writes.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Write {
    file: String,
    /// The function that contains the call. Empty outside of functions.
    within: String,
    call: String,
}

/// Finds all writes in the product and compares them with the list of allowed ones.
///
/// # Errors
/// If a write is not allowed, or if the list allows a write that no longer exists. There is one line for each.
pub fn run() -> Result<String, String> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().ok_or("xtask lies nowhere")?.to_owned();
    let mut sources = Vec::new();
    for name in CRATES {
        sources.extend(rust_files(&root.join(name).join("src"))?);
    }
    let mut writes = Vec::new();
    for path in &sources {
        let text = fs::read_to_string(path).map_err(|error| format!("{}: {error}", path.display()))?;
        let name = path.strip_prefix(&root).unwrap_or(path).to_string_lossy().into_owned();
        writes.extend(writes_in(&name, &text)?);
    }
    let wrong = violations(&writes, &ALLOWED);
    if !wrong.is_empty() {
        let rule = "Write through belay_journal::durable, or add the call with a reason to xtask/src/writes/allowed.rs (ADR 0011).";
        return Err(format!("{}\n{rule}", wrong.join("\n")));
    }
    Ok(format!("{} sources, {} writes outside of durable.rs, each with its reason", sources.len(), writes.len()))
}

/// Returns the writes in one source file, without those in tests.
fn writes_in(name: &str, text: &str) -> Result<Vec<Write>, String> {
    let in_a_test = ["tests.rs", "fixture.rs", "seeds.rs"].iter().any(|end| name.ends_with(&format!("/{end}")));
    if name.ends_with("journal/src/durable.rs") || name.contains("/tests/") || in_a_test {
        return Ok(Vec::new());
    }
    let file = syn::parse_file(text).map_err(|error| format!("{name} could not be parsed: {error}"))?;
    let mut finder =
        WriteFinder { file: name.to_owned(), within: String::new(), found: BTreeSet::new(), imported: BTreeSet::new() };
    for item in &file.items {
        if let syn::Item::Use(item) = item {
            finder.read_imports(&item.tree, false);
        }
    }
    finder.visit_file(&file);
    Ok(finder.found.into_iter().collect())
}

/// Returns one line for each write that is not allowed, and for each entry of the list that is not needed.
fn violations(writes: &[Write], allowed: &[Allowed]) -> Vec<String> {
    let allows = |line: &Allowed, write: &Write| write.file == line.file && line.calls.contains(&write.call.as_str());
    let mut wrong: Vec<String> = writes
        .iter()
        .filter(|write| !allowed.iter().any(|line| allows(line, write)))
        .map(|write| format!("{}: `{}` in `{}` does not use durable.rs", write.file, write.call, write.within))
        .collect();
    for line in allowed {
        if line.why.trim().is_empty() {
            wrong.push(format!("{}: its entry in the list has no reason", line.file));
        }
        for call in line.calls {
            if !writes.iter().any(|write| write.file == line.file && write.call == *call) {
                wrong.push(format!("{}: the list allows `{call}`, but the file no longer contains it", line.file));
            }
        }
    }
    wrong
}

struct WriteFinder {
    file: String,
    within: String,
    found: BTreeSet<Write>,
    /// Functions that the file imports by name, as in `use std::os::unix::fs::symlink`.
    imported: BTreeSet<String>,
}

impl WriteFinder {
    fn read_imports(&mut self, tree: &syn::UseTree, in_fs: bool) {
        match tree {
            syn::UseTree::Path(path) => self.read_imports(&path.tree, in_fs || path.ident == MODULE),
            syn::UseTree::Group(group) => group.items.iter().for_each(|tree| self.read_imports(tree, in_fs)),
            syn::UseTree::Name(name) if in_fs => {
                self.imported.insert(name.ident.to_string());
            }
            // This check would not find calls under another name, so it counts the import itself.
            syn::UseTree::Rename(name) if in_fs && FUNCTIONS.contains(&name.ident.to_string().as_str()) => {
                self.add(format!("use … {} as {}", name.ident, name.rename));
            }
            _ => {}
        }
    }

    fn add(&mut self, call: String) {
        self.found.insert(Write { file: self.file.clone(), within: self.within.clone(), call });
    }

    /// Visits the body of the function `name`.
    fn visit_function(&mut self, name: &syn::Ident, visit_body: impl FnOnce(&mut Self)) {
        let outer = std::mem::replace(&mut self.within, name.to_string());
        visit_body(self);
        self.within = outer;
    }
}

fn is_test(attributes: &[syn::Attribute]) -> bool {
    attributes.iter().any(|attribute| {
        attribute.path().segments.last().is_some_and(|last| last.ident == "test")
            || attribute.path().is_ident("cfg")
                && attribute.parse_args::<syn::Ident>().is_ok_and(|condition| condition == "test")
    })
}

impl<'a> Visit<'a> for WriteFinder {
    fn visit_item_mod(&mut self, item: &'a syn::ItemMod) {
        if !is_test(&item.attrs) {
            visit::visit_item_mod(self, item);
        }
    }

    fn visit_item_fn(&mut self, item: &'a syn::ItemFn) {
        if !is_test(&item.attrs) {
            self.visit_function(&item.sig.ident, |finder| visit::visit_item_fn(finder, item));
        }
    }

    fn visit_impl_item_fn(&mut self, item: &'a syn::ImplItemFn) {
        self.visit_function(&item.sig.ident, |finder| visit::visit_impl_item_fn(finder, item));
    }

    fn visit_expr_path(&mut self, expression: &'a syn::ExprPath) {
        // This is a call, or a function as an argument: `.map(fs::remove_file)`.
        let words: Vec<String> = expression.path.segments.iter().map(|segment| segment.ident.to_string()).collect();
        let last = words.last().map_or("", String::as_str);
        let owner = words.len().checked_sub(2).and_then(|at| words.get(at)).map_or("", String::as_str);
        let function =
            FUNCTIONS.contains(&last) && (owner == MODULE || owner.is_empty() && self.imported.contains(last));
        if function || OPENERS.contains(&(owner, last)) {
            let call = if function { last.to_owned() } else { format!("{owner}::{last}") };
            self.add(call);
        }
        visit::visit_expr_path(self, expression);
    }

    fn visit_expr_method_call(&mut self, call: &'a syn::ExprMethodCall) {
        let name = call.method.to_string();
        let opens_for_writing = WRITE_OPTIONS.contains(&name.as_str()) && is_true(&call.args) && call.args.len() == 1;
        if name == SET_LEN {
            self.add(name);
        } else if opens_for_writing {
            self.add(format!("OpenOptions.{name}"));
        }
        visit::visit_expr_method_call(self, call);
    }
}

/// Whether the first argument is the literal `true`.
fn is_true(arguments: &syn::punctuated::Punctuated<syn::Expr, syn::Token![,]>) -> bool {
    match arguments.first() {
        Some(syn::Expr::Lit(syn::ExprLit { lit: syn::Lit::Bool(value), .. })) => value.value,
        _ => false,
    }
}

#[cfg(test)]
mod tests;
