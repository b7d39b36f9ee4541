//! What an upgrade does to K3s' add-ons: which of them get another image, and which images a node needs for that.

use std::collections::BTreeSet;

use belay_facts::{AddOn, ClusterFacts, ImageName, NodeFacts, Workload};
use belay_steps::{ImageArchive, StepKind};
use serde::{Deserialize, Serialize};

use crate::Plan;

/// K3s' Deployment of CoreDNS.
pub const DNS_DEPLOYMENT: &str = "Deployment kube-system/coredns";
const TRAEFIK_DEPLOYMENT: &str = "Deployment kube-system/traefik";
/// The workload name that represents all jobs of the Helm controller.
pub const CHART_JOBS: &str = "the jobs that install charts";

/// The prefix of the names with which `--accept` allows an add-on to stay unchanged, as in `belay-add-on-stays-traefik`.
pub const ADD_ON_STAYS: &str = "belay-add-on-stays-";

const PAUSE: &str = "mirrored-pause";
/// No workload has this image. local-path starts a pod with it for each new volume.
const BUSYBOX: &str = "mirrored-library-busybox";
const LOCAL_PATH: &str = "local-path-provisioner";
const BALANCER: &str = "klipper-lb";
const DNS: &str = "mirrored-coredns-coredns";

/// The add-ons in the plan of one node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct AddOns {
    /// Whether the release has a `k3s-images.txt`. Without one, `images` and `replaced` are empty.
    pub listed: bool,
    /// The images that change, by the names under which the cluster pulls them. With an image archive, all images that the cluster
    /// uses.
    pub images: Vec<String>,
    pub replaced: Vec<Replaced>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub kept: Vec<KeptAddOn>,
    /// The user has accepted that charts may fail. A chart that fails is reported as an open issue.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub charts_may_fail: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub archive: Option<ImageArchive>,
    /// The disk usage, in percent, at which the node's kubelet starts to delete unused images.
    pub deleted_at: u8,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub spare_dns: Option<SpareDns>,
    /// Whether the pods of K3s' load balancers may be replaced, so that spare pods must keep serving their addresses.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub spare_balancers: bool,
    /// The image of the Traefik pods that the release replaces. If the image is pinned, a new chart may still replace those pods.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outgoing_traefik: Option<String>,
}

/// An add-on that gets another image.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replaced {
    /// Such as `Deployment kube-system/coredns`, or [`CHART_JOBS`].
    pub workload: String,
    pub from: String,
    pub to: String,
}

impl Replaced {
    /// The add-on's name in messages and for `--accept`, such as `traefik`.
    #[must_use]
    pub fn name(&self) -> &str {
        AddOn::of_workload(&self.workload)
            .map_or_else(|| self.workload.rsplit('/').next().unwrap_or_default(), |it| it.name)
    }
}

/// An add-on that the user has pinned, skipped or disabled. No health check waits for it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeptAddOn {
    pub workload: String,
    pub image: String,
    pub why: String,
}

/// What a second DNS pod can do in this cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SpareDns {
    /// The spare pod answers queries until the new pod is ready.
    Bridges,
    /// Only one of several nodes accepts pods. CoreDNS' spread constraints allow no second pod there, so the scheduler preempts the
    /// spare pod before it places the new one.
    GivesWay,
}

