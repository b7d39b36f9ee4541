//! Extracts what the rules need from specific kinds, with one function per kind. Field numbers are from `generated.proto` in
//! `k8s.io/api`.

use belay_facts::{
    AdmissionWebhook, CustomDefinition, DisruptionBudget, HelmRelease, HostPath, LocalVolume, PlacedPod, StoredNode,
    TerminatingPod,
};

use crate::meta::METADATA;
use crate::selectors;
use crate::tally::{self, short, title};
use crate::value::{Field, Value};
use crate::{HELM_RECORD, Meta, Object, Tally};

const SPEC: Field = Field(2, "spec");
const STATUS: Field = Field(3, "status");
/// The `name` field of any reference to another object.
const NAME: Field = Field(1, "name");

/// Records what the rules need to know about an object of this kind.
pub(crate) fn note(tally: &mut Tally, object: &Object<'_>, meta: &Meta<'_>) {
    let (group, _) = object.api_version.split_once('/').unwrap_or(("", object.api_version));
    let body = object.body();
    match (group, object.kind) {
        ("", "Pod") => pod(tally, body, meta),
        ("", "Secret" | "ConfigMap") => revision(tally, object, meta),
        ("", "Service") => external_name(tally, body, meta),
        ("", "Node") => node(tally, body, meta),
        ("", "PersistentVolume") => volume(tally, body, meta),
        ("apps", "Deployment" | "StatefulSet") => {
            let replicas = body.at(&[SPEC, Field(1, "replicas")]).map_or(1, Value::number);
            if replicas == 1 {
                tally.lists.single_replicas.add(format!("{} {}", object.kind, title(meta)));
            }
            template(tally, body.at(&[SPEC, Field(3, "template"), SPEC]), object.kind, meta);
        }
        ("apps", "DaemonSet") => template(tally, body.at(&[SPEC, Field(2, "template"), SPEC]), object.kind, meta),
        ("batch", "CronJob") => {
            let path = [SPEC, Field(5, "jobTemplate"), SPEC, Field(6, "template"), SPEC];
            template(tally, body.at(&path), object.kind, meta);
        }
        ("policy", "PodDisruptionBudget") => budget(tally, body, meta),
        ("discovery.k8s.io", "EndpointSlice") => slice(tally, body, meta),
        ("admissionregistration.k8s.io", "ValidatingWebhookConfiguration" | "MutatingWebhookConfiguration") => {
            webhooks(tally, object, meta);
        }
        ("apiextensions.k8s.io", "CustomResourceDefinition") => definition(tally, body, meta),
        _ => selectors::of_custom_object(tally, object, meta),
    }
}

/// The maximum length of a path on a node. Every other text that is kept is shorter.
const MAX_TEXT_LENGTH: usize = 4096;

fn text(value: Option<Value<'_>>) -> String {
    let text = value.map(|value| value.text().into_owned()).unwrap_or_default();
    if text.len() > MAX_TEXT_LENGTH { text.chars().take(MAX_TEXT_LENGTH).collect() } else { text }
}

fn unsigned(value: Option<Value<'_>>) -> u64 {
    value.map_or(0, |value| u64::try_from(value.number()).unwrap_or(0))
}

/// The workload that owns the pod, as users know it. For a ReplicaSet that belongs to a Deployment, this is the Deployment.
fn owner(meta: &Meta<'_>) -> String {
    let Some(owner) = meta.owner else { return format!("Pod {}", title(meta)) };
    let (kind, name, namespace) = (short(owner.kind), short(owner.name), short(meta.namespace));
    if kind == "ReplicaSet"
        && let Some(hash) = meta.label("pod-template-hash").map(String::from_utf8_lossy)
        && let Some(deployment) = name.strip_suffix(hash.as_ref()).and_then(|name| name.strip_suffix('-'))
    {
        return format!("Deployment {namespace}/{deployment}");
    }
    format!("{kind} {namespace}/{name}")
}

