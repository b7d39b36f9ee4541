//! Objects that decide whether new versions of K3s' own add-ons will work: storage classes and the Gateway API.

use belay_facts::StorageClassFacts;
use k8s_openapi::api::storage::v1::StorageClass;
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::ResourceExt as _;
use kube::core::PartialObjectMeta;

use crate::{Api, ClusterError, Read};

impl Api {
    pub(crate) async fn storage_classes(&self) -> Result<Vec<StorageClassFacts>, ClusterError> {
        let classes = kube::Api::<StorageClass>::all(self.client.clone());
        Ok(self.list(Read::StorageClasses, &classes).await?.iter().map(storage_class).collect())
    }

    /// The channel of the installed Gateway API definitions; empty if there are none.
    pub(crate) async fn gateway_api(&self) -> Result<String, ClusterError> {
        let definition = self.definition(Read::GatewayDefinition, "gateways.gateway.networking.k8s.io").await?;
        let channel = |definition: PartialObjectMeta<CustomResourceDefinition>| {
            definition.annotations().get("gateway.networking.k8s.io/channel").cloned()
        };
        Ok(definition
            .map_or_else(String::new, |definition| channel(definition).unwrap_or_else(|| "standard".to_owned())))
    }

    /// Reads the metadata of a CustomResourceDefinition; `None` if the cluster does not have it.
    pub(crate) async fn definition(
        &self,
        read: Read,
        name: &str,
    ) -> Result<Option<PartialObjectMeta<CustomResourceDefinition>>, ClusterError> {
        let definitions = kube::Api::<CustomResourceDefinition>::all(self.client.clone());
        let definition = self.ask_for(read.action(), definitions.get_metadata(name)).await;
        definition.map_err(|error| error.with_missing_right(&read.right("")))
    }
}

fn storage_class(class: &StorageClass) -> StorageClassFacts {
    let pattern = class.parameters.as_ref().and_then(|parameters| parameters.get("pathPattern"));
    StorageClassFacts {
        name: class.name_any(),
        provisioner: class.provisioner.clone(),
        path_pattern: pattern.map(|pattern| normalize_spaces(pattern)).unwrap_or_default(),
        any_pattern: class.annotations().get("allowUnsafePathPattern").is_some_and(|allowed| allowed == "true"),
        is_default: class
            .annotations()
            .get("storageclass.kubernetes.io/is-default-class")
            .is_some_and(|it| it == "true"),
        retains: class.reclaim_policy.as_deref().is_some_and(|policy| policy != "Delete"),
    }
}

/// Normalizes the spaces in template actions, so that `{{.PVC.Name}}` and `{{ .PVC.Name }}` count as the same pattern.
fn normalize_spaces(pattern: &str) -> String {
    let mut parts = pattern.split("{{");
    let mut text = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        match part.split_once("}}") {
            Some((action, rest)) => text.push_str(&format!("{{{{ {} }}}}{rest}", action.trim())),
            None => text.push_str(&format!("{{{{{part}")),
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_path_pattern_of_a_storage_class_is_read() {
        let class = json!({ "metadata": { "name": "fast", "annotations": { "allowUnsafePathPattern": "true" } },
            "provisioner": "rancher.io/local-path", "parameters": { "pathPattern": "{{ .PVC.Name }}" } });
        let class = storage_class(&serde_json::from_value(class).unwrap());
        assert!(class.any_pattern && class.path_pattern == "{{ .PVC.Name }}");
        assert_eq!(
            normalize_spaces("a/{{.PVC.Namespace}}/{{ .PVC.Name}}/{{x"),
            "a/{{ .PVC.Namespace }}/{{ .PVC.Name }}/{{x"
        );
    }
}
