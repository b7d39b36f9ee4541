//! Reads and evaluates rules: their expressions in CEL, their texts, and the variables for both.

pub(crate) mod date;
pub(crate) mod evidence;
pub(crate) mod object_condition;
pub(crate) mod predicate;
mod replaced_subjects;
pub(crate) mod rule;
pub(crate) mod situation;
pub(crate) mod template;
