//! Reads the security posture of the node: from its helper, and from what the running cluster shows.

use belay_cluster::Api;
use belay_node::LinkError;
use belay_posture::{KUBELET, Reading, key, live_kubelet_values};
use belay_wire::{Reply, Request};

use super::Session;
use super::requests::QUESTION_TIMEOUT;

impl Session {
    /// What cannot be read is left out.
    ///
    /// # Errors
    /// Only if the link to the node breaks.
    pub async fn read_posture(&mut self) -> Result<Reading, LinkError> {
        let target = &self.helper.target;
        let request = Request::Posture { unit: target.unit.clone(), data_dir: target.data_dir.clone() };
        let mut reading = match self.ask_helper(&request, "read the security posture", QUESTION_TIMEOUT).await {
            Ok(Reply::Posture(reading)) => *reading,
            Err(error) if self.helper.link.is_broken() => return Err(error),
            _ => Reading::default(),
        };
        let Ok(api) = self.cluster.api().await else { return Ok(reading) };
        // The Services are read after the sockets, so that each port of a new one is known.
        add_node(&api, self.node(), &mut reading).await;
        // The API of an agent's session is that of a server, which has its own turn.
        if !self.lacks_api() {
            let anonymous = self.cluster.lets_anonymous_in().await;
            reading.values.extend(anonymous.map(|is| (key::ANONYMOUS.to_owned(), is.to_string())));
            add_server(&api, &mut reading).await;
        }
        Ok(reading)
    }
}

async fn add_node(api: &Api, node: &str, reading: &mut Reading) {
    let has_kubelet = !reading.without.contains(KUBELET);
    let kubelet = async { if has_kubelet { api.kubelet_configuration(node).await } else { None } };
    let (kubelet, services, networks) = tokio::join!(kubelet, api.ports_of_services(), api.pod_networks(node));
    // The kubelet knows better than its files, which may have changed since it started.
    reading.values.extend(kubelet.iter().flat_map(live_kubelet_values));
    if let (Some(ports), Some(services), Some(networks)) = (&mut reading.ports, services, networks) {
        ports.sift(&services, &networks);
    }
}

/// Adds the administrators and the Services, and fills the gaps that a rotated log leaves.
async fn add_server(api: &Api, reading: &mut Reading) {
    reading.admins = api.cluster_admins().await;
    reading.services = api.add_on_services().await;
    if !reading.values.contains_key(key::ALWAYS_ALLOW) {
        let allows = api.allows_everything().await;
        reading.values.extend(allows.map(|is| (key::ALWAYS_ALLOW.to_owned(), is.to_string())));
    }
    if !reading.values.contains_key(key::NODE_RESTRICTION) && api.has_called_plugin("NodeRestriction").await {
        reading.values.insert(key::NODE_RESTRICTION.to_owned(), true.to_string());
    }
}
