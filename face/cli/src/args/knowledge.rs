use belay_releases::Origin;
use clap::Subcommand;

#[derive(Clone, Debug, clap::Args)]
pub struct KnowledgeArgs {
    #[command(subcommand)]
    pub verb: KnowledgeCommand,
}

#[derive(Clone, Debug, Subcommand)]
pub enum KnowledgeCommand {
    /// Install a signed bundle of newer risks
    ///
    /// The signature lies beside the bundle, with the same name and `.minisig` at its end. A bundle with the signature
    /// of the Belay project can add, replace and withdraw risks. A bundle with the signature of your own key (--key)
    /// can only add some. Belay refuses every other bundle and then changes nothing.
    Update(KnowledgeUpdateArgs),
    /// Show the date, the signer and the size of the knowledge in use, and whether it is old
    Show,
    /// Remove the installed bundles; Belay then uses only the knowledge that it was built with
    Remove,
}

#[derive(Clone, Debug, clap::Args)]
pub struct KnowledgeUpdateArgs {
    /// The bundle: a file or an https address
    #[arg(long, alias = "from", value_name = "FILE|URL")]
    pub bundle: Origin,
    /// A public minisign key that you trust: the word that begins with RW, or its file (minisign.pub)
    #[arg(long, value_name = "FILE|RW...")]
    pub key: Option<String>,
    /// Install the bundle even if a newer one with the same key is installed
    #[arg(long)]
    pub allow_older: bool,
}
