//! Parses the file in which users define their application checks.
//!
//! The caller reads the file, and the files that it refers to. Each error names the line that the user must change.

use std::collections::BTreeSet;

use belay_checks::ObjectCondition;
use belay_facts::Span;
use belay_user_yaml::{LineError, MapOrOne, Spanned, WrittenCommand, read_yaml};
use serde::Deserialize;

use crate::{ApplicationCheck, Question};

/// The default for how long a check may keep failing.
const DEFAULT_WITHIN: Span = Span::seconds(30);
/// The maximum for `within`. It is limited because the upgrade waits for the check.
const MAX_WITHIN: Span = Span::seconds(15 * 60);
/// How many checks a file may have.
const MAX_CHECKS: usize = 100;

/// A check from the file, with the line where it begins.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WrittenCheck {
    pub line: u64,
    pub check: ApplicationCheck,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct CheckFile {
    checks: Option<Vec<Spanned<Entry>>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Entry {
    name: String,
    http: Option<Spanned<MapOrOne<Http>>>,
    command: Option<Spanned<WrittenCommand>>,
    job: Option<String>,
    object: Option<Object>,
    expr: Option<Spanned<String>>,
    within: Option<Spanned<String>>,
    clone: Option<Spanned<bool>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Http {
    url: Spanned<String>,
    status: Option<u16>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct Object {
    api_version: String,
    kind: String,
    namespace: Option<String>,
    name: Option<String>,
}

/// Parses the text of the file. In the result, a job still holds the name of its file instead of its manifest.
///
/// # Errors
/// The first thing that is wrong, with its line.
pub fn read_own_checks(text: &str) -> Result<Vec<WrittenCheck>, LineError> {
    let checks = read_yaml::<CheckFile>(text, &["checks", "namespace"])?.checks.unwrap_or_default();
    if let Some(first_too_many) = checks.get(MAX_CHECKS) {
        let line = first_too_many.referenced.line();
        return Err(LineError { line, why: format!("a file can have at most {MAX_CHECKS} checks") });
    }
    let mut names = BTreeSet::new();
    checks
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
    fn into_check(self, line: u64) -> Result<ApplicationCheck, LineError> {
        let fail = |line, why: String| Err(LineError { line, why });
        let name = self.name.trim().to_owned();
        if name.is_empty() || name.chars().count() > 60 || name.chars().any(char::is_control) {
            return fail(line, "a check needs a name of at most 60 characters".to_owned());
        }
        if self.object.is_none()
            && let Some(expr) = &self.expr
        {
            return fail(expr.referenced.line(), format!("`{name}` has `expr` without `object`"));
        }
        let ask = match (self.http, self.command, self.job, self.object) {
            (Some(http), None, None, None) => match http.value {
                MapOrOne::Map(Http { url, status }) => web_question(url.referenced.line(), url.value, status)?,
                MapOrOne::One(url) => web_question(http.referenced.line(), url, None)?,
            },
            (None, Some(command), None, None) => match command.value.into_words() {
                Ok(words) => Question::Command(words),
                Err(why) => return fail(command.referenced.line(), why),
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
                let (namespace, name) = (namespace.unwrap_or_default(), name.unwrap_or_default());
                Question::Object { api_version, kind, namespace, name, expr: expr.value }
            }
            _ => return fail(line, format!("`{name}` needs exactly one of `http`, `command`, `job` and `object`")),
        };
        let within = match self.within {
            None => DEFAULT_WITHIN,
            Some(text) => match text.value.parse::<Span>() {
                Ok(within) if within >= Span::seconds(1) && within <= MAX_WITHIN => within,
                Ok(_) => return fail(text.referenced.line(), "`within` must be between 1s and 15m".to_owned()),
                Err(why) => return fail(text.referenced.line(), why),
            },
        };
        if !matches!(ask, Question::Command(_))
            && let Some(clone) = &self.clone
        {
            let why = "only a `command` takes `clone`: a rehearsal runs every `object` check, and has no pods for \
                `http` or `job`";
            return fail(clone.referenced.line(), why.to_owned());
        }
        Ok(ApplicationCheck { name, ask, within, clone: self.clone.is_some_and(|clone| clone.value) })
    }
}

fn web_question(line: u64, url: String, status: Option<u16>) -> Result<Question, LineError> {
    let is_web = ["http://", "https://"].iter().any(|scheme| {
        url.get(..scheme.len()).is_some_and(|start| start.eq_ignore_ascii_case(scheme)) && url.len() > scheme.len()
    });
    if !is_web {
        return Err(LineError { line, why: format!("`{url}` is not a URL that starts with http:// or https://") });
    }
    if status.is_some_and(|status| !(100..600).contains(&status)) {
        return Err(LineError { line, why: "`status` must be a number from 100 to 599".to_owned() });
    }
    Ok(Question::Http { url, status })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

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
            ("[/srv/shop/smoke-test]", "[]", 3, "the command is empty"),
            ("job: order-job.yaml", "within: 5m", 4, ""),
            ("'a b'", "'a b", 9, "unclosed quote"),
            ("'a b'", "a | grep b", 9, "[sh, -c, "),
            ("status: 200", "status: 2xx", 2, "expected an integer"),
            ("status: 200", "status: ", 2, "`status` needs a value"),
        ] {
            let (found, says) = at(from, to);
            assert!(found == line && says.contains(why), "{from} → {to}: line {found}: {says}");
        }
        assert_eq!(read_own_checks("checks: []").unwrap(), []);
        assert!(read_own_checks("").is_err() && read_own_checks("checks").is_err());
    }

    #[test]
    fn short_forms_mean_what_they_say() {
        let check =
            |keys: &str| read_own_checks(&format!("checks:\n- {{name: a, {keys}}}\n---\n")).unwrap().remove(0).check;
        assert_eq!(
            check("command: [sleep, 1, yes, 1.50]").ask,
            Question::Command(["sleep", "1", "yes", "1.50"].map(str::to_owned).into())
        );
        assert_eq!(check("http: 'http://shop/'").ask, Question::Http { url: "http://shop/".into(), status: None });
        assert_eq!(check("command: true, within: 1 minute").within, Span::seconds(60));
        assert_eq!(check("command: true, within: 1m30s").within, Span::seconds(90));
        assert_eq!(read_own_checks("checks:\n# - name: a\n").unwrap(), []);
    }

    proptest! {
        #[test]
        fn a_mistyped_file_is_refused_at_one_of_its_lines_or_has_whole_checks(
            place in 0..GOOD.len() - 3,
            cut in 0..3_usize,
            typed in "[ -~\né]{0,3}",
        ) {
            let mut text = GOOD.to_owned();
            text.replace_range(place..place + cut, &typed);
            match read_own_checks(&text) {
                Ok(checks) => prop_assert!(checks.iter().all(|it| !it.check.name.is_empty() && it.check.within <= MAX_WITHIN)),
                Err(error) => prop_assert!((1..=text.lines().count() as u64 + 1).contains(&error.line), "{error}"),
            }
        }
    }
}
