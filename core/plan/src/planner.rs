//! Makes the plans of upgrades and backups from facts and a request. Plans of restores come from `restore_planner.rs`.
//!
//! Owns the decision whether there can be a plan at all, the gates of each step, and the sizes and times from which
//! deadlines and estimates follow. Which steps a plan has is decided in `goal.rs`, and `belay-steps` declares each of
//! them. The planner does no I/O and has no clock: the same input gives a byte-identical plan.

use std::collections::BTreeMap;

use belay_checks::{Acceptance, Finding};
use belay_facts::{BackupReason, DatastoreKind, Destination, Facts, K3sVersion, NodeFacts, NodeRole, Span};
use belay_steps::Sizes;

use crate::draft::{Draft, only_node};
use crate::lease::set_lease;
use crate::member::{backup_steps, keeps_api, members_with, servers_with, way_class};
use crate::refusal::{Refusal, ensure_clone_can_start};
use crate::{
    AddOns, Artifact, Expect, GateName, Goal, Mebibytes, NodePlan, OwnCheck, Part, Preconditions, Step, StepKind,
    WayBack, WayClass,
};

/// What the user asked for, and what Belay found for it.
#[derive(Clone, Debug)]
pub struct PlanRequest {
    pub to: K3sVersion,
    pub artifacts: Vec<Artifact>,
    /// What the release does to the add-ons, by the name of the node.
    pub add_ons: BTreeMap<String, AddOns>,
    pub soak: Span,
    pub accepted: Vec<Acceptance>,
    /// How Belay reaches the node; `None` for this machine.
    pub ssh: Option<Destination>,
    /// The class of the way back: `keep`, or `binary` if the user asked for it.
    pub class: WayClass,
    /// The user accepted that charts may fail to install.
    pub charts_may_fail: bool,
    /// What the release tables say about the parts of K3s that write to disk.
    pub parts: Vec<Part>,
    /// The directory on the coordinator for a copy of the backup.
    pub backup_to: Option<String>,
    /// The checks of the user's applications, and the names of those that the user left out.
    pub own_checks: (Vec<OwnCheck>, Vec<String>),
    /// The date for the id of the plan.
    pub date: jiff::civil::Date,
}

/// Makes the plan of an upgrade.
///
/// # Errors
/// The refusal says what prevents the plan.
pub fn plan(facts: &Facts, findings: &[Finding], request: &PlanRequest) -> Result<NodePlan, Refusal> {
    let blocking: Vec<Finding> =
        findings.iter().filter(|finding| belay_checks::blocks(std::slice::from_ref(*finding))).cloned().collect();
    if !blocking.is_empty() {
        return Err(Refusal::Blocked(blocking));
    }
    let preconditions = Preconditions::of(facts).ok_or(Refusal::Facts)?;
    let (node, touched) = only_node(facts, &preconditions)?;
    let from = touched.version.clone();
    if from == request.to {
        return Err(Refusal::NothingToDo { node: node.name.clone(), tag: from });
    }
    let artifact = request.artifacts.iter().find(|artifact| artifact.arch == node.arch).ok_or_else(|| {
        Refusal::Artifact { tag: request.to.clone(), arch: node.arch.clone(), node: node.name.clone() }
    })?;
    let measures = Measures::of(node, artifact.size, request.soak);
    let (class, backups) = (way_class(facts, node, request.class), backup_steps(node));
    let backup_to = request.backup_to.clone().filter(|_| !backups.is_empty());
    let (mut gates, not_asked) = askable_gates(facts);
    let add_ons =
        request.add_ons.get(&node.name).map(|it| AddOns { charts_may_fail: request.charts_may_fail, ..it.clone() });
    gates.retain(|gate| *gate != GateName::Charts || !request.charts_may_fail || add_ons.is_some());
    gates.push(GateName::Posture);
    if !request.own_checks.0.is_empty() {
        gates.push(GateName::Checks);
    }
    if node.has_api() {
        gates.extend([GateName::UserObjects, GateName::ObjectHealth]);
    }
    if add_ons.is_some() && node.has_api() {
        gates.push(GateName::AddOns);
    }
    gates.sort();
    let copies = backup_to.as_ref().map(|_| StepKind::CopyBackup);
    let wanted: Vec<StepKind> = add_ons.iter().flat_map(AddOns::steps).chain(backups).chain(copies).collect();
    let draft = Draft {
        goal: Goal::Upgrade,
        add_ons,
        ssh: request.ssh.clone(),
        to: request.to.clone(),
        artifacts: vec![artifact.clone()],
        restore: None,
        way_back: match class {
            WayClass::Swap => measures.way_back_of_agent(),
            WayClass::External => measures.way_back_of_external(node, &from, &request.to),
            class if class.is_of_member() => measures.way_back_of_member(class, members_with(node), &request.parts),
            _ => measures.way_back(&from, request, node)?,
        },
        expect: match class {
            WayClass::Swap => measures.expect_of_agent(),
            class if class.is_of_member() => measures.expect_of_member(keeps_api(facts, node)),
            _ => measures.expect(),
        },
        accepted: request.accepted.clone(),
        own_checks: request.own_checks.clone(),
        group: "canary",
        steps: measures.steps(&node.name, (Goal::Upgrade, class), (&gates, &not_asked), &wanted),
        backup_to,
        boot_backup: false,
    };
    draft.into_plan(facts, preconditions, request.date)
}

