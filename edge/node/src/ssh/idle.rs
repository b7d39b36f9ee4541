//! Keeps a login for a few seconds after its link has ended, for the next link to the same node.
//!
//! A command opens many links to its server, one after the other. Each new login would take several round trips, and a
//! firewall may ban an address for so many: `ufw limit` allows six in 30 seconds.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use belay_facts::Destination;

use super::{IDLE, Ssh, keep_open};

/// How long a kept login has to show that it still works. After that, a new one is made.
const ANSWER: Duration = Duration::from_secs(2);

static KEPT: Mutex<Vec<(Instant, Ssh)>> = Mutex::new(Vec::new());

/// Without those whose master process has ended by itself.
fn kept() -> MutexGuard<'static, Vec<(Instant, Ssh)>> {
    let mut kept = KEPT.lock().unwrap_or_else(PoisonError::into_inner);
    kept.retain(|(since, _)| since.elapsed().as_secs() < IDLE as u64);
    kept
}

impl Ssh {
    /// Only a link without an open request may call this, so that nothing of it is still on its way to the node.
    pub(crate) fn keep_for_next_link(&self) {
        kept().push((Instant::now(), self.clone()));
    }

    /// A login that an earlier link has left, if the node still answers through it.
    pub(super) async fn take_kept(to: &Destination) -> Option<Self> {
        let (_, mut ssh) = {
            let mut kept = kept();
            let place = kept.iter().rposition(|(_, ssh)| ssh.to == *to && !ssh.has_lost_relay())?;
            kept.remove(place)
        };
        ssh.keep_open = keep_open(&ssh.session);
        ssh.run("true", &[], None, ANSWER).await.is_ok_and(|output| output.code == 0).then_some(ssh)
    }
}

/// Ends the kept logins, and removes their sockets. A program calls this before it exits.
pub fn end_idle_logins() {
    kept().clear();
}
