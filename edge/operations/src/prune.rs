//! Removes what old runs left on the node, and the downloaded releases and saved logs on this machine. It refuses while a run is
//! unfinished, since that run may need the files.

use std::path::{Path, PathBuf};

use belay_facts::{ErrorCode, Retention};
use belay_journal::durable;
use belay_runner::Holding;
use belay_system::share;
use serde::Serialize;

use crate::context::Context;
use crate::error::Error;
use crate::logins::link::open_link;
use crate::readers::held::find_open_run;
use crate::request::Mode;
use crate::root::ensure_root;

mod by_policy;

pub(crate) use by_policy::clean_up;

#[derive(Serialize)]
pub struct Pruned {
    pub leftovers: Vec<Item>,
    /// The paths that were removed.
    pub removed: Vec<String>,
}

/// `show` is called with the list before the user is asked to confirm. `keep` is the retention of this machine's policy, if any.
pub async fn prune(
    context: &Context,
    keep: Option<Retention>,
    mode: Mode,
    show: impl Fn(&[Item]),
) -> Result<Pruned, Error> {
    ensure_root(context.node())?;
    let mut link = open_link(context.node()).await?;
    let mut local_items = [cached_files(context)?, saved_logs(context)?].concat();
    if let Some(keep) = keep {
        local_items.extend(by_policy::spare_copies(context, keep)?);
    }
    // The node would refuse as well, but only Belay can say whether the other process still runs.
    if let Some(holding) = find_open_run(context, &mut link).await? {
        return Err(open_run_error(&holding));
    }
    let on_node = link.leftovers(keep).await?;
    let paths = on_node.iter().map(|left| left.path.clone()).collect();
    let on_node =
        on_node.into_iter().map(|it| Item { what: it.what.name(), path: it.path, bytes: it.bytes, run: Some(it.run) });
    let leftovers: Vec<Item> = on_node.chain(local_items.iter().cloned()).collect();
    show(&leftovers);
    match mode {
        _ if leftovers.is_empty() => return Ok(Pruned { leftovers, removed: Vec::new() }),
        Mode::Plan | Mode::DryRun => return Ok(Pruned { leftovers, removed: Vec::new() }),
        Mode::Ask => context.screen.ask("Remove all of this?")?,
        Mode::Yes => {}
    }
    let mut removed: Vec<String> = link.prune(keep, paths).await?.into_iter().map(|left| left.path).collect();
    for item in local_items {
        item.remove()?;
        removed.push(item.path);
    }
    Ok(Pruned { leftovers, removed })
}

/// One file or directory that can be removed.
#[derive(Clone, Debug, Serialize)]
pub struct Item {
    pub what: &'static str,
    pub path: String,
    /// The size in bytes.
    pub bytes: u64,
    /// `None` for a cached release, which belongs to no run.
    pub run: Option<String>,
}

impl Item {
    fn new(what: &'static str, path: &Path, run: Option<String>) -> Self {
        let bytes = share::access(path, |path| Ok(size_of(path))).unwrap_or(0);
        Self { what, bytes, path: path.to_string_lossy().into_owned(), run }
    }

    /// First removes the file that identifies a copy or a run, so that an interrupted removal leaves nothing that looks intact.
    fn remove(&self) -> Result<(), Error> {
        let removal = share::access(Path::new(&self.path), |path| match path.is_dir() {
            true => ["receipt.json", "plan.yaml"]
                .iter()
                .try_for_each(|name| durable::remove(&path.join(name)))
                .and_then(|()| durable::remove_tree(path)),
            false => durable::remove(path),
        });
        removal.map_err(|error| {
            Error::refused(ErrorCode::of_io(&error), format!("{} could not be removed: {error}", self.path))
        })
    }
}

