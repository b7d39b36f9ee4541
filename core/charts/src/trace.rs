//! Traces a chart's values through its templates. It renders nothing, and follows every branch.
//!
//! When in doubt, a value counts as read: an unknown function is assumed to use all of its arguments.

use std::collections::{BTreeMap, BTreeSet};

use crate::reads::{ANY, Path, Reads};
use crate::syntax::{Branch, Node, Pipeline, Term, parse};

/// The work limit for all templates of a chart together. It stops templates that call each other endlessly.
const MAX_WORK: usize = 2_000_000;
/// The maximum nesting depth of blocks and calls.
const MAX_NESTING: usize = 100;
/// Functions that return one of their arguments, or a combination of them.
const PASS_ON: [&str; 14] = [
    "and",
    "coalesce",
    "compact",
    "concat",
    "deepCopy",
    "default",
    "merge",
    "mergeOverwrite",
    "mustMergeOverwrite",
    "omit",
    "or",
    "pick",
    "required",
    "ternary",
];
/// Functions that do not read anything nested in their arguments.
const ONLY_TEST: [&str; 11] =
    ["empty", "eq", "keys", "kindIs", "kindOf", "len", "ne", "not", "typeIs", "typeOf", "unset"];

/// What an expression may evaluate to.
#[derive(Clone, Default)]
struct Meaning<'a> {
    /// The chart values in the result, as pairs of the location within the result and the name of the value. The location is empty
    /// if the result is that value itself.
    values: BTreeSet<(Path, Path)>,
    /// Set if the expression is a string literal.
    text: Option<&'a str>,
}

impl<'a> Meaning<'a> {
    fn any_of(all: impl IntoIterator<Item = Self>) -> Self {
        Self { values: all.into_iter().flat_map(|it| it.values).collect(), text: None }
    }

    /// Returns a dictionary that contains this under the key `name`.
    fn under(&self, name: &str) -> Self {
        let deeper =
            |(location, value): &(Path, Path)| ([&[name.to_owned()], location.as_slice()].concat(), value.clone());
        Self { values: self.values.iter().map(deeper).collect(), text: None }
    }

    fn as_name(&self) -> &'a str {
        self.text.unwrap_or(ANY)
    }
}

/// The template's variables by name, the innermost last. The dot (`.`) has the empty name.
type Scope<'a> = Vec<(&'a str, Meaning<'a>)>;

#[derive(Default)]
struct Trace<'a> {
    defined: BTreeMap<&'a str, &'a [Node<'a>]>,
    /// The named templates that are currently being traced.
    calls: Vec<&'a str>,
    nesting: usize,
    work: usize,
    reads: Reads,
}

/// `None` if a template is invalid or exceeds the work limit.
pub(crate) fn trace(templates: &[String]) -> Option<Reads> {
    let files: Vec<Vec<Node<'_>>> = templates.iter().map(|text| parse(text)).collect::<Option<_>>()?;
    let mut trace = Trace { defined: files.iter().flatten().filter_map(definition).collect(), ..Trace::default() };
    let root = Meaning { values: [(Path::new(), Path::new())].into(), text: None }.under("Values");
    for nodes in &files {
        trace.trace_nodes(nodes, &mut vec![("", root.clone()), ("$", root.clone())])?;
    }
    Some(trace.reads)
}

fn definition<'a>(node: &'a Node<'a>) -> Option<(&'a str, &'a [Node<'a>])> {
    let Node::Block(branches) = node else { return None };
    let Branch { head, body, .. } = branches.first().filter(|it| it.keyword == "define")?;
    if let Term::Text(name) = head.commands.first()?.first()? { Some((name, body)) } else { None }
}

/// An assignment may be in a branch that is not taken, so the variable also keeps its earlier meanings.
fn widen<'a>(scope: &mut Scope<'a>, variable: &str, more: &Meaning<'a>) {
    if let Some((_, meaning)) = scope.iter_mut().rfind(|(name, _)| *name == variable) {
        *meaning = Meaning::any_of([std::mem::take(meaning), more.clone()]);
    }
}

