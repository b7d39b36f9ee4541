//! A mock of the helper: it changes nothing, answers that every step is done, and writes each request down.
//!
//! A test creates files in the node's directory to make the mock refuse, wait, fail or break its channel.

use std::fs;
use std::io::{self, Write as _};
use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use belay_facts::{Digest, RollbackMode, Secret, Span};
use belay_steps::{ArmGuard, Cleanup, Fence, NodeStep, PutBack, SaveRollbackCopy, Stage, Start, Stop, Swap, SwapBack};
use belay_wire::{
    ArmProof, CleanupProof, Credentials, DatastoreMark, Fault, FaultKind, FenceProof, Frame, HELLO_VERSION, Inspection,
    Mutation, Observation, Op, PemFile, PutBackProof, Reply, Request, RollbackCopyProof, StageProof, StartProof,
    StartupWork, StepMode, StepProbe, StopProof, SwapProof, read_frame, write_frame,
};

use crate::agent::IS_AGENT;

/// The environment variable with the node's directory. A process that has it was started by a test.
pub const DIRECTORY: &str = "BELAY_TEST_NODE";
// The files in that directory:
/// All requests so far, one a line.
pub const REQUESTS: &str = "requests";
/// The step or question that the helper refuses, with everything after it.
pub const REFUSES: &str = "refuses";
/// The step that waits until the file [`GO`] exists.
pub const WAITS: &str = "waits";
pub const GO: &str = "go";
/// The step at which the channel breaks once. For a question it has the request before it as well: `remember renew`.
pub const BREAKS: &str = "breaks";
/// Exists if the node has put the old datastore back by itself.
pub const PUT_BACK: &str = "put-back";
/// The step that fails once.
pub const FAILS: &str = "fails";
/// Exists while the node shuts down.
pub const SHUTS_DOWN: &str = "shuts-down";
/// Exists while the coordinator's machine shuts down.
pub const COORDINATOR_SHUTS_DOWN: &str = "coordinator-shuts-down";
/// Exists if the new version of K3s ends after its start.
pub const ENDS: &str = "ends";
/// The user ID of the helper, if it is not root's.
pub const UID: &str = "uid";

pub fn serve(dir: &Path) -> ExitCode {
    let (mut from, mut to) = (io::stdin(), io::stdout());
    let mut refusing = false;
    let mut is_server = false;
    loop {
        let Ok(frame) = read_frame(&mut from) else { return ExitCode::SUCCESS };
        // Skip the bytes of the K3s binary.
        let Frame::Json(json) = frame else { continue };
        let request: Request = serde_json::from_slice(&json).unwrap();
        // An agent has no credentials, so this must be the link to its server.
        is_server |= matches!(request, Request::Credentials) && dir.join(IS_AGENT).exists();
        let reply = answer(dir, &request, &mut refusing, if is_server { "server " } else { "" });
        write_frame(&mut to, &Frame::Json(serde_json::to_vec(&reply).unwrap())).unwrap();
    }
}

/// `link` begins the lines of the requests to an agent's server.
fn answer(dir: &Path, request: &Request, refusing: &mut bool, link: &str) -> Reply {
    // These may be asked at any time, and decide nothing.
    if matches!(request, Request::Load) {
        return Reply::Load(Vec::new());
    }
    if matches!(request, Request::WatchDns { .. }) {
        return Reply::Dns { asked: 0, failed: 0, away: belay_facts::Span::ZERO };
    }
    let Request::Mutate(mutation) = request else {
        let name: String = format!("{request:?}").chars().take_while(|c| c.is_alphanumeric()).collect();
        let name = format!("{link}{}", name.to_lowercase());
        let earlier = fs::read_to_string(dir.join(REQUESTS)).unwrap_or_default();
        write_down(dir, &name);
        if file_names_request(dir, BREAKS, &format!("{} {name}", earlier.lines().last().unwrap_or_default())) {
            break_once(dir);
        }
        *refusing |= file_names_request(dir, REFUSES, &name);
        return if *refusing { fenced() } else { answer_question(dir, request) };
    };
    let what = if mutation.way == StepMode::Probe { "probe " } else { "" };
    write_down(dir, &format!("{link}{what}{}", mutation.step));
    let is_named_in = |file: &str| file_names_request(dir, file, &mutation.step);
    if is_named_in(WAITS) {
        // The directory disappears with its test. End then as well.
        while dir.exists() && !dir.join(GO).exists() {
            std::thread::sleep(Duration::from_millis(5));
        }
    }
    if is_named_in(BREAKS) {
        break_once(dir);
    }
    *refusing |= is_named_in(REFUSES);
    if is_named_in(FAILS) {
        fs::remove_file(dir.join(FAILS)).unwrap();
        let message = "it was told to end".to_owned();
        return Reply::Fault(Fault::new(FaultKind::Failed, message));
    }
    if *refusing { fenced() } else { answer_step(mutation) }
}

