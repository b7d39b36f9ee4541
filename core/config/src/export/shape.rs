//! What harmless values and names look like. A secret that was pasted into the wrong line rarely looks like that.

use std::net::IpAddr;

#[derive(Clone, Copy, Debug)]
pub(super) enum Shape {
    Switch,
    /// Numbers with their units, such as `110`, `5m30s` or `30000-32767`, and cron schedules.
    Amount,
    /// Comma-separated IP addresses and networks.
    Networks,
    /// Comma-separated hostnames, other names and paths. A space or `=` is not allowed, because a misplaced quote can append the next
    /// flag to a value.
    Words,
    /// Comma-separated `name=value` and `name<value` pairs, and taints.
    Pairs,
    /// Space-separated unit names and paths.
    Units,
    /// `https://host:port`. Credentials, a query and a path are not allowed, because they can contain a secret.
    Address,
}

impl Shape {
    pub(super) fn fits(self, value: &str) -> bool {
        match self {
            _ if value.is_empty() => true,
            Self::Switch => matches!(value, "true" | "false" | "0" | "1"),
            Self::Amount => value == "infinity" || value.len() <= 24 && is_amount(value),
            Self::Networks => value.split(',').all(is_network),
            Self::Words => value.split(',').all(|part| is_network(part) || are_words(part.trim())),
            Self::Pairs => {
                let effects = [":NoSchedule", ":PreferNoSchedule", ":NoExecute"];
                let pairs = effects.iter().find_map(|effect| value.strip_suffix(effect)).unwrap_or(value);
                pairs.split([',', '=', '<']).all(are_words)
            }
            Self::Units => value.split(' ').all(|unit| unit.contains(['.', '/']) && are_words(unit)),
            Self::Address => {
                let address = value.strip_prefix("https://").or_else(|| value.strip_prefix("http://")).unwrap_or(value);
                let address = address.strip_suffix('/').unwrap_or(address);
                is_host(address.strip_suffix("/v2").unwrap_or(address))
            }
        }
    }
}

fn is_amount(value: &str) -> bool {
    let is_unit = |unit: &str| ["", "ms", "s", "m", "min", "h", "d", "K", "M", "G", "Ki", "Mi", "Gi"].contains(&unit);
    value.split(|c: char| c.is_ascii_digit() || " .,*/%-".contains(c)).all(is_unit)
}

fn is_network(text: &str) -> bool {
    let (address, bits) = text.trim().split_once('/').unwrap_or((text.trim(), "0"));
    address.parse::<IpAddr>().is_ok() && bits.parse::<u8>().is_ok()
}

/// A host with or without a port.
pub(super) fn is_host(text: &str) -> bool {
    let host = text.rsplit_once(':').filter(|(_, port)| port.parse::<u16>().is_ok()).map_or(text, |(host, _)| host);
    host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok() || host.split(['.', '-', '*']).all(is_word)
}

fn are_words(text: &str) -> bool {
    text.strip_prefix("unix://").unwrap_or(text).split(|c| "./_%*-".contains(c)).all(is_word)
}

/// Matches letters followed by an optional number, or a string as short as `k3s`. Random strings mix letters, digits and case more.
fn is_word(word: &str) -> bool {
    let letters = word.trim_end_matches(|c: char| c.is_ascii_digit());
    let is_number_short = word.len().saturating_sub(letters.len()) <= 5;
    let mut parts = letters.split(|c: char| c.is_ascii_uppercase());
    let is_part = |part: &str| part.len() <= 20 && part.bytes().all(|byte| byte.is_ascii_lowercase());
    // `NodeRestriction`, but not `xKqPzRw`.
    let is_spelled = parts.next().is_some_and(is_part) && parts.all(|part| part.len() >= 2 && is_part(part));
    is_short(word) || is_spelled && is_number_short
}

fn is_short(word: &str) -> bool {
    word.len() <= 4 && word.bytes().all(|byte| byte.is_ascii_alphanumeric())
}

/// Whether an unknown key looks like the name of a setting, such as `etcd-s3-folder`.
pub(super) fn is_name(name: &str) -> bool {
    let is_part = |part: &str| is_short(part) || part.len() <= 16 && part.bytes().all(|byte| byte.is_ascii_lowercase());
    name.len() <= 64 && name.starts_with(|c: char| c.is_ascii_lowercase()) && name.split(['-', '_']).all(is_part)
}

/// An underscore is required, because the last line of a base64-encoded key also consists of letters followed by `=`.
pub(super) fn is_variable_name(name: &str) -> bool {
    name.contains('_') && is_name(&name.to_ascii_lowercase())
}

/// Whether this looks like a section or a directive of systemd, such as `ExecStartPre` or `LimitNOFILE`.
pub(super) fn is_directive_name(name: &str) -> bool {
    let stem = name.trim_end_matches(|c: char| c.is_ascii_uppercase());
    let is_letters =
        name.starts_with(|c: char| c.is_ascii_uppercase()) && name.chars().all(|c| c.is_ascii_alphabetic());
    is_letters && name.len() <= 32 && stem.len() >= 4 && is_word(stem)
}
