//! Asks systemd about units, and queues their starts and stops.
//!
//! `launch.rs` finds out what a unit starts. The units that Belay installs are in `node/`.

use std::collections::BTreeMap;
use std::process::Command;
use std::time::Duration;

use belay_facts::Span;
use belay_journal::crash_point;
use belay_wire::Fault;

use crate::files::command::run_checked;
use crate::files::fault::Attempt as _;
use crate::files::node_paths::NodePaths;

/// How long one call of `systemctl` may take. It only talks to process 1.
const SYSTEMCTL: Duration = Duration::from_secs(20);

const PROPERTIES: &str = "Id,LoadState,ActiveState,SubState,Result,InvocationID,NRestarts,MainPID,ControlGroup,Job,\
    FragmentPath,DropInPaths,Type,KillMode,TimeoutStopUSec,UnitFileState,ExecStart,Environment,EnvironmentFiles,\
    ActiveEnterTimestampMonotonic,InactiveExitTimestampMonotonic,AssertResult,NeedDaemonReload";
/// The dependencies along which systemd propagates a stop (systemd.unit(5)).
const STOP_PROPAGATION: [&str; 5] = ["RequiredBy", "RequisiteOf", "BoundBy", "ConsistsOf", "PropagatesStopTo"];

/// The state of a systemd unit at one moment, as `systemctl show` prints it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Unit {
    pub name: String,
    pub load_state: String,
    pub active_state: String,
    pub sub_state: String,
    pub result: String,
    pub invocation: String,
    pub restarts: u32,
    pub main_pid: u32,
    pub control_group: String,
    /// The number of a queued job, or 0.
    pub job: u32,
    pub fragment: String,
    pub drop_ins: Vec<String>,
    pub kind: String,
    pub kill_mode: String,
    pub timeout_stop: Span,
    pub enabled: bool,
    /// The ExecStart command line. For a unit that runs K3s, the command line that K3s receives (see `launch.rs`).
    pub exec: Vec<String>,
    /// ExecStart as systemd prints it: the words without quotes, separated by single blanks.
    pub exec_line: String,
    /// `Environment=` of the unit itself.
    pub environment: Vec<String>,
    pub environment_files: Vec<String>,
    /// How long the last start took, from leaving `inactive` to `active`. `None` if the unit is not active.
    pub last_start: Option<Span>,
    /// Whether the last start failed because of an `Assert…=` in the unit.
    pub assert_failed: bool,
    /// When the last start began, by the monotonic clock. `None` if the unit is neither active nor starting.
    pub began: Option<Duration>,
    /// `NeedDaemonReload`, which a change to another unit may also set (see `unit_edits.rs`).
    pub needs_reload: bool,
    /// The units to which systemd propagates its stop.
    pub dependents: Vec<String>,
}

impl Unit {
    /// Asks systemd about the unit `name`. The `load_state` of an unknown unit is `not-found`.
    ///
    /// # Errors
    /// When systemd does not answer.
    pub fn show(places: &NodePaths, name: &str) -> Result<Self, Fault> {
        let mut command = systemctl(places);
        let properties = format!("{PROPERTIES},{}", STOP_PROPAGATION.join(","));
        command.args(["show", "--no-pager", "-p", &properties, "--", name]);
        let output =
            run_checked(&mut command, SYSTEMCTL).attempt(|| format!("the state of {name} could not be read"))?;
        Ok(Self::parse(name, &output.stdout))
    }

    pub(crate) fn parse(name: &str, text: &str) -> Self {
        let mut values: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for (key, value) in text.lines().filter_map(|line| line.split_once('=')) {
            values.entry(key).or_default().push(value);
        }
        let all = |key: &str| values.get(key).cloned().unwrap_or_default();
        let one = |key: &str| all(key).last().copied().unwrap_or_default().to_owned();
        let number = |key: &str| one(key).parse::<u64>().unwrap_or_default();
        let small = |key: &str| u32::try_from(number(key)).unwrap_or_default();
        let id = one("Id");
        let exec_line = all("ExecStart").first().map(|text| exec_line(text)).unwrap_or_default();
        let active_state = one("ActiveState");
        let started = number("ActiveEnterTimestampMonotonic").checked_sub(number("InactiveExitTimestampMonotonic"));
        Self {
            name: if id.is_empty() { name.to_owned() } else { id },
            load_state: one("LoadState"),
            sub_state: one("SubState"),
            result: one("Result"),
            invocation: one("InvocationID"),
            restarts: small("NRestarts"),
            main_pid: small("MainPID"),
            control_group: one("ControlGroup"),
            job: small("Job"),
            fragment: one("FragmentPath"),
            drop_ins: one("DropInPaths").split_whitespace().map(str::to_owned).collect(),
            kind: one("Type"),
            kill_mode: one("KillMode"),
            timeout_stop: systemd_span(&one("TimeoutStopUSec")).unwrap_or(Span::seconds(90)),
            // `enabled-runtime` does not survive a reboot.
            enabled: one("UnitFileState") == "enabled",
            exec: exec_line.split_whitespace().map(str::to_owned).collect(),
            exec_line,
            environment: all("Environment").iter().flat_map(|text| split_words(text)).collect(),
            environment_files: all("EnvironmentFiles")
                .iter()
                .map(|text| text.split(" (ignore_errors=").next().unwrap_or(text).to_owned())
                .filter(|path| !path.is_empty())
                .collect(),
            last_start: started.filter(|_| active_state == "active").map(|micros| Span::millis(micros / 1000)),
            assert_failed: one("AssertResult") == "no",
            began: matches!(active_state.as_str(), "active" | "activating")
                .then(|| Duration::from_micros(number("InactiveExitTimestampMonotonic"))),
            needs_reload: one("NeedDaemonReload") == "yes",
            dependents: STOP_PROPAGATION.into_iter().flat_map(all).flat_map(unit_names).collect(),
            active_state,
        }
    }