impl<'a> Trace<'a> {
    fn trace_nodes(&mut self, nodes: &'a [Node<'a>], scope: &mut Scope<'a>) -> Option<()> {
        if self.nesting + 1 >= MAX_NESTING {
            return None;
        }
        self.nesting += 1;
        for node in nodes {
            match node {
                Node::Action(pipeline) => {
                    let result = self.evaluate(pipeline, scope, false)?;
                    if pipeline.variables.is_empty() {
                        self.use_whole(&[result]);
                    }
                }
                Node::Block(branches) => self.trace_block(branches, scope)?,
            }
        }
        self.nesting -= 1;
        Some(())
    }

    fn trace_block(&mut self, branches: &'a [Branch<'a>], scope: &mut Scope<'a>) -> Option<()> {
        let outside = scope.len();
        for Branch { keyword, head, body } in branches.iter().filter(|it| it.keyword != "define") {
            let dot = self.evaluate(head, scope, *keyword == "range")?;
            let with_head = scope.len();
            if matches!(*keyword, "with" | "range") {
                scope.push(("", dot));
            }
            self.trace_nodes(body, scope)?;
            scope.truncate(with_head);
        }
        scope.truncate(outside);
        Some(())
    }

    /// If `is_loop` is set, the result represents each element of the pipeline's value.
    fn evaluate(&mut self, pipeline: &'a Pipeline<'a>, scope: &mut Scope<'a>, is_loop: bool) -> Option<Meaning<'a>> {
        let mut result = None;
        for (first, rest) in pipeline.commands.iter().filter_map(|command| command.split_first()) {
            let mut arguments: Vec<Meaning<'a>> =
                rest.iter().map(|term| self.look_up(term, scope)).collect::<Option<_>>()?;
            arguments.extend(result);
            let meaning = match first {
                Term::Word(function) if !function.starts_with(['.', '$']) => self.call(function, &arguments)?,
                term => {
                    self.use_whole(&arguments);
                    self.look_up(term, scope)?
                }
            };
            // These functions change their first argument.
            if let (Term::Word("set" | "merge" | "mergeOverwrite"), Some(Term::Word(variable))) = (first, rest.first())
            {
                widen(scope, variable, &meaning);
            }
            result = Some(self.charge_work(meaning)?);
        }
        let result = self.select_fields(result.unwrap_or_default(), is_loop.then_some(ANY))?;
        match pipeline.variables.split_last() {
            Some((last, keys)) if pipeline.declares => {
                scope.extend(keys.iter().map(|key| (*key, Meaning::default())).chain([(*last, result.clone())]));
            }
            Some((last, _)) => widen(scope, last, &result),
            None => {}
        }
        Some(result)
    }

    fn look_up(&mut self, term: &'a Term<'a>, scope: &mut Scope<'a>) -> Option<Meaning<'a>> {
        match term {
            Term::Text(text) => Some(Meaning { text: Some(text), ..Meaning::default() }),
            Term::Group(pipeline, fields) => {
                self.nesting += 1;
                let inner = self.evaluate(pipeline, scope, false)?;
                self.nesting -= 1;
                self.select_fields(inner, [*fields])
            }
            Term::Word(word) => {
                let (variable, fields) = word.split_once('.').unwrap_or((word, ""));
                let found = scope.iter().rfind(|(name, _)| *name == variable);
                self.select_fields(found.map(|(_, meaning)| meaning.clone()).unwrap_or_default(), [fields])
            }
        }
    }

    /// Looks up these names in `meaning`, one within the other. Each name may have several segments.
    fn select_fields(
        &mut self,
        mut meaning: Meaning<'a>,
        names: impl IntoIterator<Item = &'a str>,
    ) -> Option<Meaning<'a>> {
        for name in names.into_iter().flat_map(|names| names.split('.')).filter(|name| !name.is_empty()) {
            let step = |(location, mut value): (Path, Path)| match location.split_first() {
                Some((first, rest)) => (first == name || first == ANY || name == ANY).then(|| (rest.to_vec(), value)),
                None => {
                    value.push(name.to_owned());
                    self.reads.named.insert(value.clone());
                    Some((location, value))
                }
            };
            let values = meaning.values.into_iter().filter_map(step).collect();
            meaning = self.charge_work(Meaning { values, text: None })?;
        }
        self.charge_work(meaning)
    }

    /// Adds the size of `meaning` to the work done, and passes it through. Returns `None` once the work limit is reached.
    fn charge_work(&mut self, meaning: Meaning<'a>) -> Option<Meaning<'a>> {
        self.work += meaning.values.iter().map(|(location, value)| location.len() + value.len()).sum::<usize>() + 1;
        (self.work < MAX_WORK).then_some(meaning)
    }

    fn call(&mut self, function: &str, arguments: &[Meaning<'a>]) -> Option<Meaning<'a>> {
        let entry = |pair: &[Meaning<'a>]| Some(pair.get(1)?.under(pair.first()?.as_name()));
        match (function, arguments) {
            ("dict", _) => return Some(Meaning::any_of(arguments.chunks(2).filter_map(entry))),
            ("list", _) => return Some(Meaning::any_of(arguments.to_vec()).under(ANY)),
            ("set", [map, pair @ ..]) => return Some(Meaning::any_of(entry(pair).into_iter().chain([map.clone()]))),
            ("index" | "get", [map, names @ ..]) | ("dig", [names @ .., _, map]) => {
                return self.select_fields(map.clone(), names.iter().map(Meaning::as_name));
            }
            _ if PASS_ON.contains(&function) => return Some(Meaning::any_of(arguments.to_vec())),
            ("hasKey", [map, name]) => drop(self.select_fields(map.clone(), name.text)?),
            ("include" | "template", [name, argument]) => self.include(name.as_name(), argument)?,
            // The second argument is the whole chart, for a template that the user wrote.
            ("tpl", [text, _]) => self.use_whole(std::slice::from_ref(text)),
            _ if ONLY_TEST.contains(&function) => {}
            _ => self.use_whole(arguments),
        }
        Some(Meaning::default())
    }

    fn include(&mut self, name: &'a str, argument: &Meaning<'a>) -> Option<()> {
        match self.defined.get(name).copied().filter(|_| !self.calls.contains(&name)) {
            Some(nodes) => {
                self.calls.push(name);
                self.trace_nodes(nodes, &mut vec![("", argument.clone()), ("$", argument.clone())])?;
                self.calls.pop();
            }
            // A computed name refers to a file, for example to compute a checksum. Every file is traced anyway.
            None if name == ANY && argument.values.iter().all(|(_, value)| value.is_empty()) => {}
            None => self.use_whole(std::slice::from_ref(argument)),
        }
        Some(())
    }

    /// Records that the chart reads these values together with everything nested in them.
    fn use_whole(&mut self, meanings: &[Meaning<'a>]) {
        self.reads.whole.extend(meanings.iter().flat_map(|it| &it.values).map(|(_, value)| value.clone()));
    }
}
