//! Builds the variables that rules can use in their expressions, from facts and from the tables.

use std::collections::BTreeMap;
use std::net::IpAddr;

use belay_charts::dropped_by_table;
use belay_facts::{
    ClusterFacts, ConfigFacts, DatastoreFacts, Facts, Growth, K3sVersion, NodeFacts, ObjectFacts, Pre, Span, Unread,
};
use serde_json::{Map, Value as Json, json};

use crate::apis::api_user::ApiSource;
use crate::apis::api_users::EndingApis;
use crate::check::advisories::opened;
use crate::check::ask_rules::VersionChange;
use crate::check::space::Space;
use crate::check::unread::without_unread_facts;
use crate::config::arguments::{arguments, feature_gates, kubelet_arguments};
use crate::config::shared_settings::shared_settings;
use crate::findings::finding::Severity;
use crate::knowledge::known::Knowledge;
use crate::releases::components::Components;
use crate::releases::release::Releases;
use crate::software::comparison::Comparison;

/// Returns the variables that every rule can use.
///
/// - `cluster`: the facts of the cluster, without its pods. Empty if no API responded: every rule about it is then unknown.
/// - `nodes`: every node, in the shape of `node` (below).
/// - `edge.from`, `edge.to`: the running version and the target. Each has
///   - the parts of its tag: `major`, `minor`, `patch`, `k3s`, `pre` (such as `rc1`, or empty), `tag`;
///   - what the release tables say: `known`, `etcd`, `etcd_minor`, `etcd_patch`, `containerd_minor`, `kine_minor`,
///     `end_of_life`, `latest`, `hazards`, `bad`, `newer` (than the tables). Where they lack the tag, a component is what
///     the nodes or the binary report, or otherwise a lower bound;
///   - what other tables say: `server_flags`, `advisories`, `removed` (flags, gates and APIs that this Kubernetes minor no
///     longer has, and gates that it has `locked`) and `deprecated` (APIs that it warns about).
/// - `edge.minors`, `edge.downgrade`, `edge.same`, `edge.opens` (advisories), `edge.dropped` (values of charts).
///   Without a target there is only `edge.from`.
/// - `denied`: the permissions that a check through the API alone lacked. Empty in any other check.
/// - `only_api`: whether this is a check through the API alone.
/// - `failed_upgrades`: the last upgrade to the target that this machine has run, if it was rolled back.
/// - `now`: when the facts were taken, as RFC 3339 in UTC. Such texts, and dates, sort by time.
///
/// Each of `cluster.nodes` also has `minor`, the Kubernetes minor of its kubelet.
///
/// Rules about a cluster or a version change can use more. Belay skips such a rule if the caller did not
/// ask for objects or folders.
///
/// - `objects`: the inventory of the cluster's objects. Without one, it has at most Helm's releases.
/// - `manifests`: the folders that the caller named.
/// - `users`: the users of APIs that the target removes ([`crate::apis::api_user::ApiUser`]): `files` and `templates` in
///   those folders, Helm `releases`, and `managers` of fields.
/// - `software`: how the installed software and the charts in those folders compare with the target ([`Comparison`]).
/// - `since`: how the cluster has behaved since a run.
///
/// They can also use two lists of at most one [`belay_facts::Rehearsal`]: `rehearsed` has the one that is valid for the target,
/// and `drilled` the last drill, with its age in `days`.
///
/// Rules about nodes can use `node`, the facts of one node. Some of them are replaced by derived ones: `config`,
/// `config_keys`, `shared_settings`, `args`, `kubelet_args`, `arguments` (component, name, value, place), `gates`,
/// `kernel_number` (5015 for 5.15), `start_seconds` (how long the last start took), `open_runs`, `full_image_disk` and `needs`.
/// `daily_growth` (bytes), `sync_99_ms` and `flush_ms` are 0 if there was nothing to measure.
pub(crate) fn shared_variables(facts: &Facts, edge: &VersionChange, knowledge: &Knowledge) -> Json {
    let cluster = facts.cluster.as_ref().map_or_else(|| json!({}), cluster_variable);
    let inventory = match &facts.objects {
        Some(ObjectFacts::Read(inventory)) => json!(inventory),
        Some(ObjectFacts::OnlyHelm(helm) | ObjectFacts::Unread { helm, .. }) => json!(helm),
        None => json!({}),
    };
    let rehearsed = edge.to.as_ref().and_then(|to| facts.rehearsal_of(to));
    let failed_upgrades: Vec<_> = facts.failed_upgrades.iter().filter(|it| Some(&it.to) == edge.to.as_ref()).collect();
    let has_read_runs = facts.unread.iter().all(|unread| unread.fact != "failed_upgrades");
    // `json!` would copy each of these.
    let variables = [
        ("cluster", without_unread_facts(cluster, "cluster", &facts.unread)),
        ("nodes", facts.nodes.iter().map(|node| node_variable(node, &facts.unread)).collect()),
        ("edge", edge_variable(facts, edge, knowledge)),
        // Rules compare times as texts, and a fraction of a second would sort before the `Z`.
        ("now", json!(format!("{:.0}", facts.taken_at))),
        ("objects", inventory),
        ("denied", json!([])),
        ("only_api", json!(facts.api.is_some())),
        ("failed_upgrades", json!(has_read_runs.then_some(failed_upgrades))),
        ("manifests", json!(facts.manifests)),
        ("since", json!(facts.since)),
        ("rehearsed", json!(rehearsed.as_slice())),
        ("drilled", json!(drill_variable(facts).as_slice())),
        ("software", json!(edge.to.as_ref().map(|to| Comparison::of(facts, &edge.from, to, knowledge)))),
        ("users", edge.to.as_ref().map_or_else(|| json!({}), |to| users_variable(facts, to, knowledge))),
    ];
    let mut variables = variables.into_iter().collect();
    if let Some(view) = &facts.api {
        super::api_view::limit_variables(&mut variables, facts, view);
    }
    variables
}