/// What the user wants of a backup.
#[derive(Clone, Debug)]
pub struct BackupRequest {
    /// How Belay reaches the node; `None` for this machine.
    pub ssh: Option<Destination>,
    /// The directory for a copy of the backup.
    pub backup_to: Option<String>,
    /// Whether to start the K3s in the backup as an isolated clone.
    pub boots: bool,
    /// `None` for a plain `belay backup`.
    pub reason: Option<BackupReason>,
    /// The date for the id of the plan.
    pub date: jiff::civil::Date,
}

/// Makes the plan of a backup. It has the backup steps of an upgrade and none that touches K3s.
///
/// # Errors
/// The refusal says what prevents the plan.
pub fn backup_plan(facts: &Facts, request: BackupRequest) -> Result<NodePlan, Refusal> {
    let BackupRequest { ssh, backup_to, boots, reason, date } = request;
    let preconditions = Preconditions::of(facts).ok_or(Refusal::Facts)?;
    let (node, touched) = only_node(facts, &preconditions)?;
    if node.has_only_control_plane() {
        return Err(Refusal::no_data(facts, node));
    }
    if boots {
        ensure_clone_can_start(node)?;
    }
    let binary = node.binary.as_ref().map_or(0, |binary| binary.size);
    let measures = Measures::of(node, binary, Span::ZERO);
    let written = (binary + measures.0.datastore).saturating_mul(3);
    let clone = binary.saturating_mul(4) + measures.0.datastore.saturating_mul(2);
    let boot = if boots { measures.last_start() + Measures::usual_write_time(clone) } else { Span::ZERO };
    let duration = Measures::usual_write_time(written) + Span::seconds(3) + boot;
    let wanted = [(backup_to.is_some(), StepKind::CopyBackup), (boots, StepKind::BootBackup)];
    let wanted: Vec<StepKind> = wanted.into_iter().filter(|(is_wanted, _)| *is_wanted).map(|(_, kind)| kind).collect();
    let draft = Draft {
        goal: Goal::Backup,
        add_ons: None,
        ssh,
        to: touched.version.clone(),
        artifacts: Vec::new(),
        restore: None,
        way_back: WayBack {
            class: WayClass::Untouched,
            estimate: Span::ZERO,
            point_of_no_return: None,
            why: "a backup is an online copy: K3s keeps running".to_owned(),
            loses: "nothing".to_owned(),
        },
        expect: Expect {
            api_gap: Span::ZERO,
            duration: whole_seconds(duration),
            disk: Mebibytes::of_bytes(measures.size_of_backup() + if boots { clone } else { 0 }),
        },
        group: "backup",
        steps: (Goal::Backup.steps(WayClass::Untouched, &wanted).into_iter())
            .map(|kind| Step::new(&node.name, "", kind, measures.deadline(kind)))
            .collect(),
        backup_to,
        boot_backup: boots,
        accepted: Vec::new(),
        own_checks: Default::default(),
    };
    let mut plan = NodePlan { reason, ..draft.into_plan(facts, preconditions, date)? };
    plan.sign(date);
    Ok(plan)
}

