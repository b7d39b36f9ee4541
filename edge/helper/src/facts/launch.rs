//! Finds out how a unit starts K3s: with which arguments, and in which environment.
//!
//! This is not obvious, because `systemctl show` prints arguments without their quotes, systemd expands variables at startup, and K3s may
//! be wrapped in a shell, `nice` or a script.

use std::fs::{self, File};
use std::io::{ErrorKind, Read as _};
use std::path::Path;

use belay_config::CommandLine;
use belay_facts::{NodeRole, unreadable_file};

use crate::facts::unit::{Unit, split_words};

/// The maximum number of bytes of a script that are searched for K3s.
const SCRIPT: u64 = 64 * 1024;

/// The variables that the unit passes to K3s; later ones take precedence. A file for which permission is denied is added to `unreadable`,
/// because install.sh makes its file readable only by root, and that file does contain variables.
pub(crate) fn variables(unit: &Unit, unreadable: &mut Vec<String>) -> Vec<(String, String)> {
    let named = |line: &str| line.split_once('=').map(|(name, value)| (name.to_owned(), value.to_owned()));
    let mut variables: Vec<(String, String)> = unit.environment.iter().filter_map(|line| named(line)).collect();
    for file in &unit.environment_files {
        match fs::read(file) {
            Ok(bytes) => variables.extend(assignments(&String::from_utf8_lossy(&bytes))),
            Err(error) if error.kind() == ErrorKind::PermissionDenied => {
                unreadable.push(unreadable_file::entry(file, error))
            }
            // The unit tells systemd to ignore such a file, or systemd does not start the unit.
            Err(_) => {}
        }
    }
    variables
}

/// The variables in an environment file, as systemd reads it. systemd skips lines that are not UTF-8.
fn assignments(text: &str) -> Vec<(String, String)> {
    let text = text.replace("\\\r\n", "").replace("\\\n", "").replace('\r', "\n");
    let lines = text.lines().map(str::trim).filter(|line| !line.starts_with(['#', ';']) && !line.contains('\u{fffd}'));
    let assignment = |line: &str| {
        let (name, value) = line.split_once('=')?;
        Some((name.trim_end().to_owned(), split_words(value).join(" ")))
    };
    lines.filter_map(assignment).collect()
}

/// Replaces the ExecStart command line with the one that K3s receives, if the unit runs K3s.
pub(crate) fn with_words_of_k3s(mut unit: Unit) -> Unit {
    let texts = std::iter::once(&unit.fragment).chain(&unit.drop_ins).filter_map(|path| fs::read_to_string(path).ok());
    let written = texts.fold(None, |words, text| exec_start(&text).last().or(words));
    // If the files and systemd agree, use the files, because only they show where each argument begins.
    if let Some(words) = written.filter(|words| words.join(" ") == unit.exec_line) {
        unit.exec = words;
    }
    if let Some(words) = words_at_start(&unit, &unit.exec) {
        unit.exec = words;
    }
    unit
}

/// The command line that K3s receives if the unit runs `words`.
pub(crate) fn words_at_start(unit: &Unit, words: &[String]) -> Option<Vec<String>> {
    words_of_k3s(&fill_in_variables(words, &variables(unit, &mut Vec::new())))
}

/// The command line of each ExecStart in the text of a unit. An empty ExecStart removes those before it.
pub(crate) fn exec_start(text: &str) -> impl Iterator<Item = Vec<String>> {
    let text = text.replace("\\\r\n", " ").replace("\\\n", " ");
    let lines = text.lines().filter_map(|line| line.trim().strip_prefix("ExecStart")?.trim_start().strip_prefix('='));
    let mut all: Vec<Vec<String>> = Vec::new();
    for line in lines {
        let mut words = split_words(line);
        if let Some(program) = words.first_mut() {
            *program = program.trim_start_matches(['-', '@', ':', '+', '!']).to_owned();
            all.push(words);
        } else {
            all.clear();
        }
    }
    all.into_iter()
}

