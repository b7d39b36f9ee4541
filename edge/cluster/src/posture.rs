//! What a running cluster shows of its security posture. None of it needs a log, and nothing is stored in the cluster.

use std::collections::BTreeSet;
use std::time::Duration;

use belay_posture::{Exposure, Services};
use http::{Request, StatusCode};
use k8s_openapi::api::authorization::v1::SubjectAccessReview;
use k8s_openapi::api::core::v1::{Node, Service};
use k8s_openapi::api::rbac::v1::{ClusterRoleBinding, Subject};
use kube::ResourceExt as _;
use kube::api::{ListParams, PostParams};
use kube::client::Body;
use kube::{Client, Config};
use serde_json::{Value, json};

use crate::address::Address;
use crate::charts::path_on_servers;
use crate::{Api, ClusterError, Endpoint, tls};

const ACTION: &str = "reading the security posture";
const ANONYMOUS_TIME: Duration = Duration::from_secs(10);
/// A missing tunnel is reported at once, so only a kubelet that hangs takes this long.
const KUBELET_TIME: Duration = Duration::from_secs(3);
const MAX_ANSWER: usize = 1024 * 1024;

/// Whether the API accepts anonymous requests. It requests `/api`, because a cluster may expose its health endpoints on purpose.
/// 403 means that the request passed authentication, and that RBAC then refused it. `None` if the response is inconclusive.
pub async fn lets_anonymous_in(endpoint: &Endpoint, server_ca: &str) -> Option<bool> {
    let address = Address::of_endpoint(endpoint).ok()?;
    let mut config = Config::new(format!("https://{}", address.text).parse().ok()?);
    config.root_cert = Some(tls::roots(server_ca).ok()?.iter().map(|root| root.to_vec()).collect());
    config.tls_server_name = address.forwarded.then(|| address.name.to_str().into_owned());
    config.default_retry = false;
    let (client, request) = (Client::try_from(config).ok()?, Request::get("/api").body(Body::empty()).ok()?);
    match tokio::time::timeout(ANONYMOUS_TIME, client.send(request)).await.ok()?.ok()?.status() {
        StatusCode::UNAUTHORIZED => Some(false),
        StatusCode::OK | StatusCode::FORBIDDEN => Some(true),
        _ => None,
    }
}

impl Api {
    /// Whether a user without any role may perform a nonexistent action. Only `AlwaysAllow` allows that. `None` if the API has no
    /// access reviews.
    pub async fn allows_everything(&self) -> Result<Option<bool>, ClusterError> {
        let unreadable =
            |error: serde_json::Error| ClusterError::Unreadable { asking: ACTION.to_owned(), why: error.to_string() };
        let api_resources = match self.get(ACTION, "/apis/authorization.k8s.io/v1", MAX_ANSWER).await? {
            (StatusCode::NOT_FOUND, _) => return Ok(None),
            (status, text) if !status.is_success() => {
                return Err(ClusterError::of_status(ACTION, status.as_u16(), &text));
            }
            (_, text) => serde_json::from_str::<Value>(&text).map_err(unreadable)?,
        };
        if !api_resources.to_string().contains("\"subjectaccessreviews\"") {
            return Ok(None);
        }
        let nothing = json!({ "group": "belay.invalid", "resource": "nothing", "verb": "nothing" });
        let review = json!({ "metadata": {}, "spec": { "user": "belay:nobody", "resourceAttributes": nothing } });
        let review: SubjectAccessReview = serde_json::from_value(review).map_err(unreadable)?;
        let reviews = kube::Api::<SubjectAccessReview>::all(self.client.clone());
        Ok(self.ask(ACTION, reviews.create(&PostParams::default(), &review)).await?.status.map(|it| it.allowed))
    }

    /// Whether the API server has counted a call of this admission plugin. If not, the plugin may still be enabled.
    pub async fn has_called_plugin(&self, name: &str) -> Result<bool, ClusterError> {
        let label = format!("name=\"{name}\"");
        let is_call = |line: &str| line.starts_with("apiserver_admission_controller_") && line.contains(&label);
        Ok(self.metrics().await?.lines().any(is_call))
    }

