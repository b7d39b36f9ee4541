//! Reads the facts of a node and the report of a run.

pub mod facts;
pub mod held;
pub mod report;
pub mod stored_copy;
