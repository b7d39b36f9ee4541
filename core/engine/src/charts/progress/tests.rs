use super::*;

/// A job that pauses after its last failure.
fn job(name: &str, failures: u32) -> ChartJob {
    ChartJob { name: name.to_owned(), failures, given_up: false, waits: "CrashLoopBackOff".to_owned() }
}

fn skipped(name: &str, uid: &str) -> ChartState {
    let (unapplied, ended_job) = (Some("Helm has version 39".to_owned()), Some(uid.to_owned()));
    ChartState { job: name.to_owned(), is_on_servers: true, unapplied, ended_job, ..ChartState::default() }
}

struct Gate {
    memory: ChartGate,
    now: Duration,
    before: Vec<ChartJob>,
}

impl Gate {
    fn after(before: &[ChartJob]) -> Self {
        Self { memory: ChartGate::default(), now: Duration::ZERO, before: before.to_vec() }
    }

    /// Such as `traefik-crd Works, traefik Fails`.
    fn sees(&mut self, jobs: &[ChartJob], charts: &[ChartState]) -> String {
        let of_k3s = vec!["traefik".to_owned(), "traefik-crd".to_owned()];
        let reading = ChartReading {
            charts: charts.to_vec(),
            jobs: jobs.to_vec(),
            before: self.before.clone(),
            of_k3s,
            is_all: true,
            has_excused: false,
        };
        let word = |(name, progress)| format!("{name} {progress:?}").split('(').next().unwrap().to_owned();
        self.memory.judge_charts(&reading, self.now).into_iter().map(word).collect::<Vec<_>>().join(", ")
    }
}

#[test]
fn a_job_that_fails_twice_fails_and_after_the_longest_pause_once_is_enough() {
    let mut gate = Gate::after(&[]);
    assert_eq!(
        gate.sees(&[job("a", 1), job("b", 1), job("c", 0), job("traefik", 0)], &[]),
        "a Works, b Works, c Works, traefik Works"
    );
    assert_eq!(gate.sees(&[job("a", 3), job("b", 2)], &[]), "a Fails, b Works");
    gate.now += JOB_PATIENCE;
    assert_eq!(gate.sees(&[job("b", 2), job("c", 0), job("traefik", 0)], &[]), "b Fails, c Late, traefik Stuck");
    assert_eq!(gate.sees(&[], &[]), "");
}

#[test]
fn failed_revisions_count_although_each_job_is_new() {
    let retried =
        |failed: &[u64]| ChartState { job: "a".into(), failed_revisions: failed.to_vec(), ..ChartState::default() };
    let mut gate = Gate::after(&[]);
    let seen = [&[2, 3][..], &[2, 3, 4], &[2, 3, 4, 5]].map(|failed| gate.sees(&[job("a", 0)], &[retried(failed)]));
    assert_eq!(seen, ["a Works", "a Works", "a Wrong"]);
    assert_eq!(gate.sees(&[], &[retried(&[])]), "");
    let waiting = gate.sees(&[job("a", 0), job("traefik-crd", 0)], &[retried(&[7, 8])]);
    assert_eq!(waiting, "traefik-crd Works, a Works");
}

#[test]
fn the_failures_of_a_job_that_k3s_made_anew_are_counted_from_0() {
    let mut gate = Gate::after(&[]);
    assert_eq!(
        [5, 0, 1, 2].map(|failures| gate.sees(&[job("a", failures)], &[])),
        ["a Works", "a Works", "a Works", "a Fails"]
    );
}

#[test]
fn a_job_that_failed_before_may_go_on_failing_and_one_that_was_only_unfinished_may_not() {
    let mut gate = Gate::after(&[job("grafana", 40), job("slow", 0)]);
    assert_eq!(gate.sees(&[job("grafana", 40), job("slow", 0)], &[]), "");
    let given_up = ChartJob { given_up: true, ..job("traefik", 0) };
    assert_eq!(gate.sees(&[job("grafana", 44), job("slow", 2), given_up], &[]), "slow Fails, traefik Fails");
}

#[test]
fn only_the_attempts_count_that_began_after_the_definitions_were_there() {
    let mut gate = Gate::after(&[]);
    assert_eq!(gate.sees(&[job("traefik", 0)], &[skipped("traefik-crd", "1")]), "traefik-crd Skipped, traefik Works");
    gate.now += JOB_PATIENCE - Duration::from_secs(1);
    assert_eq!(gate.sees(&[job("traefik", 4), job("traefik-crd", 0)], &[]), "traefik-crd Works, traefik Works");
    assert_eq!(gate.sees(&[ChartJob { waits: String::new(), ..job("traefik", 4) }], &[]), "traefik Works");
    gate.now += Duration::from_secs(300);
    assert_eq!(
        [5, 6, 7].map(|failures| gate.sees(&[job("traefik", failures)], &[])),
        ["traefik Works", "traefik Works", "traefik Fails"]
    );
}

#[test]
fn definitions_that_fail_have_no_excuse_in_the_chart_that_needs_them() {
    let mut gate = Gate::after(&[]);
    gate.sees(&[job("traefik", 0), job("traefik-crd", 0)], &[]);
    assert_eq!(gate.sees(&[job("traefik", 2), job("traefik-crd", 2)], &[]), "traefik-crd Fails, traefik Works");
}

#[test]
fn a_job_that_ended_without_applying_its_chart_runs_again_twice_and_after_its_definitions() {
    let mut gate = Gate::after(&[]);
    assert_eq!(
        gate.sees(&[], &[skipped("traefik", "1"), skipped("traefik-crd", "9")]),
        "traefik-crd Skipped, traefik Works"
    );
    for uid in ["1", "2"] {
        assert_eq!(gate.sees(&[], &[skipped("traefik", uid)]), "traefik Skipped");
        gate.memory.note_repeat(&skipped("traefik", uid), gate.now);
        assert_eq!(gate.sees(&[], &[skipped("traefik", uid)]), "traefik Works", "the cache still has the deleted job");
    }
    assert_eq!(gate.sees(&[], &[skipped("traefik", "3")]), "traefik Wrong");
    assert_eq!(gate.sees(&[], &[ChartState { unapplied: None, ..skipped("traefik", "3") }]), "");
}

#[test]
fn a_bad_record_has_a_minute_and_its_job_never_runs_again() {
    let (mut gate, failed) =
        (Gate::after(&[]), [ChartState { bad_record: Some("failed".into()), ..skipped("traefik", "1") }]);
    assert_eq!(gate.sees(&[], &failed), "traefik Works");
    gate.now += RECORD_PATIENCE;
    assert_eq!(gate.sees(&[], &failed), "traefik Wrong");
}

#[test]
fn an_upgrade_that_k3s_has_interrupted_runs_again_unless_the_chart_is_a_users() {
    let pending = |name| ChartState { bad_record: Some(INTERRUPTED.into()), unapplied: None, ..skipped(name, "1") };
    let (mut gate, charts) =
        (Gate::after(&[]), [ChartState { is_on_servers: false, ..pending("shop") }, pending("traefik")]);
    assert_eq!(gate.sees(&[], &charts), "shop Works, traefik Works");
    gate.now += RECORD_PATIENCE;
    assert_eq!(gate.sees(&[], &charts), "shop Wrong, traefik Skipped");
}
