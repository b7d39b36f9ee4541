//! Reads all facts of a cluster at once. A fact that cannot be read is left out, with its reason.

use belay_facts::{ClusterFacts, DeniedRead, Digest, DnsService, K3sVersion, KubeNode, Unread};
use k8s_openapi::api::core::v1::{Node, Service};
use serde::Deserialize;

use crate::served::served_certificates;
use crate::{Api, ClusterError, Read, ServedCertificate, canary_image, deprecated, node, upgrade_tools};

/// The maximum size of `/metrics`. That of a busy API server has a few megabytes.
pub(crate) const MAX_METRICS: usize = 128 * 1024 * 1024;

/// The facts of a cluster, and why some are missing.
#[derive(Clone, Debug)]
pub struct Gathered {
    pub facts: ClusterFacts,
    /// The facts that could not be read, by their names in rules.
    pub unread: Vec<Unread>,
    /// One message for each read that failed.
    pub notes: Vec<String>,
    /// The kubelet certificates of all other nodes. Those of the checked node are read from its files.
    pub served: Vec<ServedCertificate>,
}

impl Api {
    /// Reads the facts of the cluster for a check of `node`. `server_ca` is the text of `server/tls/server-ca.crt`, and
    /// `cluster_domain` the value from K3s' configuration, normally `cluster.local`.
    ///
    /// # Errors
    /// If the identity of the cluster or its nodes could not be read for any reason other than a missing permission. Any other
    /// fact that could not be read is left out, with a note.
    pub async fn facts(&self, node: &str, server_ca: &str, cluster_domain: &str) -> Result<Gathered, ClusterError> {
        let mut missing = Missing::default();
        // This future has all requests in it. Without the box, each caller up to `main` would hold copies of it on the stack.
        let reading = Box::pin(self.cluster_facts(Some(node), server_ca, cluster_domain, &mut missing));
        let (facts, _, certificates) = reading.await?;
        Ok(Gathered { facts, unread: missing.unread, notes: missing.notes, served: certificates })
    }

    /// Returns the facts, the Node objects, and the certificates of the other nodes' kubelets. Without `node`, it reads nothing
    /// about a single node, and connects only to the API.
    pub(crate) async fn cluster_facts(
        &self,
        node: Option<&str>,
        server_ca: &str,
        cluster_domain: &str,
        missing: &mut Missing,
    ) -> Result<(ClusterFacts, Vec<Node>, Vec<ServedCertificate>), ClusterError> {
        let of_node = async {
            let node = node?;
            Some(tokio::join!(self.has_node_password(node), self.node_pods(node)))
        };
        // Read everything at the same time. For a consistent list the API server waits until its cache has caught up,
        // up to a second on K3s. This way all lists share one wait.
        let add_ons = async {
            tokio::join!(
                self.chart_values(),
                self.charts(),
                self.chart_jobs(),
                self.storage_classes(),
                self.gateway_api(),
                self.unhealthy_objects()
            )
        };
        let (id, nodes, workloads, version, readiness, dns, deprecated, plans, of_node, add_ons) = tokio::join!(
            self.cluster_id(),
            self.nodes(),
            self.workloads_and_images(),
            self.version(),
            self.readyz(),
            self.dns(cluster_domain),
            self.deprecated_apis(),
            self.upgrade_plans(),
            of_node,
            add_ons,
        );
        let (chart_values, charts, chart_jobs, storage_classes, gateway_api, unhealthy_objects) = add_ons;
        let (password, pods) = of_node.unzip();
        let id = missing.or_none_if_denied("cluster.id", id)?;
        let nodes = missing.or_none_if_denied("cluster.nodes", nodes)?;
        let (workloads, images) = missing.or_none("cluster.workloads", workloads).unzip();
        let plans = missing.or_none("cluster.upgrade_tools", plans);
        let upgrade_tools = match (&nodes, &workloads, plans) {
            (Some(nodes), Some(workloads), Some(plans)) => Some(upgrade_tools::find(nodes, workloads, &plans)),
            _ => {
                missing.add_dependent("cluster.upgrade_tools", &["cluster.nodes", "cluster.workloads"]);
                None
            }
        };
        let nodes = nodes.unwrap_or_default();
        let others: Vec<&Node> = nodes.iter().filter(|other| other.metadata.name.as_deref() != node).collect();
        let certificates = if node.is_some() { served_certificates(&others, server_ca).await } else { Ok(Vec::new()) };
        let certificates = missing.or_none("cluster.nodes.certificates", certificates).unwrap_or_default();
        let password = password.and_then(|password| missing.or_none("cluster.nodes.password", password));
        let mut kube_nodes: Vec<KubeNode> = nodes.iter().map(node::node_facts).collect();
        for kube in kube_nodes.iter_mut().filter(|kube| Some(kube.name.as_str()) == node) {
            kube.password = password;
        }
        let canary = nodes.iter().find(|n| n.metadata.name.as_deref() == node).and_then(canary_image::choose);
        let facts = ClusterFacts {
            id: id.unwrap_or_default(),
            ca: Digest::of(server_ca.as_bytes()),
            version: missing.or_none("cluster.version", version).flatten(),
            readiness: missing.or_none("cluster.readiness", readiness),
            nodes: kube_nodes,
            workloads,
            images,
            dns: missing.or_none("cluster.dns", dns).flatten(),
            canary,
            deprecated_apis: missing.or_none("cluster.deprecated_apis", deprecated),
            upgrade_tools,
            chart_values: missing.or_none("cluster.chart_values", chart_values),
            charts: missing.or_none("cluster.charts", charts),
            chart_jobs: missing.or_none("cluster.chart_jobs", chart_jobs),
            storage_classes: missing.or_none("cluster.storage_classes", storage_classes),
            gateway_api: missing.or_none("cluster.gateway_api", gateway_api),
            unhealthy_objects: missing.or_none("cluster.unhealthy_objects", unhealthy_objects),
            restart_candidates: None,
            pods: pods.and_then(|pods| missing.or_none("cluster.pods", pods)).map(|(pods, notes)| {
                missing.notes.extend(notes);
                pods
            }),
            unwatched: Vec::new(),
            hindrances: Vec::new(),
            healthy_storage: std::collections::BTreeMap::new(),
        };
        Ok((facts, nodes, certificates))
    }

