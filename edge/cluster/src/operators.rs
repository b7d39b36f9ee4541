//! Finds the operators of a cluster, and the workloads whose pods cannot be replaced safely.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use belay_facts::RestartCandidate;
use k8s_openapi::api::admissionregistration::v1::{MutatingWebhookConfiguration, ValidatingWebhookConfiguration};
use k8s_openapi::api::apps::v1::{DaemonSet, Deployment, DeploymentSpec, StatefulSet};
use k8s_openapi::api::core::v1::{Pod, PodSpec, PodTemplateSpec, Service};
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use k8s_openapi::api::rbac::v1::{ClusterRoleBinding, RoleBinding, Subject};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use k8s_openapi::kube_aggregator::pkg::apis::apiregistration::v1::APIService;
use kube::ResourceExt as _;
use kube::api::{ListParams, ObjectMeta};

use crate::pods::{blocking, claims_of, selects};
use crate::{Api, ClusterError};

/// A namespace and a name.
type Place = (String, String);

/// What makes a workload an operator, or protects its pods. All are by namespace.
#[derive(Default)]
struct Surroundings {
    accounts_with_roles: BTreeSet<Place>,
    /// The Services that the API server calls.
    backends: BTreeMap<String, Vec<Service>>,
    exhausted_budgets: BTreeMap<String, Vec<PodDisruptionBudget>>,
}

impl Api {
    /// Sorted by workload.
    pub async fn restart_candidates(&self) -> Result<Vec<RestartCandidate>, ClusterError> {
        let (around, deployments, stateful_sets, daemon_sets) = tokio::try_join!(
            self.surroundings(),
            self.cached::<Deployment>(),
            self.cached::<StatefulSet>(),
            self.cached::<DaemonSet>(),
        )?;
        let deployments = deployments.iter().filter_map(|it| {
            let spec = it.spec.as_ref()?;
            Some(around.candidate("Deployment", &it.metadata, &spec.template, obstacle(spec)))
        });
        let stateful_sets = stateful_sets.iter().filter_map(|it| {
            Some(around.candidate("StatefulSet", &it.metadata, &it.spec.as_ref()?.template, Some(ONE_POD_AT_A_TIME)))
        });
        let daemon_sets = daemon_sets.iter().filter_map(|it| {
            Some(around.candidate("DaemonSet", &it.metadata, &it.spec.as_ref()?.template, Some(ONE_POD_AT_A_TIME)))
        });
        let all = deployments.chain(stateful_sets).chain(daemon_sets);
        let mut found: Vec<RestartCandidate> = all.filter(|it| it.is_operator || it.obstacle.is_some()).collect();
        found.sort_by(|a, b| a.workload.cmp(&b.workload));
        Ok(found)
    }

    async fn surroundings(&self) -> Result<Surroundings, ClusterError> {
        let (bindings, cluster_bindings, validating, mutating, apis, services, budgets) = tokio::try_join!(
            self.cached::<RoleBinding>(),
            self.cached::<ClusterRoleBinding>(),
            self.cached::<ValidatingWebhookConfiguration>(),
            self.cached::<MutatingWebhookConfiguration>(),
            self.cached::<APIService>(),
            self.cached::<Service>(),
            self.cached::<PodDisruptionBudget>(),
        )?;
        let mut around = Surroundings::default();
        let bindings = bindings.into_iter().map(|it| (it.metadata.namespace, it.subjects));
        for (namespace, subjects) in bindings.chain(cluster_bindings.into_iter().map(|it| (None, it.subjects))) {
            around
                .accounts_with_roles
                .extend(subjects.into_iter().flatten().filter_map(|it| account(it, namespace.as_deref())));
        }
        let validating = validating.into_iter().flat_map(|it| it.webhooks).flatten().map(|it| it.client_config);
        let mutating = mutating.into_iter().flat_map(|it| it.webhooks).flatten().map(|it| it.client_config);
        let webhooks = validating.chain(mutating).filter_map(|it| it.service).map(|it| (it.namespace, it.name));
        let apis = apis.into_iter().filter_map(|it| it.spec?.service).filter_map(|it| it.namespace.zip(it.name));
        let called: BTreeSet<Place> = webhooks.chain(apis).collect();
        for service in
            services.into_iter().filter(|it| called.contains(&(it.namespace().unwrap_or_default(), it.name_any())))
        {
            around.backends.entry(service.namespace().unwrap_or_default()).or_default().push(service);
        }
        for budget in budgets.into_iter().filter(|it| blocking(it).is_some()) {
            around.exhausted_budgets.entry(budget.namespace().unwrap_or_default()).or_default().push(budget);
        }
        Ok(around)
    }

    async fn cached<K>(&self) -> Result<Vec<K>, ClusterError>
    where
        K: kube::Resource<DynamicType = ()> + Clone + serde::de::DeserializeOwned + std::fmt::Debug,
    {
        let (asking, objects) =
            (format!("listing the {} objects", K::kind(&())), kube::Api::<K>::all(self.client.clone()));
        Ok(self.ask(&asking, objects.list(&ListParams::default().match_any())).await?.items)
    }
}

