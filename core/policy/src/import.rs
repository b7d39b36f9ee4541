//! Converts the Plans of the system-upgrade-controller (SUC) to a policy.

use belay_checks::Wanted;
use belay_facts::{K3sVersion, Span};
use serde_json::Value;

use crate::values::read_time;
use crate::{PolicySpec, WindowSpec};

/// The servers that typical Plans query for the latest release. Belay's own channel server returns the same releases.
const USUAL_SERVERS: [&str; 3] = [
    "https://update.k3s.io/v1-release/channels",
    "https://github.com/k3s-io/k3s/releases",
    "https://github.com/rancher/k3s/releases",
];

/// The fields of a Plan that have an equivalent in the policy, or that get their own note.
const CONVERTED_FIELDS: &str = "version channel concurrency cordon nodeSelector upgrade.image drain.timeout \
    window.days window.startTime window.endTime window.timeZone";
/// The fields that only control how the Plan's Job runs.
const JOB_FIELDS: &str = "serviceAccountName tolerations imagePullSecrets jobActiveDeadlineSecs priorityClassName exclusive \
    upgrade.securityContext";
/// What the policy offers instead of each field that it does not support.
const ALTERNATIVES: [(&str, &str); 9] = [
    ("postCompleteDelay", "To monitor each node for that long before the next, set `soak`."),
    ("postCompleteLabels", "Belay sets no labels; a hook can."),
    (
        "secrets prepare upgrade.command upgrade.args upgrade.envs upgrade.envFrom upgrade.volumes",
        "If it runs a custom script, run that script some other way.",
    ),
    ("drain.podSelector", "Belay's drain also evicts the pods that this selector excluded."),
    (
        "drain.deleteEmptydirData drain.deleteLocalData",
        "Belay's drain evicts pods with an emptyDir, and its data is lost.",
    ),
    ("drain.force", "Belay's drain skips pods without a controller."),
    ("drain.ignoreDaemonSets", "Belay's drain skips DaemonSet pods."),
    ("drain.disableEviction", "Belay's drain always respects PodDisruptionBudgets."),
    (
        "drain.gracePeriod drain.skipWaitForDeleteTimeout",
        "Belay's drain uses each pod's own grace period, and waits for the pod to terminate.",
    ),
];

/// A Plan as the API returns it, but with secrets removed from its channel URL.
#[derive(Clone, Debug, PartialEq, Eq, derive_more::Display)]
#[display("Plan {}/{}", self.namespace, self.name)]
pub struct SucPlan {
    pub namespace: String,
    pub name: String,
    /// `spec` and `status`.
    pub body: Value,
    /// The nodes that its selector matches.
    pub nodes: Vec<String>,
    /// The matching nodes that have a label that disables this Plan.
    pub held_back: Vec<String>,
    pub selects_a_server: bool,
    /// `Flux` or `Argo CD`, if one of them applies this Plan.
    pub applied_by: Option<&'static str>,
}

/// An imported policy, with notes on where it behaves differently from the Plans.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Imported {
    pub spec: PolicySpec,
    pub notes: Vec<String>,
}

impl SucPlan {
    /// The note for a Plan that is meant to upgrade K3s, but has no effect.
    #[must_use]
    pub fn idle_note(&self) -> Option<String> {
        if !self.upgrades_k3s() {
            return None;
        }
        let why = self.why_idle()?;
        Some(format!("{self} upgrades nothing as written, because {why}. Check that you want what the policy does."))
    }

    /// Whether this Plan upgrades K3s rather than something else, such as the operating system.
    #[must_use]
    pub fn upgrades_k3s(&self) -> bool {
        self.image_name().ends_with("k3s-upgrade")
    }

    /// The nodes on which a Job of this Plan has started and not yet finished.
    #[must_use]
    pub fn at_work_on(&self) -> Vec<String> {
        self.texts("/status/applying")
    }

    fn image_name(&self) -> &str {
        let (name, _) = self.image();
        name
    }

