//! Builds the HTTP request that each notification service expects.

use belay_facts::without_mentions;
use serde_json::json;
use url::Url;

use super::message::{Level, Message};
use super::recipient::Kind;

/// Discord refuses more than 2,000 characters.
const CHAT_BYTES: usize = 2000;
/// ntfy turns a longer message into an attachment.
const NTFY_BYTES: usize = 4096;

/// Formats the full text with `escape` and truncates it to `limit` bytes. The suggested next steps are preserved if possible.
fn shortened(message: &Message, limit: usize, escape: impl Fn(&str) -> String) -> String {
    const CUT: &str = "… (belay report has the rest)";
    let full_text = escape(&message.whole_text());
    if full_text.len() <= limit {
        return full_text;
    }
    let prefix = |text: &str, bytes| (0..=bytes).rev().find_map(|end| text.get(..end)).unwrap_or_default().to_owned();
    let next = prefix(&escape(&Message { text: String::new(), ..message.clone() }.whole_text()), limit / 2);
    format!("{}{CUT}{next}", prefix(&escape(&message.text), limit.saturating_sub(next.len() + CUT.len())))
}

fn json_header() -> Vec<(&'static str, String)> {
    vec![("Content-Type", "application/json".to_owned())]
}

/// A POST request.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct WebRequest {
    pub url: Url,
    pub headers: Vec<(&'static str, String)>,
    pub body: String,
}

/// Builds the request for a service. Returns `None` if the service does not receive this kind of message, or is not a
/// web service.
pub(crate) fn request(kind: Kind, mut url: Url, message: &Message) -> Option<WebRequest> {
    let (headers, body) = match kind {
        Kind::Healthchecks => {
            let suffix = match message.level {
                Level::Began => Some("start"),
                Level::Routine | Level::Good => None,
                Level::Bad => Some("fail"),
            };
            url.path_segments_mut().ok()?.pop_if_empty().extend(suffix);
            (Vec::new(), message.whole_text())
        }
        _ if !is_news(message) => return None,
        Kind::Ntfy => {
            let (priority, tag) =
                if message.level == Level::Bad { ("high", "warning") } else { ("default", "white_check_mark") };
            let headers = vec![("Title", message.title()), ("Priority", priority.to_owned()), ("Tags", tag.to_owned())];
            (headers, shortened(message, NTFY_BYTES, str::to_owned))
        }
        Kind::Slack => {
            // Slack treats these three characters as markup.
            let escaped =
                |text: &str| without_mentions(text).replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
            let title = escaped(&message.title());
            let text = format!("{title}\n{}", shortened(message, CHAT_BYTES.saturating_sub(title.len() + 1), escaped));
            (json_header(), json!({ "text": text }).to_string())
        }
        Kind::Webhook => (json_header(), json!(message).to_string()),
        Kind::Mail | Kind::Command => return None,
    };
    Some(WebRequest { url, headers, body })
}

/// Whether the message goes to all recipients, and not only to heartbeat monitors.
pub(crate) fn is_news(message: &Message) -> bool {
    matches!(message.level, Level::Good | Level::Bad)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message(level: Level) -> Message {
        Message {
            event: "ended",
            run: "2026-12-22-3fa9".into(),
            state: "restored".into(),
            code: Some(belay_facts::ErrorCode::HealthCheckFailed),
            text: "v1.36.5+k3s1 failed on n1: 3 < 4 & more.".into(),
            next: vec!["belay report 2026-12-22-3fa9".into()],
            level,
        }
    }

    fn body(kind: Kind, address: &str, level: Level) -> Option<WebRequest> {
        request(kind, Url::parse(address).unwrap(), &message(level))
    }

    #[test]
    fn a_service_that_watches_for_silence_hears_of_everything() {
        let path =
            |level| body(Kind::Healthchecks, "https://hc-ping.com/uuid/?create=1", level).unwrap().url.to_string();
        assert_eq!(path(Level::Began), "https://hc-ping.com/uuid/start?create=1");
        assert_eq!(path(Level::Routine), "https://hc-ping.com/uuid?create=1");
        assert_eq!(path(Level::Good), "https://hc-ping.com/uuid?create=1");
        assert_eq!(path(Level::Bad), "https://hc-ping.com/uuid/fail?create=1");
        for kind in [Kind::Ntfy, Kind::Slack, Kind::Webhook] {
            assert_eq!(body(kind, "https://x.example/", Level::Began), None);
            assert_eq!(body(kind, "https://x.example/", Level::Routine), None);
        }
    }

    #[test]
    fn a_chat_gets_a_short_text_that_calls_nobody() {
        let text = format!("@channel {}", "Deployment shop/kö<ln is lost; ".repeat(400));
        let long = Message { text, ..message(Level::Bad) };
        let body = |kind| request(kind, Url::parse("https://x.example/").unwrap(), &long).unwrap().body;
        let chat: serde_json::Value = serde_json::from_str(&body(Kind::Slack)).unwrap();
        for (text, limit) in [(chat["text"].as_str().unwrap(), 2000), (&body(Kind::Ntfy), 4096)] {
            assert!((limit - 10..=limit).contains(&text.len()), "{}", text.len());
            assert!(text.ends_with("rest)\nNext: belay report 2026-12-22-3fa9"), "{text}");
        }
        assert!(!chat.to_string().contains("@channel"), "{chat}");
    }

    #[test]
    fn each_service_gets_its_own_form() {
        let ntfy = body(Kind::Ntfy, "https://ntfy.sh/t", Level::Bad).unwrap();
        assert_eq!(ntfy.headers[..2], [("Title", "Belay: rolled back".to_owned()), ("Priority", "high".to_owned())]);
        assert!(ntfy.body.ends_with("more.\nNext: belay report 2026-12-22-3fa9"), "{}", ntfy.body);
        let slack: serde_json::Value =
            serde_json::from_str(&body(Kind::Slack, "https://hooks.example/x", Level::Bad).unwrap().body).unwrap();
        assert!(slack["text"].as_str().unwrap().contains("3 &lt; 4 &amp; more."), "{slack}");
        let webhook: serde_json::Value =
            serde_json::from_str(&body(Kind::Webhook, "https://x.example/", Level::Good).unwrap().body).unwrap();
        let expected = json!({
            "event": "ended", "run": "2026-12-22-3fa9", "state": "restored", "code": "health-check-failed",
            "text": "v1.36.5+k3s1 failed on n1: 3 < 4 & more.", "next": ["belay report 2026-12-22-3fa9"],
        });
        assert_eq!(webhook, expected);
    }
}
