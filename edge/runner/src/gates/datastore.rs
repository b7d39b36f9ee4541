use belay_facts::{DatastoreKind, EtcdFacts};
use serde_json::json;

use super::{Expectation, GateResult};
use crate::session::Session;

/// Can the API read back what it has written, and is etcd healthy?
pub async fn ask(session: &mut Session, _: &Expectation) -> GateResult {
    let etcd = match session.helper.target.datastore {
        DatastoreKind::Etcd => match session.observe().await {
            Ok(seen) => match etcd_problem(seen.etcd.as_ref()) {
                Some(answer) => return answer,
                None => seen.etcd,
            },
            Err(error) => return GateResult::not_yet(error),
        },
        _ => None,
    };
    if let Err(error) = session.delete_webhooks_of_clone().await {
        return GateResult::not_yet(error);
    }
    let run = session.name_in_cluster();
    let api = match session.cluster.api().await {
        Ok(api) => api,
        Err(error) => return GateResult::not_yet(error),
    };
    match api.write_and_read(&run).await {
        Ok(written) => {
            let mut evidence = json!(written);
            if let (Some(etcd), Some(members)) = (etcd, evidence.as_object_mut()) {
                members.insert("etcd".to_owned(), json!(etcd));
            }
            if written.read_back && written.gone {
                return GateResult::Yes { says: "A write came back when it was read".to_owned(), evidence };
            }
            let what =
                if written.read_back { "could not be removed again" } else { "did not come back when it was read" };
            GateResult::NotYet { says: format!("A write {what}"), evidence }
        }
        Err(error) => GateResult::not_yet(error),
    }
}

/// The answer if something is wrong with etcd. Corrupt data do not recover, so they are a no at once. All else may
/// pass: K3s itself clears the alarm NOSPACE, for example.
fn etcd_problem(etcd: Option<&EtcdFacts>) -> Option<GateResult> {
    let Some(etcd) = etcd else { return Some(GateResult::not_yet("etcd's database could not be read")) };
    let evidence = json!({ "etcd": etcd });
    let says = if etcd.alarms.iter().any(|alarm| alarm == "CORRUPT") {
        return Some(GateResult::No { says: "etcd says that its data are corrupt".to_owned(), evidence });
    } else if let Some(alarm) = etcd.alarms.first() {
        format!("etcd has raised the alarm {alarm}")
    } else if let Some(learner) = etcd.members.iter().find(|member| member.learner) {
        format!("{} is not a voting member of etcd yet", learner.name)
    } else {
        match etcd.healthy {
            Some(true) => return None,
            Some(false) => "etcd says of itself that it is not healthy".to_owned(),
            None => "etcd does not answer on 127.0.0.1:2381".to_owned(),
        }
    };
    Some(GateResult::NotYet { says, evidence })
}

#[cfg(test)]
mod tests {
    use belay_facts::EtcdMember;

    use super::*;

    fn healthy_etcd() -> EtcdFacts {
        EtcdFacts {
            cluster: Some("a7".into()),
            server: None,
            cluster_version: None,
            storage: None,
            members: vec![EtcdMember { id: "25".into(), name: "n1".into(), learner: false, address: None }],
            alarms: Vec::new(),
            healthy: Some(true),
            leader: None,
            quota: None,
            in_use: None,
            leads: None,
            learns: None,
            applied: None,
            sync_99: None,
        }
    }

    #[test]
    fn etcd_is_healthy_with_voting_members_a_leader_and_no_alarm() {
        assert!(etcd_problem(Some(&healthy_etcd())).is_none());
        assert!(matches!(etcd_problem(None), Some(GateResult::NotYet { .. })));
        let with = |change: fn(&mut EtcdFacts)| {
            let mut etcd = healthy_etcd();
            change(&mut etcd);
            etcd_problem(Some(&etcd))
        };
        let not_yet = |answer| matches!(answer, Some(GateResult::NotYet { .. }));
        assert!(not_yet(with(|etcd| etcd.alarms.push("NOSPACE".into()))));
        assert!(not_yet(with(|etcd| etcd
            .members
            .push(EtcdMember { learner: true, ..healthy_etcd().members.remove(0) }))));
        assert!(not_yet(with(|etcd| etcd.healthy = None)));
        assert!(not_yet(with(|etcd| etcd.healthy = Some(false))));
        assert!(matches!(with(|etcd| etcd.alarms.push("CORRUPT".into())), Some(GateResult::No { .. })));
    }
}
