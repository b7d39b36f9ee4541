//! Searches for a safe upgrade path from the running version to a target.

use std::collections::BTreeMap;

use belay_facts::K3sVersion;

use super::build::Build;
use super::obstacle::{Obstacle, obstacle};
use super::{Avoided, CurrentVersion, Hop, NoRoute, Route};
use crate::releases::release::Releases;

/// The running release and all newer ones. An edge between two releases is a safe upgrade.
pub struct ReleaseGraph<'a> {
    releases: &'a Releases,
    from: &'a CurrentVersion,
    start: Build,
    /// Oldest first, including bad releases.
    newer: Vec<Build>,
}

impl<'a> ReleaseGraph<'a> {
    #[must_use]
    pub fn new(releases: &'a Releases, from: &'a CurrentVersion) -> Self {
        let newer = releases.builds().into_iter().filter(|tag| **tag > from.tag);
        let newer = newer.map(|tag| Build::look_up(releases, tag, from.datastore)).collect();
        Self { releases, from, start: Build::start(releases, from), newer }
    }

    /// Finds the upgrade path with the fewest hops. If there are several, it takes the newest release for every hop, because most
    /// fixes are not listed in the tables. No hop skips a Kubernetes minor, breaks etcd's rules about upgrades, has an older component
    /// than the hop before, or is a bad release. A release that is newer than the tables can be a hop if it is the
    /// target, or if Belay has learned that it exists.
    ///
    /// # Errors
    /// If there is no upgrade path. The error has the reason, and the upgrade path to the nearest safe release if there is one.
    pub fn route(&self, to: &K3sVersion) -> Result<Route, Box<NoRoute>> {
        self.find_route(to).map_err(|why| {
            let nearest = self.nearest(to).and_then(|tag| self.find_route(&tag).ok());
            Box::new(NoRoute { as_of: self.releases.as_of, from: self.from.clone(), to: to.clone(), why, nearest })
        })
    }

    /// Returns the newest release that can be reached, or `None` if no upgrade is possible.
    #[must_use]
    pub fn newest(&self) -> Option<&K3sVersion> {
        self.reachable().last().map(|build| &build.tag)
    }

    fn obstacle<'b>(&self, from: &'b Build, to: &'b Build) -> Option<Obstacle<'b>> {
        obstacle(from, to, self.from.has_etcd())
    }

    /// Returns all releases that can be reached, oldest first. Every edge leads to a newer release, so one pass is enough.
    fn reachable(&self) -> Vec<&Build> {
        let mut reached: Vec<&Build> = Vec::new();
        for build in &self.newer {
            let mut from = std::iter::once(&self.start).chain(reached.iter().copied());
            let is_reachable = from.any(|below| self.obstacle(below, build).is_none());
            if is_reachable {
                reached.push(build);
            }
        }
        reached
    }

    /// Counts the hops from each release to `target`. Releases without an upgrade path to the target are omitted.
    fn distances<'b>(&'b self, target: &'b Build) -> BTreeMap<&'b K3sVersion, usize> {
        let mut found: BTreeMap<&K3sVersion, usize> = BTreeMap::from([(&target.tag, 0)]);
        let mut reached = vec![target];
        let below = self.newer.iter().filter(|build| build.tag < target.tag);
        for build in std::iter::once(&self.start).chain(below).rev() {
            let next = reached.iter().filter(|next| self.obstacle(build, next).is_none());
            if let Some(nearest) = next.filter_map(|next| found.get(&next.tag)).min() {
                found.insert(&build.tag, nearest.saturating_add(1));
                reached.push(build);
            }
        }
        found
    }

    fn find_route(&self, to: &K3sVersion) -> Result<Route, String> {
        let mut route = Route {
            as_of: self.releases.as_of,
            from: self.from.clone(),
            to: to.clone(),
            not_at_once: None,
            hops: Vec::new(),
        };
        if *to == self.start.tag {
            return Ok(route);
        }
        let target = Build::look_up(self.releases, to, self.from.datastore);
        let direct_obstacle = self.obstacle(&self.start, &target);
        if let Some(why) = direct_obstacle.as_ref().filter(|why| why.is_final()) {
            return Err(why.to_string());
        }
        let distances = self.distances(&target);
        if !distances.contains_key(&self.start.tag) {
            return Err(self.why_unreachable(&target, direct_obstacle.as_ref()));
        }
        route.not_at_once = direct_obstacle.map(|why| why.to_string());
        let path = self.path(&target, &distances)?;
        let previous_builds = std::iter::once(&self.start).chain(path.iter().copied());
        for (index, (previous, build)) in previous_builds.zip(path.iter().copied()).enumerate() {
            // If etcd prevents a direct upgrade from the previous release to the next hop, report that as the reason for this hop.
            let next = path.get(index.saturating_add(1));
            let next_etcd = next.and_then(|next| match self.obstacle(previous, next) {
                Some(Obstacle::EtcdStep { to, .. }) => Some(to.to_string()),
                _ => None,
            });
            let mut hop = Hop::new(previous, build, build.tag == *to, next_etcd);
            hop.avoided = self.avoided(previous, build, &target, &distances);
            route.hops.push(hop);
        }
        Ok(route)
    }

