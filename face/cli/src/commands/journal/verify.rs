//! `belay journal verify`: checks that the journals of a run are undamaged and agree.
//!
//! Belay and its helper on the node each keep a journal. `examine` checks one of them; `disagreements` of
//! `belay_runner` compares both.

use std::path::Path;

use belay_engine::RunState;
use belay_facts::ErrorCode;
use belay_journal::audit::Audited;
use belay_journal::{JournalError, Tail};
use belay_operations::{Context, Error, Exit};
use belay_plan::{NodePlan, Plan};
use belay_runner::{NodeJournalEntry, NodeRecord, RunDir, disagreements};
use serde::Serialize;
use serde_json::Value;

use super::audit::{Trail, audit_sentence};
use super::{JournalBytes, no_journal, plan_beside, read_journal, read_journal_of_node};
use crate::args::{JournalSource, OutputFormat};
use crate::output;

/// The result for one journal.
#[derive(Debug, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct Verified {
    pub journal: String,
    pub side: Side,
    /// The run according to the records; `None` if there is no record.
    pub run: Option<String>,
    pub whole: bool,
    /// The number of records before the first damaged one, or of all records if none is damaged.
    pub records: u64,
    /// The hash of the last record, if none is damaged.
    pub last: Option<String>,
    /// The size in bytes of an incomplete last record. This is not damage: Belay relies on a record only once it is completely on disk.
    pub torn: u64,
    /// The number of the first record that is damaged or cannot follow the records before it.
    pub damaged: Option<u64>,
    pub why: Option<String>,
    /// The result of the comparison with the audit trail. `None` if the journal is damaged.
    pub audit: Option<Audited>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Side {
    Coordinator,
    Node,
}

/// The results for all journals of a run.
#[derive(Debug, Serialize)]
#[serde(rename_all = "kebab-case")]
struct All {
    #[serde(flatten)]
    coordinator: Verified,
    #[serde(flatten)]
    first: Compared,
    /// The results for the other nodes of the run.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    other_nodes: Vec<Compared>,
}

/// The result for the journal on one node.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "kebab-case")]
struct Compared {
    node: Option<Verified>,
    /// The differences between the two journals.
    disagreements: Vec<String>,
    /// Why Belay could not read the node's journal.
    not_compared: Option<String>,
}

pub async fn verify(context: &Context, args: &JournalSource, export: Option<&Path>) -> Result<Exit, Error> {
    let journal = read_journal(context, args).await?;
    // A node's journal is not in a run directory, but this machine may have the directory of the same run.
    let local_dir = if args.node_side { context.state.find(args.run.as_deref()).ok() } else { None };
    let local_plan = local_dir.as_ref().and_then(|dir| dir.first_node_plan().ok());
    let machine = if args.node_side { context.node_for(local_plan.as_ref()) } else { None };
    let run = match (journal.dir.as_ref().or(local_dir.as_ref()), &args.run) {
        (Some(dir), _) => dir.id(),
        (None, Some(run)) if args.node_side => run.clone(),
        (None, _) => examine(&journal)?.run.unwrap_or_default(),
    };

    let trail = Trail::read(export, machine.as_ref(), &run).await?;
    // Read the journal again: a run in progress may have added records, and it must not be older than the audit trail.
    let journal = read_journal(context, args).await?;
    let coordinator = trail.examine(&journal, local_plan.as_ref().map(NodePlan::node))?;
    let nodes = match &journal.dir {
        Some(dir) => compare_nodes(context, &coordinator, dir, export).await?,
        None => Vec::new(),
    };
    let mut nodes = nodes.into_iter();
    let all = All { coordinator, first: nodes.next().unwrap_or_default(), other_nodes: nodes.collect() };
    match output::format() {
        OutputFormat::Json => output::json(&all)?,
        OutputFormat::Text => print_result(&all),
    }
    let is_intact = all.coordinator.whole && all.nodes().all(Compared::is_whole);
    Ok(Exit::no_if(!is_intact))
}

