use std::sync::OnceLock;

use cel::Value;

use crate::findings::error::KnowledgeError;
use crate::findings::subject::Subject;
use crate::rules::predicate::Predicate;
use crate::rules::situation::{Situation, value_in_words};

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

    /// Evaluates the expression. The result is empty if it needs a fact that is missing.
    pub(crate) fn evaluate(&self, situation: &Situation<'_>) -> EvidenceItems {
        let compiled = self.compiled.get_or_init(|| Predicate::compile("", &self.source).ok());
        let mut items = EvidenceItems::default();
        if let Some(Ok(value)) = compiled.as_ref().map(|expression| expression.value(situation)) {
            items.add(&value);
        }
        items
    }
}

#[derive(Default)]
pub(crate) struct EvidenceItems {
    pub texts: Vec<String>,
    pub subjects: Vec<Subject>,
}

impl EvidenceItems {
    fn add(&mut self, value: &Value) {
        if let Value::List(elements) = value {
            elements.iter().for_each(|element| self.add(element));
        } else if let Value::Map(_) = value
            && let Ok(Ok(subject)) = value.json().map(serde_json::from_value::<Subject>)
        {
            self.texts.push(subject.seen.clone());
            self.subjects.push(subject);
        } else {
            let texts = value_in_words(value);
            self.subjects.extend(texts.iter().filter_map(|text| Subject::from_text(text)));
            self.texts.extend(texts);
        }
    }
}
