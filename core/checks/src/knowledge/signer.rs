use serde::Serialize;

/// The key that signed a bundle.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, derive_more::Display)]
#[serde(rename_all = "kebab-case", tag = "signer", content = "key")]
pub enum Signer {
    /// The project's own key, which every build contains.
    #[display("Belay's own key")]
    Project,
    /// Another key that the user trusts, with its id.
    #[display("the key {_0}")]
    Other(String),
}
