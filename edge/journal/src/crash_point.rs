//! Points at which a test build can be killed (feature `crash-points`).
//!
//! The harness in `lab/e2e/crash` first records which points a run passes undisturbed, and then kills one run at each
//! of them. Without the feature, a point compiles to nothing.

#[cfg(not(feature = "crash-points"))]
/// Does nothing, because this build lacks the feature `crash-points`.
#[inline(always)]
pub fn crash_point(_: std::fmt::Arguments<'_>) {}

#[cfg(feature = "crash-points")]
pub use armed::{crash_point, without_crash_points};

/// Runs `work` with crash points disabled. Use it for work that is repeated a varying number of times, such as polling, because the order
/// of its points would differ between runs.
#[cfg(not(feature = "crash-points"))]
#[inline(always)]
pub fn without_crash_points<T>(work: impl FnOnce() -> T) -> T {
    work()
}

/// The name of a journal record's crash point, built from its event, step and health check.
#[cfg(feature = "crash-points")]
pub(crate) fn record_name(json: &str) -> String {
    use serde_json::Value;
    let body: Value = serde_json::from_str(json).unwrap_or_default();
    let step = |event: &Value| match event.get("step").and_then(Value::as_str) {
        Some(step) => format!(" {step}"),
        None => String::new(),
    };
    let gate = body.pointer("/answer/name").and_then(Value::as_str).map(|gate| format!(" {gate}")).unwrap_or_default();
    match body.get("ev") {
        Some(Value::String(event)) => format!("{event}{}{gate}", step(&body)),
        Some(Value::Object(event)) => {
            event.iter().next().map(|(name, fields)| format!("{name}{}", step(fields))).unwrap_or_default()
        }
        _ => "record".to_owned(),
    }
}

#[cfg(feature = "crash-points")]
mod armed {
    use std::cell::Cell;
    use std::fmt::Arguments;
    use std::fs::{self, File, OpenOptions};
    use std::io::{self, Write as _};
    use std::path::Path;

    use rustix::fs::{FlockOperation, flock};
    use rustix::process::{Pid, Signal, getpid, kill_process};

    /// This environment variable names a directory with two files: `trace` lists the points that were passed, and `kill` specifies which
    /// processes to kill at which point.
    const POINTS: &str = "BELAY_CRASH_POINTS";

    thread_local! {
        static IS_OFF: Cell<bool> = const { Cell::new(false) };
    }

    /// Runs `work` with crash points disabled on this thread.
    pub fn without_crash_points<T>(work: impl FnOnce() -> T) -> T {
        let before = IS_OFF.replace(true);
        let result = work();
        IS_OFF.set(before);
        result
    }

    /// Records that this point is passed, and kills the processes that the harness wants killed here.
    pub fn crash_point(name: Arguments<'_>) {
        if let Some(dir) = std::env::var_os(POINTS).filter(|_| !IS_OFF.get()) {
            // If the harness's files cannot be read, there is nothing to do.
            let _ = record_and_kill(Path::new(&dir), &name.to_string());
        }
    }

    fn record_and_kill(dir: &Path, name: &str) -> io::Result<()> {
        let process_name = fs::read_to_string("/proc/self/comm")?.trim().to_owned();
        let line = format!("{process_name}\t{}", without_run(name));
        let lock = OpenOptions::new().create(true).truncate(false).write(true).open(dir.join("lock"))?;
        flock(&lock, FlockOperation::LockExclusive)?;
        let trace = fs::read_to_string(dir.join("trace")).unwrap_or_default();
        let nth = trace.lines().filter(|passed| *passed == line).count() + 1;
        let number = trace.lines().count() + 1;
        OpenOptions::new()
            .create(true)
            .append(true)
            .open(dir.join("trace"))?
            .write_all(format!("{line}\n").as_bytes())?;
        let orders = fs::read_to_string(dir.join("kill")).unwrap_or_default();
        for order in orders.lines() {
            // `<victims>\t<number>` or `<victims>\t<nth>\t<process>\t<name>`.
            let (victims, when) = order.split_once('\t').unwrap_or_default();
            let due = match when.split_once('\t') {
                None => when == number.to_string(),
                Some((wanted, point)) => wanted == nth.to_string() && point == line,
            };
            if due {
                kill(dir, victims, &process_name)?;
            }
        }
        Ok(())
    }

    /// Kills all processes with these names, this one last. `node` means every process of Belay and K3s, as in a power
    /// cut.
    fn kill(dir: &Path, victims: &str, process_name: &str) -> io::Result<()> {
        let names: Vec<&str> = match victims {
            "node" => {
                File::create(dir.join("power-cut"))?;
                vec!["belay", "belay-helper", "k3s"]
            }
            names => names.split(',').collect(),
        };
        let myself = getpid();
        for entry in fs::read_dir("/proc")?.flatten() {
            let pid = entry.file_name().to_str().and_then(|name| name.parse().ok()).and_then(Pid::from_raw);
            let name = fs::read_to_string(entry.path().join("comm")).unwrap_or_default();
            if let Some(pid) = pid.filter(|pid| *pid != myself && names.contains(&name.trim())) {
                let _ = kill_process(pid, Signal::KILL);
            }
        }
        if names.contains(&process_name) {
            let _ = kill_process(myself, Signal::KILL);
            loop {
                std::thread::park();
            }
        }
        Ok(())
    }

    /// Replaces run IDs with `RUN`, because they differ from run to run.
    fn without_run(name: &str) -> String {
        let shape = |at: usize, c: u8| match at {
            4 | 7 | 10 => c == b'-',
            11.. => c.is_ascii_hexdigit(),
            _ => c.is_ascii_digit(),
        };
        let bytes = name.as_bytes();
        let is_id = |piece: &[u8]| piece.iter().enumerate().all(|(at, c)| shape(at, *c));
        match bytes.windows(15).position(is_id) {
            Some(at) => format!(
                "{}RUN{}",
                name.get(..at).unwrap_or_default(),
                without_run(name.get(at + 15..).unwrap_or_default())
            ),
            None => name.to_owned(),
        }
    }

    #[cfg(test)]
    mod tests {
        use super::without_run;

        #[test]
        fn ids_of_runs_are_replaced_in_the_names_of_points() {
            assert_eq!(without_run("a server.belay-2026-11-23-3fa9.partial b"), "a server.belay-RUN.partial b");
            assert_eq!(without_run("2026-11-23-3fa"), "2026-11-23-3fa");
        }
    }
}
