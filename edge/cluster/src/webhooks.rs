use belay_rehearsal::Webhook;
use k8s_openapi::api::admissionregistration::v1::{MutatingWebhookConfiguration, ValidatingWebhookConfiguration};
use kube::ResourceExt as _;
use kube::api::{ApiResource, DeleteParams, DynamicObject, ListParams, Patch, PatchParams};
use serde::Deserialize as _;

use crate::{Api, ClusterError};

impl Api {
    /// Deletes every admission webhook, and adds those to `deleted` that are not in it yet. **Only for a clone**, where no
    /// webhook can answer.
    pub async fn delete_webhooks_of_clone(&self, deleted: &mut Vec<Webhook>) -> Result<(), ClusterError> {
        let action = "deleting the webhooks of the clone";
        let kinds = [
            ApiResource::erase::<ValidatingWebhookConfiguration>(&()),
            ApiResource::erase::<MutatingWebhookConfiguration>(&()),
        ];
        for kind in kinds {
            let configurations = kube::Api::<DynamicObject>::all_with(self.client.clone(), &kind);
            for configuration in self.ask(action, configurations.list(&ListParams::default())).await? {
                let webhooks =
                    configuration.data.get("webhooks").and_then(|list| Vec::<Webhook>::deserialize(list).ok());
                for webhook in webhooks.into_iter().flatten() {
                    if !deleted.contains(&webhook) {
                        deleted.push(webhook);
                    }
                }
                let name = configuration.name_any();
                // The controller that would remove a finalizer does not run on a clone.
                if !configuration.finalizers().is_empty() {
                    let patch = Patch::Merge(serde_json::json!({ "metadata": { "finalizers": null } }));
                    self.ask_for(action, configurations.patch(&name, &PatchParams::default(), &patch)).await?;
                }
                self.ask_for(action, configurations.delete(&name, &DeleteParams::default())).await?;
            }
        }
        Ok(())
    }
}
