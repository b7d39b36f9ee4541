//! Gathers the facts of a node and its cluster.

pub(crate) mod admin_api;
pub(crate) mod coming_up;
pub(crate) mod gather;
pub(crate) mod objects;
pub(crate) mod plan_reads;
pub(crate) mod read_error;
pub(crate) mod retry;
pub mod traces;
pub(crate) mod work;
