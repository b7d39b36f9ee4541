//! Gives a test its own network, `/etc`, `/run`, `/var/lib` and `/mnt`, so that it cannot touch the machine.

use std::process::Command;

const INSIDE: &str = "BELAY_TEST_SANDBOX";
pub const MIRROR: &str = "/var/lib/mirror";

/// Without `quickack`, a delayed ACK would take 40 real milliseconds, in which minutes of virtual time pass.
const SETUP: &str = r#"set -e
ip link set lo up
ip route change local 127.0.0.0/8 dev lo table local proto kernel scope host src 127.0.0.1 quickack 1
for dir in /run /var/lib /mnt /etc; do mount -t tmpfs -o mode=0755 none $dir; done
PATH=/nowhere exec "$@""#;

/// Starts the calling test again in the sandbox, and runs `test` there.
pub fn in_sandbox(test: impl FnOnce()) {
    if std::env::var_os(INSIDE).is_some() {
        return test();
    }
    let name = std::thread::current().name().unwrap().to_owned();
    let output = Command::new("unshare")
        .args(["--net", "--mount", "sh", "-c", SETUP, "sh"])
        .arg(std::env::current_exe().unwrap())
        .args(["--exact", &name, "--ignored", "--nocapture"])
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