    /// Whether the unit is neither running, starting nor stopping.
    #[must_use]
    pub fn is_down(&self) -> bool {
        matches!(self.active_state.as_str(), "inactive" | "failed")
    }

    /// The path of the unit's executable, as the unit names it.
    #[must_use]
    pub fn program(&self) -> Option<&str> {
        self.exec.first().map(|text| text.trim_start_matches(['-', '@', ':', '+', '!']))
    }
}

/// Whether the machine is shutting down: from the moment when that was requested, which is when systemd begins to stop
/// services.
#[must_use]
pub(crate) fn is_shutting_down(places: &NodePaths) -> bool {
    Unit::show(places, "shutdown.target").is_ok_and(|target| !target.is_down() || target.job != 0)
}

/// When systemd last began to read the units, at the boot or in a reload, by the monotonic clock.
pub(crate) fn units_loaded_at(places: &NodePaths) -> Option<Duration> {
    let times = "UnitsLoadTimestampMonotonic,UnitsLoadStartTimestampMonotonic";
    let shown = run_checked(systemctl(places).args(["show", "--value", "-p", times]), SYSTEMCTL).ok()?;
    shown
        .stdout
        .lines()
        .filter_map(|line| line.parse().ok())
        .filter(|micros| *micros > 0)
        .max()
        .map(Duration::from_micros)
}

/// How long to wait before polling a starting unit again. Polling takes CPU time that K3s needs, especially on a slow machine.
pub(crate) fn pause_after_poll(took: Duration) -> Duration {
    took.saturating_mul(20).clamp(Duration::from_millis(200), Duration::from_secs(1))
}

/// Queues a job and does not wait for it. A K3s unit has no start timeout, so waiting could last for ever.
pub(crate) fn queue(places: &NodePaths, verb: &str, name: &str) -> Result<(), Fault> {
    let mut command = systemctl(places);
    command.args(["--no-block", verb, "--", name]);
    crash_point(format_args!("queueing {verb} {name}"));
    run_checked(&mut command, SYSTEMCTL).attempt(|| format!("systemd did not accept the job `{verb} {name}`"))?;
    crash_point(format_args!("queued {verb} {name}"));
    Ok(())
}

/// Makes systemd forget a unit's failures and its start limit, so that it does not refuse a start because of an earlier
/// crash loop.
pub(crate) fn reset_failed(places: &NodePaths, name: &str) {
    // This fails if systemd has unloaded the unit meanwhile, and then there is nothing to forget.
    let _ = run_checked(systemctl(places).args(["reset-failed", "--", name]), SYSTEMCTL);
}

/// Runs a `systemctl` command that returns immediately, for one of Belay's own units. `what` describes its failure.
pub(crate) fn command(places: &NodePaths, words: &[&str], what: impl FnOnce() -> String) -> Result<(), Fault> {
    run_checked(systemctl(places).args(words), SYSTEMCTL).attempt(what)?;
    Ok(())
}

pub(crate) fn daemon_reload(places: &NodePaths) -> Result<(), Fault> {
    let mut command = systemctl(places);
    run_checked(command.arg("daemon-reload"), Duration::from_secs(90))
        .attempt(|| "systemd did not reload its units")?;
    crash_point(format_args!("reloaded"));
    Ok(())
}

fn systemctl(places: &NodePaths) -> Command {
    let mut command = Command::new(&places.systemctl);
    command.env("LC_ALL", "C").env("SYSTEMD_COLORS", "0");
    command
}

/// Newer versions of systemctl quote a name with a backslash, such as that of a mount. Older ones print it as it is.
fn unit_names(text: &str) -> Vec<String> {
    let unquoted = |word: &str| if word.starts_with('"') { split_words(word).concat() } else { word.to_owned() };
    text.split_whitespace().map(unquoted).collect()
}

