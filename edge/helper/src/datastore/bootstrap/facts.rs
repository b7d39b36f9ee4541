//! Compares the CAs and keys on disk with the encrypted copy in the datastore (the bootstrap data), as K3s does when it starts.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use belay_facts::{BootstrapFacts, DatastoreKind, DifferingFile, TokenFit};
use serde_json::Value as Json;

use super::{Row, open, row};
use crate::facts::config::Config;
use crate::facts::token;

/// The name that K3s uses for each bootstrap file (`pkg/daemons/config`, ControlRuntimeBootstrap), and its path under `server`.
const FILES: [(&str, &str); 15] = [
    ("ClientCA", "tls/client-ca.crt"),
    ("ClientCAKey", "tls/client-ca.key"),
    ("ETCDPeerCA", "tls/etcd/peer-ca.crt"),
    ("ETCDPeerCAKey", "tls/etcd/peer-ca.key"),
    ("ETCDServerCA", "tls/etcd/server-ca.crt"),
    ("ETCDServerCAKey", "tls/etcd/server-ca.key"),
    ("EncryptionConfig", "cred/encryption-config.json"),
    ("EncryptionHash", "cred/encryption-state.json"),
    ("IPSECKey", "cred/ipsec.psk"),
    ("PasswdFile", "cred/passwd"),
    ("RequestHeaderCA", "tls/request-header-ca.crt"),
    ("RequestHeaderCAKey", "tls/request-header-ca.key"),
    ("ServerCA", "tls/server-ca.crt"),
    ("ServerCAKey", "tls/server-ca.key"),
    ("ServiceKey", "tls/service.key"),
];

/// The files below `server` that all servers of a cluster share, because K3s keeps them in the datastore.
pub(crate) fn shared_files() -> impl Iterator<Item = &'static str> {
    FILES.iter().map(|(_, path)| *path)
}

/// The clock skew, in seconds, that K3s tolerates before it considers a file newer (`systemTimeSkew`).
const TOLERATED_SKEW: i64 = 3;

/// Predicts how the next start treats the rows under [`super::PREFIX`] (K3s `pkg/cluster`, storage.go and bootstrap.go).
///
/// # Errors
/// If the token that the next start would use cannot be read.
pub(crate) fn facts(
    config: &Config,
    server: &Path,
    kind: DatastoreKind,
    rows: &[Row],
) -> Result<BootstrapFacts, &'static str> {
    let token = token::in_effect(config, server)?;
    if rows.is_empty() {
        return Ok(BootstrapFacts { token: TokenFit::Absent, differing: None });
    }
    // An older K3s may have encrypted the row with the full token, or with an empty one. The next start re-encrypts such a row.
    let token = token.trim();
    let candidates = [token::password(token), token, ""];
    let found = candidates.iter().find_map(|&passphrase| {
        let name = row(passphrase);
        rows.iter().find(|(row, _)| *row == name).map(|(_, sealed)| (passphrase, sealed))
    });
    let Some((passphrase, sealed)) = found else {
        return Ok(BootstrapFacts { token: TokenFit::Other, differing: None });
    };
    // An empty row is one that another server is about to fill.
    if sealed.is_empty() {
        return Ok(BootstrapFacts { token: TokenFit::Fits, differing: None });
    }
    let Some(plaintext) = open(passphrase, sealed) else {
        return Ok(BootstrapFacts { token: TokenFit::Other, differing: None });
    };
    let encrypts = config.last("secrets-encryption") == Some("true");
    let differing = if kind.stored_as() == DatastoreKind::Sqlite && is_written_anew(server) {
        Some(Vec::new())
    } else {
        serde_json::from_slice(&plaintext).ok().map(|plaintext| differing(server, &plaintext, encrypts))
    };
    Ok(BootstrapFacts { token: TokenFit::Fits, differing })
}

/// With kine, K3s rewrites all files at startup if one of their directories is empty or missing (`checkCertDirs`).
fn is_written_anew(server: &Path) -> bool {
    ["cred", "tls", "tls/etcd"]
        .iter()
        .any(|dir| fs::read_dir(server.join(dir)).map_or(true, |mut dir| dir.next().is_none()))
}

