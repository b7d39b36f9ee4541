//! Finds an unfinished run that no process is working on, and what the node did about it on its own.

use belay_facts::{Life, Span};
use belay_node::Link;
use belay_wire::{Reply, Request};

use crate::records::holding::Holding;
use crate::records::run_dir::RunDir;

/// How long the helper may take to answer.
const WITHIN: Span = Span::seconds(30);

/// An unfinished run that no process is working on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeftRun {
    pub run: String,
    /// Whether the node's rollback watchdog has acted.
    pub alone: bool,
    pub says: String,
    pub next: String,
}

impl LeftRun {
    /// Looks for such a run on this machine, if it is a K3s node.
    pub async fn on_this_node() -> Option<Self> {
        let mut link = Link::open("this node", None).await.ok()?;
        let held = link.held().await.ok()??;
        let holding = Holding::of_node(held);
        let request = Request::Remember { run: holding.run.clone() };
        let answer = link.call(&request, "report its records of the run", WITHIN, |_| {}).await;
        let guard = match answer {
            Ok(Reply::Remembered { guard: Some(guard), .. }) => guard.did,
            _ => None,
        };
        let host = belay_journal::this_process().host;
        match (guard, holding.life) {
            (_, Life::Lives | Life::Paused) => None,
            (Some(action), _) => Some(Self {
                says: format!(
                    "`belay` stopped responding during run {}, so the rollback watchdog on {host} took over: {action}",
                    holding.run
                ),
                next: holding.hint(),
                run: holding.run,
                alone: true,
            }),
            (None, Life::Gone) => Some(Self::without_process(holding)),
            // This machine cannot determine whether a Belay process elsewhere is still running.
            (None, _) => None,
        }
    }

    /// Checks whether the run in this local directory is such a run.
    #[must_use]
    pub fn in_directory(run: &RunDir) -> Option<Self> {
        let holding = run.holding();
        (holding.life == Life::Gone).then(|| Self::without_process(holding))
    }

    fn without_process(holding: Holding) -> Self {
        let says =
            format!("run {} is unfinished, and no Belay process is working on it ({})", holding.run, holding.last);
        Self { says, next: holding.hint(), run: holding.run, alone: false }
    }
}