impl AddOns {
    /// Compares the running images with those in the release's list. `None` if there is nothing to compare or to import.
    #[must_use]
    pub fn of(
        cluster: &ClusterFacts,
        node: &NodeFacts,
        list: Option<&[String]>,
        archive: Option<ImageArchive>,
    ) -> Option<Self> {
        // Like K3s itself, Belay imports archives only into K3s' own containerd.
        let archive = if node.has_own_runtime() { None } else { archive };
        let running = running_images(cluster);
        if running.is_empty() && list.is_none() && archive.is_none() {
            return None;
        }
        let listed: Vec<ImageName> = list.into_iter().flatten().filter_map(|line| ImageName::parse(line)).collect();
        let mut images = Vec::new();
        let mut replaced = Vec::new();
        let mut kept = Vec::new();
        for new in &listed {
            let name_to_pull = |old: &ImageName| old.beside(new).to_string();
            // A node without a registry needs every image, because a pod may move to it.
            let must_be_fetched = |old: &ImageName| archive.is_some() || old.tag() != new.tag();
            match new.short() {
                PAUSE => images.extend(
                    sandbox_image(node)
                        .filter(|old| old.is_version_of(new) && must_be_fetched(old))
                        .as_ref()
                        .map(name_to_pull),
                ),
                BUSYBOX if archive.is_none() => {}
                BUSYBOX => images.extend(
                    running.iter().filter(|(_, old)| old.short() == LOCAL_PATH).map(|(_, old)| name_to_pull(old)),
                ),

                _ => {
                    for (workload, old) in running.iter().filter(|(_, old)| old.is_version_of(new)) {
                        if let Some(why) = why_kept(workload, old, cluster, node) {
                            kept.push(KeptAddOn { workload: workload.clone(), image: old.to_string(), why });
                            continue;
                        }
                        if must_be_fetched(old) {
                            images.push(name_to_pull(old));
                        }
                        if old.tag() != new.tag() {
                            replaced.push(Replaced {
                                workload: workload.clone(),
                                from: old.to_string(),
                                to: name_to_pull(old),
                            });
                        }
                    }
                }
            }
        }
        images.sort();
        images.dedup();
        replaced.dedup();
        kept.dedup();
        // Only a server with the API replaces add-ons.
        let is_server = node.has_api();
        let spare_dns = if is_server { spare_dns(cluster) } else { None };
        let is_replaced_balancer = |old: &ImageName| {
            old.short() == BALANCER && !listed.iter().any(|new| old.is_version_of(new) && old.tag() == new.tag())
        };
        let spare_balancers = is_server && running.iter().any(|(_, old)| is_replaced_balancer(old));
        let is_traefik = |workload: &String| workload == TRAEFIK_DEPLOYMENT && is_server;
        let is_applied = AddOn::TRAEFIK.why_not_applied(node).is_none();
        let pinned = kept.iter().find(|it| is_applied && is_traefik(&it.workload)).map(|it| it.image.clone());
        let outgoing_traefik = replaced.iter().find(|it| is_traefik(&it.workload)).map(|it| it.from.clone()).or(pinned);
        Some(Self {
            listed: list.is_some(),
            images,
            replaced,
            kept,
            charts_may_fail: false,
            archive,
            deleted_at: node.images_deleted_at(),
            spare_dns,
            spare_balancers,
            outgoing_traefik,
        })
    }

    /// Whether Belay expects that DNS and the other add-ons stay up.
    pub(crate) fn stay_up(&self) -> bool {
        (self.listed || self.archive.is_some()) && self.spare_dns != Some(SpareDns::GivesWay)
    }

    /// The image of the CoreDNS pod that K3s will terminate while a spare pod answers queries.
    #[must_use]
    pub fn outgoing_dns(&self) -> Option<&str> {
        let dns = self.replaced.iter().find(|add_on| add_on.workload == DNS_DEPLOYMENT)?;
        (self.spare_dns == Some(SpareDns::Bridges)).then_some(&dns.from)
    }

    /// The images that an agent can do without. It may never run them, and no pod start, DNS query or Ingress route waits for them.
    #[must_use]
    pub fn optional_on_agents(&self) -> Vec<String> {
        let is_needed =
            |image: &String| ImageName::parse(image).is_some_and(|it| [PAUSE, BALANCER, DNS].contains(&it.short()));
        self.images.iter().filter(|image| !is_needed(image)).cloned().collect()
    }

    /// Whether the run starts spare pods.
    #[must_use]
    pub const fn has_spares(&self) -> bool {
        self.spare_dns.is_some() || self.spare_balancers || self.outgoing_traefik.is_some()
    }

    /// The optional steps that a plan with these add-ons has.
    pub(crate) fn steps(&self) -> impl Iterator<Item = StepKind> + use<> {
        let fetches_images = !self.images.is_empty() || self.archive.is_some();
        fetches_images.then_some(StepKind::Images).into_iter().chain(self.has_spares().then_some(StepKind::SparePods))
    }
}

