//! `serve`: the protocol on a pipe, one request after the other.
//!
//! Owns the channel to the coordinator and the dispatch of its requests. The requests themselves are in `requests`, the
//! steps in `steps`.

use std::io::{Read, Write};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, sync_channel};
use std::thread;

use belay_facts::Coordinator;
use belay_wire::{
    Fault, FaultKind, Frame, FrameError, HELLO_VERSION, Held, Op, Progress, Reply, Request, StepMode, read_frame,
    write_frame,
};

use crate::backups::known_runs::ensure_run_name;
use crate::backups::restorable;
use crate::clone;
use crate::facts::credentials::api_port;
use crate::facts::discovery::Installation;
use crate::files::clock::Now;
use crate::files::digests::DigestCache;
use crate::files::fault::{Attempt as _, failed, refused};
use crate::files::node_paths::NodePaths;
use crate::files::priority::LowPriority;
use crate::mutate;
use crate::node::channel::Channel;
use crate::node::holder::{Holder, coordinator_life};
use crate::node::lease;
use crate::node::lease::Renewal;
use crate::node::metrics;
use crate::node::run::NodeRun;
use crate::node::runs::open_runs;
use crate::requests::difference::difference;
use crate::requests::directories::directory_state;
use crate::requests::dns_watch::DnsWatch;
use crate::requests::load_watch::LoadWatch;
use crate::requests::on_clone::ChannelClone;
use crate::requests::owned_objects::owned_objects;
use crate::requests::port_watch::PortWatch;
use crate::requests::{
    abandon, approve, audit, cluster_facts, config_export, earlier, error_log, imported, planner, prune, read_backup,
};

