//! Makes the plan of each kind of request. These files read nodes and releases, and `belay-plan` decides.

pub mod apply;
pub mod backup;
pub mod clone;
mod loss;
pub mod reboot;
pub mod restore;
pub mod rollback;
mod several_servers;
mod split_brain;
pub mod upgrade;
mod volumes;
