//! Reads the login settings of the nodes from an Ansible inventory.
//!
//! `ansible` queries Ansible, if it is installed. Otherwise `files` finds the inventory's files, and `ini` and `yaml` parse them.
//! `groups` assigns variables to each host with Ansible's precedence, and `login` turns them into an SSH destination.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::{Path, PathBuf};

use belay_facts::{Destination, ErrorCode, KubeNode};

use self::config::Config;
use self::groups::Groups;
pub use self::login::{Host, key_file};
use crate::error::Error;

mod ansible;
mod config;
mod files;
mod groups;
mod ini;
mod login;
mod pattern;
mod template;
mod variables;
mod yaml;

const FORM: &str = "specify an inventory in the format of k3s-ansible, or specify each node: --host NODE=[USER@]HOST";
/// The usual names of the group of servers.
const SERVER_GROUPS: [&str; 8] =
    ["server", "servers", "master", "masters", "control_plane", "k3s_server", "k3s_servers", "k3s_master"];

/// The hosts of an inventory, each with the variables of its groups.
#[derive(Clone, Debug, derive_more::Display)]
#[display("{}", self.file.display())]
pub struct Inventory {
    file: PathBuf,
    hosts: Vec<Host>,
    /// Indexes into `hosts`, by lowercase name and address.
    by_name: BTreeMap<String, usize>,
    by_address: BTreeMap<String, usize>,
    by_short_name: BTreeMap<String, Vec<usize>>,
    first_server: Option<String>,
    /// A sentence about each file that could not be read.
    pub unread: Vec<String>,
}

impl Inventory {
    /// Reads a file or a folder, with the `group_vars` and `host_vars` that belong to it.
    pub fn read(path: &Path) -> Result<Self, Error> {
        let current_dir = std::env::current_dir().unwrap_or_else(|_| "/".into());
        let config =
            Config::find(path, &current_dir, &|name| std::env::var(name).ok().filter(|value| !value.is_empty()));
        Self::from_sources(path, &current_dir, ansible::ask(path), config)
    }

    fn from_sources(
        path: &Path,
        current_dir: &Path,
        of_ansible: Result<Groups, String>,
        config: Config,
    ) -> Result<Self, Error> {
        let (has_ansible, mut unread) = (of_ansible.is_ok(), config.skipped);
        let groups = of_ansible.or_else(|why| {
            let (groups, only_for_ansible) = files::read(path, current_dir)?;
            if let Some(first) = only_for_ansible.first() {
                if groups.is_empty() {
                    return Err(Error::refused(ErrorCode::InvalidInput, format!("{first}, and {why}"))
                        .with_hint(ansible::CURE)
                        .with_hint(FORM));
                }
                let skipped = only_for_ansible.join("; ");
                unread.push(format!("Belay ignores login settings that only Ansible can read: {skipped}; and {why}"));
            }
            Ok(groups)
        })?;
        let refuse = |why| Error::refused(ErrorCode::InvalidInput, why).with_file(path).with_hint(FORM);
        let mut hosts = groups.hosts().map_err(refuse)?;
        if has_ansible {
            ansible::fill_in_templates(path, &mut hosts);
        }
        hosts.iter_mut().for_each(|host| host.take_defaults(&config.defaults));
        Ok(Self { unread, ..Self::new(path, &groups, hosts).map_err(refuse)? })
    }

    fn new(file: &Path, groups: &Groups, hosts: Vec<Host>) -> Result<Self, String> {
        if hosts.is_empty() {
            return Err("the inventory has no hosts".to_owned());
        }
        let (mut by_name, mut by_address, mut by_short_name) = (BTreeMap::new(), BTreeMap::new(), BTreeMap::new());
        for (index, host) in hosts.iter().enumerate() {
            by_name.entry(normalized(&host.name)).or_insert(index);
            if let Some(address) = host.address() {
                by_address.entry(normalized(&address)).or_insert(index);
            }
            by_short_name.entry(short_name(&host.name)).or_insert_with(Vec::new).push(index);
        }
        let first_server = SERVER_GROUPS.iter().find_map(|group| groups.first_host_of(group));
        Ok(Self { file: file.to_owned(), hosts, by_name, by_address, by_short_name, first_server, unread: Vec::new() })
    }

    /// Finds the host for this node, by its name or one of its addresses. Either name may have a domain suffix, provided that no
    /// other host starts with the same name.
    pub fn host_of(&self, node: &KubeNode) -> Option<&Host> {
        let by_short_name = || match self.by_short_name.get(&short_name(&node.name))?.as_slice() {
            [only] => self.hosts.get(*only).filter(|host| !(host.name.contains('.') && node.name.contains('.'))),
            _ => None,
        };
        let by_address =
            || node.addresses().find_map(|address| self.hosts.get(*self.by_address.get(&normalized(address))?));
        self.host_at(&node.name).or_else(by_address).or_else(by_short_name)
    }

    fn host_at(&self, name_or_address: &str) -> Option<&Host> {
        let key = normalized(name_or_address);
        self.hosts.get(*self.by_name.get(&key).or_else(|| self.by_address.get(&key))?)
    }

    /// How to reach the server. `given` is the value of `--node`. It is used unchanged if it includes a user, and otherwise gets
    /// its login from the inventory. Without it, the server is the first host in the server group.
    pub fn server(&self, given: Option<&Destination>) -> Result<Destination, Error> {
        let Some(given) = given else {
            let host = self.first_server.as_deref().and_then(|name| self.host_at(name)).ok_or_else(|| {
                Error::refused(
                    ErrorCode::InvalidInput,
                    format!("this machine has no K3s, and {self} has no group `server` or `master`"),
                )
                .with_hint("specify a server: --node [USER@]HOST")
            })?;
            return host.destination(self, "--node ");
        };
        let host = self.host_at(given.host()).filter(|_| given.user().is_none());
        let warn = |error: &Error| log::warn!("{}", error.message);
        let found = host.and_then(|host| host.destination(self, "--node ").inspect_err(warn).ok());
        Ok(found.map_or_else(|| given.clone(), |found| found.clone().with_port(given.port().or(found.port()))))
    }
}

fn normalized(name: &str) -> String {
    name.parse::<IpAddr>().map_or_else(|_| name.to_lowercase(), |address| address.to_string())
}

fn short_name(name: &str) -> String {
    name.split('.').next().unwrap_or(name).to_lowercase()
}

#[cfg(test)]
mod tests;
