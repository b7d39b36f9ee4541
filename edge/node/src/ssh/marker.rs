//! Separates the output of Belay's commands from what the login itself prints, such as a `.bashrc` or a forced command. Each
//! command first prints a fixed line, the *marker*.

use std::io::{self, Read};

use tokio::io::{AsyncRead, AsyncReadExt as _};

const MARKER: &str = "belay-output-begins\n";
/// Longer than any login banner.
const MAX_SKIPPED: usize = 64 * 1024;

/// The script, with the marker before its output.
pub(super) fn marked(script: &str) -> String {
    format!("echo {}; {script}", MARKER.trim_end())
}

/// The output after the marker. `None` if the script did not run.
pub(super) fn after_marker(output: &str) -> Option<&str> {
    output.split_once(MARKER).map(|(_, rest)| rest)
}

fn is_complete(skipped: &[u8]) -> io::Result<bool> {
    if skipped.len() > MAX_SKIPPED {
        return Err(io::Error::other("its shell prints more than 64 KiB at login"));
    }
    Ok(skipped.ends_with(MARKER.as_bytes()))
}

/// Reads byte by byte, so that nothing after the marker is consumed.
pub(super) async fn skip_to_marker(output: &mut (impl AsyncRead + Unpin)) -> io::Result<()> {
    let mut skipped = Vec::new();
    while !is_complete(&skipped)? {
        skipped.push(output.read_u8().await?);
    }
    Ok(())
}

pub(super) fn skip_to_marker_blocking(output: &mut impl Read) -> io::Result<()> {
    let (mut skipped, mut byte) = (Vec::new(), [0]);
    while !is_complete(&skipped)? {
        output.read_exact(&mut byte)?;
        skipped.extend(byte);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_what_comes_before_the_marker_is_skipped() {
        for greeting in ["", "Welcome\n0 armv7l\n", "no line end, belay-output"] {
            let script = format!("printf '{greeting}'; {}", marked("printf own"));
            let output = std::process::Command::new("sh").args(["-c", &script]).output().unwrap().stdout;
            let (mut one, mut other) = (&output[..], &output[..]);
            skip_to_marker(&mut one).await.unwrap();
            skip_to_marker_blocking(&mut other).unwrap();
            assert_eq!((one, other), (&b"own"[..], &b"own"[..]));
            assert_eq!(after_marker(std::str::from_utf8(&output).unwrap()), Some("own"));
        }
        assert_eq!(after_marker("Please log in as another user."), None);
        assert!(skip_to_marker_blocking(&mut io::repeat(b'y')).unwrap_err().to_string().contains("64 KiB"));
    }
}
