//! Sends a notification by SMTP.

use std::net::IpAddr;
use std::time::Duration;

use belay_journal::this_process;
use belay_system::web::{error_with_causes, system_roots};
use lettre::message::Mailbox;
use lettre::message::header::ContentType;
use lettre::transport::smtp::authentication::Credentials;
use lettre::transport::smtp::client::{Certificate, CertificateStore, Tls, TlsParameters};
use lettre::transport::smtp::extension::ClientId;
use lettre::{AsyncSmtpTransport, AsyncTransport as _, Tokio1Executor};
use url::Url;

use super::message::Message;

/// Sends a message by the mail server in `url`, which also names the recipients.
pub(crate) async fn send_mail(url: &Url, message: &Message, within: Duration) -> Result<(), String> {
    let host = url.host_str().unwrap_or_default();
    let mail = letter(url, message)?;
    let password = url.password().map(decoded);
    let tls = || {
        let parameters = TlsParameters::builder(host.to_owned()).certificate_store(CertificateStore::WebpkiRoots);
        let roots = system_roots().into_iter().filter_map(|root| Certificate::from_der(root.to_vec()).ok());
        let parameters = roots.fold(parameters, |parameters, root| parameters.add_root_certificate(root));
        let parameters = parameters.dangerous_accept_invalid_certs(takes_any_certificate(url));
        let parameters = parameters.dangerous_accept_invalid_hostnames(takes_any_certificate(url));
        parameters.build().map_err(|error| error_with_causes(&error))
    };
    let (port, tls) = match (url.scheme(), &password) {
        ("smtps", _) => (465, Tls::Wrapper(tls()?)),
        // A password must not cross the network in the clear.
        (_, Some(_)) => (587, Tls::Required(tls()?)),
        (_, None) => (25, Tls::Opportunistic(tls()?)),
    };
    let mut server = AsyncSmtpTransport::<Tokio1Executor>::builder_dangerous(host)
        .port(url.port().unwrap_or(port))
        .tls(tls)
        .hello_name(ClientId::Domain(this_process().host))
        .timeout(Some(within));
    if let Some(password) = password {
        server = server.credentials(Credentials::new(decoded(url.username()), password));
    }
    server.build().send(mail).await.map(|_| ()).map_err(|error| error_with_causes(&error))
}

/// Without a password Belay would also send in plain text, so unverified encryption is still an improvement (RFC 7435).
/// A loopback connection cannot be intercepted on the network.
fn takes_any_certificate(url: &Url) -> bool {
    let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
    let is_local = host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
    is_local || url.scheme() == "smtp" && url.password().is_none()
}

fn letter(url: &Url, message: &Message) -> Result<lettre::Message, String> {
    let parameter = |wanted: &str| {
        let found: Vec<String> =
            url.query_pairs().filter(|(name, _)| name == wanted).map(|(_, value)| value.into_owned()).collect();
        found.join(",")
    };
    let mailbox = |address: &str| {
        address
            .trim()
            .parse::<Mailbox>()
            .map_err(|error| format!("`{}` is not a valid email address: {error}", address.trim()))
    };
    // Most servers accept mail only from the address of the authenticated user.
    let user = decoded(url.username());
    let sender = match parameter("from") {
        from if !from.is_empty() => from,
        _ if user.contains('@') => user,
        _ => format!("{}@{}", if user.is_empty() { "belay" } else { &user }, url.host_str().unwrap_or_default()),
    };
    let sender = mailbox(&sender)?;
    // Some providers refuse a mail without an id, and not every relay adds one.
    let id =
        format!("<belay.{}.{}@{}>", jiff::Timestamp::now().as_nanosecond(), std::process::id(), sender.email.domain());
    let mut mail = lettre::Message::builder().message_id(Some(id)).from(sender).subject(message.title());
    for to in parameter("to").split(',') {
        mail = mail.to(mailbox(to)?);
    }
    mail.header(ContentType::TEXT_PLAIN).body(message.whole_text()).map_err(|error| error.to_string())
}

/// Percent-decodes a part of a URL.
fn decoded(part: &str) -> String {
    url::form_urlencoded::parse(format!("x={}", part.replace('+', "%2B")).as_bytes())
        .next()
        .map_or_else(String::new, |(_, text)| text.into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Level;

    #[test]
    fn a_password_goes_to_another_machine_only_behind_a_valid_certificate() {
        let takes_any = |address| takes_any_certificate(&Url::parse(address).unwrap());
        assert!(
            ["smtp://localhost", "smtp://relay.home", "smtp://me:x@127.0.0.1", "smtps://[::1]"]
                .into_iter()
                .all(takes_any)
        );
        assert!(
            !["smtp://me:x@relay.home", "smtps://relay.home", "smtp://me:x@localhost.example"]
                .into_iter()
                .any(takes_any)
        );
    }

    #[test]
    fn a_mail_has_its_sender_and_recipients_from_the_address() {
        let message = Message {
            event: "ended",
            run: "r".into(),
            state: "committed".into(),
            code: None,
            text: "n1 runs v1.36.5+k3s1, größer.".into(),
            next: Vec::new(),
            level: Level::Good,
        };
        let lines = |address: &str| {
            let letter = letter(&Url::parse(address).unwrap(), &message).unwrap();
            String::from_utf8(letter.formatted()).unwrap()
        };
        let mail = lines("smtps://me%40home:x%26y@mail.home?to=a@home,b@home");
        assert!(mail.contains("From: me@home\r\n") && mail.contains("To: a@home, b@home\r\n"), "{mail}");
        assert!(mail.contains("Message-ID: <belay.") && mail.contains("@home>\r\n"), "{mail}");
        assert!(mail.contains("Subject: Belay: run succeeded\r\n"), "{mail}");
        assert!(lines("smtp://mail.home?to=a@home").contains("From: belay@mail.home\r\n"));
        assert!(lines("smtp://mail.home?to=a@home&from=k3s@home").contains("From: k3s@home\r\n"));
        assert_eq!(decoded("a+b%26%C3%BC"), "a+b&ü");
    }

    #[tokio::test]
    async fn a_local_server_whose_certificate_names_its_host_is_greeted() {
        use std::io::{BufRead as _, BufReader, Write as _};
        let made = rcgen::generate_simple_self_signed(["shop.example".to_owned()]).unwrap();
        let key = made.signing_key.serialize_der().try_into().unwrap();
        let config = rustls::ServerConfig::builder()
            .with_no_client_auth()
            .with_single_cert(vec![made.cert.der().clone()], key)
            .unwrap();
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("smtps://{}?from=a@shop.example&to=b@shop.example", listener.local_addr().unwrap());
        let server = std::thread::spawn(move || {
            let mut tls = rustls::StreamOwned::new(
                rustls::ServerConnection::new(config.into()).unwrap(),
                listener.accept().unwrap().0,
            );
            tls.write_all(b"220 ready\r\n").unwrap();
            BufReader::new(tls).lines().next().unwrap().unwrap()
        });
        let (run, state, text, next) = Default::default();
        let message = Message { event: "backup", run, state, code: None, text, next, level: crate::Level::Bad };
        let _ = send_mail(&url.parse().unwrap(), &message, Duration::from_secs(60)).await;
        assert!(server.join().unwrap().starts_with("EHLO "));
    }
}
