use belay_facts::Readiness;

use crate::{Api, ClusterError, Read};

const READ: Read = Read::Readyz;
const MAX_ANSWER: usize = 256 * 1024;

impl Api {
    /// Reads `/readyz?verbose` of this server. A status of 5xx with a list of checks is a valid answer: the server is
    /// not ready, and the list says why. Without a list it is an error; K3s itself answers like that with 503 until its
    /// API server runs.
    pub async fn readyz(&self) -> Result<Readiness, ClusterError> {
        let (status, text) = self.get(READ.action(), "/readyz?verbose", MAX_ANSWER).await?;
        match parse(status.is_success(), &text) {
            Some(readiness) => Ok(readiness),
            None if status.is_success() => Err(ClusterError::Unreadable {
                asking: READ.action().to_owned(),
                why: "it contains no list of checks".to_owned(),
            }),
            None => {
                Err(ClusterError::of_status(READ.action(), status.as_u16(), &text).with_missing_right(&READ.right("")))
            }
        }
    }
}

/// Parses lines such as `[+]etcd ok` and `[-]etcd failed: reason withheld`. `None` if there are no such lines.
fn parse(success: bool, text: &str) -> Option<Readiness> {
    let check = |line: &str, mark| -> Option<String> {
        Some(line.strip_prefix(mark)?.split_whitespace().next().unwrap_or_default().to_owned())
    };
    let passing = text.lines().filter(|line| line.starts_with("[+]")).count();
    let failing: Vec<String> = text.lines().filter_map(|line| check(line, "[-]")).collect();
    (passing + failing.len() > 0).then_some(Readiness { ok: success && failing.is_empty(), failing })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_answer_of_a_ready_server_is_read() {
        let text =
            "[+]ping ok\n[+]etcd ok\n[+]poststarthook/rbac/bootstrap-roles ok\n[+]shutdown ok\nreadyz check passed\n";
        assert_eq!(parse(true, text), Some(Readiness { ok: true, failing: vec![] }));
    }

    #[test]
    fn failing_checks_are_named() {
        let text = "[+]ping ok\n[-]etcd failed: reason withheld\n[-]poststarthook/rbac/bootstrap-roles failed: reason withheld\nreadyz check failed\n";
        let failing = vec!["etcd".to_owned(), "poststarthook/rbac/bootstrap-roles".to_owned()];
        assert_eq!(parse(false, text), Some(Readiness { ok: false, failing }));
    }

    #[test]
    fn with_an_error_status_the_server_is_not_ready() {
        assert_eq!(parse(false, "[+]ping ok\n"), Some(Readiness { ok: false, failing: vec![] }));
    }

    #[test]
    fn an_answer_without_checks_is_refused() {
        assert_eq!(parse(true, "<html>ok</html>"), None);
        assert_eq!(parse(false, "apiserver not ready"), None);
    }
}
