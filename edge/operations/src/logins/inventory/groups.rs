//! The groups of an inventory, and the variables that a host gets from them.

use std::collections::{BTreeMap, BTreeSet};

use super::login::Host;
use super::pattern::{expanded, is_too_long, without_port};
use super::template::{login_variables, names_in};
use super::variables::{self, PRIORITY, Variables, login_names};

/// The maximum number of hosts in an inventory. A host counts once for each group that lists it.
const MAX_HOSTS: usize = 100_000;
/// The maximum number of variables that hosts inherit, which keeps the cost linear. Templates that use more need Ansible.
const MAX_INHERITED: usize = 64;

/// What a group or a host sets.
#[derive(Debug, Default)]
pub struct Settings {
    pub in_inventory: Variables,
    /// From `group_vars` or `host_vars`.
    pub in_files: Variables,
}

#[derive(Debug, Default)]
struct Group {
    first_host: Option<String>,
    children: BTreeSet<String>,
    settings: Settings,
}

#[derive(Debug, Default)]
struct Member {
    groups: BTreeSet<String>,
    settings: Settings,
}

#[derive(Debug, Default)]
pub struct Groups {
    groups: BTreeMap<String, Group>,
    hosts: BTreeMap<String, Member>,
    listed: usize,
}

/// Ansible's precedence among groups; the highest rank wins. It compares whether the variable is in `group_vars`, and then the
/// group's depth, priority and name.
type Rank<'a> = (bool, usize, i64, &'a str);
/// The effective value of each variable for the hosts of a group.
type Inherited<'a> = BTreeMap<&'a str, (Rank<'a>, &'a String)>;

impl Groups {
    pub fn is_empty(&self) -> bool {
        self.hosts.is_empty()
    }

    /// The settings of a group. Creates the group if it does not exist.
    pub fn group(&mut self, name: &str) -> &mut Settings {
        &mut self.groups.entry(name.to_owned()).or_default().settings
    }

    /// The settings of a group or a host, if the inventory has it.
    pub fn settings_of(&mut self, is_group: bool, name: &str) -> Option<&mut Settings> {
        match is_group {
            true if matches!(name, "all" | "ungrouped") => Some(self.group(name)),
            true => self.groups.get_mut(name).map(|group| &mut group.settings),
            false => self.hosts.get_mut(name).map(|host| &mut host.settings),
        }
    }

    pub fn add_child(&mut self, parent: &str, child: &str) {
        self.group(child);
        self.groups.entry(parent.to_owned()).or_default().children.insert(child.to_owned());
    }

    /// Adds a host to a group. A name with ranges adds all the hosts that it expands to.
    pub fn add_host(&mut self, group: &str, pattern: &str, own_variables: &Variables) -> Result<(), String> {
        if is_too_long(pattern) {
            return Err("the name of this host is longer than DNS allows".to_owned());
        }
        let (pattern, port) = without_port(pattern);
        let names = expanded(pattern, MAX_HOSTS - self.listed);
        let names = names.ok_or_else(|| format!("with {pattern}, the inventory has more than {MAX_HOSTS} hosts"))?;
        self.listed += names.len();
        let first_host = &mut self.groups.entry(group.to_owned()).or_default().first_host;
        *first_host = first_host.take().or_else(|| names.first().cloned());
        for name in names {
            // Ansible uses the port in a name only at the host's first occurrence.
            let host = self.hosts.entry(name).or_insert_with(|| {
                let mut host = Member::default();
                port.into_iter().for_each(|port| variables::set(&mut host.settings.in_inventory, "ansible_port", port));
                host
            });
            host.settings.in_inventory.extend(own_variables.clone());
            host.groups.insert(group.to_owned());
        }
        Ok(())
    }

    /// The first host in this group, or else in one of its child groups.
    pub fn first_host_of(&self, group: &str) -> Option<String> {
        let (_, group) = self.groups.iter().find(|(name, _)| name.eq_ignore_ascii_case(group))?;
        let children = group.children.iter().filter_map(|child| self.groups.get(child));
        std::iter::once(group).chain(children).find_map(|group| group.first_host.clone())
    }

