//! The sizes and times of one node, and the deadlines, estimates and rollbacks that follow from them.

use belay_facts::{Facts, K3sVersion, NodeFacts, Span};
use belay_steps::Sizes;

use crate::lease::set_lease;
use crate::shared_data::{chart_obstacle, has_etcd, version_obstacles};
use crate::{
    Expect, GateName, Goal, Mebibytes, Part, PlanRequest, Refusal, RollbackMode, RollbackPlan, Step, StepKind,
};

/// Sizes and times of one node, from which deadlines and estimates follow.
pub(crate) struct Measures {
    pub(crate) sizes: Sizes,
    /// The node's available memory in bytes, if it is known.
    available_memory: Option<u64>,
}

/// The write speed of a typical disk in a small server. Used for estimates; deadlines assume a slow disk (`Sizes::slow_write_time`).
const USUAL_BYTES_PER_SECOND: u64 = 50_000_000;
/// The speed of comparing the datastore with its copy, if the page cache holds both.
const COMPARED_BYTES_PER_SECOND: u64 = 1_000_000_000;
/// How long the health checks usually take. The kubelet renews its lease every 10 s, and one check waits for the first renewal after
/// the start.
pub(crate) const USUAL_GATES_TIME: Span = Span::seconds(12);

impl Measures {
    pub(crate) fn of(node: &NodeFacts, binary: u64, soak: Span) -> Self {
        Self {
            sizes: Sizes {
                binary,
                datastore: node.datastore.as_ref().map_or(0, belay_facts::DatastoreFacts::size_of_copy),
                timeout_stop: node.unit.as_ref().map_or(Span::seconds(90), |unit| unit.timeout_stop),
                last_start: last_start(node).unwrap_or(Span::seconds(30)),
                soak,
            },
            available_memory: node.memory.as_ref().map(|memory| memory.available),
        }
    }

    pub(crate) const fn last_start(&self) -> Span {
        self.sizes.last_start
    }

    pub(crate) const fn size_of_backup(&self) -> u64 {
        self.sizes.binary.saturating_add(self.sizes.datastore)
    }

    /// How long a typical disk needs to write this many bytes.
    pub(crate) fn usual_write_time(bytes: u64) -> Span {
        Span::millis(bytes.saturating_mul(1000) / USUAL_BYTES_PER_SECOND)
    }

    /// How long a step may take on this node.
    pub(crate) fn deadline(&self, kind: StepKind) -> Span {
        (kind.declaration().lasts)(&self.sizes)
    }

    /// The steps of an upgrade or a restore, each with its deadline and its health checks.
    pub(crate) fn steps(
        &self,
        node: &str,
        (goal, rollback_mode): (Goal, RollbackMode),
        (gates, not_asked): (&[GateName], &[GateName]),
        wanted: &[StepKind],
    ) -> Vec<Step> {
        let mut steps: Vec<Step> = goal
            .steps(rollback_mode, wanted)
            .into_iter()
            .map(|kind| {
                let mut step = Step::new(node, "", kind, self.deadline(kind));
                step.gates = gates.iter().copied().filter(|gate| step.can_run_check(*gate)).collect();
                if matches!(kind, StepKind::Baseline | StepKind::Gate) {
                    step.not_asked = not_asked.to_vec();
                }
                step.length = (kind == StepKind::Soak).then_some(self.sizes.soak);
                step
            })
            .collect();
        set_lease(&mut steps);
        steps
    }

    /// The expected API downtime: K3s stops (measured: about 3 s), `keep` compares the datastore with its pre-copy, and K3s starts.
    pub(crate) fn api_gap(&self) -> Span {
        let size_with_copy = self.sizes.datastore.saturating_mul(2);
        let comparison = match self.available_memory {
            Some(available) if available < size_with_copy => Self::usual_write_time(size_with_copy),
            _ => Span::millis(self.sizes.datastore.saturating_mul(1000) / COMPARED_BYTES_PER_SECOND),
        };
        Span::seconds(3) + self.sizes.last_start + comparison
    }

