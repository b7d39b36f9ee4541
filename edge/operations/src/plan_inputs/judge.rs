//! Evaluates the facts of a node against a target, and explains what blocks an upgrade.
//!
//! `check`, `plan` and `apply` share this. The rules themselves are in `belay_checks`.

use belay_checks::{AcceptedRisks, CurrentVersion, Finding, Knowledge, Operation, ReleaseGraph, VersionChange, check};
use belay_facts::{DatastoreKind, ErrorCode, Facts, ForeignK3s, K3sVersion, NodeFacts, Unread};
use belay_plan::{code_of_blockers, describe_blockers};
use belay_report_model::count;
use belay_runner::Holding;

use crate::error::{Detail, Error};
use crate::plan_inputs::target::may_exist;

/// The K3s version that an upgrade starts from, according to the facts. The error explains why there is none.
pub fn running_version(facts: &Facts) -> Result<K3sVersion, Error> {
    facts.oldest_version().or_else(|| facts.cluster.as_ref().and_then(|cluster| cluster.version.clone())).ok_or_else(
        || {
            if let Some(error) = facts.nodes.iter().find_map(unsupported_service) {
                return error;
            }
            let is_binary = |unread: &&Unread| unread.fact == "node.binary";
            if let Some(binary) = facts.unread.iter().find(is_binary) {
                let why = format!("could not determine the K3s version on this node: {}", binary.why);
                return Error::refused(ErrorCode::PermissionDenied, why).with_hint("run the same command with sudo");
            }
            Error::refused(ErrorCode::NotFound, "no K3s was found on this machine: no systemd service runs it")
                .with_hint(
                    "run belay on the K3s server, or specify the server: --node root@SERVER. To check through the API: \
                 belay check --kubeconfig FILE. To check saved facts: belay check --facts FILE",
                )
        },
    )
}

/// The error for a K3s that does not run as a systemd service: why Belay cannot upgrade it, and what to do instead.
fn unsupported_service(node: &NodeFacts) -> Option<Error> {
    let kind = node.around.as_ref().and_then(|around| around.foreign_k3s);
    let has_k3s = kind.is_some() || node.around.as_ref().is_some_and(|around| around.node_password == Some(true));
    let (why, next) = match kind {
        Some(ForeignK3s::Other) | None if has_k3s && !node.init.is_empty() && node.init != "systemd" => (
            format!("PID 1 on this node is {}, but Belay needs systemd to stop and start K3s", node.init),
            "upgrade it manually: stop K3s, copy `server/` in its data directory to another place, and run K3s' \
             install script again with the arguments of the first installation",
        ),
        Some(ForeignK3s::User) => (
            "K3s runs rootless here, and Belay upgrades only system services".to_owned(),
            "upgrade it manually as that user: run `systemctl --user stop k3s-rootless`, copy ~/.rancher/k3s/server to \
             another place, replace the binary, and start K3s again",
        ),
        Some(ForeignK3s::Container) => (
            "K3s runs here in a container, and only a new image can upgrade it".to_owned(),
            "stop the container, copy its volumes to another place, and start the image of the new version with the \
             same volumes and arguments",
        ),
        Some(ForeignK3s::Other) => (
            "K3s runs here, but not as a systemd service".to_owned(),
            "set up the service by running K3s' install script with the same arguments, then run: belay check",
        ),
        None => return None,
    };
    Some(Error::refused(ErrorCode::Unsupported, why).with_hint(next))
}

/// The hint to use root, if facts are missing because Belay runs without it (ADR 0020). It comes before other hints,
/// which may be unnecessary once root can read the facts.
pub fn root_hint(facts: &Facts) -> Option<String> {
    let lacks_root = facts.asked_node().is_some_and(|node| node.helper.uid != 0) && !facts.unread.is_empty();
    let unread = count(facts.unread.len(), "fact", "facts");
    lacks_root.then(|| format!("run the same command with sudo: {unread} could not be read"))
}

/// Applies all rules to the facts and the target.
pub fn judge(
    facts: &Facts,
    to: Option<K3sVersion>,
    accepted: &AcceptedRisks,
    knowledge: &Knowledge,
) -> Result<Vec<Finding>, Error> {
    let from = match &to {
        // Manifests have no version to upgrade from. The rules for them only ask what the target serves.
        Some(to) if facts.has_only_manifests() => to.clone(),
        None if facts.has_only_manifests() => {
            let why = "this machine has no K3s, so Belay needs a target to check the manifests for";
            return Err(Error::usage(why).with_hint("specify the target: belay check --manifests DIR --to TAG"));
        }
        _ => running_version(facts)?,
    };
    Ok(check(facts, &VersionChange { from, to }, knowledge, accepted))
}

