//! Reads the file in which users describe checks of their own applications.
//!
//! The caller reads the file, and those that it names. Each error has the line that the user must change.

use std::collections::BTreeSet;

use belay_checks::ObjectCondition;
use belay_facts::Span;
use serde::Deserialize;
use serde_saphyr::Spanned;

use crate::{LineError, OwnCheck, Question};

/// How long a check may keep saying no if the file does not say it.
const WITHIN: Span = Span::seconds(30);
/// The longest time that a check may have, because the upgrade waits for it.
const LONGEST: Span = Span::seconds(15 * 60);
/// How many checks a file may have.
const MAX_CHECKS: usize = 100;

/// A check from the file, with the line where it begins.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WrittenCheck {
    pub line: u64,
    pub check: OwnCheck,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct CheckFile {
    checks: Vec<Spanned<Entry>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Entry {
    name: String,
    #[serde(default)]
    http: Option<Http>,
    #[serde(default)]
    command: Option<Words>,
    #[serde(default)]
    job: Option<String>,
    #[serde(default)]
    object: Option<Object>,
    #[serde(default)]
    expr: Option<Spanned<String>>,
    #[serde(default)]
    within: Option<Spanned<String>>,
    #[serde(default)]
    clone: Option<Spanned<bool>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Http {
    url: Spanned<String>,
    #[serde(default)]
    status: Option<u16>,
}

/// A command as a list of words, or as one would type it.
#[derive(Deserialize)]
#[serde(untagged)]
enum Words {
    List(Vec<String>),
    Line(String),
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct Object {
    api_version: String,
    kind: String,
    #[serde(default)]
    namespace: String,
    name: String,
}

/// Reads the text of the file. A job still has the name of its file instead of its manifest.
///
/// # Errors
/// The first thing that is wrong, with its line.
pub fn read_own_checks(text: &str) -> Result<Vec<WrittenCheck>, LineError> {
    let file: CheckFile = serde_saphyr::from_str(text).map_err(|error| LineError::of_yaml(text, &error))?;
    if let Some(first_too_many) = file.checks.get(MAX_CHECKS) {
        let line = first_too_many.referenced.line();
        return Err(LineError { line, why: format!("a file has at most {MAX_CHECKS} checks") });
    }
    let mut names = BTreeSet::new();
    file.checks
        .into_iter()
        .map(|entry| {
            let line = entry.referenced.line();
            let check = entry.value.into_check(line)?;
            if !names.insert(check.name.clone()) {
                return Err(LineError { line, why: format!("another check is also called `{}`", check.name) });
            }
            Ok(WrittenCheck { line, check })
        })
        .collect()
}

impl Entry {
    fn into_check(self, line: u64) -> Result<OwnCheck, LineError> {
        let fail = |line, why: String| Err(LineError { line, why });
        let name = self.name.trim().to_owned();
        if name.is_empty() || name.chars().count() > 60 || name.chars().any(char::is_control) {
            return fail(line, "a check needs a name of at most 60 characters".to_owned());
        }
        if let Some(expr) = self.expr.as_ref().filter(|_| self.object.is_none()) {
            return fail(expr.referenced.line(), format!("`{name}` has `expr` without `object`"));
        }
        let ask = match (self.http, self.command, self.job, self.object) {
            (Some(http), None, None, None) => http.into_question()?,
            (None, Some(words), None, None) => match words.split() {
                Some(words) => Question::Command(words),
                None => return fail(line, format!("`{name}` has an empty command, or one with an open quote")),
            },
            (None, None, Some(file), None) => Question::Job(file),
            (None, None, None, Some(object)) => {
                let Some(expr) = self.expr else {
                    return fail(line, format!("`{name}` has `object` without `expr`"));
                };
                if let Err(why) = ObjectCondition::compile(&expr.value) {
                    return fail(expr.referenced.line(), format!("`expr` is not valid CEL: {why}"));
                }
                let Object { api_version, kind, namespace, name } = object;
                Question::Object { api_version, kind, namespace, name, expr: expr.value }
            }
            _ => return fail(line, format!("`{name}` needs exactly one of `http`, `command`, `job` and `object`")),
        };
        let within = match self.within {
            None => WITHIN,
            Some(text) => match text.value.parse::<Span>() {
                Ok(within) if within >= Span::seconds(1) && within <= LONGEST => within,
                Ok(_) => return fail(text.referenced.line(), "`within` is between 1s and 15m".to_owned()),
                Err(why) => return fail(text.referenced.line(), why),
            },
        };
        if let Some(clone) = self.clone.as_ref().filter(|_| !matches!(ask, Question::Command(_))) {
            let why =
                "only a `command` takes `clone`: a rehearsal asks every `object`, and has no pods for `http` or `job`";
            return fail(clone.referenced.line(), why.to_owned());
        }
        Ok(OwnCheck { name, ask, within, clone: self.clone.is_some_and(|clone| clone.value) })
    }
}

impl Http {
    fn into_question(self) -> Result<Question, LineError> {
        let line = self.url.referenced.line();
        let url = self.url.value;
        let is_web = ["http://", "https://"].iter().any(|scheme| {
            url.get(..scheme.len()).is_some_and(|start| start.eq_ignore_ascii_case(scheme)) && url.len() > scheme.len()
        });
        if !is_web {
            return Err(LineError {
                line,
                why: format!("`{url}` is not an address that begins with http:// or https://"),
            });
        }
        if self.status.is_some_and(|status| !(100..600).contains(&status)) {
            return Err(LineError { line, why: "`status` is a number from 100 to 599".to_owned() });
        }
        Ok(Question::Http { url, status: self.status })
    }
}

impl Words {
    fn split(self) -> Option<Vec<String>> {
        let words = match self {
            Self::List(words) => Some(words),
            Self::Line(line) => shlex::split(&line),
        };
        words.filter(|words| words.first().is_some_and(|program| !program.is_empty()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GOOD: &str = r#"checks:
  - {name: shop, http: {url: "https://shop.example/health", status: 200}}
  - {name: stock, command: [/srv/shop/smoke-test], within: 60s}
  - {name: order, job: order-job.yaml, within: 5m}
  - name: certificate
    object: {apiVersion: cert-manager.io/v1, kind: Certificate, namespace: shop, name: shop}
    expr: "status.conditions.exists(c, c.type == 'Ready' && c.status == 'True')"
  - name: typed
    command: /srv/shop/smoke-test --shop 'a b'
"#;

    #[test]
    fn every_kind_of_check_is_read_with_its_line() {
        let read = read_own_checks(GOOD).unwrap();
        let names: Vec<(&str, u64)> = read.iter().map(|written| (written.check.name.as_str(), written.line)).collect();
        assert_eq!(names, [("shop", 2), ("stock", 3), ("order", 4), ("certificate", 5), ("typed", 8)]);
        for yes in ["true", "True", "yes"] {
            let read = read_own_checks(&GOOD.replace("within: 60s", &format!("clone: {yes}"))).unwrap();
            let on_clone: Vec<bool> = read.iter().map(|written| written.check.works_on_clone()).collect();
            assert_eq!(on_clone, [false, true, false, true, false]);
        }
        assert_eq!(read[0].check.within, Span::seconds(30));
        assert_eq!(read[2].check.within, Span::seconds(300));
        let words = ["/srv/shop/smoke-test", "--shop", "a b"].map(str::to_owned);
        assert_eq!(read[4].check.ask, Question::Command(words.into()));
        assert_eq!(read_own_checks(&GOOD.replace('\n', "\r\n")).unwrap(), read);
    }

    #[test]
    fn an_error_names_the_line_to_change() {
        let at = |from: &str, to: &str| {
            let changed = GOOD.replacen(from, to, 1);
            assert_ne!(changed, GOOD, "{from}");
            let error = read_own_checks(&changed).unwrap_err();
            (error.line, error.why)
        };
        for (from, to, line, why) in [
            ("status: 200", "statuses: 200", 2, "statuses"),
            ("https://shop", "shop", 2, "http://"),
            ("within: 60s", "within: 60", 3, "duration"),
            ("within: 60s", "within: 0s", 3, "between"),
            ("c.status == 'True')", "c.status == 'True'", 7, "CEL"),
            ("within: 5m", "clone: true", 4, "only a `command` takes `clone`"),
            ("name: typed", "name: shop", 8, "also called"),
            ("    expr: ", "    when: ", 7, "when"),
            ("[/srv/shop/smoke-test]", "[]", 3, "empty command"),
            ("job: order-job.yaml", "within: 5m", 4, ""),
            ("'a b'", "'a b", 8, "open quote"),
        ] {
            let (found, says) = at(from, to);
            assert!(found == line && says.contains(why), "{from} → {to}: line {found}: {says}");
        }
        assert_eq!(read_own_checks("checks: []").unwrap(), []);
        assert!(read_own_checks("").is_err() && read_own_checks("checks").is_err());
    }
}
