use belay_facts::KubeNode;
use belay_policy::{Enrolment, PolicyStatus, SshServer, State, Trouble};
use jiff::{SignedDuration, Timestamp};
use proptest::prelude::*;

const MESSAGE: &str = "listen 0.0.0.0:2222\nhostkey ssh-ed25519 AAAA+/= root@a1\nlimit AllowUsers anna\ndone\n";

fn node(uid: &str, address: &str) -> [KubeNode; 1] {
    [KubeNode { name: "a1".into(), uid: uid.into(), address: Some(address.into()), ..KubeNode::default() }]
}

fn hour(hour: i64) -> Timestamp {
    Timestamp::UNIX_EPOCH + SignedDuration::from_hours(hour)
}

fn enrolled(trouble: Option<Trouble>) -> Enrolment {
    let mut enrolment = Enrolment { is_on: true, ..Enrolment::default() };
    enrolment.follow(&node("1", "192.0.2.7"));
    let a1 = enrolment.nodes.get_mut("a1").unwrap();
    (a1.sshd, a1.is_proven, a1.trouble) = (read(MESSAGE).ok(), true, trouble);
    (a1.checked_at, a1.checked_line) = (Some(hour(0)), "line".into());
    enrolment
}

#[test]
fn a_host_key_outlives_an_address_and_an_absence_but_not_its_node() {
    let mut enrolment = enrolled(None);
    enrolment.follow(&node("1", "192.0.2.8"));
    assert!(enrolment.nodes["a1"].is_due("line", hour(0)));
    assert!(enrolment.ssh_config("/key", "/hosts").contains("Host a1\n  HostName 192.0.2.8\n  Port 2222\n"));
    enrolment.follow(&[]);
    assert_eq!(enrolment.known_hosts(), "a1 ssh-ed25519 AAAA+/=\n");
    enrolment.follow(&node("2", "192.0.2.8"));
    assert!(enrolment.known_hosts().is_empty() && !enrolment.reaches("a1"));
}

#[test]
fn a_node_cannot_write_into_the_configuration_by_its_address() {
    let mut enrolment = Enrolment::default();
    enrolment.follow(&node("1", "a1\n  ProxyCommand false"));
    assert!(!enrolment.ssh_config("/key", "/hosts").contains("ProxyCommand"));
}

#[test]
fn a_node_is_checked_daily_and_one_in_trouble_hourly() {
    let due = |trouble, line, at| enrolled(trouble).nodes["a1"].is_due(line, hour(at));
    assert_eq!([-24, 0, 23, 24].map(|at| due(None, "line", at)), [true, false, false, true]);
    assert_eq!([0, 1].map(|at| due(Some(Trouble::HostKeyChanged), "line", at)), [false, true]);
    assert!(due(None, "the line with another address", 0));
}

#[test]
fn only_a_lasting_trouble_of_a_node_that_counts_blocks() {
    let state = |enrolment: &Enrolment, state| enrolment.add_troubles(PolicyStatus::new(state, String::new())).state;
    assert_eq!(state(&enrolled(Some(Trouble::NotReady)), State::UpToDate), State::UpToDate);
    let mut changed = enrolled(Some(Trouble::HostKeyChanged));
    assert_eq!(state(&changed, State::UpToDate), State::Blocked);
    assert_eq!(state(&changed, State::NeedsHuman), State::NeedsHuman);
    assert!(changed.has_new_trouble(&enrolled(None)) && !changed.has_new_trouble(&changed));
    let mut gone_off = enrolled(Some(Trouble::PodFailed("it has not ended".into())));
    gone_off.follow(&node("1", "192.0.2.7").map(|node| KubeNode { ready: false, ..node }));
    assert_eq!(state(&gone_off, State::UpToDate), State::UpToDate);
    changed.follow(&[]);
    assert_eq!(state(&changed, State::UpToDate), State::UpToDate);
}

fn read(message: &str) -> Result<SshServer, Trouble> {
    SshServer::read(message, "192.0.2.7".parse().ok())
}

#[test]
fn the_login_goes_where_sshd_listens() {
    for (listening, expected) in [
        ("198.51.100.7:22 192.0.2.7:2200", "HostName 192.0.2.7\n  Port 2200"),
        ("[::]:23 0.0.0.0:22", "HostName 192.0.2.7\n  Port 22\n"),
        ("[2001:db8::7]:23 198.51.100.7:22", "HostName 198.51.100.7\n  Port 22\n"),
    ] {
        let lines = listening.split(' ').fold(String::new(), |all, address| all + "listen " + address + "\n");
        let mut enrolment = enrolled(None);
        let server = read(&format!("{lines}hostkey ssh-ed25519 BBBB\ndone")).unwrap();
        enrolment.nodes.get_mut("a1").unwrap().note_line("line", server);
        let config = enrolment.ssh_config("key", "known_hosts");
        assert!(config.contains(expected), "{listening}: {config}");
    }
}

#[test]
fn a_message_without_its_end_is_a_failure() {
    let full = MESSAGE.replace("done", "cp: No space left on device");
    assert_eq!(read(&full), Err(Trouble::PodFailed("cp: No space left on device".into())));
    assert_eq!(read("forbids PermitRootLogin no\n"), Err(Trouble::Forbidden("PermitRootLogin no".into())));
    let denied = Trouble::Denied(read(MESSAGE).unwrap().limits);
    assert_eq!(denied.to_string(), "its sshd rejects the key, and has `AllowUsers anna`");
}

#[test]
fn no_pod_replaces_a_proven_host_key() {
    let mut enrolment = enrolled(None);
    let a1 = enrolment.nodes.get_mut("a1").unwrap();
    a1.note_login(Err(Trouble::HostKeyChanged), true);
    assert!(!a1.wants_pod());
    a1.note_login(Err(Trouble::Denied(Vec::new())), true);
    assert!(a1.wants_pod());
    a1.note_line("line", read("listen [::]:22\nhostkey ssh-ed25519 BBBB\ndone").unwrap());
    assert_eq!(a1.sshd.as_ref().unwrap().port, 22);
    assert_eq!(enrolment.known_hosts(), "a1 ssh-ed25519 AAAA+/=\n");
}

proptest! {
    #[test]
    fn a_host_key_is_two_plain_words(key in "[a-c *@\r\n\t,]{0,20}") {
        let server = read(&format!("hostkey {key}\n{MESSAGE}")).unwrap();
        for key in server.host_keys {
            prop_assert!(key.split(' ').count() == 2 && !key.contains(['*', '@', '\r', '\n', '\t', ',']));
        }
    }
}