    fn image_tag(&self) -> Option<&str> {
        let (_, tag) = self.image();
        tag
    }

    /// The image without registry and digest, and its tag.
    fn image(&self) -> (&str, Option<&str>) {
        let image = self
            .text("/spec/upgrade/image")
            .and_then(|image| image.rsplit('/').next()?.split('@').next())
            .unwrap_or_default();
        image.split_once(':').map_or((image, None), |(name, tag)| (name, Some(tag)))
    }

    /// In SUC, the image tag takes precedence over `version`, and `version` over `channel`.
    fn wanted(&self) -> Option<Wanted> {
        let channel_name = || self.channel().map(|(_, name)| name);
        Wanted::read(self.image_tag().or_else(|| self.text("/spec/version")).or_else(channel_name)?).ok()
    }

    /// The release that this Plan names, unless it follows a channel.
    pub(crate) fn pinned_release(&self) -> Option<K3sVersion> {
        match self.wanted()? {
            Wanted::Release(tag) | Wanted::Patch(tag) => Some(tag),
            Wanted::Channel(_) => None,
        }
    }

    /// Why the controller starts no Job for this Plan (`SelectConcurrentNodes` in its `pkg/upgrade/plan/plan.go`).
    fn why_idle(&self) -> Option<&'static str> {
        if self.body.pointer("/spec/concurrency").and_then(Value::as_i64).unwrap_or(0) < 1 {
            Some("it has no concurrency above 0")
        } else if self.has("/spec/window") && self.texts("/spec/window/days").is_empty() {
            Some("its window has no days")
        } else {
            self.nodes.is_empty().then_some("its nodeSelector matches no node")
        }
    }

    /// An unexpanded variable in place of the release, which Flux or a shell should have substituted.
    fn variable(&self) -> Option<&str> {
        let texts =
            ["/spec/upgrade/image", "/spec/version", "/spec/channel"].into_iter().filter_map(|path| self.text(path));
        texts.filter_map(|text| text.get(text.find('$').or_else(|| text.find("{{"))?..)).next()
    }

    /// Each field that is set and that the policy lacks, such as `drain.force`.
    fn dropped_keys(&self) -> Vec<String> {
        let keys_of = |prefix: &str| {
            let fields = self
                .body
                .pointer(format!("/spec/{prefix}").trim_end_matches(['.', '/']))
                .and_then(Value::as_object)
                .into_iter()
                .flatten();
            let set =
                fields.filter(|(_, value)| !value.is_null() && value.as_array().is_none_or(|list| !list.is_empty()));
            set.map(|(key, _)| format!("{prefix}{key}")).collect::<Vec<_>>()
        };
        let mut dropped = ["", "upgrade.", "drain.", "window."].map(keys_of).concat();
        // The typical `prepare` container only waits for the servers' Plan, and Belay also upgrades servers first.
        let only_waits = self.text("/spec/prepare/args/0") == Some("prepare")
            && keys_of("prepare.").iter().all(|key| is_among(key, "prepare.args prepare.image"));
        dropped.retain(|key| {
            !(is_among(key, CONVERTED_FIELDS)
                || is_among(key, "upgrade drain window")
                || key == "prepare" && only_waits)
        });
        dropped
    }

    /// The server and the name of the channel.
    fn channel(&self) -> Option<(&str, &str)> {
        self.text("/spec/channel")?.trim_end_matches('/').rsplit_once('/')
    }

    fn window(&self) -> Option<WindowSpec> {
        let text = |key: &str| self.text(&format!("/spec/window/{key}")).map(str::to_owned);
        self.has("/spec/window").then(|| WindowSpec {
            // For SUC, a window without days never opens.
            days: Some(self.texts("/spec/window/days")),
            start_time: text("startTime").unwrap_or_default(),
            end_time: text("endTime").unwrap_or_default(),
            time_zone: text("timeZone"),
        })
    }

    /// SUC accepts the timeout as a string or in nanoseconds. Without a timeout, SUC waits forever, but Belay does not.
    fn drain_time(&self) -> Option<Span> {
        let nanoseconds = self.body.pointer("/spec/drain/timeout").and_then(Value::as_u64);
        let as_text = || self.text("/spec/drain/timeout").and_then(|text| crate::read_duration(text).ok());
        let named = nanoseconds.map(|time| Span::millis(time / 1_000_000)).or_else(as_text);
        self.has("/spec/drain").then(|| named.filter(|time| *time >= Span::seconds(1)).unwrap_or(Span::seconds(5 * 60)))
    }

    fn has(&self, path: &str) -> bool {
        self.body.pointer(path).is_some_and(|value| !value.is_null() && *value != false)
    }

    fn text(&self, path: &str) -> Option<&str> {
        self.body.pointer(path)?.as_str().filter(|text| !text.is_empty())
    }

    fn texts(&self, path: &str) -> Vec<String> {
        let values = self.body.pointer(path).and_then(Value::as_array).into_iter().flatten();
        values.filter_map(Value::as_str).map(str::to_owned).collect()
    }
}

