//! How Belay reaches the nodes of a cluster.
//!
//! `options` reads what the user says about them, `route` decides how each is reached, and `reach` logs in to all and
//! proves which node answers.

pub mod facts;
pub mod link;
pub mod options;
pub mod own_address;
pub mod own_key;
pub mod reach;

pub mod inventory;
pub mod problem;
pub mod route;
