//! Requests the sites that the cluster publishes, as their users do.
//!
//! `client` sends one request, `endpoints` finds the way to a load balancer, and `watch` repeats all of them during a run. The gate `routes` decides what the answers
//! mean.

pub mod client;
pub mod endpoints;
mod history;
pub mod own_cluster;
mod pace;
pub mod watch;
