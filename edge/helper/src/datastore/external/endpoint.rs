//! Reads `datastore-endpoint` as kine does (`pkg/drivers` of kine), and removes its password from texts.

use std::collections::BTreeMap;

use belay_facts::DatastoreKind;

/// The placeholder for the password in the files of a backup.
pub(crate) const LEFT_OUT: &str = "left-out-by-belay";

const SQL_SCHEMES: [&str; 3] = ["postgres://", "postgresql://", "mysql://"];

/// The parts and parameters of an endpoint, keyed by their libpq names. They include the password.
pub(super) type Settings = BTreeMap<String, String>;

pub(crate) fn kind_of(endpoint: &str) -> DatastoreKind {
    match endpoint.split_once("://").map(|(scheme, _)| scheme) {
        Some("postgres" | "postgresql") => DatastoreKind::Postgres,
        Some("mysql") => DatastoreKind::Mysql,
        Some("http" | "https") => DatastoreKind::ExternalEtcd,
        _ => DatastoreKind::External,
    }
}

/// The error never quotes the endpoint, because the password cannot be located in an endpoint that does not parse.
pub(super) fn settings(endpoint: &str) -> Result<Settings, &'static str> {
    let rest = endpoint.split_once("://").map_or("", |(_, rest)| rest);
    let mut settings = match kind_of(endpoint) {
        DatastoreKind::Postgres => {
            of_postgres(rest).ok_or("it is not a URL; write special characters in the password as %XX")
        }
        DatastoreKind::Mysql => of_mysql(rest).ok_or("it is not of the form USER:PASSWORD@tcp(HOST:PORT)/NAME"),
        _ => Err("it does not specify a SQL database"),
    }?;
    settings.retain(|_, value| !value.is_empty());
    settings.entry("dbname".to_owned()).or_insert_with(|| "kubernetes".to_owned());
    Ok(settings)
}

/// The address of the database, without credentials.
pub(super) fn address(endpoint: &str) -> String {
    if kind_of(endpoint) == DatastoreKind::ExternalEtcd {
        return etcd_urls(endpoint).join(",");
    }
    let Ok(settings) = settings(endpoint) else { return "specified by `datastore-endpoint`".to_owned() };
    let part = |name: &str| settings.get(name).map(String::as_str);
    let port = part("port").filter(|ports| !ports.contains(',')).map(|port| format!(":{port}")).unwrap_or_default();
    format!("{}{port}/{}", part("host").or(part("socket")).unwrap_or("localhost"), part("dbname").unwrap_or_default())
}

/// The host of the endpoint. `None` if it names several hosts, because one of them may be down.
pub(super) fn only_host(endpoint: &str) -> Option<String> {
    if kind_of(endpoint) == DatastoreKind::ExternalEtcd {
        let [url] = &etcd_urls(endpoint)[..] else { return None };
        return Some(host_and_port(url.split('/').nth(2)?)?.0.to_owned());
    }
    let host = settings(endpoint).ok()?.remove("host").filter(|host| !host.starts_with('/'));
    Some(host.unwrap_or_else(|| "127.0.0.1".to_owned())).filter(|host| !host.contains(','))
}

/// The member URLs of an external etcd, without credentials, because K3s does not pass those on.
pub(super) fn etcd_urls(endpoint: &str) -> Vec<String> {
    let without_login = |url: &str| match (url.split_once("://"), url.rsplit_once('@')) {
        (Some((scheme, _)), Some((_, host))) => format!("{scheme}://{host}"),
        _ => url.to_owned(),
    };
    endpoint.split(',').map(str::trim).filter(|url| url.contains("://")).map(without_login).collect()
}

fn named<const N: usize>(parts: [(&str, String); N]) -> Settings {
    parts.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
}

/// `USER:PASSWORD@HOST:PORT,HOST:PORT/NAME?PARAMETERS`. kine turns the name into lower case.
fn of_postgres(rest: &str) -> Option<Settings> {
    let rest = if rest.is_empty() { "postgres:postgres@localhost/" } else { rest.split('#').next()? };
    let (rest, query) = rest.split_once('?').unwrap_or((rest, ""));
    let (authority, name) = rest.split_once('/').unwrap_or((rest, ""));
    let (login, hosts) = authority.rsplit_once('@').unwrap_or(("", authority));
    let (user, password) = login.split_once(':').unwrap_or((login, ""));
    let hosts: Vec<(&str, &str)> = hosts.split(',').map(host_and_port).collect::<Option<_>>()?;
    let (hosts, ports): (Vec<&str>, Vec<&str>) = hosts.into_iter().unzip();
    // A slash in the password has ended the authority early, so the database name would reveal the rest of the password.
    if name.contains('@') {
        return None;
    }
    let mut settings = named([
        ("user", unescaped(user)?),
        ("password", unescaped(password)?),
        ("host", unescaped(&hosts.join(","))?),
        ("port", ports.join(",")),
        ("dbname", unescaped(name)?.to_lowercase()),
    ]);
    settings.extend(parameters(query)?);
    if let Some(name) = settings.remove("database") {
        settings.insert("dbname".to_owned(), name);
    }
    Some(settings)
}

