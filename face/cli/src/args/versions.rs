use belay_facts::DatastoreKind;
use belay_releases::{CHANNELS, Origin};
use clap::ValueEnum;

#[derive(Clone, Debug, clap::Args)]
pub struct VersionsArgs {
    /// The server to ask about channels, or a file with its answer
    #[arg(long, value_name = "URL|FILE", default_value = CHANNELS, env = "BELAY_CHANNELS")]
    pub channels: String,
    /// Also show which of these releases this mirror has
    #[arg(long, value_name = "URL|DIR", env = "BELAY_MIRROR")]
    pub mirror: Option<Origin>,
    /// List the known faults of this release, and the releases that repair them; needs no network
    #[arg(long, value_name = "TAG")]
    pub hazards: Option<String>,
    /// Show the upgrades, one after the other, that lead safely from this release to the target, and why
    #[arg(long, value_name = "TAG", conflicts_with = "hazards")]
    pub from: Option<String>,
    /// With --from, the target: a tag, or a channel such as stable [default: the newest release that can be reached]
    #[arg(long, value_name = "TAG|CHANNEL", requires = "from")]
    pub to: Option<String>,
    /// With --from, the datastore of the cluster [default: etcd, which has the most conditions]
    #[arg(long, value_enum, requires = "from")]
    pub datastore: Option<Datastore>,
    /// With --from, draw the upgrades for Graphviz: belay versions --from TAG --dot | dot -Tsvg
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
