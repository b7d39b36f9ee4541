use serde::{Deserialize, Serialize};

/// How a server encrypts Secrets in its datastore (`server/cred/encryption-config.json` and `encryption-state.json`).
/// No key is kept here.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct EncryptionFacts {
    /// Such as `aescbc`, `secretbox` and `identity`, in the order of the file. K3s writes with the first one;
    /// `identity` means no encryption. Empty if encryption was never enabled.
    pub providers: Vec<String>,
    /// The stage of a key rotation according to the file: `start`, `prepare`, `rotate`, `reencrypt_request` or
    /// `reencrypt_finished`. While K3s is re-encrypting Secrets, only the annotation on its Node shows this
    /// ([`crate::KubeNode::encryption`]). Empty if there is no state file.
    pub stage: String,
}
