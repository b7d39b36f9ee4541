//! Kubernetes objects as a datastore has them: decoded as far as facts need, and counted.
//!
//! Owns the two forms of an object at rest (protobuf behind `k8s\0`, and JSON), read through one set of names, and the
//! [`Inventory`](belay_facts::Inventory) that is made of them. Does not own where the bytes come from (edge) nor what the
//! inventory means (checks). For the inventory, nothing of a Secret is read but its metadata and type, and of a release of Helm version and kind of
//! its objects and its chart's name and versions; of annotations only their names and what `kubectl.kubernetes.io/last-applied-configuration` says of version and
//! kind.

mod author;
mod footprint;
mod kinds;
mod message;
mod meta;
mod newest;
mod object;
mod release;
mod release_tally;
mod selectors;
mod tally;
mod value;

#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;

pub use footprint::Footprint;
pub use message::Message;
pub use meta::{Manager, Meta, Owner};
pub use newest::Newest;
pub use object::{Object, Undecoded};
pub use release::named_apis;
pub use release_tally::{HELM_RECORD, ReleaseTally};
pub use tally::Tally;
pub use value::{Field, Fields, Key, Value};
