//! Whether `registries.yaml` fits the types into which K3s reads it: `pkg/registries/types.go` of rancher/wharfie.

use Shape::{Fields, ListOfTexts, Map, Switch, Text};

use crate::document::merged_entries;
use crate::value::Value;

/// K3s ignores unknown keys, and accepts null in place of any value.
enum Shape {
    /// A number or `true` also counts as a string.
    Text,
    Switch,
    ListOfTexts,
    Map(&'static Shape),
    Fields(&'static [(&'static str, Shape)]),
}

const MIRROR: Shape = Fields(&[("endpoint", ListOfTexts), ("rewrite", Map(&Text))]);
const AUTH: Shape = Fields(&[("username", Text), ("password", Text), ("auth", Text), ("identity_token", Text)]);
const TLS: Shape =
    Fields(&[("ca_file", Text), ("cert_file", Text), ("key_file", Text), ("insecure_skip_verify", Switch)]);
const CONFIG: Shape = Fields(&[("auth", AUTH), ("tls", TLS)]);
const FILE: Shape = Fields(&[("mirrors", Map(&MIRROR)), ("configs", Map(&CONFIG)), ("auths", Map(&AUTH))]);

/// Why no version of K3s starts with this file. The message quotes no value, because it may be a password.
#[must_use]
pub fn refusal_of_registries(text: &str) -> Option<String> {
    match merged_entries(text) {
        Ok(entries) => shape_error(&Value::Map(entries.into_iter().map(|it| (it.key, it.value)).collect()), &FILE, ""),
        Err(why) => Some(why.to_string()),
    }
}

/// Describes the first part of `value` that does not have the expected shape. `path` is the location of `value` in the file.
fn shape_error(value: &Value, shape: &Shape, path: &str) -> Option<String> {
    let expected = match (shape, value) {
        (_, Value::Null) | (Switch, Value::Bool(_)) => return None,
        (Text, Value::List(_) | Value::Map(_)) => "a string; put it in quotes",
        (Text, _) => return None,
        (Switch, _) => "true or false, without quotes",
        (ListOfTexts, Value::List(all)) => {
            return all.iter().find_map(|it| shape_error(it, &Text, &format!("{path}[]")));
        }
        (ListOfTexts, _) => "a list; put [ ] around it",
        (Map(_) | Fields(_), Value::Map(entries)) => {
            return entries.iter().find_map(|(key, value)| {
                let name = key.as_argument();
                let inner = match shape {
                    Fields(fields) => fields.iter().find(|(field, _)| *field == name).map(|(_, inner)| inner),
                    Map(inner) => Some(*inner),
                    _ => None,
                };
                shape_error(key, &Text, &format!("{path}.KEY"))
                    .or_else(|| shape_error(value, inner?, &format!("{path}.{name}")))
            });
        }
        (Map(_) | Fields(_), _) => "lines of the form `key: value`",
    };
    Some(format!("`{}` must be {expected}", path.trim_start_matches('.')))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_of_another_type_is_named_and_not_shown() {
        for (text, why) in [
            ("mirrors:\n  docker.io:\n    endpoint: https://s3cret\n", "`mirrors.docker.io.endpoint` must be a list"),
            ("mirrors:\n  a:\n  - s3cret\n", "`mirrors.a` must be lines"),
            ("mirrors: {a: {endpoint: [{url: s3cret}]}}", "`mirrors.a.endpoint[]` must be a string"),
            ("configs: {a: {auth: {password: {s3cret}}}}", "`configs.a.auth.password` must be a string"),
            ("configs: {a: {tls: {insecure_skip_verify: 'true'}}}", "without quotes"),
            ("x: &x {endpoint: s3cret}\nmirrors: {a: {<<: *x}}", "`mirrors.a.endpoint` must be a list"),
            ("- mirrors: {}", "line 1"),
            ("s3cret", "line 1"),
        ] {
            let said = refusal_of_registries(text).unwrap_or_default();
            assert!(said.contains(why) && !said.contains("s3cret"), "{text}: {said}");
        }
    }

    #[test]
    fn what_k3s_takes_is_not_refused() {
        for text in [
            "",
            "# nothing\r\n",
            "mirrors:\n  '*':\n",
            "mirrors: {a: {endpoints: b, Endpoint: c}}",
            "mirrors: {}\n---\n[",
            "configs: {a: {auth: {password: 12345}, tls: {insecure_skip_verify: yes}}}",
        ] {
            assert_eq!(refusal_of_registries(text), None, "{text}");
        }
    }
}