/// Builds the policy that is equivalent to the K3s Plans in `all`. `nodes` lists all nodes of the cluster.
///
/// # Errors
/// If there is no K3s Plan, if Rancher owns the Plans, or if they specify different releases. The error is a sentence.
pub fn import_plans(all: &[SucPlan], nodes: &[String]) -> Result<Imported, String> {
    let (mut plans, others): (Vec<&SucPlan>, Vec<&SucPlan>) = all.iter().partition(|plan| plan.upgrades_k3s());
    if let Some(plan) = plans.iter().find(|plan| plan.namespace == "cattle-system") {
        return Err(format!("{plan} belongs to Rancher, and Belay does not take over a cluster that Rancher manages"));
    }
    if plans.iter().any(|plan| !plan.nodes.is_empty()) {
        plans.retain(|plan| !plan.nodes.is_empty());
    }
    plans.sort_by_key(|plan| !plan.selects_a_server);
    let first = plans.first().ok_or("the cluster has no Plan with the image k3s-upgrade")?;
    if let Some((plan, variable)) = plans.iter().find_map(|plan| Some((plan, plan.variable()?))) {
        return Err(format!("{plan} has the variable {variable} in place of a release, and it was never substituted"));
    }
    let is_release = |tag: &str| matches!(Wanted::read(tag), Ok(Wanted::Release(_) | Wanted::Patch(_)));
    if let Some((plan, tag)) =
        plans.iter().find_map(|plan| Some((plan, plan.image_tag().filter(|tag| !is_release(tag))?)))
    {
        return Err(format!(
            "{plan} installs whatever its image has under the tag {tag}, which is not a release. Remove the tag, so \
             that its version or channel applies"
        ));
    }
    let wanted = first.wanted().ok_or_else(|| format!("{first} specifies no K3s release or channel"))?;
    if let Some(other) = plans.iter().find(|plan| plan.wanted().as_ref() != Some(&wanted)) {
        return Err(format!("{first} and {other} specify different releases, but a policy has one for all nodes"));
    }
    let mut spec = PolicySpec { window: plans.iter().find_map(|plan| plan.window()), ..PolicySpec::default() };
    spec.drain = plans.iter().filter_map(|plan| plan.drain_time()).max().map(|time| time.to_string());
    let mut notes = crate::git_workflow::import_notes(&plans);
    notes.extend(all.iter().filter_map(SucPlan::idle_note));
    match wanted {
        Wanted::Release(tag) | Wanted::Patch(tag) => spec.version = Some(tag.tag()),
        Wanted::Channel(name) => {
            spec.channel = Some(name);
            spec.minimum_age = Some("7d".to_owned());
            notes
                .push("The Plans installed each release immediately. The policy waits 7 days (minimumAge).".to_owned());
            if let Some((server, _)) = first.channel()
                && !USUAL_SERVERS.contains(&server)
            {
                notes.push(format!("To keep your channel server, add to /etc/default/belay: BELAY_CHANNELS={server}"));
            }
        }
    }
    notes.extend(differences(&plans, spec.window.as_ref(), nodes));
    notes.extend(others.iter().filter(|plan| !plan.nodes.is_empty()).map(|plan| {
        format!(
            "{plan} does not upgrade K3s and is left unchanged. It blocks upgrades until the policy accepts \
             belay-other-upgrade-tool."
        )
    }));
    Ok(Imported { spec, notes })
}

