use std::fmt;

use belay_facts::K3sVersion;

use super::build::{Build, Etcd};

/// For each minor of etcd 3, the oldest version that can be upgraded to it. Before 3.5.26, an upgrade to 3.6 can bring removed
/// members back (<https://etcd.io/blog/2025/zombie_members_upgrade/>). An upgrade to 3.7 needs at least 3.6.11
/// (<https://etcd.io/docs/v3.7/upgrades/upgrade_3_7/>).
const ETCD_UPGRADE_MINIMUMS: [(u32, Etcd); 2] = [(6, Etcd(3, 5, 26)), (7, Etcd(3, 6, 11))];

/// The oldest minor of etcd 3 in the release tables. An upgrade to it is allowed from an unknown etcd version, which cannot be
/// newer.
const OLDEST_ETCD_MINOR: u32 = 5;

/// The reason why a direct upgrade is not safe. Its message describes the release to upgrade to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Obstacle<'a> {
    Bad(&'a str),
    Backwards { from: &'a K3sVersion, to: &'a K3sVersion },
    Minors { from: &'a K3sVersion, to: &'a K3sVersion },
    EtcdUnknown { tag: &'a K3sVersion },
    EtcdBackwards { from: Etcd, to: Etcd },
    EtcdStep { from: Option<Etcd>, to: Etcd, least: Option<Etcd> },
}

impl Obstacle<'_> {
    /// Whether the target itself is the problem, so that no other upgrade path can reach it.
    pub(super) const fn is_final(&self) -> bool {
        matches!(self, Self::Bad(_) | Self::Backwards { .. })
    }
}

/// Returns the reason why a direct upgrade is not safe, if any. `etcd` says whether the server uses embedded etcd.
pub(super) fn obstacle<'a>(from: &'a Build, to: &'a Build, etcd: bool) -> Option<Obstacle<'a>> {
    if to.tag <= from.tag {
        return Some(Obstacle::Backwards { from: &from.tag, to: &to.tag });
    }
    if let Some(why) = &to.bad {
        return Some(Obstacle::Bad(why));
    }
    if to.tag.major != from.tag.major || to.tag.minor > from.tag.minor.saturating_add(1) {
        return Some(Obstacle::Minors { from: &from.tag, to: &to.tag });
    }
    if etcd { etcd_obstacle(from, to) } else { None }
}

fn etcd_obstacle<'a>(from: &Build, to: &'a Build) -> Option<Obstacle<'a>> {
    let Some(new) = to.etcd else { return Some(Obstacle::EtcdUnknown { tag: &to.tag }) };
    let Etcd(new_major, new_minor, _) = new;
    let new_series = (new_major, new_minor);
    let least = ETCD_UPGRADE_MINIMUMS.iter().find(|(minor, _)| (3, *minor) == new_series).map(|(_, least)| *least);
    let is_next_series = |Etcd(major, minor, _): Etcd| (major, minor.saturating_add(1)) == new_series;
    match from.etcd {
        // The target's etcd version is only a lower bound, so the actual version may be any later one.
        Some(old) if new < old && to.is_etcd_inherited => None,
        Some(old) if new < old => Some(Obstacle::EtcdBackwards { from: old, to: new }),
        Some(Etcd(major, minor, _)) if (major, minor) == new_series => None,
        Some(old) if least.is_some_and(|least| old >= least) => None,
        // Belay knows of no upgrade requirements for an etcd minor that is newer than its tables.
        Some(old) if least.is_none() && is_next_series(old) && new_minor > OLDEST_ETCD_MINOR => None,
        None if new_series == (3, OLDEST_ETCD_MINOR) => None,
        old => Some(Obstacle::EtcdStep { from: old, to: new, least }),
    }
}

impl fmt::Display for Obstacle<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Bad(why) => f.write_str(why),
            Self::Backwards { from, to } => write!(f, "{to} is older than {from}, so this is not an upgrade"),
            Self::Minors { from, to } => write!(
                f,
                "{to} is {} minor versions newer than {from}, and Kubernetes does not support skipping one",
                to.minor.saturating_sub(from.minor)
            ),
            Self::EtcdUnknown { tag } => write!(f, "Belay does not know which etcd {tag} contains"),
            Self::EtcdBackwards { from, to } => {
                write!(f, "its etcd {to} is older than {from}, and etcd cannot be downgraded")
            }
            Self::EtcdStep { from, to, least } => {
                match from {
                    Some(from) => write!(f, "etcd {from} must not be upgraded to {to} directly")?,
                    None => write!(f, "it contains etcd {to}, and the previous etcd version is unknown")?,
                }
                match least {
                    Some(least) => write!(f, ": 3.{} needs {least} or later before it", to.1),
                    None => write!(f, ": Belay does not know which versions may come before 3.{}", to.1),
                }
            }
        }
    }
}