    /// All hosts with their effective variables.
    pub fn hosts(&self) -> Result<Vec<Host>, String> {
        let inherited = self.inherited(&self.names_for_logins())?;
        let host = |(name, member): (&String, &Member)| {
            let named = member.groups.iter().map(String::as_str).filter(|group| !matches!(*group, "all" | "ungrouped"));
            let mut groups: Vec<&str> = named.collect();
            if groups.is_empty() {
                groups.push("ungrouped");
            }
            let mut of_groups = Inherited::new();
            for group in groups.into_iter().chain(["all"]).filter_map(|group| inherited.get(group)) {
                merge_by_rank(&mut of_groups, group.clone());
            }
            let mut variables: Variables =
                of_groups.into_iter().map(|(name, (_, value))| (name.to_owned(), value.clone())).collect();
            variables.extend(member.settings.in_inventory.clone());
            variables.extend(member.settings.in_files.clone());
            Host { name: name.clone(), variables: login_variables(name, &variables) }
        };
        Ok(self.hosts.iter().map(host).collect())
    }

    /// The login variables, and the variables that their templates refer to.
    fn names_for_logins(&self) -> BTreeSet<&str> {
        let settings = self.groups.values().map(|it| &it.settings).chain(self.hosts.values().map(|it| &it.settings));
        let mut named: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for (name, value) in settings.flat_map(|it| it.in_inventory.iter().chain(&it.in_files)) {
            named.entry(name).or_default().extend(names_in(value));
        }
        let mut names: BTreeSet<&str> = login_names().collect();
        let mut pending: Vec<&str> = names.iter().copied().collect();
        while let Some(name) = pending.pop() {
            for referenced in named.remove(name).into_iter().flatten() {
                if names.len() < MAX_INHERITED && names.insert(referenced) {
                    pending.push(referenced);
                }
            }
        }
        names
    }

    /// Returns the effective values of the variables in `names`, by group. Visits each group once, after all its parents.
    fn inherited(&self, names: &BTreeSet<&str>) -> Result<BTreeMap<&str, Inherited<'_>>, String> {
        let mut parents: BTreeMap<&str, usize> = self.groups.keys().map(|name| (name.as_str(), 0)).collect();
        for child in self.groups.values().flat_map(|group| &group.children) {
            *parents.entry(child).or_default() += 1;
        }
        let mut ready: Vec<&str> = parents.iter().filter(|(_, count)| **count == 0).map(|(name, _)| *name).collect();
        let mut depths = BTreeMap::<&str, usize>::new();
        let mut inherited = BTreeMap::<&str, Inherited<'_>>::new();
        while let Some((name, group)) = ready.pop().and_then(|name| Some((name, self.groups.get(name)?))) {
            let depth = depths.get(name).copied().unwrap_or(usize::from(name != "all"));
            let Settings { in_inventory, in_files } = &group.settings;
            let priority = in_inventory.get(PRIORITY).and_then(|number| number.parse().ok()).unwrap_or(1);
            let mut own_variables = inherited.remove(name).unwrap_or_default();
            for (is_in_file, variables) in [(false, in_inventory), (true, in_files)] {
                let rank = (is_in_file, depth, priority, name);
                let needed = variables.iter().filter(|(variable, _)| names.contains(variable.as_str()));
                merge_by_rank(
                    &mut own_variables,
                    needed.map(|(variable, value)| (variable.as_str(), (rank, value))).collect(),
                );
            }
            for child in group.children.iter().map(String::as_str) {
                merge_by_rank(inherited.entry(child).or_default(), own_variables.clone());
                let of_child = depths.entry(child).or_default();
                *of_child = (depth + 1).max(*of_child);
                let unvisited_parents = parents.entry(child).or_default();
                *unvisited_parents -= 1;
                if *unvisited_parents == 0 {
                    ready.push(child);
                }
            }
            inherited.insert(name, own_variables);
        }
        match parents.iter().find(|(_, count)| **count > 0) {
            Some((name, _)) => Err(format!(
                "the group {name} is in or below a cycle: a group is its own child. Ansible rejects that too"
            )),
            None => Ok(inherited),
        }
    }
}

fn merge_by_rank<'a>(known: &mut Inherited<'a>, other: Inherited<'a>) {
    for (variable, ranked) in other {
        known.entry(variable).and_modify(|known| *known = ranked.max(*known)).or_insert(ranked);
    }
}
