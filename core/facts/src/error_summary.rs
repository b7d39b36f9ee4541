/// Returns the line of a command's output that best explains its failure. That is the last line, unless a Go binary has crashed:
/// Go prints the cause first, followed by stack traces and registers.
#[must_use]
pub fn error_summary(output: &str) -> &str {
    let is_cause = |line: &&str| ["panic: ", "fatal error: ", "SIG"].iter().any(|begin| line.starts_with(begin));
    let is_go_crash = output.contains("\ngoroutine ");
    let cause = if is_go_crash { output.lines().find(is_cause) } else { None };
    cause.or_else(|| output.lines().rfind(|line| !line.trim().is_empty())).unwrap_or_default().trim()
}

/// Shortens a log line so that it fits in a message.
#[must_use]
pub fn shorten(line: &str) -> String {
    let clean: String = line.chars().filter(|c| !c.is_control()).collect();
    if clean.chars().count() <= 240 { clean } else { clean.chars().take(239).chain(['…']).collect() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_crash_is_told_by_its_cause() {
        let crash =
            "starting\nSIGILL: illegal instruction\nPC=0x1\n\ngoroutine 1 [running]:\nmain.main()\ngs     0x0\n";
        assert_eq!(error_summary(crash), "SIGILL: illegal instruction");
        assert_eq!(error_summary("SIGN IN first\n no token \n\n"), "no token");
        assert_eq!(error_summary(""), "");
    }
}