fn break_once(dir: &Path) -> ! {
    fs::remove_file(dir.join(BREAKS)).unwrap();
    std::process::exit(1);
}

/// Whether a file of the directory names this request.
fn file_names_request(dir: &Path, file: &str, what: &str) -> bool {
    fs::read_to_string(dir.join(file)).unwrap_or_default().trim() == what
}

fn fenced() -> Reply {
    let message = "generation 2 is too old: this node has been taken over by generation 9".to_owned();
    Reply::Fault(Fault::new(FaultKind::Fenced, message))
}

fn write_down(dir: &Path, what: &str) {
    let mut file = fs::OpenOptions::new().create(true).append(true).open(dir.join(REQUESTS)).unwrap();
    writeln!(file, "{what}").unwrap();
}

fn answer_question(dir: &Path, request: &Request) -> Reply {
    let text = |name: &str| fs::read_to_string(dir.join(name)).unwrap();
    match request {
        Request::Hello { .. } => Reply::Hello {
            version: HELLO_VERSION,
            helper: "t".into(),
            boot_id: "b".into(),
            uid: 0,
            virtual_address: None,
        },
        Request::Inspect => Reply::Inspection(Box::new(inspection(dir))),
        Request::Credentials if dir.join(UID).exists() => Reply::Fault(Fault::new(
            FaultKind::Failed,
            "server/tls/client-admin.crt could not be read: Permission denied (os error 13)",
        )),
        Request::Credentials => Reply::Credentials(Box::new(Credentials {
            address: text("address"),
            server_ca: text("ca"),
            client_certificate: text("certificate"),
            client_key: Secret::new(text("key")),
        })),
        Request::Held => Reply::Held(None),
        Request::Remember { .. } => Reply::Remembered {
            open: true,
            generation: 1,
            turned: false,
            class: RollbackMode::Keep,
            records: 1,
            last: String::new(),
            ended: None,
            guard: None,
            stopped: false,
            started: false,
            put_back: dir.join(PUT_BACK).exists(),
            stood_down: false,
            later: None,
        },
        Request::Renew { .. } => Reply::Noted,
        Request::StartupWork { .. } => Reply::StartupWork(Box::new(StartupWork {
            shuts_down: dir.join(SHUTS_DOWN).exists(),
            ..StartupWork::default()
        })),
        Request::Observe { .. } => Reply::Observation(Box::new(observation(dir))),
        Request::KnownErrors { .. } => Reply::KnownErrors { kinds: Vec::new() },
        Request::Posture { .. } => Reply::Posture(Box::new(posture(dir))),
        Request::RecentLog { .. } => Reply::Read { bytes: 0 },
        Request::Connect { targets, .. } => Reply::Connected { why: vec![String::new(); targets.len()] },
        Request::Resolve { .. } => Reply::Resolved { addresses: vec!["10.43.0.1".into()], answer: String::new() },
        Request::Log { .. } => Reply::Log { unit: Vec::new(), containerd: Vec::new() },
        other => panic!("{other:?}"),
    }
}

/// A file with this name has the new version open the kubelet's port without a login.
pub const OPENS_PORT: &str = "opens-port";

fn posture(dir: &Path) -> belay_posture::Reading {
    let opens = dir.join(OPENS_PORT).exists() && runs_new_version(dir);
    let open = opens.then(|| serde_json::json!({ "protocol": "tcp", "port": 10255, "address": "::" }));
    serde_json::from_value(serde_json::json!({ "ports": { "open": Vec::from_iter(open) } })).unwrap()
}

/// Describes a healthy server. Without root, the certificates that only root may read are missing.
fn inspection(dir: &Path) -> Inspection {
    let mut node = crate::made::facts().nodes.remove(0);
    let uid = fs::read_to_string(dir.join(UID)).ok().map(|uid| uid.parse().unwrap());
    node.helper.uid = uid.unwrap_or(0);
    let pem = || fs::read_to_string(dir.join("ca")).unwrap();
    let ca = || PemFile { path: "/var/lib/rancher/k3s/server/tls/server-ca.crt".to_owned(), pem: pem() };
    Inspection { node, certificates: if uid.is_some() { Vec::new() } else { vec![ca()] }, notes: Vec::new() }
}

