//! Reads the embedded etcd of K3s from its files: the bbolt pages, the key-value store, the write-ahead log and the members.
//!
//! Only `client` and `health` need etcd to be running. The module also performs two kinds of write: it raises the revision of a database
//! that is not in use, and it creates the files of a member that is restored from a snapshot.

mod backwards;
mod bolt;
mod client;
mod commit;
mod health;
mod members;
mod message;
mod page;
mod restored_member;
mod segment;
mod snapshot;
mod store;
mod tail;
mod wal;

#[cfg(test)]
pub(crate) mod fixture;
#[cfg(test)]
mod seeds;
#[cfg(test)]
mod tests;

#[cfg(feature = "fuzzing")]
pub(crate) use bolt::seal;
pub use bolt::{Bolt, BoltError, Bucket};
pub(crate) use client::ask_content;
#[cfg(feature = "fuzzing")]
pub(crate) use health::told;
#[cfg(feature = "fuzzing")]
pub(crate) use members::facts_in_database;
pub(crate) use members::{basic_facts, content, facts};
pub use page::{Leaf, Page};
pub(crate) use restored_member::{Founders, RestoredMember, peer_addresses};
pub(crate) use segment::LENGTH as SEGMENT;
pub use snapshot::check_trailer;
pub(crate) use snapshot::{SnapshotDirs, remove_left_snapshots, save, save_stopped};
pub(crate) use store::DATABASE;
pub use store::{Store, StoreError, raise_revision};
pub use tail::WalError;

fn array<const N: usize>(bytes: &[u8], at: usize) -> Option<[u8; N]> {
    bytes.get(at..at.checked_add(N)?)?.try_into().ok()
}

fn le_u16(bytes: &[u8], at: usize) -> Option<u16> {
    array(bytes, at).map(u16::from_le_bytes)
}

fn le_u32(bytes: &[u8], at: usize) -> Option<u32> {
    array(bytes, at).map(u32::from_le_bytes)
}

fn le_u64(bytes: &[u8], at: usize) -> Option<u64> {
    array(bytes, at).map(u64::from_le_bytes)
}

fn be_u64(bytes: &[u8], at: usize) -> Option<u64> {
    array(bytes, at).map(u64::from_be_bytes)
}
