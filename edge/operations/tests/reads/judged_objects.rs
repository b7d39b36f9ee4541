//! Every upgrade judges the cluster's objects, and copies the datastore for that only once nothing refuses it.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use belay_operations::request::Upgrade;
use belay_operations::{Exit, Mode, Request};
use serde_json::{Value, json};

use crate::cluster::{Cluster, NEW};
use crate::faults::{Failure, Fault, Read};
use crate::objects::key_of;
use crate::operations::{CONTEXT, Ending, Operation, World, reboot, upgrade};
use crate::sandbox::in_sandbox;

const LAST_PATCH: &str = "v1.36.5+k3s1";
/// It no longer serves the API of the release `net/ranges`.
const NEXT_MINOR: &str = "v1.37.1+k3s1";
const PASSWORD: &str = "canary-password";

/// Its datastore has Helm's records encrypted, so only the API has them.
fn world(has_etcd: bool, resource: &str) -> World {
    let manifest = "apiVersion: networking.k8s.io/v1beta1\nkind: ServiceCIDR\n";
    let record = STANDARD.encode(json!({ "manifest": manifest, "config": { "password": PASSWORD } }).to_string());
    let labels = json!({ "owner": "helm", "name": "ranges", "status": "deployed", "version": "7" });
    let data = if resource == "secrets" { STANDARD.encode(record) } else { record };
    let object = json!({
        "metadata": { "namespace": "net", "name": "sh.helm.release.v1.ranges.v7", "labels": labels },
        "data": { "release": data },
    });
    let webhook = json!({
        "configuration": "MutatingWebhookConfiguration injector", "name": "inject.example.org", "fails_closed": true,
        "service": "mesh/injector", "backend": { "ready": 0, "nodes": [] }, "is_selective": true,
    });
    World::new(Cluster::of_servers(1)).with(|cluster| {
        cluster.has_etcd = has_etcd;
        cluster.objects.insert(key_of(resource, &object), object);
        let fields = [("releases", Value::Null), ("pending_releases", Value::Null), ("webhooks", json!([webhook]))];
        cluster.inventory.extend(fields.map(|(name, value)| (name.to_owned(), value)));
    })
}

fn inventories(ending: &Ending) -> usize {
    ending.world.cluster.reads.seen.iter().filter(|read| read.name == "helper objects").count()
}

/// The facts from which the last run was planned.
fn saved_facts() -> String {
    json!(CONTEXT.state.find(None).unwrap().facts("facts.json").unwrap()).to_string()
}

#[test]
fn a_release_with_a_removed_api_blocks_users_and_policies_without_a_copy_of_etcd() {
    in_sandbox(|| {
        let Operation::Request(Request::Upgrade(usual), _) = upgrade() else { panic!("no upgrade") };
        let request = Request::Upgrade(Box::new(Upgrade { to: NEXT_MINOR.to_owned(), ..*usual }));
        let by_policy = Operation::Policy(format!("{{version: {NEXT_MINOR}, soak: 1s}}"));
        for (has_etcd, resource) in [(false, "secrets"), (true, "secrets"), (true, "configmaps")] {
            for operation in [Operation::Request(request.clone(), Mode::Yes), by_policy.clone()] {
                let world = world(has_etcd, resource).with(|it| LAST_PATCH.clone_into(&mut it.node("n1").version));
                let ending = world.run(&operation);
                assert!(ending.output.contains("net/ranges revision 7"), "{}", ending.output);
                assert!(!ending.output.contains(PASSWORD) && !ending.world.cluster.was_disrupted());
                assert_eq!(inventories(&ending), usize::from(!has_etcd));
            }
        }
    });
}

#[test]
fn a_patch_commits_with_encrypted_secrets_and_its_facts_have_all_objects() {
    in_sandbox(|| {
        let by_policy = Operation::Policy(format!("{{version: {NEW}, soak: 1s}}"));
        for (has_etcd, operation) in [(false, upgrade()), (true, upgrade()), (true, by_policy)] {
            let ending = world(has_etcd, "secrets").run(&operation);
            assert!(ending.exit == Some(Exit::Done) && ending.world.cluster.was_disrupted(), "{}", ending.output);
            assert_eq!(inventories(&ending), 1);
            let facts = saved_facts();
            assert!(facts.contains("mesh/injector") && facts.contains("v1beta1 ServiceCIDR"), "{facts}");
            assert!(!facts.contains(PASSWORD));
        }
    });
}

#[test]
fn an_unreadable_datastore_is_unknown_and_blocks_no_patch() {
    in_sandbox(|| {
        let read = Read { node: "n1".into(), name: "helper objects".into(), after: "plan".into(), nth: 0 };
        let fault = Fault { read, failure: Failure::Error, is_persistent: true };
        let ending = world(false, "secrets").run_with(&upgrade(), Some(fault), std::time::Duration::from_secs(3000));
        assert_eq!(ending.exit, Some(Exit::Done), "{}", ending.output);
        assert!(saved_facts().contains("Input/output error"));
    });
}

#[test]
fn a_reboot_reads_no_objects() {
    in_sandbox(|| {
        let ending = world(false, "secrets").run(&reboot());
        assert_eq!((ending.exit, inventories(&ending)), (Some(Exit::Done), 0), "{}", ending.output);
    });
}
