//! Audits changes that no journal records, and reads the audit trail. `node/journal.rs` sends the lines for journal records.

use std::process::Command;
use std::time::Duration;

use belay_facts::Coordinator;
use belay_journal::audit::{AuditLine, IDENTIFIER};
use belay_wire::{Fault, HookState, Reply, Request};

use crate::backups::known_runs::ensure_run_name;
use crate::files::command::run_checked;
use crate::files::fault::Attempt as _;
use crate::files::node_paths::NodePaths;
use crate::node::journal::user_at_host;

/// Sends a line for what a request has changed outside of a run's steps.
pub(crate) fn audit_change(places: &NodePaths, request: &Request, reply: &Reply, by: Option<&Coordinator>) {
    let line = |run: &str, event| AuditLine::of_run(run).with("event", Some(event)).with("user", by.map(user_at_host));
    let lines = match (request, reply) {
        (Request::Abandon { run, look: false }, _) => vec![line(run, "abandon")],
        (Request::AdoptBackup { run, .. }, _) => vec![line(run, "import")],
        (Request::Approve(asked), Reply::Approved(Some(approver))) if asked.keep => {
            vec![line(&asked.run, "approval").with("approver", Some(approver)).with("binary", Some(asked.binary))]
        }
        (Request::Hook(call), Reply::Hook(HookState::Started)) => {
            vec![line(&call.input.run, "hook").with("path", Some(places.hook(&call.hook.name).display()))]
        }
        (Request::Prune { .. }, Reply::Leftovers(removed)) => {
            removed.iter().map(|it| line(&it.run, "prune").with("path", Some(&it.path))).collect()
        }
        _ => Vec::new(),
    };
    lines.iter().for_each(|line| line.send(&places.run));
}

/// The lines about a run that journald still has. Every user can write to journald, so only those of this user count.
pub(crate) fn lines_of_run(places: &NodePaths, run: &str) -> Result<Vec<String>, Fault> {
    ensure_run_name(run)?;
    let mut command = Command::new(&places.journalctl);
    command.args(["--no-pager", "-q", "-o", "cat"]).args([
        format!("SYSLOG_IDENTIFIER={IDENTIFIER}"),
        format!("BELAY_RUN={run}"),
        format!("_UID={}", rustix::process::geteuid().as_raw()),
    ]);
    let output = run_checked(&mut command, Duration::from_secs(20)).attempt(|| "the audit trail could not be read")?;
    Ok(output.stdout.lines().map(str::to_owned).collect())
}
