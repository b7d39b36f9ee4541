//! Carries out a run: does what the engine decides, and leaves the run open if it cannot go on.

pub(crate) mod abandon;
mod batches;
pub(crate) mod leaving;
mod node_runner;
pub(crate) mod runner;
pub(crate) mod shutdown;
