use serde::{Deserialize, Serialize};

use crate::{ConfigFacts, DiskFacts, FirewallFacts, ModuleFacts, NodeRole};

/// The environment of K3s on a node: everything outside of K3s that may make its next start differ from the last one.
/// `None` means "could not be read".
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Surroundings {
    /// All addresses of the node except loopback, sorted.
    pub addresses: Option<Vec<String>>,
    /// `fs.inotify.max_user_instances`.
    pub inotify_instances: Option<u64>,
    /// `fs.inotify.max_user_watches`.
    pub inotify_watches: Option<u64>,
    /// The enabled cgroup controllers, such as `memory`.
    pub cgroup_controllers: Option<Vec<String>>,
    /// The size of a memory page in bytes: 4096, or 16384 or 65536 on some ARM kernels.
    pub page_size: Option<u64>,
    /// The CPU features, as the kernel names them (`flags` in `/proc/cpuinfo`, `Features` on ARM), sorted.
    pub cpu_features: Option<Vec<String>>,
    /// Bytes of swap.
    pub swap: Option<u64>,
    /// The number of processes that the kernel has killed since boot because memory ran out.
    pub oom_kills: Option<u64>,
    /// User templates for containerd's configuration, which K3s uses instead of its own.
    pub containerd_templates: Option<Vec<ContainerdTemplate>>,
    /// Files in `server/manifests` that contain objects, including K3s' own.
    pub manifests: Option<Vec<Manifest>>,
    /// The names of the manifests that a `.skip` file keeps K3s from applying, such as `traefik.yaml`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub skipped_manifests: Vec<String>,
    /// Names of the archives in `agent/images`, which K3s imports at every start.
    pub image_archives: Option<Vec<String>>,
    /// The file system on which K3s' own containerd keeps its images.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub image_disk: Option<DiskFacts>,
    /// Names of the static pods in `agent/pod-manifests`.
    pub static_pods: Option<Vec<String>>,
    /// Configuration files that enable automatic system updates.
    pub auto_updates: Option<Vec<String>>,
    /// Other units that run K3s on this node.
    pub other_units: Option<Vec<String>>,
    /// The running units that systemd stops together with K3s.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dependent_units: Option<Vec<String>>,
    /// How Belay's own connection to the node depends on K3s, each as a clause.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub connection_needs: Option<Vec<String>>,
    /// Whether SELinux is enforcing.
    pub selinux: Option<bool>,
    /// Only read if SELinux is enforcing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub labels: Option<SelinuxLabels>,
    /// Errors that the kernel reported for the disk of the data directory since boot. With ext4, errors from before the
    /// boot are included.
    pub disk_errors: Option<Vec<String>>,
    /// Whether `/etc/rancher/node/password` exists. If it does not, K3s creates a new password, which the cluster
    /// rejects.
    pub node_password: Option<bool>,
    /// What K3s needs for its next start and does not find, each as a sentence: files that its configuration refers to,
    /// and for an agent a token and a server that responds. Facts of earlier versions lack this list.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub missing_inputs: Option<Vec<String>>,
    /// `mirrors` from `registries.yaml`; empty if there is no such file.
    pub mirrors: Option<Vec<RegistryMirror>>,
    /// The kind of container in which the whole node runs, such as `systemd-nspawn` or `lxc`; empty if it runs in none.
    /// In a container the clock and the kernel modules belong to the host.
    pub container: String,
    /// Kernel settings on which K3s, its kubelet and its pods depend. Settings that this kernel does not have are left
    /// out.
    pub sysctls: Option<Vec<Sysctl>>,
    pub modules: Option<ModuleFacts>,
    pub firewall: Option<FirewallFacts>,
    /// Whether the clock is synchronised (`NTPSynchronized` of `timedatectl`).
    pub clock_synchronized: Option<bool>,
    /// Packages that system updates skip because of `apt-mark hold`, `dnf versionlock` or `zypper addlock`. Sorted.
    pub package_holds: Option<Vec<String>>,
    /// Files in `config.toml.d` and `config-v3.toml.d`, relative to `agent/etc/containerd`. The configuration that K3s
    /// writes includes one of these two directories, depending on its schema version
    /// (`pkg/agent/templates/templates.go` of K3s, since February 2026).
    pub containerd_drop_ins: Option<Vec<String>>,
    /// Whether `agent/etc/containerd/config.toml` was written after containerd last started. K3s writes it before
    /// containerd starts, so it was edited by something else.
    pub containerd_config_edited: Option<bool>,
    /// Whether that file configures NVIDIA's container runtime. K3s adds it if the machine has it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub nvidia_runtime: bool,
    /// Whether `/dev/kmsg` exists. The kubelet does not start without it, and some containers lack it.
    pub kernel_log: Option<bool>,
    /// How K3s is run if no system service runs it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub foreign_k3s: Option<ForeignK3s>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next_boot: Option<NextBoot>,
}

