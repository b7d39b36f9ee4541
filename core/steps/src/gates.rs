//! The table that defines all health checks. *Gate* is the identifier for a health check, and also names the step that runs them right
//! after K3s has started.

use serde::{Deserialize, Serialize};

/// Passes the table to a macro. Each line has the variant, the name, the file in `edge/runner/src/gates`, and when the check runs (see
/// [`Asked`]). The checks run in this order.
#[macro_export]
macro_rules! with_gates {
    ($then:ident) => {
        $then! {
            /// Is it the same cluster, by the UID of kube-system, the CA and the nodes of the run? If not, Belay stops K3s at
            /// once.
            Identity "identity" identity [Baseline Gate Soak Rollback],
            /// Was K3s started exactly once, and is the staged binary the one that runs?
            Invocation "invocation" invocation [Baseline Gate Soak Rollback],
            /// Does an authenticated request for `/readyz?verbose` on this server return ok?
            Readyz "readyz" readyz [Baseline Gate Soak Rollback],
            /// Did the kubelet renew its lease after the start, and does it report the expected version?
            Kubelet "kubelet" kubelet [Baseline Gate Soak Rollback],
            /// Do all other servers belong to the same cluster, and do its other nodes still report in? Runs only on one of several
            /// servers. What happens to the others during a soak says nothing about this server.
            Peers "peers" peers [Gate Rollback],
            /// Can an object be written and read back?
            Datastore "datastore" datastore [Baseline Gate Rollback],
            /// Does the API serve every object that the old version served? Runs only on a clone, because it reads all objects.
            Objects "objects" objects [Baseline Gate Soak Rollback],
            /// Is the new version free of new security holes, such as anonymous access or a new port? Runs only in an upgrade or a
            /// rehearsal, and not during its rollback, because the old version may be the less secure one.
            Posture "posture" posture [Baseline Gate Soak AgainstBaseline],
            /// Are the users' objects intact, with none deleted along with its CRD or Helm release?
            UserObjects "user-objects" user_objects [Soak AgainstBaseline],
            /// Does the cluster's DNS answer on the node?
            Dns "dns" dns [Baseline Gate Soak Rollback],
            /// Does the node still reach pods on every node, the cluster's services, and external databases?
            Network "network" network [Baseline Gate Soak Rollback AgainstBaseline],
            /// Are all workloads at least as ready as before the upgrade?
            Workloads "workloads" workloads [Gate Soak Rollback AgainstBaseline],
            /// Is a new pod scheduled, does it become ready, and does it respond? The pod is created as soon as `Identity` passes, so
            /// that it can start while the other checks run. Starting a pod in every round of the soak would add no information.
            CanaryPod "canary-pod" canary_pod [Baseline Gate Rollback],
            /// Have the rollouts that the release triggered finished? Deferred to the soak, because K3s begins them after it has
            /// started.
            AddOns "add-ons" add_ons [Soak Rollback AgainstBaseline],
            /// Are the charts of K3s and of users installed? Deferred to the soak, because Helm's jobs take a while.
            Charts "charts" charts [Soak Rollback AgainstBaseline],
            /// Do the Ingress routes that responded before the stop still respond? Tested at the load balancer, before the stop and in
            /// the soak.
            Routes "routes" routes [Baseline Soak Rollback AgainstBaseline],
            /// Do the user's application checks pass? They are not part of a rollback: if the applications stay unhealthy then, no
            /// other version would help.
            Checks "checks" checks [Baseline Gate Soak],
            /// Are the APIServices and GitOps objects that were healthy before the stop still healthy?
            ObjectHealth "object-health" object_health [Baseline Soak AgainstBaseline],
            /// Does a new pod get a volume from the default storage class, as it did before the stop?
            CanaryVolume "canary-volume" canary_volume [Baseline Soak AgainstBaseline],
            /// Do the operators start on the new version, and keep running?
            Operators "operators" operators [Soak AgainstBaseline],
            /// Has the probe seen no further outage of the API?
            Probe "probe" probe [Gate Soak],
        }
    };
}

/// When and how a health check runs, if the plan includes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Asked {
    /// Before the stop.
    Baseline,
    /// Right after the start.
    Gate,
    /// During the soak. A check without `Gate` is not awaited before the soak begins.
    Soak,
    Rollback,
    /// The check needs the result of `baseline`.
    AgainstBaseline,
}

macro_rules! gate_names {
    ($($(#[$doc:meta])* $gate:ident $name:literal $file:ident [$($asked:ident)*],)*) => {
        /// A health check of the cluster. The run continues only if the check passes.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, derive_more::Display)]
        #[display("{}", self.name())]
        pub enum GateName {
            $($(#[$doc])* #[serde(rename = $name)] $gate,)*
        }

        impl GateName {
            pub const ALL: [Self; [$($name),*].len()] = [$(Self::$gate),*];

            #[must_use]
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$gate => $name,)*
                }
            }

            #[must_use]
            pub const fn is(self, asked: Asked) -> bool {
                match self {
                    $(Self::$gate => matches!(asked, $(Asked::$asked)|*),)*
                }
            }
        }
    };
}

with_gates!(gate_names);

impl GateName {
    /// What users see instead of the id.
    #[must_use]
    pub const fn title(self) -> &'static str {
        match self {
            Self::Identity => "Cluster identity",
            Self::Invocation => "K3s process",
            Self::Readyz => "API server readiness",
            Self::Kubelet => "Kubelet",
            Self::Peers => "Other servers",
            Self::Datastore => "Datastore writes",
            Self::Objects => "Stored objects",
            Self::Posture => "Security posture",
            Self::UserObjects => "Your objects",
            Self::Dns => "Cluster DNS",
            Self::Network => "Pod network",
            Self::Workloads => "Workloads",
            Self::CanaryPod => "Canary pod",
            Self::AddOns => "Add-on rollouts",
            Self::Charts => "Helm charts",
            Self::Routes => "Ingress routes",
            Self::Checks => "Application checks",
            Self::ObjectHealth => "APIServices and GitOps",
            Self::CanaryVolume => "Canary volume",
            Self::Operators => "Operators",
            Self::Probe => "API availability",
        }
    }

    /// Whether the soak starts this check only after the preceding checks pass. While K3s replaces an add-on, a new pod may fail for
    /// that reason alone.
    #[must_use]
    pub const fn needs_settled_cluster(self) -> bool {
        matches!(self, Self::CanaryVolume | Self::Operators)
    }

    /// Whether the check waits for work that a new version begins only after it has started. The soak continues in the meantime.
    #[must_use]
    pub const fn is_slow(self) -> bool {
        !self.is(Asked::Gate)
    }
}
