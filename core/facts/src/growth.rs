use serde::{Deserialize, Serialize};

use crate::Span;

/// How much the datastore has grown since an older copy of it on the node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Growth {
    /// The current size minus that of the largest copy that is at least a day old; negative if the datastore has
    /// shrunk.
    pub bytes: i64,
    /// The time since that copy was made, at least a day.
    pub over: Span,
}

impl Growth {
    /// Growth in bytes a day; 0 if the datastore has shrunk.
    #[must_use]
    pub fn daily(&self) -> u64 {
        const DAY: u128 = 24 * 60 * 60 * 1000;
        let over = u128::from(self.over.as_millis()).max(1);
        let bytes = u128::try_from(self.bytes).unwrap_or_default();
        u64::try_from(bytes * DAY / over).unwrap_or(u64::MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn growth_is_converted_to_bytes_a_day() {
        let growth = |bytes, hours: u64| Growth { bytes, over: Span::seconds(hours * 3600) }.daily();
        assert_eq!(growth(1000, 24), 1000);
        assert_eq!(growth(1000, 12), 2000);
        assert_eq!(growth(-1000, 12), 0);
        assert_eq!(growth(i64::MAX, 0), u64::MAX);
    }
}
