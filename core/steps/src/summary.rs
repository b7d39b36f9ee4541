use serde::{Deserialize, Serialize};

/// The proof of a step of which no later one needs anything.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Summary {
    pub says: String,
}
