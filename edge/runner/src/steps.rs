//! Takes each step of a plan: through the helper on the node, or in the coordinator itself.

pub(crate) mod absence;
pub(crate) mod baseline;
pub(crate) mod bring_backup;
pub(crate) mod copy_backup;
pub(crate) mod disturbed;
pub(crate) mod drain;
mod encrypt_backup;
pub(crate) mod gate;
mod helm;
pub(crate) mod hooks;
pub(crate) mod images;
pub(crate) mod kured;
pub(crate) mod move_dns;
pub(crate) mod node_events;
pub(crate) mod on_clone;
pub(crate) mod quorum;
mod reboot;
pub(crate) mod receive_backup;
pub(crate) mod spare_pods;
mod storage;
pub(crate) mod take;
pub(crate) mod vitals;