/// Compares the journal on each node of the run with that of the coordinator.
async fn compare_nodes(
    context: &Context,
    coordinator: &Verified,
    dir: &RunDir,
    export: Option<&Path>,
) -> Result<Vec<Compared>, Error> {
    let run = dir.id();
    // If the plan is damaged too, the first node can still be compared.
    let plans = dir.shown_plan().map(|plan| plan.nodes).unwrap_or_default();
    let first = (context.node_for(plans.first()), None);
    let others = plans.iter().skip(1).map(|plan| (plan.ssh.clone(), Some(plan.node())));
    let mut results = Vec::new();
    for (machine, name) in std::iter::once(first).chain(others) {
        let trail = Trail::read(export, machine.as_ref(), &run).await?;
        let node = name.or(plans.first().map(NodePlan::node));
        results.push(match read_journal_of_node(machine.as_ref(), &run).await {
            Ok(Some(found)) => compare(coordinator, dir, name, &found, trail.examine(&found, node)?)?,
            Ok(None) if trail.compare(&[], Side::Node, node).contradicts() => {
                let node = node.unwrap_or("the node");
                let missing = format!("The journal on {node} is missing, although the audit trail has its records");
                Compared { disagreements: vec![missing], ..Compared::default() }
            }
            Ok(None) => Compared::skipped(no_journal(machine.as_ref(), &run)),
            Err(error) => Compared::skipped(error),
        });
    }
    Ok(results)
}

/// Compares the journal on a node with that of the coordinator. `name` is `None` for the first node of the run.
fn compare(
    coordinator: &Verified,
    dir: &RunDir,
    name: Option<&str>,
    found: &JournalBytes,
    node: Verified,
) -> Result<Compared, Error> {
    let comparable = coordinator.whole && node.whole;
    let disagreements =
        if comparable { disagreements(&dir.records_of(name)?, &node_entries(found)?) } else { Vec::new() };
    Ok(Compared { node: Some(node), disagreements, not_compared: None })
}

impl Compared {
    fn skipped(why: Error) -> Self {
        Self { not_compared: Some(why.message), ..Self::default() }
    }

    fn is_whole(&self) -> bool {
        self.node.as_ref().is_none_or(|node| node.whole) && self.disagreements.is_empty()
    }
}

impl All {
    fn nodes(&self) -> impl Iterator<Item = &Compared> {
        std::iter::once(&self.first).chain(&self.other_nodes)
    }
}

fn node_entries(found: &JournalBytes) -> Result<Vec<NodeJournalEntry>, Error> {
    let (records, _) = belay_journal::read_bytes::<Value>(&found.name, &found.bytes)
        .map_err(|error| Error::refused(ErrorCode::StateDamaged, error))?;
    Ok(records.iter().filter_map(|record| NodeJournalEntry::from_record(&record.body)).collect())
}

/// Verifies one journal. The hash chain shows that no record was altered, and a replay shows that the records match the plan.
pub(super) fn examine(found: &JournalBytes) -> Result<Verified, Error> {
    let mut verified = Verified {
        journal: found.name.display().to_string(),
        side: Side::Coordinator,
        run: found.dir.as_ref().map(RunDir::id),
        whole: true,
        records: 0,
        last: None,
        torn: 0,
        damaged: None,
        why: None,
        audit: None,
    };
    let (records, tail) = match belay_journal::read_bytes::<Value>(&found.name, &found.bytes) {
        Ok(read) => read,
        Err(JournalError::Damaged { record, damage, .. }) => {
            return Ok(verified.with_damage(record, damage.to_string()));
        }
        Err(error) => return Err(Error::refused(ErrorCode::StateDamaged, error)),
    };
    verified.records = u64::try_from(records.len()).unwrap_or(u64::MAX);
    verified.last = records.last().map(|record| record.hash.clone());
    if let Tail::Torn { bytes, .. } = tail {
        verified.torn = bytes;
    }
    let node_records: Vec<NodeJournalEntry> =
        records.iter().filter_map(|record| NodeJournalEntry::from_record(&record.body)).collect();
    if !node_records.is_empty() {
        verified.side = Side::Node;
        verified.run = node_records.first().map(|first| first.run.clone());
        let foreign_record = records.iter().find(|record| NodeJournalEntry::from_record(&record.body).is_none());
        let wrong_record = foreign_record
            .map(|record| (record.seq, "it is not a node record"))
            .or_else(|| first_out_of_order(&node_records));
        return Ok(match wrong_record {
            Some((seq, why)) => verified.with_damage(seq, why.to_owned()),
            None => verified,
        });
    }
    let records = match belay_journal::read_bytes::<NodeRecord>(&found.name, &found.bytes) {
        Ok((records, _)) => records,
        Err(JournalError::Damaged { record, damage, .. }) => {
            return Ok(verified.with_damage(record, damage.to_string()));
        }
        Err(error) => return Err(Error::refused(ErrorCode::StateDamaged, error)),
    };
    verified.run = verified.run.or_else(|| records.first().map(|first| first.body.record.run.clone()));
    let plan = found.dir.as_ref().map(RunDir::shown_plan).transpose()?.or_else(|| plan_beside(&found.name));
    match plan.and_then(|plan| first_illegal(&plan, &records)) {
        Some((seq, why)) => Ok(verified.with_damage(seq, why)),
        None => Ok(verified),
    }
}

