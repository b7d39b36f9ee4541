//! Sends a notification to each recipient, over HTTP, by mail or through a command.

use std::path::Path;
use std::time::Duration;

use belay_system::program;
use belay_system::web::{error_with_causes, trusting_tls};
use reqwest::redirect::Policy;
use serde::{Deserialize, Serialize};
use tokio::task::JoinSet;

use super::alarms::{Topic, with_unresolved_alerts};
use super::body::{is_news, request};
use super::mail::send_mail;
use super::message::Message;
use super::recipient::{Kind, Recipient};

/// The timeout for one delivery. The end of a run waits for the deliveries.
const TIMEOUT: Duration = Duration::from_secs(10);

/// The result of delivering a message to one recipient.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Delivery {
    /// The recipient's name, without secrets.
    pub to: String,
    /// Why the delivery failed, or `None` if it succeeded.
    pub error: Option<String>,
}

/// Notifies all recipients concurrently. The result omits those that do not receive this kind of message.
pub async fn deliver(recipients: &[Recipient], message: &Message) -> Vec<Delivery> {
    deliver_each(recipients, message, message).await
}

/// Like [`deliver`], for a message that raises or clears an alert.
pub async fn deliver_about(state: &Path, topic: Topic, recipients: &[Recipient], message: &Message) -> Vec<Delivery> {
    if !recipients.iter().any(Recipient::is_heartbeat_monitor) {
        return deliver(recipients, message).await;
    }
    deliver_each(recipients, message, &with_unresolved_alerts(state, topic, message)).await
}

async fn deliver_each(recipients: &[Recipient], message: &Message, ping: &Message) -> Vec<Delivery> {
    let mut tasks = JoinSet::new();
    for (index, recipient) in recipients.iter().cloned().enumerate() {
        let message = if recipient.is_heartbeat_monitor() { ping } else { message }.clone();
        tasks.spawn(async move {
            let sent = match tokio::time::timeout(TIMEOUT, send(&recipient, &message)).await {
                Ok(sent) => sent?,
                Err(_) => Err(format!("no response within {} s", TIMEOUT.as_secs())),
            };
            Some((index, Delivery { to: recipient.to_string(), error: sent.err() }))
        });
    }
    let mut deliveries: Vec<(usize, Delivery)> = tasks.join_all().await.into_iter().flatten().collect();
    deliveries.sort_by_key(|(index, _)| *index);
    deliveries.into_iter().map(|(_, delivery)| delivery).collect()
}

/// Returns `None` if the recipient does not receive this kind of message.
async fn send(recipient: &Recipient, message: &Message) -> Option<Result<(), String>> {
    match recipient.kind {
        Kind::Mail if is_news(message) => Some(send_mail(&recipient.url()?, message, TIMEOUT).await),
        Kind::Command if is_news(message) => {
            let text = format!("{}\n{}\n", message.title(), message.whole_text());
            Some(program::run(&recipient.words(), &text, TIMEOUT).await.map(|_| ()))
        }
        Kind::Mail | Kind::Command => None,
        kind => {
            let request = request(kind, recipient.url()?, message)?;
            let post = async {
                let client = reqwest::Client::builder()
                    .tls_backend_preconfigured(trusting_tls())
                    .redirect(Policy::none())
                    .user_agent(concat!("belay/", env!("CARGO_PKG_VERSION")))
                    .build()?;
                let post = client.post(request.url).body(request.body);
                request.headers.into_iter().fold(post, |post, (name, value)| post.header(name, value)).send().await
            };
            Some(match post.await {
                Ok(answer) if answer.status().is_success() && kind == Kind::Healthchecks => {
                    check_ping_response(answer).await
                }
                Ok(answer) if answer.status().is_success() => Ok(()),
                Ok(answer) => Err(format!("the server returned {}", answer.status())),
                // The address is a secret.
                Err(error) => Err(error_with_causes(&error.without_url())),
            })
        }
    }
}