fn drill_variable(facts: &Facts) -> Option<Json> {
    let drill = facts.last_drill()?;
    let mut variable = json!(drill);
    variable.as_object_mut()?.insert("days".into(), json!(drill.days_before(facts.taken_at)));
    Some(variable)
}

/// Groups the users of removed and deprecated APIs by source. A source that could not be read is omitted.
fn users_variable(facts: &Facts, to: &K3sVersion, knowledge: &Knowledge) -> Json {
    let ending = EndingApis::for_target(to, knowledge);
    let folders = facts.manifests.as_deref().map(|folders| ending.users_in_folders(folders));
    let from_source =
        |source| folders.as_ref().map(|users| users.iter().filter(|user| user.source == source).collect::<Vec<_>>());
    let objects = match &facts.objects {
        Some(ObjectFacts::Read(inventory)) => Some(inventory),
        Some(ObjectFacts::OnlyHelm(_) | ObjectFacts::Unread { .. }) | None => None,
    };
    json!({
        "files": from_source(ApiSource::File),
        "templates": from_source(ApiSource::Template),
        "releases": facts.objects.as_ref().and_then(|objects| ending.helm_releases(objects)),
        "managers": objects.map(|inventory| ending.field_managers(inventory)),
    })
}

fn cluster_variable(cluster: &ClusterFacts) -> Json {
    let mut facts = json!(cluster);
    // No rule uses individual pods, and copying them for every rule would be slow.
    if let Json::Object(members) = &mut facts {
        members.remove("pods");
    }
    for node in facts.get_mut("nodes").and_then(Json::as_array_mut).into_iter().flatten() {
        let kubelet = node.get("kubelet").and_then(Json::as_str).and_then(|text| text.parse::<K3sVersion>().ok());
        if let (Json::Object(members), Some(version)) = (node, kubelet) {
            members.insert("minor".into(), json!(version.minor));
        }
    }
    facts
}

/// Returns 5015 for `5.15.0-91-generic`, so that rules can compare kernel versions.
pub(crate) fn kernel_number(release: &str) -> Option<u32> {
    let mut numbers = release.split(['.', '-', '+', ' ']).map(str::parse::<u32>);
    let (major, minor) = (numbers.next()?.ok()?, numbers.next()?.ok()?);
    Some(major.saturating_mul(1000).saturating_add(minor))
}