    /// Who is bound to `cluster-admin` in the whole cluster, such as `group system:masters`.
    pub async fn cluster_admins(&self) -> Result<BTreeSet<String>, ClusterError> {
        let bindings = kube::Api::<ClusterRoleBinding>::all(self.client.clone());
        let bindings = self.ask(ACTION, bindings.list(&ListParams::default().match_any())).await?;
        let of_admins = bindings.into_iter().filter(|binding| binding.role_ref.name == "cluster-admin");
        let name = |Subject { kind, namespace, name, .. }| match namespace {
            Some(namespace) if kind == "ServiceAccount" => format!("service account {namespace}/{name}"),
            _ => format!("{} {name}", kind.to_lowercase()),
        };
        Ok(of_admins.flat_map(|binding| binding.subjects).flatten().map(name).collect())
    }

    /// The ports that kube-proxy may hold on a node for Services: node ports, and those for the health checks of load balancers.
    pub async fn ports_of_services(&self) -> Result<BTreeSet<u16>, ClusterError> {
        let services = kube::Api::<Service>::all(self.client.clone());
        let services = self.ask(ACTION, services.list(&ListParams::default().match_any())).await?;
        let ports = services.into_iter().filter_map(|service| service.spec).flat_map(|spec| {
            spec.ports.into_iter().flatten().filter_map(|port| port.node_port).chain(spec.health_check_node_port)
        });
        Ok(ports.filter_map(|port| u16::try_from(port).ok()).collect())
    }

    /// The Services in `kube-system` that K3s has made from its manifests and its own charts.
    pub async fn add_on_services(&self) -> Result<Services, ClusterError> {
        let services = kube::Api::<Service>::namespaced(self.client.clone(), "kube-system");
        let services = self.ask(ACTION, services.list(&ListParams::default().match_any())).await?;
        let charts = self.helm_charts().await?;
        let is_of_k3s = |service: &Service| {
            let annotation = |name: &str| service.annotations().get(name).map_or("", String::as_str);
            annotation("objectset.rio.cattle.io/owner-gvk").ends_with("Kind=Addon")
                || charts
                    .iter()
                    .any(|it| path_on_servers(it).is_some() && it.name_any() == annotation("meta.helm.sh/release-name"))
        };
        Ok(services.into_iter().filter(is_of_k3s).map(|service| (service.name_any(), exposure(service))).collect())
    }

    /// The networks from which the pods of a node get their addresses.
    pub async fn pod_networks(&self, node: &str) -> Result<Vec<String>, ClusterError> {
        let nodes = kube::Api::<Node>::all(self.client.clone());
        let spec = self.ask_for(ACTION, nodes.get(node)).await?.and_then(|node| node.spec).unwrap_or_default();
        Ok(spec.pod_cidrs.into_iter().flatten().chain(spec.pod_cidr).collect())
    }

    /// The configuration that a kubelet runs with, after flags and files are merged. It may contain secrets.
    pub async fn kubelet_configuration(&self, node: &str) -> Option<Value> {
        let path = format!("/api/v1/nodes/{node}/proxy/configz");
        let (status, text) =
            tokio::time::timeout(KUBELET_TIME, self.get(ACTION, &path, MAX_ANSWER)).await.ok()?.ok()?;
        if status.is_success() { serde_json::from_str(&text).ok() } else { None }
    }
}

fn exposure(service: Service) -> Exposure {
    let annotated = service.annotations().get("service.beta.kubernetes.io/load-balancer-source-ranges").cloned();
    let spec = service.spec.unwrap_or_default();
    let ranges = spec.load_balancer_source_ranges.map(|ranges| ranges.join(",")).or(annotated).unwrap_or_default();
    Exposure {
        kind: spec.type_.unwrap_or_default(),
        ports: spec
            .ports
            .iter()
            .flatten()
            .map(|it| format!("{}/{}", it.port, it.protocol.as_deref().unwrap_or("TCP")))
            .collect(),
        addresses: spec.external_ips.into_iter().flatten().collect(),
        source_ranges: ranges.split([',', ' ']).filter(|range| !range.is_empty()).map(str::to_owned).collect(),
    }
}
