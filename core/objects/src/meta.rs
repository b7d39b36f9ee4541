use std::borrow::Cow;

use serde::{Deserialize, Deserializer};

use crate::Message;
use crate::object::TypeMeta;
use crate::value::{Field, Value};

pub(crate) const METADATA: Field = Field(1, "metadata");
pub(crate) const LABELS: Field = Field(11, "labels");
pub(crate) const ANNOTATIONS: Field = Field(12, "annotations");

const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";

/// The metadata that is needed for every object. The rest is read on demand.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Meta<'a> {
    /// The raw bytes. Kubernetes names never contain escape sequences.
    pub name: &'a [u8],
    pub namespace: &'a [u8],
    /// The deletion timestamp, in seconds since 1970. If set, the object is waiting for its finalizers, or for its grace period to end
    /// at that time.
    #[serde(rename = "deletionTimestamp", deserialize_with = "seconds")]
    pub gone_by: Option<u64>,
    #[serde(rename = "ownerReferences", deserialize_with = "first", borrow)]
    pub owner: Option<Owner<'a>>,
    #[serde(rename = "managedFields", borrow)]
    managers: Vec<Manager<'a>>,
    #[serde(borrow)]
    annotations: Annotations<'a>,
    #[serde(skip)]
    pub(crate) object: Option<Value<'a>>,
}

/// The first owner.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct Owner<'a> {
    pub kind: &'a [u8],
    pub name: &'a [u8],
}

/// Who wrote some of an object's fields, and in which version of its API.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct Manager<'a> {
    #[serde(rename = "manager")]
    pub name: &'a [u8],
    #[serde(rename = "apiVersion")]
    pub api_version: &'a [u8],
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
struct Annotations<'a> {
    #[serde(rename = "kubectl.kubernetes.io/last-applied-configuration", borrow)]
    last_applied: Cow<'a, [u8]>,
}

fn seconds<'de, D: Deserializer<'de>>(json: D) -> Result<Option<u64>, D::Error> {
    let time = Option::<jiff::Timestamp>::deserialize(json)?;
    Ok(time.and_then(|time| u64::try_from(time.as_second()).ok()))
}

fn first<'de: 'a, 'a, D: Deserializer<'de>>(json: D) -> Result<Option<Owner<'a>>, D::Error> {
    Ok(Vec::deserialize(json)?.first().copied())
}

impl<'a> Meta<'a> {
    /// Numbers of fields: `ObjectMeta` in `k8s.io/apimachinery/pkg/apis/meta/v1/generated.proto`.
    pub(crate) fn in_protobuf(metadata: &'a [u8]) -> Self {
        let mut meta = Self::default();
        for field in Message(metadata) {
            match field {
                (1, name) => meta.name = name.raw(),
                (3, namespace) => meta.namespace = namespace.raw(),
                (9, time) => {
                    let seconds = time.get(Field(1, "seconds")).map_or(0, Value::number);
                    meta.gone_by = Some(u64::try_from(seconds).unwrap_or(0));
                }
                (12, Value::Bytes(annotation)) if Message(annotation).text(1) == LAST_APPLIED.as_bytes() => {
                    meta.annotations.last_applied = Message(annotation).text(2).into();
                }
                (13, Value::Bytes(owner)) if meta.owner.is_none() => {
                    meta.owner = Some(Owner { kind: Message(owner).text(1), name: Message(owner).text(3) });
                }
                (17, Value::Bytes(manager)) => {
                    let (name, api_version) = (Message(manager).text(1), Message(manager).text(3));
                    meta.managers.push(Manager { name, api_version });
                }
                _ => {}
            }
        }
        meta
    }

    /// The field managers that have written the object.
    pub fn managers(&self) -> impl Iterator<Item = &Manager<'a>> {
        self.managers.iter()
    }

    /// Calls `visit` with the API version and kind that were last passed to `kubectl apply`.
    pub fn last_applied(&self, visit: impl FnOnce(&[u8], &[u8])) {
        if let Ok(TypeMeta { api_version, kind }) = serde_json::from_slice(&self.annotations.last_applied) {
            visit(api_version.as_bytes(), kind.as_bytes());
        }
    }

    /// Calls `each` for every label.
    pub fn labels(&self, each: impl FnMut(&[u8], Value<'a>)) {
        if let Some(metadata) = self.object.and_then(|object| object.get(METADATA)) {
            metadata.pairs(LABELS, each);
        }
    }

    /// The value of the label with this name.
    #[must_use]
    pub fn label(&self, name: &str) -> Option<&'a [u8]> {
        self.object?.get(METADATA)?.pair(LABELS, name).map(Value::raw)
    }

    /// Whether it has an annotation of that name.
    #[must_use]
    pub fn is_annotated(&self, name: &str) -> bool {
        self.object.and_then(|object| object.get(METADATA)?.pair(ANNOTATIONS, name)).is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_seconds_since_1970() {
        for (json, expected) in [
            (r#""1970-01-01T00:00:00Z""#, Some(0)),
            (r#""2000-02-29T23:59:59Z""#, Some(951_868_799)),
            (r#""2026-11-23T17:13:08Z""#, Some(1_795_453_988)),
            (r#""2026-11-23T17:13:08.123456Z""#, Some(1_795_453_988)),
            ("null", None),
            (r#""0000-01-01T00:00:00Z""#, None),
        ] {
            let metadata = format!(r#"{{"deletionTimestamp":{json}}}"#);
            assert_eq!(serde_json::from_str::<Meta<'_>>(&metadata).unwrap().gone_by, expected, "{json}");
        }
    }
}
