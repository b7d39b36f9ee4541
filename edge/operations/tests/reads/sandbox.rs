//! Gives a test its own network, `/etc`, `/run`, `/var/lib` and `/mnt`, so that it cannot touch the machine.

use std::io::Write as _;
use std::process::Command;
use std::sync::LazyLock;

const INSIDE: &str = "BELAY_TEST_SANDBOX";
/// `./dev test` sets this variable, so that a broken sandbox cannot make it pass.
const REQUIRED: &str = "BELAY_SKIP_NOTHING";
pub const MIRROR: &str = "/var/lib/mirror";

/// Without `quickack`, a delayed ACK would take 40 real milliseconds, in which minutes of virtual time pass.
const SETUP: &str = r#"set -e
PATH=$PATH:/usr/sbin:/sbin
ip link set lo up
ip route change local 127.0.0.0/8 dev lo table local proto kernel scope host src 127.0.0.1 quickack 1
for dir in /run /var/lib /mnt /etc; do mount -t tmpfs -o mode=0755 none $dir; done
PATH=/nowhere exec "$@""#;

/// Why this machine cannot create the sandbox, if it cannot.
static OBSTACLE: LazyLock<Option<String>> = LazyLock::new(|| match unshare().arg("/bin/true").output() {
    Ok(output) if output.status.success() => None,
    Ok(output) => Some(String::from_utf8_lossy(&output.stderr).trim().to_owned()),
    Err(error) => Some(format!("unshare: {error}")),
});

/// A command that runs its further arguments in the sandbox. An ordinary user becomes root in a user namespace.
fn unshare() -> Command {
    let mut command = Command::new("unshare");
    if !rustix::process::geteuid().is_root() {
        command.args(["--user", "--map-root-user"]);
    }
    command.args(["--net", "--mount", "sh", "-c", SETUP, "sh"]);
    command
}

/// Starts the calling test again in the sandbox, and runs `test` there. Skips the test if there can be no sandbox.
pub fn in_sandbox(test: impl FnOnce()) {
    if std::env::var_os(INSIDE).is_some() {
        return test();
    }
    let name = std::thread::current().name().unwrap().to_owned();
    if let Some(obstacle) = &*OBSTACLE {
        assert!(std::env::var_os(REQUIRED).is_none(), "could not create the sandbox: {obstacle}");
        // `eprintln!` would be hidden, because the test passes.
        let line = format!("skipped {name}: it needs user namespaces and iproute2 ({obstacle})\n");
        std::io::stderr().write_all(line.as_bytes()).unwrap();
        return;
    }
    let output = unshare()
        .arg(std::env::current_exe().unwrap())
        .args(["--exact", &name, "--include-ignored", "--nocapture"])
        .envs([INSIDE, "BELAY_FEW_PROBES", "BELAY_SHORT_DEADLINES", "BELAY_NO_FOLLOW_UP"].map(|name| (name, "1")))
        .envs([("BELAY_MIRROR", MIRROR), ("BELAY_WITNESS", "none")])
        .envs(name.starts_with("dead_share").then_some(("BELAY_SHARE_TIMEOUT_MS", "2000")))
        // The stack of a main thread. Unoptimised futures need more than the 2 MiB of a test.
        .env("RUST_MIN_STACK", (8 << 20).to_string())
        .output()
        .unwrap();
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    // `./dev test` would count the inner summary as a second test.
    let lines = text.lines().filter(|line| !line.is_empty() && !line.starts_with("test ") && *line != "running 1 test");
    lines.for_each(|line| println!("{line}"));
    assert!(output.status.success() && text.contains(" 1 passed"), "the test failed in its sandbox");
}
