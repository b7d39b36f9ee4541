//! Builds the *twin* that replaces a CoreDNS or Traefik pod before an upgrade: the same pod, but it keeps serving for a few seconds
//! after it is terminated (ADR 0035). `lingering_pod` does the replacement.

use belay_facts::ImageName;
use k8s_openapi::api::apps::v1::ReplicaSet;
use k8s_openapi::api::core::v1::{Container, Pod, PodSpec, SleepAction};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use kube::ResourceExt as _;

use crate::ExchangedAddOn;
use crate::lingering_pod::DELETION_COST;

const PRE_STOP_SECONDS: i64 = 5;
/// Traefik answers its ping before it has loaded the Ingresses, and responds to their requests with 404 until then.
const WARM_UP_SECONDS: i32 = 5;

/// The pod that the ReplicaSet would make, with a `preStop` hook, on the node that is sure to have its image.
pub(crate) fn of(add_on: ExchangedAddOn, original: &Pod, set: ReplicaSet, image: &str) -> Option<Pod> {
    let name = set.name_any();
    let template = set.spec?.template?;
    let (mut metadata, mut spec) = (template.metadata?, template.spec?);
    let server = server(&mut spec, image)?;
    server.lifecycle.get_or_insert_default().pre_stop.get_or_insert_default().sleep =
        Some(SleepAction { seconds: PRE_STOP_SECONDS });
    if let (ExchangedAddOn::Traefik, Some(probe)) = (add_on, &mut server.readiness_probe) {
        probe.initial_delay_seconds = probe.initial_delay_seconds.max(Some(WARM_UP_SECONDS));
    }
    spec.node_name = original.spec.as_ref()?.node_name.clone();
    metadata.generate_name = Some(format!("{name}-"));
    metadata.owner_references = original.metadata.owner_references.clone();
    metadata.annotations.get_or_insert_default().insert(DELETION_COST.to_owned(), "1".to_owned());
    Some(Pod { metadata, spec: Some(spec), status: None })
}

/// Why starting another pod of this Traefik could do harm, even if that pod becomes ready.
pub(crate) fn risk_of_new_traefik(pod: &PodSpec) -> Option<&'static str> {
    let arguments = pod.containers.iter().flat_map(|it| it.args.iter().flatten());
    let variables = pod.containers.iter().flat_map(|it| it.env.iter().flatten()).map(|it| &it.name);
    let settings: Vec<String> = arguments.chain(variables).map(|it| it.to_lowercase().replace('_', ".")).collect();
    let has_setting = |name: &str| settings.iter().any(|it| it.split('=').next().is_some_and(|key| key.contains(name)));
    if has_setting(".acme.") {
        Some("a further pod could order its ACME certificates again")
    } else if has_setting("experimental.plugins.") {
        Some("a further pod would have to download its plugins")
    } else if has_setting("--configfile") {
        Some("its configuration file may enable ACME or plugins")
    } else {
        let has_claim = pod.volumes.iter().flatten().any(|it| it.persistent_volume_claim.is_some());
        has_claim.then_some("a further pod would write to the same volume")
    }
}

/// Whether a pod has a CPU request or limit, from its chart values or from a `LimitRange`.
pub(crate) fn has_cpu_setting(pod: &Pod) -> bool {
    let of_pod =
        pod.spec.iter().flat_map(|spec| spec.containers.iter().map(|it| &it.resources).chain([&spec.resources]));
    of_pod.flatten().flat_map(|it| [&it.requests, &it.limits]).flatten().any(|it| it.contains_key("cpu"))
}

pub(crate) fn with_cpu_request(twin: &Pod, image: &str, cpu: &str) -> Option<Pod> {
    let mut twin = twin.clone();
    let resources = server(twin.spec.as_mut()?, image)?.resources.get_or_insert_default();
    resources.requests.get_or_insert_default().insert("cpu".to_owned(), Quantity(cpu.to_owned()));
    Some(twin)
}

fn server<'a>(spec: &'a mut PodSpec, image: &str) -> Option<&'a mut Container> {
    spec.containers.iter_mut().find(|container| is_image(container.image.as_ref(), image))
}

pub(crate) fn is_image(named: Option<&String>, image: &str) -> bool {
    named.and_then(|it| ImageName::parse(it)).is_some_and(|it| it.to_string() == image)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn traefik_with_acme_plugins_or_a_claim_gets_no_twin() {
        let is_risky = |pod| risk_of_new_traefik(&serde_json::from_value(pod).unwrap()).is_some();
        let with_argument = |argument: &str| json!({ "containers": [{ "name": "traefik", "args": [argument] }] });
        assert!(is_risky(with_argument("--certificatesResolvers.le.acme.email=a@example.org")));
        assert!(is_risky(with_argument("--experimental.plugins.ban.version=v1")));
        assert!(is_risky(
            json!({ "containers": [{ "env": [{ "name": "TRAEFIK_CERTIFICATESRESOLVERS_LE_ACME_EMAIL" }] }] })
        ));
        assert!(is_risky(
            json!({ "volumes": [{ "name": "data", "persistentVolumeClaim": { "claimName": "traefik" } }] })
        ));
        assert!(!is_risky(with_argument("--tracing.address=otel.acme.example")));
    }
}
