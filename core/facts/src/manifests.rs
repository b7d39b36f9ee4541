use serde::{Deserialize, Serialize};

/// A folder of manifests outside the cluster, such as a Git repository or a part of one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ManifestFolder {
    /// As the user specified it.
    pub dir: String,
    /// The number of files that were read, including those without an object.
    pub files: u64,
    pub objects: u64,
    /// Sorted.
    pub apis: Vec<WrittenApi>,
    /// Files that could not be read, so that the APIs in them are unknown. Sorted.
    pub unread: Vec<UnreadFile>,
    /// The Helm charts in the folder that have a `kubeVersion`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub charts: Vec<FolderChart>,
    /// Objects that only name a chart, so that its content is unknown. Their names begin with their kind.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub chart_references: Vec<WrittenPlace>,
    /// The images of its Deployments, StatefulSets and DaemonSets. `workload` is the file and line of the first one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub images: Vec<crate::WorkloadImage>,
}

/// A `Chart.yaml` in a folder.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FolderChart {
    pub file: String,
    /// The line of its `kubeVersion`, 1-based.
    pub line: u32,
    pub name: String,
    pub kube_version: String,
}

/// An API version and kind that objects in a folder use.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct WrittenApi {
    /// Such as `policy/v1beta1`.
    pub api_version: String,
    pub kind: String,
    /// How many objects use it.
    pub count: u64,
    /// The first of these objects, sorted by file and line; at most [`Self::KEPT`].
    pub places: Vec<WrittenPlace>,
}

impl WrittenApi {
    /// The maximum number of places that are kept.
    pub const KEPT: usize = 500;
}

/// One object in a file.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct WrittenPlace {
    /// The path, relative to the directory from which the user specified the folder.
    pub file: String,
    /// The line of its `apiVersion`, 1-based.
    pub line: u32,
    /// Empty if it has no name, or if a template computes the name.
    pub name: String,
    /// The file is a template, which was read line by line. What Helm renders from it is unknown.
    pub template: bool,
}

/// A file, or a part of one, that could not be read.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct UnreadFile {
    pub file: String,
    /// 1-based; 0 if the whole file could not be read.
    pub line: u32,
    pub why: String,
    /// The file was read, but a template computes the API at this line.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub template: bool,
}

impl ManifestFolder {
    /// Whether the folder contains nothing that a check could report.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.objects == 0 && self.unread.is_empty() && self.charts.is_empty() && self.chart_references.is_empty()
    }
}
