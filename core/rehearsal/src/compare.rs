//! Compares what two starts of K3s serve on the same clone, which is an isolated copy of a server.

use std::collections::BTreeSet;

use belay_facts::{ComparedObjects, GoneApi};

use crate::webhook::Write;
use crate::{Census, Resource, Webhook};

/// The maximum number of objects in a list, so that the list fits into a journal record.
const MAX_LISTED: usize = 200;

/// Revisions of the clone's datastore. They show which K3s process wrote an object.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Revisions {
    /// The last revision in the backup.
    pub backup: u64,
    /// The last revision in the rollback copy.
    pub kept: u64,
    /// The revision above which the old version continues after the rollback.
    pub put_back: u64,
}

/// What the new version does with the objects that the old one served.
#[must_use]
pub fn compare(old: &Census, new: &Census, revisions: Revisions, webhooks: &[Webhook]) -> ComparedObjects {
    let served = old.objects().filter(|(resource, name, _)| new.object(resource, name).is_some()).count();
    let (counts, unserved): (Vec<usize>, Vec<String>) = unserved(old, new).unzip();
    let writes = writes(old, new, revisions);
    let describe_blocked_write = |webhook: &Webhook| {
        let write = writes.iter().find(|write| webhook.can_refuse(write, new))?;
        Some(format!("{}: {write}", webhook.name))
    };
    ComparedObjects {
        stored: (served + counts.iter().sum::<usize>()) as u64,
        served: served as u64,
        unserved,
        unserved_objects: unserved_objects(old, new).take(MAX_LISTED).collect(),
        deleted: deleted(old, new).take(MAX_LISTED).collect(),
        gone: gone_apis(old, new),
        written: writes.iter().take(MAX_LISTED).map(ToString::to_string).collect(),
        rights: new_permissions(old, new),
        webhooks: webhooks.iter().filter_map(describe_blocked_write).collect(),
    }
}

/// Everything that the rollback did not restore to its earlier state.
#[must_use]
pub fn not_restored(old: &Census, after_rollback: &Census, revisions: Revisions) -> Vec<String> {
    let wrong = after_rollback.objects().filter_map(|(resource, name, object)| {
        if object.revision > revisions.kept && object.revision < revisions.put_back {
            return Some(format!("{resource} {name} still has changes from the rolled-back version"));
        }
        (object.revision < old.object(resource, name)?.revision).then(|| format!("{resource} {name} has lost a write"))
    });
    let missing = deleted(old, after_rollback).map(|object| format!("{object} is missing"));
    unserved(old, after_rollback).map(|(_, says)| says).chain(missing).chain(wrong).take(MAX_LISTED).collect()
}

/// The kinds whose objects are stored and no longer served, each with the number of its objects. An API server does not
/// skip an object that it cannot decode: the whole list fails.
fn unserved<'a>(old: &'a Census, now: &'a Census) -> impl Iterator<Item = (usize, String)> + 'a {
    old.kinds.iter().filter_map(|(resource, kind)| {
        let count = kind.objects.as_ref().ok()?.len();
        let why = match now.kinds.get(resource) {
            Some(kind) => kind.objects.as_ref().err()?.as_str(),
            None if resource.is_transient() => return None,
            None => "this kind is no longer served",
        };
        (count > 0).then(|| (count, format!("{resource} ({count} stored): {why}")))
    })
}

fn unserved_objects<'a>(old: &'a Census, now: &'a Census) -> impl Iterator<Item = String> + 'a {
    let is_unserved = |resource: &Resource| match now.kinds.get(resource) {
        Some(kind) => kind.objects.is_err(),
        None => !resource.is_transient(),
    };
    old.objects()
        .filter(move |(resource, ..)| is_unserved(resource))
        .map(|(resource, name, _)| format!("{resource} {name}"))
}

/// The objects that are gone, although no controller had a reason to delete them.
fn deleted<'a>(old: &'a Census, now: &'a Census) -> impl Iterator<Item = String> + 'a {
    let is_listed = |resource: &Resource| now.kinds.get(resource).is_some_and(|kind| kind.objects.is_ok());
    let is_in_ending_namespace = |name: &str| {
        let namespace =
            name.split_once('/').and_then(|(namespace, _)| old.object(&Resource::new("", "namespaces"), namespace));
        namespace.is_some_and(|namespace| namespace.may_go)
    };
    // Kubernetes deletes such a secret when its token expires.
    let is_bootstrap_token = |name: &str| name.starts_with("kube-system/bootstrap-token-");
    old.objects()
        .filter(move |(resource, name, object)| !resource.is_transient() && !object.may_go && !is_bootstrap_token(name))
        .filter(move |(_, name, _)| !is_in_ending_namespace(name))
        .filter(move |(resource, name, _)| is_listed(resource) && now.object(resource, name).is_none())
        .map(|(resource, name, _)| format!("{resource} {name}"))
}

/// What the new version has written, except what the old one also wrote when it started.
fn writes<'a>(old: &Census, new: &'a Census, revisions: Revisions) -> Vec<Write<'a>> {
    let written =
        new.objects().filter(|(resource, _, object)| object.revision > revisions.kept && !resource.is_transient());
    written
        .filter_map(|(resource, name, object)| {
            let before = old.object(resource, name);
            let is_new = before.is_none_or(|before| before.revision <= revisions.backup);
            is_new.then_some(Write { resource, name, object, creates: before.is_none() })
        })
        .collect()
}

fn gone_apis(old: &Census, new: &Census) -> Vec<GoneApi> {
    let mut gone = Vec::new();
    for (resource, kind) in &old.kinds {
        let is_gone = |version: &&String| new.kinds.get(resource).is_none_or(|now| !now.versions.contains(*version));
        for version in kind.versions.iter().filter(is_gone) {
            let managers = kind.objects.iter().flatten().flat_map(|(_, object)| &object.managers);
            let users: BTreeSet<&String> = managers.filter(|(_, used)| used == version).map(|(name, _)| name).collect();
            gone.push(GoneApi { api: format!("{resource} {version}"), users: users.into_iter().cloned().collect() });
        }
    }
    gone
}

fn new_permissions(old: &Census, new: &Census) -> Vec<String> {
    let no_permissions = BTreeSet::new();
    let gained = new.rights.iter().filter_map(|(role, permissions)| {
        let more: Vec<&str> =
            permissions.difference(old.rights.get(role).unwrap_or(&no_permissions)).map(String::as_str).collect();
        (!more.is_empty()).then(|| format!("{role}: {}", more.join(", ")))
    });
    gained.collect()
}
