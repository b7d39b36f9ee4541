//! Evaluates the `kubeVersion` of a chart as Helm does. `tests/golden/kube-versions.tsv` has Helm's own answers.
//!
//! The crate `semver` follows Cargo: it has neither `||` nor `!=`, needs commas, and reads `1.30` as `^1.30`.

use std::cmp::Ordering;

use belay_facts::K3sVersion;

/// A range such as `>= 1.30.0-0 < 1.36.0-0 || 1.37.x`.
#[derive(Clone, Debug)]
pub struct KubeVersionRange {
    /// A version must meet all conditions of one alternative.
    alternatives: Vec<Vec<(Operator, Pattern)>>,
}

#[derive(Clone, Copy, Debug)]
enum Operator {
    Equal,
    NotEqual,
    Above,
    AtLeast,
    Below,
    AtMost,
    SameMinor,
    SameMajor,
}

/// A version whose last numbers may be missing or wildcards.
#[derive(Clone, Debug)]
struct Pattern {
    /// Omitted numbers are 0.
    numbers: [u64; 3],
    /// How many numbers were written before the first wildcard: 2 for `1.35` and for `1.35.x`.
    given: usize,
    stage: Stage,
}

/// The derived ordering of this type and the next one matches semantic versioning.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Stage {
    PreRelease(Vec<Identifier>),
    Release,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Identifier {
    Number(u64),
    Text(String),
}

impl KubeVersionRange {
    /// `None` if Helm would reject the text, and for some odd spellings of `A - B`.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let mut alternatives = Vec::new();
        for alternative in text.split("||") {
            // Helm reads `1.2||1.3 - 1.4` as one hyphen range.
            if !alternatives.is_empty() && alternative.contains(" - ") && !alternative.starts_with(' ') {
                return None;
            }
            let parts: Vec<_> = alternative.split(',').map(conditions).collect::<Option<_>>()?;
            alternatives.push(parts.into_iter().flatten().collect());
        }
        Some(Self { alternatives })
    }

    /// Whether Helm installs the chart on a server of this version. Helm takes the server's `gitVersion` as it is: `+k3s1`
    /// has no effect, and a release candidate meets only an alternative that names some pre-release, as `-0` does.
    #[must_use]
    pub fn admits(&self, version: &K3sVersion) -> bool {
        let Some(version) = Pattern::parse(&version.tag()) else { return false };
        self.alternatives.iter().any(|all| {
            (version.stage == Stage::Release || all.iter().any(|(_, pattern)| pattern.stage != Stage::Release))
                && all.iter().all(|(operator, pattern)| operator.holds(&version, pattern))
        })
    }
}

/// Reads conditions that are separated by spaces. There must be at least one.
fn conditions(text: &str) -> Option<Vec<(Operator, Pattern)>> {
    let mut found = Vec::new();
    let mut words = text.split_ascii_whitespace().peekable();
    while let Some(word) = words.next() {
        let rest = word.trim_start_matches(['<', '>', '=', '!', '~', '^']);
        let sign = word.strip_suffix(rest)?;
        let pattern = Pattern::parse(if rest.is_empty() { words.next()? } else { rest })?;
        if words.next_if_eq(&"-").is_none() {
            found.push((Operator::parse(sign)?, pattern));
        } else if sign.is_empty() && found.is_empty() {
            found.extend([(Operator::AtLeast, pattern), (Operator::AtMost, Pattern::parse(words.next()?)?)]);
        } else {
            return None;
        }
    }
    (!found.is_empty()).then_some(found)
}

impl Operator {
    fn parse(sign: &str) -> Option<Self> {
        Some(match sign {
            "" | "=" => Self::Equal,
            "!=" => Self::NotEqual,
            ">" => Self::Above,
            ">=" | "=>" => Self::AtLeast,
            "<" => Self::Below,
            "<=" | "=<" => Self::AtMost,
            "~" | "~>" => Self::SameMinor,
            "^" => Self::SameMajor,
            _ => return None,
        })
    }

    /// The major of `version` is never 0, for which `^` would have further rules.
    fn holds(self, version: &Pattern, pattern: &Pattern) -> bool {
        let compare_first =
            |count: usize| -> Ordering { version.numbers.iter().take(count).cmp(pattern.numbers.iter().take(count)) };
        let exact_order = compare_first(3).then_with(|| version.stage.cmp(&pattern.stage));
        // `1.35` matches all its patch releases: 1.35.9 is neither greater than it nor different from it.
        let wildcard_order = if matches!(pattern.given, 1 | 2) { compare_first(pattern.given) } else { exact_order };
        match self {
            Self::Below => exact_order.is_lt(),
            Self::AtLeast => exact_order.is_ge(),
            Self::Above => wildcard_order.is_gt(),
            Self::AtMost => wildcard_order.is_le(),
            Self::NotEqual => wildcard_order.is_ne() || (pattern.given == 2 && version.stage != pattern.stage),
            Self::Equal => {
                exact_order.is_ge()
                    && compare_first(pattern.given).is_eq()
                    && (pattern.given < 3 || exact_order.is_eq())
            }
            // Helm treats this pattern as a wildcard.
            Self::SameMinor if pattern.given == 3 && pattern.numbers == [0; 3] => true,
            Self::SameMinor => exact_order.is_ge() && compare_first(pattern.given.min(2)).is_eq(),
            Self::SameMajor => exact_order.is_ge() && compare_first(1).is_eq(),
        }
    }
}

impl Pattern {
    fn parse(text: &str) -> Option<Self> {
        let text = text.strip_prefix('v').unwrap_or(text);
        let text = match text.split_once('+') {
            Some((before, build)) => build.split('.').all(is_identifier).then_some(before)?,
            None => text,
        };
        let (text, stage) = match text.split_once('-') {
            Some((before, pre)) => {
                (before, Stage::PreRelease(pre.split('.').map(Identifier::parse).collect::<Option<_>>()?))
            }
            None => (text, Stage::Release),
        };
        let is_wildcard = |part: &str| matches!(part, "x" | "X" | "*");
        if text.split('.').count() > 3 || !text.split('.').all(|part| is_wildcard(part) || is_number(part)) {
            return None;
        }
        let (mut numbers, mut given) = ([0_u64; 3], 0);
        for (number, part) in numbers.iter_mut().zip(text.split('.').take_while(|part| !is_wildcard(part))) {
            *number = part.parse().ok()?;
            given += 1;
        }
        Some(Self { numbers, given, stage })
    }
}

impl Identifier {
    fn parse(text: &str) -> Option<Self> {
        if !is_number(text) {
            return is_identifier(text).then(|| Self::Text(text.to_owned()));
        }
        let has_leading_zero = text != "0" && text.starts_with('0');
        if has_leading_zero { None } else { text.parse().ok().map(Self::Number) }
    }
}

fn is_number(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

fn is_identifier(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
}
