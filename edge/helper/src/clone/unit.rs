//! The unit of a clone: systemd gives it its own network and its own files, and limits everything else.

use std::path::{Path, PathBuf};

use belay_facts::Span;
use belay_journal::durable;
use belay_wire::Fault;

use crate::clone::files::CloneFiles;
use crate::facts::memory::memory;
use crate::files::fault::Attempt as _;
use crate::node::interlock::quoted;
use crate::node::step::Step;

pub(super) fn write(step: &Step<'_>, files: &CloneFiles, lifetime: Span) -> Result<(), Fault> {
    let path = step.places.clone_unit();
    let what = || format!("{} could not be written", path.display());
    if let Some(dir) = path.parent() {
        durable::create_dir(dir, 0o755).attempt(what)?;
    }
    durable::replace(&path, text(step, files, lifetime).as_bytes(), 0o644).attempt(what)
}

fn text(step: &Step<'_>, files: &CloneFiles, lifetime: Span) -> String {
    let places = step.places;
    let pair = |(from, to): &(PathBuf, PathBuf)| format!("{}:{}", quoted(&escaped(from)), quoted(&escaped(to)));
    let mounts: String = files.mounts.iter().map(|mount| format!("BindPaths={}\n", pair(mount))).collect();
    let named: String = files.named.iter().map(|mount| format!("BindReadOnlyPaths=-{}\n", pair(mount))).collect();
    // Hide a live datastore that is stored elsewhere, and the kubelet's directory with its sockets and the secrets of pods. systemd drops
    // every mount below a hidden path.
    let hidden = step.relocated_dir().into_iter().chain([places.kubelet.clone()]);
    let hidden = hidden.filter(|path| !files.mounts.iter().any(|(_, live)| live.starts_with(path)));
    let hidden: String =
        hidden.map(|path| format!("InaccessiblePaths=-{}\n", quoted(&path.to_string_lossy()))).collect();
    let helper = quoted(&places.helper.to_string_lossy());
    let seconds = lifetime.as_seconds().max(1);
    let memory = memory(places).map_or_else(|| "infinity".to_owned(), |memory| (memory.available / 10 * 9).to_string());
    let header = crate::node::interlock::unit_header(&step.mutation.run);
    format!(
        "{header} removed with the clone.\n\
         [Unit]\nDescription=Belay: isolated clone of a backup\n\n\
         [Service]\nType=notify\nKillMode=mixed\nExecStart={helper} clone\n\
         # No network, no devices, no sockets in /run, and no write access outside the clone.\n\
         PrivateNetwork=yes\nPrivateTmp=yes\nPrivateDevices=yes\nProtectSystem=strict\nProtectHome=read-only\nProtectProc=invisible\n\
         ProtectKernelTunables=yes\nProtectControlGroups=yes\n\
         TemporaryFileSystem=/run /var/log\nBindReadOnlyPaths=/run/systemd/notify\n{named}{mounts}{hidden}\
         NoNewPrivileges=yes\n\
         CapabilityBoundingSet=CAP_NET_ADMIN CAP_NET_BIND_SERVICE CAP_CHOWN CAP_DAC_OVERRIDE CAP_FOWNER\n\
         # Lower priority than the live K3s, without being starved. Stops automatically after a time limit.\n\
         MemoryMax={memory}\nOOMScoreAdjust=1000\nNice=5\nCPUWeight=25\nIOWeight=25\nLimitNOFILE=1048576\n\
         TimeoutStartSec={seconds}\nRuntimeMaxSec={seconds}\nTimeoutStopSec={stop}\n",
        stop = super::STOP_TIMEOUT.as_secs(),
    )
}

/// systemd reads a colon as the end of a path.
fn escaped(path: &Path) -> String {
    path.to_string_lossy().replace(':', "\\:")
}