    /// Returns the releases on the shortest upgrade path, choosing the newest possible release for each hop.
    fn path<'b>(
        &'b self,
        target: &'b Build,
        distances: &BTreeMap<&K3sVersion, usize>,
    ) -> Result<Vec<&'b Build>, String> {
        let distance = |build: &Build| distances.get(&build.tag).copied();
        let mut path: Vec<&Build> = Vec::new();
        let mut current = &self.start;
        while current.tag != target.tag {
            let candidates = self.newer.iter().filter(|build| build.tag != target.tag).chain(std::iter::once(target));
            let is_nearer =
                |build: &&Build| distance(build).is_some_and(|left| Some(left.saturating_add(1)) == distance(current));
            let allowed = candidates.filter(is_nearer).filter(|build| self.obstacle(current, build).is_none());
            current = allowed.max_by_key(|build| &build.tag).ok_or_else(|| self.why_unreachable(target, None))?;
            path.push(current);
        }
        Ok(path)
    }

    /// Explains why the upgrade path avoids other releases of the hop's minor: all newer ones and all bad ones.
    fn avoided(
        &self,
        previous: &Build,
        hop: &Build,
        target: &Build,
        distances: &BTreeMap<&K3sVersion, usize>,
    ) -> Vec<Avoided> {
        let hops_left = distances.get(&previous.tag).copied().unwrap_or_default();
        let same_minor =
            |build: &&Build| build.tag.minor == hop.tag.minor && previous.tag < build.tag && build.tag <= target.tag;
        let needs_reason = |build: &&Build| build.tag != hop.tag && (build.tag > hop.tag || build.bad.is_some());
        let why = |build: &Build| match (self.obstacle(previous, build), distances.get(&build.tag)) {
            (Some(obstacle), _) => obstacle.to_string(),
            (None, Some(hops_from_build)) if hops_from_build.saturating_add(1) > hops_left => {
                format!(
                    "from there it takes {hops_from_build} upgrades to {}, not {}",
                    target.tag,
                    hops_left.saturating_sub(1)
                )
            }
            (None, _) => {
                let obstacle = self.obstacle(build, target);
                let no_path_text = || format!("there is no upgrade path from there to {}", target.tag);
                obstacle.map_or_else(no_path_text, |obstacle| format!("{}: {obstacle}", target.tag))
            }
        };
        let builds = self.newer.iter().filter(same_minor).filter(needs_reason);
        builds.map(|build| Avoided { tag: build.tag.clone(), why: why(build) }).collect()
    }

    /// Explains why no upgrade path leads to a target that has no problem itself.
    fn why_unreachable(&self, target: &Build, direct: Option<&Obstacle<'_>>) -> String {
        let reachable = self.reachable();
        let last = reachable.into_iter().rfind(|build| build.tag < target.tag);
        match (last.and_then(|last| Some((last, self.obstacle(last, target)?))), direct) {
            (Some((last, why)), _) => {
                format!("safe upgrades end at {}, and {} cannot follow it: {why}", last.tag, target.tag)
            }
            (None, Some(why)) => why.to_string(),
            (None, None) => format!("no sequence of safe upgrades reaches {}", target.tag),
        }
    }

    /// Returns the newest reachable release of the target's minor, otherwise the newest one below the target, otherwise the
    /// newest one of the running minor.
    fn nearest(&self, to: &K3sVersion) -> Option<K3sVersion> {
        let reachable = self.reachable();
        let is_in_target_minor = |build: &&&Build| (build.tag.major, build.tag.minor) == (to.major, to.minor);
        let is_below_target = |build: &&&Build| build.tag < *to;
        let is_in_running_minor = |build: &&&Build| build.tag.minor == self.start.tag.minor;
        let found = reachable.iter().rfind(is_in_target_minor).or_else(|| reachable.iter().rfind(is_below_target));
        found.or_else(|| reachable.iter().rfind(is_in_running_minor)).map(|build| build.tag.clone())
    }
}
