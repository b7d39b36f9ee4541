use serde::Deserialize;

use crate::{Message, Meta, Value};

/// The prefix of an object in protobuf format (`runtime/serializer/protobuf`).
const MAGIC: &[u8] = b"k8s\0";
/// The prefix of a value that the API server has encrypted (`storage/value/encrypt/envelope`).
const ENCRYPTED: &[u8] = b"k8s:enc:";

/// The limit for an API group with its version, or for a kind. Kubernetes allows only shorter ones.
const MAX_NAME_BYTES: usize = 512;

/// The maximum size of a JSON object, in bytes. The API server accepts 3 MiB per request, and a larger object could take several times
/// its size in memory.
const MAX_JSON_BYTES: usize = 4 * 1024 * 1024;

/// An object as the datastore stores it.
#[derive(Clone, Debug)]
pub struct Object<'a> {
    /// The version that it is stored in: `apps/v1`.
    pub api_version: &'a str,
    pub kind: &'a str,
    meta: Meta<'a>,
    body: Value<'a>,
}

/// Why a value cannot be decoded as an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Undecoded {
    /// The apiserver encrypted it.
    Encrypted,
    /// The value is not an object, or has an unknown format.
    Foreign,
}

impl<'a> Object<'a> {
    /// Decodes the API version and kind of a value from the datastore. The rest is read on demand.
    ///
    /// # Errors
    /// If the value is encrypted, or is not an object.
    pub fn decode(value: &'a [u8]) -> Result<Self, Undecoded> {
        let object = match value.strip_prefix(MAGIC) {
            Some(message) => Self::proto(message),
            None if value.starts_with(ENCRYPTED) => return Err(Undecoded::Encrypted),
            None => Self::json(value),
        };
        let is_name = |text: &str| !text.is_empty() && text.len() <= MAX_NAME_BYTES;
        object.filter(|object| is_name(object.api_version) && is_name(object.kind)).ok_or(Undecoded::Foreign)
    }

    /// Decodes the `runtime.Unknown` envelope, and keeps its content as bytes.
    fn proto(message: &'a [u8]) -> Option<Self> {
        let (type_meta, raw) = (Message(message).text(1), Message(message).text(2));
        if raw.is_empty() {
            return None;
        }
        let text = |field| std::str::from_utf8(Message(type_meta).text(field)).ok();
        let mut meta = Meta::in_protobuf(Message(raw).text(1));
        let body = Value::Bytes(raw);
        meta.object = Some(body);
        Some(Self { api_version: text(1)?, kind: text(2)?, meta, body })
    }

    fn json(value: &'a [u8]) -> Option<Self> {
        let text = std::str::from_utf8(value).ok().filter(|text| text.len() <= MAX_JSON_BYTES)?;
        // An object with malformed metadata is still an object.
        let bare = |TypeMeta { api_version, kind }| Written { api_version, kind, metadata: Meta::default() };
        let written = serde_json::from_str(text).or_else(|_| serde_json::from_str(text).map(bare));
        let Written { api_version, kind, metadata: mut meta } = written.ok()?;
        let body = Value::Json(text);
        meta.object = Some(body);
        Some(Self { api_version, kind, meta, body })
    }

    /// Encodes the object as protobuf for the API, in this namespace and without its UID. Returns `None` if it is stored as JSON.
    #[must_use]
    pub fn protobuf_in(&self, namespace: &str) -> Option<Vec<u8>> {
        let Value::Bytes(raw) = self.body else { return None };
        let field = |number: u8, parts: &[&[u8]]| {
            let (mut head, content) = (vec![number << 3 | 2], parts.concat());
            buffa::encoding::encode_varint(content.len() as u64, &mut head);
            [head, content].concat()
        };
        // Protobuf merges a message that comes twice, and the later fields win.
        let metadata = field(1, &[&field(3, &[namespace.as_bytes()]), &field(5, &[])]);
        let type_meta = field(1, &[&field(1, &[self.api_version.as_bytes()]), &field(2, &[self.kind.as_bytes()])]);
        Some([MAGIC, &type_meta, &field(2, &[raw, &metadata])].concat())
    }

    #[must_use]
    pub fn meta(&self) -> &Meta<'a> {
        &self.meta
    }

    /// The whole object, including its metadata.
    #[must_use]
    pub fn body(&self) -> Value<'a> {
        self.body
    }
}

/// The API version and kind of a JSON object, regardless of the order of its fields.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct TypeMeta<'a> {
    pub api_version: &'a str,
    pub kind: &'a str,
}

/// The fields that Belay reads from every JSON object, in a single pass.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Written<'a> {
    api_version: &'a str,
    kind: &'a str,
    #[serde(borrow, default)]
    metadata: Meta<'a>,
}
