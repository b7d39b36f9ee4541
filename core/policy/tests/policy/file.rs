use belay_policy::{read_policy_file, write_policy_file};
use jiff::civil::date;
use proptest::prelude::*;

use crate::given::{file_with, policy_of_manual, read};

#[test]
fn an_error_has_its_line_and_its_cure() {
    let window =
        |keys: &str| format!("channel: stable\nwindow:\n  startTime: '02:00'\n  {}", keys.replace('\n', "\n  "));
    let with = |keys: &str| format!("channel: stable\n{keys}");
    for (spec, line, cure) in [
        (with("minimumAg: 7d"), 5, "minimumAge"),
        (with("mirror: https://example.com"), 5, "does not know the key `mirror`"),
        ("channel:\u{a0}stable".into(), 4, "no-break space"),
        (window("endTime: ~"), 7, "needs a value"),
        (with("window:\n#  startTime: '02:00'"), 5, "`window` needs a value"),
        (with("approval:"), 5, "`approval` needs a value"),
        (window("endTime: '05:00'\ndays:"), 8, "`days` needs a value"),
        (with("minimumAge: 367d"), 5, "the maximum is 366 days"),
        (with("minimumAge: 7"), 5, "such as 90s"),
        (with("minimumAge: 1M"), 5, "such as 90s"),
        (with("soak: -5s"), 5, "such as 90s"),
        (with("drain: true"), 5, "specify a drain timeout"),
        (with("restart: all"), 5, "specify none, operators, or Deployments"),
        (with("rollbackMode: never"), 5, "specify binary-only or restore-datastore"),
        (with("atOnce: 120%"), 5, "from 1% to 100%"),
        (with("publishAfter: 3"), 5, "such as 90s"),
        (with("version: v1.36.5+k3s1"), 5, "remove one"),
        (with("backupTo: backups"), 5, "absolute path"),
        (
            with("freeze:\n- {from: 2026-01-01, to: 2026-01-01}\n- {from: 2026-12-20, to: 2026-01-06}"),
            7,
            "correct the year",
        ),
        (with("freeze: [{from: 26-12-20, to: 27-01-06}]"), 5, "such as 2026-12-20"),
        (with(&format!("freeze:{}", "\n- {from: 2026-01-01, to: 2026-01-01}".repeat(101))), 106, "at most 100"),
        ("channel: https://example.com/stable".into(), 4, "/etc/default/belay"),
        ("version: stable".into(), 4, "use `channel`"),
        ("approval: true".into(), 3, "add `channel: stable`"),
        (window("endTime: '02:00'"), 7, "never opens"),
        (window("endTime: '02:10'"), 7, "every 15 minutes"),
        (with("window: {startTime: '02:01', endTime: '02:29'}"), 5, "a full quarter hour"),
        (window("endTime: '25:00'"), 7, "such as \"02:00\""),
        (window("endTime: '05:00'\ndays: []"), 8, "never opens"),
        (window("endTime: '05:00'\ndays: [s]"), 8, "use mon"),
        (window("endTime: '05:00'\ntimezone: UTC"), 8, "timeZone"),
        (window("endTime: '05:00'\ntimeZone: Berlin"), 8, "Europe/Berlin"),
    ] {
        let (at, why) = read(&file_with(&spec)).unwrap_err();
        assert!(at == line && why.contains(cure), "{spec}\nline {at}: {why}");
    }
    assert_eq!(read(&policy_of_manual().replace("UpgradePolicy", "Plan")).unwrap_err().0, 2);
    assert_eq!(read("\n").unwrap_err().1, "the file is empty");
}

#[test]
fn other_spellings_mean_the_same() {
    let clean = policy_of_manual();
    for (usual, others) in [
        ("stable", &["Stable", "' stable '"][..]),
        ("7d", &["7D", "7 days", "1w", "168h0m0s"]),
        ("[sat, sun]", &["[Saturday, SUN]", "[sa, su]", "[6, 0]"]),
        ("\"02:00\"", &["02:00", "2:00", "'02:00:00'", "2am", "2:00 AM", "2"]),
        ("Europe/Berlin", &["europe/berlin"]),
        ("2027-01-06", &["2027-1-6", "'2027-01-06T00:00:00Z'"]),
        ("false", &["False", "no"]),
        ("\n", &["\r\n", "  \n\n"]),
    ] {
        assert!(clean.contains(usual));
        for other in others {
            assert_eq!(read(&clean.replace(usual, other)), Ok(read(clean).unwrap()), "{other}");
        }
    }
}

#[test]
fn empty_lists_and_lists_without_brackets_are_read() {
    let with = |days, more| {
        read(&file_with(&format!("channel: stable\nwindow: {{days: {days}, startTime: 2, endTime: 5}}\n{more}")))
            .unwrap()
    };
    assert_eq!(with("saturday", "freeze:\naccept:\nwithout:"), with("[sat]", ""));
    assert_eq!(with("'sat, sun'", ""), with("[sat, sun]", ""));
    assert_eq!(with("6", "without: Till-1").upgrade_options(date(2027, 1, 1)), ["--without=till-1"]);
}

#[test]
fn options_stay_one_word_and_an_acceptance_ends_after_its_day() {
    let policy =
        read(&file_with("channel: stable\nsoak: 5m\nbackupTo: /a --mirror=b\naccept: ['r=x@2027-01-01']")).unwrap();
    assert_eq!(
        policy.upgrade_options(date(2027, 1, 1)),
        ["--accept=r=x@2027-01-01", "--soak=300s", "--backup-to=/a --mirror=b"]
    );
    assert_eq!(policy.upgrade_options(date(2027, 1, 2)), ["--soak=300s", "--backup-to=/a --mirror=b"]);
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 2_000, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn a_mistyped_policy_is_refused_with_a_line_or_can_be_written_again(
        place in 0..policy_of_manual().len() - 3,
        cut in 0..3_usize,
        typed in "[ -~\né]{0,3}",
    ) {
        let mut text = policy_of_manual().to_owned();
        text.replace_range(place..place + cut, &typed);
        match read(&text) {
            Ok(policy) => prop_assert_eq!(read(&write_policy_file(&read_policy_file(&text).unwrap())), Ok(policy)),
            Err((line, _)) => prop_assert!((1..=text.lines().count() as u64 + 1).contains(&line)),
        }
    }
}
