use std::net::IpAddr;

use belay_facts::KubeNode;
use belay_steps::KnownSite;

use super::Session;
use crate::sites::doors::{doors_of, site_client};
use crate::sites::watch::SiteWatch;

impl Session {
    /// The addresses of this node, as the cluster knew them before the run.
    pub fn own_addresses(&self) -> Vec<IpAddr> {
        let nodes = self.cluster.before.cluster.iter().flat_map(|cluster| &cluster.nodes);
        let own = nodes.filter(|node| node.name == self.node()).flat_map(KubeNode::addresses);
        own.filter_map(|address| address.parse().ok()).collect()
    }

    /// Begins to request these sites again and again.
    ///
    /// # Errors
    /// If their load balancers cannot be reached over the link.
    pub async fn watch_sites(&mut self, known: Vec<KnownSite>) -> Result<(), String> {
        if !known.is_empty() {
            let client = site_client(&self.helper.link, doors_of(&known)).await?;
            self.cluster.sites = Some(SiteWatch::begin(known, client));
        }
        Ok(())
    }

    /// Requests the watched sites over the present link, after the old one broke.
    pub(super) async fn reopen_doors(&mut self) {
        let Some(watch) = &self.cluster.sites else { return };
        let doors = doors_of(watch.known());
        if let Ok(client) = site_client(&self.helper.link, doors).await
            && let Some(watch) = &self.cluster.sites
        {
            watch.continue_with(client);
        }
    }
}
