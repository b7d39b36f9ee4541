use proptest::prelude::*;

use super::*;

mod like_ansible;
mod repositories;

fn write_files(files: &[(&str, &str)]) -> tempfile::TempDir {
    let dir = tempfile::tempdir().unwrap();
    for (name, text) in files {
        let path = dir.path().join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, text).unwrap();
    }
    dir
}

fn without_ansible(path: &Path, here: &Path, config: Config) -> Result<Inventory, Error> {
    Inventory::from_sources(path, here, Err("ansible-inventory is not installed".to_owned()), config)
}

/// Reads the inventory `hosts` among these files.
fn of_files(files: &[(&str, &str)]) -> Result<Inventory, Error> {
    without_ansible(&write_files(files).path().join("hosts"), Path::new("/"), Config::default())
}

fn inventory(text: &str) -> Inventory {
    of_files(&[("hosts", text)]).unwrap_or_else(|error| panic!("{error:?}:\n{text}"))
}

/// How each host of an inventory is reached, such as `agent-1 pi@192.0.2.7:22`.
fn logins(inventory: &Inventory) -> Vec<String> {
    let line = |host: &Host| format!("{} {}", host.name, host.destination(inventory, "").unwrap());
    inventory.hosts.iter().map(line).collect()
}

fn read(text: &str) -> Vec<String> {
    logins(&inventory(text))
}

const YAML: &str = r#"---
k3s_cluster:
  children:
    server:
      hosts:
        server-1:
          ansible_host: 192.0.2.1
    agent:
      hosts:
        agent-1: # the one in the cellar
          ansible_host: "192.0.2.7"
          ansible_user: 'anna'
        192.0.2.8:
      vars:
        ansible_port: 2222

  vars:
    ansible_user: pi
    k3s_version: v1.36.3+k3s1
    token: !vault |
      $ANSIBLE_VAULT;1.1;AES256
      3031323334
    extra_server_args: ["--disable", traefik]
"#;

const INI: &str = "# my cluster
[server]
server-1\tansible_host=192.0.2.1

[agent]
agent-1 ansible_host=\"192.0.2.7\" ansible_user='anna' # the one in the cellar
192.0.2.8

[agent:vars]
ansible_port = 2222

[k3s_cluster:children]
server
agent   # all others

[k3s_cluster:vars]
ansible_user = \"pi\"
extra_server_args=--disable traefik --tls-san k3s.lan
";

#[test]
fn both_forms_say_how_to_log_in() {
    let expected = ["192.0.2.8 pi@192.0.2.8:2222", "agent-1 anna@192.0.2.7:2222", "server-1 pi@192.0.2.1"];
    assert_eq!(read(YAML), expected);
    assert_eq!(read(INI), expected);
    // As an editor on Windows saves them.
    assert_eq!(read(&YAML.replace('\n', "\r\n")), expected);
    assert_eq!(read(&INI.replace('\n', "\r\n")), expected);
}

#[test]
fn inventories_are_read_as_people_write_them() {
    for (text, expected) in [
        // The older k3s-ansible, with a range of addresses.
        (
            "[master]\n192.0.2.1\n[node]\n192.0.2.[10:11]\n[k3s_cluster:children]\nmaster\nnode\n",
            ["192.0.2.1 192.0.2.1", "192.0.2.10 192.0.2.10", "192.0.2.11 192.0.2.11"].as_slice(),
        ),
        ("pi@192.0.2.1:2222\n", &["pi@192.0.2.1 pi@192.0.2.1:2222"]),
        (
            "agent-[1:2]:2222\n[2001:db8::1]:22\n",
            &["2001:db8::1 [2001:db8::1]:22", "agent-1 agent-1:2222", "agent-2 agent-2:2222"],
        ),
        ("all:\n  hosts: n1\n  vars:\n    ansible_user: pi\n    ansible_user: ops\n---\n", &["n1 ops@n1"]),
        ("n1 ansible_ssh_host=192.0.2.1 ansible_ssh_user=pi Ansible_Port=22", &["n1 pi@192.0.2.1:22"]),
        (
            "[ Agent ] ; old\nnode-[08:10:2].lan\n[ALL:VARS]\nansible_user=x\n[all:vars]\nansible_user=pi # me\n",
            &["node-08.lan pi@node-08.lan", "node-10.lan pi@node-10.lan"],
        ),
        ("all:\n  hosts: n1\n  vars: {ansible_user: 007}\n", &["n1 007@n1"]),
        ("# comment\nserver:\n    hosts: [n1, n2]\n", &["n1 n1", "n2 n2"]),
        (
            "{\"all\": {\"hosts\": {\"n1\": {\"ansible_host\": \"2001:db8::1\", \"ansible_port\": 22}}}}",
            &["n1 [2001:db8::1]:22"],
        ),
        // Variables of Ansible itself may be templates, as long as Belay does not need them.
        ("all:\n  hosts:\n    n1:\n  vars:\n    x: \"{{ lookup('env', 'X') }}\"\n", &["n1 n1"]),
        // The deeper group counts before the later one in the alphabet.
        ("[a]\nn1\n[z]\nn1\n[p:children]\na\n[a:vars]\nansible_user=a\n[z:vars]\nansible_user=z\n", &["n1 a@n1"]),
    ] {
        assert_eq!(read(text), expected, "{text}");
    }
}