/// What a machine's configuration files indicate about its next boot.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NextBoot {
    /// The kernel settings that a kubelet with `protect-kernel-defaults` will reject, each as a sentence.
    pub wrong_sysctls: Vec<String>,
    /// Mount points that contain the K3s data or binary and are not configured to be mounted at boot.
    pub lost_mounts: Vec<String>,
    /// Swap that is disabled now, but enabled in `/etc/fstab`.
    pub returning_swap: Vec<String>,
    /// The machine's own mounts of network shares, which a shutdown waits for.
    pub network_mounts: Vec<String>,
}

impl Surroundings {
    /// Lists everything that is known to prevent K3s from starting again, each as a sentence.
    #[must_use]
    pub fn start_blockers(&self, role: NodeRole, config: &ConfigFacts) -> Vec<String> {
        let mut lacks = self.missing_inputs.clone().unwrap_or_default();
        lacks.extend(config.unreadable.iter().chain(&config.refused).cloned());
        // A server checks its own password against its own file, so it starts with a new one.
        if role == NodeRole::Agent && self.node_password == Some(false) {
            lacks.push("/etc/rancher/node/password is missing or empty".to_owned());
        }
        lacks
    }
}

/// A way to run K3s that Belay recognises but does not upgrade.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ForeignK3s {
    /// The systemd instance of a user runs it (rootless K3s).
    User,
    Container,
    /// Another init system or a shell started it.
    Other,
}

/// The mirrors from which K3s pulls the images of a registry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RegistryMirror {
    /// Such as `docker.io`, or `*` for every registry.
    pub name: String,
    /// Addresses without credentials.
    pub endpoints: Vec<String>,
    /// Keys that K3s does not recognise, such as `endpoints` instead of `endpoint`.
    #[serde(default)]
    pub unknown: Vec<String>,
}

/// SELinux labels of the form `user:role:type:level`; empty if there is no label.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SelinuxLabels {
    pub binary: String,
    /// Empty while K3s is down.
    pub process: String,
    /// Whether the package k3s-selinux is installed.
    pub policy: bool,
}

/// A kernel setting.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Sysctl {
    /// In the notation of `sysctl`: `vm.overcommit_memory`.
    pub name: String,
    pub value: String,
}

/// A template for containerd's configuration in `agent/etc/containerd`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ContainerdTemplate {
    /// `config.toml.tmpl` or `config-v3.toml.tmpl`.
    pub name: String,
    /// It extends K3s' own (`{{ template "base" . }}`).
    pub base: bool,
    /// It contains a path in `data/<hash>`, which changes with every version.
    pub data_path: bool,
    /// It uses `io.containerd.runtime.v1.linux`, a runtime that containerd 2 no longer has.
    pub runtime_v1: bool,
    /// It configures the CRI plugin under the name that it had in containerd 1.x (`io.containerd.grpc.v1.cri`).
    pub cri_v1: bool,
}

/// A file of manifests and the objects in it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    /// Relative to `server/manifests`.
    pub file: String,
    /// `apiVersion` and `kind` of each document, such as `policy/v1beta1 PodDisruptionBudget`.
    pub objects: Vec<String>,
}
