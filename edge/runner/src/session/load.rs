use belay_facts::Span;
use belay_wire::{Reply, Request};

use super::Session;

/// How long the helper may take to answer. The load is only for the report.
const TIMEOUT: Span = Span::seconds(5);

impl Session {
    /// Reads the node's load since the last call. The first call makes the helper start monitoring it. Errors are ignored.
    pub async fn read_load(&mut self) {
        let link = &mut self.helper.link;
        if link.is_broken() {
            return;
        }
        if let Ok(Reply::Load(samples)) = link.call(&Request::Load, "report its load", TIMEOUT, |_| {}).await {
            let now = self.clock.wall();
            for sample in samples {
                if let Ok(at) = now.checked_sub(sample.ago.duration()) {
                    self.helper.load.add(at, &sample.texts);
                }
            }
        }
    }
}
