//! Tests rules, tables and `check` with the fixtures. All tests are in one program, because linking CEL takes long.

#[cfg(test)]
mod advisories;
#[cfg(test)]
mod advisory_pairs;
#[cfg(test)]
mod agents;
#[cfg(test)]
mod api_users;
#[cfg(test)]
mod api_view;
#[cfg(test)]
mod baseline;
#[cfg(test)]
mod bundle;
#[cfg(test)]
mod check;
#[cfg(test)]
mod clean;
#[cfg(test)]
mod config_diff;
#[cfg(test)]
mod config_fix;
#[cfg(test)]
mod fixture;
#[cfg(test)]
mod golden;
#[cfg(test)]
mod healthy;
#[cfg(test)]
mod knowledge;
#[cfg(test)]
mod kube_version;
#[cfg(test)]
mod newer;
#[cfg(test)]
mod objects;
#[cfg(test)]
mod ordinary;
#[cfg(test)]
mod osv;
#[cfg(test)]
mod route;
#[cfg(test)]
mod rules;
#[cfg(test)]
mod software;
#[cfg(test)]
mod survey;
#[cfg(test)]
mod unread;
