use belay_node::Link;
use belay_steps::KnownSite;

use super::ClusterAccess;
use crate::sites::endpoints::{endpoints_of, site_client};
use crate::sites::watch::SiteWatch;

impl ClusterAccess {
    /// Starts to probe these Ingress routes continuously, over the link to the node.
    ///
    /// # Errors
    /// If their load balancers cannot be reached over the link.
    pub async fn watch_sites(&mut self, link: &Link, known: Vec<KnownSite>) -> Result<(), String> {
        if !known.is_empty() {
            let client = site_client(link, endpoints_of(&known)).await.map_err(|error| error.why)?;
            self.sites = Some(SiteWatch::begin(known, client));
        }
        Ok(())
    }

    /// Probes the Ingress routes over a new link, after the old one broke.
    pub(super) async fn reopen_ingress_endpoints(&self, link: &Link) {
        let Some(watch) = &self.sites else { return };
        if let Ok(client) = site_client(link, endpoints_of(watch.known())).await {
            watch.continue_with(client);
        }
    }
}
