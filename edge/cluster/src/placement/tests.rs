use serde_json::{Value, from_value, json};

use super::*;

/// What becomes of two such pods of n1, beside n2 in the same zone and the tainted n3 in another.
fn placed(mut spec: Value, volume: &Value) -> [&'static str; 2] {
    let node = |name, zone, taints: Value| {
        from_value(json!({ "metadata": { "name": name, "labels": { "host": name, "zone": zone } },
        "spec": { "taints": taints }, "status": { "allocatable": { "cpu": "1", "pods": "9" } } }))
        .unwrap()
    };
    let nodes = [
        node("n1", "north", json!([])),
        node("n2", "north", json!([])),
        node("n3", "south", json!([{ "key": "gpu", "effect": "NoSchedule" }])),
    ];
    spec["nodeName"] = json!("n1");
    spec["volumes"] = json!([{ "name": "data", "persistentVolumeClaim": { "claimName": "data" } }]);
    let pod: Pod =
        from_value(json!({ "metadata": { "namespace": "shop", "labels": { "app": "web" } }, "spec": spec })).unwrap();
    let (pods, volume) = ([pod.clone(), pod], from_value(json!({ "spec": volume })).unwrap());
    let volumes = [(("shop", "data"), &volume)].into();
    let namespaces = Namespaces::new();
    let mut placement = Placement::new((&nodes, &pods, &namespaces), &volumes, "n1", |_| true);
    pods.each_ref().map(|pod| placement.place(pod).err().unwrap_or("moves"))
}

fn term(key: &str, operator: &str, value: &str) -> Value {
    json!({ "nodeSelectorTerms": [{ "matchExpressions": [{ "key": key, "operator": operator, "values": [value] }] }] })
}

#[test]
fn a_volume_of_a_zone_moves_with_its_pod_and_one_of_the_node_does_not() {
    let with = |volume| placed(json!({}), &volume)[0];
    assert_eq!(with(json!({ "nodeAffinity": { "required": term("zone", "In", "north") } })), "moves");
    assert_eq!(with(json!({ "nodeAffinity": { "required": term("host", "In", "n1") } })), "its volume is on this node");
    assert_eq!(with(json!({ "hostPath": { "path": "/srv" } })), "its volume is on this node");
}

#[test]
fn each_pod_that_cannot_move_has_its_reason() {
    let required = |kind: &str, terms| json!({ "affinity": { kind: { "requiredDuringSchedulingIgnoredDuringExecution": terms } } });
    let asks = |what: &str, much| json!([{ "name": "a", "resources": { "requests": { what: much } } }]);
    let apart = json!([{ "topologyKey": "host", "labelSelector": { "matchLabels": { "app": "web" } }, "maxSkew": 1, "whenUnsatisfiable": "DoNotSchedule" }]);
    for (spec, words) in [
        (required("nodeAffinity", term("host", "In", "n1")), ["matches no other"; 2]),
        (required("nodeAffinity", term("host", "NotIn", "n2")), ["taints"; 2]),
        (
            json!({ "nodeSelector": { "zone": "south" }, "tolerations": [{ "key": "gpu", "operator": "Exists" }] }),
            ["moves"; 2],
        ),
        (json!({ "containers": asks("cpu", "600m") }), ["moves", "room"]),
        (json!({ "containers": asks("cpu", "500m"), "initContainers": asks("cpu", "0.5") }), ["moves"; 2]),
        (json!({ "containers": asks("example.org/zigbee", "1") }), ["room"; 2]),
        (
            json!({ "containers": [{ "name": "a", "ports": [{ "containerPort": 1, "hostPort": 53 }] }] }),
            ["moves", "port"],
        ),
        (required("podAntiAffinity", apart.clone()), ["moves", "pod affinity or spread"]),
        (required("podAffinity", apart.clone()), ["moves"; 2]),
        (json!({ "topologySpreadConstraints": apart }), ["moves", "pod affinity or spread"]),
    ] {
        let found = placed(spec.clone(), &json!({}));
        assert!(found.iter().zip(words).all(|(found, word)| found.contains(word)), "{spec}: {found:?}");
    }
}
