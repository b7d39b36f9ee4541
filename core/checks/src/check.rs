//! Evaluates every rule over the facts and collects the findings.

pub(crate) mod advisories;
pub(crate) mod api_view;
pub(crate) mod ask_rules;
pub(crate) mod baseline;
pub(crate) mod download;
pub(crate) mod later_hops;
pub(crate) mod space;
pub(crate) mod table;
pub(crate) mod unread;
pub(crate) mod variables;
