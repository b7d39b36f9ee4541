use belay_facts::EtcdFacts;
use belay_rehearsal::Webhook;
use serde_json::json;

use super::{GateResult, unchecked};
use crate::session::{ClusterAccess, NodeHelper, NodeInfo};

/// Checks that the API can read back what it has written, and that etcd is healthy.
///
/// On a clone it first deletes the webhooks, because none can respond there, and adds them to `deleted_webhooks`.
pub async fn ask(
    helper: &mut NodeHelper,
    cluster: &mut ClusterAccess,
    node: &NodeInfo,
    deleted_webhooks: &mut Vec<Webhook>,
) -> GateResult {
    let etcd = if node.has_etcd {
        match helper.observe(cluster).await {
            Ok(observation) => match etcd_problem(observation.etcd.as_ref()) {
                Some(answer) => return answer,
                None => observation.etcd,
            },
            Err(error) => return unchecked("The datastore", error),
        }
    } else {
        None
    };
    if node.is_clone
        && let Err(error) = async { cluster.api().await?.delete_webhooks_of_clone(deleted_webhooks).await }.await
    {
        return unchecked("The datastore", error);
    }
    let run = node.name_in_cluster();
    let api = match cluster.api().await {
        Ok(api) => api,
        Err(error) => return unchecked("The datastore", error),
    };
    match api.write_and_read(&run).await {
        Ok(written) => {
            let mut evidence = json!(written);
            if let (Some(etcd), Some(members)) = (etcd, evidence.as_object_mut()) {
                members.insert("etcd".to_owned(), json!(etcd));
            }
            if written.read_back && written.gone {
                return GateResult::Yes { says: "A test write to the datastore was read back".to_owned(), evidence };
            }
            let what = if written.read_back { "could not be deleted" } else { "could not be read back" };
            GateResult::NotYet { says: format!("A test object written to the datastore {what}"), evidence }
        }
        Err(error) => unchecked("The datastore", error),
    }
}

/// Returns a result if etcd has a problem. Corrupt data does not recover, so it fails the check immediately. Any other
/// problem may be temporary: for example, K3s clears the NOSPACE alarm itself.
fn etcd_problem(etcd: Option<&EtcdFacts>) -> Option<GateResult> {
    let Some(etcd) = etcd else { return Some(GateResult::not_yet("The etcd database could not be read")) };
    let evidence = json!({ "etcd": etcd });
    let says = if etcd.alarms.iter().any(|alarm| alarm == "CORRUPT") {
        return Some(GateResult::No { says: "etcd reports that its data is corrupt".to_owned(), evidence });
    } else if let Some(alarm) = etcd.alarms.first() {
        format!("etcd has raised the alarm {alarm}")
    } else if let Some(learner) = etcd.members.iter().find(|member| member.learner) {
        format!("{} is not a voting member of etcd yet", learner.name)
    } else {
        match etcd.healthy {
            Some(true) => return None,
            Some(false) => "etcd reports that it is unhealthy".to_owned(),
            None => "etcd is not responding on 127.0.0.1:2381".to_owned(),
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