/// Parses `USER:PASSWORD@tcp(HOST:PORT)/NAME?PARAMETERS`. This is not a URL: the password is not escaped, and may contain any character
/// (`ParseDSN` of go-sql-driver/mysql).
fn of_mysql(rest: &str) -> Option<Settings> {
    let rest = if rest.is_empty() { "root@unix(/var/run/mysqld/mysqld.sock)/" } else { rest };
    let (rest, name) = rest.rsplit_once('/')?;
    let (name, query) = name.split_once('?').unwrap_or((name, ""));
    let (login, network_and_address) = rest.rsplit_once('@').unwrap_or(("", rest));
    let (user, password) = login.split_once(':').unwrap_or((login, ""));
    let (network, address) = match network_and_address.split_once('(') {
        Some((network, address)) => (network, address.strip_suffix(')')?),
        None => (network_and_address, ""),
    };
    let mut settings = parameters(query)?;
    settings.retain(|name, _| name == "tls" || name == "innodb_snapshot_isolation");
    settings.extend(named([("user", user.into()), ("password", password.into()), ("dbname", unescaped(name)?)]));
    let or = |text: &str, default: &str| if text.is_empty() { default } else { text }.to_owned();
    match network {
        "unix" => settings.extend(named([("socket", or(address, "/tmp/mysql.sock"))])),
        "" | "tcp" | "tcp4" | "tcp6" => {
            let (host, port) = host_and_port(address)?;
            settings.extend(named([("host", or(host, "127.0.0.1")), ("port", or(port, "3306"))]));
        }
        _ => return None,
    }
    Some(settings)
}

pub(super) fn parameters_of_mysql(endpoint: &str) -> Settings {
    endpoint.rsplit('/').next().and_then(|name| parameters(name.split_once('?')?.1)).unwrap_or_default()
}

/// `HOST`, `HOST:PORT` or `[IPV6]:PORT`.
fn host_and_port(text: &str) -> Option<(&str, &str)> {
    let (host, port) = match text.strip_prefix('[') {
        Some(rest) => rest.split_once(']').map(|(host, port)| (host, port.trim_start_matches(':')))?,
        None => text.split_once(':').unwrap_or((text, "")),
    };
    (port.is_empty() || port.parse::<u16>().is_ok()).then_some((host, port))
}

/// If a parameter appears twice, the first value wins.
fn parameters(query: &str) -> Option<Settings> {
    let pairs =
        query.rsplit('&').filter(|pair| !pair.is_empty()).map(|pair| pair.split_once('=').unwrap_or((pair, "")));
    pairs.map(|(name, value)| Some((unescaped(name)?, unescaped(&value.replace('+', " "))?))).collect()
}

fn unescaped(text: &str) -> Option<String> {
    let mut parts = text.split('%');
    let mut bytes = parts.next()?.as_bytes().to_vec();
    for part in parts {
        let (digits, rest) = part.split_at_checked(2).filter(|(digits, _)| !digits.contains('+'))?;
        bytes.push(u8::from_str_radix(digits, 16).ok()?);
        bytes.extend(rest.as_bytes());
    }
    String::from_utf8(bytes).ok()
}

/// Replaces each database password with [`LEFT_OUT`] in the text of a unit, an environment file or a configuration file. Each of these
/// formats may escape the password, so it is located by the surrounding text.
pub(crate) fn without_passwords(text: &str) -> String {
    let is_end = |c: char| c.is_whitespace() || "&'\"".contains(c);
    let of_line = |line: &str| {
        let mut line = line.to_owned();
        let scheme = SQL_SCHEMES.iter().find_map(|scheme| Some(line.find(scheme)? + scheme.len()));
        if let Some(login) = scheme {
            if let Some(span) = password_in_login(line.get(login..).unwrap_or_default()) {
                line.replace_range(login + span.start..login + span.end, LEFT_OUT);
            }
            for name in ["?password=", "&password=", "sslpassword="] {
                let Some(begin) = line.find(name).map(|at| at + name.len()) else { continue };
                let length = line.get(begin..).and_then(|rest| rest.find(is_end));
                line.replace_range(begin..length.map_or(line.len(), |length| begin + length), LEFT_OUT);
            }
        }
        if let Some((before, value)) = line.split_once("PGPASSWORD=") {
            let quote = before.chars().next_back().filter(|c| "'\"".contains(*c)).map(String::from).unwrap_or_default();
            let end = value.get(value.trim_end_matches([' ', '\\', '\r', '\n']).len()..).unwrap_or_default();
            line = format!("{before}PGPASSWORD={LEFT_OUT}{quote}{end}");
        }
        line
    };
    text.split_inclusive('\n').map(of_line).collect()
}

