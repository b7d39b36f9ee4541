use belay_releases::Origin;
use clap::Subcommand;

#[derive(Clone, Debug, clap::Args)]
pub struct KnowledgeArgs {
    #[command(subcommand)]
    pub verb: KnowledgeCommand,
}

#[derive(Clone, Debug, Subcommand)]
pub enum KnowledgeCommand {
    /// Install a signed knowledge bundle with newer rules and release data
    ///
    /// The signature must be next to the bundle, with the same name plus `.minisig`. A bundle signed by the Belay
    /// project can add, replace and withdraw entries. A bundle signed with your own key (--key) can only add entries.
    /// Any other bundle is rejected, and nothing is changed.
    Update(KnowledgeUpdateArgs),
    /// Show the date, signer and size of the knowledge in use, and whether it is outdated
    Show,
    /// Remove the installed bundles; Belay then uses only its built-in knowledge
    Remove,
}

#[derive(Clone, Debug, clap::Args)]
pub struct KnowledgeUpdateArgs {
    /// The bundle: a file or an HTTPS URL
    #[arg(long, alias = "from", value_name = "FILE|URL")]
    pub bundle: Origin,
    /// A minisign public key that you trust: the key itself (it starts with RW), or its file (minisign.pub)
    #[arg(long, value_name = "FILE|RW...")]
    pub key: Option<String>,
    /// Install the bundle even if a newer one with the same key is installed
    #[arg(long)]
    pub allow_older: bool,
}
