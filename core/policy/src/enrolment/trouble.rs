use serde::{Deserialize, Serialize};

/// Why Belay's key does not reach a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[serde(rename_all = "kebab-case")]
pub enum Trouble {
    #[error("the node is not ready, so no pod runs there")]
    NotReady,
    #[error("the cluster knows no IP address of it")]
    NoAddress,
    #[error("{0}")]
    NoAnswer(String),
    #[error("the cluster refuses the pod: {0}")]
    PodRefused(String),
    #[error("the node does not get the image {image}: {says}")]
    NoImage { image: String, says: String },
    #[error("the pod has failed: {0}")]
    PodFailed(String),
    #[error("its sshd has `{0}`")]
    Forbidden(String),
    #[error("its sshd refuses the key{}", .0.iter().map(|limit| format!(", and has `{limit}`")).collect::<String>())]
    Denied(Vec<String>),
    #[error("its host key has changed, although it is the same Node, so another machine may be answering")]
    HostKeyChanged,
    #[error("another SSH server answers at its address than the node's own sshd")]
    OtherServer,
    #[error("the machine at its address calls itself {0}")]
    OtherNode(String),
    #[error("{says}")]
    Login { says: String, next: Option<String> },
}

impl Trouble {
    /// Whether it often ends by itself, so that nobody is told.
    #[must_use]
    pub const fn may_pass(&self) -> bool {
        matches!(self, Self::NotReady | Self::NoAddress | Self::NoAnswer(_))
    }

    /// Whether the pod has not touched `authorized_keys`.
    #[must_use]
    pub const fn came_before_the_line(&self) -> bool {
        matches!(self, Self::PodRefused(_) | Self::NoImage { .. } | Self::Forbidden(_))
    }

    #[must_use]
    pub fn cure(&self, node: &str) -> String {
        const OWN_LOGIN: &str =
            "name a login of yours in an inventory, and that as BELAY_INVENTORY in /etc/default/belay";
        match self {
            Self::NotReady => format!("start {node}, and a pass enrols it; or add it to `without` in the policy"),
            Self::NoAddress => format!("see its addresses: k3s kubectl get node {node} -o wide"),
            Self::NoAnswer(_) => "try again: belay auto enrol".to_owned(),
            Self::PodRefused(_) => "let that rule allow the pods belay-enrol-* in kube-system; or hand the line out \
                                    yourself: belay auto enrol --print"
                .to_owned(),
            Self::NoImage { .. } => format!(
                "bring that image to {node}, or name one that has sh and chroot as BELAY_ENROL_IMAGE in /etc/default/belay"
            ),
            Self::PodFailed(_) => {
                format!("mend that on {node}, or hand the line out yourself: belay auto enrol --print")
            }
            Self::Forbidden(setting) if setting.starts_with("PermitRootLogin") => {
                format!("set `PermitRootLogin prohibit-password` on {node}, and reload its sshd; or {OWN_LOGIN}")
            }
            Self::Forbidden(_) => format!("let root log in to {node} with a key from a file; or {OWN_LOGIN}"),
            Self::Denied(_) => format!("read why on {node}: journalctl -u ssh -u sshd; or {OWN_LOGIN}"),
            Self::HostKeyChanged => {
                format!("find out why. If you have changed it yourself: belay auto enrol --new-host-key {node}")
            }
            Self::OtherServer | Self::OtherNode(_) => format!("correct `node-ip` on {node}; or {OWN_LOGIN}"),
            Self::Login { next, .. } => {
                next.clone().unwrap_or_else(|| format!("see to it that this server reaches the SSH port of {node}"))
            }
        }
    }
}
