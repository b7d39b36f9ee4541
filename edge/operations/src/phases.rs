//! The phases that lead from a request to a plan or a check. Each takes the result of the one before, and returns a type of its
//! own. Only these files add to the facts, so the type says which facts are complete.
//!
//! | phase | reads | upgrade | reboot | rehearsal | check |
//! |---|---|---|---|---|---|
//! | [`resolve`] | the options, and the files that they name | yes | yes | yes | yes |
//! | [`gather`] | the nodes and the API | yes | yes | one server, or a backup | yes |
//! | [`preflight`] | what only a plan needs; refuses blockers | yes | yes | | reports them |
//! | [`download`] | the release | yes | | yes | |
//!
//! The last phase, `plan`, is in each request's file in `planners/`.

pub mod download;
pub mod gather;
pub mod preflight;
pub mod resolve;