/// The gates that can give an answer in this cluster, and the others. The plan lists both, so that no gate is dropped
/// silently.
pub(crate) fn askable_gates(facts: &Facts) -> (Vec<GateName>, Vec<GateName>) {
    let cluster = facts.cluster.as_ref();
    let is_agent = facts.nodes.iter().all(|node| node.role == NodeRole::Agent);
    let has_peers = facts.nodes.iter().any(|node| servers_with(facts, node) > 1);
    let has_only_etcd = facts.nodes.iter().any(NodeFacts::has_only_etcd);
    // On a single server, this gate would have nobody to ask.
    let gates = GateName::ALL.into_iter().filter(|gate| match gate {
        GateName::Peers => has_peers,
        // The planner adds these gates if the user has checks, or the cluster has add-ons.
        GateName::Checks | GateName::AddOns => false,
        GateName::Objects => false,
        GateName::Readyz | GateName::Charts | GateName::Routes | GateName::Probe => !has_only_etcd,
        // Only an upgrade has it. A restore must be able to bring back a version that is less secure.
        GateName::Posture => false,
        // They verify a new version.
        GateName::UserObjects | GateName::ObjectHealth | GateName::CanaryVolume | GateName::Operators => false,
        _ => true,
    });
    gates.partition(|gate| match gate {
        // An agent has neither an API nor a datastore, and its upgrade installs no charts and no ingress controller.
        GateName::Readyz | GateName::Datastore | GateName::Charts | GateName::Routes | GateName::Probe if is_agent => {
            false
        }
        GateName::Dns => cluster.is_some_and(|cluster| cluster.dns.is_some()),
        GateName::Network => cluster.is_some(),
        GateName::CanaryPod => cluster.is_some_and(|cluster| cluster.canary.is_some()),
        GateName::Workloads => cluster.is_some_and(|cluster| cluster.workloads.is_some()),
        GateName::Charts => cluster.is_some_and(|cluster| cluster.chart_jobs.is_some()),
        _ => true,
    })
}

/// Sizes and times of one node, from which deadlines and estimates follow.
pub(crate) struct Measures(Sizes, AvailableMemory);

/// In bytes, if it is known.
struct AvailableMemory(Option<u64>);

/// A usual disk of a small server. For estimates; deadlines assume a slow disk (`Sizes::slow_write_time`).
const USUAL_BYTES_PER_SECOND: u64 = 50_000_000;
/// If the page cache holds both the datastore and its copy.
const COMPARED_BYTES_PER_SECOND: u64 = 1_000_000_000;
/// How long the gates usually take. The kubelet renews its lease every 10 s, and a gate waits for the first renewal
/// after the start.
pub(crate) const USUAL_GATES_TIME: Span = Span::seconds(12);

impl Measures {
    pub(crate) fn of(node: &NodeFacts, binary: u64, soak: Span) -> Self {
        Self(
            Sizes {
                binary,
                datastore: node.datastore.as_ref().map_or(0, belay_facts::DatastoreFacts::size_of_copy),
                timeout_stop: node.unit.as_ref().map_or(Span::seconds(90), |unit| unit.timeout_stop),
                last_start: last_start(node).unwrap_or(Span::seconds(30)),
                soak,
            },
            AvailableMemory(node.memory.as_ref().map(|memory| memory.available)),
        )
    }

    pub(crate) const fn last_start(&self) -> Span {
        self.0.last_start
    }

    pub(crate) const fn size_of_backup(&self) -> u64 {
        self.0.binary.saturating_add(self.0.datastore)
    }

    /// How long a usual disk needs to write this many bytes.
    pub(crate) fn usual_write_time(bytes: u64) -> Span {
        Span::millis(bytes.saturating_mul(1000) / USUAL_BYTES_PER_SECOND)
    }

    /// How long a step may take on this node.
    pub(crate) fn deadline(&self, kind: StepKind) -> Span {
        (kind.declaration().lasts)(&self.0)
    }

    /// The steps of an upgrade or a restore, each with its deadline and its gates.
    pub(crate) fn steps(
        &self,
        node: &str,
        (goal, way_back): (Goal, WayClass),
        (gates, not_asked): (&[GateName], &[GateName]),
        wanted: &[StepKind],
    ) -> Vec<Step> {
        let mut steps: Vec<Step> = goal
            .steps(way_back, wanted)
            .into_iter()
            .map(|kind| {
                let mut step = Step::new(node, "", kind, self.deadline(kind));
                step.gates = gates.iter().copied().filter(|gate| step.can_ask(*gate)).collect();
                if matches!(kind, StepKind::Baseline | StepKind::Gate) {
                    step.not_asked = not_asked.to_vec();
                }
                step.length = (kind == StepKind::Soak).then_some(self.0.soak);
                step
            })
            .collect();
        set_lease(&mut steps);
        steps
    }

    /// How long the API will not answer: K3s stops (measured: about 3 s), `keep` compares the datastore with its
    /// pre-copy, K3s starts.
    pub(crate) fn api_gap(&self) -> Span {
        let both = self.0.datastore.saturating_mul(2);
        let comparison = match self.1 {
            AvailableMemory(Some(available)) if available < both => Self::usual_write_time(both),
            _ => Span::millis(self.0.datastore.saturating_mul(1000) / COMPARED_BYTES_PER_SECOND),
        };
        Span::seconds(3) + self.0.last_start + comparison
    }