/// Why the protocol ended before the coordinator closed it.
#[derive(Debug, thiserror::Error)]
pub enum ServeError {
    #[error("the connection to the Belay process failed: {0}")]
    Frame(#[from] FrameError),
    #[error("a response could not be encoded as JSON: {0}")]
    Json(#[from] serde_json::Error),
}

/// The channel to the coordinator, as a step uses it.
pub struct Link<W: Write> {
    to: W,
    frames: Receiver<Result<Frame, FrameError>>,
    orphaned: Arc<AtomicBool>,
    /// Whether the empty frame that ends the bytes of this request has arrived.
    bytes_ended: bool,
    /// The coordinator, as it identified itself in the handshake.
    by: Option<Coordinator>,
}

impl<W: Write> Channel for Link<W> {
    fn progress(&mut self, doing: &str, done: u64, total: u64) {
        if !self.orphaned() {
            let progress = Progress { doing: doing.to_owned(), done, total };
            let _ = self.send(&Reply::Progress(progress));
        }
    }

    fn bytes(&mut self) -> Result<Vec<u8>, Fault> {
        match self.frames.recv() {
            Ok(Ok(Frame::Bytes(bytes))) => {
                self.bytes_ended = bytes.is_empty();
                Ok(bytes)
            }
            Ok(Ok(Frame::Json(_))) => Err(failed("the Belay process sent a request instead of the artifact's bytes")),
            Ok(Err(_)) | Err(_) => Err(failed("the Belay process disconnected before the artifact was complete")),
        }
    }

    fn finish_bytes(&mut self) {
        while !self.bytes_ended && self.bytes().is_ok() {}
    }

    fn orphaned(&self) -> bool {
        self.orphaned.load(Ordering::SeqCst)
    }

    fn by(&self) -> Option<&Coordinator> {
        self.by.as_ref()
    }
}

impl<W: Write> Link<W> {
    /// Starts a thread that reads `from`, so that a step that is running notices when the coordinator disconnects.
    pub fn new(mut from: impl Read + Send + 'static, to: W) -> Self {
        let orphaned = Arc::new(AtomicBool::new(false));
        let (sender, frames) = sync_channel(2);
        let orphaned_flag = Arc::clone(&orphaned);
        thread::spawn(move || {
            loop {
                let frame = read_frame(&mut from);
                let end = frame.is_err();
                if end {
                    orphaned_flag.store(true, Ordering::SeqCst);
                }
                if sender.send(frame).is_err() || end {
                    return;
                }
            }
        });
        Self { to, frames, orphaned, bytes_ended: false, by: None }
    }

    pub(crate) fn send_bytes(&mut self, bytes: Vec<u8>) -> Result<(), FrameError> {
        write_frame(&mut self.to, &Frame::Bytes(bytes))
    }

    fn send(&mut self, reply: &Reply) -> Result<(), ServeError> {
        Ok(write_frame(&mut self.to, &Frame::Json(serde_json::to_vec(reply)?))?)
    }
}

/// What the helper watches or holds between two requests.
#[derive(Default)]
struct Watches {
    port: Option<PortWatch>,
    load: Option<LoadWatch>,
    dns: Option<DnsWatch>,
    clone: Option<ChannelClone>,
}

/// Answers requests until the coordinator closes the channel.
///
/// # Errors
/// When the channel breaks. A step that was running then has been finished and journalled.
pub fn serve<W: Write>(places: &NodePaths, link: Link<W>) -> Result<(), ServeError> {
    clone::remove_leftovers(places);
    answer_all(places, link, |_| Ok(()))
}

/// Like [`serve`], for the SSH key of a planner.
///
/// # Errors
/// When the channel breaks.
pub fn serve_planner<W: Write>(places: &NodePaths, link: Link<W>) -> Result<(), ServeError> {
    answer_all(places, link, planner::ensure_planner_may_ask)
}

fn answer_all<W: Write>(
    places: &NodePaths,
    mut link: Link<W>,
    may_ask: fn(&Request) -> Result<(), Fault>,
) -> Result<(), ServeError> {
    let digests = DigestCache::default();
    let mut renewal = Renewal::default();
    let mut watches = Watches::default();
    loop {
        let frame = match link.frames.recv() {
            Ok(Ok(frame)) => frame,
            Ok(Err(FrameError::Closed)) | Err(_) => return Ok(()),
            Ok(Err(error)) => return Err(error.into()),
        };
        link.bytes_ended = false;
        let reply = match frame {
            Frame::Bytes(_) => Err(refused("the Belay process sent bytes instead of a request")),
            Frame::Json(json) => match serde_json::from_slice::<Request>(&json) {
                Ok(request) => may_ask(&request).and_then(|()| {
                    renewal.renew_if_due(places);
                    let reply = answer_request(places, &request, &mut link, &digests, (&mut watches, &mut renewal));
                    reply.iter().for_each(|reply| audit::audit_change(places, &request, reply, link.by.as_ref()));
                    // A step can take as long as a lease. A coordinator that is still connected at its end is alive.
                    if !link.orphaned() {
                        renewal.renew_if_due(places);
                    }
                    reply
                }),
                Err(error) => Err(refused(format!("a request could not be parsed: {error}"))),
            },
        };
        link.send(&reply.unwrap_or_else(Reply::Fault))?;
    }
}

fn answer_request<W: Write>(
    places: &NodePaths,
    request: &Request,
    link: &mut Link<W>,
    digests: &DigestCache,
    (watches, renewal): (&mut Watches, &mut Renewal),
) -> Result<Reply, Fault> {
    let is_bulk_work = matches!(
        request,
        Request::Userland | Request::ReadBackup { .. } | Request::WriteBackup { .. } | Request::AdoptBackup { .. }
    );
    let _priority = is_bulk_work.then(|| LowPriority::enter(places));
    match request {
        Request::Hello { version, .. } if *version != HELLO_VERSION => Err(refused(format!(
            "the Belay process uses protocol version {version}, but this helper uses version {HELLO_VERSION}"
        ))),
        Request::Hello { by, .. } => {
            link.by.clone_from(by);
            Ok(Reply::Hello {
                version: HELLO_VERSION,
                helper: env!("CARGO_PKG_VERSION").to_owned(),
                boot_id: Now::read(places).boot_id,
                uid: rustix::process::geteuid().as_raw(),
                virtual_address: crate::facts::connection::virtual_address(places),
            })
        }
        Request::Held => Ok(Reply::Held(open_run_with_holder(places)?)),
        Request::Journal { run } => Ok(Reply::Journal(read_journal(places, run)?)),
        Request::Audit { run } => Ok(Reply::Audit(audit::lines_of_run(places, run)?)),
        Request::Approve(asked) => Ok(Reply::Approved(approve::approve(places, asked)?)),
        Request::Hook(call) => crate::requests::hook::call_hook(places, call).map(Reply::Hook),
        Request::ClusterFacts => Ok(Reply::Facts(Box::new(cluster_facts::cluster_facts(places)?))),
        Request::Inspect => Ok(Reply::Inspection(Box::new(crate::requests::inspect::inspect(places)?))),
        Request::Credentials => Ok(Reply::Credentials(Box::new(crate::facts::credentials::credentials(places)?))),
        Request::Observe { unit, data_dir, digest } => {
            let digests = digest.then_some(digests);
            Ok(Reply::Observation(Box::new(crate::requests::observe::observe(
                places,
                unit,
                Path::new(data_dir),
                digests,
            )?)))
        }
        Request::Etcd => crate::requests::etcd::etcd(places),
        Request::StartupWork { unit, data_dir } => {
            Ok(Reply::StartupWork(Box::new(crate::requests::under_way::under_way(places, unit, Path::new(data_dir))?)))
        }
        Request::Log { unit, data_dir, lines } => {
            let (unit, containerd) = crate::facts::log::log(places, unit, Path::new(data_dir), *lines);
            Ok(Reply::Log { unit, containerd })
        }
        Request::KnownErrors { unit, data_dir } => {
            Ok(Reply::KnownErrors { kinds: error_log::known_errors(places, unit, Path::new(data_dir)) })
        }
        Request::Posture { unit, data_dir } => {
            Ok(Reply::Posture(Box::new(crate::facts::posture::posture(places, unit, Path::new(data_dir))?)))
        }
        Request::RecentLog { unit, data_dir, last } => {
            error_log::recent_log(places, unit, Path::new(data_dir), last.duration(), &mut |piece| {
                link.send_bytes(piece)
            })
        }
        Request::Resolve { server, name, within } => {
            let (addresses, answer) = crate::requests::resolve::resolve(server, name, within.duration())?;
            Ok(Reply::Resolved { addresses, answer })
        }
        Request::WatchDns { server, name } => {
            Ok(watches.dns.get_or_insert_with(|| DnsWatch::start(server.clone(), name.clone())).seen())
        }
        Request::Connect { targets, within } => {
            Ok(Reply::Connected { why: crate::requests::connect::connect(targets, within.duration())? })
        }
        Request::WatchPort => watch_port(places, &mut watches.port),
        Request::Port => port_observations(watches.port.as_ref()),
        Request::Load => Ok(Reply::Load(watches.load.get_or_insert_with(|| LoadWatch::start(&places.proc)).take())),
        Request::Tell { run, api_gap, worse } => {
            metrics::store_reported(places, run, *api_gap, *worse);
            Ok(Reply::Noted)
        }
        Request::ListBackup { run } => read_backup::list(places, run),
        Request::ReadBackup { run, name } => read_backup::read(places, run, name, &mut |piece| link.send_bytes(piece)),
        Request::Remember { run } => summarize_run(places, run),
        Request::Restorables => Ok(Reply::Restorables(restorable::restorables(places))),
        Request::Difference { what, run, within } => {
            Ok(Reply::Difference(difference(places, *what, run, within.duration())?))
        }
        Request::Directories { paths } => Ok(Reply::Directories(paths.iter().map(|it| directory_state(it)).collect())),
        Request::LostValues { run } => Ok(Reply::LostValues(crate::datastore::lost::read_lost_values(places, run))),
        Request::OwnedObjects { run, owners } => owned_objects(places, run, owners).map(Reply::OwnedObjects),
        Request::Objects { fresh, within } => {
            Ok(Reply::Objects(Box::new(crate::requests::inventory::inventory(places, *fresh, within.duration())?)))
        }
        Request::Earlier { what, run } => Ok(Reply::Earlier(Box::new(earlier::earlier(places, *what, run)?))),
        Request::WriteBackup { run, name } => imported::write(places, run, name, link).map(|()| Reply::Noted),
        Request::AdoptBackup { run, within, manifests } => {
            Ok(Reply::Restorables(vec![imported::adopt(places, run, manifests, within.duration())?]))
        }
        Request::Integrity => crate::datastore::facts::integrity(places).map(|said| Reply::Integrity { said }),
        Request::Userland => Ok(Reply::Userland(crate::facts::userland::userland(places)?)),
        Request::ConfigExport => config_export::config_export(places).map(Reply::ConfigExport),
        Request::Abandon { run, look: true } => Ok(Reply::Abandonment(abandon::preview(places, run)?)),
        Request::Abandon { run, look: false } => Ok(Reply::Abandonment(abandon::abandon(places, run)?)),
        Request::Leftovers { retention } => Ok(Reply::Leftovers(prune::leftovers(places, *retention)?)),
        Request::Prune { paths, retention } => Ok(Reply::Leftovers(prune::prune(places, *retention, paths, link)?)),
        Request::Renew { run, generation } => {
            lease::renew(places, renewal, (run, *generation), link.by.as_ref())?;
            Ok(Reply::Noted)
        }
        Request::OnClone(inner) => {
            let mut clone = watches.clone.take().map_or_else(|| ChannelClone::take(places), Ok)?;
            // The host's lease belongs to a live run, so this request must not renew it.
            let reply = clone.answer(places, inner.as_ref().clone(), &mut |places, request| {
                answer_request(places, request, link, digests, (watches, &mut Renewal::default()))
            });
            watches.clone = Some(clone);
            reply
        }
        Request::Usage | Request::RemoveClone => Err(refused("only a clone supports this request")),
        Request::Mutate(mutation) => {
            let reply = mutate::mutate(places, mutation, link, digests);
            let ends_lease =
                matches!(mutation.op, Op::Cleanup(_) | Op::StandDown { .. }) && mutation.way == StepMode::Do;
            match &reply {
                Err(fault) if fault.kind == FaultKind::Fenced => renewal.clear(),
                Ok(_) if ends_lease => renewal.clear(),
                _ => renewal.set_run(&mutation.run, mutation.generation),
            }
            reply
        }
    }
}

/// Takes the port from the configuration, since K3s may be down.
fn watch_port(places: &NodePaths, watch: &mut Option<PortWatch>) -> Result<Reply, Fault> {
    if watch.is_none() {
        let found =
            Installation::find(places)?.ok_or_else(|| refused("no systemd unit on this node runs a K3s server"))?;
        *watch = Some(PortWatch::start(&places.proc, api_port(&found)));
    }
    Ok(Reply::Noted)
}

fn port_observations(watch: Option<&PortWatch>) -> Result<Reply, Fault> {
    let watch = watch.ok_or_else(|| refused("`port` was requested before `watch-port`"))?;
    Ok(Reply::Port(watch.seen()))
}

/// Largest journal that is sent to the coordinator, in bytes. A larger one must be read on the node.
const LARGEST_JOURNAL: u64 = 2 * 1024 * 1024;

fn open_run_with_holder(places: &NodePaths) -> Result<Option<Held>, Fault> {
    let Some(run) = open_runs(places).into_iter().next() else { return Ok(None) };
    let by = Holder::read(places)?.filter(|holder| holder.run == run.id).and_then(|holder| holder.by);
    Ok(Some(Held {
        is_replacing_data: run.put_back_open(),
        run: run.id,
        generation: run.generation,
        life: coordinator_life(places, by.as_ref()),
        by,
        last: run.last,
        later: run.later,
    }))
}

fn read_journal(places: &NodePaths, run: &str) -> Result<Option<Vec<u8>>, Fault> {
    ensure_run_name(run)?;
    let path = places.run_dir(run).join("journal");
    let what = || format!("{} could not be read", path.display());
    match std::fs::metadata(&path) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
        meta if meta.as_ref().is_ok_and(|meta| meta.len() > LARGEST_JOURNAL) => {
            return Err(refused(format!("{} is longer than {LARGEST_JOURNAL} bytes", path.display())));
        }
        meta => meta.attempt(what)?,
    };
    std::fs::read(&path).map(Some).attempt(what)
}

fn summarize_run(places: &NodePaths, run: &str) -> Result<Reply, Fault> {
    let run = NodeRun::read(places, run).map_err(|error| failed(error.to_string()))?.unwrap_or_default();
    // If the boot unit finished a rollback, it has raised the fence above the generation in the journal.
    let fence = Holder::read(places)?.map_or(0, |holder| holder.generation);
    Ok(Reply::Remembered {
        open: run.is_open(),
        generation: run.generation.max(fence),
        turned: run.is_rolling_back(),
        class: run.class,
        records: run.records,
        last: run.last,
        ended: run.ended,
        guard: run.guard,
        stopped: run.stop_intended,
        started: run.new_started || run.restore_plan.is_some(),
        put_back: run.put_back_plan.is_some(),
        stood_down: run.stood_down,
        later: run.later,
    })
}
