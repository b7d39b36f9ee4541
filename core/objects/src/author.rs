//! Distinguishes the objects of users from those that the cluster writes itself.

use belay_facts::{Author, Digest};

use crate::meta::{ANNOTATIONS, LABELS, METADATA};
use crate::{Field, Object, Value};

const CHARTS_OF_K3S: [&[u8]; 3] = [b"traefik", b"traefik-crd", b"gateway-api-crd"];
/// The name prefixes of the field managers of K3s and its components.
const MANAGERS_OF_K3S: [&[u8]; 8] = [
    b"k3s",
    b"kube-",
    b"kubelet",
    b"api-priority-and-fairness",
    b"deploy@",
    b"helm-controller@",
    b"clusterrole-aggregation-controller",
    b"service-cidr-controller",
];
/// K3s sets this on every object that it creates from its manifests or in its controllers. It recreates those objects.
const APPLIED_BY_K3S: &str = "objectset.rio.cattle.io/hash";
const RELEASE_NAME: &str = "meta.helm.sh/release-name";
const RELEASE_NAMESPACE: &str = "meta.helm.sh/release-namespace";

impl Object<'_> {
    /// Returns `None` if the object does not identify who wrote it.
    #[must_use]
    pub fn author(&self) -> Option<Author> {
        let meta = self.meta();
        // The volume that Belay creates for a health check gets its name from the provisioner, so it is identified by its claim.
        let claim = if self.kind == "PersistentVolume" {
            self.body().at(&[Field(2, "spec"), Field(4, "claimRef")])
        } else {
            None
        };
        let claim_field = |field| Some(claim?.get(field)?.raw());
        let (namespace, name) = claim_field(Field(2, "namespace"))
            .zip(claim_field(Field(3, "name")))
            .unwrap_or((meta.namespace, meta.name));
        let is_of_belay = namespace == b"kube-system"
            && (name.starts_with(b"belay-") || meta.label("app.kubernetes.io/managed-by") == Some(b"belay"));
        let is_applied =
            meta.label(APPLIED_BY_K3S).is_some() && self.annotation("objectset.rio.cattle.io/owner-gvk").is_some();
        if meta.owner.is_some() || is_applied || self.is_of_packaged_chart() || is_of_belay || self.kind == "Node" {
            return Some(Author::System);
        }
        let is_k3s = |name: &[u8]| MANAGERS_OF_K3S.iter().any(|it| name.starts_with(it));
        meta.managers().map(|it| if is_k3s(it.name) { Author::System } else { Author::User }).min()
    }

    /// Whether the object is part of one of K3s' packaged charts, or is Helm's record of one.
    #[must_use]
    pub fn is_of_packaged_chart(&self) -> bool {
        let meta = self.meta();
        let (release, namespace) = match meta.label("owner") {
            Some(b"helm") => (meta.label("name"), Some(meta.namespace)),
            _ => (self.annotation(RELEASE_NAME), self.annotation(RELEASE_NAMESPACE)),
        };
        release.is_some_and(|name| CHARTS_OF_K3S.contains(&name)) && namespace.is_none_or(|it| it == b"kube-system")
    }

    /// The Helm release that installed it, with its namespace.
    #[must_use]
    pub fn helm_release(&self) -> Option<String> {
        let (namespace, name) = (self.annotation(RELEASE_NAMESPACE)?, self.annotation(RELEASE_NAME)?);
        Some(format!("{}/{}", namespace.escape_ascii(), name.escape_ascii()))
    }

    #[must_use]
    pub fn uid(&self) -> Option<String> {
        Some(self.body().at(&[METADATA, Field(5, "uid")])?.text().into_owned())
    }

    fn annotation(&self, name: &str) -> Option<&[u8]> {
        self.body().get(METADATA)?.pair(ANNOTATIONS, name).map(Value::raw)
    }

    /// A digest that stays the same while only its status changes. `None` for a kind without generations.
    #[must_use]
    pub fn digest_without_status(&self) -> Option<Digest> {
        let metadata = self.body().get(METADATA)?;
        let generation = Some(metadata.get(Field(7, "generation"))?.number()).filter(|it| *it > 0)?;
        let mut parts = vec![self.uid()?];
        for field in [LABELS, ANNOTATIONS] {
            metadata.pairs(field, |name, value| parts.push(format!("{}={}", name.escape_ascii(), value.text())));
        }
        Digest::of_json(&(generation, parts))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn read<T>(metadata: &serde_json::Value, what: fn(&Object<'_>) -> T) -> T {
        what(
            &Object::decode(json!({ "apiVersion": "v1", "kind": "Any", "metadata": metadata }).to_string().as_bytes())
                .unwrap(),
        )
    }

    #[test]
    fn an_object_in_kube_system_is_the_users_unless_k3s_makes_it_again() {
        let author = |manager: &str, mut metadata: serde_json::Value| {
            metadata["namespace"] = json!("kube-system");
            metadata["managedFields"] = json!([{ "manager": "k3s" }, { "manager": manager }]);
            read(&metadata, |it| it.author()).unwrap()
        };
        assert_eq!(author("kubectl-edit", json!({ "name": "coredns-custom" })), Author::User);
        assert_eq!(author("Helm", json!({ "labels": { "owner": "helm", "name": "cilium" } })), Author::User);
        for (manager, metadata) in [
            ("deploy@n1", json!({})),
            ("clusterrole-aggregation-controller", json!({})),
            ("service-cidr-controller", json!({})),
            ("unknown", json!({ "name": "belay-probe" })),
            ("Helm", json!({ "labels": { "owner": "helm", "name": "traefik" } })),
            ("helm", json!({ "annotations": { "meta.helm.sh/release-name": "traefik-crd" } })),
            ("operator", json!({ "ownerReferences": [{ "kind": "Cluster", "name": "db" }] })),
        ] {
            assert_eq!(author(manager, metadata), Author::System, "{manager}");
        }
    }

    #[test]
    fn the_canary_volume_is_not_the_users() {
        let author = |claim: &str| {
            let volume = json!({ "apiVersion": "v1", "kind": "PersistentVolume",
                "metadata": { "name": "pvc-1", "managedFields": [{ "manager": "local-path-provisioner" }] },
                "spec": { "claimRef": { "namespace": "kube-system", "name": claim } } });
            Object::decode(volume.to_string().as_bytes()).unwrap().author()
        };
        assert_eq!([author("belay-volume-r1-data"), author("traefik")], [Some(Author::System), Some(Author::User)]);
    }

    #[test]
    fn a_new_label_is_more_than_a_new_status() {
        let digest = |generation: u8, label: &str, version: &str| {
            read(
                &json!({ "uid": "u", "generation": generation, "labels": { "a": label }, "resourceVersion": version }),
                |it| it.digest_without_status(),
            )
        };
        assert_eq!(digest(1, "x", "1").unwrap(), digest(1, "x", "2").unwrap());
        assert!(digest(1, "x", "1") != digest(2, "x", "1") && digest(1, "x", "1") != digest(1, "y", "1"));
        assert_eq!(digest(0, "x", "1"), None);
    }
}
