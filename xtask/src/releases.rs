//! Adds new patches of K3s to the table of releases. A new minor version needs a human, who reads what it removes.

use std::fs;
use std::path::Path;

use belay_facts::K3sVersion;
use serde::Deserialize;

use crate::options::Options;

const USAGE: &str = "cargo xtask releases --from FILE --stable TAG";
const TABLE: &str = "core/checks/knowledge/releases.toml";
/// The columns of `[contents]`, which ends the table.
const COMPONENTS: [&str; 8] =
    ["etcd", "containerd", "runc", "flannel", "metrics-server", "traefik", "coredns", "local-path-provisioner"];

/// An entry of GitHub's list of releases.
#[derive(Deserialize)]
struct Release {
    tag_name: String,
    prerelease: bool,
    published_at: Option<String>,
    body: Option<String>,
}

pub fn run(arguments: &[String]) -> Result<String, String> {
    let options = Options::new(arguments, USAGE)?;
    let (from, file) = (options.one::<String>("--from")?, Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(TABLE));
    let listed = fs::read(&from).map_err(|error| format!("{from}: {error}"))?;
    let listed: Vec<Release> = serde_json::from_slice(&listed).map_err(|error| format!("{from}: {error}"))?;
    let mut table = fs::read_to_string(&file).map_err(|error| format!("{TABLE}: {error}"))?;
    let notes = renew(&mut table, &listed, &options.one("--stable")?);
    fs::write(file, table).map_err(|error| format!("{TABLE}: {error}"))?;
    Ok(if notes.is_empty() { "K3s has no new release".to_owned() } else { notes.join("\n") })
}

/// Returns a line for the reviewer about each new release.
fn renew(table: &mut String, listed: &[Release], stable: &K3sVersion) -> Vec<String> {
    let finished = listed.iter().filter(|it| !it.prerelease && !it.tag_name.contains('-'));
    let mut new: Vec<(K3sVersion, &Release)> =
        finished.filter_map(|it| Some((it.tag_name.parse().ok()?, it))).collect();
    new.retain(|(tag, _)| latest_of(table, tag).is_none_or(|latest| latest < *tag) || lacks_contents(table, tag));
    new.sort_by(|a, b| a.0.cmp(&b.0));
    let mut notes = Vec::new();
    for (tag, release) in new {
        notes.push(match with_patch(table, &tag, release) {
            Some(longer) => {
                *table = longer;
                format!(
                    "added: {tag}. Open ranges of components and hazards now cover it, so compare them with its notes"
                )
            }
            None => format!("add by hand: {tag}. Its minor version is new, or its notes lack a component"),
        });
    }
    if latest_of(table, stable).is_some_and(|latest| latest >= *stable)
        && let Some(changed) = with_value(table, "stable", &format!("\"{stable}\""))
    {
        *table = changed;
    }
    notes
}

/// The entry `[[minor]]` of this release.
fn entry_of<'a>(table: &'a str, tag: &K3sVersion) -> Option<&'a str> {
    table.split("\n\n").find(|entry| entry.contains(&format!("[[minor]]\nminor = {}\n", tag.minor)))
}

fn latest_of(table: &str, tag: &K3sVersion) -> Option<K3sVersion> {
    value(entry_of(table, tag)?, "latest")?.trim_matches('"').parse().ok()
}

/// Whether the table lists this release as the latest of its minor, without the row that earlier ones have in `[contents]`.
fn lacks_contents(table: &str, tag: &K3sVersion) -> bool {
    latest_of(table, tag).as_ref() == Some(tag)
        && table.contains(&format!("\n\"v1.{}.", tag.minor))
        && !table.contains(&format!("\n\"{tag}\""))
}

fn with_patch(table: &str, tag: &K3sVersion, release: &Release) -> Option<String> {
    let (entry, day) = (entry_of(table, tag)?, release.published_at.as_ref()?.get(..10)?);
    let versions: Option<Vec<&str>> = COMPONENTS.iter().map(|name| version_in(release.body.as_ref()?, name)).collect();
    let mut renewed = with_value(&with_value(entry, "latest", &format!("\"{tag}\""))?, "latest_on", day)?;
    if !lacks_contents(table, tag) {
        renewed = renewed.replacen("\n]", &format!("\n    \"{tag}\",\n]"), 1);
    }
    let table = table.replacen(entry, &renewed, 1);
    let table = with_value(&table, "as_of", value(&table, "as_of")?.max(day))?;
    Some(format!("{table}\"{tag}\" = \"{}\"\n", versions?.join("  ")))
}

/// Reads a row of the release notes, such as `| Etcd | [v3.6.7-k3s1](…) |`.
fn version_in<'a>(notes: &'a str, component: &str) -> Option<&'a str> {
    notes.lines().find_map(|row| {
        let mut cells = row.split('|').skip(1).map(str::trim);
        cells.next().filter(|name| name.eq_ignore_ascii_case(component))?;
        let version =
            cells.next()?.trim_start_matches(['[', 'v']).split(|c: char| !c.is_ascii_digit() && c != '.').next();
        version.filter(|version| version.contains('.'))
    })
}

/// The text is edited by its lines, so that its comments stay.
fn value<'a>(text: &'a str, key: &str) -> Option<&'a str> {
    text.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix(" = "))
}

fn with_value(text: &str, key: &str, new: &str) -> Option<String> {
    Some(text.replacen(&format!("\n{key} = {}", value(text, key)?), &format!("\n{key} = {new}"), 1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_patch_is_added_once_and_a_new_minor_is_left_to_a_human() {
        let rows =
            COMPONENTS.iter().zip(1..).map(|(name, n)| format!("| {} | [v{n}.0.1-k3s1](x) |\r\n", name.to_uppercase()));
        let (body, published_at) = (Some(rows.collect::<String>()), Some("2099-01-02T03:04:05Z".to_owned()));
        let listed = ["v1.99.0+k3s1", "v1.36.91-rc1+k3s1", "v1.36.90+k3s1", "v1.36.1+k3s1"].map(|tag| Release {
            tag_name: tag.into(),
            prerelease: false,
            published_at: published_at.clone(),
            body: body.clone(),
        });
        let mut text = include_str!("../../core/checks/knowledge/releases.toml").to_owned();
        let notes = renew(&mut text, &listed, &"v1.36.90+k3s1".parse().unwrap());
        assert!(notes.len() == 2 && notes[1].starts_with("add by hand: v1.99.0"), "{notes:?}");
        let table: toml::Table = text.parse().unwrap();
        let minor = table["minor"].as_array().unwrap().iter().find(|it| it["minor"].as_integer() == Some(36)).unwrap();
        for tag in [&table["stable"], &minor["latest"], minor["builds"].as_array().unwrap().last().unwrap()] {
            assert_eq!(tag.as_str(), Some("v1.36.90+k3s1"));
        }
        assert_eq!(
            table["contents"]["v1.36.90+k3s1"].as_str(),
            Some("1.0.1  2.0.1  3.0.1  4.0.1  5.0.1  6.0.1  7.0.1  8.0.1")
        );
        assert_eq!(text.matches(" = 2099-01-02\n").count(), 2);
        let once = text.clone();
        renew(&mut text, &listed, &"v1.99.0+k3s1".parse().unwrap());
        assert_eq!(text, once);

        text.truncate(text.rfind("\"v1.36.90+k3s1\" = ").unwrap());
        renew(&mut text, &listed, &"v1.36.90+k3s1".parse().unwrap());
        assert_eq!(text, once, "a listed release gets its missing row");
    }
}