/// Extracts the arguments from `{ path=… ; argv[]=/usr/local/bin/k3s server ; ignore_errors=no ; … }`.
fn exec_line(text: &str) -> String {
    let argv = text.split_once("argv[]=").map_or(text, |(_, rest)| rest);
    argv.split(" ; ignore_errors=").next().unwrap_or(argv).to_owned()
}

/// Splits a line as systemd writes it: blanks separate words, and single or double quotes surround words with blanks.
pub(crate) fn split_words(text: &str) -> Vec<String> {
    let (mut words, mut word, mut quote, mut begun) = (Vec::new(), String::new(), None, false);
    let mut chars = text.chars();
    while let Some(c) = chars.next() {
        match (quote, c) {
            (Some(q), c) if c == q => quote = None,
            (None, '"' | '\'') => {
                quote = Some(c);
                begun = true;
            }
            (_, '\\') => word.extend(chars.next()),
            (None, c) if c.is_whitespace() => {
                if begun || !word.is_empty() {
                    words.push(std::mem::take(&mut word));
                }
                begun = false;
            }
            (_, c) => word.push(c),
        }
    }
    if begun || !word.is_empty() {
        words.push(word);
    }
    words
}

/// Parses a duration as `systemctl show` prints it: `1min 30s`, `500ms`. `infinity` gives `None`.
fn systemd_span(text: &str) -> Option<Span> {
    if text.is_empty() || text == "infinity" {
        return None;
    }
    let mut total = Span::ZERO;
    for part in text.split(' ') {
        let split = part.find(|c: char| !c.is_ascii_digit() && c != '.')?;
        let (number, unit) = part.split_at_checked(split)?;
        let number: f64 = number.parse().ok()?;
        let seconds = match unit {
            "us" => 1e-6,
            "ms" => 1e-3,
            "s" => 1.0,
            "min" => 60.0,
            "h" => 3600.0,
            "d" => 86_400.0,
            "w" => 604_800.0,
            _ => return None,
        };
        total = total + Duration::try_from_secs_f64(number * seconds).ok()?.into();
    }
    Some(total)
}

#[cfg(test)]
mod tests {
    use super::*;

    const CAPTURE: &str = "Type=notify\nTimeoutStopUSec=1min 30s\nMainPID=228\nNRestarts=0\nExecStart={ path=/usr/local/bin/k3s ; argv[]=/usr/local/bin/k3s server --kubelet-arg=v=1 ; ignore_errors=no ; start_time=[Mon 2026-11-23 17:11:57 UTC] ; stop_time=[n/a] ; pid=228 ; code=(null) ; status=0/0 }\nEnvironment=A=b \"C=d e\"\nEnvironmentFiles=/etc/default/k3s (ignore_errors=yes)\nEnvironmentFiles=/etc/systemd/system/k3s.service.env (ignore_errors=yes)\nKillMode=process\nActiveState=active\nSubState=running\nActiveEnterTimestampMonotonic=9000000\nInactiveExitTimestampMonotonic=1500000\nInvocationID=dd01\n";

    #[test]
    fn a_capture_of_systemctl_show_is_read() {
        let unit = Unit::parse("k3s.service", CAPTURE);
        assert_eq!(unit.exec, ["/usr/local/bin/k3s", "server", "--kubelet-arg=v=1"]);
        assert_eq!(unit.timeout_stop, Span::seconds(90));
        assert_eq!(unit.environment, ["A=b", "C=d e"]);
        assert_eq!(unit.environment_files, ["/etc/default/k3s", "/etc/systemd/system/k3s.service.env"]);
        assert_eq!(unit.last_start, Some(Span::millis(7500)));
        assert_eq!((unit.main_pid, unit.job, unit.is_down()), (228, 0, false));
        let down = Unit::parse("k3s.service", "ActiveState=failed\nActiveEnterTimestampMonotonic=5\n");
        assert_eq!((down.is_down(), down.last_start), (true, None));
    }

    #[test]
    fn durations_of_systemd_are_read() {
        assert_eq!(systemd_span("1min 30s"), Some(Span::seconds(90)));
        assert_eq!(systemd_span("1h 500ms"), Some(Span::millis(3_600_500)));
        for none in ["infinity", "", "1parsec", "s"] {
            assert_eq!(systemd_span(none), None, "{none}");
        }
    }

    #[test]
    fn the_name_of_a_dependent_unit_keeps_its_escapes() {
        let shown =
            [r#"RequiredBy=a.service "b\\x2dc.mount""#, r"BoundBy=d\x2de.mount", "WantedBy=f.target"].join("\n");
        assert_eq!(Unit::parse("k3s.service", &shown).dependents, ["a.service", r"b\x2dc.mount", r"d\x2de.mount"]);
    }
}
