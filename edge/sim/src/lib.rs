//! Runs the real engine, planner and journal on simulated nodes, disks, clocks and links, with simulated clients.
//!
//! This crate owns the fault model, the schedules, and the invariants that every schedule is checked against. One `u64`
//! determines a schedule completely, so its seed repeats it byte for byte. The simulated helper and runner are twins of
//! the real code, and each of them names its original. Everything that decides or writes a journal is the real code.

mod campaign;
mod coordinator;
mod datastore;
mod dice;
mod helper;
mod invariant;
mod mutants;
mod node_run;
pub mod places;
mod platter;
mod schedule;
mod shape;
mod sim_disk;
mod simulated_node;
mod station;
mod story;
mod world;

pub use campaign::{Campaign, Coverage};
pub use dice::Dice;
pub use invariant::{Invariant, Violation};
pub use mutants::{Killed, MUTANTS, kill_all};
pub use platter::{DiskFault, Group, Platter};
pub use schedule::{Lived, Wish, live};
pub use shape::Shape;
pub use sim_disk::{SimDisk, SimFile, SimLock};
pub use simulated_node::SimulatedNode;
pub use station::{FaultKind, Station};
pub use world::World;