const ONE_POD_AT_A_TIME: &str = "its old pod must end before a new one starts";

impl Surroundings {
    fn candidate(
        &self,
        kind: &str,
        object: &ObjectMeta,
        pods: &PodTemplateSpec,
        obstacle: Option<&str>,
    ) -> RestartCandidate {
        let namespace = object.namespace.clone().unwrap_or_default();
        let metadata = ObjectMeta { namespace: Some(namespace.clone()), ..pods.metadata.clone().unwrap_or_default() };
        let pod = Pod { metadata, ..Pod::default() };
        let account =
            pods.spec.as_ref().and_then(|it| it.service_account_name.clone()).unwrap_or_else(|| "default".to_owned());
        let is_backend = self.backends.get(&namespace).into_iter().flatten().any(|it| selector_of(it, &pod).is_some());
        let budget = self.exhausted_budgets.get(&namespace).into_iter().flatten().find(|it| selects(it, &pod));
        let budget = budget.map(|it| format!("PodDisruptionBudget {} allows no disruption", it.name_any()));
        RestartCandidate {
            workload: format!("{kind} {namespace}/{}", object.name.as_deref().unwrap_or_default()),
            is_operator: is_backend || self.accounts_with_roles.contains(&(namespace, account)),
            obstacle: obstacle.map(str::to_owned).or(budget),
        }
    }
}

/// A group such as `system:serviceaccounts` gives no account a permission of its own.
fn account(subject: Subject, namespace_of_binding: Option<&str>) -> Option<Place> {
    match subject.kind.as_str() {
        "ServiceAccount" => {
            let namespace = subject.namespace.filter(|it| !it.is_empty()).or(namespace_of_binding.map(str::to_owned))?;
            Some((namespace, subject.name))
        }
        "User" => {
            let (namespace, name) = subject.name.strip_prefix("system:serviceaccount:")?.split_once(':')?;
            Some((namespace.to_owned(), name.to_owned()))
        }
        _ => None,
    }
}

/// The selector of a Service, if it selects this pod of its namespace.
pub(crate) fn selector_of<'a>(service: &'a Service, pod: &Pod) -> Option<&'a BTreeMap<String, String>> {
    let selector = service.spec.as_ref()?.selector.as_ref()?;
    (!selector.is_empty() && selector.iter().all(|(key, value)| pod.labels().get(key) == Some(value)))
        .then_some(selector)
}

/// Why a new pod cannot run beside an old one.
pub(crate) fn obstacle(deployment: &DeploymentSpec) -> Option<&'static str> {
    let (strategy, pod) = (deployment.strategy.as_ref(), deployment.template.spec.as_ref()?);
    let surge = strategy.and_then(|it| it.rolling_update.as_ref()?.max_surge.as_ref());
    let has_no_surge =
        surge.is_some_and(|it| *it == IntOrString::Int(0) || *it == IntOrString::String("0%".to_owned()));
    let mut ports =
        pod.containers.iter().chain(pod.init_containers.iter().flatten()).flat_map(|it| it.ports.iter().flatten());
    if deployment.replicas == Some(0) {
        Some("it is scaled to zero")
    } else if strategy.is_some_and(|it| it.type_.as_deref() == Some("Recreate")) {
        Some("its strategy is Recreate")
    } else if has_no_surge {
        Some("its maxSurge is 0")
    } else if pod.host_network == Some(true) || ports.any(|port| port.host_port.is_some_and(|number| number > 0)) {
        Some("it uses ports of its node")
    } else if !claims_of(&Pod { spec: Some(pod.clone()), ..Pod::default() }).is_empty() {
        Some("it has a volume claim")
    } else {
        obstacle_in_volumes(pod)
    }
}

/// An emptyDir elsewhere is taken for scratch space, which most operators have.
const DATA_DIRECTORIES: [&str; 4] = ["/var/lib", "/data", "/config", "/bitnami"];

fn obstacle_in_volumes(pod: &PodSpec) -> Option<&'static str> {
    let mounts = pod.containers.iter().flat_map(|it| it.volume_mounts.iter().flatten());
    mounts.filter(|mount| mount.read_only != Some(true)).find_map(|mount| {
        let volume = pod.volumes.iter().flatten().find(|it| it.name == mount.name)?;
        let is_on_disk = volume.empty_dir.as_ref().is_some_and(|it| it.medium.as_deref() != Some("Memory"));
        if is_on_disk && DATA_DIRECTORIES.iter().any(|it| Path::new(&mount.mount_path).starts_with(it)) {
            return Some("it keeps data in an emptyDir");
        }
        let is_shared = volume.host_path.is_some() || volume.nfs.is_some() || volume.iscsi.is_some();
        is_shared.then_some("two of its pods would write to the same files")
    })
}
