//! Checks that etcd and the API stay available without one of their servers.

use belay_facts::{EtcdFacts, Mutant, mutated};

/// How many Raft log entries a server may lag behind the others. It catches up with that many almost immediately.
const SMALL_LAG: u64 = 1000;

/// The name of another server and the status of its etcd member, or an error if that server does not respond.
pub type Peer = (String, Result<EtcdFacts, String>);

/// Decides whether the server may be stopped: the others must keep quorum without it, and none of them may be about to change that.
/// With two servers, neither has quorum alone, so the other one only has to be healthy.
///
/// # Errors
/// Describes what is missing. The problem may be temporary.
pub fn keeps_quorum(this_member: &EtcdFacts, peers: &[Peer]) -> Result<String, String> {
    let voters = this_member.members.iter().filter(|member| !member.learner).count();
    if let Some(learner) = this_member.members.iter().find(|member| member.learner) {
        let name = if learner.name.is_empty() { "a server that has not started yet" } else { &learner.name };
        return Err(format!("{name} is joining etcd and is not a voting member yet"));
    }
    if voters == 1 {
        return Ok("this is the only etcd member, so the API is unavailable while it is down".to_owned());
    }
    let applied = peers.iter().filter_map(|(_, etcd)| etcd.as_ref().ok()?.applied).chain(this_member.applied).max();
    let problems: Vec<String> = peers
        .iter()
        .filter_map(|(name, etcd)| {
            why_unhealthy(this_member, etcd.as_ref(), applied).map(|why| format!("{name} {why}"))
        })
        .collect();
    // `mutated` is false except in mutation tests.
    let healthy_peers = peers.len() - problems.len() + usize::from(mutated(Mutant::CountOwnVote));
    let needed = if voters == 2 { 1 } else { voters / 2 + 1 };
    if healthy_peers < needed {
        let missing = if problems.is_empty() {
            "no login is configured for the other servers".to_owned()
        } else {
            problems.join("; ")
        };
        return Err(format!(
            "etcd needs {needed} healthy servers besides this one, and has {healthy_peers}: {missing}"
        ));
    }
    Ok(match voters {
        2 => "the other server is healthy but has no quorum alone, so the API is unavailable while this server is down"
            .to_owned(),
        _ => format!("{healthy_peers} of {voters} etcd members are healthy without this one; quorum needs {needed}"),
    })
}

/// Decides whether a server that runs an API server may be stopped. `others` lists the other such servers, each with the reason why its
/// API is not ready, if any.
///
/// # Errors
/// If there are others, and none of them is ready.
pub fn keeps_api(others: &[(String, Option<String>)]) -> Result<String, String> {
    if let Some((name, _)) = others.iter().find(|(_, why)| why.is_none()) {
        return Ok(format!("the API server on {name} is ready and keeps serving while this server is down"));
    }
    let problems: Vec<String> =
        others.iter().filter_map(|(name, why)| Some(format!("{name}: {}", why.as_ref()?))).collect();
    match problems.as_slice() {
        [] => Ok("this is the only API server, so the API is unavailable while it is down".to_owned()),
        _ => Err(format!("no other API server is ready: {}", problems.join("; "))),
    }
}

/// Why a server does not count toward quorum, as a clause that follows its name.
fn why_unhealthy(this_member: &EtcdFacts, etcd: Result<&EtcdFacts, &String>, applied: Option<u64>) -> Option<String> {
    let etcd = match etcd {
        Ok(etcd) => etcd,
        Err(why) => return Some(format!("is not responding: {why}")),
    };
    let behind = applied.zip(etcd.applied).map_or(0, |(newest, of_peer)| newest.saturating_sub(of_peer));
    match () {
        () if etcd.cluster != this_member.cluster => Some("is in a different etcd cluster".to_owned()),
        () if etcd.learns == Some(true) => Some("is not a voting member yet".to_owned()),
        () if !etcd.alarms.is_empty() => Some(format!("has the etcd alarm {}", etcd.alarms.join(", "))),
        () if etcd.healthy != Some(true) || etcd.leader == Some(false) => Some("is not healthy".to_owned()),
        () if behind > SMALL_LAG => Some(format!("is {behind} entries behind")),
        () => None,
    }
}

