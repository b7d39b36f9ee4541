use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tokio::sync::Notify;

/// Asks the process that carries out a run to stop: a user halts the run, or this machine shuts down.
#[derive(Clone, Debug, Default)]
pub struct Interrupt(Arc<Requests>);

#[derive(Debug, Default)]
struct Requests {
    halt: AtomicBool,
    no_stop: AtomicBool,
    leave: Notify,
}

impl Interrupt {
    /// Halts the run safely: the current step is finished, and then the run goes back.
    pub fn request_halt(&self) {
        self.0.halt.store(true, Ordering::Release);
    }

    /// Whether the run must halt.
    #[must_use]
    pub fn is_halt_requested(&self) -> bool {
        self.0.halt.load(Ordering::Acquire)
    }

    /// Halts the run on every node whose K3s it has yet to stop. The other nodes go on to their end.
    pub fn forbid_stops(&self) {
        self.0.no_stop.store(true, Ordering::Release);
    }

    pub(crate) fn are_stops_forbidden(&self) -> bool {
        self.0.no_stop.load(Ordering::Acquire)
    }

    /// Leaves the run at once and as it is, because this machine shuts down.
    pub fn request_leave(&self) {
        self.0.leave.notify_one();
    }

    /// Waits until the run must be left.
    pub(crate) async fn wait_until_left(&self) {
        self.0.leave.notified().await;
    }
}
