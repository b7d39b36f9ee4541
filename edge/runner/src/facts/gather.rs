//! Gathers the facts of a node and its cluster: one request to the helper, then the Kubernetes API.
//!
//! This file decides which credentials are used for the API, and explains each fact that could not be read. It does not
//! wait for a K3s that is starting (`coming_up.rs`), and evaluates no rules (`core/checks`).

use belay_cluster::{Api, ClusterError, Endpoint, Kubeconfig, Login};
use belay_facts::{ClusterFacts, Facts, NodeFacts, NodeRole, Span, Unread};
use belay_node::{ApiTransport, Inspected, Link, LinkError, read_presented_certificate};
use belay_wire::Credentials;
use jiff::Timestamp;

use crate::records::clock::Clock;
use crate::records::error::RunError;
use crate::records::holding::Holding;

/// The timeout for reading all facts from the API.
const CLUSTER_TIMEOUT: Span = Span::seconds(30);

/// The facts, and what is known about those that could not be read.
#[derive(Clone, Debug)]
pub struct Gathered {
    pub facts: Facts,
    /// Sentences about what could not be read.
    pub notes: Vec<String>,
    /// Who holds the unfinished run on the node, if there is one. The facts have only its ID.
    pub holding: Option<Holding>,
    /// How long K3s had been starting, if it was still starting when Belay stopped waiting.
    pub starting: Option<Span>,
    /// Whether it is useless to wait for the API, because its certificate is not valid here.
    pub is_waiting_useless: bool,
}

/// Gathers the facts of the node and its cluster. A fact that cannot be read is omitted, which is not an error: a rule
/// that needs it reports "unknown", and that blocks an upgrade if the rule is a blocking one.
///
/// The API is queried with the credentials in `kubeconfig`. Without one, the helper reads the administrator's credentials.
///
/// # Errors
/// If the node does not answer at all, or the kubeconfig is of another cluster.
pub async fn gather(link: &mut Link, clock: &Clock, kubeconfig: Option<&Kubeconfig>) -> Result<Gathered, RunError> {
    let taken_at = clock.wall();
    let mut inspected = link.inspect(taken_at).await?;
    if let (Some(kubeconfig), Some(server_ca)) = (kubeconfig, &inspected.server_ca)
        && !kubeconfig.shares_a_ca_with(server_ca)?
    {
        let (file, node) = (kubeconfig.path().display().to_string(), inspected.node.name);
        return Err(RunError::OtherCluster { file, node });
    }
    let holding = match inspected.node.helper.open_run {
        Some(_) => link.held().await.ok().flatten().map(Holding::of_node),
        None => None,
    };
    let mut notes = std::mem::take(&mut inspected.notes);
    let mut unread = std::mem::take(&mut inspected.unread);
    let mut is_waiting_useless = false;
    if link.has_plan_only_key() && kubeconfig.is_none() {
        let facts = with_facts_of_node(
            link,
            Facts { nodes: vec![inspected.node], unread, ..Facts::empty(taken_at) },
            &mut notes,
        )
        .await;
        return Ok(Gathered { facts, notes, holding, starting: None, is_waiting_useless: true });
    }
    let request = ask_api(link, &inspected, kubeconfig);
    let cluster = match tokio::time::timeout(CLUSTER_TIMEOUT.duration(), request).await {
        Ok(Ok(mut from_api)) => {
            notes.append(&mut from_api.notes);
            unread.append(&mut from_api.unread);
            add_certificates(&mut from_api, &inspected.node.name, taken_at, &mut notes);
            prefer_running_config(&mut inspected.node, &from_api.facts);
            Some(from_api.facts)
        }
        Ok(Err(NoApiFacts { why, is_temporary })) => {
            is_waiting_useless = !is_temporary;
            notes.push(why.why.clone());
            unread.push(why);
            None
        }
        Err(_) => {
            let why = format!("the API did not return the cluster's facts within {CLUSTER_TIMEOUT}");
            notes.push(why.clone());
            unread.push(Unread::new(CLUSTER_FACTS, why, None));
            None
        }
    };
    let mut facts = Facts { cluster, nodes: vec![inspected.node], unread, ..Facts::empty(taken_at) };
    if facts.cluster.as_ref().is_some_and(|cluster| cluster.canary.is_none()) {
        facts.take_sandbox_as_canary();
    }
    Ok(Gathered { facts, notes, holding, starting: None, is_waiting_useless })
}