/// Fills in variables like systemd: `$NAME` as a whole word becomes all words of its value, `${NAME}` becomes text in
/// its place, and `$$` becomes `$`.
fn fill_in_variables(words: &[String], variables: &[(String, String)]) -> Vec<String> {
    let value = |name: &str| {
        let found = variables.iter().rev().find(|(known, _)| known == name);
        found.map(|(_, value)| value.clone()).unwrap_or_default()
    };
    let is_name = |name: &str| !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
    let mut all = Vec::new();
    for word in words {
        if let Some(name) = word.strip_prefix('$').filter(|name| is_name(name)) {
            all.extend(split_words(&value(name)));
            continue;
        }
        let (mut filled, mut rest) = (String::new(), word.as_str());
        while let Some((before, after)) = rest.split_once("${") {
            let Some((name, after)) = after.split_once('}').filter(|(name, _)| is_name(name)) else { break };
            filled.push_str(before);
            filled.push_str(&value(name));
            rest = after;
        }
        all.push((filled + rest).replace("$$", "$"));
    }
    all
}

/// The command line from the K3s binary onward, if its subcommand is `server` or `agent`. Also searches shell commands and scripts.
pub(crate) fn words_of_k3s(words: &[String]) -> Option<Vec<String>> {
    let direct = (0..words.len()).filter_map(|at| words.get(at..)).find(|words| role(words).is_some());
    let in_text = || words.iter().filter(|word| word.contains(char::is_whitespace)).find_map(|text| k3s_in_shell(text));
    direct.map(<[String]>::to_vec).or_else(in_text).or_else(|| k3s_in_shell(&script(words.first()?)?))
}

/// The role that K3s has with this command line. The first word must be the K3s binary.
pub(crate) fn role(words: &[String]) -> Option<NodeRole> {
    if !is_k3s(words.first()?) {
        return None;
    }
    match CommandLine::read(words).command.as_str() {
        "server" => Some(NodeRole::Server),
        "agent" => Some(NodeRole::Agent),
        _ => None,
    }
}

/// Whether this is the K3s binary: `k3s`, or a name such as `k3s-1.35`.
pub(crate) fn is_k3s(program: &str) -> bool {
    let name = Path::new(program).file_name().and_then(|name| name.to_str());
    name.is_some_and(|name| name == "k3s" || name.starts_with("k3s-"))
}

pub(crate) fn script(program: &str) -> Option<String> {
    let mut text = String::new();
    let file = File::open(program).ok().filter(|file| file.metadata().is_ok_and(|meta| meta.is_file()))?;
    let mut start = [0; 2];
    (&file).read_exact(&mut start).ok()?;
    (start == *b"#!").then(|| file.take(SCRIPT).read_to_string(&mut text).ok())??;
    Some(text)
}

/// The command that runs K3s in a shell script. Substitutions such as `$(hostname)` are not expanded.
fn k3s_in_shell(text: &str) -> Option<Vec<String>> {
    commands(text).iter().find_map(|words| {
        let direct = (0..words.len()).filter_map(|at| words.get(at..)).find(|words| role(words).is_some());
        direct.map(<[String]>::to_vec)
    })
}

