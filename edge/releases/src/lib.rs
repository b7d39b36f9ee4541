//! Finds, downloads, verifies and caches releases of K3s. Belay sends a node only what was verified here.

mod answer;
mod archive;
mod build_info;
mod channel;
mod channel_file;
mod channels;
mod charts;
mod contents;
mod download;
mod error;
mod image_list;
mod origin;
mod read;
mod release;
mod sums;
#[cfg(test)]
mod tests;
mod trust;
mod web;

use belay_system::digest_of;

pub use archive::Archive;
pub use channel::{CHANNELS, resolve_channel};
pub use channel_file::{ChannelFileError, read_channel_file};
pub use channels::channels;
pub use contents::{cached_components, cached_contents};
pub use download::Download;
pub use error::ReleaseError;
pub use origin::Location;
pub use origin::{GITHUB, Origin};
pub use read::read_location;
pub use release::{Release, cached_path, fetch, file_name, holds};
pub use trust::{Trust, Witnessed, ask_witness};
