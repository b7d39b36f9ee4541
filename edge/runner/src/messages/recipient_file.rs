//! Reads the file that says whom to tell.

use belay_facts::Secret;
use belay_plan::LineError;
use serde::Deserialize;
use serde_saphyr::Spanned;
use url::Url;

use super::recipient::{Kind, Recipient};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NotifyFile {
    notify: Vec<Spanned<Entry>>,
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct Entry {
    ntfy: Option<String>,
    slack: Option<String>,
    mail: Option<String>,
    healthchecks: Option<String>,
    webhook: Option<String>,
    command: Option<String>,
}

/// Reads the text of the file.
///
/// # Errors
/// The first thing that is wrong, with its line. The message does not contain the address.
pub fn read_recipients(text: &str) -> Result<Vec<Recipient>, LineError> {
    let file: NotifyFile = serde_saphyr::from_str(text).map_err(|error| LineError::of_yaml(text, &error))?;
    let read = |entry: Spanned<Entry>| {
        let line = entry.referenced.line();
        entry.value.into_recipient().map_err(|why| LineError { line, why })
    };
    file.notify.into_iter().map(read).collect()
}

impl Entry {
    fn into_recipient(self) -> Result<Recipient, String> {
        let Self { ntfy, slack, mail, healthchecks, webhook, command } = self;
        let mut given = [
            (Kind::Ntfy, ntfy),
            (Kind::Slack, slack),
            (Kind::Mail, mail),
            (Kind::Healthchecks, healthchecks),
            (Kind::Webhook, webhook),
            (Kind::Command, command),
        ]
        .into_iter()
        .filter_map(|(kind, address)| Some((kind, address?)));
        let (Some((kind, address)), None) = (given.next(), given.next()) else {
            return Err(
                "each entry has one of `ntfy`, `slack`, `mail`, `healthchecks`, `webhook` and `command`".to_owned()
            );
        };
        let address = match kind {
            Kind::Command => ensure_command(address)?,
            Kind::Mail => mail_address(&address)?,
            _ => web_address(&address)?,
        };
        Ok(Recipient { kind, address: Secret::new(address) })
    }
}

fn ensure_command(line: String) -> Result<String, String> {
    match shlex::split(&line) {
        Some(words) if !words.is_empty() => Ok(line),
        _ => Err("the command is empty, or has an open quote".to_owned()),
    }
}

/// An address as services show it. Some leave `https://` out.
fn web_address(text: &str) -> Result<String, String> {
    let text = text.trim();
    let whole = if text.contains("://") { text.to_owned() } else { format!("https://{text}") };
    let mut url = Url::parse(&whole).map_err(|error| format!("this is no web address: {error}"))?;
    if !matches!(url.scheme(), "http" | "https") || url.host_str().is_none() {
        return Err("this is no address that begins with https:// or http://".to_owned());
    }
    // Discord reads Slack's form only at this path.
    let is_discord = url.host_str().is_some_and(|host| host == "discord.com" || host == "discordapp.com");
    if is_discord && url.path().starts_with("/api/webhooks/") && !url.path().ends_with("/slack") {
        let path = format!("{}/slack", url.path().trim_end_matches('/'));
        url.set_path(&path);
    }
    Ok(url.to_string())
}

fn mail_address(text: &str) -> Result<String, String> {
    const FORM: &str = "write it as smtps://USER:PASSWORD@SERVER?to=YOU@EXAMPLE";
    let url =
        Url::parse(text.trim()).map_err(|error| format!("this is no address of a mail server ({error}); {FORM}"))?;
    let has_recipient = url.query_pairs().any(|(name, to)| name == "to" && to.contains('@'));
    if !matches!(url.scheme(), "smtp" | "smtps") || url.host_str().is_none() || !has_recipient {
        return Err(format!("this is no address of a mail server with a recipient; {FORM}"));
    }
    match url.query_pairs().find(|(name, _)| !matches!(name.as_ref(), "to" | "from")) {
        Some((unknown, _)) => {
            Err(format!("a mail address has only `to` and `from` after the `?`, and not `{unknown}`"))
        }
        None => Ok(url.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GOOD: &str = "notify:
  - ntfy: https://ntfy.sh/my-topic
  - slack: https://hooks.slack.com/services/T0/B0/x    # Mattermost too
  - mail: smtps://me:secret@mail.home?to=me@home
  - healthchecks: https://hc-ping.com/0d338dcc
  - webhook: http://192.0.2.7:8080/belay?key=1
  - command: apprise -c /etc/apprise.yaml
";

    #[test]
    fn every_kind_is_read_and_named_without_its_secret() {
        let read = read_recipients(GOOD).unwrap();
        let names: Vec<String> = read.iter().map(ToString::to_string).collect();
        assert_eq!(
            names,
            [
                "ntfy at ntfy.sh",
                "slack at hooks.slack.com",
                "mail at mail.home",
                "healthchecks at hc-ping.com",
                "webhook at 192.0.2.7",
                "command apprise"
            ]
        );
        assert!(!format!("{read:?}").contains("my-topic"));
        assert_eq!(read_recipients(&GOOD.replace('\n', "\r\n")).unwrap().len(), 6);
    }

    #[test]
    fn an_address_works_as_the_service_shows_it() {
        assert_eq!(web_address(" ntfy.sh/my-topic ").unwrap(), "https://ntfy.sh/my-topic");
        assert_eq!(web_address("HTTPS://Ntfy.sh/T").unwrap(), "https://ntfy.sh/T");
        let discord = web_address("https://discord.com/api/webhooks/1/x").unwrap();
        assert_eq!(discord, "https://discord.com/api/webhooks/1/x/slack");
        assert_eq!(web_address(&discord).unwrap(), discord);
    }

    #[test]
    fn an_error_names_the_line_and_not_the_secret() {
        for (from, to, line, why) in [
            ("- ntfy:", "- nfty:", 2, "nfty"),
            ("https://hooks", "ftp://hooks", 3, "https://"),
            ("?to=me@home", "", 4, "to=YOU"),
            ("?to=me@home", "?to=me@home&tls=none", 4, "tls"),
            ("smtps://", "mailto:", 4, "smtps://"),
            ("apprise -c /etc", "apprise 'c", 7, "open quote"),
            ("notify:", "notifies:", 1, "notifies"),
        ] {
            let changed = GOOD.replacen(from, to, 1);
            assert_ne!(changed, GOOD, "{from}");
            let error = read_recipients(&changed).unwrap_err();
            assert!(error.line == line && error.why.contains(why), "{from} → {to}: {error}");
            assert!(!error.why.contains("secret") && !error.why.contains("services/T0"), "{error}");
        }
        assert!(read_recipients("notify:\n  - {}\n").unwrap_err().why.contains("each entry has one of"));
        assert_eq!(read_recipients("notify: []").unwrap().len(), 0);
    }
}