/// The first record that cannot follow those before it on the same node, and why.
fn first_illegal(plan: &Plan, records: &[belay_journal::Record<NodeRecord>]) -> Option<(u64, String)> {
    let of_node = |node: &NodePlan| {
        let node_records: Vec<_> = records.iter().filter(|record| record.body.node_in(plan) == node.node()).collect();
        let illegal = RunState::replay(node, node_records.iter().map(|record| &record.body.record)).err()?;
        let seq = illegal
            .record
            .checked_sub(1)
            .and_then(|index| node_records.get(index))
            .map_or(u64::MAX, |record| record.seq);
        Some((seq, illegal.why.to_owned()))
    };
    plan.nodes.iter().filter_map(of_node).min()
}

/// The first record of a node that cannot follow the one before it, and why.
fn first_out_of_order(records: &[NodeJournalEntry]) -> Option<(u64, &'static str)> {
    let mut before: Option<&NodeJournalEntry> = None;
    for (entry, seq) in records.iter().zip(1..) {
        if let Some(before) = before {
            if entry.run != before.run {
                return Some((seq, "it belongs to another run"));
            }
            if entry.generation < before.generation {
                return Some((seq, "its generation is older than the previous record's"));
            }
        }
        before = Some(entry);
    }
    None
}

impl Verified {
    fn with_damage(self, record: u64, why: String) -> Self {
        let records = record.saturating_sub(1);
        Self { whole: false, records, last: None, torn: 0, damaged: Some(record), why: Some(why), ..self }
    }
}

fn print_result(all: &All) {
    output::print(&journal_text(&all.coordinator));
    let style = output::style();
    for found in all.nodes() {
        if let Some(node) = &found.node {
            output::print(&journal_text(node));
        }
        for disagreement in &found.disagreements {
            output::print(&style.paragraph(belay_report::Mark::No, &format!("{disagreement}.")));
        }
        if let Some(why) = &found.not_compared {
            output::print(&style.paragraph(
                belay_report::Mark::Known,
                &format!("Belay could not compare it with the node's journal: {why}."),
            ));
        } else if found.node.is_some() && all.coordinator.whole && found.is_whole() {
            output::print(&style.paragraph(belay_report::Mark::Yes, "Belay's journal and the node's journal agree."));
        }
    }
}

/// The result for one journal as text.
pub(super) fn journal_text(found: &Verified) -> String {
    let style = output::style();
    let name = &found.journal;
    if let (Some(record), Some(why)) = (found.damaged, &found.why) {
        let text = format!("{name}: record {record} is damaged: {why}. Intact records before it: {}.", found.records);
        return style.paragraph(belay_report::Mark::No, &text);
    }
    let records = belay_report::count(usize::try_from(found.records).unwrap_or(usize::MAX), "record", "records");
    let mut text = format!("{name}: {records}, none damaged.");
    if let Some(last) = &found.last {
        text.push_str(&format!(" The last record's hash is {}.", last.chars().take(16).collect::<String>()));
    }
    if found.torn > 0 {
        text.push_str(&format!(
            " {} bytes of an incomplete record follow, left by a crash or power loss; nothing relied on it.",
            found.torn
        ));
    }
    let Some((mark, sentence)) = found.audit.map(|audit| audit_sentence(audit, found.records)) else {
        return style.paragraph(belay_report::Mark::Yes, &text);
    };
    style.paragraph(if found.whole { belay_report::Mark::Yes } else { mark }, &format!("{text} {sentence}"))
}