/// Splits a shell script into commands, and each command into words.
fn commands(text: &str) -> Vec<Vec<String>> {
    let text = text.replace("\\\r\n", " ").replace("\\\n", " ");
    let (mut commands, mut words, mut word, mut quote) = (Vec::new(), Vec::new(), String::new(), None);
    // The number of open `$(`. Everything up to the closing bracket belongs to the word.
    let mut open = 0usize;
    let mut chars = text.chars().peekable();
    while let Some(c) = chars.next() {
        match (quote, c) {
            (Some(mark), c) if c == mark => quote = None,
            (None, '\'' | '"') if open == 0 => quote = Some(c),
            (None | Some('"'), '\\') => word.extend(chars.next()),
            (_, '$') if chars.peek() == Some(&'(') && quote != Some('\'') => {
                chars.next();
                word.push_str("$(");
                open += 1;
            }
            (_, ')') if open > 0 => {
                word.push(c);
                open -= 1;
            }
            (None, '#') if open == 0 && word.is_empty() => while chars.next_if(|c| *c != '\n').is_some() {},
            (None, c) if open == 0 && (c.is_whitespace() || ";&|<>".contains(c)) => {
                // Drop the `2` of `2>&1`.
                if matches!(c, '<' | '>') && word.chars().all(|c| c.is_ascii_digit()) {
                    word.clear();
                }
                if !word.is_empty() {
                    words.push(std::mem::take(&mut word));
                }
                if c == '\n' || !c.is_whitespace() {
                    commands.push(std::mem::take(&mut words));
                }
            }
            (_, c) => word.push(c),
        }
    }
    words.push(word);
    commands.push(words);
    commands
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(line: &str) -> Option<String> {
        words_of_k3s(&split_words(line)).map(|words| words.join("|"))
    }

    #[test]
    fn k3s_is_found_behind_whatever_starts_it() {
        let plain = "/usr/local/bin/k3s|server|--node-ip=$(tailscale ip -4)|--disable=traefik";
        let shell =
            "/bin/sh -c 'sleep 1; exec /usr/local/bin/k3s server --node-ip=$(tailscale ip -4) --disable=traefik 2>&1'";
        assert_eq!(found(shell).as_deref(), Some(plain));
        for wrapper in ["/usr/bin/nice -n -5", "unshare --mount", "/usr/bin/env A=b", "numactl --cpunodebind=0 --"] {
            let line = format!("{wrapper} /opt/bin/k3s agent --debug");
            assert_eq!(found(&line).as_deref(), Some("/opt/bin/k3s|agent|--debug"), "{wrapper}");
        }
        assert_eq!(found("/usr/local/bin/k3s --debug server").as_deref(), Some("/usr/local/bin/k3s|--debug|server"));
        for other in
            ["/usr/bin/k3sup server", "/usr/local/bin/k3s etcd-snapshot save", "/bin/sh -c 'k3s kubectl get pods'"]
        {
            assert_eq!(found(other), None, "{other}");
        }
    }

    #[test]
    fn k3s_is_found_in_a_script() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("start");
        fs::write(&path, "#!/bin/sh\n# k3s server --old\nset -e\nexec k3s server \\\n  --data-dir /srv/k3s \"$@\"\n")
            .unwrap();
        let found = words_of_k3s(&[path.to_string_lossy().into_owned()]).unwrap();
        assert_eq!(found, ["k3s", "server", "--data-dir", "/srv/k3s", "$@"]);
    }

    #[test]
    fn variables_are_filled_in_as_systemd_does() {
        let variables = assignments(
            "# ours\nK3S_ARGS=--data-dir=/srv/k3s --node-label 'a=b c'\r\nIP=192.0.2.7\nLONG=a\\\nb\nBAD=\u{fffd}\n; no\n",
        );
        assert_eq!(variables.len(), 3);
        let words = split_words("k3s server $K3S_ARGS --node-ip=${IP} $NONE x$IP ${NONE} $$");
        let filled = fill_in_variables(&words, &variables);
        let expected = [
            "k3s",
            "server",
            "--data-dir=/srv/k3s",
            "--node-label",
            "a=b",
            "c",
            "--node-ip=192.0.2.7",
            "x$IP",
            "",
            "$",
        ];
        assert_eq!(filled, expected);
    }

    #[test]
    fn words_that_systemctl_prints_without_quotes_begin_where_the_file_says() {
        let dir = tempfile::tempdir().unwrap();
        let fragment = dir.path().join("k3s.service");
        let cron = "ExecStart=/usr/local/bin/k3s \\\n  server \\\n  '--etcd-snapshot-schedule-cron' '0 */6 * * *' \\\n  ' ' --debug\n";
        fs::write(&fragment, format!("[Service]\nExecStart=/bin/false\nExecStart=\n{cron}")).unwrap();
        let shown = "/usr/local/bin/k3s server --etcd-snapshot-schedule-cron 0 */6 * * *   --debug";
        let unit = |shown: &str| Unit {
            fragment: fragment.to_string_lossy().into_owned(),
            exec_line: shown.to_owned(),
            exec: shown.split(' ').map(str::to_owned).collect(),
            ..Unit::default()
        };
        let words = with_words_of_k3s(unit(shown)).exec;
        assert_eq!(words.get(3..), Some(&["0 */6 * * *".to_owned(), " ".to_owned(), "--debug".to_owned()][..]));
        let quoted = "ExecStart=/usr/local/bin/k3s server '--node-label=a=5\"' '--token' 's3 w0rd' --debug\n";
        fs::write(&fragment, format!("[Service]\n{quoted}")).unwrap();
        let words =
            with_words_of_k3s(unit("/usr/local/bin/k3s server --node-label=a=5\" --token s3 w0rd --debug")).exec;
        let shown = belay_config::masked_argv(&words).join(" ");
        assert!(shown.contains("a=5\" --token ") && shown.ends_with(" --debug") && !shown.contains("w0rd"), "{shown}");
        // systemd has not read the changed file yet.
        let other = "/usr/local/bin/k3s server --debug";
        assert_eq!(with_words_of_k3s(unit(other)).exec.join(" "), other);
    }
}