/// Builds the variable `node`. Facts that could not be read are missing in it.
pub(crate) fn node_variable(node: &NodeFacts, unread: &[Unread]) -> Json {
    let mut facts = json!(node);
    if let Json::Object(members) = &mut facts {
        members.remove("config");
        members.insert("config_files".into(), json!(node.config.files));
        members.insert("config_unreadable".into(), json!(node.config.unreadable));
        members.insert("config_refused".into(), json!(node.config.refused));
        members.insert("config_unread".into(), json!(node.config.unread));
        members.insert("config_told_otherwise".into(), json!(node.config.told_otherwise));
        // An unreadable file may set any key, so that all keys are unknown.
        if node.config.unreadable.is_empty() {
            members.extend(configuration_variables(&node.config));
        }
        // `None` means that no run is open. Only root can know this.
        if node.helper.uid == 0 {
            members.insert("open_runs".into(), json!(node.helper.open_run.iter().collect::<Vec<_>>()));
        }
        members.insert("needs".into(), json!(Space::needed_on(node)));
        members.insert("full_image_disk".into(), json!(full_image_disk(node).as_slice()));
        members.insert("kernel_number".into(), json!(kernel_number(&node.kernel)));
        let start = node.unit.as_ref().and_then(|unit| unit.last_start);
        members.insert("start_seconds".into(), json!(start.map(Span::as_seconds)));
        let datastore = node.datastore.as_ref();
        let growth = datastore.map(|datastore| datastore.growth.as_ref().map_or(0, Growth::daily));
        members.insert("daily_growth".into(), json!(growth));
        // For these two, `None` means that there is no such problem. As lists they are empty then, and unknown only if the
        // datastore itself is.
        let as_list =
            |fact: fn(&DatastoreFacts) -> &Option<String>| datastore.map(|d| fact(d).iter().collect::<Vec<_>>());
        members.insert("no_way_back".into(), json!(as_list(|datastore| &datastore.no_way_back)));
        members.insert("open_instead".into(), json!(as_list(|datastore| &datastore.open_instead)));
        let sync = datastore.map(|d| d.etcd.as_ref().and_then(|etcd| etcd.sync_99).map_or(0, Span::as_millis));
        members.insert("sync_99_ms".into(), json!(sync));
        let flush = node.disks.get("data").map(|disk| disk.flush.map_or(0, Span::as_millis));
        members.insert("flush_ms".into(), json!(flush));
    }
    without_unread_facts(facts, "node", unread)
}

/// Describes the usage of the image disk, if it is high enough for the kubelet to delete unused images. Like the kubelet, this
/// rounds the free percentage down.
fn full_image_disk(node: &NodeFacts) -> Option<String> {
    let disk = node.around.as_ref()?.image_disk.as_ref()?;
    if node.has_own_runtime() {
        return None;
    }
    let free_percent = disk.free.saturating_mul(100).checked_div(disk.total)?;
    let used_percent = 100_u64.saturating_sub(free_percent);
    let limit = node.images_deleted_at();
    (limit < 100 && used_percent >= limit.into())
        .then(|| format!("{} is {used_percent} % full, and the kubelet's limit is {limit} %", disk.path))
}

/// Returns the members of the variable `node` that are derived from its K3s configuration.
pub(crate) fn configuration_variables(config: &ConfigFacts) -> Map<String, Json> {
    let effective: BTreeMap<&str, Vec<&str>> =
        config.keys.iter().map(|entry| (entry.key.as_str(), config.effective(&entry.key))).collect();
    let args = |key: &str| effective.get(key).cloned().unwrap_or_default();
    let arguments = arguments(config);
    let kubelet = kubelet_arguments(config);
    let derived = json!({
        "arguments": &arguments,
        "gates": feature_gates(config, &arguments),
        "config": &effective,
        "config_keys": &config.keys,
        "kubelet_args": &kubelet,
        "node_ips": node_ips(config),
        "shared_settings": shared_settings(config),
        "component_settings": &config.components,
        "args": {
            "kubelet": &kubelet,
            "apiserver": args("kube-apiserver-arg"),
            "controller": args("kube-controller-manager-arg"),
            "scheduler": args("kube-scheduler-arg"),
        },
    });
    match derived {
        Json::Object(members) => members,
        _ => Map::new(),
    }
}