    /// The expected API downtime of a rollback, which reads both datastores to list the lost objects, or of a clone, which has no
    /// pre-copy.
    pub(crate) fn api_gap_without_pre_copy(&self) -> Span {
        Span::seconds(3) + self.sizes.last_start + Self::usual_write_time(self.sizes.datastore)
    }

    /// The estimates for the upgrade of a single server.
    pub(crate) fn expect(&self) -> Expect {
        let preparation = Self::usual_write_time(self.sizes.binary.saturating_mul(6))
            + Self::usual_write_time(self.sizes.datastore.saturating_mul(4))
            + Span::seconds(8);
        Expect {
            api_gap: whole_seconds(self.api_gap()),
            duration: whole_seconds(preparation + self.api_gap() + USUAL_GATES_TIME + self.sizes.soak),
            disk: Mebibytes::of_bytes(self.disk()),
        }
    }

    /// The estimates for an agent, which causes no API downtime and has nothing to back up.
    pub(crate) fn expect_of_agent(&self) -> Expect {
        let restart = Span::seconds(3) + self.sizes.last_start;
        let duration = Self::usual_write_time(self.sizes.binary.saturating_mul(5)) + restart + USUAL_GATES_TIME;
        Expect {
            api_gap: Span::ZERO,
            duration: whole_seconds(duration + self.sizes.soak),
            disk: Mebibytes::of_bytes(self.sizes.binary.saturating_mul(5)),
        }
    }

    /// How long it takes to stop K3s, start it and run the health checks.
    pub(crate) fn restart_with_gates(&self) -> Span {
        whole_seconds(Span::seconds(3) + self.sizes.last_start + USUAL_GATES_TIME)
    }

    pub(crate) fn rollback_of_agent(&self) -> RollbackPlan {
        RollbackPlan {
            class: RollbackMode::Swap,
            estimate: self.restart_with_gates(),
            point_of_no_return: None,
            why: "an agent has no data of its own that another version could change".to_owned(),
            loses: "nothing".to_owned(),
        }
    }

    /// The disk space for the staged binary, the old binary in the backup, the extracted binaries (about 2.8 × the K3s binary), and two
    /// copies of the datastore, plus 20 %.
    fn disk(&self) -> u64 {
        let bytes = self.sizes.binary.saturating_mul(5).saturating_add(self.sizes.datastore.saturating_mul(2));
        bytes.saturating_add(bytes / 5)
    }

    pub(crate) fn rollback_of_single_server(
        &self,
        facts: &Facts,
        from: &K3sVersion,
        request: &PlanRequest,
        node: &NodeFacts,
    ) -> Result<RollbackPlan, Refusal> {
        if request.class == RollbackMode::Binary {
            return RollbackPlan::keeping_data(facts, node, from, request, self.restart_with_gates());
        }
        let mut reasons = version_obstacles(node, from, request);
        reasons.extend(chart_obstacle(facts, node, request.add_ons.get(&node.name)));
        let why = if reasons.is_empty() { "you have chosen this mode".to_owned() } else { reasons.join("; ") };
        let etcd = request.parts.iter().find(|part| has_etcd(node) && part.name == "etcd").and_then(Part::moved);
        let why = match etcd {
            Some(_) => format!(
                "{why}. The old etcd rejects the migrated data, so without the copy a rollback would need a snapshot"
            ),
            None => why,
        };
        Ok(RollbackPlan {
            class: RollbackMode::Keep,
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
    let logs_to_file = node.config.last("log").is_some_and(|file| !file.is_empty());
    if unit.kind == "notify" && !logs_to_file { unit.last_start } else { unit.up_after }
}

/// Rounds up to whole seconds, because milliseconds would make an estimate look exact.
pub(crate) fn whole_seconds(span: Span) -> Span {
    Span::seconds(span.as_millis().div_ceil(1000))
}
