//! Derives a rating from a CVSS 3 vector, for records that do not state their severity.

use super::rating::Rating;

/// The formula of the base score is in section 7.1 of the specification of CVSS 3.1. `None` for other versions.
pub(super) fn rating(vector: &str) -> Option<Rating> {
    let metrics = vector.strip_prefix("CVSS:3.")?;
    let letter = |name: &str| metrics.split('/').find_map(|metric| metric.strip_prefix(name)?.strip_prefix(':'));
    let weight = |name: &str, weights: &[(&str, f64)]| {
        weights.iter().find(|(value, _)| Some(*value) == letter(name)).map(|(_, weight)| *weight)
    };
    let changes_scope = letter("S")? == "C";
    let (low, high) = if changes_scope { (0.68, 0.5) } else { (0.62, 0.27) };
    let exploitability = 8.22
        * weight("AV", &[("N", 0.85), ("A", 0.62), ("L", 0.55), ("P", 0.2)])?
        * weight("AC", &[("L", 0.77), ("H", 0.44)])?
        * weight("PR", &[("N", 0.85), ("L", low), ("H", high)])?
        * weight("UI", &[("N", 0.85), ("R", 0.62)])?;
    let unaffected_share = |name| weight(name, &[("H", 0.44), ("L", 0.78), ("N", 1.0)]);
    let impact_sub_score = 1.0 - unaffected_share("C")? * unaffected_share("I")? * unaffected_share("A")?;
    let impact = if changes_scope {
        7.52 * (impact_sub_score - 0.029) - 3.25 * (impact_sub_score - 0.02).powi(15)
    } else {
        6.42 * impact_sub_score
    };
    let score = if impact <= 0.0 { 0.0 } else { (impact + exploitability) * if changes_scope { 1.08 } else { 1.0 } };
    // A score is rounded up to tenths, and the ratings begin at 4.0, 7.0 and 9.0.
    let thresholds = [(8.9, Rating::Critical), (6.9, Rating::High), (3.9, Rating::Moderate)];
    Some(thresholds.into_iter().find(|(limit, _)| score > *limit).map_or(Rating::Low, |(_, rating)| rating))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn vectors_get_the_rating_of_their_published_score() {
        for (vector, expected) in [
            ("CVSS:3.1/AV:N/AC:L/PR:L/UI:N/S:C/C:H/I:H/A:H", Some(Rating::Critical)),
            ("CVSS:3.1/AV:N/AC:L/PR:L/UI:N/S:U/C:H/I:H/A:H", Some(Rating::High)),
            ("CVSS:3.1/AV:L/AC:L/PR:H/UI:R/S:U/C:N/I:H/A:H", Some(Rating::Moderate)),
            ("CVSS:3.0/AV:N/AC:L/PR:H/UI:N/S:U/C:L/I:N/A:N", Some(Rating::Low)),
            ("CVSS:3.1/AV:N", None),
            ("CVSS:4.0/AV:N/AC:L/AT:N/PR:N/UI:N/VC:H/VI:H/VA:H/SC:N/SI:N/SA:N", None),
        ] {
            assert_eq!(rating(vector), expected, "{vector}");
        }
    }
}
