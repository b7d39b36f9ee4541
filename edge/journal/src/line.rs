//! The format of one journal line, and how to distinguish a write that a power cut interrupted from damage.

use belay_facts::{Mutant, mutated};
use sha2::{Digest as _, Sha256};

/// The maximum length of the JSON of one record, in bytes.
pub const MAX_RECORD: usize = 8 * 1024 * 1024;

/// The first record has no predecessor and names this hash instead.
pub(crate) const NO_PREVIOUS: &str = "0000000000000000000000000000000000000000000000000000000000000000";

/// What is wrong with a line of a journal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Damage {
    #[error("it is not a well-formed record")]
    Form,
    #[error("it does not have its declared length")]
    Length,
    #[error("its checksum does not match")]
    Checksum,
    #[error("its number does not follow that of the previous record")]
    Sequence,
    #[error("it does not contain the hash of the previous record")]
    Chain,
    #[error("its JSON is not what this reader expects")]
    Json,
}

/// The parts of a line, borrowed from the text of the file.
pub(crate) struct Line<'a> {
    pub seq: u64,
    pub previous: &'a str,
    pub json: &'a str,
}

/// Writes the line of a record, with its newline. The length at its start counts the bytes between the checksum and the
/// newline.
pub(crate) fn render(seq: u64, previous: &str, json: &str) -> String {
    let rest = format!("{seq} {previous} {json}");
    format!("{:06} {:08x} {rest}\n", rest.len(), crc32c::crc32c(rest.as_bytes()))
}

/// Parses a line without its newline, and checks everything that does not depend on other lines.
pub(crate) fn parse(line: &[u8]) -> Result<Line<'_>, Damage> {
    let line = std::str::from_utf8(line).map_err(|_| Damage::Form)?;
    let (length, line) = line.split_once(' ').ok_or(Damage::Form)?;
    let (crc, rest) = line.split_once(' ').ok_or(Damage::Form)?;
    // Accept each number in only one spelling, so that a change of any byte is detected.
    let padded = length.len() == 6 || length.len() > 6 && !length.starts_with('0');
    if !padded || !length.bytes().all(|byte| byte.is_ascii_digit()) {
        return Err(Damage::Form);
    }
    let declared_length: usize = length.parse().map_err(|_| Damage::Form)?;
    if declared_length != rest.len() {
        return Err(Damage::Length);
    }
    let is_lowercase_hex =
        crc.len() == 8 && crc.bytes().all(|byte| byte.is_ascii_digit() || (b'a'..=b'f').contains(&byte));
    let checksum = if is_lowercase_hex { u32::from_str_radix(crc, 16).ok() } else { None };
    if checksum != Some(crc32c::crc32c(rest.as_bytes())) && !mutated(Mutant::IgnoreChecksum) {
        return Err(Damage::Checksum);
    }
    let (seq, rest) = rest.split_once(' ').ok_or(Damage::Form)?;
    let (previous, json) = rest.split_once(' ').ok_or(Damage::Form)?;
    Ok(Line { seq: seq.parse().map_err(|_| Damage::Form)?, previous, json })
}

/// The hash of a line without its newline. The next record contains it.
pub(crate) fn hash(line: &[u8]) -> String {
    let mut text = String::with_capacity(NO_PREVIOUS.len());
    for byte in Sha256::digest(line) {
        for nibble in [byte >> 4, byte & 15] {
            text.push(char::from(if nibble < 10 { b'0' + nibble } else { b'a' + nibble - 10 }));
        }
    }
    text
}

/// Whether a last line without a newline may be the beginning of a record that was never acknowledged. Anything else is
/// damage.
pub(crate) fn is_torn(tail: &[u8]) -> bool {
    // After a power cut, some file systems have the new length of a file but not its data. The file then ends in zeros.
    if tail.iter().all(|&byte| byte == 0) {
        return true;
    }
    let digits = tail.iter().take_while(|byte| byte.is_ascii_digit()).count();
    let Some((length, rest)) = tail.split_at_checked(digits) else { return false };
    if rest.is_empty() {
        return digits <= 8;
    }
    let Some(length) = std::str::from_utf8(length).ok().and_then(|text| text.parse::<usize>().ok()) else {
        return false;
    };
    // The line is `<length> <8 hex> <rest>`. If only its newline is missing, it was not acknowledged either.
    let full_length = length.checked_add(digits + 1 + 8 + 1);
    full_length.is_some_and(|full_length| tail.len() <= full_length) && rest.starts_with(b" ")
}

/// The smallest unit that a disk writes, in bytes.
const SECTOR: u64 = 512;

/// Whether a sector of the last line was never written. After a power cut, each sector of an append may or may not be
/// on the disk, so a line that was never acknowledged may have its end, and even its newline, but not its middle. The
/// missing sectors contain zeros, which no record does. `at` is the offset of the line in its file.
pub(crate) fn has_unwritten_sector(line: &[u8], at: u64) -> bool {
    let in_first_sector = usize::try_from(SECTOR - at % SECTOR).unwrap_or(line.len()).min(line.len());
    let (first, rest) = line.split_at(in_first_sector);
    let sector = usize::try_from(SECTOR).unwrap_or(usize::MAX);
    let is_unwritten = |part: &[u8]| !part.is_empty() && part.iter().all(|&byte| byte == 0);
    is_unwritten(first) || rest.chunks(sector).any(is_unwritten)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// With such a length the sum in `is_torn` once overflowed.
    #[test]
    fn a_tail_that_declares_an_absurd_length_is_damage() {
        assert!(!is_torn(format!("{} [", usize::MAX).as_bytes()));
        assert!(is_torn(b"000099 [") && is_torn(b"000099 "));
    }
}