/// Returns each address of `node-ip` in the notation of the node's own addresses. With dual stack there are two.
fn node_ips(config: &ConfigFacts) -> Vec<String> {
    let parts = config.effective("node-ip").into_iter().flat_map(|value| value.split(','));
    parts.filter_map(|part| part.trim().parse::<IpAddr>().ok()).map(|address| address.to_string()).collect()
}

/// Builds the variable `edge`: the change from the running version to the target.
fn edge_variable(facts: &Facts, edge: &VersionChange, knowledge: &Knowledge) -> Json {
    let mut releases = knowledge.releases.clone();
    releases.learn(&edge.from, Components::running(facts, &edge.from));
    let from = version_variable(&edge.from, &releases, knowledge);
    let Some(to) = &edge.to else { return json!({ "from": from }) };
    json!({
        "from": from,
        "to": version_variable(to, &releases, knowledge),
        "minors": i64::from(to.minor) - i64::from(edge.from.minor),
        "downgrade": *to < edge.from,
        "same": *to == edge.from,
        "opens": opened(facts, edge, knowledge),
        "dropped": dropped_values(facts, [&edge.from, to].map(|tag| releases.at_least(tag).traefik_chart)),
    })
}

/// Lists the dropped chart values. The chart in the target's binary takes precedence over the table. `charts` holds the major
/// versions of Traefik's chart before and after the upgrade.
fn dropped_values(facts: &Facts, charts: [Option<u32>; 2]) -> Vec<Json> {
    let [from, to] = charts.map(Option::unwrap_or_default);
    let all = facts.cluster.iter().flat_map(|cluster| cluster.chart_values.iter().flatten());
    let dropped = all.flat_map(|values| values.dropped.clone().unwrap_or_else(|| dropped_by_table(values, from, to)));
    dropped.map(|it| json!({ "says": it.to_string(), "limits_access": it.limits_access })).collect()
}

fn version_variable(tag: &K3sVersion, releases: &Releases, knowledge: &Knowledge) -> Json {
    let release = releases.at_least(tag);
    let mut facts = json!(release);
    if let Json::Object(members) = &mut facts {
        let (bad, hazards): (Vec<_>, Vec<_>) =
            release.hazards.into_iter().partition(|hazard| hazard.severity == Severity::Block);
        members.insert("bad".into(), json!(bad));
        members.insert("hazards".into(), json!(hazards));
        members.insert("newer".into(), json!(releases.may_be_newer(tag)));
        members.insert("major".into(), json!(tag.major));
        members.insert("minor".into(), json!(tag.minor));
        members.insert("patch".into(), json!(tag.patch));
        members.insert("k3s".into(), json!(tag.k3s));
        members.insert("pre".into(), json!(tag.pre.map_or_else(String::new, pre_release_name)));
        members.insert("tag".into(), json!(tag.tag()));
        members.insert("server_flags".into(), json!(knowledge.flags.likely_flags_of(tag)));
        members.insert("removed".into(), json!(knowledge.removed.in_minor(tag.minor)));
        let ending = knowledge.removed.ending_apis(tag.minor);
        let deprecated = ending.into_values().filter(|api| api.minor > tag.minor).collect::<Vec<_>>();
        members.insert("deprecated".into(), json!(deprecated));
        members.insert("advisories".into(), json!(knowledge.advisories.affecting(tag, releases)));
    }
    facts
}

fn pre_release_name(pre: Pre) -> String {
    match pre {
        Pre::Alpha(n) => format!("alpha{n}"),
        Pre::Beta(n) => format!("beta{n}"),
        Pre::Rc(n) => format!("rc{n}"),
    }
}
