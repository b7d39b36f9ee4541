//! Queries a running etcd through its JSON gateway. The helper has no TLS support, so `curl` sends the request (ADR 0045).

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value as Json, json};

use super::members::Content;
use crate::datastore::bootstrap::PREFIX;
use crate::files::command::run_checked;
use crate::files::node_paths::NodePaths;
use crate::files::yaml::leaves;

const WITHIN: Duration = Duration::from_secs(8);

/// Uses one transaction, so all results are from the same revision. The local member answers on its own, even if etcd has no leader.
pub(crate) fn ask_content(places: &NodePaths, server: &Path) -> Result<Content, String> {
    let config = server.join("db/etcd/config");
    let text = fs::read_to_string(&config).map_err(|error| format!("{}: {error}", config.display()))?;
    let url = gateway(&text).ok_or_else(|| format!("{} specifies no client URL", config.display()))?;
    let curl = places.programs.iter().map(|dir| dir.join("curl")).find(|path| path.is_file());
    let curl = curl.ok_or("curl is not installed")?;
    let mut curl = Command::new(curl);
    curl.args(["--disable", "--silent", "--show-error", "--fail", "--globoff", "--noproxy", "*"]);
    for (option, file) in [("--cacert", "server-ca.crt"), ("--cert", "client.crt"), ("--key", "client.key")] {
        curl.arg(option).arg(server.join("tls/etcd").join(file));
    }
    let range = |from: &str, to: &str, count_only: bool| {
        let (from, to) = (STANDARD.encode(from), STANDARD.encode(to));
        json!({ "request_range": { "key": from, "range_end": to, "count_only": count_only, "serializable": true } })
    };
    let after_prefix = format!("{}0", PREFIX.trim_end_matches('/'));
    let ranges = [range(PREFIX, &after_prefix, false), range("\0", "\0", true), range("compact_rev_key", "", true)];
    curl.args(["--data", &json!({ "success": ranges }).to_string(), "--url", &format!("{url}/v3/kv/txn")]);
    let answer = run_checked(&mut curl, WITHIN).map_err(|error| error.to_string())?;
    content_in(&answer.stdout).ok_or_else(|| format!("{url} did not return an etcd response"))
}

/// The URL of the gateway. K3s lists the loopback address first. Older versions serve HTTP on the gRPC port.
fn gateway(config: &str) -> Option<String> {
    let settings = leaves(config)?;
    let first_of = |key: &str| Some(settings.iter().find(|it| it.path == [key])?.value.split(',').next()?.to_owned());
    first_of("listen-client-http-urls").or_else(|| first_of("listen-client-urls"))
}

/// The gateway encodes numbers as strings, and omits fields that are zero or empty.
fn content_in(answer: &str) -> Option<Content> {
    let answer: Json = serde_json::from_str(answer).ok()?;
    let number = |value: &Json| value.as_str()?.parse::<u64>().ok();
    let range = |index: usize| answer.get("responses")?.get(index)?.get("response_range");
    let count = |index| range(index)?.get("count").map_or(Some(0), number);
    let row = |pair: &Json| {
        let bytes = |name| STANDARD.decode(pair.get(name).and_then(Json::as_str).unwrap_or_default()).ok();
        Some((String::from_utf8(bytes("key")?).ok()?, bytes("value")?))
    };
    Some(Content {
        revision: number(answer.pointer("/header/revision")?)?,
        keys: count(1)?.saturating_sub(count(2)?),
        integrity: None,
        bootstrap: range(0)?
            .get("kvs")
            .and_then(Json::as_array)
            .into_iter()
            .flatten()
            .map(row)
            .collect::<Option<_>>()?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_gateway_is_where_k3s_has_put_it() {
        let old = "listen-client-urls: https://127.0.0.1:2379,https://192.0.2.1:2379\n";
        assert_eq!(gateway(old).unwrap(), "https://127.0.0.1:2379");
        assert_eq!(
            gateway(&format!("{old}listen-client-http-urls: https://[::1]:2382\n")).unwrap(),
            "https://[::1]:2382"
        );
    }

    #[test]
    fn an_answer_that_is_cut_or_an_error_is_no_empty_datastore() {
        let answer = r#"{"header":{"revision":"812"},"responses":[
            {"response_range":{"kvs":[{"key":"L2Jvb3RzdHJhcC9h","value":"eA=="}],"count":"1"}},
            {"response_range":{"count":"400"}},{"response_range":{}}]}"#;
        let content = content_in(answer).unwrap();
        assert_eq!((content.revision, content.keys), (812, 400));
        assert_eq!(content.bootstrap, [("/bootstrap/a".to_owned(), b"x".to_vec())]);
        assert!((0..answer.len()).all(|end| content_in(&answer[..end]).is_none()));
        assert!(content_in(r#"{"header":{"revision":"812"}}"#).is_none());
    }
}
