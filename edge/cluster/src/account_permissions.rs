//! What the service accounts of a cluster may write.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::rbac::v1::{ClusterRole, ClusterRoleBinding, PolicyRule, Role, RoleBinding, Subject};
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::ResourceExt as _;
use kube::api::ListParams;

use crate::{Api, ClusterError};

const WRITE_VERBS: [&str; 6] = ["*", "create", "update", "patch", "delete", "deletecollection"];
const ROUTE_STATUSES: [&str; 2] = ["ingresses/status", "gateways/status"];

/// A namespace and a name.
pub(crate) type NamespacedName = (String, String);

/// The custom resources of each API group.
type CustomResources = BTreeMap<String, BTreeSet<String>>;

#[derive(Default)]
pub(crate) struct AccountPermissions {
    /// The accounts that may write at least one kind of custom resource.
    pub write_custom_resources: BTreeSet<NamespacedName>,
    /// The accounts that publish the addresses of Ingresses or Gateways.
    pub write_route_status: BTreeSet<NamespacedName>,
}

impl Api {
    pub(crate) async fn account_permissions(&self) -> Result<AccountPermissions, ClusterError> {
        let (roles, cluster_roles, bindings, cluster_bindings, custom) = tokio::try_join!(
            self.list_all_cached::<Role>(),
            self.list_all_cached::<ClusterRole>(),
            self.list_all_cached::<RoleBinding>(),
            self.list_all_cached::<ClusterRoleBinding>(),
            self.custom_resources(),
        )?;
        let roles = roles.into_iter().map(|it| ((it.namespace(), it.name_any()), it.rules));
        let cluster_roles = cluster_roles.into_iter().map(|it| ((None, it.name_any()), it.rules));
        let rules: BTreeMap<_, _> = roles.chain(cluster_roles).collect();
        let bindings = bindings.into_iter().map(|it| (it.metadata.namespace, it.role_ref, it.subjects));
        let cluster_bindings = cluster_bindings.into_iter().map(|it| (None, it.role_ref, it.subjects));

        let mut permissions = AccountPermissions::default();
        for (namespace, role, subjects) in bindings.chain(cluster_bindings) {
            let scope = if role.kind == "Role" { namespace.clone() } else { None };
            let Some(Some(rules)) = rules.get(&(scope, role.name)) else { continue };
            let accounts = subjects.into_iter().flatten().filter_map(|it| account(it, namespace.as_deref()));
            // Every pod that names no service account uses `default`, so its roles say nothing about a particular workload.
            let accounts: Vec<NamespacedName> = accounts.filter(|(_, name)| name != "default").collect();
            for rule in rules.iter().filter(|rule| rule.verbs.iter().any(|verb| WRITE_VERBS.contains(&verb.as_str()))) {
                if covers_any(rule, &custom) {
                    permissions.write_custom_resources.extend(accounts.iter().cloned());
                }
                if rule.resources.iter().flatten().any(|it| ROUTE_STATUSES.contains(&it.as_str())) {
                    permissions.write_route_status.extend(accounts.iter().cloned());
                }
            }
        }
        Ok(permissions)
    }

    async fn custom_resources(&self) -> Result<CustomResources, ClusterError> {
        let mut custom = CustomResources::new();
        for (resource, group) in self.definition_uids().await?.keys().filter_map(|name| name.split_once('.')) {
            custom.entry(group.to_owned()).or_default().insert(resource.to_owned());
        }
        Ok(custom)
    }

    /// The UID of each CRD that is not being deleted, by its name.
    pub(crate) async fn definition_uids(&self) -> Result<BTreeMap<String, String>, ClusterError> {
        let definitions = kube::Api::<CustomResourceDefinition>::all(self.client.clone());
        let from_cache = ListParams::default().match_any();
        let listed = self.ask("listing the CRDs", definitions.list_metadata(&from_cache)).await?;
        let live = listed.iter().filter(|it| it.metadata.deletion_timestamp.is_none());
        Ok(live.map(|it| (it.name_any(), it.uid().unwrap_or_default())).collect())
    }
}

/// Whether the rule applies to at least one custom resource.
fn covers_any(rule: &PolicyRule, custom: &CustomResources) -> bool {
    let covers = |resources: &BTreeSet<String>| {
        let mut resources_of_rule = rule.resources.iter().flatten().filter_map(|it| it.split('/').next());
        resources_of_rule.any(|resource| resource == "*" || resources.contains(resource))
    };
    rule.api_groups.iter().flatten().any(|group| match group.as_str() {
        "*" => custom.values().any(covers),
        _ => custom.get(group).is_some_and(covers),
    })
}

/// A binding to a group such as `system:serviceaccounts` is not specific to any account, so it is ignored.
fn account(subject: Subject, namespace_of_binding: Option<&str>) -> Option<NamespacedName> {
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
