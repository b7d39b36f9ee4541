use std::sync::OnceLock;

use cel::Value;

use crate::findings::error::KnowledgeError;
use crate::findings::subject::Subject;
use crate::rules::predicate::Predicate;
use crate::rules::replaced_subjects::ReplacedSubjects;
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

    /// Evaluates the expression. The result is empty if it needs a fact that is missing. `replaced` is the evidence of the
    /// embedded rule, if a bundle's rule has replaced that.
    pub(crate) fn evaluate(&self, situation: &Situation<'_>, replaced: Option<&Self>) -> EvidenceItems {
        let compiled = self.compiled.get_or_init(|| Predicate::compile("", &self.source).ok());
        let mut items = EvidenceItems::default();
        if let Some(Ok(value)) = compiled.as_ref().map(|expression| expression.value(situation)) {
            let replaced = replaced.map(|evidence| evidence.evaluate(situation, None).subjects);
            items.add(&value, &mut ReplacedSubjects::new(replaced.unwrap_or_default()));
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
    fn add(&mut self, value: &Value, replaced: &mut ReplacedSubjects) {
        if let Value::List(elements) = value {
            elements.iter().for_each(|element| self.add(element, replaced));
        } else if let Value::Map(_) = value
            && let Ok(Ok(subject)) = value.json().map(serde_json::from_value::<Subject>)
        {
            self.texts.push(subject.seen.clone());
            self.subjects.push(subject);
        } else {
            let texts = value_in_words(value);
            self.subjects
                .extend(texts.iter().filter_map(|text| replaced.take(text).or_else(|| Subject::from_text(text))));
            self.texts.extend(texts);
        }
    }
}