/// Returns one note for each way in which the policy behaves differently from the Plans.
fn differences(plans: &[&SucPlan], window: Option<&WindowSpec>, nodes: &[String]) -> Vec<String> {
    let mut notes = Vec::new();
    for plan in plans {
        let named = [
            ("the tag of its image", plan.image_tag()),
            ("spec.version", plan.text("/spec/version")),
            ("spec.channel", plan.text("/spec/channel")),
        ];
        let named: Vec<&str> = named.iter().filter_map(|(name, value)| value.and(Some(*name))).collect();
        if let [winner, losers @ ..] = &named[..]
            && !losers.is_empty()
        {
            notes
                .push(format!("{plan} follows {winner}, and so does the policy. Both ignore {}.", losers.join(" or ")));
        }
        if plan.window().as_ref() != window {
            notes.push(format!("{plan} did not have this maintenance window. A policy has one for all nodes."));
        }
        if plan.body.pointer("/spec/concurrency").and_then(Value::as_u64).is_some_and(|nodes| nodes > 1) {
            notes.push(format!("{plan} upgraded several nodes at once. This policy upgrades one at a time."));
        }
        let (job_fields, dropped): (Vec<String>, Vec<String>) =
            plan.dropped_keys().into_iter().partition(|key| is_among(key, JOB_FIELDS));
        if !job_fields.is_empty() {
            notes.push(format!(
                "{plan} has {} for its Jobs. A policy runs no Jobs and ignores taints.",
                job_fields.join(", ")
            ));
        }
        if plan.has("/spec/drain") && plan.drain_time() != plans.iter().filter_map(|it| it.drain_time()).max() {
            notes.push(format!("{plan} had a different drain.timeout. A policy has one for all nodes."));
        }
        notes.extend(dropped.iter().map(|key| {
            let alternative = ALTERNATIVES
                .iter()
                .find(|(keys, _)| is_among(key, keys))
                .map_or("Belay does not know this field.", |(_, alternative)| alternative);
            format!("{plan} has spec.{key}, which a policy does not support. {alternative}")
        }));
        // After Belay has taken over, every node has this label.
        if plans.iter().any(|plan| plan.held_back != plan.nodes) {
            notes.extend(
                plan.held_back
                    .iter()
                    .map(|node| format!("A label excludes {node} from {plan}. {}", upgrades_too(node))),
            );
        }
    }
    if plans.iter().any(|plan| plan.has("/spec/drain")) {
        let how =
            "The policy drains every node, always respects PodDisruptionBudgets, and skips pods that cannot move.";
        notes.push(format!("{how} Remove `drain` to let all pods keep running while K3s restarts."));
    } else if plans.iter().any(|plan| plan.has("/spec/cordon")) {
        notes.push("Belay cordons only for a drain: containers keep running while K3s restarts.".to_owned());
    }
    if window.is_some_and(|window| read_time(&window.end_time).ok() < read_time(&window.start_time).ok()) {
        notes.push(
            "The maintenance window spans midnight, so check its days: they are now the days on which it opens."
                .to_owned(),
        );
    }
    let left_out = nodes.iter().filter(|node| !plans.iter().any(|plan| plan.nodes.contains(node)));
    notes.extend(left_out.map(|node| format!("No Plan selects {node}. {}", upgrades_too(node))));
    notes
}

/// Whether `key` is one of the space-separated words of `list`.
fn is_among(key: &str, list: &str) -> bool {
    list.split(' ').any(|known| known == key)
}

fn upgrades_too(node: &str) -> String {
    format!("The policy upgrades it too, unless you add: without: [{node}]")
}
