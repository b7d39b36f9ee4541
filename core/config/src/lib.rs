//! Reads K3s' configuration in the same way as K3s does: files, environment and command line.
//!
//! K3s turns `config.yaml` and its drop-ins into flags, inserts them in front of the flags of the command line, and
//! parses the result as one command line (`pkg/configfilearg` of K3s). This crate does the same. The helper reads the
//! files; `core/checks` knows which release understands which flag.

mod command_line;
mod document;
mod encoding;
mod environment;
mod export;
mod files;
mod flags;
mod node_annotations;
mod registries;
mod secrets;
mod value;

pub use command_line::{CommandLine, config_file, program_dir};
pub use encoding::decoded;
pub use environment::keys_from_environment;
pub use export::Export;
pub use files::{ConfigFile, Merged};
pub use flags::{Flag, Kind, flag};
pub use node_annotations::{prefer_reported_values, told};
pub use registries::refusal_of_registries;
pub use secrets::{MASKED, masked, masked_argv};
