//! Everything before a run: the parts that `check`, `plan`, `apply` and `upgrade` share.

pub mod accepted;
pub mod add_ons;
pub mod backup_place;
pub mod components;
pub mod download;
pub mod findings;
pub mod judge;
pub mod make;
pub mod own_checks;
pub mod preview;
pub mod target;
