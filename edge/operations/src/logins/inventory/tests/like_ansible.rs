//! Compares the variables that Belay gives to hosts with those of `ansible-inventory`, for generated inventories.

use std::fmt::Write as _;

use proptest::collection::vec;
use proptest::prelude::*;
use serde_json::{Map, Value, json};

use super::*;

const GROUPS: [&str; 7] = ["all", "p", "z", "Mid", "a", "b_2", "ungrouped"];
const HOSTS: [&str; 6] = ["n1", "n2:2222", "web[1:2]", "db-[a:b].lan:22", "192.0.2.7", "n[01:03:2]"];
const WITH_FILES: [&str; 4] = ["n1", "n2", "web2", "192.0.2.7"];
const NAMES: [&str; 5] = ["ansible_user", "ansible_ssh_user", "ansible_port", "ansible_host", "ansible_group_priority"];
const FILES: [&str; 5] = ["", ".yml", ".json", "/1.yaml", "/sub/2"];

/// Each part names groups, hosts, variables and files by their places in the tables above.
#[derive(Clone, Debug)]
struct Generated {
    is_yaml: bool,
    children: Vec<(usize, usize)>,
    members: Vec<(usize, usize, Option<usize>)>,
    variables: Vec<(usize, usize)>,
    files: Vec<(usize, usize, usize)>,
}

fn generated() -> impl Strategy<Value = Generated> {
    let (groups, login) = (0..GROUPS.len(), 0..NAMES.len() - 1);
    (
        any::<bool>(),
        vec((0..GROUPS.len() - 1, 0..GROUPS.len() - 1), 0..7),
        vec((groups.clone(), 0..HOSTS.len(), prop::option::weighted(0.3, login.clone())), 1..10),
        vec((groups, 0..NAMES.len()), 0..14),
        vec((0..GROUPS.len() + WITH_FILES.len(), 0..FILES.len(), login), 0..6),
    )
        .prop_map(|(is_yaml, mut children, members, variables, files)| {
            children.retain(|(parent, child)| parent < child);
            Generated { is_yaml, children, members, variables, files }
        })
}

impl Generated {
    /// Writes the inventory in both forms, and keeps one. Each value is a number of its own, which tells where it is from.
    fn write(&self, dir: &Path) -> PathBuf {
        let mut number = 100..;
        let mut ini: String = GROUPS.map(|group| format!("[{group}]\n")).concat();
        let mut yaml: Value = GROUPS.iter().map(|group| ((*group).to_owned(), json!({}))).collect::<Map<_, _>>().into();
        for (parent, child) in self.children.iter().map(|(parent, child)| (GROUPS[*parent], GROUPS[*child])) {
            writeln!(ini, "[{parent}:children]\n{child}").unwrap();
            yaml[parent]["children"][child] = Value::Null;
        }
        for ((group, host, name), value) in self.members.iter().zip(&mut number) {
            let (group, host, name) = (GROUPS[*group], HOSTS[*host], name.map(|name| NAMES[name]));
            writeln!(ini, "[{group}]\n{host} {}", name.map(|name| format!("{name}={value}")).unwrap_or_default())
                .unwrap();
            yaml[group]["hosts"][host] = name.map_or(Value::Null, |name| json!({ name: value }));
        }
        for ((group, name), value) in self.variables.iter().zip(&mut number) {
            writeln!(ini, "[{}:vars]\n{}={value}", GROUPS[*group], NAMES[*name]).unwrap();
            yaml[GROUPS[*group]]["vars"][NAMES[*name]] = value.into();
        }
        for ((owner, file, name), value) in self.files.iter().zip(&mut number) {
            let owner = match GROUPS.get(*owner) {
                Some(group) => format!("group_vars/{group}"),
                None => format!("host_vars/{}", WITH_FILES[owner - GROUPS.len()]),
            };
            let path = dir.join(owner + FILES[*file]);
            // An owner has either a file without an ending or a folder.
            let _ = std::fs::create_dir_all(path.parent().unwrap())
                .and_then(|()| std::fs::write(path, json!({ NAMES[*name]: value }).to_string()));
        }
        let (name, text) =
            if self.is_yaml { ("hosts.yml", serde_saphyr::to_string(&yaml).unwrap()) } else { ("hosts.ini", ini) };
        std::fs::write(dir.join(name), text).unwrap();
        dir.join(name)
    }
}

fn variables(groups: &Groups) -> BTreeMap<String, variables::Variables> {
    let without_priority = |mut host: Host| {
        host.variables.remove(variables::PRIORITY);
        (host.name, host.variables)
    };
    groups.hosts().unwrap().into_iter().map(without_priority).collect()
}

#[test]
#[ignore = "needs ansible-inventory; run: ./dev test inventories"]
fn ansible_fills_in_what_belay_cannot() {
    let hosts = "server: {children: {pis: {hosts: {n2: }}}}\nall:\n  hosts:\n    n1: {users: [Anna]}\n    n2: {users: [Bob], ansible_port: '{{ 2000 + 22 }}'}\n    n3:\n  \
        vars: {ansible_user: '{{ users[0] | lower }}'}\n";
    let inventory = Inventory::read(&write_files(&[("hosts.yml", hosts)]).path().join("hosts.yml")).unwrap();
    let login = |host: &Host| host.destination(&inventory, "").map(|to| to.to_string()).ok();
    let found: Vec<_> = inventory.hosts.iter().map(login).collect();
    assert_eq!(found, [Some("anna@n1".into()), Some("bob@n2:2022".into()), None]);
    assert_eq!(inventory.first_server.as_deref(), Some("n2"));
}

proptest! {
    #![proptest_config(ProptestConfig { max_shrink_iters: 60, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    #[ignore = "needs ansible-inventory; run: ./dev test inventories"]
    fn logins_are_those_of_ansible(generated in generated()) {
        let dir = tempfile::tempdir().unwrap();
        let file = generated.write(dir.path());
        prop_assert_eq!(variables(&files::read(&file, dir.path()).unwrap().0), variables(&ansible::ask(&file).unwrap()));
    }
}