/// The last step that has started K3s.
fn last_start(dir: &Path) -> Option<String> {
    let requests = fs::read_to_string(dir.join(REQUESTS)).unwrap_or_default();
    requests.lines().rfind(|line| line.ends_with(".start") && !line.starts_with("probe ")).map(str::to_owned)
}

/// Whether the new version runs. The way back starts the old one.
pub fn runs_new_version(dir: &Path) -> bool {
    last_start(dir).is_some_and(|step| !step.contains(".back."))
}

/// A K3s that runs as it should, unless the new version [`ENDS`].
fn observation(dir: &Path) -> Observation {
    let is_new = runs_new_version(dir);
    let ended = is_new && dir.join(ENDS).exists();
    let old_hash = crate::made::facts().nodes.remove(0).process.and_then(|process| process.data_hash);
    Observation {
        active_state: if ended { "failed" } else { "active" }.into(),
        sub_state: "running".into(),
        queued: false,
        result: "success".into(),
        invocation: if last_start(dir).is_some() { "2" } else { "1" }.into(),
        restarts: 0,
        main_pid: 1,
        exe: None,
        data_hash: if is_new { Some("h".into()) } else { old_hash },
        exe_digest: Some(Digest::of(b"x")),
        containerd: Some(true),
        etcd: None,
        boot_id: "b".into(),
        uptime: Span::seconds(1000),
        wall: jiff::Timestamp::now().as_millisecond().unsigned_abs(),
    }
}

fn answer_step(mutation: &Mutation) -> Reply {
    let (digest, path) = (Digest::of(b"x"), String::from("/x"));
    if mutation.way == StepMode::Probe {
        return Reply::Probe(StepProbe::NotDone);
    }
    match &mutation.op {
        Op::Fence(_) => {
            let boot_id = "b".into();
            done::<Fence>(&FenceProof { generation: mutation.generation, boot_id, interlock: path, reserved: 0 })
        }
        Op::Stage(Stage { artifact, .. }) => done::<Stage>(&StageProof {
            approver: None,
            slot: path,
            digest,
            version: artifact.tag.clone(),
            data_hash: "h".into(),
            inner: digest,
            extracted_before: false,
            repaired: 0,
        }),
        Op::Stop(_) => {
            let (active_state, invocation) = ("inactive".into(), "1".into());
            done::<Stop>(&StopProof { active_state, invocation, boot_id: "b".into(), took: Span::ZERO })
        }
        Op::SaveRollbackCopy(_) => done::<SaveRollbackCopy>(&RollbackCopyProof {
            apart: None,
            path,
            server_inode: 1,
            keep_inode: 2,
            boot_id: "b".into(),
            invocation: "1".into(),
            mark: DatastoreMark { files: Vec::new(), trimmed: false, by_blocks: true },
            stamps: Vec::new(),
            revision: 1,
            bytes: 1,
            written: Some(1),
            links: Vec::new(),
            took: Span::ZERO,
        }),
        Op::Swap(_) => done::<Swap>(&SwapProof { slot: path.clone(), path, digest, new_ran: false }),
        Op::SwapBack(_) => done::<SwapBack>(&SwapProof { slot: path.clone(), path, digest, new_ran: false }),
        Op::Start(_) => {
            let invocation = "2".into();
            done::<Start>(&StartProof { invocation, main_pid: 1, boot_id: "b".into(), took: Span::ZERO })
        }
        Op::PutBack(_) => done::<PutBack>(&PutBackProof {
            server_inode: 2,
            abandoned: path,
            digest,
            revision: 2,
            kept_revision: 1,
            abandoned_revision: None,
            links: Vec::new(),
            carried: Vec::new(),
            history_error: None,
            present_lost: false,
            lost_complete: true,
            lost: Vec::new(),
            lost_unlisted: 0,
            uncounted: std::collections::BTreeMap::new(),
            took: Span::ZERO,
        }),
        Op::PreCopy(_) => done::<belay_steps::PreCopy>(&belay_steps::PreCopyProof { bytes: 1 }),
        Op::ArmGuard(ArmGuard { lease }) => {
            done::<ArmGuard>(&ArmProof { lease: *lease, timer: path, boot_id: "b".into() })
        }
        Op::Cleanup(_) => done::<Cleanup>(&CleanupProof::default()),
        _ => Reply::Noted,
    }
}

fn done<S: NodeStep>(proof: &S::Proof) -> Reply {
    Reply::Done { step: S::KIND, proof: serde_json::to_value(proof).unwrap() }
}
