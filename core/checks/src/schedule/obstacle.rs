use std::fmt;

use belay_facts::{K3sVersion, Span};

use super::Freeze;

/// Why an upgrade does not start now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Obstacle {
    TooYoung { release: K3sVersion, age: Span, wanted: Span },
    Paused { until: String },
    RanInThisWindow,
    RanWithinADay,
    Frozen(Freeze),
    OutsideWindow,
    NotApproved,
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::TooYoung { release, age, wanted } => {
                let mut units = [("day", 86_400), ("hour", 3_600), ("minute", 60)].into_iter();
                let (unit, seconds) =
                    units.find(|(_, seconds)| wanted.as_seconds().is_multiple_of(*seconds)).unwrap_or(("second", 1));
                let (age, wanted) = (age.as_seconds() / seconds, wanted.as_seconds() / seconds);
                let plural = if age == 1 { "" } else { "s" };
                write!(f, "{release} was first seen {age} {unit}{plural} ago, the policy requires {wanted}")
            }
            Self::Paused { until } => write!(f, "paused until {until}"),
            Self::RanInThisWindow => f.write_str("a run already took place in this maintenance window"),
            Self::RanWithinADay => f.write_str("the last run started less than a day ago"),
            Self::Frozen(Freeze { to, why: Some(why), .. }) => write!(f, "frozen until {to} ({why})"),
            Self::Frozen(Freeze { to, .. }) => write!(f, "frozen until {to}"),
            Self::OutsideWindow => f.write_str("outside the maintenance window"),
            Self::NotApproved => f.write_str("the plan is not approved"),
        }
    }
}
