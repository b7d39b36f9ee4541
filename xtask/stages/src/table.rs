//! The table of stages. In each lane they begin in this order.

use crate::lab;
use crate::stage::Lane::{Cargo, Fetch, Go, Lab};
use crate::stage::Proof::{Check, Schedules, Tests};
use crate::stage::Stage;
use crate::stage::When::{All, Always};

/// Every call of cargo names these. With another selection it would build the dependencies again.
const ONE_BUILD: &str = "--locked --workspace --features belay/crash-points,belay-helper/crash-points";
const WITH_BUGS: &str = "--features belay/mutants,belay-helper/mutants,belay-sim/mutants";
/// The first Kubernetes, and the tags that need no other.
const ONE_MINOR: &str = "v1.36.2+k3s1 v1.36.3+k3s1 v1.36.3+k3s2 v1.36.40+k3s1";
const TWO_MINORS: &str = "v1.35.4+k3s1 v1.36.5+k3s1 v1.37.40+k3s1 v1.38.0+k3s1";
const ALL_MINORS: &str = "v1.33.10+k3s1 v1.33.13+k3s1 v1.34.12+k3s1 v1.35.9+k3s1 v1.37.1+k3s1";
const IN_DIST: &str = "-modfile=v1.36/deps.mod -tags v1.36";

/// Returns all stages. `lab_tests` are the names of the lab's test functions.
pub fn stages(lab_tests: &[String]) -> Vec<Stage> {
    let of_lab = lab_tests.iter().map(|name| lab::whole_test(name));
    [builds(), quick(), lab::scenarios(), long()].into_iter().flatten().chain(of_lab).collect()
}

