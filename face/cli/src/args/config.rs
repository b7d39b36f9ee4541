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
    /// Show what the target does with each setting of this node: unchanged, changed default, ignored, fatal or gone
    ///
    /// Settings are K3s' configuration keys, component flags and feature gates. Changes nothing. Exit code 1 if a
    /// setting would keep K3s from starting, or if Belay could not read a configuration file.
    Diff(ConfigDiffArgs),
    /// Propose changes that keep this node's settings working on the target
    ///
    /// Belay only proposes: it changes no file of K3s and no unit. Where a later file can override a setting, Belay
    /// proposes a file for `config.yaml.d`. If a key has to leave its file, Belay proposes a patch. If a flag has to
    /// leave ExecStart, Belay names the line to edit.
    ///
    /// With `--out`, Belay writes the file and the patches below DIR, which must not lie in K3s' own directory. It then
    /// prints the commands that back up the old files and put the new ones in place. The last command is `belay check
    /// --to TAG`. Belay makes patches only if the node's configuration files are on this machine. A patch contains only
    /// the lines that change.
    ///
    /// If a setting has no known successor, Belay names its rule; read it with `belay explain RULE`. Exit code 1 if you
    /// have to decide something, or if Belay could not read a configuration file.
    Fix(ConfigFixArgs),
    /// Write the K3s configuration, unit, registries and manifests of every node into a directory, for Git
    ///
    /// The same configuration always gives the same bytes, so `git diff --exit-code` shows drift. Only settings that are
    /// known to be harmless appear with their values. All else appears as a name and a digest, whose key stays on the node.
    ///
    /// Changes nothing on the nodes, and works with a planner's key. If a node does not answer, Belay writes no file and
    /// ends with exit code 1. The file of a node that you leave out stays as it is.
    Export(ConfigExportArgs),
}

#[derive(Clone, Debug, clap::Args)]
pub struct ConfigExportArgs {
    /// The directory for this cluster. Belay replaces and removes only the files of its earlier exports there
    pub dir: PathBuf,
    #[command(flatten)]
    pub nodes: NodesArgs,
}

#[derive(Clone, Debug, clap::Args)]
pub struct ConfigFixArgs {
    #[command(flatten)]
    pub diff: ConfigDiffArgs,
    /// Write the proposed files below this directory. Belay does not overwrite files that are already there
    #[arg(short = 'o', long, value_name = "DIR")]
    pub out: Option<PathBuf>,
}

#[derive(Clone, Debug, clap::Args)]
pub struct ConfigDiffArgs {
    /// The release to compare with: a tag, or a channel such as stable
    #[arg(long, value_name = "TAG|CHANNEL")]
    pub to: String,
    /// Read the settings from this file, from `belay check --save-facts`, instead of from this node
    #[arg(long, value_name = "FILE")]
    pub facts: Option<PathBuf>,
    /// The server that Belay asks which release a channel such as stable means
    #[arg(long, value_name = "URL", default_value = CHANNELS, env = "BELAY_CHANNELS")]
    pub channels: String,
}
