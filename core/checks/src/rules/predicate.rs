//! Compiles CEL expressions, evaluates them, and finds out which facts they need.

use std::collections::BTreeSet;

use cel::common::ast::{EntryExpr, Expr, IdedExpr};
use cel::{ExecutionError, Program, Value};

use crate::findings::error::KnowledgeError;
use crate::rules::situation::Situation;

/// A compiled CEL expression.
#[derive(Debug)]
pub(crate) struct Predicate {
    source: String,
    program: Program,
    /// Every fact that it needs, such as `["node", "disks", "data", "free"]`.
    paths: BTreeSet<Vec<String>>,
}

/// The answer of a predicate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Answer {
    Yes,
    No,
    /// The predicate could not be evaluated. Contains the reason to show to users.
    Unknown(String),
    /// The predicate needs these facts, such as `node.cgroup`.
    Missing(Vec<String>),
}

impl Predicate {
    pub(crate) fn compile(file: &str, source: &str) -> Result<Self, KnowledgeError> {
        let program = Program::compile(source).map_err(|errors| KnowledgeError::Cel {
            file: file.to_owned(),
            expression: source.to_owned(),
            why: errors.to_string(),
        })?;
        let mut paths = BTreeSet::new();
        collect_paths(program.expression(), &mut Vec::new(), &mut paths);
        Ok(Self { source: source.to_owned(), program, paths })
    }

    pub(crate) fn source(&self) -> &str {
        &self.source
    }

    pub(crate) fn paths(&self) -> impl Iterator<Item = &Vec<String>> {
        self.paths.iter()
    }

    /// Returns the variables that the expression needs.
    pub(crate) fn variables(&self) -> impl Iterator<Item = &String> {
        self.paths.iter().filter_map(|path| path.first())
    }

    /// Evaluates the expression to any value.
    pub(crate) fn value(&self, situation: &Situation<'_>) -> Result<Value, ExecutionError> {
        self.program.execute(situation.context())
    }

    /// Evaluates the expression as a condition. Any error makes the result unknown, never false. The usual error is a missing fact
    /// (`NoSuchKey`).
    pub(crate) fn ask(&self, situation: &Situation<'_>) -> Answer {
        match self.value(situation) {
            Ok(Value::Bool(true)) => Answer::Yes,
            Ok(Value::Bool(false)) => Answer::No,
            Ok(other) => Answer::Unknown(format!("the rule returned `{other:?}` instead of true or false")),
            Err(ExecutionError::NoSuchKey(key)) => {
                let missing: Vec<String> = self
                    .paths()
                    .filter_map(|path| situation.missing(path))
                    .collect::<BTreeSet<_>>()
                    .into_iter()
                    .collect();
                Answer::Missing(if missing.is_empty() { vec![key.to_string()] } else { missing })
            }
            Err(error) => Answer::Unknown(format!("the rule could not be evaluated: {error}")),
        }
    }
}

/// Collects the longest paths that begin with a variable, but not with one that the expression defines itself (`bound`).
/// `has(a.b)` needs only `a`, because it tests whether `b` is there.
fn collect_paths(expression: &IdedExpr, bound: &mut Vec<String>, paths: &mut BTreeSet<Vec<String>>) {
    match &expression.expr {
        Expr::Ident(_) | Expr::Select(_) => {
            let mut path = Vec::new();
            let mut at = expression;
            loop {
                match &at.expr {
                    Expr::Select(select) => {
                        if select.test {
                            path.clear();
                        } else {
                            path.push(select.field.clone());
                        }
                        at = &select.operand;
                    }
                    Expr::Ident(name) => {
                        // CEL's macros use names with `@` for their own variables.
                        if !name.starts_with('@') && !bound.contains(name) {
                            path.push(name.clone());
                            path.reverse();
                            paths.insert(path);
                        }
                        return;
                    }
                    _ => return collect_paths(at, bound, paths),
                }
            }
        }
        Expr::Call(call) => {
            for part in call.target.as_deref().into_iter().chain(&call.args) {
                collect_paths(part, bound, paths);
            }
        }
        Expr::Comprehension(comprehension) => {
            collect_paths(&comprehension.iter_range, bound, paths);
            collect_paths(&comprehension.accu_init, bound, paths);
            let before = bound.len();
            bound.extend([comprehension.iter_var.clone(), comprehension.accu_var.clone()]);
            bound.extend(comprehension.iter_var2.clone());
            for part in [&comprehension.loop_cond, &comprehension.loop_step, &comprehension.result] {
                collect_paths(part, bound, paths);
            }
            bound.truncate(before);
        }
        Expr::List(list) => list.elements.iter().for_each(|element| collect_paths(element, bound, paths)),
        Expr::Map(map) => collect_entries(map.entries.iter().map(|entry| &entry.expr), bound, paths),
        Expr::Struct(parts) => collect_entries(parts.entries.iter().map(|entry| &entry.expr), bound, paths),
        Expr::Literal(_) | Expr::Unspecified => {}
    }
}

fn collect_entries<'a>(
    entries: impl Iterator<Item = &'a EntryExpr>,
    bound: &mut Vec<String>,
    paths: &mut BTreeSet<Vec<String>>,
) {
    for entry in entries {
        match entry {
            EntryExpr::StructField(field) => collect_paths(&field.value, bound, paths),
            EntryExpr::MapEntry(entry) => {
                collect_paths(&entry.key, bound, paths);
                collect_paths(&entry.value, bound, paths);
            }
        }
    }
}