/// The downloaded releases on this machine, and any backup that an earlier Belay version left in transit. Fails if a run is
/// unfinished, since it may need one of them.
fn cached_files(context: &Context) -> Result<Vec<Item>, Error> {
    for run in context.state.runs()?.iter().filter(|run| !run.is_over()) {
        let is_first_open = run.load().is_ok_and(|stored| stored.state.is_ok_and(|state| !state.is_over()));
        if is_first_open || run.states().is_ok_and(|states| states.values().any(|state| !state.is_over())) {
            return Err(open_run_error(&run.holding()));
        }
    }
    let entries = std::fs::read_dir(context.state.releases()).into_iter().flatten().flatten();
    let mut releases: Vec<PathBuf> = entries.map(|entry| entry.path()).filter(|path| path.is_dir()).collect();
    releases.sort();
    let item = |what, path: PathBuf| Item::new(what, &path, None);
    let transit =
        Some(context.state.backup_in_transit()).filter(|path| path.exists()).map(|path| item("partial backup", path));
    Ok(releases.into_iter().map(|path| item("cached release", path)).chain(transit).collect())
}

/// The K3s logs that runs have saved on this machine.
fn saved_logs(context: &Context) -> Result<Vec<Item>, Error> {
    let mut logs = Vec::new();
    for run in context.state.runs()? {
        let item = |path: PathBuf| Item::new("log of K3s", &path, Some(run.id()));
        logs.extend(run.log_files()?.into_iter().map(|(_, path)| item(path)));
    }
    Ok(logs)
}

/// The error while a run is unfinished. That run may need the files for a rollback.
fn open_run_error(holding: &Holding) -> Error {
    Error::refused(ErrorCode::RunUnfinished, format!("Belay removes nothing while a run is unfinished: {holding}"))
        .with_hint(holding.hint())
}

/// The size in bytes, including everything below the path.
fn size_of(path: &Path) -> u64 {
    match std::fs::symlink_metadata(path) {
        Ok(meta) if meta.is_dir() => {
            std::fs::read_dir(path).into_iter().flatten().flatten().map(|it| size_of(&it.path())).sum()
        }
        meta => meta.map_or(0, |meta| meta.len()),
    }
}

#[cfg(test)]
mod tests {
    use belay_plan::StepKind;

    use super::*;
    use crate::story;
    use crate::story::Story;

    #[test]
    fn keys_that_an_earlier_version_left_in_transit_are_listed() {
        let temp = tempfile::tempdir().unwrap();
        std::fs::create_dir_all(temp.path().join("transit/files/tls")).unwrap();
        std::fs::write(temp.path().join("transit/files/tls/ca.key"), "key").unwrap();
        let items = cached_files(&Context::silent(temp.path())).unwrap();
        assert!(matches!(items.as_slice(), [Item { bytes: 3, path, .. }] if path.ends_with("/transit")), "{items:?}");
    }

    #[test]
    fn prune_refuses_during_a_run_and_offers_resume_only_if_its_process_is_gone() {
        let temp = tempfile::tempdir().unwrap();
        let context = Context::silent(temp.path());
        let mut story = Story::begin();
        story.forward(StepKind::SaveRollbackCopy);
        let run = context.state.run(&story.plan.id);
        let mut journal = run.create(&story.plan.to_yaml().unwrap(), &story::facts("v1.35.4+k3s1", 3)).unwrap();
        for record in &story.records {
            journal.append(record).unwrap();
        }
        let active = cached_files(&context).unwrap_err();
        assert!(active.hints.join(" ").contains("belay watch"), "{active:?}");
        assert!(
            active.message.contains("Belay removes nothing while a run is unfinished")
                && !active.hints.join(" ").contains("resume")
        );
        drop(journal);
        let lock = run.path().join("journal.lock");
        // Another start time: the process with this number is a later one.
        let gone = std::fs::read_to_string(&lock).unwrap().replace("\"started\":", "\"started\":1");
        std::fs::write(&lock, gone).unwrap();
        let left = cached_files(&context).unwrap_err();
        assert!(left.hints.join(" ").contains("belay resume"), "{left:?}");
    }
}