fn builds() -> Vec<Stage> {
    let releases = |tags| format!(r#"[ -n "${{BELAY_LAB_RELEASES:-}}" ] || lab/dist/build {tags}"#);
    // One test is named, so that the dependencies get the features that they have in all tests.
    let install = |to, features, programs: [&str; 2]| {
        let (bins, programs) = (programs.join(" --bin "), programs.join(","));
        format!(
            r#"rm -f "$BIN"/{to}/{{{programs}}}; cargo build {ONE_BUILD} {features} --bin {bins} --test program
            install -D -s -t "$BIN/{to}" "$CARGO_TARGET_DIR"/debug/{{{programs}}}"#
        )
    };
    let programs = |to, features| install(to, features, ["belay", "belay-helper"]);
    vec![
        Stage::build("programs", Cargo, &programs("under-test", "")),
        Stage::build("tools", Cargo, &install("under-test", "", ["belay-sim", "xtask"])),
        Stage::build("root", Fetch, "go run -C lab/bench ./cmd/root"),
        Stage::build("root-of-debian-13", Fetch, "go run -C lab/bench ./cmd/root -debian-13").after(&["root"]),
        Stage::build("releases", Go, &releases(ONE_MINOR)),
        Stage::build("lab", Go, r#"go build -C lab/bench -ldflags "-s -w" -o "$BIN/" ./cmd/lab ./cmd/demo"#),
        Stage::build("real-releases", Fetch, r#""$BIN/demo" --real --fetch"#).after(&["lab"]),
        Stage::build("lab-tests", Go, r#"go test -C lab/bench -c -vet=off -o "$BIN/lab-tests" ./tests"#),
        // `answer` is the only file in its container image, so it is static.
        Stage::build(
            "lab-tools",
            Go,
            r#"cd lab/bench; go build -o "$BIN/" ./cmd/{busy,check,cluster,gap,oracle,rehearse}
            CGO_ENABLED=0 go build -ldflags "-s -w" -o "$BIN/" ./cmd/answer"#,
        ),
        Stage::build("stub", Go, "xtask/scripts/build-stub"),
        Stage::build("releases-of-two-minors", Go, &releases(TWO_MINORS)),
        Stage::build("releases-of-all-minors", Go, &releases(ALL_MINORS)),
        Stage::build("programs-with-bugs", Cargo, &programs("mutants", WITH_BUGS)),
        Stage::build("released-programs", Cargo, "xtask/scripts/build-released 6c6a90c released"),
        Stage::build("released-for-clusters", Cargo, "xtask/scripts/build-released 6013cfd3 released/for-clusters"),
        Stage::build("released-encrypting", Cargo, "xtask/scripts/build-released eb1d5733 released/encrypting"),
        Stage::build("simulator", Cargo, "cargo build --locked --release -p belay-sim --features mutants"),
        Stage::build("optimised-programs", Cargo, "./dev build"),
        Stage::build("packages", Cargo, "./dev dist"),
        // Unoptimised, so that it fits into a share. The packages have the optimised programs.
        Stage::build(
            "cargo-install",
            Cargo,
            r#"rm -rf "$BELAY_CACHE/installed"; clone=$PWD; cd /
            cargo install --locked --debug --root "$BELAY_CACHE/installed" --git "file://$clone" --rev "$(git -C "$clone" rev-parse HEAD)" belay belay-helper"#,
        ),
        Stage::build("qemu-and-kernels", Fetch, "./dev install qemu; go run -C lab/bench ./cmd/root -kernels")
            .after(&["root-of-debian-13"]),
        Stage::build("ansible", Fetch, "./dev install ansible"),
        Stage::build("monitoring", Fetch, "./dev install monitoring"),
        Stage::build("cargo-deny", Cargo, "./dev install cargo-deny"),
    ]
}

fn cargo_test(which: &str) -> String {
    format!("xtask/scripts/in-memory cargo test {ONE_BUILD} {which}")
}

fn kills(options: &str) -> String {
    format!(r#"xtask/scripts/kill-tests -seed "$BELAY_SEED" {options}"#)
}

fn power_cuts(cuts: u32) -> String {
    format!(r#"xtask/scripts/power-cuts {cuts} "$BELAY_SEED""#)
}

fn quick() -> Vec<Stage> {
    let in_dist = |command: &str, rest: &str| format!("go {command} -C lab/dist {IN_DIST} {rest}");
    // Without the features of tests, so that the code is compiled as it ships. Debian's Rust has no clippy.
    let clippy = "if cargo clippy --version; then cargo clippy --locked --workspace --all-targets -- -D warnings
        else echo '--- SKIP: no clippy'; fi";
    let configurations = format!(
        r#"export BELAY_CONFIGURATIONS=$BELAY_CACHE/configurations.jsonl; {} >"$BELAY_CONFIGURATIONS"; {}"#,
        in_dist("run", r#"./face/configurations -seed "$BELAY_SEED""#),
        cargo_test("--test as_k3s_reads -- --ignored")
    );
    let go_units = format!(
        "{}; cd lab/bench; go list ./... | grep -v '/tests$' | xargs go test -v -vet=off -count=1",
        in_dist("test", "-v -vet=off -count=1 ./face/...")
    );
    let format = "cargo fmt --check; gofmt -l lab | { ! grep .; }; shellcheck dev .ci/run hooks/* xtask/scripts/*";
    let layers = r#"for task in layers writes; do "$BIN/under-test/xtask" $task; done"#;
    vec![
        Stage::new(Always, "format", Fetch, Check, format),
        Stage::new(Always, "layers", Cargo, Check, layers).after(&["tools"]),
        Stage::new(Always, "rust", Cargo, Tests, &cargo_test("--no-fail-fast --lib --bins --tests")),
        Stage::new(Always, "clippy", Cargo, Check, clippy),
        Stage::new(Always, "configurations", Cargo, Tests, &configurations).after(&["releases"]),
        Stage::new(
            Always,
            "simulation",
            Cargo,
            Schedules,
            r#""$BIN/under-test/belay-sim" --schedules 1000 --seed "$BELAY_SEED""#,
        )
        .after(&["tools"]),
        Stage::new(Always, "power-cuts", Cargo, Tests, &power_cuts(5)),
        Stage::new(Always, "network-share", Cargo, Tests, &cargo_test("--lib -- --ignored copy_backup::tests")),
        Stage::new(Always, "go", Go, Tests, &go_units),
        Stage::new(Always, "vet", Go, Check, "go vet -C lab/bench ./..."),
        Stage::new(Always, "kills", Go, Schedules, &kills("-single -limit 15")).after(&["programs", "stub"]),
    ]
}

fn long() -> Vec<Stage> {
    let stub = &["programs", "stub"];
    let simulate = |options| format!(r#""$CARGO_TARGET_DIR/release/belay-sim" {options}"#);
    // A share takes a sample, as the lab's tests do.
    let elsewhere = |layout| kills(&format!("-single -layout {layout} ${{BELAY_LAB_SAMPLE:+-limit 100}}"));
    let model = "cargo test --locked --release -p belay-engine --test engine -- --ignored --nocapture --test-threads 1";
    let clusters = "BELAY_SCHEDULES=20000 BELAY_AGENTS=500 cargo test --locked --release -p belay-sim --features mutants --test clusters -- --nocapture";
    let properties = format!(r#"PROPTEST_RNG_SEED=$BELAY_SEED {}"#, cargo_test("--lib --bins --tests"));
    let inventories = format!(
        "PATH=$BELAY_CACHE/ansible/bin:$PATH PROPTEST_RNG_SEED=$BELAY_SEED {}",
        cargo_test("--lib -- --ignored like_ansible")
    );
    let unit_bugs = cargo_test(&format!("{WITH_BUGS} --lib --test mutants -- mutants:: a_short_lease"));
    let backups_of = |name, folder, build| {
        Stage::new(All, name, Go, Schedules, &kills(&format!("-backups-of {folder}"))).after(stub).after(&[build])
    };
    let in_qemu = "go test -C lab/bench -v -vet=off -count=1 -timeout 3h ./vm/tests";
    let in_backups = kills("-backups ${BELAY_LAB_SAMPLE:+-limit 30}");
    vec![
        Stage::new(All, "properties", Cargo, Tests, &properties),
        Stage::new(All, "licences", Cargo, Check, "cargo deny check bans licenses sources").after(&["cargo-deny"]),
        Stage::new(All, "ansible-lints", Go, Check, "xtask/scripts/ansible-lints").after(&["ansible"]),
        Stage::new(All, "inventories", Cargo, Tests, &inventories).after(&["ansible"]),
        Stage::new(All, "long-simulation", Cargo, Schedules, &simulate(r#"--schedules 50000 --seed "$BELAY_SEED""#))
            .after(&["simulator"]),
        Stage::new(All, "bugs-in-the-simulation", Cargo, Check, &simulate("--mutants --schedules 20000"))
            .after(&["simulator"]),
        Stage::new(All, "cluster-simulation", Cargo, Tests, clusters),
        Stage::new(All, "bugs-in-units", Cargo, Tests, &unit_bugs),
        Stage::new(All, "model", Cargo, Tests, model),
        Stage::new(All, "many-power-cuts", Cargo, Tests, &power_cuts(60)),
        Stage::new(All, "all-kills", Go, Schedules, &elsewhere("plain")).after(stub),
        Stage::new(All, "kills-linked", Go, Schedules, &elsewhere("linked")).after(stub),
        Stage::new(All, "kills-mounted", Go, Schedules, &elsewhere("mounted")).after(stub),
        Stage::new(All, "kills-endpoint", Go, Schedules, &elsewhere("endpoint")).after(stub),
        Stage::new(All, "needs-a-human", Go, Schedules, &kills("-traps")).after(stub),
        Stage::new(
            All,
            "begun-by-a-release",
            Go,
            Schedules,
            &kills(r#"-released "$([ -n "${BELAY_LAB_SAMPLE:-}" ] && echo some || echo each)""#),
        )
        .after(&["programs", "stub", "released-programs"]),
        Stage::new(All, "faults-in-backups", Go, Schedules, &in_backups).after(stub),
        backups_of("backups-of-6c6a90c", "released", "released-programs"),
        backups_of("backups-of-6013cfd3", "released/for-clusters", "released-for-clusters"),
        backups_of("backups-of-eb1d5733", "released/encrypting", "released-encrypting"),
        Stage::new(All, "virtual-machine", Lab, Tests, in_qemu).after(stub).after(&["qemu-and-kernels"]),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::stage::When;

    #[test]
    fn names_are_unique_and_each_need_is_an_earlier_build() {
        let tests = lab::test_names(&crate::root()).unwrap();
        let table = stages(&tests);
        for (place, stage) in table.iter().enumerate() {
            let earlier = &table[..place];
            assert!(earlier.iter().all(|it| it.name != stage.name), "{} stands twice", stage.name);
            for need in &stage.needs {
                assert!(earlier.iter().any(|it| it.name == *need && it.when == When::Needed), "{}: {need}", stage.name);
            }
        }
    }
}