impl Plan {
    /// Returns this rollback plan with each server expecting the images that ran before `upgrade`. If the rollback keeps the data, the
    /// server pulls those images first.
    #[must_use]
    pub fn with_add_ons_from_before(mut self, upgrade: &Self, date: jiff::civil::Date) -> Self {
        let reversed =
            |it: &Replaced| Replaced { workload: it.workload.clone(), from: it.to.clone(), to: it.from.clone() };
        for server in self.nodes.iter_mut().filter(|node| node.has_api()) {
            let upgraded = upgrade.node(server.node());
            let upgraded_add_ons = upgraded.and_then(|node| node.add_ons.as_ref()).filter(|it| it.listed);
            server.add_ons = upgraded_add_ons.map(|upgraded_add_ons| AddOns {
                listed: true,
                replaced: upgraded_add_ons.replaced.iter().map(reversed).collect(),
                deleted_at: upgraded_add_ons.deleted_at,
                ..AddOns::default()
            });
            // A plan without a baseline means that K3s is down, and so is its container runtime.
            let can_pull = server.has_step(StepKind::Swap) && server.has_step(StepKind::Baseline);
            let pull = upgraded.and_then(|node| node.steps().find(|step| step.kind == StepKind::Images));
            if can_pull
                && let Some((pull, add_ons)) = pull.zip(server.add_ons.as_mut())
                && !add_ons.replaced.is_empty()
            {
                let images: BTreeSet<&String> = add_ons.replaced.iter().map(|it| &it.to).collect();
                add_ons.images = images.into_iter().cloned().collect();
                server.add_step(StepKind::Images, pull.deadline);
            }
        }
        self.signed_again(date)
    }
}

fn name_of(workload: &Workload) -> String {
    format!("{} {}/{}", workload.kind, workload.namespace, workload.name)
}

/// The images of the workloads in `kube-system` and of the Helm controller's jobs, each with the name of the workload that uses it.
fn running_images(cluster: &ClusterFacts) -> Vec<(String, ImageName)> {
    let workloads = cluster.workloads.iter().flatten();
    let of_workloads = workloads.flat_map(|workload| workload.images.iter().map(|image| (name_of(workload), image)));
    let of_jobs =
        cluster.charts.iter().flatten().filter_map(|chart| Some((CHART_JOBS.to_owned(), chart.job_image.as_ref()?)));
    of_workloads.chain(of_jobs).filter_map(|(user, image)| Some((user, ImageName::parse(image)?))).collect()
}

/// The pause image of the node, unless the user has chosen it.
fn sandbox_image(node: &NodeFacts) -> Option<ImageName> {
    if node.config.last("pause-image").is_some() {
        return None;
    }
    ImageName::parse(node.sandbox_image.as_ref()?)
}

/// Why a release does not update this workload, although it runs one of K3s' images. An agent does not know the options of its servers.
fn why_kept(workload: &str, image: &ImageName, cluster: &ClusterFacts, node: &NodeFacts) -> Option<String> {
    if workload == CHART_JOBS {
        let is_pinned = node.config.last("helm-job-image").is_some()
            || node.config.effective("helm-controller-arg").iter().any(|it| it.contains("job-image"));
        return (is_pinned || !node.has_helm_controller())
            .then(|| "because of the Helm controller's options".to_owned());
    }
    match AddOn::of_workload(workload) {
        Some(add_on) => add_on.why_kept(cluster, node),
        None => AddOn::ALL.iter().any(|it| it.image == image.short()).then(|| "your own workload".to_owned()),
    }
}

/// `None` if the cluster needs no spare DNS pod: it already has several, or it does not use K3s' CoreDNS.
fn spare_dns(cluster: &ClusterFacts) -> Option<SpareDns> {
    let dns = cluster.workloads.iter().flatten().find(|workload| name_of(workload) == DNS_DEPLOYMENT);
    dns.filter(|dns| dns.desired == 1 && cluster.dns.is_some())?;
    let schedulable_nodes =
        cluster.nodes.iter().filter(|node| node.ready && !node.unschedulable && !node.tainted).count();
    Some(if schedulable_nodes == 1 && cluster.nodes.len() > 1 { SpareDns::GivesWay } else { SpareDns::Bridges })
}
