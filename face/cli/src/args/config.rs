use std::path::PathBuf;

use belay_releases::CHANNELS;
use clap::Subcommand;

use super::shared::NodesArgs;

#[derive(Clone, Debug, clap::Args)]
pub struct ConfigArgs {
    #[command(subcommand)]
    pub verb: ConfigCommand,
}

#[derive(Clone, Debug, Subcommand)]
pub enum ConfigCommand {
    /// Show how the target release affects each setting of this node: unchanged, changed default, ignored, fatal or
    /// gone
    ///
    /// Settings are K3s configuration keys, component flags and feature gates. Changes nothing. Exit code 1 if a
    /// setting would prevent K3s from starting, or if a configuration file could not be read.
    Diff(ConfigDiffArgs),
    /// Propose changes that keep this node's settings working on the target release
    ///
    /// Belay does not modify any K3s file or systemd unit. If a setting can be overridden, Belay proposes a drop-in
    /// file for `config.yaml.d`. If a key must be removed from its file, Belay proposes a patch. If a flag must be
    /// removed from ExecStart, Belay shows the line to edit.
    ///
    /// With `--out`, Belay writes the drop-in file and the patches under DIR, which must be outside the K3s
    /// configuration directory. It then prints the commands that back up the old files and install the new ones. The
    /// last command is `belay check --to TAG`. Patches are created only if the node's configuration files are on this
    /// machine. A patch contains only the changed lines.
    ///
    /// If a setting has no known replacement, Belay shows the matching rule; read it with `belay explain RULE`. Exit
    /// code 1 if a change needs your decision, or if a configuration file could not be read.
    Fix(ConfigFixArgs),
    /// Export the K3s configuration, systemd unit, registries and manifests of every node to a directory, for Git
    ///
    /// The output is deterministic, so `git diff --exit-code` detects drift. Only settings known not to be sensitive
    /// are exported with their values. All others are exported as a name and a keyed digest; the key stays on the node.
    ///
    /// Changes nothing on the nodes, and works with a planner's SSH key. If a node does not respond, Belay writes no
    /// files and exits with code 1. The file of an excluded node is left unchanged.
    Export(ConfigExportArgs),
}

#[derive(Clone, Debug, clap::Args)]
pub struct ConfigExportArgs {
    /// The directory for this cluster. Belay only replaces or removes files from its own earlier exports
    pub dir: PathBuf,
    #[command(flatten)]
    pub nodes: NodesArgs,
}

#[derive(Clone, Debug, clap::Args)]
pub struct ConfigFixArgs {
    #[command(flatten)]
    pub diff: ConfigDiffArgs,
    /// Write the proposed files under this directory. Existing files are not overwritten
    #[arg(short = 'o', long, value_name = "DIR")]
    pub out: Option<PathBuf>,
}

#[derive(Clone, Debug, clap::Args)]
pub struct ConfigDiffArgs {
    /// The release to compare with: a tag, or a channel such as stable
    #[arg(long, value_name = "TAG|CHANNEL")]
    pub to: String,
    /// Read the settings from this file, written by `belay check --save-facts`, instead of from this node
    #[arg(long, value_name = "FILE")]
    pub facts: Option<PathBuf>,
    /// The channel server, which resolves a channel such as stable to a release
    #[arg(long, value_name = "URL", default_value = CHANNELS, env = "BELAY_CHANNELS")]
    pub channels: String,
}