/// Adds the cluster facts for a planner: a user whose SSH key may only check and plan, and who has no API credentials.
/// The node queries its API instead, by running [`gather`] as root.
async fn with_facts_of_node(link: &mut Link, node_facts: Facts, notes: &mut Vec<String>) -> Facts {
    let facts = match link.cluster_facts().await {
        Ok(facts) => Facts { taken_at: node_facts.taken_at, ..facts },
        Err(error) => Facts { unread: vec![Unread::new(CLUSTER_FACTS, error.to_string(), error.hint())], ..node_facts },
    };
    notes.extend(facts.unread.iter().map(|unread| unread.why.clone()));
    facts
}

/// Uses the configuration that the running K3s reports, because a script that starts K3s may have added flags.
///
/// If a file of the configuration or of the unit was written since that start, the files take precedence, because the
/// next start will read them.
fn prefer_running_config(node: &mut NodeFacts, cluster: &ClusterFacts) {
    let same_config = node.process.as_ref().and_then(|process| process.newer_files.as_ref()).is_some_and(Vec::is_empty);
    let same_unit = node.unit.as_ref().is_some_and(|unit| {
        let same_drop_ins = unit.newer_drop_ins.as_ref().is_some_and(Vec::is_empty);
        same_drop_ins && unit.written_since == Some(false) && unit.needs_reload == Some(false)
    });
    let kube_node = cluster.nodes.iter().find(|kube| kube.name == node.name);
    if same_config
        && same_unit
        && let Some(reported) = kube_node.and_then(|kube| kube.told.clone())
    {
        belay_config::prefer_reported_values(&mut node.config, reported);
    }
}

/// Adds the certificates that the API saw at each node. A node that presented none has no such facts, so that rules
/// about them answer "unknown".
fn add_certificates(from_api: &mut belay_cluster::Gathered, this_node: &str, now: Timestamp, notes: &mut Vec<String>) {
    let mut without_certificate = Vec::new();
    for node in &mut from_api.facts.nodes {
        let served = from_api.served.iter().filter(|served| served.node == node.name);
        let read = served.map(|served| read_presented_certificate(&served.at, &served.certificate, now));
        let mut found = Vec::new();
        for one in read {
            match one {
                Ok(certificate) => found.push(certificate),
                Err(note) => notes.push(note),
            }
        }
        if found.is_empty() && node.name != this_node {
            without_certificate.push(node.name.clone());
            node.certificates = None;
        } else {
            node.certificates = Some(found);
        }
    }
    if !without_certificate.is_empty() {
        notes.push(format!(
            "the certificates of {}: their kubelets could not be reached from here, or presented no certificate from \
             this cluster",
            without_certificate.join(", ")
        ));
    }
}

/// The hint for a user who is not root.
const AS_ROOT: &str = "Run it as root: `sudo belay …`.";
/// The name by which rules refer to all cluster facts.
const CLUSTER_FACTS: &str = "cluster";

/// Why the API returned no facts, and whether the cause may be temporary, for example while K3s starts.
struct NoApiFacts {
    why: Unread,
    is_temporary: bool,
}

impl From<Unread> for NoApiFacts {
    fn from(why: Unread) -> Self {
        Self { why, is_temporary: true }
    }
}

enum Access<'a> {
    Kubeconfig(&'a Kubeconfig),
    Administrator(Login),
}

