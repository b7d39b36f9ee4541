//! The table of stages. In each lane they begin in this order.

use crate::lab;
use crate::stage::Lane::{Cargo, Fetch, Go, Lab, Spare};
use crate::stage::Proof::{Check, Schedules, Tests};
use crate::stage::Stage;
use crate::stage::When::{All, Always, Quick};

/// Every call of cargo names these. With another selection it would build the dependencies again.
const ONE_BUILD: &str = "--locked --workspace --features belay/crash-points,belay-helper/crash-points";
const WITH_BUGS: &str = "--features belay/mutants,belay-helper/mutants,belay-sim/mutants";
const TEST_WITH_BUGS: &str = "cargo test --locked -p belay-helper -p belay-plan --lib --test mutants \
    --features belay-helper/crash-points,belay-helper/mutants,belay-plan/mutants";
/// One optimised build serves the simulator and the models.
const OPTIMISED_TEST: &str = "cargo test --locked --release -p belay-sim -p belay-engine --features belay-sim/mutants";
/// The first Kubernetes, and the tags that need no other.
const ONE_MINOR: &str = "v1.36.2+k3s1 v1.36.3+k3s1 v1.36.3+k3s2 v1.36.40+k3s1";
const TWO_MINORS: &str = "v1.35.4+k3s1 v1.36.6+k3s1 v1.37.40+k3s1 v1.38.0+k3s1";
const IN_DIST: &str = "-modfile=v1.36/deps.mod -tags v1.36";

/// What the programs and the lab are made of.
const RUST: &[&str] = &[
    "Cargo.",
    "rust-toolchain.toml",
    ".cargo/",
    "release.conf",
    "core/",
    "edge/",
    "face/",
    "docs/auto/crd.yaml",
    "xtask/src/",
    "xtask/Cargo.toml",
    "xtask/scripts/",
];
const BENCH: &[&str] = &["lab/e2e/"];

/// Returns all stages.
pub fn stages(lab_tests: &[lab::Test]) -> Vec<Stage> {
    let of_lab = lab_tests.iter().map(lab::whole_test);
    [builds(), quick(), lab::scenarios(lab_tests), long()].into_iter().flatten().chain(of_lab).collect()
}

