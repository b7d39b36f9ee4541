//! Keeps an SSH login open for a few seconds after its link has closed, so that the next link to the same node can reuse it.
//!
//! A command opens many links to its server in sequence. Each new login would take several round trips, and a firewall may ban an address
//! that logs in so often: `ufw limit` allows six connections in 30 seconds.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use belay_facts::Destination;

use super::{IDLE_SECONDS, Ssh, keep_open};

/// How long an idle login may take to respond before Belay logs in again.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);

static IDLE_LOGINS: Mutex<Vec<(Instant, Ssh)>> = Mutex::new(Vec::new());

/// The idle logins, except those whose master process has timed out.
fn idle_logins() -> MutexGuard<'static, Vec<(Instant, Ssh)>> {
    let mut logins = IDLE_LOGINS.lock().unwrap_or_else(PoisonError::into_inner);
    logins.retain(|(since, _)| since.elapsed().as_secs() < IDLE_SECONDS as u64);
    logins
}

impl Ssh {
    /// Call this only for a link without a pending request, so that none of its data is still in transit to the node.
    pub(crate) fn keep_for_next_link(&self) {
        idle_logins().push((Instant::now(), self.clone()));
    }

    /// Takes an idle login from an earlier link, if the node still answers through it.
    pub(super) async fn take_idle_login(to: &Destination) -> Option<Self> {
        let (_, mut ssh) = {
            let mut logins = idle_logins();
            let index = logins.iter().rposition(|(_, ssh)| ssh.to == *to && !ssh.has_lost_relay())?;
            logins.remove(index)
        };
        ssh.keep_open = keep_open(&ssh.session);
        ssh.run("true", &[], None, RESPONSE_TIMEOUT).await.is_ok_and(|output| output.code == 0).then_some(ssh)
    }
}

/// Closes the idle logins and removes their sockets. Call this before the process exits.
pub fn end_idle_logins() {
    idle_logins().clear();
}
