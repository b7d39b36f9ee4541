//! A plan on one screen, which the user confirms before anything is changed.

use std::collections::BTreeSet;

use belay_facts::CopyKind;
use belay_plan::{GateName, Goal, NodePlan, Plan, RollbackMode, StepKind};
use belay_report_model::{planned_duration, short_digest};

use crate::add_ons_text::add_ons_rows;
use crate::host_text::host_rows;
use crate::rehearsal_text::last_drill;
use crate::restarts_text::restart_rows;
use crate::{Style, size, title};

/// Shows what a plan does, how it rolls back, and what it needs.
#[must_use]
pub fn plan_text(plan: &NodePlan, style: Style) -> String {
    let title = title(plan.goal, &plan.from, &plan.to, plan.node());
    let mut sheet = Sheet {
        width: 12,
        out: format!("{}{}\n\n", style.bold(&title), style.dim(&format!(" · plan {}", plan.id))),
        style,
    };
    let gap = planned_duration(plan.expect.api_gap);
    let total = planned_duration(plan.expect.duration);
    let downtime = match plan.expect.api_gap {
        belay_facts::Span::ZERO => "none expected for the API".to_owned(),
        _ => format!("API about {gap}"),
    };
    sheet.row("downtime", &downtime);
    sheet.row("needs", &format!("about {total} · {} of disk", size(plan.expect.disk.bytes())));
    sheet.row("steps", &steps(plan, style));
    sheet.row("rollback", &rollback(plan, style));
    if !matches!(plan.goal, Goal::Backup | Goal::Reboot) {
        sheet.row("  discards", &plan.way_back.loses);
    }
    if plan.goal == Goal::Upgrade {
        sheet.detail("last drill", &last_drill(plan.last_drill.as_ref()));
    }
    if let Some(restore) = &plan.restore {
        let (run, at) = (&restore.run, crate::date_and_time(restore.taken_at));
        let what = match restore.what {
            _ if is_binary_only(plan) => format!("the binary from before run {run}"),
            CopyKind::Kept => format!("the datastore and binary from before run {run} ({at})"),
            CopyKind::Backup => format!("the backup of run {run} ({at})"),
        };
        sheet.row("restores", &what);
        sheet.detail("", &format!("revision {} · {}", restore.revision, restore.path));
        let is_backed_up = plan.steps().any(|step| step.kind == StepKind::Backup);
        let kept = match plan.steps().any(|step| step.kind == StepKind::Hold) {
            _ if is_backed_up => "the current state is backed up first",
            true => "the current rows are kept in the database",
            false => "the current files are kept on the node",
        };
        if !is_binary_only(plan) {
            sheet.row("discards", &format!("everything written since then; {kept}"));
        }
    }
    if !matches!(plan.goal, Goal::Backup | Goal::Reboot) {
        sheet.detail("rolls back", &rollback_conditions(plan));
    }
    let restarts = plan.restarts.iter().flat_map(restart_rows);
    for (label, text) in plan.add_ons.iter().flat_map(add_ons_rows).chain(restarts).chain(host_rows(plan)) {
        sheet.row(label, &text);
    }
    if !plan.guarded_charts.is_empty() {
        let charts = Vec::from_iter(plan.guarded_charts.iter().filter_map(|chart| chart.rsplit('/').next())).join(", ");
        sheet.row(
            "charts",
            &format!("a temporary HelmChartConfig keeps K3s from uninstalling {charts}; their jobs run again"),
        );
    }
    if let Some(kured) = &plan.host.kured {
        sheet.row("kured", &format!("Belay holds the lock of {kured} from the first node until the end of the run"));
        plan.host.kured_held.iter().for_each(|held| sheet.row("  waits", held));
    }
    let (gates, not_asked) = gates(plan);
    sheet.detail("health", &gates.join(", "));
    if !not_asked.is_empty() && (matches!(plan.goal, Goal::Upgrade | Goal::Reboot) || !style.brief) {
        let why = match plan.goal {
            Goal::Restore => "there is no earlier result to compare with",
            Goal::Reboot if plan.way_back.class == RollbackMode::Swap => {
                "they apply to servers, or gave no result during planning"
            }
            Goal::Upgrade | Goal::Backup | Goal::Rehearse | Goal::Drill | Goal::Reboot => {
                "they gave no result during planning"
            }
        };
        sheet.row("skipped", &format!("health checks {}: {why}", not_asked.join(", ")));
    }
    for (index, says) in plan.unwatched.iter().enumerate() {
        sheet.row(if index == 0 { "untested" } else { "" }, says);
    }
    for artifact in &plan.artifacts {
        let what = format!(
            "{} {}, {}, {}",
            artifact.name,
            artifact.arch,
            size(artifact.size),
            short_digest(&artifact.sha256.to_string())
        );
        sheet.detail("artifact", &what);
        sheet.detail("", &format!("from {}", artifact.source));
    }
    if let Some(artifact) = plan.artifacts.first() {
        if plan.goal == Goal::Restore {
            sheet.detail("binary", &artifact.trust)
        } else {
            sheet.row("binary", &format!("verified by {}", artifact.trust))
        }
    }
    if let Some(to) = &plan.backup_to {
        sheet.row("backup to", &format!("{to}, on the machine that runs Belay"));
    }
    for (index, key) in plan.encrypt_to.iter().enumerate() {
        // A post-quantum key is about 2,000 characters long.
        sheet.row(if index == 0 { "encrypt to" } else { "" }, &key.chars().take(62).collect::<String>());
    }
    for (index, check) in plan.checks.iter().enumerate() {
        let label = if index == 0 { "app checks" } else { "" };
        sheet.row(label, &format!("{}: {} (within {})", check.name, check.ask, planned_duration(check.within)));
    }
    if !plan.skipped_checks.is_empty() {
        sheet.row("skipped", &format!("application checks {}", plan.skipped_checks.join(", ")));
    }
    if plan.accepted.is_empty() {
        sheet.detail("accepted", "no risks");
    }
    for (index, risk) in plan.accepted.iter().enumerate() {
        let label = if index == 0 { "accepted" } else { "" };
        sheet.row(label, &format!("{}: {} ({}, until {})", risk.rule, risk.reason, risk.by, risk.until));
    }
    sheet.detail(
        "pinned",
        &format!(
            "cluster {} · facts {} · plan {}",
            plan.cluster.id,
            short_digest(&plan.parent.to_string()),
            short_digest(&plan.digest.to_string())
        ),
    );
    sheet.out
}