    /// The same for a rollback, which reads both datastores to list the lost objects, and for a clone, which has no pre-copy.
    pub(crate) fn api_gap_without_pre_copy(&self) -> Span {
        Span::seconds(3) + self.0.last_start + Self::usual_write_time(self.0.datastore)
    }

    pub(crate) fn expect(&self) -> Expect {
        let preparation = Self::usual_write_time(self.0.binary.saturating_mul(6))
            + Self::usual_write_time(self.0.datastore.saturating_mul(4))
            + Span::seconds(8);
        Expect {
            api_gap: whole_seconds(self.api_gap()),
            duration: whole_seconds(preparation + self.api_gap() + USUAL_GATES_TIME + self.0.soak),
            disk: Mebibytes::of_bytes(self.disk()),
        }
    }

    /// An agent has no API that could be away, and nothing to back up.
    pub(crate) fn expect_of_agent(&self) -> Expect {
        let restart = Span::seconds(3) + self.0.last_start;
        let duration = Self::usual_write_time(self.0.binary.saturating_mul(5)) + restart + USUAL_GATES_TIME;
        Expect {
            api_gap: Span::ZERO,
            duration: whole_seconds(duration + self.0.soak),
            disk: Mebibytes::of_bytes(self.0.binary.saturating_mul(5)),
        }
    }

    pub(crate) fn way_back_of_agent(&self) -> WayBack {
        WayBack {
            class: WayClass::Swap,
            estimate: whole_seconds(Span::seconds(3) + self.0.last_start + USUAL_GATES_TIME),
            point_of_no_return: None,
            why: "an agent has no data of its own that another version could change".to_owned(),
            loses: "nothing".to_owned(),
        }
    }

    /// The disk space for the staged binary, the old binary in the backup, the extracted programs (about 2.8 × the
    /// binary), and two copies of the datastore, plus 20 %.
    fn disk(&self) -> u64 {
        let bytes = self.0.binary.saturating_mul(5).saturating_add(self.0.datastore.saturating_mul(2));
        bytes.saturating_add(bytes / 5)
    }

    fn way_back(&self, from: &K3sVersion, request: &PlanRequest, node: &NodeFacts) -> Result<WayBack, Refusal> {
        let to = &request.to;
        if request.class == WayClass::Binary {
            let back = Span::seconds(3) + self.0.last_start + USUAL_GATES_TIME;
            return WayBack::binary(from, to, &request.parts, whole_seconds(back));
        }
        let why = if from.minor == to.minor {
            "single server: the rollback copy is taken while K3s is stopped, so it is exact whatever the new version \
             writes"
                .to_owned()
        } else {
            format!(
                "single server: the rollback copy is taken while K3s is stopped, so it is exact, and {} may store \
                 objects that {} cannot read",
                to.minor_name(),
                from.minor_name()
            )
        };
        let has_etcd = node.datastore.as_ref().is_some_and(|datastore| datastore.kind == DatastoreKind::Etcd);
        let etcd = request.parts.iter().find(|part| has_etcd && part.name == "etcd").and_then(Part::moved);
        let why = match etcd {
            Some((old, new)) => format!(
                "{why}. etcd changes from {old} to {new}: its data is migrated within seconds and the old etcd then \
                 rejects it, so without the copy a rollback would need a snapshot"
            ),
            None => why,
        };
        Ok(WayBack {
            class: WayClass::Keep,
            estimate: whole_seconds(self.api_gap_without_pre_copy() + USUAL_GATES_TIME),
            point_of_no_return: None,
            why,
            loses: "all changes to objects since the restart, including yours; the report lists them".to_owned(),
        })
    }
}

/// How long the last start took. systemd can measure this only with `Type=notify`. With the option `log`, K3s reports
/// READY as soon as its process starts, so Belay uses the time until the API answered.
fn last_start(node: &NodeFacts) -> Option<Span> {
    let unit = node.unit.as_ref()?;
    let own_log = node.config.last("log").is_some_and(|file| !file.is_empty());
    if unit.kind == "notify" && !own_log { unit.last_start } else { unit.up_after }
}

/// Rounds up to whole seconds, because milliseconds would make an estimate look exact.
pub(crate) fn whole_seconds(span: Span) -> Span {
    Span::seconds(span.as_millis().div_ceil(1000))
}
