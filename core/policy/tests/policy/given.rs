use belay_engine::{ClusterEnd, EndState, FollowUp};
use belay_facts::{Digest, K3sVersion, Span};
use belay_plan::Goal;
use belay_policy::{Aftermath, PastRun, UpgradePolicy, line_of, read_policy_file};
use jiff::Timestamp;
use jiff::tz::TimeZoneDatabase;

pub const MANUAL: &str = include_str!("../../../../docs/manual/policy.md");

pub fn policy_of_manual() -> &'static str {
    MANUAL.split("```").find_map(|block| block.strip_prefix("yaml\n")).unwrap()
}

/// The first key of `spec` is in line 4.
pub fn file_with(spec: &str) -> String {
    format!("apiVersion: upgrade.belay/v1alpha1\nkind: UpgradePolicy\nspec:\n  {}\n", spec.replace('\n', "\n  "))
}

pub fn read(text: &str) -> Result<UpgradePolicy, (u64, String)> {
    let spec = read_policy_file(text).map_err(|error| (error.line, error.why))?;
    UpgradePolicy::of_spec(&spec, &TimeZoneDatabase::bundled()).map_err(|wrong| (line_of(text, wrong.field), wrong.why))
}

pub fn at(text: &str) -> Timestamp {
    text.parse().unwrap()
}

pub fn tag(version: &str) -> K3sVersion {
    format!("v{version}+k3s1").parse().unwrap()
}

/// An upgrade that has committed on this day of January 2027, at midnight.
pub fn upgrade(to: &str, day: u8) -> PastRun {
    PastRun {
        id: format!("run-{day}"),
        goal: Goal::Upgrade,
        from: tag(to),
        to: tag(to),
        end: Some(ClusterEnd::Whole(EndState::Committed)),
        needs_human: false,
        gave_up: None,
        failure: None,
        allowance: None,
        binaries: [("amd64".to_owned(), Digest::of(to.as_bytes()))].into(),
        is_regular: false,
        has_add_ons: None,
        left_unhealthy: None,
        left_changed: Vec::new(),
        aftermath: Aftermath { ended: Some(at(&format!("2027-01-{day:02}T00:00Z"))), ..Aftermath::default() },
        code: None,
    }
}

pub fn got_worse(mut run: PastRun, is_accepted: bool) -> PastRun {
    let found = FollowUp {
        after: Span::seconds(600),
        at: Timestamp::UNIX_EPOCH,
        worse: vec!["K3s restarted (times: 2)".into()],
        noticed: Vec::new(),
        changed: Vec::new(),
        worse_ids: Vec::new(),
    };
    run.aftermath.follow_ups.done = vec![found];
    run.aftermath.accepted = vec![if is_accepted { "K3s restarted (times: 1)" } else { "A site is slow" }.into()];
    run
}
