//! Determines which ports the user's configuration opens, so that they do not count as a regression of the new release.

use std::collections::BTreeSet;
use std::net::IpAddr;

/// Settings that open a port implicitly. Each entry has the K3s option or file that carries the setting, its name, and the ports.
const IMPLIED: [(&str, &str, &[u16]); 14] = [
    ("", "etcd-expose-metrics", &[2381]),
    ("", "embedded-registry", &[5001]),
    ("", "apiserver-bind-address", &[6444]),
    ("kube-apiserver-arg", "bind-address", &[6444]),
    ("kube-controller-manager-arg", "bind-address", &[10257]),
    ("kube-controller-arg", "bind-address", &[10257]),
    ("kube-cloud-controller-manager-arg", "bind-address", &[10258]),
    ("kube-scheduler-arg", "bind-address", &[10259]),
    ("kube-proxy-arg", "metrics-bind-address", &[10249]),
    ("kube-proxy-arg", "healthz-bind-address", &[10256]),
    // The file replaces K3s' flags, and kube-proxy's own default for its health port is every address.
    ("kube-proxy-arg", "config", &[10249, 10256]),
    ("kubelet-arg", "healthz-bind-address", &[10248]),
    ("kubelet-arg", "healthzBindAddress", &[10248]),
    ("containerd", "stream_server_address", &[10010]),
];

/// The non-loopback ports that one user setting opens. `carrier` is empty for an option of K3s itself. Otherwise it is the option that
/// passes the setting to a component, such as `kubelet-arg`, or `containerd`.
#[must_use]
pub fn asked_ports(carrier: &str, name: &str, value: &str) -> BTreeSet<u16> {
    let is_loopback = |value: &str| {
        let host = value.rsplit("://").next().unwrap_or(value);
        host.starts_with("127.")
            || host.starts_with("localhost")
            || host.starts_with("[::1]")
            || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
    };
    let lowercase_name = name.to_ascii_lowercase();
    let mut ports = BTreeSet::new();
    for value in value.split(',').map(str::trim).filter(|value| *value != "false" && !is_loopback(value)) {
        let implied = IMPLIED.iter().filter(|(option, setting, _)| *option == carrier && *setting == name);
        ports.extend(implied.flat_map(|(.., ports)| ports.iter().copied()));
        if lowercase_name.ends_with("port") {
            ports.extend(value.parse::<u16>().ok());
        } else if lowercase_name.ends_with("address") || lowercase_name.starts_with("listen-") {
            ports.extend(value.rsplit_once(':').and_then(|(_, port)| port.trim_end_matches('/').parse::<u16>().ok()));
        }
    }
    ports.remove(&0);
    ports
}
