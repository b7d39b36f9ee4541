//! Finds the operators of a cluster, and the workloads whose pods cannot be copied or replaced safely.
//!
//! Containers keep running through an upgrade, so a ready pod does not show that its operator can start on the new version. Belay
//! tests that by starting a temporary *copy* of the pod beside it or, with `--restart`, by replacing the pod (ADR 0049).

use std::collections::{BTreeMap, BTreeSet};

use belay_facts::RestartCandidate;
use k8s_openapi::api::admissionregistration::v1::{MutatingWebhookConfiguration, ValidatingWebhookConfiguration};
use k8s_openapi::api::apps::v1::{DaemonSet, Deployment, DeploymentSpec, StatefulSet};
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{Pod, PodTemplateSpec, Service};
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use k8s_openapi::kube_aggregator::pkg::apis::apiregistration::v1::APIService;
use kube::ResourceExt as _;
use kube::api::{ListParams, ObjectMeta};

use crate::account_permissions::{AccountPermissions, NamespacedName};
use crate::old_pod::is_held_by;
use crate::pods::{blocking, owner, selects};
use crate::published::has_name_of_controller;
use crate::second_pod::{SecondPod, floating_image, obstacle};
use crate::{Api, ClusterError};

/// The objects that make a workload an operator, or protect its pods.
#[derive(Default)]
struct RelatedObjects {
    permissions: AccountPermissions,
    /// The workloads with a pod that holds a Lease. Each name starts with the kind, as in `Deployment web`.
    lease_holders: BTreeSet<NamespacedName>,
    /// By namespace.
    services: BTreeMap<String, Vec<Service>>,
    /// The Services that the API server calls.
    webhook_and_api_services: BTreeSet<NamespacedName>,
    /// The PodDisruptionBudgets that allow no disruption now, by namespace.
    exhausted_budgets: BTreeMap<String, Vec<PodDisruptionBudget>>,
}

impl Api {
    /// The workloads that are operators, or whose pods cannot be replaced safely, sorted by workload.
    pub async fn restart_candidates(&self) -> Result<Vec<RestartCandidate>, ClusterError> {
        let (related, deployments, stateful_sets, daemon_sets) = tokio::try_join!(
            self.related_objects(),
            self.list_all_cached::<Deployment>(),
            self.list_all_cached::<StatefulSet>(),
            self.list_all_cached::<DaemonSet>(),
        )?;
        let deployments = deployments.iter().filter_map(|it| {
            let spec = it.spec.as_ref()?;
            Some(related.candidate("Deployment", &it.metadata, &spec.template, Some(spec)))
        });
        let stateful_sets = stateful_sets
            .iter()
            .filter_map(|it| Some(related.candidate("StatefulSet", &it.metadata, &it.spec.as_ref()?.template, None)));
        let daemon_sets = daemon_sets
            .iter()
            .filter_map(|it| Some(related.candidate("DaemonSet", &it.metadata, &it.spec.as_ref()?.template, None)));
        let all = deployments.chain(stateful_sets).chain(daemon_sets);
        let mut found: Vec<RestartCandidate> = all.filter(|it| it.is_operator || it.obstacle.is_some()).collect();
        found.sort_by(|a, b| a.workload.cmp(&b.workload));
        Ok(found)
    }

    async fn related_objects(&self) -> Result<RelatedObjects, ClusterError> {
        let (permissions, lease_holders, validating, mutating, apis, services, budgets) = tokio::try_join!(
            Box::pin(self.account_permissions()),
            self.lease_holders(),
            self.list_all_cached::<ValidatingWebhookConfiguration>(),
            self.list_all_cached::<MutatingWebhookConfiguration>(),
            self.list_all_cached::<APIService>(),
            self.list_all_cached::<Service>(),
            self.list_all_cached::<PodDisruptionBudget>(),
        )?;
        let mut related = RelatedObjects { permissions, lease_holders, ..RelatedObjects::default() };
        let validating = validating.into_iter().flat_map(|it| it.webhooks).flatten().map(|it| it.client_config);
        let mutating = mutating.into_iter().flat_map(|it| it.webhooks).flatten().map(|it| it.client_config);
        let webhooks = validating.chain(mutating).filter_map(|it| it.service).map(|it| (it.namespace, it.name));
        let apis = apis.into_iter().filter_map(|it| it.spec?.service).filter_map(|it| it.namespace.zip(it.name));
        related.webhook_and_api_services = webhooks.chain(apis).collect();
        for service in services {
            related.services.entry(service.namespace().unwrap_or_default()).or_default().push(service);
        }
        for budget in budgets.into_iter().filter(|it| blocking(it).is_some()) {
            related.exhausted_budgets.entry(budget.namespace().unwrap_or_default()).or_default().push(budget);
        }
        Ok(related)
    }