/// What the health checks of an upgrade do not cover, and why its binary is trusted. Even the shortest log must include these.
#[must_use]
pub fn caveats_text(plan: &Plan, style: Style) -> String {
    let servers = || plan.nodes.iter().filter(|node| node.way_back.class != RollbackMode::Swap);
    let nodes = || plan.nodes.iter();
    let unrestarted = nodes().flat_map(|node| &node.restarts).flat_map(|it| it.skipped.keys().cloned());
    let copies = nodes().flat_map(|node| &node.restarts).any(|it| it.copies);
    let skipped_gates = |node: &NodePlan| {
        let (_, skipped) = gates(node);
        skipped
    };
    let rows: [(&str, BTreeSet<String>); 7] = [
        ("skipped", servers().flat_map(skipped_gates).map(|gate| format!("health check {gate}")).collect()),
        ("untested", nodes().flat_map(|node| node.unwatched.clone()).collect()),
        ("skipped", nodes().flat_map(|node| node.skipped_checks.clone()).collect()),
        (if copies { "no copy" } else { "no restart" }, unrestarted.collect()),
        ("accepted", nodes().flat_map(|node| &node.accepted).map(|risk| risk.rule.clone()).collect()),
        (
            "no rollback",
            nodes()
                .filter_map(|node| {
                    Some(format!("after the step {} on {}", node.way_back.point_of_no_return.as_ref()?, node.node()))
                })
                .collect(),
        ),
        ("binary", nodes().filter_map(|node| Some(format!("verified by {}", node.artifacts.first()?.trust))).collect()),
    ];
    let filled = rows.into_iter().filter(|(_, all)| !all.is_empty());
    filled.map(|(label, all)| style.row(label, 12, &Vec::from_iter(all).join(" · "))).collect()
}