    async fn version(&self) -> Result<Option<K3sVersion>, ClusterError> {
        Ok(self.git_version().await?.parse().ok())
    }

    /// The version of the API server as it writes it, such as `v1.36.1+k3s1`.
    pub async fn git_version(&self) -> Result<String, ClusterError> {
        #[derive(Deserialize)]
        #[serde(rename_all = "camelCase")]
        struct Info {
            git_version: String,
        }
        let text = self.text(Read::Version, "/version", 64 * 1024).await?;
        let unreadable = |why: String| ClusterError::Unreadable { asking: Read::Version.action().to_owned(), why };
        let info: Info = serde_json::from_str(&text).map_err(|e| unreadable(e.to_string()))?;
        Ok(info.git_version)
    }

    async fn dns(&self, domain: &str) -> Result<Option<DnsService>, ClusterError> {
        let read = Read::DnsService;
        let services = kube::Api::<Service>::namespaced(self.client.clone(), "kube-system");
        let service = self.ask_for(read.action(), services.get("kube-dns")).await;
        let service = service.map_err(|error| error.with_missing_right(&read.right("")))?;
        let address = service.and_then(|service| service.spec).and_then(|spec| spec.cluster_ip);
        let address = address.filter(|address| !address.is_empty() && address != "None");
        Ok(address.map(|address| DnsService { address, domain: domain.to_owned() }))
    }

    async fn deprecated_apis(&self) -> Result<Vec<belay_facts::DeprecatedApi>, ClusterError> {
        Ok(deprecated::parse(&self.metrics().await?))
    }

    /// The text of `/metrics`. On a K3s server it includes the metrics of all components.
    pub async fn metrics(&self) -> Result<String, ClusterError> {
        self.text(Read::Metrics, "/metrics", MAX_METRICS).await
    }

    /// Requests a path that is not an object. An answer of more than `max_size` bytes is an error.
    async fn text(&self, read: Read, path: &str, max_size: usize) -> Result<String, ClusterError> {
        let (status, text) = self.get(read.action(), path, max_size).await?;
        if status.is_success() {
            Ok(text)
        } else {
            Err(ClusterError::of_status(read.action(), status.as_u16(), &text).with_missing_right(&read.right("")))
        }
    }
}

/// Collects the facts that could not be read, and why.
#[derive(Default)]
pub(crate) struct Missing {
    pub(crate) unread: Vec<Unread>,
    pub(crate) notes: Vec<String>,
    pub(crate) denied: Vec<DeniedRead>,
}

impl Missing {
    /// The answer, or `None` and a note if the read failed.
    pub(crate) fn or_none<T>(&mut self, fact: &str, answer: Result<T, ClusterError>) -> Option<T> {
        answer.map_err(|error| self.add(fact, &error)).ok()
    }

    /// Like `or_none`, but only if the API refused the read. Any other error is returned, because it means that the API
    /// does not work.
    fn or_none_if_denied<T>(&mut self, fact: &str, answer: Result<T, ClusterError>) -> Result<Option<T>, ClusterError> {
        match answer {
            Err(error) if !error.is_denied() => Err(error),
            answer => Ok(self.or_none(fact, answer)),
        }
    }

    /// Adds `fact`, which could not be computed because one of the facts `needed` is missing.
    fn add_dependent(&mut self, fact: &str, needed: &[&str]) {
        let causes: Vec<Unread> =
            self.unread.iter().filter(|unread| needed.contains(&unread.fact.as_str())).cloned().collect();
        self.unread.extend(causes.into_iter().map(|cause| Unread { fact: fact.to_owned(), ..cause }));
        let denied: Vec<DeniedRead> =
            self.denied.iter().filter(|it| needed.contains(&it.fact.as_str())).cloned().collect();
        self.denied.extend(denied.into_iter().map(|cause| DeniedRead { fact: fact.to_owned(), ..cause }));
    }

    pub(crate) fn add(&mut self, fact: &str, error: &ClusterError) {
        if let ClusterError::Denied { right: Some(permission), .. } = error {
            self.denied.push(DeniedRead { fact: fact.to_owned(), permission: permission.clone() });
        }
        self.unread.push(Unread::new(fact, error.to_string(), error.hint()));
        self.notes.push(error.to_string());
    }
}