/// The position of the password in `USER:PASSWORD@…`. The line may continue with other flags, which may also contain an `@`.
fn password_in_login(text: &str) -> Option<std::ops::Range<usize>> {
    let first = text.find('@')?;
    let word = text.get(..text.get(first..)?.find(char::is_whitespace).map_or(text.len(), |end| first + end))?;
    let before_network = ["@tcp(", "@unix(", "@tcp4(", "@tcp6("].iter().find_map(|network| text.find(network));
    // In a URL the login ends before the parameters.
    let end = before_network.or_else(|| word.split("password=").next()?.rfind('@'))?;
    let (user, _) = text.get(..end)?.split_once(':').filter(|(user, _)| !user.contains(char::is_whitespace))?;
    Some(user.len() + 1..end)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn read(endpoint: &str) -> String {
        let pairs = settings(endpoint).unwrap().into_iter().map(|(name, value)| format!("{name}={value}"));
        pairs.collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn an_endpoint_is_read_as_kine_reads_it() {
        for (endpoint, expected) in [
            ("postgres://", "dbname=kubernetes host=localhost password=postgres user=postgres"),
            (
                "postgresql://k:p%40%2F+@db:5433/K3S?sslmode=require",
                "dbname=k3s host=db password=p@/+ port=5433 sslmode=require user=k",
            ),
            ("postgres://k:a@b@[fd00::1]:1,two:2", "dbname=kubernetes host=fd00::1,two password=a@b port=1,2 user=k"),
            ("postgres:///k?host=/run/pg&password=a+b&password=c", "dbname=k host=/run/pg password=a b"),
            ("mysql://", "dbname=kubernetes socket=/var/run/mysqld/mysqld.sock user=root"),
            (
                "mysql://k:p@:/%41 (@tcp(db)/K3s?tls=true&timeout=1s",
                "dbname=K3s host=db password=p@:/%41 ( port=3306 tls=true user=k",
            ),
            ("mysql://k@tcp([fd00::1]:3307)/", "dbname=kubernetes host=fd00::1 port=3307 user=k"),
            ("mysql://k:p@/k", "dbname=k host=127.0.0.1 password=p port=3306 user=k"),
        ] {
            assert_eq!(read(endpoint), expected, "{endpoint}");
        }
    }

    #[test]
    fn a_wrong_endpoint_shows_no_part_of_its_password() {
        for endpoint in [
            "mysql://k:s3cret@db:3306/k",
            "mysql://k:s3cret@tcp(db)",
            "postgres://k:s3/cret@db/k",
            "postgres://k:12/s3cret@db",
            "postgres://k:s3%cret@db",
        ] {
            assert!(settings(endpoint).is_err(), "{endpoint}");
            assert_eq!(address(endpoint), "specified by `datastore-endpoint`");
        }
        assert_eq!(address("mysql://k:s3cret@tcp(db)/k3s"), "db:3306/k3s");
        assert_eq!(address("https://k:s3cret@a:2379, https://b:2379"), "https://a:2379,https://b:2379");
    }

    #[test]
    fn a_file_loses_the_password_and_nothing_else() {
        for (line, password) in [
            ("datastore-endpoint: postgres://k3s:§@db:5432/k3s\r\n", "k3s"),
            ("datastore-endpoint: 'mysql://k3s:§@tcp(db)/k3s'\n", "it''s @ b/c"),
            ("ExecStart=k3s server '--datastore-endpoint=postgres://k:§@db' --node-label a=b@c \\\n", "a%%40b"),
            ("K3S_DATASTORE_ENDPOINT=\"postgres://db:5432/k?user=k&password=§&sslmode=disable\"", "x"),
            ("datastore-endpoint: postgres://db:5432/k?user=k&password=§\n", "ab@cd"),
            ("Environment=\"PGPASSWORD=§\"\n", "a b"),
            ("PGPASSWORD=§\n", "'a b'"),
            ("endpoint: postgres://k@db:5432/k # §\n", LEFT_OUT),
        ] {
            assert_eq!(without_passwords(&line.replace('§', password)), line.replace('§', LEFT_OUT));
        }
    }

    proptest! {
        #[test]
        fn any_password_is_read_and_never_shown(password in "Z[ -~äö]{0,20}") {
            let escaped: String = password.bytes().map(|byte| format!("%{byte:02X}")).collect();
            for endpoint in [format!("mysql://k:{password}@tcp(db:1)/k"), format!("postgres://k:{escaped}@db:1/k")] {
                prop_assert_eq!(&settings(&endpoint).unwrap()["password"], &password);
                prop_assert_eq!(address(&endpoint), "db:1/k");
                prop_assert_eq!(&settings(&without_passwords(&endpoint)).unwrap()["password"], LEFT_OUT);
            }
        }

        #[test]
        fn no_text_breaks_the_reader(scheme in 0..3_usize, rest in "([:@/?&=%()\\[\\], ä1a]|password=|@tcp\\(|PGPASSWORD=){0,12}") {
            let endpoint = format!("{}{rest}", SQL_SCHEMES[scheme]);
            prop_assert!(!address(&endpoint).is_empty());
            prop_assert!(without_passwords(&endpoint).starts_with(SQL_SCHEMES[scheme]));
        }
    }
}
