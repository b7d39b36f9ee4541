//! Builds a host's SSH destination from its variables, and reports the variables that Belay ignores.

use belay_facts::{Destination, ErrorCode};

use super::Inventory;
use super::template::is_template;
use super::variables::{CONNECTION, HOST, KEY, OPTIONS, PASSWORDS, PORT, USER, Variables, get};
use crate::error::Error;

/// The prefix of an encrypted file or value.
pub const VAULT: &str = "$ANSIBLE_VAULT";

#[derive(Clone, Debug)]
pub struct Host {
    pub(super) name: String,
    pub(super) variables: Variables,
}

impl Host {
    /// A user or port in the host's name also overrides Ansible's configuration.
    pub(super) fn take_defaults(&mut self, defaults: &Variables) {
        let named = get(&self.variables, HOST).unwrap_or(&self.name).parse::<Destination>().ok();
        let (has_user, has_port) = named.map_or((false, false), |it| (it.user().is_some(), it.port().is_some()));
        for (name, value) in defaults {
            let is_named = has_user && USER.contains(&name.as_str()) || has_port && PORT.contains(&name.as_str());
            if !is_named && get(&self.variables, &[name]).is_none() {
                self.variables.insert(name.clone(), value.clone());
            }
        }
    }

    /// The address or name at which Ansible reaches the host, without its port.
    pub(super) fn address(&self) -> Option<String> {
        let address = get(&self.variables, HOST).unwrap_or(&self.name);
        Some(address.parse::<Destination>().ok()?.host().to_owned())
    }

    /// How Ansible reaches the host. `option` is the option with which the user can specify that instead, such as `--host agent-1=`.
    pub fn destination(&self, inventory: &Inventory, option: &str) -> Result<Destination, Error> {
        let fail = |why: String| {
            Error::refused(ErrorCode::InvalidInput, format!("{inventory}: the host {}: {why}", self.name))
                .with_hint(format!("specify its address: {option}[USER@]HOST"))
        };
        let read = |names: &[&str]| match (get(&self.variables, names), names.first().unwrap_or(&"")) {
            (Some(value), name) if is_encrypted(value) => {
                Err(fail(format!("cannot read its login settings: {name} is encrypted")))
            }
            (Some(value), _) if is_template(value) => {
                Err(fail(format!("cannot read its login settings: only Ansible can render the template {value}")))
            }
            (value, _) => Ok(value),
        };
        let parse = |text: &str| text.parse::<Destination>().map_err(|error| fail(error.to_string()));
        // The name of a host may supply settings that the variables omit, as in `pi@192.0.2.7`.
        let named = parse(read(HOST)?.unwrap_or(&self.name))?;
        let user = read(USER)?.or(named.user()).map(|user| format!("{user}@")).unwrap_or_default();
        let to = match read(PORT)?.map(str::to_owned).or_else(|| named.port().map(|port| port.to_string())) {
            Some(port) => parse(&format!("{user}[{}]:{port}", named.host()))?,
            None => parse(&format!("{user}{}", named.host()))?,
        };
        let key = read(KEY)?.and_then(|key| {
            let file = key_file(key);
            if file.is_none() {
                log::info!("{inventory} refers to an SSH key that is not on this machine: {key}");
            }
            file
        });
        let (jump, _) = self.read_options();
        to.with_key(key).with_jump(jump).map_err(|error| fail(error.to_string()))
    }

    /// A sentence for each kind of variable that Ansible uses for the login, and Belay does not.
    pub fn unused(&self) -> Vec<String> {
        let connection = get(&self.variables, CONNECTION).filter(|kind| !kind.ends_with("ssh") && *kind != "smart");
        let password = PASSWORDS.iter().find(|name| get(&self.variables, &[name]).is_some());
        let (_, options) = self.read_options();
        [
            connection.map(|kind| format!("Belay always uses SSH, and ignores ansible_connection={kind}")),
            password.map(|name| format!("Belay does not use {name}: it needs an SSH key and passwordless sudo")),
            (!options.is_empty()).then(|| {
                format!("Belay does not use {}; put the required SSH options in ~/.ssh/config", options.join(", "))
            }),
        ]
        .into_iter()
        .flatten()
        .collect()
    }

    /// The jump hosts in the options for OpenSSH, and the names of all other options.
    fn read_options(&self) -> (Option<String>, Vec<String>) {
        let (mut jump, mut others) = (None, Vec::new());
        for (name, text) in OPTIONS.iter().filter_map(|name| Some((name, get(&self.variables, &[name])?))) {
            let Some(words) = shlex::split(text).filter(|_| !is_template(text) && !is_encrypted(text)) else {
                others.push(format!("{name}, which only Ansible can read"));
                continue;
            };
            for (option, value) in options(&words) {
                match option.to_lowercase().as_str() {
                    _ if option == "-J" => jump = jump.or(Some(value)),
                    "proxyjump" => jump = jump.or(Some(value)),
                    "proxycommand" if jump_of_command(&value).is_some() => jump = jump.or(jump_of_command(&value)),
                    // Belay runs its own SSH control master.
                    "-c" | "controlmaster" | "controlpersist" | "controlpath" => {}
                    _ => others.push(option),
                }
            }
        }
        (jump.filter(|jump| jump != "none"), others)
    }
}

/// Whether the value is encrypted with Ansible Vault or SOPS.
pub(super) fn is_encrypted(value: &str) -> bool {
    value.starts_with(VAULT) || value.starts_with("ENC[")
}

/// Parses arguments into options and their values. A flag is named like `-J`, and an option after `-o` like `ProxyJump`.
fn options(words: &[String]) -> Vec<(String, String)> {
    let mut words = words.iter().peekable();
    let mut found = Vec::new();
    while let Some((flag, attached)) = words.next().map(|word| word.split_at_checked(2).unwrap_or((word, ""))) {
        let value =
            words.next_if(|next| attached.is_empty() && !next.starts_with('-')).map_or(attached, String::as_str);
        let (option, value) =
            if flag == "-o" { value.split_once(['=', ' ']).unwrap_or((value, "")) } else { (flag, value) };
        found.push((option.to_owned(), value.trim().to_owned()));
    }
    found
}

/// The jump host of `ssh -W %h:%p -q user@gate`, which Ansible's manual taught before OpenSSH had `ProxyJump`.
fn jump_of_command(command: &str) -> Option<String> {
    let words: Vec<&str> =
        command.split_whitespace().filter(|word| !matches!(*word, "-q" | "-W" | "%h:%p" | "[%h]:%p")).collect();
    match words.as_slice() {
        ["ssh", jump_host] => Some((*jump_host).to_owned()),
        ["ssh", "-p", port, jump_host] | ["ssh", jump_host, "-p", port] => Some(format!("{jump_host}:{port}")),
        _ => None,
    }
}

/// The absolute path of a private key, since a plan may be applied in another directory. `None` if the file is missing; OpenSSH
/// then tries its default keys, as it does for Ansible.
pub fn key_file(key: &str) -> Option<String> {
    let path = match key.strip_prefix("~/") {
        Some(rest) => std::env::home_dir()?.join(rest),
        None => std::path::absolute(key).ok()?,
    };
    path.is_file().then(|| path.to_string_lossy().into_owned())
}