/// Asks the API for its facts.
async fn ask_api(
    link: &mut Link,
    inspected: &Inspected,
    kubeconfig: Option<&Kubeconfig>,
) -> Result<belay_cluster::Gathered, NoApiFacts> {
    let (server, server_ca, login) = match kubeconfig {
        Some(file) => (file.server().to_owned(), file.server_ca().to_owned(), Access::Kubeconfig(file)),
        None => {
            let Credentials { address, server_ca, client_certificate: certificate, client_key: key } =
                link.credentials().await.map_err(|error| without_credentials(inspected, &error))?;
            (address, server_ca, Access::Administrator(Login::Certificate { certificate, key }))
        }
    };
    let with_file = kubeconfig.map_or_else(String::new, |file| format!(", queried with {},", file.path().display()));
    let failed = |why: String, fix: Option<String>| {
        Unread::new(
            CLUSTER_FACTS,
            format!("the API at {server}{with_file} did not return the cluster's facts: {why}"),
            fix,
        )
    };
    // Connect directly to the server in a kubeconfig, unless it has a loopback address, which refers to the node.
    let endpoint = match kubeconfig {
        Some(file) if !file.is_on_loopback() => Endpoint::from(&server),
        _ => endpoint_of_route(link.api_route(&server).await.map_err(|error| failed(error.to_string(), error.hint()))?),
    };
    let domain = inspected.node.config.last("cluster-domain").unwrap_or("cluster.local");
    let facts = async {
        let api = match &login {
            Access::Kubeconfig(file) => Api::connect_with(endpoint, file).await?,
            Access::Administrator(login) => Api::connect_as(endpoint, &server_ca, login).await?,
        };
        // The facts have the digest of the CA's file on the node. Use that file if it could be read, because a
        // kubeconfig may have the same CA in another form.
        api.facts(&inspected.node.name, inspected.server_ca.as_ref().unwrap_or(&server_ca), domain).await
    };
    facts.await.map_err(|error| NoApiFacts {
        is_temporary: !matches!(error, ClusterError::Untrusted { .. }),
        why: failed(error.to_string(), api_hint(&error, kubeconfig)),
    })
}

/// The suggested next step after an API error. It depends on which credentials were used.
fn api_hint(error: &ClusterError, kubeconfig: Option<&Kubeconfig>) -> Option<String> {
    let Some(file) = kubeconfig.map(|kubeconfig| kubeconfig.path().display()) else { return error.hint() };
    match error {
        ClusterError::Denied { status: 401, .. } => Some(format!(
            "Write a new token into {file}: docs/manual/rbac.md. `kubectl --kubeconfig {file} auth whoami` shows \
             whether it is valid."
        )),
        ClusterError::Untrusted { clock: false, .. } => Some(format!(
            "Write the CA of this cluster into {file} (certificate-authority-data), and a name or address that is in its server's certificate."
        )),
        ClusterError::Unreachable { .. } | ClusterError::Timeout { .. } => {
            Some(format!("Check that its server is reachable from here: kubectl --kubeconfig {file} version"))
        }
        error => error.hint(),
    }
}

/// Explains why the helper could not read the administrator's credentials.
fn without_credentials(inspected: &Inspected, error: &LinkError) -> Unread {
    if inspected.node.helper.uid == 0 || inspected.node.role != NodeRole::Server {
        return Unread::new(CLUSTER_FACTS, error.to_string(), error.hint());
    }
    let why = format!("needs root: the API is queried with the administrator's certificate, and {error}");
    let fix = format!("{AS_ROOT} Or use other credentials: `belay check --kubeconfig FILE` (docs/manual/rbac.md).");
    Unread::new(CLUSTER_FACTS, why, Some(fix))
}

/// Adds whether the files that K3s extracted are unchanged. The helper reads hundreds of megabytes for that, so not
/// every check asks for it.
pub async fn gather_userland(link: &mut Link, gathered: &mut Gathered) {
    match link.userland().await {
        Ok(userland) => gathered.facts.nodes.iter_mut().for_each(|node| node.userland = Some(userland.clone())),
        Err(error) => {
            let why = error.to_string();
            gathered.notes.push(why.clone());
            if gathered.facts.nodes.iter().any(|node| node.helper.uid != 0) {
                let why = format!("needs root: {why}");
                gathered.facts.unread.push(Unread::new("node.userland", why, Some(AS_ROOT.to_owned())));
            }
        }
    }
}

