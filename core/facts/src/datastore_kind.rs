//! The kinds of datastores, and the facts about an external datastore.

use serde::{Deserialize, Serialize};

use crate::DatastoreFacts;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DatastoreKind {
    Sqlite,
    /// Embedded in K3s.
    Etcd,
    /// A datastore that Belay does not read from this node. Applies to agents, to servers that run only the control plane, and to
    /// kinds that Belay does not know.
    External,
    Postgres,
    /// Includes MariaDB.
    Mysql,
    ExternalEtcd,
}

impl DatastoreKind {
    /// Whether K3s stores the datastore's files on the node.
    #[must_use]
    pub const fn is_embedded(self) -> bool {
        matches!(self, Self::Sqlite | Self::Etcd)
    }

    /// Whether it is kine's table in a database server.
    #[must_use]
    pub const fn is_sql_server(self) -> bool {
        matches!(self, Self::Postgres | Self::Mysql)
    }

    /// The embedded kind whose format a backup uses to store this datastore.
    #[must_use]
    pub const fn stored_as(self) -> Self {
        match self {
            Self::Sqlite | Self::Postgres | Self::Mysql => Self::Sqlite,
            Self::Etcd | Self::ExternalEtcd => Self::Etcd,
            Self::External => Self::External,
        }
    }

    /// The file of the datastore within a backup.
    #[must_use]
    pub const fn stored_name(self) -> &'static str {
        if matches!(self.stored_as(), Self::Etcd) { "datastore/snapshot.db" } else { "datastore/state.db" }
    }
}

/// A database outside of K3s, as reported by its client on this node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExternalFacts {
    /// `postgres`, `mysql` or `external-etcd`.
    pub kind: DatastoreKind,
    /// Its hosts and its name, without credentials.
    pub address: String,
    /// The version of the database server; `None` if it did not respond.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// A sentence that names the client and its packages; `None` if the node has it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub missing_client: Option<String>,
    /// Why the cluster's data could not be read; `None` if it could.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
    /// The permissions that a restore needs and that the K3s database user lacks.
    #[serde(default)]
    pub lacks: Vec<String>,
    /// The addresses of the API servers that hold a lease in kine's table, including those without a Node.
    #[serde(default)]
    pub api_servers: Vec<String>,
    /// How many more writes the table can accept if its ids have 32 bits, as before March 2024; `None` if they have 64.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ids_left: Option<u64>,
    /// `KINE_SCHEMA_MIGRATION` in the environment of K3s; `None` if it requests no migration.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub schema_migration: Option<u64>,
    /// A new connection reused an existing session, as happens with PgBouncer.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub behind_pooler: bool,
    /// The settings of the database server that kine does not support, as `NAME=VALUE`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unsupported: Vec<String>,
    /// The IP addresses of its host, if it has only one host. A socket counts as 127.0.0.1.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub host_addresses: Vec<String>,
}

impl ExternalFacts {
    /// The `problem` of a database that was too slow. Stored facts have this text and a rule compares it, so it must not change.
    pub const TIMED_OUT: &str = "it did not answer in time";
}

impl DatastoreFacts {
    /// The size of a rollback copy: the datastore, and the other files of `server/`.
    #[must_use]
    pub fn size_of_copy(&self) -> u64 {
        self.size.saturating_add(self.other_files.unwrap_or(0))
    }

    /// The kind that plans and backups show. It distinguishes external datastores; the field `kind` does not, because scripts and
    /// rules depend on its values.
    #[must_use]
    pub fn exact_kind(&self) -> DatastoreKind {
        self.external.as_ref().map_or(self.kind, |external| external.kind)
    }
}
