//! Inventories that depend on other files of their repository.

use super::*;

#[test]
fn plain_variables_are_filled_in_for_each_host() {
    let inventory = of_files(&[
        ("hosts", "[agent]\nn1 number=7\nn2.lan admin=anna ansible_host='{{inventory_hostname_short}}.vpn'\n"),
        ("group_vars/agent.yml", "ansible_user: '{{ admin }}'\nansible_host: '{{ net }}.{{ number }}'\n"),
        ("group_vars/all.yml", "admin: '{{ team }}-ops'\nteam: shop\nnet: 192.0.2\ntoken: s3cret\n"),
    ])
    .unwrap();
    assert_eq!(logins(&inventory), ["n1 shop-ops@192.0.2.7", "n2.lan anna@n2.vpn"]);
    assert!(!format!("{inventory:?}").contains("s3cret"));
}

#[test]
fn any_other_template_is_named() {
    let variables = "a: '{{ a }}{{ a }}{{ a }}{{ a }}'\nb: x\nlist: [x]\nsealed: ENC[AES256_GCM,data:eA==]\n";
    for template in ["{{ a }}", "{{ b | upper }}", "{{ missing }}", "{{ list }}", "{{ sealed }}", "{{ b", "{% b %}"] {
        let hosts = format!("n1 ansible_user='{template}'");
        let inventory = of_files(&[("hosts", &hosts), ("group_vars/all.yml", variables)]).unwrap();
        let error = inventory.hosts[0].destination(&inventory, "").unwrap_err();
        assert!(error.message.ends_with(&format!("render the template {template}")), "{error:?}");
    }
}

#[test]
fn the_configuration_counts_last_and_each_skipped_source_is_named() {
    let dir = write_files(&[
        (
            "ansible.cfg",
            "[defaults]\r\nRemote_User: deploy ; ours\r\n# remote_port = 1\r\n[other]\r\nremote_port = 2\r\n",
        ),
        ("inventory/hosts", "n1\nn2 ansible_ssh_user=own\npi@n3\n"),
        ("inventory/host_vars/n1.sops.yml", "ansible_user: ENC[AES256_GCM,data:eA==]\n"),
        ("group_vars/all.yml", "ansible_port: 3\n"),
    ]);
    std::fs::set_permissions(dir.path(), std::os::unix::fs::PermissionsExt::from_mode(0o755)).unwrap();
    let path = dir.path().join("inventory/hosts");
    let read_in = |here: &Path, port: Option<&str>| {
        let environment = |name: &str| port.filter(|_| name == "ANSIBLE_REMOTE_PORT").map(str::to_owned);
        let inventory = without_ansible(&path, here, Config::find(&path, here, &environment)).unwrap();
        (logins(&inventory), inventory.unread.join("\n"))
    };
    let (found, skipped) = read_in(dir.path(), None);
    assert_eq!(found, ["n1 deploy@n1", "n2 own@n2", "pi@n3 pi@n3"]);
    assert!(skipped.contains("n1.sops.yml is encrypted") && skipped.contains("group_vars is not beside"), "{skipped}");
    let (found, skipped) = read_in(Path::new("/"), Some("2200"));
    assert_eq!(found[0], "n1 n1:2200");
    assert!(skipped.contains("set ANSIBLE_CONFIG="), "{skipped}");
}

proptest! {
    #[test]
    fn a_template_is_filled_in_completely_or_not_at_all(value in r"(\{\{|\}\}| |a|b|é){0,8}") {
        let variables = [("ansible_user", &*value), ("a", "x"), ("b", "{{ a }}y")];
        let filled = template::login_variables("n1", &variables.map(|(name, value)| (name.into(), value.into())).into());
        let user = &filled["ansible_user"];
        prop_assert!(filled.len() == 1 && (*user == value || !user.contains("{{")), "{filled:?}");
    }
}
