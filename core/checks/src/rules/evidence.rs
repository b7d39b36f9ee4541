use std::sync::OnceLock;

use cel::Value;

use crate::findings::error::KnowledgeError;
use crate::rules::predicate::Predicate;
use crate::rules::situation::Situation;

/// The CEL expression that selects the facts behind a finding.
///
/// The evidence of embedded rules is compiled when it is first needed. This saves half of the time for compiling rules,
/// because a check shows the evidence of only a few.
#[derive(Debug)]
pub(crate) struct Evidence {
    source: String,
    compiled: OnceLock<Option<Predicate>>,
}

impl Evidence {
    /// Compiles the expression now, to find errors in it. Used for rules that are not embedded.
    pub(crate) fn compile(file: &str, source: &str) -> Result<Self, KnowledgeError> {
        let compiled = Some(Predicate::compile(file, source)?).into();
        Ok(Self { source: source.to_owned(), compiled })
    }

    /// Keeps the expression of an embedded rule without compiling it. A test of this crate has compiled it.
    pub(crate) fn embedded(source: &str) -> Self {
        Self { source: source.to_owned(), compiled: OnceLock::new() }
    }

    /// Returns the expression if it is compiled already.
    pub(crate) fn compiled(&self) -> Option<&Predicate> {
        self.compiled.get()?.as_ref()
    }

    /// Evaluates the expression. Returns `None` if it needs a fact that is missing.
    pub(crate) fn value(&self, situation: &Situation<'_>) -> Option<Value> {
        let compiled = self.compiled.get_or_init(|| Predicate::compile("", &self.source).ok());
        compiled.as_ref()?.value(situation).ok()
    }
}