/// The error for a run that is blocked by findings.
pub fn blocked_error(
    operation: Operation,
    findings: Vec<Finding>,
    notes: Vec<String>,
    facts: &Facts,
    knowledge: &Knowledge,
) -> Error {
    let blocking: Vec<Finding> =
        findings.iter().filter(|it| belay_checks::blocks(std::slice::from_ref(it))).cloned().collect();
    let (hint, can_accept) = hint_for_blocked(&blocking, knowledge);
    let root_hint = root_hint(facts);
    let code = match code_of_blockers(&blocking) {
        ErrorCode::FactsMissing if root_hint.is_some() => ErrorCode::PermissionDenied,
        code => code,
    };
    let refused = Error::refused(code, describe_blockers(operation, &blocking)).with_hints(root_hint).with_hint(hint);
    refused.with_detail(Detail::Blocked { findings, notes, can_accept })
}

/// What to do about blocking findings, and whether the user can accept any of them.
fn hint_for_blocked(blocking: &[Finding], knowledge: &Knowledge) -> (&'static str, bool) {
    if belay_checks::blocked_only_by_missing_facts(blocking) {
        return ("make the missing facts readable, and try again", false);
    }
    let acceptable = blocking.iter().filter(|it| knowledge.rule(&it.rule).is_some_and(|rule| rule.acceptable)).count();
    let hint = match acceptable {
        0 => "fix the blockers; none of them can be accepted, and `belay explain RULE` explains why",
        n if n < blocking.len() => {
            "fix the blockers; `belay explain RULE` shows which of them can be accepted by name: --accept \
             'RULE=REASON@DATE'"
        }
        _ => "fix the blockers, or accept a risk by name: --accept 'RULE=REASON@DATE'",
    };
    (hint, acceptable > 0)
}

/// The rule that finds an earlier run that has not ended.
pub const RUN_UNFINISHED: &str = "belay-run-unfinished";

/// Extends the finding about an unfinished run with the process that holds it, and the command to run. The facts contain only the
/// run's ID, because saved facts may be evaluated later, when the process no longer exists.
pub fn describe_open_run(findings: &mut [Finding], holding: Option<&Holding>) {
    let Some(holding) = holding else { return };
    for finding in findings.iter_mut().filter(|finding| finding.rule == RUN_UNFINISHED) {
        finding.evidence = vec![holding.to_string()];
        finding.fix = holding.hint();
    }
}

/// The commands to suggest if `to` needs more than one upgrade, or has no safe upgrade path: the first hop, and how to list all
/// hops. `None` if one upgrade can reach `to`.
pub fn upgrade_path_hints(facts: &Facts, to: &K3sVersion, knowledge: &Knowledge) -> Option<Vec<String>> {
    let current = CurrentVersion::from_facts(facts)?;
    let graph = ReleaseGraph::new(&knowledge.releases, &current);
    let (route, intro) = match graph.route(to) {
        Ok(route) if route.hops.len() > 1 => (route, "the safe upgrade path to"),
        Ok(_) => return None,
        Err(no_route) => (
            no_route.nearest.filter(|route| !route.hops.is_empty())?,
            "the nearest release with a safe upgrade path is",
        ),
    };
    let hops: Vec<String> = route.hops.iter().map(|hop| hop.tag.to_string()).collect();
    let first = hops.first()?;
    let kind = current.datastore.map(|kind| match kind {
        DatastoreKind::Sqlite => " --datastore sqlite",
        DatastoreKind::Etcd => " --datastore etcd",
        _ => " --datastore external",
    });
    let mut hints =
        vec![format!("{intro} {}: first belay upgrade --to {first} (all hops: {})", route.to, hops.join(", "))];
    if may_exist(&current.tag, knowledge) {
        let kind = kind.unwrap_or_default();
        hints.push(format!("see why: belay versions --from {} --to {}{kind}", current.tag, route.to));
    }
    Some(hints)
}

#[cfg(test)]
mod tests {
    use belay_facts::Life;

    use super::*;
    use crate::context::today;

