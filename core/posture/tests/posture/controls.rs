use std::collections::BTreeSet;

use belay_posture::{Effect, Reading, Values, acceptable_names, compare, controls, is_acceptable};

/// Each control of the gate, with a good and a bad value.
const OF_GATE: [(&str, &str, &str, &str); 8] = [
    ("api-anonymous", "kube-apiserver.anonymous-auth", "false", "true"),
    ("api-always-allow", "kube-apiserver.always-allow", "false", "true"),
    ("node-restriction", "kube-apiserver.node-restriction", "true", "false"),
    ("pod-security-plugin", "kube-apiserver.disable-admission-plugins", "", "PodSecurity"),
    ("pod-security", "kube-apiserver.pod-security", "baseline", "privileged"),
    ("secrets-encryption", "kube-apiserver.encryption", "aescbc", "identity"),
    ("kubelet-anonymous", "kubelet.anonymous-auth", "false", "true"),
    ("kubelet-always-allow", "kubelet.authorization-mode", "Webhook", "AlwaysAllow"),
];

fn values(key: &str, value: &str) -> Values {
    [(key.to_owned(), value.to_owned())].into()
}

fn with(key: &str, value: &str) -> Reading {
    Reading { values: values(key, value), ..Reading::default() }
}

#[test]
fn the_controls_can_be_read_and_the_manual_has_each_name_to_accept() {
    let names: BTreeSet<&str> = controls().iter().map(|control| control.name.as_str()).collect();
    assert!(names.len() >= 40 && names.len() == controls().len());
    let of_gate: Vec<&str> = controls().iter().filter(|it| it.gate).map(|it| it.name.as_str()).collect();
    assert_eq!(of_gate, OF_GATE.map(|(name, ..)| name));
    for name in acceptable_names() {
        assert!(include_str!("../../../../docs/manual/posture.md").contains(&format!("`{name}`")), "{name}");
    }
}

#[test]
fn each_hole_takes_a_release_back_unless_it_is_accepted_by_its_name() {
    for (name, key, good, bad) in OF_GATE {
        let (good, bad, name) = (with(key, good), with(key, bad), format!("belay-posture-{name}"));
        let other = compare(&good, &bad, &["belay-posture-ports".to_owned()]);
        assert!(other.cause().unwrap().contains(key));
        assert_eq!(other.accept_options(), format!("--accept '{name}=REASON@DATE'"));
        assert!(is_acceptable(&name));
        let accepted = compare(&good, &bad, &[name]);
        assert_eq!((accepted.cause(), accepted.worse[0].effect), (None, Effect::Accepted));
        let mended = compare(&bad, &good, &[]);
        assert_eq!((mended.worse.len(), mended.better.len()), (0, 1));
    }
}

#[test]
fn what_is_unknown_or_was_bad_before_takes_nothing_back() {
    for (name, key, good, bad) in OF_GATE {
        let (good, bad, unknown) = (with(key, good), with(key, bad), Reading::default());
        assert!(compare(&bad, &bad, &[]).worse.is_empty());
        for comparison in [compare(&unknown, &bad, &[]), compare(&good, &unknown, &[])] {
            assert!(comparison.worse.is_empty() && comparison.unknown.contains(&name.to_owned()));
        }
    }
}

#[test]
fn only_a_configuration_that_asks_for_the_hole_excuses_it() {
    for (_, key, good, bad) in OF_GATE {
        let effect = |configured| {
            let now = Reading { configured: values(key, configured), ..with(key, bad) };
            compare(&with(key, good), &now, &[]).worse[0].effect
        };
        assert_eq!((effect(bad), effect(good)), (Effect::Configured, Effect::GoesBack));
    }
}

#[test]
fn a_file_is_worse_if_more_users_can_open_it() {
    let counts = |before, now| {
        let comparison = compare(&with("file.token", before), &with("file.token", now), &[]);
        assert_eq!(comparison.cause(), None);
        [comparison.worse.len(), comparison.better.len(), comparison.different.len()]
    };
    assert_eq!([counts("0600", "0640"), counts("0644", "0666")], [[1, 0, 0]; 2]);
    assert_eq!([counts("0644", "0600"), counts("0600", "0400")], [[0, 1, 0], [0, 0, 1]]);
}

#[test]
fn a_value_that_several_controls_read_is_different_once() {
    let key = "kube-apiserver.enable-admission-plugins";
    let different = compare(&with(key, ""), &with(key, "Other"), &[]).different;
    assert_eq!(Vec::from_iter(different.iter().map(ToString::to_string)), [format!("{key}: none → Other")]);
}

#[test]
fn a_new_administrator_is_shown_and_takes_nothing_back() {
    let of = |who: &str| Reading { admins: Some([who.to_owned()].into()), ..Reading::default() };
    let comparison = compare(&of("user ann"), &of("user bob"), &[]);
    assert_eq!(comparison.worse[0].to_string(), "user bob has become cluster-admin, CIS 5.1.1");
    assert_eq!((comparison.better.len(), comparison.cause()), (1, None));
}

#[test]
fn what_an_agent_does_not_have_is_not_unknown() {
    let agent = Reading { without: ["kube-apiserver".to_owned()].into(), ..Reading::default() };
    let unknown = compare(&agent, &agent, &[]).unknown;
    assert!(unknown.iter().any(|name| name == "kubelet-anonymous"));
    assert!(!unknown.iter().any(|name| name == "api-anonymous" || name == "cluster-admins"));
}

#[test]
fn a_name_that_could_never_match_is_not_acceptable() {
    assert!(is_acceptable("belay-posture-port-443"));
    for name in ["port-0", "port-0443", "port-+443", "port-70000", "port-", "api-profiling", ""] {
        assert!(!is_acceptable(&format!("belay-posture-{name}")), "{name}");
    }
}
