//! Finds an unfinished run that no process is working on, and what the node did about it on its own.

use std::collections::BTreeSet;

use belay_engine::Event;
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
    /// Identifies the watchdog's last action, or else the point at which the run was interrupted.
    pub id: String,
    /// Whether the node's rollback watchdog has acted.
    pub alone: bool,
    pub says: String,
    pub next: String,
}

impl LeftRun {
    /// Looks for such a run on this machine, if it is a K3s node. `local_run` is the unfinished run in its state directory.
    pub async fn on_this_node(local_run: Option<&RunDir>) -> Option<Self> {
        let mut link = Link::open("this node", None).await.ok()?;
        let held = link.held().await.ok()??;
        let holding = Holding::of_node(held);
        let request = Request::Remember { run: holding.run.clone() };
        let answer = link.call(&request, "report its records of the run", WITHIN, |_| {}).await;
        Self::from_node(holding, answer.ok(), local_run)
    }

    fn from_node(holding: Holding, records: Option<Reply>, local_run: Option<&RunDir>) -> Option<Self> {
        let (watchdog, node_records, needs_intervention) = match records {
            Some(Reply::Remembered { guard, records, stood_down, .. }) => (guard, records, stood_down),
            _ => (None, 0, false),
        };
        // A watchdog that has given up reports no action. It has removed the holder, so nobody else can report its failure.
        let failure = (needs_intervention && holding.by.is_none()).then(|| holding.last.clone());
        let watchdog_action = watchdog.and_then(|report| Some((report.wall, report.did.or(failure)?)));
        let host = belay_journal::this_process().host;
        match (watchdog_action, holding.life) {
            (_, Life::Lives | Life::Paused) => None,
            (Some((time, action)), _) => Some(Self {
                id: format!("watchdog/{}/{time}", holding.run),
                says: format!(
                    "`belay` stopped responding during run {}, so the rollback watchdog on {host} took over: {action}",
                    holding.run
                ),
                next: holding.hint(),
                run: holding.run,
                alone: true,
            }),
            (None, Life::Gone) => {
                let local_run = local_run.filter(|run| run.id() == holding.run);
                let progress = local_run.map_or_else(|| format!("record-{node_records}"), progress_of);
                Some(Self::without_process(holding, &progress))
            }
            // This machine cannot determine whether a Belay process elsewhere is still running.
            (None, _) => None,
        }
    }

    /// Checks whether the run in this local directory is such a run.
    #[must_use]
    pub fn in_directory(run: &RunDir) -> Option<Self> {
        let holding = run.holding();
        (holding.life == Life::Gone).then(|| Self::without_process(holding, &progress_of(run)))
    }

    fn without_process(holding: Holding, progress: &str) -> Self {
        let says =
            format!("run {} is unfinished, and no Belay process is working on it ({})", holding.run, holding.last);
        let id = format!("interrupted/{}/{progress}", holding.run);
        Self { id, says, next: holding.hint(), run: holding.run, alone: false }
    }
}

/// Counts steps and not records, because a policy may try to resume the run again and again without any progress.
fn progress_of(run: &RunDir) -> String {
    let Ok(records) = run.records_of_all() else { return "unreadable".to_owned() };
    let done = records.iter().filter_map(|entry| match &entry.record.event {
        Event::Outcome { step, ok: true, .. } => Some(step),
        _ => None,
    });
    format!("step-{}", done.collect::<BTreeSet<_>>().len())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn left(life: Life, last: &str, more: &serde_json::Value) -> Option<LeftRun> {
        let mut body = json!({ "open": true, "generation": 2, "turned": true, "records": 9, "last": last });
        body.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        let reply = serde_json::from_value(json!({ "reply": "remembered", "body": body })).unwrap();
        let (run, last) = ("r1".to_owned(), last.to_owned());
        LeftRun::from_node(
            Holding { run, by: None, life, last, later: None, is_replacing_data: false },
            Some(reply),
            None,
        )
    }

    #[test]
    fn a_watchdog_that_has_given_up_is_reported_and_one_that_is_still_working_is_not() {
        let guard = json!({ "wall": 7, "silent": Span::seconds(200), "lease": Span::seconds(180), "attempt": 1 });
        assert_eq!(left(Life::Unknown, "stop begun", &json!({ "guard": guard })), None);
        let last = "needs manual intervention: the disk is read-only";
        let given_up = left(Life::Unknown, last, &json!({ "guard": guard, "stood_down": true })).unwrap();
        assert!(given_up.alone && given_up.says.ends_with(last), "{given_up:?}");
    }

    #[test]
    fn an_interruption_is_identified_by_the_progress_of_the_run_and_not_by_its_description() {
        let id = |last, records| left(Life::Gone, last, &json!({ "records": records })).unwrap().id;
        assert_eq!(id("one wording", 9), id("another wording", 9));
        assert_ne!(id("one wording", 9), id("one wording", 10));
    }
}