fn pod(tally: &mut Tally, body: Value<'_>, meta: &Meta<'_>) {
    let (mut spec, mut status) = (None, None);
    for (key, value) in body.fields() {
        match key {
            _ if key.is(SPEC) => spec = Some(value),
            _ if key.is(STATUS) => status = Some(value),
            _ => {}
        }
    }
    let Some(spec) = spec else { return };
    let phase = status.and_then(|status| status.get(Field(1, "phase"))).map_or(&b""[..], Value::raw);
    if matches!(phase, b"Succeeded" | b"Failed") {
        return;
    }
    // The kubelet recreates the mirror pod of a static pod.
    let is_mirror = || meta.is_annotated("kubernetes.io/config.mirror");
    let lossy = |raw: &[u8]| String::from_utf8_lossy(raw).into_owned();
    let pod_identity = || (lossy(meta.namespace), lossy(meta.name), text(spec.get(Field(10, "nodeName"))));
    if let Some(gone_by_unix) = meta.gone_by {
        let (namespace, name, node) = pod_identity();
        tally.lists.terminating_pods.add(TerminatingPod { namespace, name, node, gone_by_unix });
    } else if meta.owner.is_none() && !is_mirror() {
        let (namespace, name, node) = pod_identity();
        tally.lists.bare_pods.add(PlacedPod { namespace, name, node });
        selectors::of_pod(tally, spec, &|| owner(meta));
    }
    for volume in spec.all(Field(1, "volumes")).filter_map(|volume| volume.inlined(Field(2, ""))) {
        for (key, source) in volume.fields() {
            match key {
                _ if key.is(Field(1, "hostPath")) => {
                    let path = text(source.get(Field(1, "path")));
                    tally.lists.host_paths.add(HostPath { owner: owner(meta), path });
                }
                _ if key.is(Field(2, "emptyDir")) => {
                    let medium = source.get(Field(1, "medium")).map_or(&b""[..], Value::raw);
                    if medium != b"Memory" {
                        tally.lists.empty_dirs.add(owner(meta));
                    }
                }
                _ => {}
            }
        }
    }
}

fn template(tally: &mut Tally, spec: Option<Value<'_>>, kind: &str, meta: &Meta<'_>) {
    if let Some(spec) = spec {
        selectors::of_pod(tally, spec, &|| format!("{kind} {}", title(meta)));
    }
}

/// Helm stores each revision of a release in a Secret, or in a ConfigMap if it is configured to.
fn revision(tally: &mut Tally, object: &Object<'_>, meta: &Meta<'_>) {
    if !meta.name.starts_with(HELM_RECORD.as_bytes()) {
        return;
    }
    let label = |name: &str| short(meta.label(name).unwrap_or_default()).into_owned();
    let labels = HelmRelease {
        namespace: short(meta.namespace).into_owned(),
        name: label("name"),
        revision: label("version").parse().unwrap_or(0),
        status: label("status"),
    };
    let created = object.body().at(&[METADATA, Field(8, "creationTimestamp")]).and_then(|time| match time {
        Value::Json(_) => time.text().parse::<jiff::Timestamp>().ok().map(jiff::Timestamp::as_second),
        _ => time.get(Field(1, "seconds")).map(Value::number),
    });
    // Pass the record as Helm wrote it. A Secret in JSON would add another layer of base64, but the API server does not store that
    // form.
    tally.releases.add(labels, created, object.body().pair(Field(2, "data"), "release").map(Value::raw));
}

fn external_name(tally: &mut Tally, body: Value<'_>, meta: &Meta<'_>) {
    if body.at(&[SPEC, Field(4, "type")]).is_some_and(|it| it.raw() == b"ExternalName") {
        tally.external_names.insert(title(meta));
    }
}

fn node(tally: &mut Tally, body: Value<'_>, meta: &Meta<'_>) {
    let mut labels = Vec::new();
    meta.labels(|label, _| labels.push(String::from_utf8_lossy(label).into_owned()));
    labels.retain(|label| label.contains("kubernetes.io/"));
    labels.sort_unstable();
    let taints = body.get(SPEC).into_iter().flat_map(|spec| spec.all(Field(5, "taints")));
    let taint =
        |taint: Value<'_>| format!("{}:{}", text(taint.get(Field(1, "key"))), text(taint.get(Field(3, "effect"))));
    tally.nodes.push(StoredNode {
        name: title(meta),
        labels,
        taints: taints.map(taint).collect(),
        etcd_removal: meta.is_annotated("etcd.k3s.cattle.io/remove"),
    });
}

fn volume(tally: &mut Tally, body: Value<'_>, meta: &Meta<'_>) {
    let Some(spec) = body.get(SPEC) else { return };
    let Some(source) = spec.inlined(Field(2, "")) else { return };
    let path = source.fields().find(|(key, _)| key.is(Field(3, "hostPath")) || key.is(Field(20, "local")));
    let Some((_, path)) = path else { return };
    let path = text(path.get(Field(1, "path")));
    let claim = spec.get(Field(4, "claimRef")).map_or_else(String::new, |claim| {
        format!("{}/{}", text(claim.get(Field(2, "namespace"))), text(claim.get(Field(3, "name"))))
    });
    let terms = spec.at(&[Field(9, "nodeAffinity"), Field(1, "required")]).into_iter();
    let terms = terms.flat_map(|required| required.all(Field(1, "nodeSelectorTerms")));
    let named = terms.flat_map(|term| term.all(Field(1, "matchExpressions")));
    let nodes = named.flat_map(|one| one.all(Field(3, "values"))).map(|node| node.text().into_owned()).collect();
    tally.lists.local_volumes.add(LocalVolume { name: title(meta), claim, path, nodes });
}

