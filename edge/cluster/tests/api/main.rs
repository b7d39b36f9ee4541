//! Tests the crate against a real TLS server in this process: trust, the prober, and all requests against a small fake
//! API.

#[cfg(test)]
mod api_view;
#[cfg(test)]
mod authority;
#[cfg(test)]
mod exchange;
#[cfg(test)]
mod fake_cluster;
#[cfg(test)]
mod kubeconfig;
#[cfg(test)]
mod operators;
#[cfg(test)]
mod probe;
#[cfg(test)]
mod questions;
#[cfg(test)]
mod rights;
#[cfg(test)]
mod server;
#[cfg(test)]
mod trust;