#[test]
fn files_of_variables_count_in_ansible_s_order() {
    let inventory = of_files(&[
        ("hosts/a.ini", "[agent]\nn1\nn2 ansible_user=own\nn3 ansible_user=own\n[agent:vars]\nansible_user=agent\n"),
        ("hosts/b.yml", "server:\n  hosts:\n    n0:\n"),
        ("hosts/README.md", "This is no inventory."),
        ("hosts/group_vars/all.yml", "ansible_user: all\n"),
        ("hosts/group_vars/server/1.yml", "ansible_port: 1\n"),
        ("hosts/group_vars/server/2", "ansible_port: 2\n"),
        ("hosts/group_vars/gone.yml", "{"),
        ("hosts/host_vars/n3.yaml", "ansible_user: file\n"),
    ]);
    assert_eq!(logins(&inventory.unwrap()), ["n0 all@n0:2", "n1 all@n1", "n2 own@n2", "n3 file@n3"]);
}

#[test]
fn what_only_ansible_can_read_is_named() {
    let vault = "$ANSIBLE_VAULT;1.1;AES256\n3031\n";
    for (text, why) in
        [(vault, "hosts is encrypted, and "), ("plugin: no_such_plugin\n", "hosts is for a plugin, and ")]
    {
        let error = of_files(&[("hosts", text)]).unwrap_err();
        assert!(error.message.contains(why) && error.message.contains("ansible-inventory"), "{error:?}");
    }
    let inventory = of_files(&[("hosts", "n1 ansible_user=pi"), ("group_vars/all/vault.yml", vault)]).unwrap();
    assert_eq!(logins(&inventory), ["n1 pi@n1"]);
    assert!(inventory.unread[0].contains("group_vars/all/vault.yml is encrypted"), "{:?}", inventory.unread);
}

#[test]
fn a_jump_host_is_used_and_other_options_are_named() {
    let with = |variable: &str| {
        let inventory = inventory(&format!("n1\n[all:vars]\n{variable}\n"));
        let host = &inventory.hosts[0];
        (host.destination(&inventory, "").unwrap().jump().map(str::to_owned), host.unused().join("; "))
    };
    for options in
        ["-o ProxyJump=ops@gate:22", "-C -Jops@gate:22", "-o ProxyCommand=\"ssh -W %h:%p -q ops@gate -p 22\""]
    {
        assert_eq!(with(&format!("ansible_ssh_common_args='{options}'")), (Some("ops@gate:22".into()), String::new()));
    }
    for (variable, named) in [
        ("ansible_ssh_extra_args=-o ProxyCommand='nc s3cret' -F x", "does not use ProxyCommand, -F;"),
        ("ansible_ssh_common_args=-J {{ gate }}", "ansible_ssh_common_args, which only Ansible can read"),
        ("ansible_become_pass=s3cret", "does not use ansible_become_pass"),
        ("ansible_connection=local", "ignores ansible_connection=local"),
    ] {
        let (jump, unused) = with(variable);
        assert!(jump.is_none() && unused.contains(named) && !unused.contains("s3cret"), "{unused}");
    }
}

#[test]
fn a_mistake_is_named_with_its_line_and_without_passwords() {
    for (text, why) in [
        ("[agent]\nn1 ansible_host = 192.0.2.1 ansible_password=s3cret\n", "line 2: after the host n1"),
        ("[agent]\n\nn1 ansible_user='pi ansible_password=s3cret\n", "line 3: a quotation mark is not closed"),
        ("[agent:host]\n", "line 1: [agent:host] should be [GROUP]"),
        ("[agent:vars]\r\ns3cret\r\n", "line 2: expected VARIABLE=VALUE"),
        ("agent:\n\thosts:\n\t\tpassword: s3cret\n", "line 2: the line is indented with a tab"),
        ("agent:\n  hosts:\n    n1: {ansible_password: s3cret\n", "line 3: this is not valid YAML"),
        ("agent:\n  hosts: n1\n  ansible_user: pi\n", "line 3: `ansible_user` belongs below `vars:`"),
        ("[a]\nn1\n[a:children]\nb\n[b:children]\na\n", "its own child"),
        ("", "has no hosts"),
        ("[agent]\nn[1:99999999]\n", "line 2: with n[1:99999999], the inventory has more than 100000 hosts"),
        (&"r1n[1:9999]\n".repeat(2000), "line 11: with r1n[1:9999], the inventory has more than"),
        (&format!("n{}", "[1:1]".repeat(100_000)), "line 1: the name of this host is longer"),
    ] {
        let error = of_files(&[("hosts", text)]).unwrap_err().message;
        assert!(error.contains(why) && !error.contains("s3cret"), "{text:.80}: {error}");
    }
}

