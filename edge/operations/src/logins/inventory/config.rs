//! The default login from Ansible's configuration, for hosts whose variables specify none.

use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use super::variables::{self, Variables};
use crate::given_file::read_given;

const FILE: &str = "ansible.cfg";
/// For each setting: its key in the file, the environment variable that overrides it, and the host variable that overrides both.
const SETTINGS: [(&str, &str, &str); 5] = [
    ("remote_user", "ANSIBLE_REMOTE_USER", "ansible_user"),
    ("remote_port", "ANSIBLE_REMOTE_PORT", "ansible_port"),
    ("private_key_file", "ANSIBLE_PRIVATE_KEY_FILE", "ansible_private_key_file"),
    ("ssh_args", "ANSIBLE_SSH_ARGS", "ansible_ssh_args"),
    ("ssh_common_args", "ANSIBLE_SSH_COMMON_ARGS", "ansible_ssh_common_args"),
];

#[derive(Default)]
pub struct Config {
    pub defaults: Variables,
    /// A sentence about each file that was ignored.
    pub skipped: Vec<String>,
}

impl Config {
    /// Searches the same locations as Ansible.
    pub fn find(inventory: &Path, current_dir: &Path, environment: &dyn Fn(&str) -> Option<String>) -> Self {
        // In a world-writable directory, any user could have written the file.
        let is_private = current_dir.metadata().is_ok_and(|meta| meta.permissions().mode() & 0o002 == 0);
        let named =
            environment("ANSIBLE_CONFIG").map(PathBuf::from).map(|it| if it.is_dir() { it.join(FILE) } else { it });
        let at_home = environment("HOME").map(|home| Path::new(&home).join(".ansible.cfg"));
        let candidates =
            [named, is_private.then(|| current_dir.join(FILE)), at_home, Some("/etc/ansible/ansible.cfg".into())];
        let used = candidates.into_iter().flatten().find_map(|file| file.canonicalize().ok());
        let mut config = Self::default();
        match used.as_deref().map(|file| read_given(file, "Ansible's configuration", "")) {
            Some(Ok(text)) => config.read(&text),
            Some(Err(error)) => config.skipped.push(error.message),
            None => {}
        }
        for (_, name, variable) in SETTINGS {
            environment(name).iter().for_each(|value| variables::set(&mut config.defaults, variable, value));
        }
        let inventory = current_dir.join(inventory);
        let nearest = inventory.ancestors().take(4).find_map(|dir| dir.join(FILE).canonicalize().ok());
        config.skipped.extend(nearest.filter(|file| Some(file) != used.as_ref()).map(|file| {
            format!(
                "Belay ignores {0}, as Ansible does in this directory. To use it, set ANSIBLE_CONFIG={0}",
                file.display()
            )
        }));
        config
    }

    fn read(&mut self, text: &str) {
        let mut is_login_section = false;
        for line in text.lines().map(str::trim) {
            if let Some(section) = line.strip_prefix('[') {
                is_login_section = ["defaults]", "ssh_connection]"].iter().any(|name| section.starts_with(name));
            } else if is_login_section
                && let Some((key, value)) = line.split_once(['=', ':'])
                && let Some((.., variable)) = SETTINGS.iter().find(|(name, ..)| name.eq_ignore_ascii_case(key.trim()))
            {
                variables::set(&mut self.defaults, variable, value.split(" ;").next().unwrap_or(value));
            }
        }
    }
}
