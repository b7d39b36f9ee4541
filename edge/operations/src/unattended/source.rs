//! Reads the policy: from its file, or else from the cluster.

use std::path::{Path, PathBuf};

use belay_facts::ErrorCode;
use belay_policy::{PolicySpec, UpgradePolicy, WrongField, line_of, read_policy_file};
use belay_runner::{ClusterError, open_api};

use crate::context::{Context, today};
use crate::error::Error;
use crate::given_file::{ensure_only_owner_writes, read_given};
use crate::plan_inputs::accepted::parse_acceptance;

const USUAL_FILE: &str = "/etc/belay/policy.yaml";
const MANUAL: &str = "docs/manual/policy.md has an example and all keys";

/// A policy as the user wrote it, and where it is stored.
pub struct Source {
    pub spec: PolicySpec,
    location: PolicyLocation,
}

enum PolicyLocation {
    File { path: PathBuf, text: String },
    Object { generation: i64 },
}

impl Source {
    /// An error of kind `Usage` means that the policy is invalid or missing.
    pub async fn read() -> Result<Self, Error> {
        let named = std::env::var_os("BELAY_POLICY").filter(|path| !path.is_empty()).map(PathBuf::from);
        // A dangling symbolic link must not give control of the cluster to whoever can edit the policy object.
        match named.or_else(|| Some(PathBuf::from(USUAL_FILE)).filter(|path| path.symlink_metadata().is_ok())) {
            Some(path) => Self::read_file(&path),
            None => Self::read_object().await,
        }
    }

    fn read_file(path: &Path) -> Result<Self, Error> {
        let text = read_given(path, "the policy", MANUAL).map_err(Error::into_usage)?;
        ensure_only_owner_writes(path, "when Belay stops K3s")?;
        let spec = read_policy_file(&text).map_err(|error| Error::usage(error).with_file(path).with_hint(MANUAL))?;
        Ok(Self { spec, location: PolicyLocation::File { path: path.to_owned(), text } })
    }

    async fn read_object() -> Result<Self, Error> {
        let unanswered = |code: ErrorCode, why: String| {
            Error::refused(
                code,
                format!("there is no policy in {USUAL_FILE}, and the cluster could not be queried for one ({why})"),
            )
            .with_hint(MANUAL)
        };
        let (_link, api) =
            open_api("this node", None).await.map_err(|error| unanswered(error.code(), error.to_string()))?;
        match api.policy_object().await {
            Ok(Some(object)) => {
                Ok(Self { spec: object.spec, location: PolicyLocation::Object { generation: object.generation } })
            }
            Ok(None) => Err(Error::usage(format!(
                "there is no policy: neither {USUAL_FILE} nor the object UpgradePolicy/default"
            ))
            .with_hint(MANUAL)),
            Err(error @ ClusterError::Unreadable { .. }) => Err(Error::usage(error).with_hint(MANUAL)),
            Err(error) => Err(unanswered(error.code(), error.to_string())),
        }
    }

    pub fn name(&self) -> String {
        match &self.location {
            PolicyLocation::File { path, .. } => path.display().to_string(),
            PolicyLocation::Object { .. } => "UpgradePolicy/default".to_owned(),
        }
    }

    /// The `metadata.generation` of the UpgradePolicy object; `None` for a file.
    pub const fn generation(&self) -> Option<i64> {
        match self.location {
            PolicyLocation::Object { generation } => Some(generation),
            PolicyLocation::File { .. } => None,
        }
    }

    pub fn valid_policy(&self, context: &Context) -> Result<UpgradePolicy, Error> {
        let policy = UpgradePolicy::of_spec(&self.spec, jiff::tz::db()).map_err(|wrong| self.refusal(&wrong))?;
        for (field, entry) in policy.accepted_on(today()) {
            parse_acceptance(entry, "", &context.known()?.knowledge)
                .map_err(|error| self.refusal(&field.wrong(error.message)))?;
        }
        Ok(policy)
    }

    fn refusal(&self, wrong: &WrongField) -> Error {
        let line = match &self.location {
            PolicyLocation::File { text, .. } => format!("line {}: ", line_of(text, wrong.field)),
            PolicyLocation::Object { .. } => String::new(),
        };
        Error::usage(format!("{}: {line}{wrong}", self.name())).with_hint(MANUAL)
    }
}
