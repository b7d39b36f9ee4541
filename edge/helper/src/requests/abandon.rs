//! `abandon`: a user ends a run permanently. The run's files are kept. Anything that would act automatically or keep K3s down is removed.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use belay_journal::durable;
use belay_wire::{Abandonment, Fault, INTERLOCK, Leftover, LeftoverKind};

use crate::datastore::home::{Home, beside};
use crate::exchange::rows::{drop_loaded_rows, unfinished_exchange_of_rows};
use crate::exchange::whole::unfinished_exchange;
use crate::facts::unit::{Unit, reset_failed};
use crate::files::fault::{Attempt as _, refused};
use crate::files::node_paths::NodePaths;
use crate::files::tree::{inode, size_of};
use crate::node::dependents::{catch_up_dependents, queue_k3s_start};
use crate::node::holder::Holder;
use crate::node::journal::NodeJournal;
use crate::node::lock::node_lock;
use crate::node::record::NodeEvent;
use crate::node::run::NodeRun;
use crate::node::runs::open_runs;
use crate::node::step::start_reserve;
use crate::node::timer;
use crate::node::units::remove_units;

const LOCK_WAIT: Duration = Duration::from_secs(5);
/// The end state of the run in the node's journal.
const ABANDONED: &str = "abandoned";

/// Shows what `abandon` would find. Changes nothing.
pub(crate) fn preview(places: &NodePaths, run: &str) -> Result<Abandonment, Fault> {
    let open = open_runs(places).into_iter().find(|open| open.id == run);
    let open = open.ok_or_else(|| refused(format!("no run {run} is open on this node")))?;
    describe(places, &open)
}

fn describe(places: &NodePaths, run: &NodeRun) -> Result<Abandonment, Fault> {
    let unit = match &run.target {
        Some(target) => Some(Unit::show(places, &target.unit)?),
        None => None,
    };
    Ok(Abandonment {
        run: run.id.clone(),
        last: run.last.clone(),
        active_state: unit.as_ref().map(|unit| unit.active_state.clone()).unwrap_or_default(),
        unit: unit.map(|unit| unit.name),
        half: unfinished_exchange(run).or_else(|| unfinished_exchange_of_rows(places, run)),
        stays: remaining_files(places, run),
    })
}

/// Ends the run on this node. Always removes the watchdog. Removes the boot unit, the interlock and the marker file only if `server/` and
/// the binary belong together, and then starts K3s if it is down.
pub(crate) fn abandon(places: &NodePaths, run: &str) -> Result<Abandonment, Fault> {
    let _lock = node_lock(places, LOCK_WAIT)?;
    let open_run = open_runs(places).into_iter().find(|open_run| open_run.id == run);
    let open_run = open_run.ok_or_else(|| refused(format!("no run {run} is open on this node")))?;
    drop_loaded_rows(places, &open_run);
    let unfinished_reason = unfinished_exchange(&open_run).or_else(|| unfinished_exchange_of_rows(places, &open_run));
    // From here on, the node refuses a coordinator that still works on this run.
    if let Some(holder) = Holder::read(places)?.filter(|holder| holder.run == run) {
        Holder { generation: holder.generation + 1, channel: 0, by: None, ..holder }.write(places)?;
    }
    timer::disarm(places)?;
    if let Some(target) = &open_run.target {
        let data_dir = Path::new(&target.data_dir);
        // Ignores errors: a reserve that stays only takes space, and `prune` removes it later.
        for reserve in [data_dir.join(format!(".belay-reserve-{run}")), start_reserve(target, run)] {
            let _ = durable::remove(&reserve);
        }
        if unfinished_reason.is_none() {
            let marker = data_dir.join(belay_wire::MARKER);
            durable::remove(&marker).attempt(|| format!("{} could not be removed", marker.display()))?;
        }
    }
    let _ = durable::remove(&places.run_dir(run).join("reserve"));
    if unfinished_reason.is_none() {
        for unit in units_with_interlock(places, run) {
            remove_units(places, &unit)?;
        }
    }
    record_end(places, run)?;
    if unfinished_reason.is_none()
        && let Some(target) = &open_run.target
        && Unit::show(places, &target.unit)?.is_down()
    {
        reset_failed(places, &target.unit);
        queue_k3s_start(places, &open_run, &target.unit)?;
    } else {
        catch_up_dependents(places, &open_run);
    }
    describe(places, &open_run)
}

/// Writes the end of the run into its journal. A damaged journal takes no records, so it is renamed instead.
fn record_end(places: &NodePaths, run: &str) -> Result<(), Fault> {
    let generation = Holder::read(places)?.map_or(0, |holder| holder.generation);
    let written = NodeJournal::open(places, run, generation)
        .and_then(|mut journal| journal.append(places, NodeEvent::Ended { state: ABANDONED.into() }));
    match written {
        Err(belay_journal::JournalError::Damaged { path, .. }) => {
            let aside = path.with_extension("damaged");
            durable::rename(&path, &aside).attempt(|| format!("{} could not be moved aside", path.display()))
        }
        written => written.attempt(|| "the end of the run could not be written to the node's journal"),
    }
}

/// The units that have the interlock of this run.
fn units_with_interlock(places: &NodePaths, run: &str) -> Vec<String> {
    let entries = fs::read_dir(&places.units).into_iter().flatten().flatten();
    let dirs = entries.map(|entry| entry.path()).filter(|path| path.extension().is_some_and(|end| end == "d"));
    let has_interlock = |dir: &PathBuf| {
        let text = fs::read_to_string(dir.join(INTERLOCK)).unwrap_or_default();
        text.starts_with(&crate::node::interlock::unit_header(run))
    };
    dirs.filter(has_interlock).filter_map(|dir| Some(dir.file_stem()?.to_str()?.to_owned())).collect()
}

fn remaining_files(places: &NodePaths, run: &NodeRun) -> Vec<Leftover> {
    let mut paths = vec![(places.backup_dir(&run.id), LeftoverKind::Backup)];
    if let Some(target) = &run.target {
        let server = Path::new(&target.data_dir).join("server");
        let server = fs::canonicalize(&server).unwrap_or(server);
        let copy_kind = if run.put_back.is_some() { LeftoverKind::Abandoned } else { LeftoverKind::Kept };
        paths.push((server.with_file_name(format!("server.belay-{}", run.id)), copy_kind));
        paths.push((server.with_file_name(format!("server.belay-{}.restore", run.id)), LeftoverKind::Kept));
        paths.push((server.with_file_name(format!("server.belay-{}.partial", run.id)), LeftoverKind::Partial));
        let home = Home::live(&server, target.database.as_deref());
        if let Some(dir) = home.relocated_dir(places, target.datastore) {
            paths.push((beside(&dir, &run.id, ""), copy_kind));
            paths.push((beside(&dir, &run.id, ".partial"), LeftoverKind::Partial));
        }
        let slot = Path::new(&target.binary).with_file_name(format!(".k3s.belay-{}", run.id));
        paths.push((slot, LeftoverKind::Slot));
    }
    let existing = paths.into_iter().filter(|(path, _)| inode(path).is_some());
    existing
        .map(|(path, what)| Leftover {
            bytes: size_of(&path),
            path: path.to_string_lossy().into_owned(),
            what,
            run: run.id.clone(),
        })
        .collect()
}