fn differing(server: &Path, stored: &Json, encrypts: bool) -> Vec<DifferingFile> {
    let known = FILES.iter().filter(|(name, _)| encrypts || !name.starts_with("Encryption"));
    let differing = known.filter_map(|(name, file)| {
        // Before 1.22, only the content was stored, without a timestamp. Such an entry counts as older than any file on disk.
        let stored = stored.get(name)?;
        let (content, stored_at) = match stored.as_str() {
            Some(content) => (content, None),
            None => (
                stored.get("Content")?.as_str()?,
                stored.get("Timestamp").and_then(Json::as_str).and_then(parse_unix_time),
            ),
        };
        let path = server.join(file);
        // K3s recreates a missing file at startup.
        let on_disk = fs::read(&path).ok()?;
        if STANDARD.decode(content).ok()? == on_disk {
            return None;
        }
        let newer = fs::metadata(&path).ok()?.mtime().saturating_sub(stored_at.unwrap_or(0)) >= TOLERATED_SKEW;
        Some(DifferingFile { file: (*file).to_owned(), newer })
    });
    differing.collect()
}

/// Converts a timestamp in Go's JSON format, such as `2026-11-23T17:13:08.123456789+01:00`, to Unix time in seconds.
fn parse_unix_time(text: &str) -> Option<i64> {
    let (date, time) = text.split_once('T')?;
    let numbers = |text: &str, by: char| -> Option<[i64; 3]> {
        let numbers: Option<Vec<i64>> = text.split(by).map(|word| word.parse::<u32>().ok().map(i64::from)).collect();
        numbers?.try_into().ok()
    };
    let [year, month, day] = numbers(date, '-')?;
    let (time, zone) = match time.strip_suffix('Z') {
        Some(time) => (time, 0),
        None => {
            let (time, zone) = time.split_at_checked(time.len().checked_sub(6)?)?;
            let (hours, minutes) = zone.get(1..)?.split_once(':')?;
            let seconds = i64::from(hours.parse::<u8>().ok()?) * 3600 + i64::from(minutes.parse::<u8>().ok()?) * 60;
            (time, if zone.starts_with('-') { -seconds } else { seconds })
        }
    };
    let [hour, minute, second] = numbers(time.split('.').next()?, ':')?;
    if !(1..=12).contains(&month) || !(0..=9999).contains(&year) {
        return None;
    }
    // Count the days since 1970, treating March as the first month of the year.
    let (year, month) = if month > 2 { (year, month - 3) } else { (year - 1, month + 9) };
    let days =
        365 * year + year.div_euclid(4) - year.div_euclid(100) + year.div_euclid(400) + (153 * month + 2) / 5 + day
            - 719_469;
    Some(days * 86_400 + hour * 3600 + minute * 60 + second - zone)
}

#[cfg(test)]
mod tests {
    use super::parse_unix_time;

    #[test]
    fn times_are_read_as_go_writes_them() {
        assert_eq!(parse_unix_time("1970-01-01T00:00:00Z"), Some(0));
        assert_eq!(parse_unix_time("2026-11-23T17:13:08.123456789Z"), Some(1_795_453_988));
        assert_eq!(parse_unix_time("2026-11-23T18:13:08+01:00"), Some(1_795_453_988));
        assert_eq!(parse_unix_time("2026-11-23T16:43:08.5-00:30"), Some(1_795_453_988));
        assert_eq!(parse_unix_time("2024-02-29T00:00:00Z"), Some(1_709_164_800));
        assert_eq!(parse_unix_time("2000-03-01T00:00:00Z"), Some(951_868_800));
        assert_eq!(parse_unix_time("0001-01-01T00:00:00Z"), Some(-62_135_596_800));
        assert!(
            parse_unix_time("9999-12-4294967295T4294967295:4294967295:4294967295+99:99").is_some(),
            "no number of them overflows"
        );
        for none in [
            "",
            "T",
            "2026-11-23",
            "2026-13-01T00:00:00Z",
            "2026-11-23T17:13Z",
            "Tä:00",
            "2026-11-23T1é:00",
            "2026-11-23T99999999999:00:00Z",
        ] {
            assert_eq!(parse_unix_time(none), None, "{none}");
        }
    }
}