/// Writes titles, and rows with a label of this width in front.
pub(crate) struct Sheet {
    pub out: String,
    pub style: Style,
    pub width: usize,
}

impl Sheet {
    pub(crate) fn title(&mut self, title: &str) {
        let space = if self.out.is_empty() { "" } else { "\n" };
        self.out.extend([space, self.style.bold(title).as_str(), "\n"]);
    }

    pub(crate) fn row(&mut self, label: &str, text: &str) {
        self.out.push_str(&self.style.row(label, self.width, text));
    }

    /// Writes a row that brief output omits.
    fn detail(&mut self, label: &str, text: &str) {
        if !self.style.brief {
            self.row(label, text);
        }
    }
}

/// Whether a restore plan keeps the data. Only such a plan has a separate step that replaces the binary.
fn is_binary_only(plan: &NodePlan) -> bool {
    plan.has_step(StepKind::Swap)
}

fn steps(plan: &NodePlan, style: Style) -> String {
    let step = |step: &belay_plan::Step| {
        let length = step.length.map(|length| format!(" ({})", planned_duration(length))).unwrap_or_default();
        let id = if style.brief { String::new() } else { format!(" [{}]", step.kind) };
        format!("{}{length}{id}", step.kind.declaration().title).replace(' ', "\u{a0}")
    };
    plan.steps().map(step).collect::<Vec<_>>().join(" · ")
}

/// What a rollback of this kind does. `None` if there is none.
pub(crate) const fn rollback_method(class: RollbackMode) -> Option<&'static str> {
    Some(match class {
        RollbackMode::Keep => "restores the previous binary and datastore",
        RollbackMode::Binary => "restores only the previous binary, and keeps the data",
        RollbackMode::Swap => "restores the previous binary; the node has no datastore",
        RollbackMode::Member => "restores the previous binary, and keeps the data, which all servers share",
        RollbackMode::LastMember => "the previous binary can be restored only until the new version starts",
        RollbackMode::External => "restores the previous binary, and leaves the database unchanged",
        RollbackMode::Untouched | RollbackMode::Aside => return None,
    })
}

fn rollback(plan: &NodePlan, style: Style) -> String {
    let Some(method) = rollback_method(plan.way_back.class).filter(|_| plan.goal != Goal::Reboot) else {
        return plan.way_back.why.clone();
    };
    let method = if plan.goal == Goal::Restore && plan.way_back.class == RollbackMode::Keep {
        "returns to the current state"
    } else if plan.goal == Goal::Restore && plan.way_back.class == RollbackMode::Binary {
        "returns to the current version, and keeps the data"
    } else {
        method
    };
    let why = if style.brief { String::new() } else { format!(". Reason: {}", plan.way_back.why) };
    let time = planned_duration(plan.way_back.estimate).replace(' ', "\u{a0}");
    let when = if plan.way_back.class == RollbackMode::LastMember {
        "impossible after a failed health check"
    } else {
        "automatic if a health check fails"
    };
    format!("{when}; {method} (about {time}){why}")
}

/// Describes what triggers an automatic rollback, and until when one is possible.
fn rollback_conditions(plan: &NodePlan) -> String {
    if plan.goal.is_on_clone() {
        return "always: after the last step, or as soon as a health check fails".to_owned();
    }
    let limit = match &plan.way_back.point_of_no_return {
        Some(step) => format!("not possible after {step}, when only a restore of the backup can undo the run"),
        None => "possible until the commit".to_owned(),
    };
    let has_soak = plan.steps().any(|step| step.kind == StepKind::Soak);
    let soak = if has_soak { ", also during the soak" } else { "" };
    format!("as soon as a health check fails{soak}; {limit}")
}

/// The names of the health checks that the plan runs, and of those that it skips.
fn gates(plan: &NodePlan) -> (Vec<&'static str>, Vec<&'static str>) {
    let names = |gates_of: fn(&belay_plan::Step) -> &Vec<GateName>| {
        let is_used = |gate: &GateName| plan.steps().any(|step| gates_of(step).contains(gate));
        GateName::ALL.into_iter().filter(is_used).map(GateName::title).collect()
    };
    (names(|step| &step.gates), names(|step| &step.not_asked))
}
