//! Queries Ansible itself, which also supports vaults, plugins and templates.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::{Command, Stdio};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use belay_user_yaml::{Tree, read_tree_like_ansible};

use super::groups::Groups;
use super::login::{Host, is_encrypted};
use super::template::is_template;
use super::yaml::read_variables;

pub const CURE: &str = "install ansible-core, and set ANSIBLE_VAULT_PASSWORD_FILE if you use a vault";
/// A plugin may hang on the network, and in a scheduled run nobody is there to interrupt it.
const SECONDS: &str = "120";
/// The exit code of `timeout` if it cannot find the command.
const NOT_FOUND: i32 = 127;

/// Marks Belay's values in the output, whose form depends on Ansible's configuration.
const MARK: &str = "belay-login:";

/// A command with a timeout. Password prompts are disabled, because Ansible would wait at them until the timeout.
fn command_with_timeout() -> Command {
    let mut command = Command::new("timeout");
    let questions = ["ANSIBLE_ASK_PASS", "ANSIBLE_BECOME_ASK_PASS", "ANSIBLE_ASK_VAULT_PASS"];
    command.arg(SECONDS).envs(questions.map(|name| (name, "false"))).stdin(Stdio::null());
    command
}

/// The hosts with the variables that Ansible assigns to them. The error is a clause that explains why the query failed.
pub fn ask(inventory: &Path) -> Result<Groups, String> {
    let mut command = command_with_timeout();
    command.args(["ansible-inventory", "--list", "--inventory"]);
    // Without this setting, Ansible only warns and lists no hosts.
    command.env("ANSIBLE_INVENTORY_ANY_UNPARSED_IS_FAILED", "true");
    let path = std::path::absolute(inventory).map_err(|error| error.to_string())?;
    let output = command.arg(&path).output();
    match output {
        Ok(output) if output.status.success() => read_list(&String::from_utf8_lossy(&output.stdout)),
        // Ansible's message is omitted, because it may quote a line with a password.
        Ok(output) if output.status.code() != Some(NOT_FOUND) => {
            Err(format!("`ansible-inventory --list -i {}` failed", path.display()))
        }
        _ => Err("ansible-inventory is not installed".to_owned()),
    }
}

/// `ansible-inventory` prints templates unrendered. The `debug` module renders them without logging in to any host. If that
/// fails, the template is kept, and the login to its host reports it.
pub fn fill_in_templates(inventory: &Path, hosts: &mut [Host]) {
    let is_unrendered = |value: &str| is_template(value) || is_encrypted(value);
    let unrendered = hosts.iter().flat_map(|host| &host.variables).filter(|(_, value)| is_unrendered(value));
    let names: BTreeSet<&String> = unrendered.map(|(name, _)| name).collect();
    if names.is_empty() {
        return;
    }
    let Ok(path) = std::path::absolute(inventory) else { return };
    let values =
        names.iter().map(|name| format!("'{name}': {name} | default('') | string")).collect::<Vec<_>>().join(", ");
    let message = format!(r#"msg="{MARK}{{{{ [inventory_hostname, {{{values}}}] | to_json | b64encode }}}}""#);
    let mut command = command_with_timeout();
    command.args(["ansible", "all", "--module-name", "ansible.builtin.debug", "--args", &message, "--inventory"]);
    let Ok(output) = command.arg(path).output() else { return };
    let mut filled = read_marked(&String::from_utf8_lossy(&output.stdout));
    for host in hosts {
        for (name, value) in filled.remove(&host.name).into_iter().flatten().filter(|(_, value)| !value.is_empty()) {
            if let Some(template) = host.variables.get_mut(&name).filter(|it| is_unrendered(it)) {
                *template = value;
            }
        }
    }
}

fn read_marked(output: &str) -> BTreeMap<String, BTreeMap<String, String>> {
    let read = |rest: &str| {
        let encoded = rest.split(|it: char| !it.is_ascii_alphanumeric() && !"+/=".contains(it)).next()?;
        serde_json::from_slice::<(String, _)>(&STANDARD.decode(encoded).ok()?).ok()
    };
    output.split(MARK).skip(1).filter_map(read).collect()
}

fn read_list(json: &str) -> Result<Groups, String> {
    let list = read_tree_like_ansible(json)
        .map_err(|error| format!("the output of ansible-inventory could not be parsed: {error}"))?;
    let mut groups = Groups::default();
    for (name, group) in list.entries() {
        for child in group.get("children").map(Tree::items).unwrap_or_default().iter().filter_map(Tree::text) {
            groups.add_child(name, child);
        }
        for host in group.get("hosts").map(Tree::items).unwrap_or_default().iter().filter_map(Tree::text) {
            groups.add_host(name, host, &Default::default())?;
        }
    }
    for (host, host_variables) in
        list.get("_meta").and_then(|meta| meta.get("hostvars")).map(Tree::entries).unwrap_or_default()
    {
        groups.add_host("all", host, &read_variables(host_variables))?;
    }
    Ok(groups)
}