fn budget(tally: &mut Tally, body: Value<'_>, meta: &Meta<'_>) {
    let status = |field| body.at(&[STATUS, field]);
    let expected = unsigned(status(Field(6, "expectedPods")));
    if expected == 0 || unsigned(status(Field(3, "disruptionsAllowed"))) > 0 {
        return;
    }
    let limit_fields = [Field(1, "minAvailable"), Field(3, "maxUnavailable")];
    let asks = limit_fields.into_iter().find_map(|field| {
        let value = body.at(&[SPEC, field])?;
        Some(format!("{} {}", field.1, value.number_or_text()))
    });
    tally.lists.blocking_budgets.add(DisruptionBudget {
        namespace: String::from_utf8_lossy(meta.namespace).into_owned(),
        name: String::from_utf8_lossy(meta.name).into_owned(),
        asks: asks.unwrap_or_default(),
        healthy: unsigned(status(Field(4, "currentHealthy"))),
        expected,
    });
}

fn slice(tally: &mut Tally, body: Value<'_>, meta: &Meta<'_>) {
    let Some(service) = meta.label("kubernetes.io/service-name") else { return };
    let Some(backend) = tally::note(&mut tally.backends, &[meta.namespace, b"/", service].concat(), tally::UNLIMITED)
    else {
        return;
    };
    for endpoint in body.all(Field(2, "endpoints")) {
        // An endpoint without a `ready` condition counts as ready.
        if endpoint.at(&[Field(2, "conditions"), Field(1, "ready")]).is_none_or(|ready| ready.number() != 0) {
            backend.number += 1;
            if let Some(node) = endpoint.get(Field(6, "nodeName")) {
                backend.keep(node.text().into_owned());
            }
        }
    }
}

/// `namespace/name` of the service that a client configuration names.
fn service(config: Option<Value<'_>>) -> String {
    config.and_then(|config| config.get(Field(1, "service"))).map_or_else(String::new, |service| {
        format!("{}/{}", text(service.get(Field(1, "namespace"))), text(service.get(Field(2, "name"))))
    })
}

fn webhooks(tally: &mut Tally, object: &Object<'_>, meta: &Meta<'_>) {
    let object_selector = if object.kind.starts_with("Validating") { 10 } else { 11 };
    for webhook in object.body().all(Field(2, "webhooks")) {
        let selects = |field| webhook.get(field).is_some_and(|selector: Value<'_>| selector.fields().next().is_some());
        tally.webhooks.push(AdmissionWebhook {
            configuration: format!("{} {}", object.kind, title(meta)),
            name: text(webhook.get(NAME)),
            // In v1, `failurePolicy` defaults to `Fail`.
            fails_closed: webhook.get(Field(4, "failurePolicy")).is_none_or(|policy| policy.raw() != b"Ignore"),
            service: service(webhook.get(Field(2, "clientConfig"))),
            backend: None,
            is_selective: selects(Field(5, "namespaceSelector")) || selects(Field(object_selector, "objectSelector")),
            ignores_pods: !webhook.all(Field(3, "rules")).filter_map(|it| it.inlined(Field(2, ""))).any(matches_pods),
        });
    }
}

fn matches_pods(rule: Value<'_>) -> bool {
    let lists_any =
        |field: Field, names: &[&str]| rule.all(field).any(|it| names.iter().any(|name| it.raw() == name.as_bytes()));
    lists_any(Field(1, "apiGroups"), &["", "*"]) && lists_any(Field(3, "resources"), &["pods", "*", "*/*"])
}

fn definition(tally: &mut Tally, body: Value<'_>, meta: &Meta<'_>) {
    let Some(spec) = body.get(SPEC) else { return };
    let (mut served, mut conversion) = (Vec::new(), String::new());
    for (key, value) in spec.fields() {
        match key {
            _ if key.is(Field(7, "versions"))
                && value.get(Field(2, "served")).is_some_and(|served| served.number() != 0) =>
            {
                served.push(text(value.get(NAME)));
            }
            _ if key.is(Field(9, "conversion")) => {
                // `webhookClientConfig` is the field in v1beta1, the version in which the API server stores the object.
                let config = value.at(&[Field(2, "webhook"), Field(2, "clientConfig")]);
                conversion = service(config.or_else(|| value.get(Field(2, "webhookClientConfig"))));
            }
            _ => {}
        }
    }
    let stored = body.get(STATUS).into_iter().flat_map(|status| status.all(Field(3, "storedVersions")));
    tally.definitions.push(CustomDefinition {
        name: title(meta),
        stored: stored.map(|version| version.text().into_owned()).collect(),
        served,
        conversion,
        backend: None,
    });
}
