//! A plan on one screen, which the user confirms before anything is changed.

use std::collections::BTreeSet;

use belay_plan::{GateName, Goal, NodePlan, Plan, StepKind, WayClass};

use crate::add_ons_text::add_ons_rows;
use crate::host_text::host_rows;
use crate::quantity::{planned_duration, short_digest};
use crate::rehearsal_text::last_drill;
use crate::{Style, size, title};

/// Shows what a plan does, how it goes back, and what it needs.
#[must_use]
pub fn plan_text(plan: &NodePlan, style: Style) -> String {
    let title = title(plan.goal, &plan.from, &plan.to, plan.node());
    let mut sheet = Sheet {
        width: 11,
        out: format!("{}{}\n\n", style.bold(&title), style.dim(&format!(" · plan {}", plan.id))),
        style,
    };
    let (gap, total) = (planned_duration(plan.expect.api_gap), planned_duration(plan.expect.duration));
    sheet.row(
        "expect",
        &format!("API gap about\u{a0}{gap} · {total} in total · {} of disk", size(plan.expect.disk.bytes())),
    );
    sheet.row("steps", &steps(plan));
    sheet.row("way back", &way_back(plan, style));
    sheet.row("loses", &plan.way_back.loses);
    if plan.goal == Goal::Upgrade {
        sheet.detail("last drill", &last_drill(plan.last_drill.as_ref()));
    }
    if let Some(restore) = &plan.restore {
        let what =
            format!("{} of run {} · revision {} · {}", restore.what, restore.run, restore.revision, restore.path);
        sheet.row("restores", &what);
        let is_backed_up = plan.steps().any(|step| step.kind == StepKind::Backup);
        let kept = match plan.steps().any(|step| step.kind == StepKind::Hold) {
            _ if is_backed_up => "it is backed up first and kept",
            true => "what is left of it stays in the database",
            false => "it is set aside as files",
        };
        if !matches!(plan.way_back.class, WayClass::Swap | WayClass::Member | WayClass::External) {
            sheet.row("gives up", &format!("everything written since {}; {kept}", restore.taken_at));
        }
    }
    if !matches!(plan.goal, Goal::Backup | Goal::Reboot) {
        sheet.detail("goes back", &conditions_for_going_back(plan));
    }
    for (label, text) in plan.add_ons.iter().flat_map(add_ons_rows).chain(host_rows(plan)) {
        sheet.row(label, &text);
    }
    if let Some(kured) = &plan.host.kured {
        sheet.row("kured", &format!("Belay holds the lock of {kured} from the first node's turn to the end"));
        plan.host.kured_held.iter().for_each(|held| sheet.row("  waits", held));
    }
    let (gates, not_asked) = gates(plan);
    sheet.detail("gates", &gates.join(", "));
    if !not_asked.is_empty() && (matches!(plan.goal, Goal::Upgrade | Goal::Reboot) || !style.brief) {
        let why = match plan.goal {
            Goal::Restore => "there is no earlier result to compare with",
            Goal::Reboot if plan.way_back.class == WayClass::Swap => {
                "they are for servers, or gave no answer for this plan"
            }
            Goal::Upgrade | Goal::Backup | Goal::Rehearse | Goal::Drill | Goal::Reboot => {
                "gave no answer when the plan was made"
            }
        };
        sheet.row("not asked", &format!("{}: {why}", not_asked.join(", ")));
    }
    for (index, says) in plan.unwatched.iter().enumerate() {
        sheet.row(if index == 0 { "unwatched" } else { "" }, says);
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
            sheet.detail("trust", &artifact.trust)
        } else {
            sheet.row("trust", &artifact.trust)
        }
    }
    if let Some(to) = &plan.backup_to {
        sheet.row("backup to", &format!("{to}, on the machine that runs Belay"));
    }
    for (index, key) in plan.encrypt_to.iter().enumerate() {
        // A post-quantum key has 2,000 letters.
        sheet.row(if index == 0 { "encrypt to" } else { "" }, &key.chars().take(62).collect::<String>());
    }
    for (index, check) in plan.checks.iter().enumerate() {
        let label = if index == 0 { "checks" } else { "" };
        sheet.row(label, &format!("{}: {} (within {})", check.name, check.ask, planned_duration(check.within)));
    }
    if !plan.skipped_checks.is_empty() {
        sheet.row("skipped", &format!("your checks {}", plan.skipped_checks.join(", ")));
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

/// What the gates of an upgrade do not cover, and who vouches for its binary. Even the shortest log must have these.
#[must_use]
pub fn caveats_text(plan: &Plan, style: Style) -> String {
    let servers = || plan.nodes.iter().filter(|node| node.way_back.class != WayClass::Swap);
    let nodes = || plan.nodes.iter();
    let rows: [(&str, BTreeSet<String>); 6] = [
        ("not asked", servers().flat_map(|node| gates(node).1).map(|gate| format!("gate {gate}")).collect()),
        ("unwatched", nodes().flat_map(|node| node.unwatched.clone()).collect()),
        ("skipped", nodes().flat_map(|node| node.skipped_checks.clone()).collect()),
        ("accepted", nodes().flat_map(|node| &node.accepted).map(|risk| risk.rule.clone()).collect()),
        (
            "no return",
            nodes()
                .filter_map(|node| {
                    Some(format!("after {} on {}", node.way_back.point_of_no_return.as_ref()?, node.node()))
                })
                .collect(),
        ),
        ("trust", nodes().filter_map(|node| Some(node.artifacts.first()?.trust.clone())).collect()),
    ];
    let filled = rows.into_iter().filter(|(_, all)| !all.is_empty());
    filled.map(|(label, all)| style.row(label, 11, &Vec::from_iter(all).join(" · "))).collect()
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

    fn detail(&mut self, label: &str, text: &str) {
        if !self.style.brief {
            self.row(label, text);
        }
    }
}

fn steps(plan: &NodePlan) -> String {
    let step = |step: &belay_plan::Step| match step.length {
        Some(length) => format!("{} {}", step.kind, planned_duration(length)).replace(' ', "\u{a0}"),
        None => step.kind.name().to_owned(),
    };
    plan.steps().map(step).collect::<Vec<_>>().join(" · ")
}

fn way_back(plan: &NodePlan, style: Style) -> String {
    let class = match plan.way_back.class {
        _ if plan.goal == Goal::Reboot => return plan.way_back.why.clone(),
        WayClass::Keep => "keep (the stopped copy is put back)",
        WayClass::Binary => "binary (only the binary is put back, the data stay)",
        WayClass::Swap => "swap (the binary is put back, the node has no data of its own)",
        WayClass::Member => "member (the binary is put back, the data stay, since all servers have them)",
        WayClass::LastMember => "last-member (the binary is put back, until the new version has started)",
        WayClass::External => "external (the binary is put back, the data stay where they are)",
        WayClass::Untouched | WayClass::Aside => return plan.way_back.why.clone(),
    };
    let why = if style.brief { String::new() } else { format!(". Why: {}", plan.way_back.why) };
    format!("{class}, about {}{why}", planned_duration(plan.way_back.estimate).replace(' ', "\u{a0}"))
}

/// When the run goes back by itself, and until when it can.
fn conditions_for_going_back(plan: &NodePlan) -> String {
    if plan.goal.is_on_clone() {
        return "always: after the last step, or as soon as a gate says no".to_owned();
    }
    let limit = match &plan.way_back.point_of_no_return {
        Some(step) => format!("not possible after {step}, when only a restore of data leads back"),
        None => "possible until the commit".to_owned(),
    };
    let has_soak = plan.steps().any(|step| step.kind == StepKind::Soak);
    let soak = if has_soak { ", also during the soak" } else { "" };
    format!("by itself as soon as a gate says no{soak}; {limit}")
}

/// The names of the gates that the plan asks, and of those that it does not ask.
fn gates(plan: &NodePlan) -> (Vec<&'static str>, Vec<&'static str>) {
    let names = |gates_of: fn(&belay_plan::Step) -> &Vec<GateName>| {
        let is_used = |gate: &GateName| plan.steps().any(|step| gates_of(step).contains(gate));
        GateName::ALL.into_iter().filter(is_used).map(GateName::name).collect()
    };
    (names(|step| &step.gates), names(|step| &step.not_asked))
}
