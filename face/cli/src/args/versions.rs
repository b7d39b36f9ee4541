use belay_facts::DatastoreKind;
use belay_releases::{CHANNELS, Origin};
use clap::ValueEnum;

#[derive(Clone, Debug, clap::Args)]
pub struct VersionsArgs {
    /// The channel server, or a file with its response
    #[arg(long, value_name = "URL|FILE", default_value = CHANNELS, env = "BELAY_CHANNELS")]
    pub channels: String,
    /// Also show which of the releases are available on this mirror
    #[arg(long, value_name = "URL|DIR", env = "BELAY_MIRROR")]
    pub mirror: Option<Origin>,
    /// List the known issues of this release, and the releases that fix them; works offline
    #[arg(long, value_name = "TAG")]
    pub hazards: Option<String>,
    /// Show the safe upgrade path from this release to the target, with the reason for each hop
    #[arg(long, value_name = "TAG", conflicts_with = "hazards")]
    pub from: Option<String>,
    /// With --from, the target: a tag, or a channel such as stable [default: the newest reachable release]
    #[arg(long, value_name = "TAG|CHANNEL", requires = "from")]
    pub to: Option<String>,
    /// With --from, the cluster's datastore [default: etcd, which has the most constraints]
    #[arg(long, value_enum, requires = "from")]
    pub datastore: Option<Datastore>,
    /// With --from, print the upgrade path for Graphviz: belay versions --from TAG --dot | dot -Tsvg
    #[arg(long, requires = "from")]
    pub dot: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Datastore {
    Sqlite,
    Etcd,
    External,
}

impl From<Datastore> for DatastoreKind {
    fn from(datastore: Datastore) -> Self {
        match datastore {
            Datastore::Sqlite => Self::Sqlite,
            Datastore::Etcd => Self::Etcd,
            Datastore::External => Self::External,
        }
    }
}
