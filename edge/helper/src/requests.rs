//! What a coordinator can request from a node besides a step, one file for each request.

pub(crate) mod abandon;
pub(crate) mod approve;
pub(crate) mod audit;
pub(crate) mod cluster_facts;
pub(crate) mod config_export;
pub(crate) mod connect;
pub(crate) mod difference;
pub(crate) mod directories;
pub(crate) mod dns_watch;
pub(crate) mod earlier;
pub(crate) mod error_log;
pub(crate) mod etcd;
pub(crate) mod hook;
pub(crate) mod imported;
pub(crate) mod inspect;
pub(crate) mod inventory;
pub(crate) mod load_watch;
pub(crate) mod observe;
pub(crate) mod on_clone;
pub(crate) mod owned_objects;
pub(crate) mod planner;
pub(crate) mod port_watch;
pub(crate) mod prune;
pub(crate) mod read_backup;
pub(crate) mod resolve;
pub(crate) mod under_way;