/// Healthchecks returns 200 even when it drops a ping, and gives the reason in parentheses.
async fn check_ping_response(mut answer: reqwest::Response) -> Result<(), String> {
    let body = answer.chunk().await.ok().flatten().unwrap_or_default();
    match String::from_utf8_lossy(&body).trim() {
        "OK (not found)" => Err("Healthchecks has no check at this URL; copy the ping URL again".to_owned()),
        "OK (rate limited)" => Err("Healthchecks dropped the ping because of its rate limit".to_owned()),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, Mutex};

    use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
    use tokio::net::{TcpListener, TcpStream};

    use super::*;
    use crate::{Level, read_recipients};

    type Received = Arc<Mutex<Vec<String>>>;

    /// A web server that keeps the requests. It answers 500 at `/ill`.
    async fn answer_web(stream: TcpStream, received: Received) {
        let mut stream = BufReader::new(stream);
        let (mut head, mut length) = (String::new(), 0);
        loop {
            let mut line = String::new();
            stream.read_line(&mut line).await.unwrap();
            if let Some(number) = line.to_ascii_lowercase().strip_prefix("content-length: ") {
                length = number.trim().parse().unwrap();
            }
            head.push_str(&line);
            if line == "\r\n" {
                break;
            }
        }
        let mut body = vec![0; length];
        stream.read_exact(&mut body).await.unwrap();
        let status = if head.starts_with("POST /ill ") { "500 Internal Server Error" } else { "200 OK" };
        let said = if head.starts_with("POST /gone") { "OK (not found)" } else { "OK" };
        received.lock().unwrap().push(format!("{head}{}", String::from_utf8(body).unwrap()));
        let answer = format!("HTTP/1.1 {status}\r\nContent-Length: {}\r\nConnection: close\r\n\r\n{said}", said.len());
        stream.get_mut().write_all(answer.as_bytes()).await.unwrap();
    }

    /// A mail server that takes everything.
    async fn answer_mail(stream: TcpStream, received: Received) {
        let mut stream = BufReader::new(stream);
        stream.get_mut().write_all(b"220 mail.home\r\n").await.unwrap();
        let (mut mail, mut is_data) = (String::new(), false);
        loop {
            let mut line = String::new();
            if stream.read_line(&mut line).await.unwrap() == 0 {
                break;
            }
            mail.push_str(&line);
            let answer = match line.trim_end() {
                "." if is_data => {
                    is_data = false;
                    received.lock().unwrap().push(mail.clone());
                    "250 taken\r\n"
                }
                _ if is_data => continue,
                "DATA" => {
                    is_data = true;
                    "354 go on\r\n"
                }
                "QUIT" => "221 bye\r\n",
                _ => "250 ok\r\n",
            };
            stream.get_mut().write_all(answer.as_bytes()).await.unwrap();
        }
    }

    async fn serve<A: Future<Output = ()> + Send + 'static>(answer: fn(TcpStream, Received) -> A) -> (u16, Received) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let received = Received::default();
        let kept = Arc::clone(&received);
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(answer(stream, Arc::clone(&kept)));
            }
        });
        (port, received)
    }

    #[tokio::test]
    async fn every_kind_of_recipient_gets_the_message() {
        let ((web, requests), (mail, mails)) = (serve(answer_web).await, serve(answer_mail).await);
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("said");
        let text = format!(
            "notify:
  - ntfy: http://127.0.0.1:{web}/topic
  - slack: http://127.0.0.1:{web}/services/secret
  - mail: smtp://127.0.0.1:{mail}?to=me@home
  - healthchecks: http://127.0.0.1:{web}/uuid
  - webhook: http://127.0.0.1:{web}/hook
  - webhook: http://127.0.0.1:{web}/ill
  - webhook: http://127.0.0.1:1/secret
  - command: tee {}
  - healthchecks: http://127.0.0.1:{web}/gone
",
            file.display()
        );
        let message = Message {
            event: "ended",
            run: "r1".into(),
            state: "restored".into(),
            code: None,
            text: "It went back.".into(),
            next: vec!["belay report r1".into()],
            level: Level::Bad,
        };
        let deliveries = deliver(&read_recipients(&text).unwrap(), &message).await;
        let failed: Vec<&Delivery> = deliveries.iter().filter(|delivery| delivery.error.is_some()).collect();
        assert_eq!((deliveries.len(), failed.len()), (9, 3), "{deliveries:?}");
        assert!(failed[2].error.as_ref().unwrap().contains("has no check"), "{failed:?}");
        assert!(failed[0].error.as_ref().unwrap().contains("500"), "{failed:?}");
        assert!(!format!("{failed:?}").contains("secret"), "{failed:?}");
        assert_eq!(
            std::fs::read_to_string(&file).unwrap(),
            "Belay: rolled back\nIt went back.\nNext: belay report r1\n"
        );
        let requests = requests.lock().unwrap().clone();
        for (path, part) in [
            ("/topic", "title: Belay: rolled back"),
            ("/services/secret", "\"text\":\"Belay: rolled back\\nIt went back."),
            ("/uuid/fail", "It went back."),
            ("/hook", "\"event\":\"ended\""),
        ] {
            let request = requests.iter().find(|request| request.starts_with(&format!("POST {path} ")));
            assert!(request.is_some_and(|request| request.contains(part)), "{path}: {request:?}");
        }
        let mails = mails.lock().unwrap().clone();
        assert!(
            mails.len() == 1 && mails[0].contains("RCPT TO:<me@home>") && mails[0].contains("It went back."),
            "{mails:?}"
        );
    }
}
