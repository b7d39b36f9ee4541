//! Compares the ranges of charts with the answers of Helm itself.

use belay_checks::KubeVersionRange;
use belay_facts::K3sVersion;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

const ANSWERS: &str = include_str!("../golden/kube-versions.tsv");

fn admits(range: &str, version: &str) -> Option<bool> {
    let version: K3sVersion = version.parse().unwrap();
    KubeVersionRange::parse(range).map(|range| range.admits(&version))
}

#[test]
fn every_pair_has_the_answer_of_helm() {
    let (mut pairs, mut invalid) = (0, 0);
    for line in ANSWERS.lines().filter(|line| !line.starts_with('#')) {
        let columns: Vec<&str> = line.split('\t').collect();
        let answer = admits(columns[0], columns[1]);
        // Helm refuses a chart with an invalid range on every version.
        assert_eq!(answer == Some(true), columns[2] == "yes", "{line}");
        assert!(columns[2] == columns[3] || columns[1].contains("-rc"), "{line}");
        pairs += 1;
        invalid += usize::from(answer.is_none());
    }
    assert_eq!((pairs, invalid), (314, 13));
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn a_range_of_minors_admits_exactly_their_builds(
        low in 28_u32..40, high in 28_u32..40, minor in 28_u32..40, patch in 0_u32..20, k3s in 1_u32..4
    ) {
        let version = format!("v1.{minor}.{patch}+k3s{k3s}");
        let is_inside = (low..=high).contains(&minor);
        for range in [
            format!("1.{low} - 1.{high}"),
            format!(">= 1.{low}.0-0 < 1.{}.0-0", high + 1),
            format!(">1.{}.x,<=v1.{high}", low - 1),
        ] {
            prop_assert_eq!(admits(&range, &version), Some(is_inside), "{}", range);
        }
        prop_assert_eq!(admits(&format!("<1.{low} || >1.{high}"), &version), Some(!is_inside));
    }

    #[test]
    fn any_text_is_refused_or_has_the_same_answer_for_every_k3s_build(text in "[-+<>=!~^|,. xv*0136é]{0,14}") {
        prop_assert_eq!(admits(&text, "v1.36.1+k3s1"), admits(&text, "v1.36.1+k3s3"));
    }
}