#[test]
fn a_long_chain_of_groups_hands_its_user_down() {
    let chain: String = (0..30_000).map(|n| format!("[g{n}]\nh{n}\n[g{n}:children]\ng{}\n", n + 1)).collect();
    let inventory = inventory(&format!("{chain}[g0:vars]\nansible_user=pi\n"));
    assert_eq!(inventory.server(Some(&"h29999".parse().unwrap())).unwrap().to_string(), "pi@h29999");
}

#[test]
fn values_that_belay_cannot_use_name_the_host() {
    for (variable, why) in [
        ("ansible_host: \"{{ address }}\"", "cannot read its login settings: only Ansible can render the template"),
        ("ansible_user: !vault |\n        $ANSIBLE_VAULT;1.1\n        30", "ansible_user is encrypted"),
        ("ansible_port: ssh", "the port is not a number"),
        ("ansible_host: -oProxyCommand=x", "not allowed"),
        ("ansible_ssh_common_args: -J-oProxyCommand=x", "not allowed"),
    ] {
        let inventory = inventory(&format!("all:\n  hosts:\n    n1:\n      {variable}\n"));
        let error = inventory.hosts[0].destination(&inventory, "--host n1=").unwrap_err();
        assert!(error.message.contains("hosts: the host n1: ") && error.message.contains(why), "{error:?}");
        assert!(error.hints[0].contains("--host n1="), "{error:?}");
    }
}

#[test]
fn a_host_is_found_by_its_name_any_address_or_its_short_name() {
    let inventory =
        inventory("[all]\nAgent-1\ncellar ansible_host=192.0.2.7\nweb.a\nweb.b\nattic.lan\n2001:DB8:0::9\n");
    let found = |name: &str, address: &str| {
        let node = serde_json::json!({ "name": name, "uid": "", "roles": [], "address": "2001:db8::1", "kubelet": "",
            "other_addresses": [address], "ready": true, "unschedulable": false, "pressure": [] });
        inventory.host_of(&serde_json::from_value(node).unwrap()).map(|host| host.name.as_str())
    };
    assert_eq!(found("agent-1", "192.0.2.7"), Some("Agent-1"));
    assert_eq!(found("agent-1.example.org", "192.0.2.9"), Some("Agent-1"));
    assert_eq!(found("agent-2", "192.0.2.7"), Some("cellar"));
    assert_eq!(found("agent-2", "2001:db8::9"), Some("2001:DB8:0::9"));
    assert_eq!(found("attic", "192.0.2.9"), Some("attic.lan"));
    assert_eq!(found("attic.example.org", "192.0.2.9"), None, "the domains differ");
    assert_eq!(found("web", "192.0.2.9"), None, "two hosts have this short name");
}

#[test]
fn the_server_gets_its_login_from_the_inventory() {
    let inventory = inventory("[node]\na1\n[master]\nn2 ansible_host=192.0.2.2\nn1\n[all:vars]\nansible_user=ops\n");
    let server =
        |typed: Option<&str>| inventory.server(typed.map(|it| it.parse().unwrap()).as_ref()).unwrap().to_string();
    assert_eq!(server(None), "ops@192.0.2.2");
    assert_eq!(server(Some("192.0.2.2:2222")), "ops@192.0.2.2:2222");
    assert_eq!((server(Some("root@n1")), server(Some("other"))), ("root@n1".into(), "other".into()));
    assert!(self::inventory("n1").server(None).unwrap_err().hints[0].contains("--node"));
}

proptest! {
    #[test]
    fn a_mistyped_inventory_is_refused_or_gives_logins_that_are_no_options(
        is_yaml in any::<bool>(),
        place in 0..INI.len() - 3,
        cut in 0..3_usize,
        typed in "[ -~\né]{0,3}",
    ) {
        let mut text = if is_yaml { YAML } else { INI }.to_owned();
        text.replace_range(place..place + cut, &typed);
        if let Ok(inventory) = of_files(&[("hosts", &text)]) {
            for to in inventory.hosts.iter().filter_map(|host| host.destination(&inventory, "").ok()) {
                prop_assert!(!to.to_string().starts_with('-') && !to.to_string().contains(' '), "{to}");
            }
        }
    }
}
