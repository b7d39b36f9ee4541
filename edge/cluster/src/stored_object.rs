//! Converts an object from its datastore form into a manifest for `kubectl apply`.
//!
//! Kubernetes stores its built-in kinds in protobuf. The API server knows all their fields, so Belay uses a dry run to convert them.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use belay_objects::{Object, Undecoded};
use http::{Method, Request, StatusCode, header};
use kube::client::Body;
use serde_json::{Value, json};

use crate::Api;

const MAX_ANSWER: usize = 8 * 1024 * 1024;
/// The fields that were specific to the lost object, and that the cluster sets again.
const SET_BY_CLUSTER: [(&str, &[&str]); 3] = [
    ("", &["status"]),
    ("/metadata", &["uid", "resourceVersion", "generation", "creationTimestamp", "managedFields"]),
    (
        "/metadata/annotations",
        &[
            "kubectl.kubernetes.io/last-applied-configuration",
            "deployment.kubernetes.io/revision",
            "pv.kubernetes.io/bind-completed",
        ],
    ),
];

impl Api {
    /// `stored` is the value in base64, and `resource` is a name such as `deployments`. This changes nothing in the cluster.
    ///
    /// # Errors
    /// Why the object cannot be applied, as a clause that does not quote its content.
    pub async fn manifest_of(&self, resource: &str, stored: &str) -> Result<Value, String> {
        let stored = STANDARD.decode(stored).unwrap_or_default();
        let object = Object::decode(&stored).map_err(|why| match why {
            Undecoded::Encrypted => "it is stored encrypted",
            Undecoded::Foreign => "Belay cannot read it",
        })?;
        if object.meta().gone_by.is_some() {
            return Err("it was being deleted".to_owned());
        }
        if object.api_version == "apiextensions.k8s.io/v1beta1" {
            return Err("it is stored in a version that the API does not accept".to_owned());
        }
        Ok(without_cluster_fields(match serde_json::from_slice(&stored) {
            Ok(json) => json,
            Err(_) => self.translate(resource, &object).await?,
        }))
    }

    async fn translate(&self, resource: &str, object: &Object<'_>) -> Result<Value, String> {
        let namespace = String::from_utf8_lossy(object.meta().namespace);
        let (mut status, mut answer) = self.dry_run(resource, object, &namespace).await?;
        // The object's namespace was lost too, so do the dry run in `default`.
        if status == StatusCode::NOT_FOUND && !namespace.is_empty() {
            (status, answer) = self.dry_run(resource, object, "default").await?;
        }
        let manifest = if status.is_success() { serde_json::from_slice::<Value>(&answer).ok() } else { None };
        let mut manifest = manifest.ok_or_else(|| format!("the API rejected it ({status})"))?;
        if let Some(field) = manifest.pointer_mut("/metadata/namespace") {
            *field = json!(namespace);
        }
        Ok(manifest)
    }

    async fn dry_run(
        &self,
        resource: &str,
        object: &Object<'_>,
        namespace: &str,
    ) -> Result<(StatusCode, Vec<u8>), String> {
        // The name of a role may have any character, and must not end the path before `dryRun`.
        let escaped = |name: &[u8]| name.iter().fold(String::new(), |text, byte| text + &format!("%{byte:02X}"));
        let root = if object.api_version.contains('/') { "apis" } else { "api" };
        let namespace_path =
            if namespace.is_empty() { String::new() } else { format!("/namespaces/{}", escaped(namespace.as_bytes())) };
        let collection_path =
            format!("/{root}/{}{namespace_path}/{resource}", object.api_version).replace(['?', '#'], "");
        let send = async |method, path: String| {
            let request = Request::builder().method(method).uri(path + "?dryRun=All");
            let request = request
                .header(header::CONTENT_TYPE, "application/vnd.kubernetes.protobuf")
                .header(header::ACCEPT, "application/json");
            let body = Body::from(object.protobuf_in(namespace).unwrap_or_default());
            self.send("converting it", request.body(body), MAX_ANSWER).await.map_err(|error| error.to_string())
        };
        match send(Method::PUT, format!("{collection_path}/{}", escaped(object.meta().name))).await? {
            (status, _) if !status.is_success() => send(Method::POST, collection_path).await,
            updated => Ok(updated),
        }
    }
}

fn without_cluster_fields(mut manifest: Value) -> Value {
    let of_kind: Option<(&str, &[&str])> = match manifest.get("kind").and_then(Value::as_str) {
        Some("Service") if manifest.pointer("/spec/clusterIP").is_some_and(|it| it != "None") => {
            Some(("/spec", &["clusterIP", "clusterIPs"]))
        }
        // With the UID of the lost claim, the volume would count as released, and its data be deleted.
        Some("PersistentVolume") => Some(("/spec/claimRef", &["uid", "resourceVersion"])),
        _ => None,
    };
    for (pointer, names) in SET_BY_CLUSTER.into_iter().chain(of_kind) {
        if let Some(Value::Object(fields)) = manifest.pointer_mut(pointer) {
            fields.retain(|name, _| !names.contains(&name.as_str()));
        }
    }
    manifest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_volume_waits_for_its_claim_again_and_a_headless_service_stays_so() {
        let volume = json!({ "kind": "PersistentVolume", "metadata": { "name": "v", "uid": "1" }, "spec": { "claimRef": { "name": "c", "uid": "2" } }, "status": {} });
        assert_eq!(
            without_cluster_fields(volume),
            json!({ "kind": "PersistentVolume", "metadata": { "name": "v" }, "spec": { "claimRef": { "name": "c" } } })
        );
        let service = |address| {
            without_cluster_fields(json!({ "kind": "Service", "spec": { "clusterIP": address } }))["spec"].clone()
        };
        assert_eq!([service("None"), service("10.43.0.9")], [json!({ "clusterIP": "None" }), json!({})]);
    }
}