/// For bash: a size for `--all` and the shares, and one for `--exhaustive`.
fn size(sample: &str, whole: &str) -> String {
    format!(r#"$([ -n "${{BELAY_LAB_SAMPLE:-}}" ] && echo {sample} || echo {whole})"#)
}

fn builds() -> Vec<Stage> {
    let of_rust = |name, command: &str| Stage::build(name, Cargo, command).reading(RUST);
    let of_bench = |name, lane, command| Stage::build(name, lane, command).reading(BENCH);
    let releases = |name, tags| {
        let command = format!(r#"[ -n "${{BELAY_LAB_RELEASES:-}}" ] || lab/k3s-imitation/build {tags}"#);
        Stage::build(name, Go, &command).reading(&["lab/k3s-imitation/"])
    };
    // Each of these compiles another Kubernetes.
    let unless_sample = |name, tags| {
        let mut stage = releases(name, tags);
        stage.command.insert_str(0, r#"[ -n "${BELAY_LAB_SAMPLE:-}" ] || "#);
        stage
    };
    // One test is named, so that the dependencies get the features that they have in all tests.
    let install = |to, features, programs: [&str; 2]| {
        let (bins, programs) = (programs.join(" --bin "), programs.join(","));
        format!(
            r#"rm -f "$BIN"/{to}/{{{programs}}}; cargo build {ONE_BUILD} {features} --bin {bins} --test program
            install -D -s -t "$BIN/{to}" "$CARGO_TARGET_DIR"/debug/{{{programs}}}"#
        )
    };
    let programs = |to, features| install(to, features, ["belay", "belay-helper"]);
    let with_bugs = format!(
        r#"{}
        install -s "$({TEST_WITH_BUGS} --no-run --message-format json |
            jq -r 'select(.target.name == "belay_helper").executable // empty')" "$BIN/mutants/helper-tests""#,
        programs("mutants", WITH_BUGS)
    );
    vec![
        of_rust("programs", &programs("under-test", "")),
        of_rust("tools", &install("under-test", "", ["belay-sim", "xtask"])),
        of_bench("root", Fetch, "go run -C lab/e2e ./cmd/root"),
        of_bench("root-of-debian-13", Fetch, "go run -C lab/e2e ./cmd/root -debian-13").after(&["root"]),
        of_bench("root-with-databases", Fetch, "go run -C lab/e2e ./cmd/root -databases").after(&["root"]),
        releases("releases", ONE_MINOR),
        of_bench("lab", Go, r#"go build -C lab/e2e -ldflags "-s -w" -o "$BIN/" ./cmd/lab ./cmd/demo"#),
        of_bench("real-releases", Fetch, r#""$BIN/demo" --real --fetch"#).after(&["lab"]),
        of_bench("lab-tests", Go, r#"go test -C lab/e2e -c -vet=off -o "$BIN/lab-tests" ./tests"#),
        // `answer` is the only file in its container image, so it is static.
        of_bench(
            "lab-tools",
            Go,
            r#"cd lab/e2e; go build -o "$BIN/" ./cmd/{busy,check,cluster,compare,gap,oracle,rehearse}
            CGO_ENABLED=0 go build -ldflags "-s -w" -o "$BIN/" ./cmd/answer"#,
        ),
        of_bench("stub", Go, "xtask/scripts/build-stub"),
        releases("releases-of-two-minors", TWO_MINORS),
        unless_sample("releases-of-1.33", "v1.33.10+k3s1 v1.33.13+k3s1"),
        unless_sample("releases-of-1.34", "v1.34.13+k3s1 v1.35.10+k3s1"),
        unless_sample("releases-of-1.37", "v1.37.2+k3s1"),
        of_rust("programs-with-bugs", &with_bugs),
        of_rust("released-programs", "xtask/scripts/build-released 6c6a90c released"),
        of_rust("released-for-clusters", "xtask/scripts/build-released 6013cfd3 released/for-clusters"),
        of_rust("released-encrypting", "xtask/scripts/build-released eb1d5733 released/encrypting"),
        of_rust("released-enrolling", "xtask/scripts/build-released 83a19aaf released/enrolling"),
        of_rust("released-restarting", "xtask/scripts/build-released 85747f3d released/restarting"),
        of_rust("simulator", &format!("{OPTIMISED_TEST} --test clusters --test engine --no-run")),
        of_rust("rust-tests", &cargo_test("--lib --bins --tests --no-run")),
        of_rust("tests-with-bugs", &format!("{TEST_WITH_BUGS} --no-run")),
        of_rust("fuzz-programs", "xtask/scripts/fuzz --build"),
        of_rust("optimised-programs", "./dev build"),
        of_rust("packages", "./dev dist"),
        of_bench("packers", Fetch, "./dev install packers"),
        // The optimised packages take longer to build than all other tests take to run.
        of_rust(
            "package-under-test",
            r#"to=$BELAY_CACHE/package-under-test; rm -rf "$to"
            [ -n "${BELAY_LAB_SAMPLE:-}" ] || exec ./dev dist --out "$to"
            DPKG_DEB_COMPRESSOR_LEVEL=0 "$BIN/under-test/xtask" dist --of "$BIN/under-test" "$to""#,
        )
        .reading(&[RUST, &["README.md", "LICENSE", "ansible/", "docs/", "extras/", "hooks/"]].concat())
        .after(&["programs", "tools", "packers"]),
        // Unoptimised, because the packages have the optimised programs. Cargo takes the crates of one checkout
        // for those of another, so this build has a directory of its own, and keeps only the libraries there.
        of_rust(
            "cargo-install",
            r#"xtask/scripts/copy-libraries "$BELAY_CACHE/target-of-install"; export CARGO_TARGET_DIR=$BELAY_CACHE/target-of-install
            rm -rf "$BELAY_CACHE/installed" "$CARGO_TARGET_DIR"/debug/.fingerprint/belay*; clone=$PWD; cd /
            cargo install --locked --debug --root "$BELAY_CACHE/installed" --git "file://$clone" --rev "$(git -C "$clone" rev-parse HEAD)" belay belay-helper"#,
        ),
        of_bench("qemu-and-kernels", Fetch, "./dev install qemu; go run -C lab/e2e ./cmd/root -kernels")
            .after(&["root-of-debian-13"]),
        of_bench("actionlint", Go, "./dev install actionlint"),
        of_bench("ansible", Fetch, "./dev install ansible"),
        of_bench("monitoring", Fetch, "./dev install monitoring"),
        of_rust("cargo-deny", "./dev install cargo-deny"),
    ]
}

fn cargo_test(which: &str) -> String {
    format!("BELAY_SKIP_NOTHING=1 xtask/scripts/in-memory cargo test {ONE_BUILD} {which}")
}

fn kills(options: &str) -> String {
    format!(r#"xtask/scripts/kill-tests -seed "$BELAY_SEED" {options}"#)
}

fn power_cuts(cuts: &str) -> String {
    format!(r#"xtask/scripts/power-cuts {cuts} "$BELAY_SEED""#)
}

fn quick() -> Vec<Stage> {
    let in_dist = |command: &str, rest: &str| format!("go {command} -C lab/k3s-imitation {IN_DIST} {rest}");
    // Without the features of tests, so that the code is compiled as it ships. Debian's Rust has no clippy.
    let clippy = "if cargo clippy --version; then cargo clippy --locked --workspace --all-targets -- -D warnings
        else echo '--- SKIP: no clippy'; fi";
    let configurations = format!(
        r#"export BELAY_CONFIGURATIONS=$BELAY_CACHE/configurations.jsonl; {} >"$BELAY_CONFIGURATIONS"; {}"#,
        in_dist("run", r#"./face/configurations -seed "$BELAY_SEED""#),
        cargo_test("--test as_k3s_reads -- --ignored")
    );
    let go_units = format!(
        "{}; cd lab/e2e; go list ./... | grep -v '/tests$' | xargs go test -v -vet=off -count=1",
        in_dist("test", "-v -vet=off -count=1 ./face/...")
    );
    let network_share = cargo_test("--lib --test reads -- --ignored copy_backup::tests dead_share");
    // `cargo fmt` does not find the modules that a macro declares.
    let format = "cargo fmt --check; rustfmt --check --edition 2024 core/steps/src/*.rs edge/runner/src/gates/*.rs
        gofmt -l lab | { ! grep .; }; shellcheck dev .ci/run hooks/* xtask/scripts/*
        shellcheck install.sh extras/backup-to-s3 extras/check-alerts edge/operations/src/enrolment/*.sh";
    // Only a long stage builds `fuzz/`, whose lock file must follow each new dependency of a crate.
    let layers = r#"for task in layers writes words; do "$BIN/under-test/xtask" $task; done
        cargo update --workspace --locked --manifest-path fuzz/Cargo.toml"#;
    vec![
        Stage::new(Always, "format", Fetch, Check, format),
        Stage::new(Always, "layers", Cargo, Check, layers).after(&["tools"]),
        Stage::new(Quick, "rust", Cargo, Tests, &cargo_test("--no-fail-fast --lib --bins --tests")),
        Stage::new(Always, "clippy", Cargo, Check, clippy),
        Stage::new(Always, "configurations", Cargo, Tests, &configurations).after(&["releases"]),
        Stage::new(
            Quick,
            "simulation",
            Cargo,
            Schedules,
            r#""$BIN/under-test/belay-sim" --schedules 1000 --seed "$BELAY_SEED""#,
        )
        .after(&["tools"]),
        Stage::new(Quick, "power-cuts", Cargo, Tests, &power_cuts("5")),
        Stage::new(Always, "network-share", Cargo, Tests, &network_share),
        Stage::new(Always, "go", Go, Tests, &go_units),
        Stage::new(Always, "vet", Go, Check, "go vet -C lab/e2e ./..."),
        Stage::new(Quick, "kills", Go, Schedules, &kills("-single -limit 15")).after(&["programs", "stub"]),
    ]
}

fn long() -> Vec<Stage> {
    let of_rust = |name, proof, command: &str| Stage::new(All, name, Cargo, proof, command).reading(RUST);
    let optimised =
        |name, proof, command: &str| Stage { lane: Spare, ..of_rust(name, proof, command) }.after(&["simulator"]);
    let simulate = |name, proof, options: &str| {
        optimised(name, proof, &format!(r#""$CARGO_TARGET_DIR/release/belay-sim" {options}"#))
    };
    let model = format!("{OPTIMISED_TEST} --test engine -- --ignored --nocapture --test-threads 1");
    let clusters = format!(
        "BELAY_SCHEDULES={} BELAY_AGENTS={} {OPTIMISED_TEST} --test clusters -- --nocapture",
        size("2000", "20000"),
        size("100", "500")
    );
    let properties = format!(r#"PROPTEST_RNG_SEED=$BELAY_SEED {}"#, cargo_test("--no-fail-fast --lib --bins --tests"));
    let inventories = format!(
        "PATH=$BELAY_CACHE/ansible/bin:$PATH PROPTEST_RNG_SEED=$BELAY_SEED PROPTEST_CASES={} {}",
        size("20", "200"),
        cargo_test("--lib -- --ignored like_ansible")
    );
    let feature_gates =
        format!("BELAY_GATES={} {}", size("10", "all"), cargo_test("--bins -- --ignored --show-output feature_gates"));
    let failed_reads = format!(
        "BELAY_NEIGHBOUR_RUNS={} BELAY_SWEEP=${{BELAY_SWEEP:-{}}} {}",
        size("15", "250"),
        size("20", "all"),
        cargo_test("--test reads -- --show-output")
    );
    let unit_bugs = format!("xtask/scripts/in-memory {TEST_WITH_BUGS} -- mutants:: a_short_lease");
    let advisories = "if timeout 120 cargo deny fetch db; then cargo deny check advisories
        else echo '--- SKIP: the database of advisories cannot be reached'; fi";
    let stages = vec![
        Stage::new(All, "properties", Spare, Tests, &properties).after(&["rust-tests"]),
        Stage::new(All, "licences", Cargo, Check, "cargo deny check bans licenses sources").after(&["cargo-deny"]),
        Stage::new(All, "advisories", Cargo, Check, advisories).after(&["cargo-deny"]),
        of_rust("fuzz-targets", Check, "xtask/scripts/fuzz --seeds")
            .reading(&[RUST, &["fuzz/"]].concat())
            .after(&["fuzz-programs"]),
        Stage::new(All, "workflows", Go, Check, "actionlint").after(&["actionlint"]),
        Stage::new(All, "ansible-lints", Go, Check, "xtask/scripts/ansible-lints").after(&["ansible"]),
        of_rust("feature-gates", Tests, &feature_gates).after(&["releases", "releases-of-two-minors"]),
        of_rust("inventories", Tests, &inventories).after(&["ansible"]),
        simulate(
            "long-simulation",
            Schedules,
            &format!(r#"--schedules {} --seed "$BELAY_SEED""#, size("10000", "50000")),
        ),
        simulate("bugs-in-the-simulation", Check, "--mutants --schedules 20000"),
        optimised("cluster-simulation", Tests, &clusters),
        of_rust("bugs-in-units", Tests, &unit_bugs).after(&["tests-with-bugs"]),
        optimised("model", Tests, &model),
        of_rust("all-failed-reads", Tests, &failed_reads),
        of_rust("many-power-cuts", Tests, &power_cuts(&size("8", "60"))),
    ];
    [stages, on_the_stand_in()].concat()
}

/// The real programs on the quick stand-in for K3s.
fn on_the_stand_in() -> Vec<Stage> {
    let stub = &["programs", "stub"];
    // Two of these stages fill the processors.
    let killed = |name, options: &str| Stage {
        weight: Lab.width() / 2,
        ..Stage::new(All, name, Lab, Schedules, &kills(&format!("-parallel {} {options}", size("3", "6"))))
            .reading(&[])
            .after(stub)
    };
    let layout = |name, layout| killed(name, &format!("-single -layout {layout} ${{BELAY_LAB_SAMPLE:+-limit 8}}"));
    let begun = |name, folder| killed(name, &format!("-released {} -released-in {folder}", size("some", "each")));
    let mutants = r#"-programs "$BIN/mutants" -mutants all -runs 600 ${BELAY_LAB_SAMPLE:+-limit 2}"#;
    let in_qemu = "go test -C lab/e2e -v -vet=off -count=1 -timeout 3h ./vm/tests";
    let machine = Stage::new(All, "virtual-machine", Lab, Tests, in_qemu).reading(&["hooks/", "lab/e2e/vm/"]);
    vec![
        layout("all-kills", "plain"),
        layout("kills-linked", "linked"),
        layout("kills-mounted", "mounted"),
        layout("kills-endpoint", "endpoint"),
        Stage { needs: vec!["programs-with-bugs", "stub"], ..killed("bugs-in-binaries", mutants) }
            .reading(&["edge/helper/"]),
        killed("needs-a-human", "-traps"),
        killed("faults-in-backups", "-backups ${BELAY_LAB_SAMPLE:+-limit 8}"),
        begun("begun-by-6c6a90c", "released").after(&["released-programs"]),
        begun("begun-by-6013cfd3", "released/for-clusters").after(&["released-for-clusters"]),
        begun("begun-by-eb1d5733", "released/encrypting").after(&["released-encrypting"]),
        begun("begun-by-83a19aaf", "released/enrolling").after(&["released-enrolling"]),
        begun("begun-by-85747f3d", "released/restarting").after(&["released-restarting"]),
        killed("backups-of-6c6a90c", "-backups-of released").after(&["released-programs"]),
        killed("backups-of-6013cfd3", "-backups-of released/for-clusters").after(&["released-for-clusters"]),
        killed("backups-of-eb1d5733", "-backups-of released/encrypting").after(&["released-encrypting"]),
        killed("backups-of-83a19aaf", "-backups-of released/enrolling").after(&["released-enrolling"]),
        killed("backups-of-85747f3d", "-backups-of released/restarting").after(&["released-restarting"]),
        Stage { weight: 18, ..machine }.after(stub).after(&["qemu-and-kernels"]),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::stage::When;

    #[test]
    fn names_are_unique_and_each_need_is_an_earlier_build() {
        let tests = lab::tests(&crate::root()).unwrap();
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