#[cfg(test)]
mod tests {
    use belay_facts::EtcdMember;

    use super::*;

    fn etcd(members: usize) -> EtcdFacts {
        let member = |number| EtcdMember {
            id: format!("{number}"),
            name: format!("n{number}-1a"),
            learner: false,
            address: None,
        };
        EtcdFacts {
            cluster: Some("c1".into()),
            server: None,
            cluster_version: None,
            storage: None,
            members: (1..=members).map(member).collect(),
            alarms: Vec::new(),
            healthy: Some(true),
            leader: Some(true),
            leads: Some(false),
            learns: Some(false),
            applied: Some(5000),
            quota: None,
            in_use: None,
            sync_99: None,
        }
    }

    fn ask(members: usize, change: impl Fn(&mut EtcdFacts)) -> Result<String, String> {
        let mut peers: Vec<Peer> = (2..=members).map(|number| (format!("n{number}"), Ok(etcd(members)))).collect();
        if let Ok(etcd) = &mut peers[0].1 {
            change(etcd);
        }
        keeps_quorum(&etcd(members), &peers)
    }

    #[test]
    fn a_server_is_stopped_only_if_the_others_are_a_majority() {
        for members in [2, 3, 4, 5] {
            assert!(ask(members, |_| ()).is_ok(), "{members}");
            // One of five servers may be ill while another one is stopped.
            assert_eq!(ask(members, |etcd| etcd.healthy = Some(false)).is_ok(), members == 5, "{members}");
        }
    }

    #[test]
    fn each_weakness_of_another_server_is_named() {
        /// What the refusal says, and what is wrong with the server.
        type Weakness = (&'static str, fn(&mut EtcdFacts));
        let weaknesses: [Weakness; 6] = [
            ("n2 is in a different etcd cluster", |etcd| etcd.cluster = Some("c2".into())),
            ("n2 is not a voting member yet", |etcd| etcd.learns = Some(true)),
            ("n2 has the etcd alarm NOSPACE", |etcd| etcd.alarms.push("NOSPACE".into())),
            ("n2 is not healthy", |etcd| etcd.healthy = None),
            ("n2 is not healthy", |etcd| etcd.leader = Some(false)),
            ("n2 is 1500 entries behind", |etcd| etcd.applied = Some(3500)),
        ];
        for (says, change) in weaknesses {
            let why = ask(3, change).unwrap_err();
            assert!(why.contains(says), "{why}");
        }
        let silent = [("n2".to_owned(), Err("no route".to_owned())), ("n3".to_owned(), Ok(etcd(3)))];
        let why = keeps_quorum(&etcd(3), &silent).unwrap_err();
        assert!(
            why.ends_with("etcd needs 2 healthy servers besides this one, and has 1: n2 is not responding: no route"),
            "{why}"
        );
    }

    #[test]
    fn one_api_stays_up_if_there_are_two() {
        let (down, up) = (("n2".to_owned(), Some("no route".to_owned())), ("n3".to_owned(), None));
        assert_eq!(keeps_api(std::slice::from_ref(&down)).unwrap_err(), "no other API server is ready: n2: no route");
        assert!(keeps_api(&[down, up]).unwrap().contains("n3"));
        assert!(keeps_api(&[]).unwrap().contains("is unavailable while it is down"));
    }

    #[test]
    fn nobody_is_stopped_while_a_server_joins() {
        let mut own = etcd(4);
        own.members[3].learner = true;
        let peers: Vec<Peer> = (2..=3).map(|number| (format!("n{number}"), Ok(etcd(4)))).collect();
        assert_eq!(keeps_quorum(&own, &peers).unwrap_err(), "n4-1a is joining etcd and is not a voting member yet");
    }
}
