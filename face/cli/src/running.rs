//! Starts, shows and ends runs: the parts that `upgrade`, `apply`, `resume`, `rollback`, `restore` and others share.

pub mod binaries_back;
pub mod climb;
pub mod clone_source;
pub mod confirm;
pub mod earlier_copy;
pub mod follow;
pub mod held;
pub mod on_clone;
pub mod present;
pub mod run;
pub mod several_servers;
pub mod signals;
pub mod since;
pub mod take_back;
pub mod telling;
pub mod tending;
pub mod weekly;
