use serde::{Deserialize, Serialize};

/// Why Belay cannot log in to a node with its key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[serde(rename_all = "kebab-case")]
pub enum Trouble {
    #[error("the node is not ready, so no pod runs there")]
    NotReady,
    #[error("its Node object has no IP address")]
    NoAddress,
    #[error("{0}")]
    NoAnswer(String),
    #[error("the cluster rejected the pod: {0}")]
    PodRefused(String),
    #[error("the node cannot pull the image {image}: {says}")]
    NoImage { image: String, says: String },
    #[error("the pod failed: {0}")]
    PodFailed(String),
    #[error("its sshd has `{0}`")]
    Forbidden(String),
    #[error("its sshd rejects the key{}", .0.iter().map(|limit| format!(", and has `{limit}`")).collect::<String>())]
    Denied(Vec<String>),
    #[error("its host key has changed, although it is the same Node, so another machine may be answering")]
    HostKeyChanged,
    #[error("the SSH server at its address is not the node's own sshd")]
    OtherServer,
    #[error("the machine at its address identifies itself as {0}")]
    OtherNode(String),
    #[error("{says}")]
    Login { says: String, next: Option<String> },
}

impl Trouble {
    /// Whether the problem often resolves by itself, so that no notification is sent.
    #[must_use]
    pub const fn is_transient(&self) -> bool {
        matches!(self, Self::NotReady | Self::NoAddress | Self::NoAnswer(_))
    }

    /// Whether the pod has not touched `authorized_keys`.
    #[must_use]
    pub const fn left_authorized_keys_unchanged(&self) -> bool {
        matches!(self, Self::PodRefused(_) | Self::NoImage { .. } | Self::Forbidden(_))
    }

    /// What the user can do to fix the problem.
    #[must_use]
    pub fn cure(&self, node: &str) -> String {
        const OWN_LOGIN: &str =
            "put your own SSH login in an inventory, and set BELAY_INVENTORY to that file in /etc/default/belay";
        match self {
            Self::NotReady => {
                format!("start {node}, and the next reconciliation enrols it; or add it to `without` in the policy")
            }
            Self::NoAddress => format!("see its addresses: k3s kubectl get node {node} -o wide"),
            Self::NoAnswer(_) => "try again: belay auto enrol".to_owned(),
            Self::PodRefused(_) => {
                "exempt the pods belay-enrol-* in kube-system from that rule; or install the authorized_keys line \
                 yourself: belay auto enrol --print"
                    .to_owned()
            }
            Self::NoImage { .. } => format!(
                "import that image on {node}, or set BELAY_ENROL_IMAGE in /etc/default/belay to an image with sh and \
                 chroot"
            ),
            Self::PodFailed(_) => {
                format!("fix that on {node}, or install the authorized_keys line yourself: belay auto enrol --print")
            }
            Self::Forbidden(setting) if setting.starts_with("PermitRootLogin") => {
                format!("set `PermitRootLogin prohibit-password` on {node}, and reload its sshd; or {OWN_LOGIN}")
            }
            Self::Forbidden(_) => format!("let root log in to {node} with a key from a file; or {OWN_LOGIN}"),
            Self::Denied(_) => format!("check the log on {node}: journalctl -u ssh -u sshd; or {OWN_LOGIN}"),
            Self::HostKeyChanged => {
                format!("find out why. If you have changed it yourself: belay auto enrol --new-host-key {node}")
            }
            Self::OtherServer | Self::OtherNode(_) => format!("correct `node-ip` on {node}; or {OWN_LOGIN}"),
            Self::Login { next, .. } => {
                next.clone().unwrap_or_else(|| format!("make sure that this server can reach the SSH port of {node}"))
            }
        }
    }
}