/// Queries the API behind `link` for whether it still has the passwords of these nodes. A password that cannot be
/// checked remains unknown, and is assumed to exist.
pub async fn gather_passwords(link: &mut Link, nodes: &[String], cluster: &mut ClusterFacts) {
    let request = async {
        let credentials = link.credentials().await.ok()?;
        let endpoint = endpoint_of_route(link.api_route(&credentials.address).await.ok()?);
        let api = connect_as_admin(&endpoint, &credentials).await.ok()?;
        for node in cluster.nodes.iter_mut().filter(|node| nodes.contains(&node.name)) {
            node.password = api.has_node_password(&node.name).await.ok();
        }
        Some(())
    };
    let _ = tokio::time::timeout(CLUSTER_TIMEOUT.duration(), request).await;
}

/// Connects to the API with the administrator's credentials.
pub(crate) async fn connect_as_admin(endpoint: &Endpoint, credentials: &Credentials) -> Result<Api, ClusterError> {
    let Credentials { server_ca, client_certificate, client_key, .. } = credentials;
    Api::connect(endpoint.clone(), server_ca, client_certificate, client_key).await
}

/// Translates the link's route to the API for `belay_cluster`.
pub(crate) fn endpoint_of_route(route: ApiTransport) -> Endpoint {
    Endpoint { server: route.server, forward: route.forward }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Regression: a kubelet lists only its 50 largest images. A busy first server took the canary from all nodes.
    #[test]
    fn each_node_has_a_canary_of_its_own_sandbox_image() {
        let base: serde_json::Value =
            serde_json::from_str(include_str!("../../../../core/checks/fixtures/base.json")).unwrap();
        let mut facts = Facts::from_json(&base["facts"].to_string()).unwrap();
        facts.nodes[0].sandbox_image = Some("pause:n1".into());
        for name in ["a1", "without-kubelet"] {
            let sandbox_image = Some(format!("pause:{name}"));
            facts.nodes.push(NodeFacts { name: name.into(), sandbox_image, ..facts.nodes[0].clone() });
        }
        let cluster = facts.cluster.as_mut().unwrap();
        cluster.canary = None;
        cluster.nodes.push(belay_facts::KubeNode { name: "a1".into(), ..cluster.nodes[0].clone() });
        let canary = |facts: &Facts, node| facts.of_node(node).unwrap().cluster.unwrap().canary.map(|it| it.image);
        assert_eq!(canary(&facts, "a1").as_deref(), Some("pause:a1"));
        assert_eq!(canary(&facts, "without-kubelet"), None);
        facts.take_sandbox_as_canary();
        assert_eq!(canary(&facts, "n1").as_deref(), Some("pause:n1"));
        assert_eq!(canary(&facts, "a1").as_deref(), Some("pause:a1"));
    }

    #[test]
    fn the_reported_configuration_counts_until_a_file_changes() {
        let base: serde_json::Value =
            serde_json::from_str(include_str!("../../../../core/checks/fixtures/base.json")).unwrap();
        let mut facts = Facts::from_json(&base["facts"].to_string()).unwrap();
        let cluster = facts.cluster.as_mut().unwrap();
        // A script that starts K3s has added this flag.
        let words = ["server", "--node-ip", "192.0.2.7"].map(str::to_owned);
        cluster.nodes[0].told = Some(belay_config::told(&words, &std::collections::BTreeMap::new()));
        let cluster = cluster.clone();
        let node_ip = |newer: &[&str]| {
            let mut node = facts.nodes[0].clone();
            node.process.as_mut().unwrap().newer_files = Some(newer.iter().map(|&file| file.to_owned()).collect());
            prefer_running_config(&mut node, &cluster);
            node.config.last("node-ip").map(str::to_owned)
        };
        assert_eq!(node_ip(&[]).as_deref(), Some("192.0.2.7"));
        let from_files = node_ip(&["/etc/rancher/k3s/config.yaml"]);
        assert_eq!(from_files.as_deref(), Some("10.77.0.11"), "the next start will read the files");
    }
}
