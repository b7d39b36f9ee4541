//! Monitors the cluster DNS from the node during a run, and takes the spare pods out of service.
//!
//! A *spare pod* is an extra pod that Belay starts, so that an add-on keeps serving while K3s replaces its regular pod.

use belay_cluster::{ClusterError, ExchangedAddOn, spare_dns_name};
use belay_engine::DnsProbe;
use belay_facts::Span;
use belay_wire::{Reply, Request};

use super::{ClusterAccess, Session};

/// How long the helper may take to answer. The run does not need the result.
const TIMEOUT: Span = Span::seconds(5);

/// What helpers have measured. Each connection starts a new helper, which knows only what it measured itself.
#[derive(Default)]
pub struct DnsAnswers {
    /// The last answer over each connection, with the number of that connection.
    by_connection: std::collections::BTreeMap<u32, DnsProbe>,
}

impl DnsAnswers {
    /// Returns `None` if no DNS query was sent.
    pub fn total(&self) -> Option<DnsProbe> {
        Some(self.by_connection.values().copied().sum::<DnsProbe>()).filter(|total| total.asked > 0)
    }
}

impl ClusterAccess {
    /// The address of the cluster DNS, and a name that it must resolve.
    pub fn dns_question(&self) -> Option<(String, String)> {
        let dns = self.before.cluster.as_ref()?.dns.as_ref()?;
        Some((dns.address.clone(), format!("kubernetes.default.svc.{}", dns.domain)))
    }
}

impl Session {
    /// Makes the helper query the cluster DNS from now on, and records its results so far.
    pub async fn watch_dns(&mut self) {
        if self.is_on_clone() || self.helper.link.is_broken() {
            return;
        }
        let Some((server, name)) = self.cluster.dns_question() else { return };
        let reply = self
            .helper
            .link
            .call(&Request::WatchDns { server, name }, "monitor the cluster DNS", TIMEOUT, |_| {})
            .await;
        if let Ok(Reply::Dns { asked, failed, away }) = reply {
            self.helper.dns.by_connection.insert(self.helper.channel, DnsProbe { asked, failed, away });
        }
    }

    /// Records the helper's results, if it is monitoring DNS.
    pub async fn read_dns(&mut self) {
        if !self.helper.dns.by_connection.is_empty() {
            self.watch_dns().await;
        }
    }

    /// Removes from their Services the pods that could respond in place of a new CoreDNS or Traefik. Returns whether
    /// there were any.
    pub async fn retire_spare_pods(&mut self) -> Result<bool, ClusterError> {
        let Some(add_ons) = &self.info.add_ons else { return Ok(false) };
        let has_dns = add_ons.spare_dns.is_some();
        let has_traefik = add_ons.outgoing_traefik.is_some();
        let mut retired = false;
        if has_dns {
            let name = spare_dns_name(&self.info.name_in_cluster());
            let api = self.cluster.api().await?;
            // Both calls must run, so this is `|` and not `||`.
            retired = api.retire_spare_dns(&name).await? | api.retire_former(ExchangedAddOn::CoreDns).await?;
        }
        if has_traefik {
            retired |= self.cluster.api().await?.retire_former(ExchangedAddOn::Traefik).await?;
        }
        Ok(retired)
    }
}
