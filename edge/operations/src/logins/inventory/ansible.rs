//! Asks `ansible-inventory` for an inventory with vaults or plugins.

use std::path::Path;
use std::process::{Command, Stdio};

use belay_written::{Tree, read_tree_like_ansible};

use super::groups::Groups;
use super::yaml::read_variables;

pub const CURE: &str = "install ansible-core, and name the password of a vault in ANSIBLE_VAULT_PASSWORD_FILE";
/// A plugin may wait for a network, and a policy has nobody to end that.
const SECONDS: &str = "120";
/// The exit code of `timeout` if it does not find its program.
const NOT_FOUND: i32 = 127;

/// The hosts with the variables that Ansible gives them. The error is a clause that says why it did not tell.
pub fn ask(inventory: &Path) -> Result<Groups, String> {
    let mut command = Command::new("timeout");
    command.args([SECONDS, "ansible-inventory", "--list", "--inventory"]);
    // Else it only warns, and lists no hosts.
    command.env("ANSIBLE_INVENTORY_ANY_UNPARSED_IS_FAILED", "true");
    let path = std::path::absolute(inventory).map_err(|error| error.to_string())?;
    let output = command.arg(&path).stdin(Stdio::null()).output();
    match output {
        Ok(output) if output.status.success() => read_list(&String::from_utf8_lossy(&output.stdout)),
        // Its message may quote a line with a password.
        Ok(output) if output.status.code() != Some(NOT_FOUND) => {
            Err(format!("`ansible-inventory --list -i {}` fails too", path.display()))
        }
        _ => Err("ansible-inventory is not installed".to_owned()),
    }
}

fn read_list(json: &str) -> Result<Groups, String> {
    let list = read_tree_like_ansible(json)
        .map_err(|error| format!("the answer of ansible-inventory cannot be read: {error}"))?;
    let mut groups = Groups::default();
    for (name, group) in list.entries() {
        for host in group.get("hosts").map(Tree::items).unwrap_or_default().iter().filter_map(Tree::text) {
            groups.add_host(name, host, &Default::default())?;
        }
    }
    for (host, own) in list.get("_meta").and_then(|meta| meta.get("hostvars")).map(Tree::entries).unwrap_or_default() {
        groups.add_host("all", host, &read_variables(own))?;
    }
    Ok(groups)
}