    #[test]
    fn for_an_active_run_the_finding_says_watch_and_not_resume() {
        let base = include_str!("../../../../core/checks/fixtures/base.json");
        let mut facts = serde_json::from_str::<serde_json::Value>(base).unwrap()["facts"].take();
        facts["nodes"][0]["helper"]["open_run"] = serde_json::json!("r1");
        let facts = Facts::from_json(&facts.to_string()).unwrap();
        let policy = AcceptedRisks { accepted: Vec::new(), today: today() };
        let finding_for = |life| {
            let mut found = judge(&facts, None, &policy, &Knowledge::embedded().unwrap()).unwrap();
            let by = Some(belay_journal::this_process());
            let holding = Holding {
                run: "r1".to_owned(),
                by,
                life,
                last: "n1.keep begun".to_owned(),
                later: None,
                is_replacing_data: false,
            };
            describe_open_run(&mut found, Some(&holding));
            found.into_iter().find(|finding| finding.rule == RUN_UNFINISHED).unwrap()
        };
        let lives = finding_for(Life::Lives);
        assert!(lives.fix.contains("belay watch r1") && !lives.fix.contains("resume"), "{}", lives.fix);
        assert!(lives.evidence.join(" ").contains("n1.keep begun"), "{:?}", lives.evidence);
        assert!(finding_for(Life::Gone).fix.contains("belay resume r1"));
    }

    #[test]
    fn only_facts_that_need_root_lead_to_the_hint_about_root() {
        let base = include_str!("../../../../core/checks/fixtures/base.json");
        let facts = serde_json::from_str::<serde_json::Value>(base).unwrap()["facts"].take();
        let mut facts = Facts::from_json(&facts.to_string()).unwrap();
        assert_eq!(root_hint(&facts), None);
        facts.unread.push(Unread::new("cluster.nodes", "the right `list nodes -A` is missing", None));
        assert_eq!(root_hint(&facts), None, "root would not help");
        facts.nodes[0].helper.uid = 1000;
        assert!(root_hint(&facts).unwrap().contains("with sudo: 1 fact "));
    }

    #[test]
    fn the_code_of_an_unknown_blocker_says_whether_a_retry_can_help() {
        let base = include_str!("../../../../core/checks/fixtures/base.json");
        let mut facts = serde_json::from_str::<serde_json::Value>(base).unwrap()["facts"].take();
        facts["cluster"] = serde_json::Value::Null;
        let mut facts = Facts::from_json(&facts.to_string()).unwrap();
        facts.unread.push(Unread::new("cluster", "it could not be read", None));
        let knowledge = Knowledge::embedded().unwrap();
        let accepted = AcceptedRisks { accepted: Vec::new(), today: today() };
        let mut found = judge(&facts, "v1.36.3+k3s1".parse().ok(), &accepted, &knowledge).unwrap();
        found.retain(|finding| finding.verdict == belay_checks::Verdict::Unknown);
        let code = |found: &[Finding], facts: &Facts| {
            blocked_error(Operation::Upgrade, found.to_vec(), Vec::new(), facts, &knowledge).code
        };
        assert_eq!(code(&found, &facts), ErrorCode::FactsMissing);
        facts.nodes[0].helper.uid = 1000;
        assert_eq!(code(&found, &facts), ErrorCode::PermissionDenied);
        found.iter_mut().for_each(|finding| finding.missing.clear());
        assert_eq!(code(&found, &facts), ErrorCode::Blocked, "a rule that cannot be evaluated lacks no fact");
    }

    #[test]
    fn the_hint_offers_to_accept_only_acceptable_findings() {
        let knowledge = Knowledge::embedded().unwrap();
        let base = include_str!("../../../../core/checks/fixtures/base.json");
        let hint = |change: &dyn Fn(&mut serde_json::Value)| {
            let mut facts = serde_json::from_str::<serde_json::Value>(base).unwrap()["facts"].take();
            change(&mut facts["nodes"][0]);
            let facts = Facts::from_json(&facts.to_string()).unwrap();
            let edge =
                belay_checks::VersionChange { from: running_version(&facts).unwrap(), to: "v1.36.3+k3s1".parse().ok() };
            let policy = AcceptedRisks { accepted: Vec::new(), today: today() };
            let mut found = check(&facts, &edge, &knowledge, &policy);
            found.retain(|finding| belay_checks::blocks(std::slice::from_ref(finding)));
            hint_for_blocked(&found, &knowledge).0
        };
        let openrc = |node: &mut serde_json::Value| node["init"] = "openrc-init".into();
        let old_host = |node: &mut serde_json::Value| node["cgroup"] = "v1".into();
        assert!(hint(&openrc).contains("none of them can be accepted"), "{}", hint(&openrc));
        assert!(hint(&old_host).contains("or accept a risk"), "{}", hint(&old_host));
        let both = |node: &mut serde_json::Value| {
            openrc(node);
            old_host(node);
        };
        assert!(hint(&both).contains("which of them"), "{}", hint(&both));
    }
}