    async fn lease_holders(&self) -> Result<BTreeSet<NamespacedName>, ClusterError> {
        let (mut leases, pods) = tokio::try_join!(self.list_all_cached::<Lease>(), self.list_all_cached::<Pod>())?;
        leases.retain(|lease| lease.namespace().as_deref() != Some("kube-node-lease"));
        let holders = pods.iter().filter(|pod| leases.iter().any(|lease| is_held_by(lease, pod)));
        Ok(holders.filter_map(|pod| pod.namespace().zip(owner(pod))).collect())
    }

    /// Lists the objects of a kind in all namespaces, from the API server's cache.
    pub(crate) async fn list_all_cached<K>(&self) -> Result<Vec<K>, ClusterError>
    where
        K: kube::Resource<DynamicType = ()> + Clone + serde::de::DeserializeOwned + std::fmt::Debug,
    {
        let (action, objects) =
            (format!("listing the {} objects", K::kind(&())), kube::Api::<K>::all(self.client.clone()));
        Ok(self.ask(&action, objects.list(&ListParams::default().match_any())).await?.items)
    }
}

const ONE_POD_AT_A_TIME: &str = "its old pod must end before a new one starts";

impl RelatedObjects {
    /// Whether a workload is an operator, and what prevents copying or replacing its pods. `deployment` is `None` for a
    /// StatefulSet or DaemonSet.
    fn candidate(
        &self,
        kind: &str,
        object: &ObjectMeta,
        pods: &PodTemplateSpec,
        deployment: Option<&DeploymentSpec>,
    ) -> RestartCandidate {
        let namespace = object.namespace.clone().unwrap_or_default();
        // Stands for any pod of the workload when selectors are matched.
        let metadata = ObjectMeta { namespace: Some(namespace.clone()), ..pods.metadata.clone().unwrap_or_default() };
        let pod = Pod { metadata, ..Pod::default() };
        let account =
            pods.spec.as_ref().and_then(|it| it.service_account_name.clone()).unwrap_or_else(|| "default".to_owned());
        let account = (namespace.clone(), account);
        let name = object.name.as_deref().unwrap_or_default();
        let services = self.services.get(&namespace).into_iter().flatten();
        let services: Vec<&Service> = services.filter(|it| selector_of(it, &pod).is_some()).collect();
        let serves_webhook_or_api =
            services.iter().any(|it| self.webhook_and_api_services.contains(&(namespace.clone(), it.name_any())));
        let holds_lease = self.lease_holders.contains(&(namespace.clone(), format!("{kind} {name}")));
        let is_operator =
            serves_webhook_or_api || holds_lease || self.permissions.write_custom_resources.contains(&account);
        let is_ingress_controller = self.permissions.write_route_status.contains(&account)
            || is_operator
                && services.iter().any(|it| it.spec.as_ref().is_some_and(|spec| has_name_of_controller(it, spec)));
        let obstacle_for = |purpose| match deployment {
            // When a pod of ingress-nginx ends and finds no other with the same labels, it clears the address of every Ingress.
            _ if is_ingress_controller => Some("it is an ingress controller"),
            Some(spec) => obstacle(spec, purpose),
            None => Some(ONE_POD_AT_A_TIME),
        };
        let budget = self.exhausted_budgets.get(&namespace).into_iter().flatten().find(|it| selects(it, &pod));
        let budget = budget.map(|it| format!("PodDisruptionBudget {} allows no disruption", it.name_any()));
        RestartCandidate {
            workload: format!("{kind} {namespace}/{name}"),
            is_operator,
            obstacle: obstacle_for(SecondPod::Replacement).map(str::to_owned).or(budget),
            copy_obstacle: obstacle_for(SecondPod::Copy)
                .map(str::to_owned)
                .or_else(|| traffic_for_copy(services, &pod)),
            floating_image: pods.spec.as_ref().and_then(floating_image),
        }
    }
}

/// The selector of a Service, if it selects this pod of its namespace.
pub(crate) fn selector_of<'a>(service: &'a Service, pod: &Pod) -> Option<&'a BTreeMap<String, String>> {
    let selector = service.spec.as_ref()?.selector.as_ref()?;
    (!selector.is_empty() && selector.iter().all(|(key, value)| pod.labels().get(key) == Some(value)))
        .then_some(selector)
}

/// Names a Service that would send traffic to a copy of this pod, as a clause. A copy never becomes ready, so only a Service
/// that publishes unready pods would.
pub(crate) fn traffic_for_copy<'a>(services: impl IntoIterator<Item = &'a Service>, pod: &Pod) -> Option<String> {
    let publishes_unready =
        |it: &Service| it.spec.as_ref().is_some_and(|spec| spec.publish_not_ready_addresses == Some(true));
    let service = services.into_iter().find(|it| publishes_unready(it) && selector_of(it, pod).is_some())?;
    Some(format!("Service {} would send traffic to a copy", service.name_any()))
}
