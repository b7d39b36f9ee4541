//! The flags of the K3s components. They all run in one process, so the flags appear only in its startup log.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use belay_posture::{COMPONENTS, Flags};

use crate::files::command::each_line_while;
use crate::files::node_paths::NodePaths;

/// The log of one invocation may span months. The components' flags are among its first lines.
const MAX_LINES: usize = 20_000;
const READ_TIME: Duration = Duration::from_secs(10);
/// The kubelet and kube-proxy.
const AGENT_COMPONENT_COUNT: usize = 2;

/// The flags of each component whose startup line is still in the log. `own_log` is the file that the running K3s logs to, if it has one.
pub(super) fn flags(
    places: &NodePaths,
    invocation: &str,
    own_log: Option<&Path>,
    is_agent: bool,
) -> BTreeMap<String, Flags> {
    let mut found = BTreeMap::new();
    if let Some(file) = own_log.and_then(|path| File::open(path).ok()) {
        for line in BufReader::new(file).split(b'\n').map_while(Result::ok) {
            let line = String::from_utf8_lossy(&line);
            // The file also has earlier starts.
            if line.contains(" level=info msg=\"Starting k3s ") {
                found.clear();
            }
            add(&mut found, &line);
        }
    } else if !invocation.is_empty() {
        let (wanted, mut lines) = (if is_agent { AGENT_COMPONENT_COUNT } else { COMPONENTS.len() }, 0);
        let mut journal = Command::new(&places.journalctl);
        journal.args(["--no-pager", "-q", "-o", "cat", &format!("_SYSTEMD_INVOCATION_ID={invocation}")]);
        let _ = each_line_while(&mut journal, READ_TIME, |line| {
            add(&mut found, line);
            lines += 1;
            found.len() < wanted && lines < MAX_LINES
        });
    }
    found
}

fn add(found: &mut BTreeMap<String, Flags>, line: &str) {
    if let Some((component, flags)) = Flags::of_log_line(line).filter(|(name, _)| COMPONENTS.contains(name)) {
        found.insert(component.to_owned(), flags);
    }
}
